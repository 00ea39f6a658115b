/* What the tests of the history's records and of its access rules share: a rig, and its answers as text. */
#ifndef PANDO_TESTS_UNIT_HISTORY_FIXTURE_H
#define PANDO_TESTS_UNIT_HISTORY_FIXTURE_H

#include <stdcountof.h>
#include <stdio.h>

#include "schema/runtime/rt_rand.h"
#include "tests/lib/c/history_rig.h"
#include "tests/unit/unit.h"

#define S rt_slice_str
#define MIB (1 << 20)
#define ALL (WIRE_HISTORY_FLAG_DATA | WIRE_HISTORY_FLAG_ACL)
#define BACKWARDS WIRE_HISTORY_FLAG_BACKWARDS

static struct rig rig;
static struct rt_buf text;
static struct wire_history_changes_response page; /* the last one */
static struct make_list lists[32];
static size_t list_count;

static inline void setup(void)
{
	rig_init(&rig);
	rt_buf_init(&text, SIZE_MAX);
}

static inline void teardown(void)
{
	rig_done(&rig);
	rt_buf_done(&text);
	while (list_count > 0)
		rt_buf_done(&lists[--list_count].bytes);
}

static inline void begin(void)
{
	rig_start(&rig, 0);
	rig_open_session(&rig);
}

static inline int64_t create(const char *path, const char *data)
{
	return rig_create(&rig, path, S(data), make_open_acl(), 0);
}

static inline struct make_list *new_list(void)
{
	ASSERT(list_count < countof(lists));
	make_list_init(&lists[list_count]);
	return &lists[list_count++];
}

/* An ACL that gives al everything, and the world these permissions. */
static inline struct rt_vec al_and_world(int32_t perms)
{
	struct make_list *l = new_list();
	make_acl(l, 31, S("digest"), S("al:alhash"));
	if (perms != 0)
		make_acl(l, perms, S("world"), S("anyone"));
	return make_vec(l);
}

static inline void be(const char *scheme, const char *id)
{
	struct make_list *l = new_list();
	make_identity(l, S("ip"), S("10.0.0.1"));
	make_identity(l, S(scheme), S(id));
	rig.identities = make_vec(l);
}

static inline const char *finish_text(int32_t err)
{
	rt_buf_str(&text, err != ZK_OK ? zk_err_name(err) : "");
	rt_buf_char(&text, '\0');
	return (const char *)text.p;
}

/* The new data of each change, and what ended the list. */
static inline const char *values(const char *path, uint8_t flags, int64_t from, int64_t to)
{
	struct wire_history_changes_request q = { .scope = WIRE_HISTORY_SCOPE_SUBTREE,
		.flags = ALL | flags,
		.path = S(path),
		.from.zxid = from,
		.to.zxid = to };
	int32_t err;
	rt_buf_clear(&text);
	while ((err = rig_changes(&rig, &q, &page)) == ZK_OK) {
		struct rt_reader r = rt_reader_of_vec(page.changes);
		struct wire_history_change c;
		while (rt_left(&r) > 0 && wire_history_change_decode(&r, &c) == 0) {
			rt_buf_slice(&text, c.kind == WIRE_HISTORY_KIND_ACL ? S("(acl)")
					    : c.after.exists                ? c.after.data
									    : S("(gone)"));
			rt_buf_char(&text, ' ');
		}
		*(flags & BACKWARDS ? &q.to : &q.from) = page.next;
		if (page.stop != WIRE_HISTORY_STOP_MORE)
			break;
	}
	if (err == ZK_OK)
		rt_buf_str(&text, wire_history_stop_name(page.stop));
	return finish_text(err);
}

/* path=data of each node, asked for one at a time. The cursors must not say more than the nodes. */
static inline const char *tree(const char *path, int64_t zxid)
{
	struct wire_history_nodes_request q = { WIRE_HISTORY_SCOPE_SUBTREE, ALL, S(path), zxid,
		S(""), 1 };
	struct wire_history_nodes_response a;
	uint8_t cursor[100];
	int32_t err;
	rt_buf_clear(&text);
	while ((err = rig_nodes(&rig, &q, &a)) == ZK_OK) {
		struct rt_reader r = rt_reader_of_vec(a.nodes);
		struct wire_history_node n;
		while (rt_left(&r) > 0 && wire_history_node_decode(&r, &n) == 0) {
			/* A restore would delete an unreadable node that seemed not to have existed. */
			ck_assert(n.version.exists || !(n.marks & WIRE_HISTORY_MARK_UNREADABLE));
			rt_buf_slice(&text, n.path);
			rt_buf_char(&text, n.marks & WIRE_HISTORY_MARK_UNREADABLE ? '?' : '=');
			rt_buf_slice(&text, n.version.data);
			rt_buf_char(&text, ' ');
		}
		if (a.cursor.len == 0)
			break;
		ck_assert_ptr_null(memmem(a.cursor.p, a.cursor.len, "secret", 6));
		q.cursor = rt_slice_of(memcpy(cursor, a.cursor.p, a.cursor.len), a.cursor.len);
	}
	return finish_text(err);
}

static inline struct wire_history_status_response status(void)
{
	struct wire_history_status_response a;
	ck_assert_int_eq(rig_status(&rig, -1, &a), ZK_OK);
	return a;
}

static inline const char *gaps(void)
{
	struct rt_reader r = rt_reader_of_vec(status().gaps);
	rt_buf_clear(&text);
	for (struct wire_history_gap g; rt_left(&r) > 0 && wire_history_gap_decode(&r, &g) == 0;)
		rt_buf_fmt(&text, "%s %d-%d;", wire_gap_reason_name(g.reason),
			(int)g.after_zxid + 1, (int)g.last_zxid);
	return finish_text(ZK_OK);
}

/* A zxid, or an error. */
static inline int64_t zxid_at(int64_t time_ms)
{
	struct wire_history_status_response a;
	int32_t err = rig_status(&rig, time_ms, &a);
	return err == ZK_OK ? a.zxid_at : err;
}

static inline int32_t ask_newest(const char *path, int64_t session_id)
{
	struct wire_history_changes_request q = {
		.scope = path != NULL ? WIRE_HISTORY_SCOPE_NODE : WIRE_HISTORY_SCOPE_SESSION,
		.flags = ALL | BACKWARDS,
		.path = S(path != NULL ? path : ""),
		.session_id = session_id,
		.limit = 1,
	};
	return rig_changes(&rig, &q, &page);
}

/* The newest change of a path, or if that is NULL, of a session. */
static inline struct wire_history_change newest(const char *path, int64_t session_id)
{
	struct wire_history_change c;
	ck_assert_int_eq(ask_newest(path, session_id), ZK_OK);
	struct rt_reader r = rt_reader_of_vec(page.changes);
	ck_assert_int_eq(wire_history_change_decode(&r, &c), 0);
	return c;
}

static inline bool reply_has(const char *word)
{
	return memmem(rig.reply.p, rig.reply.len, word, strlen(word)) != NULL;
}

#define NOISY_NODES 512

static inline const char *noisy_node(int64_t number)
{
	static char path[16];
	(void)snprintf(path, sizeof path, "/big%d", (int)(number % NOISY_NODES));
	return path;
}

/* Writes data that does not compress, at a rate and to so many nodes that none of it is folded. The last is /big. */
static inline void write_noise(size_t bytes, uint32_t each)
{
	static uint64_t noise[8192];
	struct rt_rand rnd;
	for (int i = 0; state_find(rig.state, S(noisy_node(NOISY_NODES - 1))) == NULL; i++)
		create(noisy_node(i), "");
	rt_rand_seed(&rnd, (uint64_t)rig_zxid(&rig));
	for (size_t written = each; written < bytes + each; written += each, rig.now_ms++) {
		for (size_t i = 0; i < each / 8; i++)
			noise[i] = rt_rand_u64(&rnd);
		rig_set(&rig, written < bytes ? noisy_node(rig_zxid(&rig)) : "/big",
			rt_slice_of(noise, each));
	}
}

#endif
