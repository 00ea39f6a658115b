#include "daemon/core/server/admit/srv_tenants.h"

#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

#define BURST_MS 1000
/* Requests that cannot wait any longer pass unpaid. A tenant does not pay for those for ever. */
#define DEBT_MS 10000

/* A token bucket. It counts thousandths, so that a millisecond adds as many as the limit allows in a second. */
struct bucket {
	int64_t tokens;
	int64_t filled_ms;
	bool in_use; /* an unused bucket is full */
};

struct tenant {
	struct rt_list link;
	uint32_t declarations;
	struct tenant_usage usage;
	struct bucket requests, write_bytes;
};

struct tenants {
	struct tenants_lock lock;
	struct rt_list all; /* in the order of their roles */
	int64_t zxid;       /* of the policy in force */
	enum policy_mode mode;
};

static void lock(const struct tenants *t)
{
	if (t->lock.lock != NULL)
		t->lock.lock(t->lock.arg);
}

static void unlock(const struct tenants *t)
{
	if (t->lock.unlock != NULL)
		t->lock.unlock(t->lock.arg);
}

static struct tenant *tenant_at(struct rt_list *link)
{
	return rt_list_entry(link, struct tenant, link);
}

struct tenants *tenants_new(struct tenants_lock lock)
{
	struct tenants *t = rt_calloc(1, sizeof *t);
	t->lock = lock;
	rt_list_init(&t->all);
	return t;
}

void tenants_free(struct tenants *t)
{
	ASSERT(t == NULL || rt_list_empty(&t->all)); /* the shards have given everything back */
	rt_free(t);
}

const char *tenant_role(const struct tenant *tenant) { return tenant->usage.role; }

/* ---- the policy ---- */

static void free_if_unused(struct tenant *tenant)
{
	if (tenant->declarations > 0 || tenant->usage.sessions > 0)
		return;
	ASSERT(tenant->usage.watches == 0 && tenant->usage.held_connections == 0);
	rt_list_remove(&tenant->link);
	rt_free(tenant);
}

/* Finds or inserts the role's tenant, at `from` or after it. */
static struct tenant *look_up(struct tenants *t, struct rt_list *from, struct rt_slice role)
{
	while (from != &t->all &&
		policy_order(rt_slice_str(tenant_role(tenant_at(from))), role) < 0)
		from = from->next;
	if (from != &t->all && rt_slice_is(role, tenant_role(tenant_at(from))))
		return tenant_at(from);
	struct tenant *tenant = rt_calloc(1, sizeof *tenant);
	ASSERT(role.len < sizeof tenant->usage.role);
	memcpy(tenant->usage.role, role.p, role.len);
	rt_list_append(from, &tenant->link);
	return tenant;
}

static void set_limits(struct tenants *t, const struct policy *p, struct tenant_list declared)
{
	static const uint64_t none[POLICY_LIMITS];
	uint32_t count, next = 0;
	const struct policy_limits *limits = policy_limits(p, &count);
	rt_list_each (&t->all, link, after) {
		struct tenant *tenant = tenant_at(link);
		bool has = next < declared.count && declared.v[next] == tenant;
		const uint64_t *most = has ? limits[next++].most : none;
		if (t->mode != policy_mode(p) || memcmp(tenant->usage.most, most, sizeof none) != 0)
			tenant->requests.in_use = tenant->write_bytes.in_use = false;
		memcpy(tenant->usage.most, most, sizeof none);
	}
	ASSERT(next == declared.count); /* the table is in the policy's order */
	t->mode = policy_mode(p);
}

struct tenant_list tenants_declare(struct tenants *t, const struct policy *p, int64_t zxid)
{
	struct tenant_list list = { 0 };
	const struct policy_limits *limits = policy_limits(p, &list.count);
	if (list.count > 0)
		list.v = rt_calloc(list.count, sizeof(struct tenant *));
	lock(t);
	for (uint32_t i = 0; i < list.count; i++) {
		list.v[i] = look_up(t, i > 0 ? &list.v[i - 1]->link : t->all.next, limits[i].role);
		ASSERT(i == 0 || list.v[i] != list.v[i - 1]);
		list.v[i]->declarations++;
	}
	if (zxid >= t->zxid) {
		t->zxid = zxid;
		set_limits(t, p, list);
	}
	unlock(t);
	return list;
}

void tenants_release(struct tenants *t, struct tenant_list list)
{
	lock(t);
	for (uint32_t i = 0; i < list.count; i++) {
		ASSERT(list.v[i]->declarations > 0);
		list.v[i]->declarations--;
		free_if_unused(list.v[i]);
	}
	unlock(t);
	rt_free(list.v);
}

/* ---- sessions and watches ---- */

static uint64_t *used(struct tenant *tenant, enum policy_limit what)
{
	ASSERT(what == POLICY_SESSIONS || what == POLICY_WATCHES);
	return what == POLICY_SESSIONS ? &tenant->usage.sessions : &tenant->usage.watches;
}

static bool refuse(const struct tenants *t, struct tenant_list list, enum policy_limit what)
{
	bool any = false;
	for (uint32_t i = 0; i < list.count; i++) {
		struct tenant_usage *u = &list.v[i]->usage;
		if (u->most[what] == 0 || *used(list.v[i], what) < u->most[what])
			continue;
		any = true;
		*(what == POLICY_SESSIONS ? &u->refused_sessions : &u->refused_watches) += 1;
	}
	return any && t->mode == POLICY_ENFORCE;
}

static void add(struct tenant_list list, enum policy_limit what, int64_t number)
{
	for (uint32_t i = 0; i < list.count; i++) {
		ASSERT(number >= 0 || *used(list.v[i], what) >= (uint64_t)-number);
		*used(list.v[i], what) += (uint64_t)number;
		free_if_unused(list.v[i]);
	}
}

void tenants_add(struct tenants *t, struct tenant_list list, enum policy_limit what, int64_t number)
{
	lock(t);
	add(list, what, number);
	unlock(t);
}

bool tenants_try_add(struct tenants *t, struct tenant_list list, enum policy_limit what)
{
	lock(t);
	bool refused = refuse(t, list, what);
	if (!refused)
		add(list, what, 1);
	unlock(t);
	return !refused;
}

/* ---- rates ---- */

/* Takes the tokens, and returns how long it is until there were any to take. */
static int64_t take(struct bucket *b, uint64_t per_second, uint64_t amount, int64_t now_ms)
{
	int64_t rate = (int64_t)per_second, full = rate * BURST_MS;
	if (rate == 0 || amount == 0)
		return 0;
	if (!b->in_use || now_ms - b->filled_ms > DEBT_MS + BURST_MS)
		*b = (struct bucket){ .tokens = full, .filled_ms = now_ms, .in_use = true };
	if (now_ms > b->filled_ms) { /* another shard's turn may have begun later */
		b->tokens += (now_ms - b->filled_ms) * rate;
		b->tokens = b->tokens < full ? b->tokens : full;
		b->filled_ms = now_ms;
	}
	ASSERT(b->tokens >= -rate * DEBT_MS && b->tokens <= full);
	int64_t wait_ms = b->tokens > 0 ? 0 : -b->tokens / rate + 1;
	b->tokens -= (int64_t)amount * 1000;
	if (b->tokens < -rate * DEBT_MS)
		b->tokens = -rate * DEBT_MS;
	return wait_ms;
}

static int64_t longer(int64_t a_ms, int64_t b_ms) { return a_ms > b_ms ? a_ms : b_ms; }

struct tenant_delay tenants_charge(struct tenants *t, struct tenant_list list, uint64_t write_bytes,
	int64_t most_ms, int64_t now_ms)
{
	struct tenant_delay delay = { 0 };
	lock(t);
	if (t->mode != POLICY_ENFORCE)
		most_ms = 0;
	for (uint32_t i = 0; i < list.count; i++) {
		struct tenant *tenant = list.v[i];
		ASSERT(tenant->declarations > 0);
		struct tenant_usage *u = &tenant->usage;
		int64_t ms = longer(take(&tenant->requests, u->most[POLICY_REQUESTS], 1, now_ms),
			take(&tenant->write_bytes, u->most[POLICY_WRITE_BYTES], write_bytes,
				now_ms));
		u->requests++;
		u->write_bytes += write_bytes;
		u->delayed_requests += ms > 0;
		ms = ms < most_ms ? ms : most_ms;
		u->delay_ms += (uint64_t)ms;
		if (ms > delay.wait_ms)
			delay = (struct tenant_delay){ ms, tenant };
	}
	if (delay.by != NULL)
		delay.by->usage.held_connections++;
	unlock(t);
	ASSERT((delay.by != NULL) == (delay.wait_ms > 0));
	return delay;
}

void tenants_end_delay(struct tenants *t, struct tenant *by)
{
	lock(t);
	ASSERT(by->usage.held_connections > 0);
	by->usage.held_connections--;
	unlock(t);
}

void tenants_report(struct tenants *t, struct rt_buf *out)
{
	lock(t);
	rt_list_each (&t->all, link, next) {
		const struct tenant_usage *u = &tenant_at(link)->usage;
		bool limited = false;
		for (unsigned what = 0; what < POLICY_LIMITS; what++)
			limited = limited || u->most[what] != 0;
		if (limited)
			rt_buf_put(out, u, sizeof *u);
	}
	unlock(t);
}
