#include "daemon/audit/audit_aggregate.h"

#include "daemon/audit/audit_format.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

/* Events with the same fields, or from the same address. */
struct counter {
	struct rt_list link;
	uint64_t count;  /* of those that have no line yet */
	uint32_t groups; /* that an address has begun */
	bool is_address;
	uint32_t len;
	uint8_t key[] __attribute__((counted_by(len)));
};

void audit_aggregate_init(
	struct audit_aggregate *a, enum audit_kind kind, uint32_t max_groups, uint64_t hash_seed)
{
	*a = (struct audit_aggregate){
		.kind = kind, .max_groups = max_groups, .hash_seed = hash_seed
	};
	rt_set_init(&a->groups);
	rt_set_init(&a->addresses);
	rt_list_init(&a->all);
}

void audit_aggregate_done(struct audit_aggregate *a)
{
	rt_list_each (&a->all, link, next)
		rt_free(rt_list_entry(link, struct counter, link));
	rt_set_done(&a->groups);
	rt_set_done(&a->addresses);
}

static uint32_t hash_of(const struct audit_aggregate *a, struct rt_slice key)
{
	return (uint32_t)rt_hash(key.p, key.len, a->hash_seed);
}

static struct counter *find(
	const struct audit_aggregate *a, const struct rt_set *set, struct rt_slice key)
{
	uint32_t hash = hash_of(a, key), at;
	struct counter *c = rt_set_first(set, hash, &at);
	while (c != NULL && !rt_slice_eq(rt_slice_of(c->key, c->len), key))
		c = rt_set_next(set, hash, &at);
	return c;
}

static struct counter *insert(struct audit_aggregate *a, struct rt_set *set, struct rt_slice key)
{
	struct counter *c = rt_calloc(1, sizeof *c + key.len);
	c->is_address = set == &a->addresses;
	c->len = key.len;
	memcpy(c->key, key.p, key.len);
	rt_set_add(set, hash_of(a, key), c);
	rt_list_append(&a->all, &c->link);
	return c;
}

bool audit_aggregate_add(struct audit_aggregate *a, struct rt_slice address, struct rt_slice fields)
{
	struct counter *group = find(a, &a->groups, fields);
	if (group != NULL) {
		group->count++;
		return false;
	}
	address = address.p != NULL ? address : rt_slice_str("");
	struct counter *source = find(a, &a->addresses, address);
	if (source == NULL && a->addresses.count < 2 * a->max_groups)
		source = insert(a, &a->addresses, address);
	if (source == NULL) {
		a->others++;
		return false;
	}
	if (a->groups.count == a->max_groups || source->groups >= a->max_groups / 4) {
		source->count++;
		return false;
	}
	source->groups++;
	(void)insert(a, &a->groups, fields);
	return true;
}

static void flush_mixed(const struct audit_aggregate *a, struct rt_slice address, uint64_t count,
	audit_count_fn *fn, void *arg)
{
	AUTO(rt_buf_done) struct rt_buf fields = { .max = SIZE_MAX };
	if (address.len > 0)
		audit_put_text(&fields, "ip", address, address.len);
	audit_put_kind(&fields, a->kind);
	fn(arg, rt_slice_of(fields.p, fields.len), count);
}

void audit_aggregate_flush(struct audit_aggregate *a, audit_count_fn *fn, void *arg)
{
	rt_list_each (&a->all, link, next) {
		const struct counter *c = rt_list_entry(link, struct counter, link);
		if (c->count > 0 && c->is_address)
			flush_mixed(a, rt_slice_of(c->key, c->len), c->count, fn, arg);
		else if (c->count > 0)
			fn(arg, rt_slice_of(c->key, c->len), c->count);
	}
	if (a->others > 0)
		flush_mixed(a, (struct rt_slice){ 0 }, a->others, fn, arg);
	audit_aggregate_done(a);
	audit_aggregate_init(a, a->kind, a->max_groups, a->hash_seed);
}
