/* The history's access rule against a model that knows nothing of tombstones, folds or gaps: it has a copy of every
 * state. Each value has a marker of its own, and no reply may contain one that the rule keeps from its caller. */
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/history/past.h"
#include "common/policy/policy.h"
#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/history_rig.h"
#include "tests/unit/unit.h"

#define S rt_slice_str
#define ZXIDS 6000
#define MARKER_BYTES 10
enum { ANONYMOUS = 1, AL = 2, BO = 4, EVERYBODY = 7, SUPER = 8 }; /* callers, and sets of them */

/* In depth-first order. */
static const char *const paths[] = { "/", "/a", "/a/a", "/a/a/a", "/a/a/b", "/a/b", "/a/b/a", "/b",
	"/b/a", "/b/b" };
static const int parents[] = { -1, 0, 1, 2, 2, 1, 5, 0, 7, 7 };
enum { PATHS = countof(paths), PATH_B = 7 };

struct world {
	struct {
		int life; /* 0: there is no node */
		int marker;
		unsigned readers;
	} nodes[PATHS];
	unsigned roles[3]; /* who has one for /, /a and /b */
};

/* One node, from its creation to its deletion. */
struct life {
	int path;
	int parent; /* a life */
	unsigned last_readers;
	bool has_ended_unseen; /* in a gap of the whole tree */
};

static struct rig rig;
static struct rt_rand rnd;
static struct model {
	struct world now, at[ZXIDS];
	struct life lives[ZXIDS];
	struct {
		int life; /* the latest: a restore can give a marker another */
		unsigned acl_readers;
	} markers[ZXIDS];
	int life_count, marker_count;
	bool is_open; /* the seed uses no ACLs and no roles */
	bool is_in_gap, has_roles, is_restoring;
	int64_t gap_zxid; /* the end of the last gap of the whole tree */
	long shown, hidden;
} m;
static struct make_list identities[SUPER + 1];
static struct rt_buf multi; /* the transaction that is being made */

static unsigned below(unsigned n) { return (unsigned)rt_rand_below(&rnd, n); }
static bool exists(int path) { return m.now.nodes[path].life != 0; }

/* ---- the rule ---- */

static unsigned with_role(const struct world *w, int path)
{
	return w->roles[path == 0 ? 0 : path < PATH_B ? 1 : 2];
}

/* A deleted node, and a deleted ancestor, is checked against its last ACL. */
static unsigned may_read_now(int life)
{
	unsigned who = m.lives[life].last_readers & with_role(&m.now, m.lives[life].path);
	for (; m.now.nodes[m.lives[life].path].life != life; life = m.lives[life].parent)
		who &= m.lives[life].has_ended_unseen ? 0 : m.lives[life].last_readers;
	return who;
}

static unsigned may_see_marker(int marker)
{
	unsigned who = SUPER;
	int path = m.lives[m.markers[marker].life].path;
	for (int64_t z = 0; z <= rig_zxid(&rig); z++)
		if (m.at[z].nodes[path].life != 0 && m.at[z].nodes[path].marker == marker)
			who |= m.at[z].nodes[path].readers & with_role(&m.at[z], path) &
			       may_read_now(m.at[z].nodes[path].life);
	return who;
}

/* Who could get from `top` to the path's name in that state, and still may. */
static unsigned may_see_name(const struct world *w, int top, int path)
{
	unsigned who = w->nodes[path].life != 0 ? EVERYBODY : 0;
	while (who != 0 && path != top) {
		path = parents[path];
		who &= w->nodes[path].readers & m.lives[w->nodes[path].life].last_readers;
	}
	return who | SUPER;
}

/* ---- writes ---- */

static void be(unsigned caller) { rig.identities = make_vec(&identities[caller]); }

static struct rt_vec encode_acl(unsigned readers);

static void note_entry(void)
{
	ck_assert_int_lt(rig_zxid(&rig), ZXIDS);
	m.at[rig_zxid(&rig)] = m.now;
	for (int i = 0; i < PATHS; i++) {
		const struct znode *n = state_find(rig.state, S(paths[i]));
		ck_assert((n != NULL) == exists(i));
		if (n == NULL)
			continue;
		ck_assert(state_node_acl(rig.state, n).bytes ==
			  encode_acl(m.now.nodes[i].readers).bytes);
		unsigned *readers = &m.markers[m.now.nodes[i].marker].acl_readers;
		ck_assert_msg(!m.is_restoring || (m.now.nodes[i].readers & ~*readers) == 0,
			"a restore shows a value of %s to new readers", paths[i]);
		*readers |= m.now.nodes[i].readers;
		m.lives[m.now.nodes[i].life].last_readers = m.now.nodes[i].readers;
	}
}

static void begin_op(int32_t op) { MAKE(&multi, wire_multi_header, { op, false, -1 }); }

/* One operation is sent by itself. */
static void commit(size_t op_count)
{
	be(SUPER);
	if (op_count == 1) {
		rig_write(&rig, (int32_t)rt_load32(multi.p),
			rt_slice_of(multi.p + WIRE_MULTI_HEADER_BYTES,
				multi.len - WIRE_MULTI_HEADER_BYTES));
	} else {
		struct rt_buf body;
		rt_buf_init(&body, SIZE_MAX);
		/* Only a branch may set ACLs. */
		MAKE(&body, wire_multi_header, { WIRE_OP_PANDO_IF, false, -1 });
		MAKE(&body, wire_if_request, { .then_count = (uint32_t)op_count });
		rt_buf_slice(&body, make_slice(&multi));
		MAKE(&body, wire_multi_header, { -1, true, -1 });
		rig_write(&rig, WIRE_OP_MULTI, make_slice(&body));
		rt_buf_done(&body);
	}
	rt_buf_clear(&multi);
	note_entry();
}

static const struct pando_acl *acl_of(unsigned readers)
{
	static const struct pando_acl lists[][3] = {
		[0] = { { 31, "sasl", "nobody" } },
		[AL] = { { 31, "sasl", "al" } },
		[BO] = { { 31, "sasl", "bo" } },
		[AL | BO] = { { 31, "sasl", "al" }, { 31, "sasl", "bo" } },
		[EVERYBODY] = { { 31, "world", "anyone" } },
	};
	return lists[readers];
}

/* Valid until the next call. */
static struct rt_vec encode_acl(unsigned readers)
{
	static uint8_t bytes[100];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	int32_t count = 0;
	for (const struct pando_acl *e = acl_of(readers); e->scheme != NULL; e++, count++)
		wire_acl_encode(&w, &(struct wire_acl){ e->perms, { S(e->scheme), S(e->id) } });
	return (struct rt_vec){ bytes, (uint32_t)(w.p - bytes), count };
}

static unsigned any_readers(void)
{
	static const unsigned closed[] = { 0, AL, BO, AL | BO };
	return m.is_open || below(5) < 3 ? EVERYBODY : closed[below(4)];
}

/* The marker, and noise that does not compress. Valid until the next call. */
static struct rt_slice value_of(int marker, size_t noise_bytes)
{
	static char value[MARKER_BYTES + 4000];
	(void)snprintf(value, sizeof value, "MARK%06d", marker);
	for (size_t i = 0; i < noise_bytes; i++)
		value[MARKER_BYTES + i] = (char)(0x80 | rt_rand_u64(&rnd));
	return rt_slice_of(value, MARKER_BYTES + noise_bytes);
}

static int new_marker(void)
{
	ck_assert_int_lt(m.marker_count + 1, ZXIDS);
	return ++m.marker_count;
}

static void add_set(int path, int marker, size_t noise_bytes)
{
	m.now.nodes[path].marker = marker;
	m.markers[marker].life = m.now.nodes[path].life;
	begin_op(WIRE_OP_SET_DATA);
	MAKE(&multi, wire_set_data_request, { S(paths[path]), value_of(marker, noise_bytes), -1 });
}

static void add_create(int path, int marker, unsigned readers)
{
	m.lives[++m.life_count] =
		(struct life){ path, m.now.nodes[parents[path]].life, readers, false };
	m.now.nodes[path].life = m.markers[marker].life = m.life_count;
	m.now.nodes[path].marker = marker;
	m.now.nodes[path].readers = readers;
	begin_op(WIRE_OP_CREATE);
	MAKE(&multi, wire_create_request,
		{ S(paths[path]), value_of(marker, 0), encode_acl(readers), 0 });
}

static void add_set_acl(int path, unsigned readers)
{
	m.now.nodes[path].readers = readers;
	begin_op(WIRE_OP_SET_ACL);
	MAKE(&multi, wire_set_acl_request, { S(paths[path]), encode_acl(readers), -1 });
}

static void add_delete(int path)
{
	m.lives[m.now.nodes[path].life].has_ended_unseen = m.is_in_gap;
	m.now.nodes[path].life = 0;
	begin_op(WIRE_OP_DELETE);
	MAKE(&multi, wire_delete_request, { S(paths[path]), -1 });
}

static void delete_subtree(int top)
{
	size_t count = 0;
	bool is_atomic = below(2);
	for (int i = PATHS - 1; i >= top; i--) {
		if (!exists(i) || !path_is_within(S(paths[i]), S(paths[top])))
			continue;
		add_delete(i);
		count++;
		if (!is_atomic || i == top)
			commit(is_atomic ? count : 1);
	}
}

static void change_roles(void)
{
	struct make_list marking;
	char policy[200];
	unsigned al = below(3), bo = below(3);
	static const char *const prefixes[] = { "/", "/a", "/b" };
	(void)snprintf(policy, sizeof policy,
		"mode enforce\ngrant x r %s\ngrant y r %s\ngrant x m /\nbind x sasl:al\nbind y sasl:bo\n",
		prefixes[al], prefixes[bo]);
	make_list_init(&marking);
	make_acl(&marking, 31, S(POLICY_SUPER), S(""));
	be(SUPER);
	bool had_roles = m.has_roles;
	m.has_roles = !had_roles || below(3) == 0;
	if (!had_roles)
		rig_create(&rig, POLICY_PATH, S(policy), make_vec(&marking), 0);
	else if (m.has_roles)
		rig_set(&rig, POLICY_PATH, S(policy));
	else
		rig_delete(&rig, POLICY_PATH);
	ck_assert((state_policy(rig.state) != NULL) == m.has_roles);
	for (unsigned i = 0; i < 3; i++)
		m.now.roles[i] = !m.has_roles ? EVERYBODY
					      : (al == 0 || al == i ? AL : 0) |
							(bo == 0 || bo == i ? BO : 0);
	note_entry();
	rt_buf_done(&marking.bytes);
}

static void write_any(void)
{
	int path = 1 + (int)below(PATHS - 1);
	while (!exists(parents[path]))
		path = parents[path];
	unsigned choice = below(m.is_open ? 5 : 10);
	if (!exists(path)) {
		add_create(path, new_marker(), any_readers());
		commit(1);
	} else if (choice < 4) {
		add_set(path, new_marker(), 0);
		commit(1);
	} else if (choice == 4) {
		delete_subtree(path);
	} else if (choice < 8) {
		if (below(30) == 0)
			path = 0;
		add_set_acl(path, any_readers());
		commit(1);
	} else { /* in between, a value is under an ACL that nobody could read it by */
		if (choice == 8)
			add_set_acl(path, any_readers());
		add_set(path, new_marker(), 0);
		if (choice == 9)
			add_set_acl(path, any_readers());
		commit(2);
	}
}

struct planned {
	struct pando_past_node nodes[PATHS];
	const struct pando_past_node *list[PATHS];
	struct pando_stat stat;
	struct past_state state;
};

/* To the planner, a node's data is its marker's number. */
static void describe(struct planned *p, const struct world *w)
{
	*p = (struct planned){ .state.nodes = p->list };
	for (int i = 1; i < PATH_B; i++) {
		p->nodes[i] = (struct pando_past_node){ .path = paths[i],
			.stat = &p->stat,
			.data = &w->nodes[i].marker,
			.data_len = sizeof w->nodes[i].marker,
			.acl = acl_of(w->nodes[i].readers) };
		if (w->nodes[i].life != 0)
			p->list[p->state.count++] = &p->nodes[i];
	}
}

static int index_of(struct rt_slice path)
{
	for (int i = 0; i < PATHS; i++)
		if (rt_slice_is(path, paths[i]))
			return i;
	return -1;
}

static unsigned readers_of(const struct pando_acl *acl)
{
	unsigned readers = 0;
	for (; acl->scheme != NULL; acl++)
		if (acl->perms & PANDO_READ)
			readers |= strcmp(acl->id, "anyone") == 0 ? EVERYBODY
				   : strcmp(acl->id, "al") == 0   ? AL
				   : strcmp(acl->id, "bo") == 0   ? BO
								  : 0;
	return readers;
}

/* Of /a, in one transaction or split after every write. */
static void restore(void)
{
	const struct world *target = &m.at[1 + below((unsigned)rig_zxid(&rig))], present = m.now;
	struct planned then, now;
	struct past_plan plan;
	describe(&then, target);
	describe(&now, &present);
	past_plan_init(&plan, &then.state, &now.state, PAST_HAS_SYSTEM_NODES);
	bool is_atomic = below(2);
	m.is_restoring = true;
	for (size_t i = 0; i < plan.write_count; i++) {
		const struct past_step *step = &plan.steps[i];
		int path = index_of(S(step->path));
		if (step->action == PAST_DELETE)
			add_delete(path);
		else if (step->action == PAST_CREATE)
			add_create(path, target->nodes[path].marker, readers_of(step->then->acl));
		else if (step->action == PAST_SET_DATA)
			add_set(path, target->nodes[path].marker, 0);
		else
			add_set_acl(path, readers_of(step->then->acl));
		if (!is_atomic || i + 1 == plan.write_count)
			commit(is_atomic ? plan.write_count : 1);
	}
	m.is_restoring = false;
	past_plan_done(&plan);
	for (int i = 1; i < PATH_B; i++)
		ck_assert(target->nodes[i].life == 0
				  ? !exists(i)
				  : exists(i) && m.now.nodes[i].marker == target->nodes[i].marker &&
					    m.now.nodes[i].readers == target->nodes[i].readers);
}

/* ---- losses ---- */

static void write_some(unsigned most)
{
	for (unsigned count = 1 + below(most); count > 0; count--)
		write_any();
}

static void flood(void)
{
	rig.queue.credit_bytes = -LIMIT_HISTORY_BURST_BYTES;
	rig.queue.added_ms = rig.now_ms;
	write_some(60);
	rig.now_ms += 10000;
}

static void overload(void)
{
	write_any();
	rig.queue.options.max_bytes = 1;
	write_some(6);
	rig.queue.options.max_bytes = rig.queue_bytes;
}

static void run_without_history(void)
{
	rig_stop(&rig, false);
	m.is_in_gap = true;
	write_some(8);
	m.is_in_gap = false;
	rig_start(&rig, m.gap_zxid = rig_zxid(&rig));
}

/* Takes so much space that segments are thinned. */
static void heartbeats(void)
{
	for (int count = 0; count < 60; count++) {
		if (count % 10 == 0 || !exists(PATH_B)) {
			write_any();
		} else {
			add_set(PATH_B, new_marker(), 3900);
			commit(1);
		}
	}
	rig_settle(&rig);
}

/* ---- questions ---- */

static void check_markers(unsigned caller)
{
	const uint8_t *end = rig.reply.p + rig.reply.len;
	for (const uint8_t *at = rig.reply.p;
		(at = memmem(at, (size_t)(end - at), "MARK", 4)) != NULL; at++) {
		int marker = 0;
		for (int i = 4; i < MARKER_BYTES; i++)
			marker = marker * 10 + at[i] - '0';
		if ((may_see_marker(marker) & caller) == 0)
			ck_abort_msg("caller %u is shown marker %d of %s at zxid %d", caller,
				marker, paths[m.lives[m.markers[marker].life].path],
				(int)rig_zxid(&rig));
		m.shown++;
	}
}

static void check_changes(unsigned caller, int top, const struct wire_history_changes_response *a)
{
	struct rt_reader r = rt_reader_of_vec(a->changes);
	check_markers(caller);
	for (struct wire_history_change c;
		rt_left(&r) > 0 && wire_history_change_decode(&r, &c) == 0;) {
		int path = index_of(c.path);
		if (path > 0 && ((may_see_name(&m.at[c.zxid - 1], top, path) |
					 may_see_name(&m.at[c.zxid], top, path)) &
					caller) == 0)
			ck_abort_msg("caller %u is shown the name %s of zxid %d below %s", caller,
				paths[path], (int)c.zxid, paths[top]);
	}
	m.hidden += a->hidden;
}

static void ask_changes(unsigned caller, int top, int64_t zxid)
{
	bool backwards = below(3) != 0, of_session = below(6) == 0;
	struct wire_history_changes_request q = {
		.scope = of_session ? WIRE_HISTORY_SCOPE_SESSION_ALL : (uint8_t)below(3),
		.flags = WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL |
			 WIRE_HISTORY_FLAG_PARTIAL | (backwards ? WIRE_HISTORY_FLAG_BACKWARDS : 0),
		.path = S(paths[top]),
		.session_id = rig.session_id,
		.limit = below(2) ? 40 : 1 + (int32_t)below(3),
	};
	struct wire_history_position *moving = backwards ? &q.to : &q.from;
	struct wire_history_changes_response a;
	moving->zxid = zxid;
	for (int pages = 0; pages < 4 && rig_changes(&rig, &q, &a) == ZK_OK; pages++) {
		check_changes(caller, of_session ? 0 : top, &a);
		/* Without ACLs, only a gap of the whole tree hides anything. */
		ck_assert(!m.is_open || a.hidden == 0 || moving->zxid <= m.gap_zxid + 1);
		*moving = a.next;
		if (a.stop == WIRE_HISTORY_STOP_GAP)
			*moving = (struct wire_history_position){
				(backwards ? a.gap.after_zxid : a.gap.last_zxid) + 1, 0
			};
	}
}

/* The root of a gap need not have existed at the zxid. */
static unsigned may_see_name_ever(int top, int path)
{
	unsigned who = 0;
	for (int64_t z = 0; z <= rig_zxid(&rig); z++)
		who |= may_see_name(&m.at[z], top, path);
	return who;
}

static void ask_nodes(unsigned caller, int top, int64_t zxid)
{
	struct wire_history_nodes_request q = { (uint8_t)below(3),
		WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL | WIRE_HISTORY_FLAG_PARTIAL,
		S(paths[top]), zxid, S(""), 0 };
	struct wire_history_nodes_response a;
	int32_t err = rig_nodes(&rig, &q, &a);
	ck_assert(!m.is_open || err != ZK_NO_AUTH);
	if (err != ZK_OK)
		return;
	check_markers(caller);
	struct rt_reader r = rt_reader_of_vec(a.nodes);
	for (struct wire_history_node n;
		rt_left(&r) > 0 && wire_history_node_decode(&r, &n) == 0;) {
		int path = index_of(n.path);
		ck_assert(!m.is_open || (n.marks & WIRE_HISTORY_MARK_UNREADABLE) == 0);
		bool may_be_gap = n.marks & (WIRE_HISTORY_MARK_UNKNOWN_SUBTREE |
						    WIRE_HISTORY_MARK_UNREADABLE);
		if (path > 0)
			ck_assert_msg((may_be_gap ? may_see_name_ever(top, path)
						  : may_see_name(&m.at[zxid], top, path)) &
					      caller,
				"caller %u is shown the name %s as of zxid %d below %s, with marks %d",
				caller, paths[path], (int)zxid, paths[top], n.marks);
	}
}

static void ask(void)
{
	for (int count = 0; count < 6; count++) {
		unsigned caller = 1u << below(3), newest = (unsigned)rig_zxid(&rig);
		int top = below(3) == 0 ? (int)below(2) : (int)below(PATHS);
		int64_t zxid = newest - below(below(3) == 0 || newest < 40 ? newest : 40);
		be(caller);
		if (below(3) != 0)
			ask_changes(caller, top, zxid);
		else
			ask_nodes(caller, top, zxid);
	}
}

static void begin(int seed)
{
	static const char *const names[] = { [AL] = "al", [BO] = "bo" };
	memset(&m, 0, sizeof m);
	rt_rand_seed(&rnd, (uint64_t)seed);
	rt_buf_init(&multi, SIZE_MAX);
	for (unsigned caller = ANONYMOUS; caller <= SUPER; caller *= 2) {
		make_list_init(&identities[caller]);
		make_identity(&identities[caller], S("ip"), S("10.0.0.1"));
		if (caller != ANONYMOUS)
			make_identity(&identities[caller],
				S(caller == SUPER ? POLICY_SUPER : "sasl"),
				S(caller == SUPER ? "" : names[caller]));
	}
	m.is_open = seed % 4 == 3;
	m.now = (struct world){ .nodes[0] = { ++m.life_count, 0, EVERYBODY },
		.roles = { EVERYBODY, EVERYBODY, EVERYBODY } };
	m.at[0] = m.now;
	rig_init(&rig);
	rig.options.max_bytes = 1u << 20;
	rig_start(&rig, 0);
	rig_open_session(&rig);
	note_entry();
}

TEST(test_no_reply_has_a_marker_or_a_name_that_the_rule_excludes, .to = unit_seeds(12))
{
	static void (*const rare[])(void) = { flood, flood, overload, run_without_history, restore,
		restore, restore, heartbeats, heartbeats, change_roles };
	const unsigned rare_count = countof(rare);
	begin(_i);
	for (int round = 0; round < 150; round++) {
		unsigned choice = below(3 * rare_count);
		if (choice < rare_count - m.is_open)
			rare[choice]();
		else
			write_some(4);
		ask();
	}
	ck_assert(m.shown > 50 && (m.is_open || m.hidden > 50));
	rig_done(&rig);
	rt_buf_done(&multi);
	for (unsigned caller = ANONYMOUS; caller <= SUPER; caller *= 2)
		rt_buf_done(&identities[caller].bytes);
}
