#include "tests/cost/costly_keys.h"

#include <stdio.h>

#include "daemon/core/state/view.h"
#include "tests/cost/meter.h"

#define KEYS 12000
#define FLAT_VALUE_BYTES 3000u /* together more than a write may return */
#define MEGABYTE 1000000u
#define PIPELINE 256
#define FLAT keys_span_of("/flat/", "/flat0")
#define DEEP_TAIL "/a/b/c/d/e/f/g/h/i/j/k"
#define LONG_TTL_MS 3600000

enum { FLAT_LEASE = 1, DEEP_LEASE, NO_LEASE, SESSION };

static struct rt_slice filler(size_t bytes)
{
	static const uint8_t zeros[MEGABYTE];
	return rt_slice_of(zeros, bytes);
}

struct keys_client *costly_keys_client(struct inproc *p, const struct key_case *one)
{
	struct keys_client *c = keys_client_new(p, 0, "keys", NULL);
	if (one->is_consul)
		c->space = (struct keys_space){ rt_slice_str("/consul"), KEYS_DIALECT_CONSUL, 0 };
	c->space.flags = one->is_small ? KEYS_SPACE_FLAG_SMALL : 0;
	return c;
}

/* Puts PREFIX, a number and the tail. Returns how many keys it got in before the first refusal. */
static int fill(struct inproc *p, struct keys_client *c, const char *prefix, const char *tail,
	int count, struct keys_put put)
{
	int batch = put.value.len < MEGABYTE ? 100 : 1;
	for (int done = 0; done < count; done += batch) {
		struct make_list ops;
		make_list_init(&ops);
		for (int i = done; i < done + batch; i++) {
			char key[80];
			(void)snprintf(key, sizeof key, "%s%05d%s", prefix, i, tail);
			put.key = rt_slice_str(key);
			keys_add_put(&ops, &put);
		}
		keys_send_ops(c, WIRE_OP_PANDO_KEYS_WRITE, &ops);
		inproc_settle(p);
		(void)meter_take_work();
		(void)meter_take_peak_bytes();
		(void)keys_received(c);
		if (c->last.err != 0 || c->last.header.status != KEYS_STATUS_OK)
			return done;
	}
	return count;
}

void costly_keys_build(struct inproc *p)
{
	struct keys_client *c = costly_keys_client(p, &(struct key_case){ 0 });
	keys_send_grant(c, FLAT_LEASE, LONG_TTL_MS);
	keys_send_grant(c, DEEP_LEASE, LONG_TTL_MS);
	int keys = fill(p, c, "/flat/", "", KEYS,
		(struct keys_put){ .value = filler(FLAT_VALUE_BYTES), .lease = FLAT_LEASE });
	keys += fill(p, c, "/deep/", DEEP_TAIL, KEYS, (struct keys_put){ .lease = DEEP_LEASE });
	keys += fill(p, c, "/big", "", 1, (struct keys_put){ .value = filler(MEGABYTE) });
	ASSERT(keys == 2 * KEYS + 1);
	keys_client_free(c);

	/* A session with as many values as it will take. */
	c = costly_keys_client(p, &(struct key_case){ .is_consul = true });
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_grant_request,
		{ c->space, { .id = SESSION, .releases = true, .lock_delay_ms = 1000 } });
	keys_send(c, WIRE_OP_PANDO_KEYS_GRANT, make_slice(&body));
	rt_buf_done(&body);
	keys = fill(p, c, "held/", "", 60,
		(struct keys_put){ .value = filler(MEGABYTE),
			.lease = SESSION,
			.flags = KEYS_PUT_FLAG_ACQUIRE });
	ASSERT(keys > 30);
	keys_client_free(c);
}

void costly_keys_multi(const struct inproc *p, struct rt_buf *body)
{
	const struct state *s = node_state(p->node);
	struct base_stat leased;
	state_node_stat(s, state_find(s, rt_slice_str("/etcd/flat/00000=")), &leased);
	for (int i = 0; i < 5000; i++) {
		char path[32];
		(void)snprintf(path, sizeof path, "/etcd/%d=", i);
		MAKE(body, wire_multi_header, { .type = WIRE_OP_CREATE });
		MAKE(body, wire_create_request,
			{ rt_slice_str(path), filler(0), make_open_acl(), 0 });
		MAKE(body, wire_multi_header, { .type = WIRE_OP_PANDO_KEYS_ATTRIBUTES });
		MAKE(body, keys_attributes_request, { rt_slice_str(path), leased.owner, 0 });
	}
	MAKE(body, wire_multi_header, { .type = -1, .done = true });
}

/* ---- Transactions ---- */

static void delete_flat(struct keys_client *c, int32_t op)
{
	keys_send_delete(c, "/flat/", "/flat0");
}

static void delete_deep(struct keys_client *c, int32_t op)
{
	keys_send_delete(c, "/deep/", "/deep0");
}

static void delete_returning(struct keys_client *c, int32_t op)
{
	struct make_list ops;
	struct rt_buf body = { .max = SIZE_MAX };
	make_list_init(&ops);
	MAKE(&body, keys_delete, { FLAT, true });
	keys_add_op(&ops, KEYS_OP_KIND_DELETE, (struct rt_vec){ 0 }, make_slice(&body));
	rt_buf_done(&body);
	keys_send_ops(c, op, &ops);
}

static void delete_and_fail(struct keys_client *c, int32_t op)
{
	struct make_list ops;
	make_list_init(&ops);
	keys_add_delete(&ops, FLAT);
	keys_add_put(&ops, &(struct keys_put){ .key = rt_slice_str("/k"), .lease = NO_LEASE });
	keys_send_ops(c, op, &ops);
}

static void send_ranges(struct keys_client *c, int32_t op, int count, struct keys_range range)
{
	struct make_list ops;
	make_list_init(&ops);
	if (op == WIRE_OP_PANDO_KEYS_WRITE)
		keys_add_put(&ops, &(struct keys_put){ .key = rt_slice_str("/k") });
	for (int i = 0; i < count; i++)
		keys_add_range(&ops, &range);
	keys_send_ops(c, op, &ops);
}

static void get_again_and_again(struct keys_client *c, int32_t op)
{
	for (int i = 0; i < PIPELINE; i++)
		send_ranges(
			c, op, 1, (struct keys_range){ .span = keys_span_of("/big00000", NULL) });
}

static void get_many_times(struct keys_client *c, int32_t op)
{
	send_ranges(c, op, 33, (struct keys_range){ .span = keys_span_of("/big00000", NULL) });
}

static void get_all(struct keys_client *c, int32_t op)
{
	send_ranges(c, op, 1, (struct keys_range){ .span = FLAT });
}

static void sort_many_times(struct keys_client *c, int32_t op)
{
	send_ranges(c, op, 8,
		(struct keys_range){ .span = FLAT, .limit = 1, .sort = KEYS_TARGET_VERSION });
}

static void put_deep(struct keys_client *c, int32_t op)
{
	struct make_list ops;
	make_list_init(&ops);
	for (uint32_t i = 0; i < KEYS_TXN_OPS; i++) {
		uint8_t key[KEYS_KEY_DEPTH + 1];
		memset(key, '/', sizeof key);
		key[1] = (uint8_t)(0x80 + i);
		keys_add_put(&ops, &(struct keys_put){ .key = rt_slice_of(key, sizeof key) });
	}
	keys_send_ops(c, op, &ops);
}

/* ---- The rest ---- */

/* Also the id of a watch, and a revision. */
static void name_flat_lease(struct keys_client *c, int32_t op)
{
	for (int i = 0; i < PIPELINE; i++)
		keys_send_number(c, op, FLAT_LEASE);
}

static void name_deep_lease(struct keys_client *c, int32_t op)
{
	keys_send_number(c, op, DEEP_LEASE);
}

static void name_session(struct keys_client *c, int32_t op) { keys_send_number(c, op, SESSION); }

static void compact(struct keys_client *c, int32_t op) { keys_send_number(c, op, 2 * KEYS / 100); }

static void grant(struct keys_client *c, int32_t op)
{
	for (int i = 0; i < PIPELINE; i++)
		keys_send_grant(c, 0, LONG_TTL_MS);
}

static void list_keys(struct keys_client *c, int32_t op)
{
	struct rt_buf body = { .max = SIZE_MAX };
	MAKE(&body, keys_leases_request, { c->space, DEEP_LEASE, true });
	for (int i = 0; i < PIPELINE; i++)
		keys_send(c, op, make_slice(&body));
	rt_buf_done(&body);
}

static void watch_the_past(struct keys_client *c, int32_t op)
{
	for (int id = 0; id < PIPELINE; id++)
		keys_send_watch(c, id, keys_span_of("/", ""), KEYS / 100, KEYS_WATCH_FLAG_PREVIOUS);
	for (int id = 0; op != WIRE_OP_PANDO_KEYS_WATCH && id < PIPELINE; id++)
		keys_send_number(c, op, op == WIRE_OP_PANDO_KEYS_PROGRESS ? -1 : id);
}

#define CASE(row, text, function, answer)                                                          \
	.op = WIRE_OP_PANDO_KEYS_##row, .name = (text), .send = (function),                        \
	.status = KEYS_STATUS_##answer

const struct key_case key_cases[] = {
	{ CASE(WRITE, "a prefix", delete_flat, OK) },
	{ CASE(WRITE, "a prefix, as a small write", delete_flat, NOT_SMALL), .is_small = true },
	{ CASE(WRITE, "a prefix of deep keys", delete_deep, OK) },
	{ CASE(WRITE, "a prefix with its values", delete_returning, ANSWER_TOO_LARGE) },
	{ CASE(WRITE, "a prefix before a failure", delete_and_fail, LEASE_NOT_FOUND) },
	{ CASE(WRITE, "a first range, pipelined", get_again_and_again, OK) },
	{ CASE(WRITE, "the same as small writes", get_again_and_again, NOT_SMALL),
		.is_small = true },
	{ CASE(WRITE, "one value many times", get_many_times, ANSWER_TOO_LARGE) },
	{ CASE(WRITE, "a wide range", get_all, ANSWER_TOO_LARGE) },
	{ CASE(WRITE, "sorts", sort_many_times, OK) },
	{ CASE(WRITE, "new directories", put_deep, OK) },
	{ CASE(READ, "a value, pipelined", get_again_and_again, OK) },
	{ CASE(READ, "one value many times", get_many_times, OK) },
	{ CASE(READ, "a wide range", get_all, OK) },
	{ CASE(READ, "sorts", sort_many_times, OK) },
	{ CASE(REVOKE, "many keys", name_flat_lease, OK) },
	{ CASE(REVOKE, "the same as a small write", name_flat_lease, NOT_SMALL), .is_small = true },
	{ CASE(REVOKE, "deep keys", name_deep_lease, OK) },
	{ CASE(REVOKE, "a session's values", name_session, OK), .is_consul = true },
	{ CASE(RENEW, "many keys", name_flat_lease, OK) },
	{ CASE(GRANT, "pipelined", grant, OK) },
	{ CASE(LEASES, "with their keys", list_keys, OK) },
	{ CASE(COMPACT, "a full window", compact, OK) },
	{ CASE(OPEN, "pipelined", name_flat_lease, OK) },
	{ CASE(WATCH, "from the past", watch_the_past, OK) },
	{ CASE(UNWATCH, "watches that lag", watch_the_past, OK) },
	{ CASE(PROGRESS, "watches that lag", watch_the_past, OK) },
	{ CASE(ATTRIBUTES, "for a large lease", NULL, OK) },
	{ 0 },
};
