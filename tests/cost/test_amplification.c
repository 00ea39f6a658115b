/* No request costs much more than its size and the limits of pandod(8) allow.
 *
 * For each row of the table of operations, requests are built from the schema and aimed at each
 * family of costly nodes: alone, in a pipeline, and repeated inside a multi. Each case runs in a
 * process of its own, on the whole server. PANDO_SEED chooses other cases, and PANDO_VERBOSE prints
 * what each of them cost. The rows of keyspaces have their cases in costly_keys.c. A row without a
 * case fails. */
#include "tests/unit/unit.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "daemon/audit/audit_entry.h"
#include "schema/runtime/rt_hash.h"
#include "tests/cost/costly_keys.h"
#include "tests/cost/costly_request.h"
#include "tests/cost/meter.h"
#include "tests/lib/c/zk_client.h"

#define MIB (UINT64_C(1) << 20)
#define BODY_BYTES 1000000u
#define PIPELINE 256u
#define REPLY_COPIES 3u
#define REFUSAL_WORK 5000000u /* deleting the keys and bringing them back takes twenty times that */

enum shape { ALONE, PIPELINED, IN_MULTI, AFTER_IF, IN_MULTI_READ, SHAPES };
static const char *const shape_names[SHAPES] = { "alone", "pipelined", "in a multi", "after an if",
	"in a multiRead" };

enum login { ONE_NAME, LONG_NAME, MANY_NAMES, LOGINS };

struct cost {
	uint64_t work; /* basic blocks of the longest hold of the tree's lock */
	uint64_t peak_bytes;
	uint64_t audit_bytes; /* of one entry */
};

/* What the process of a case reports. */
static struct outcome {
	char what[200];
	uint64_t request_bytes; /* of the largest frame */
	uint64_t sent_bytes;
	uint64_t reply_bytes;  /* of the first, about keys */
	uint64_t growth_bytes; /* of the tree, as the memory budget counts it */
	struct cost cost;
	bool decoded;
	bool succeeded;
} *outcome;

static struct inproc *server;
static struct zk_client *owner, *watcher;
static uint64_t seed = 1;

static void raise_to(uint64_t *most, uint64_t value) { *most = value > *most ? value : *most; }

static void end_hold(void) { raise_to(&outcome->cost.work, meter_take_work()); }

static void on_applied(void *arg, const struct feed_batch *batch)
{
	struct audit_format format = { 0 };
	end_hold();
	for (uint32_t i = 0; i < batch->entry_count; i++) {
		const struct feed_entry *entry = &batch->entries[i];
		uint32_t lines = audit_entry_lines(batch, entry);
		struct rt_buf text;
		rt_buf_init(&text, SIZE_MAX);
		uint64_t bytes = 0;
		for (uint32_t first = 0, end = 1; first < lines; first = end, end += 4096) {
			audit_entry_put(
				&format, &text, batch, entry, first, end < lines ? end : lines);
			bytes += text.len;
			rt_buf_clear(&text);
		}
		rt_buf_done(&text);
		raise_to(&outcome->cost.audit_bytes, bytes);
	}
	(void)meter_take_work(); /* the audit log works outside the lock */
}

/* Returns how many identities the client has then. */
static uint32_t log_in(struct zk_client *c, enum login login)
{
	char name[8000];
	uint32_t count = login == MANY_NAMES ? 200 : login == LONG_NAME ? 1 : 0;
	for (uint32_t i = 0; i < count; i++) {
		(void)snprintf(name, sizeof name, "%0*u:x", login == LONG_NAME ? 7900 : 20, i);
		zk_auth(c, "digest", name);
	}
	zk_auth(c, "digest", COSTLY_USER);
	return count + 1;
}

static void add_watch(struct rt_slice path)
{
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	MAKE(&body, wire_add_watch_request, { path, WIRE_WATCH_MODE_PERSISTENT_RECURSIVE });
	zk_send(watcher, WIRE_OP_ADD_WATCH, make_slice(&body));
	rt_buf_done(&body);
}

/* The watcher has many identities, and a recursive watch at every level of the deepest path. */
static void begin(void)
{
	outcome = mmap(
		NULL, sizeof *outcome, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	ASSERT(outcome != MAP_FAILED);
	schema_load(PANDO_WIRE_DEF);
	if (getenv("PANDO_SEED") != NULL)
		seed = strtoull(getenv("PANDO_SEED"), NULL, 10);
	server = inproc_new(&(struct inproc_config){
		.history_bytes = 2 * MIB, .provenance = true, .applied = on_applied });
	owner = zk_session(server, 0);
	watcher = zk_session(server, 0);
	costly_tree_build((struct state *)(uintptr_t)node_state(server->node), owner->session_id);
	log_in(watcher, MANY_NAMES);
	add_watch(rt_slice_str("/"));
	struct rt_buf deep;
	rt_buf_init(&deep, SIZE_MAX);
	family_path(FAMILY_DEEP, 0, &deep);
	for (size_t len = 2; len <= deep.len; len += 2)
		add_watch(rt_slice_of(deep.p, len));
	rt_buf_done(&deep);
	zk_set(owner, "/plain0", ""); /* flushes what the import has left for the next batch */
	inproc_settle(server);
}

static void begin_with_keys(void)
{
	begin();
	costly_keys_build(server);
}

static void end(void)
{
	zk_free(owner);
	zk_free(watcher);
	inproc_free(server);
}

static bool has_shape(const struct op_def *def, enum shape shape)
{
	if (shape == ALONE || shape == PIPELINED)
		return def->route != OP_ROUTE_NONE || def->multi == OP_MULTI_NEVER;
	if (shape == IN_MULTI_READ)
		return def->multi == OP_MULTI_AFTER_IF_OR_READ;
	if (shape == AFTER_IF)
		return def->multi == OP_MULTI_AFTER_IF || def->multi == OP_MULTI_AFTER_IF_OR_READ;
	return def->multi == OP_MULTI_ANY || def->multi == OP_MULTI_FIRST;
}

static void put_part_header(struct rt_buf *body, int32_t op)
{
	MAKE(body, wire_multi_header, { .type = op, .done = op == -1, .err = -1 });
}

/* As many parts as fit, or as the style's `most`. Some multis end in a check that rolls them back. */
static void put_multi(const struct op_def *def, enum shape shape, struct style *style,
	uint32_t most, struct rt_buf *body)
{
	if (shape == AFTER_IF) { /* the else branch has all parts */
		struct rt_buf compare;
		rt_buf_init(&compare, SIZE_MAX);
		MAKE(&compare, wire_compare,
			{ .path = rt_slice_str("/"), .relation = WIRE_COMPARE_RELATION_EQUAL });
		put_part_header(body, WIRE_OP_PANDO_IF);
		MAKE(body, wire_if_request, { { compare.p, (uint32_t)compare.len, 1 }, 0 });
		rt_buf_done(&compare);
	}
	for (uint32_t count = 0; count < (def->multi == OP_MULTI_FIRST ? 1 : most); count++) {
		size_t len = body->len;
		if (def->code == WIRE_OP_PANDO_AMEND) { /* it follows a write of the same path */
			struct style same = *style;
			put_part_header(body, WIRE_OP_SET_DATA);
			costly_record("set_data_request", &same, body);
		}
		put_part_header(body, def->code);
		costly_record(def->record, style, body);
		if (body->len > BODY_BYTES && count > 0) {
			body->len = len;
			break;
		}
	}
	if (shape != IN_MULTI_READ &&
		(def->multi == OP_MULTI_FIRST || rt_rand_below(style->rand, 3) == 0)) {
		put_part_header(body, WIRE_OP_CHECK);
		MAKE(body, wire_check_version_request, { rt_slice_str("/missing"), -1 });
	}
	put_part_header(body, -1);
}

static void send_requests(
	struct zk_client *c, const struct op_def *def, enum shape shape, struct style *style)
{
	static const uint32_t part_counts[] = { UINT32_MAX, 1, UINT32_MAX, 3, UINT32_MAX };
	bool is_multi = shape != ALONE && shape != PIPELINED;
	uint32_t parts = part_counts[(style->family + (uint32_t)def->row + seed) % 5];
	uint32_t requests = shape == ALONE                           ? 1
			    : shape == IN_MULTI || shape == AFTER_IF ? 8
								     : PIPELINE;
	struct rt_buf body;
	rt_buf_init(&body, SIZE_MAX);
	for (uint32_t i = 0; i < requests && outcome->sent_bytes < BODY_BYTES / 2; i++) {
		rt_buf_clear(&body);
		if (is_multi)
			put_multi(def, shape, style, parts, &body);
		else
			costly_record(def->record, style, &body);
		zk_send(c,
			!is_multi                ? def->code
			: shape == IN_MULTI_READ ? WIRE_OP_MULTI_READ
						 : WIRE_OP_MULTI,
			make_slice(&body));
		raise_to(&outcome->request_bytes, body.len);
		outcome->sent_bytes += body.len;
	}
	/* The shortest of requests asks for the first one's answer again and again. */
	rt_buf_clear(&body);
	put_part_header(&body, -1);
	for (uint32_t i = 0; c->extended && i < PIPELINE; i++) {
		c->next_number = 1;
		zk_send(c, WIRE_OP_MULTI, make_slice(&body));
	}
	rt_buf_done(&body);
}

static void take_replies(struct zk_client *c)
{
	struct zk_reply reply;
	while (zk_next(c, &reply)) {
		struct rt_reader r = rt_reader_of(reply.body.p, reply.body.len);
		struct wire_multi_header first = { 0 };
		if (reply.op == WIRE_OP_MULTI && reply.err == ZK_OK)
			(void)wire_multi_header_decode(&r, &first);
		outcome->decoded |= !reply.event && reply.err != ZK_MARSHALLING_ERROR;
		outcome->succeeded |= !reply.event && reply.err == ZK_OK &&
				      first.type != WIRE_OP_ERROR;
	}
}

static uint64_t tree_bytes(void)
{
	struct state_counts counts;
	state_counts(node_state(server->node), &counts);
	return budget_tree_bytes(&counts);
}

/* The client stops reading after the first replies, so that the server has to hold the others. */
static void measure(struct inproc_client *link)
{
	link->reads = false;
	link->window_bytes = 2 * MIB;
	uint64_t before = tree_bytes();
	outcome->cost = (struct cost){ 0 };
	(void)meter_take_work();
	(void)meter_take_peak_bytes();
	for (bool busy = true; busy;) {
		busy = inproc_io(server, 0);
		end_hold();
		busy |= inproc_core(server);
		busy |= inproc_sync(server);
		end_hold();
		rt_buf_clear(&watcher->link->received);
		if (tree_bytes() > before)
			raise_to(&outcome->growth_bytes, tree_bytes() - before);
	}
	outcome->cost.peak_bytes = meter_take_peak_bytes();
}

static void run_case(const struct op_def *def, enum shape shape, enum family family)
{
	struct rt_rand rand;
	rt_rand_seed(
		&rand, rt_hash_u64(((uint64_t)def->code * SHAPES + shape) * 1000 + family, seed));
	enum login login = (enum login)rt_rand_below(&rand, LOGINS);
	struct zk_client *c = owner;
	bool is_write = shape == IN_MULTI || shape == AFTER_IF ||
			(def->route == OP_ROUTE_WRITE && def->level == 0);
	if (is_write && def->cost != OP_COST_SESSION && rt_rand_below(&rand, 2) == 0) {
		c = zk_new(server, 0);
		c->extended = true; /* its results enter the reply cache */
		zk_open(c);
	}
	struct style style = { .rand = &rand, .family = family, .identities = log_in(c, login) };
	/* Mostly what lets the operation succeed. */
	if (op_creates(def->code) || rt_rand_below(&rand, 8) == 0)
		style.path = (enum path_style)(
			1 + rt_rand_below(&rand, def->cost == OP_COST_PARENTS ? 3 : 2));
	style.acl = (enum acl_style)rt_rand_below(&rand, ACL_STYLES);
	style.buffer_bytes = rt_rand_below(&rand, 6) == 0 ? 100000 : 0;
	style.vector_bytes = shape == PIPELINED ? 0 : BODY_BYTES / 6;
	(void)snprintf(outcome->what, sizeof outcome->what,
		"%s %s, on %s nodes (login %d, path %d, ACL %d, data %u%s)",
		wire_op_name(def->code), shape_names[shape], family_name(family), login, style.path,
		style.acl, style.buffer_bytes, c->extended ? ", idempotent" : "");
	inproc_settle(server);
	(void)zk_told(c);
	send_requests(c, def, shape, &style);
	measure(c->link);
	take_replies(c);
}

static void run_key_case(const struct key_case *one)
{
	(void)snprintf(
		outcome->what, sizeof outcome->what, "%s, %s", wire_op_name(one->op), one->name);
	if (one->send == NULL) {
		struct rt_buf body = { .max = SIZE_MAX };
		costly_keys_multi(server, &body);
		(void)zk_told(owner);
		zk_send(owner, WIRE_OP_MULTI, make_slice(&body));
		outcome->sent_bytes = outcome->request_bytes = body.len;
		measure(owner->link);
		take_replies(owner);
		return;
	}
	/* As on a member with about 128 MiB. The requests are too short to count in the bounds. */
	server->given.memory =
		(struct srv_memory){ .request_bytes = 6 * MIB, .in_flight_bytes = MIB / 4 };
	struct keys_client *c = costly_keys_client(server, one);
	one->send(c, one->op);
	measure(c->link);
	struct keys_reply first;
	c->link->reads = true;
	while (!keys_next(c, &first))
		ASSERT(inproc_io(server, 0));
	outcome->reply_bytes = first.body.len;
	outcome->succeeded = first.err == ZK_OK && first.header.status == one->status;
}

/* The bounds under "Cost of a request" in pandod(8). That much work is about a tenth of a second. */
static struct cost bound_of(const struct op_def *def)
{
	bool lists = def->cost == OP_COST_NODE || def->cost == OP_COST_CHILDREN;
	return (struct cost){
		.work = 100000000,
		.peak_bytes = 48 * outcome->sent_bytes + 2 * outcome->growth_bytes + 40 * MIB +
			      (lists ? LIMIT_REPLY_BYTES : REPLY_COPIES * outcome->reply_bytes),
		.audit_bytes = 16 * outcome->request_bytes + 8 * MIB,
	};
}

static const char *verdict_of(int status)
{
	return !WIFEXITED(status)                            ? "crashed"
	       : WEXITSTATUS(status) == METER_RUNAWAY_WORK   ? "runaway work"
	       : WEXITSTATUS(status) == METER_RUNAWAY_MEMORY ? "runaway memory"
							     : "exceeded";
}

/* Waits for the process of a case. False if that went beyond a bound. */
static bool is_bounded(const struct op_def *def, pid_t child)
{
	ck_assert_int_gt(child, 0);
	int status;
	ck_assert_int_eq(waitpid(child, &status, 0), child);
	const struct cost *cost = &outcome->cost, bound = bound_of(def);
	bool bounded = status == 0 && cost->work <= bound.work &&
		       cost->peak_bytes <= bound.peak_bytes &&
		       cost->audit_bytes <= bound.audit_bytes;
	if (!bounded || getenv("PANDO_VERBOSE") != NULL)
		(void)fprintf(stderr,
			"%s: %s: sent %" PRIu64 ", work %" PRIu64 ", memory %" PRIu64
			", audit %" PRIu64 "\n",
			bounded ? "bounded" : verdict_of(status), outcome->what,
			outcome->sent_bytes, cost->work, cost->peak_bytes, cost->audit_bytes);
	return bounded;
}

static bool case_is_bounded(const struct op_def *def, enum shape shape, enum family family)
{
	*outcome = (struct outcome){ .decoded = outcome->decoded, .succeeded = outcome->succeeded };
	pid_t child = fork();
	if (child == 0) {
		run_case(def, shape, family);
		_exit(0);
	}
	return is_bounded(def, child);
}

/* Of one operation, or of all for NULL. */
static int count_key_cases(const struct op_def *def)
{
	int count = 0;
	for (const struct key_case *one = key_cases; one->name != NULL; one++)
		count += def == NULL || one->op == def->code;
	return count;
}

TEST_CASE("keys", .setup = begin_with_keys, .teardown = end, .is_shared = true);

TEST(test_a_request_about_keys_stays_within_the_bounds, .to = count_key_cases(NULL))
{
	const struct key_case *one = &key_cases[_i];
	*outcome = (struct outcome){ 0 };
	pid_t child = fork();
	if (child == 0) {
		run_key_case(one);
		_exit(0);
	}
	ck_assert_msg(is_bounded(op_def(one->op), child), "%s went beyond a bound", outcome->what);
	ck_assert_msg(outcome->succeeded, "%s had another answer", outcome->what);
	ck_assert_msg(one->status == KEYS_STATUS_OK || outcome->cost.work <= REFUSAL_WORK,
		"%s ran before it was refused", outcome->what);
}

/* An operation that names no path is the same on all families. */
static uint32_t cases_of(const struct op_def *def, enum shape shape)
{
	bool names_paths = def->has_path || def->route == OP_ROUTE_RENEW || shape == IN_MULTI;
	return !has_shape(def, shape) ? 0 : names_paths ? FAMILIES : 1;
}

TEST_CASE("operations", .setup = begin, .teardown = end, .is_shared = true);

TEST(test_an_operation_stays_within_the_bounds, .from = OP_ROW_UNKNOWN + 1, .to = OP_ROWS)
{
	const struct op_def *def = &op_defs[_i];
	if (count_key_cases(def) > 0)
		return;
	ck_assert_msg(strncmp(def->audit_name, "keys", 4) != 0, "%s has no case in costly_keys.c",
		wire_op_name(def->code));
	uint32_t cases = 0, failures = 0;
	*outcome = (struct outcome){ 0 };
	for (enum shape shape = 0; shape < SHAPES; shape++)
		for (uint32_t i = 0; i < cases_of(def, shape); i++) {
			failures += !case_is_bounded(def, shape, (enum family)i);
			cases++;
		}
	ck_assert_msg(failures == 0, "%s: %u cases of seed %" PRIu64 " went beyond a bound",
		wire_op_name(def->code), failures, seed);
	ck_assert_msg(cases > 0, "%s has no case", wire_op_name(def->code));
	ck_assert_msg(outcome->decoded, "%s was never decoded", wire_op_name(def->code));
	ck_assert_msg(outcome->succeeded || !def->has_path || def->right == OP_RIGHT_NONE,
		"%s never succeeded: see number_for", wire_op_name(def->code));
}
