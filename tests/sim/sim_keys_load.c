/* The requests of a keyspace's clients. They share a few keys and leases, and peek at the model so that comparisons
 * often hold and revisions can often be read. */
#include <stdcountof.h>
#include <stdio.h>

#include "tests/lib/c/make.h"
#include "tests/sim/sim_keys.h"

#define BODY_BYTES (1u << 16)
#define LEASES 6
#define NESTING 2

/* In order. Some are prefixes of others, and some sort around the slash. */
static const char *const keys[] = { "/a", "/a-", "/a/", "/a/b", "/a/b/c", "/a/c", "/a0", "/b/x",
	"/b/y", "/b/z/1", "/b/z/2", "/c" };
#define KEYS ((int64_t)countof(keys))

struct draw {
	struct sim_client *client;
	struct rt_rand *rand;
	const struct kmodel *model;
	bool writes;
	uint32_t written; /* keys so far, as a mask: no transaction may write one twice */
};

static bool one_in(struct rt_rand *r, int64_t n) { return sim_draw(r, n) == 0; }

struct keys_space keys_load_space(uint8_t flags)
{
	return (struct keys_space){ rt_slice_str(SIM_KEYS_ROOT), KEYS_DIALECT_ETCD, flags };
}

static struct keys_span one_key(struct rt_rand *r)
{
	return (struct keys_span){ rt_slice_str(keys[sim_draw(r, KEYS)]), rt_slice_str("") };
}

struct keys_span keys_load_span(struct rt_rand *r)
{
	if (one_in(r, 3))
		return one_key(r);
	int64_t first = sim_draw(r, KEYS);
	int64_t end = first + 1 + sim_draw(r, KEYS - first);
	return (struct keys_span){ rt_slice_str(keys[first]),
		end < KEYS ? rt_slice_str(keys[end]) : rt_slice_of("", 1) };
}

int64_t keys_load_revision(struct sim *sim)
{
	int64_t reach = INT64_C(4) << 2 * sim_draw(&sim->load, 5);
	int64_t revision = kmodel_revision(&sim->check.model.keys, KMODEL_NOW) + 1 -
			   sim_draw(&sim->load, reach);
	return revision > 1 ? revision : 1;
}

static int64_t draw_lease(struct rt_rand *r) { return 1 + sim_draw(r, LEASES); }

/* Whether the transaction may still write the span, which it then does. */
static bool reserve(struct draw *d, struct keys_span span)
{
	uint32_t mask = 0;
	for (int64_t i = 0; i < KEYS; i++)
		mask |= (uint32_t)kmodel_covers(span, rt_slice_str(keys[i])) << i;
	if (!d->writes || (d->written & mask) != 0)
		return false;
	d->written |= mask;
	return true;
}

static void draw_compare(struct draw *d, struct rt_buf *out)
{
	static const uint8_t relations[] = { WIRE_COMPARE_RELATION_EQUAL,
		WIRE_COMPARE_RELATION_EQUAL, WIRE_COMPARE_RELATION_NOT_EQUAL,
		WIRE_COMPARE_RELATION_LESS, WIRE_COMPARE_RELATION_GREATER };
	struct keys_compare c = { .span = keys_load_span(d->rand) };
	c.target = (uint8_t)(KEYS_TARGET_VERSION + sim_draw(d->rand, KEYS_TARGET_LEASE));
	c.relation = relations[sim_draw(d->rand, sizeof relations)];
	const struct keys_pair *now = kmodel_get(d->model, c.span.key, KMODEL_NOW);
	c.value = now != NULL ? now->value : rt_slice_str("");
	if (now != NULL)
		c.number = c.target == KEYS_TARGET_VERSION           ? now->version
			   : c.target == KEYS_TARGET_CREATE_REVISION ? now->create_revision
			   : c.target == KEYS_TARGET_MOD_REVISION    ? now->mod_revision
								     : now->lease;
	MAKE(out, keys_compare, c);
}

static void draw_range(struct draw *d, struct rt_buf *out)
{
	struct keys_range q = { .span = keys_load_span(d->rand) };
	if (!d->writes && one_in(d->rand, 2))
		q.revision = keys_load_revision(d->client->sim);
	if (one_in(d->rand, 8))
		q.min_mod_revision = keys_load_revision(d->client->sim);
	q.limit = sim_draw(d->rand, 2) * 3;
	if (one_in(d->rand, 3))
		q.flags = (uint8_t)(1 << sim_draw(d->rand, 3));
	MAKE(out, keys_range, q);
}

static void draw_put(struct draw *d, struct rt_slice key, struct rt_buf *out)
{
	char value[48] = "";
	struct keys_put q = { .key = key,
		.flags = one_in(d->rand, 3) ? KEYS_PUT_FLAG_PREVIOUS : 0 };
	if (one_in(d->rand, 8))
		q.flags |= one_in(d->rand, 2) ? KEYS_PUT_FLAG_KEEP_VALUE : KEYS_PUT_FLAG_SAME_LEASE;
	else if (one_in(d->rand, 3))
		q.lease = draw_lease(d->rand);
	if ((q.flags & KEYS_PUT_FLAG_KEEP_VALUE) == 0)
		(void)snprintf(value, sizeof value, "%u.%llu", d->client->name,
			(unsigned long long)++d->client->writes);
	q.value = rt_slice_str(value);
	MAKE(out, keys_put, q);
}

static void draw_txn(struct draw *d, int depth, struct rt_buf *out);

static void draw_op(struct draw *d, int depth, struct make_list *ops)
{
	struct rt_buf body;
	rt_buf_init(&body, BODY_BYTES);
	int64_t what = sim_draw(d->rand, 10);
	struct keys_span span = what == 0 ? keys_load_span(d->rand) : one_key(d->rand);
	struct keys_op op = { .kind = KEYS_OP_KIND_RANGE, .guards = { .p = (const uint8_t *)"" } };
	if (what < 2 && reserve(d, span)) {
		op.kind = KEYS_OP_KIND_DELETE;
		MAKE(&body, keys_delete, { span, one_in(d->rand, 2) });
	} else if (what >= 2 && what < 8 && reserve(d, span)) {
		op.kind = KEYS_OP_KIND_PUT;
		draw_put(d, span.key, &body);
	} else if (what == 8 && depth < NESTING) {
		op.kind = KEYS_OP_KIND_TXN;
		draw_txn(d, depth + 1, &body);
	} else {
		draw_range(d, &body);
	}
	op.body = make_slice(&body);
	MAKE(&ops->bytes, keys_op, op);
	ops->count++;
	rt_buf_done(&body);
}

/* Half of them are a single operation, as etcd's Range, Put and DeleteRange become. */
static void draw_txn(struct draw *d, int depth, struct rt_buf *out)
{
	struct make_list compares, success, failure;
	make_list_init(&compares);
	make_list_init(&success);
	make_list_init(&failure);
	draw_op(d, depth, &success);
	if (one_in(d->rand, 2)) {
		for (int64_t n = sim_draw(d->rand, 3); n > 0; n--, compares.count++)
			draw_compare(d, &compares.bytes);
		for (int64_t n = sim_draw(d->rand, 3); n > 0; n--)
			draw_op(d, depth, &success);
		for (int64_t n = sim_draw(d->rand, 3); n > 0; n--)
			draw_op(d, depth, &failure);
	}
	MAKE(out, keys_txn, { make_vec(&compares), make_vec(&success), make_vec(&failure) });
	rt_buf_done(&compares.bytes);
	rt_buf_done(&success.bytes);
	rt_buf_done(&failure.bytes);
}

static int32_t draw_lease_request(struct sim *sim, struct rt_buf *body)
{
	struct rt_rand *r = &sim->load;
	int64_t id = draw_lease(r);
	struct kmodel_lease *lease = kmodel_lease(&sim->check.model.keys, id, KMODEL_NOW);
	/* Once all is well, half of the leases are left to expire. */
	if (one_in(r, 5) || (sim->plan.healed && id % 2 == 0)) {
		MAKE(body, keys_leases_request, { keys_load_space(0), id, true });
		return WIRE_OP_PANDO_KEYS_LEASES;
	}
	if ((lease == NULL) != one_in(r, 10)) {
		struct keys_lease wanted = {
			.id = id, .ttl_ms = 300 + sim_draw(r, 6000), .note = rt_slice_str("")
		};
		MAKE(body, keys_grant_request, { keys_load_space(0), wanted });
		return WIRE_OP_PANDO_KEYS_GRANT;
	}
	MAKE(body, keys_lease_request, { keys_load_space(0), id });
	if (one_in(r, 8))
		return WIRE_OP_PANDO_KEYS_REVOKE;
	if (lease != NULL)
		lease->promise.asked_us = sim->now_us;
	return WIRE_OP_PANDO_KEYS_RENEW;
}

int32_t keys_load_request(struct sim_client *c, struct rt_buf *body)
{
	struct sim *sim = c->sim;
	int64_t what = sim_draw(&sim->load, 100);
	if (what == 0) {
		MAKE(body, keys_compact_request, { keys_load_space(0), keys_load_revision(sim) });
		return WIRE_OP_PANDO_KEYS_COMPACT;
	}
	if (what < 30)
		return draw_lease_request(sim, body);
	struct draw d = { .client = c,
		.rand = &sim->load,
		.model = &sim->check.model.keys,
		.writes = what < 65 };
	/* All of these writes are small, but a few go at full price. */
	uint8_t flags = what >= 92 ? KEYS_SPACE_FLAG_STALE : what < 60 ? KEYS_SPACE_FLAG_SMALL : 0;
	MAKE(body, keys_space, keys_load_space(flags));
	draw_txn(&d, 0, body);
	return d.written != 0 ? WIRE_OP_PANDO_KEYS_WRITE : WIRE_OP_PANDO_KEYS_READ;
}
