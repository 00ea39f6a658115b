/* A start, with the log and the state file on one disk that loses, tears, refuses and rots: whatever it did, the
 * server comes up with every write that was acknowledged, at one entry of the log and exactly as it was there; or,
 * when bytes that were synced have changed, it refuses and names the file.
 *
 * The start is the real one (data_start.c). What the threads do while a server runs is done here by one, in an order
 * that makes the two files meet in many ways. Every run of a history makes the same entries, so the digest of the
 * state after each of them is known beforehand. */
#include "daemon/disk/data/data_int.h"

#include <errno.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/base/proposals.h"
#include "daemon/disk/store/db/store_copy.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/lib/c/sim_vfs.h"
#include "tests/unit/unit.h"

#define FOLDER "/none/data"
#define SEGMENT 32768
#define ENTRIES_MAX 1000
#define NODES 12

static uint64_t digests[ENTRIES_MAX]; /* of the state after each entry */
static struct rt_err err;

struct server {
	struct sim_disk *disk;
	struct sim_vfs vfs;
	struct store_fs fs;
	struct run_conf conf;
	struct data run;
	struct feed_batch batch;
	int64_t session;
	uint64_t number;    /* of the session's last write */
	uint64_t attempted; /* entry that the log was last given */
	uint64_t acked;     /* durable */
	uint64_t stored;    /* the state file has it */
	uint64_t write;     /* raft's number of the last */
	bool learn;         /* digests */
	bool member;        /* of an ensemble */
};

/* ---- a server's life ---- */

static void down(struct server *s)
{
	feed_done(&s->batch);
	data_done(&s->run);
	sim_vfs_done(&s->vfs);
	run_conf_done(&s->conf);
}

/* Reads the folder back. The server is to be put down in any case. */
static int up(struct server *s, struct sim_disk *disk, struct store_log_tail *ret_tail)
{
	s->disk = disk;
	s->fs = sim_disk_fs(disk);
	sim_vfs_init(&s->vfs, disk);
	run_conf_defaults(&s->conf);
	free(s->conf.data_dir);
	s->conf.data_dir = strdup(FOLDER);
	s->conf.log_segment_bytes = SEGMENT;
	s->conf.max_pending_rows = NODES; /* what is read back is cut too */
	if (s->member) {
		s->conf.member_count = 3;
		s->conf.members = calloc(3, sizeof *s->conf.members);
		for (uint32_t i = 0; i < 3; i++)
			s->conf.members[i] =
				(struct run_conf_member){ .id = i + 1, .text = strdup("a:1:1") };
	}
	data_init(&s->run, &s->conf, &s->fs, NULL);
	s->run.vfs = s->vfs.name;
	feed_init(&s->batch);
	int rc = start_recover(&s->run, &err);
	*ret_tail = s->run.tail;
	return rc;
}

static int persist(struct server *s, const struct node_effects *fx)
{
	struct store_log *log = s->run.log;
	struct disk_hard_state hs = { .term = fx->hard_state.term, .vote = fx->hard_state.vote };
	s->write = fx->write != 0 ? fx->write : s->write;
	int rc = fx->hard_state_dirty ? store_log_hard_state(log, &hs) : 0;
	for (uint64_t i = 0; rc == 0 && i < fx->persist_count; i++) {
		const struct raft_entry *e = node_entry(s->run.node, fx->persist_first + i);
		struct store_log_record record = { DISK_RECORD_KIND_ENTRY, e->term, e->index,
			e->payload };
		s->attempted = e->index;
		ck_assert_uint_lt(e->index, ENTRIES_MAX);
		rc = store_log_append(log, &record, 1);
	}
	return rc;
}

static int step(struct server *s, struct node_event ev)
{
	struct node_effects fx;
	ev.now_ms = 1000;
	ev.wall_ms = 1700000000000 + (int64_t)s->attempted;
	node_step(s->run.node, &ev);
	node_effects(s->run.node, &fx);
	return persist(s, &fx);
}

/* Synced, acknowledged, applied and folded. */
static int commit(struct server *s)
{
	int rc = store_log_flush(s->run.log);
	if (rc != 0)
		return rc;
	s->acked = s->attempted;
	rc = step(s, (struct node_event){ .kind = NODE_DURABLE, .write = s->write });
	while (rc == 0 && node_ready(s->run.node)) {
		feed_clear(&s->batch);
		rc = node_apply(s->run.node, &s->batch, 1, &err);
		node_applied(s->run.node, &s->batch, 1000);
		store_fold_add(s->run.fold, &s->batch);
		const struct result *result =
			s->batch.results[0].count > 0 ? &s->batch.results[0].v[0] : NULL;
		if (result != NULL && result->kind == RESULT_SESSION)
			s->session = result->session.id;
		if (s->learn)
			digests[s->batch.mark.zxid] = s->batch.mark.digest;
		else if (digests[s->batch.mark.zxid] != 0)
			ck_assert_uint_eq(digests[s->batch.mark.zxid], s->batch.mark.digest);
	}
	return rc;
}

struct chunk {
	struct raft_chunk chunk;
	struct rt_buf buf;
};

static void chunk_release(struct raft_chunk *chunk)
{
	struct chunk *c = (struct chunk *)(void *)chunk;
	rt_buf_done(&c->buf);
	rt_free(c);
}

static int propose(struct server *s, const struct rt_buf *payload)
{
	struct chunk *c = rt_calloc(1, sizeof *c);
	c->chunk = (struct raft_chunk){ .refs = 1, .release = chunk_release };
	rt_buf_init(&c->buf, 1 << 20);
	memcpy(proposals_add(&c->buf, (uint32_t)payload->len, 0), payload->p, payload->len);
	int rc = step(s, (struct node_event){ .kind = NODE_PROPOSALS,
				 .proposals = c->buf.p,
				 .proposals_len = c->buf.len,
				 .chunk = &c->chunk });
	raft_chunk_unref(&c->chunk);
	return rc;
}

/* A create, set or delete of one of a few nodes; refused ones are entries too. */
static int write_some(struct server *s, uint64_t n)
{
	static const uint8_t data[700];
	char path[20];
	struct rt_buf body, payload;
	rt_buf_init(&body, 1 << 20);
	rt_buf_init(&payload, 1 << 20);
	(void)snprintf(path, sizeof path, "/n%llu", (unsigned long long)(n * 7 % NODES));
	struct rt_slice at = rt_slice_str(path),
			bytes = rt_slice_of(data, (uint32_t)(n * 37 % 700));
	int32_t op = n % 5 == 4 ? WIRE_OP_DELETE : n % 2 != 0 ? WIRE_OP_SET_DATA : WIRE_OP_CREATE;
	if (op == WIRE_OP_DELETE)
		MAKE(&body, wire_delete_request, { .path = at, .version = -1 });
	else if (op == WIRE_OP_SET_DATA)
		MAKE(&body, wire_set_data_request, { .path = at, .data = bytes, .version = -1 });
	else
		MAKE(&body, wire_create_request,
			{ .path = at, .data = bytes, .acl = make_open_acl() });
	make_request(&payload, 0,
		&(struct disk_entry_request){ .session_id = s->session,
			.generation = 1,
			.number = ++s->number,
			.op = op },
		make_slice(&body));
	int rc = propose(s, &payload);
	rt_buf_done(&body);
	rt_buf_done(&payload);
	return rc;
}

static int open_session(struct server *s)
{
	struct rt_buf payload;
	rt_buf_init(&payload, 1 << 20);
	make_open(
		&payload, 0, &(struct disk_entry_session_open){ .timeout_ms = 30000, .nonce = 5 });
	int rc = propose(s, &payload);
	rt_buf_done(&payload);
	return rc != 0 ? rc : commit(s);
}

/* A full disk may be tried again, as the store thread does. */
static int store_cut(struct server *s, struct store_cut *cut)
{
	int rc = store_db_write(s->run.db, cut, &err);
	for (int i = 0; i < 3 && rc == PANDO_ENOSPC; i++) {
		rc = store_db_checkpoint(s->run.db, true, &err);
		if (rc == 0 || rc == PANDO_ENOSPC)
			rc = store_db_write(s->run.db, cut, &err);
	}
	if (rc == 0)
		s->stored = (uint64_t)store_cut_mark(cut)->zxid;
	store_cut_free(cut);
	return rc;
}

/* What waits, into the state file: first what the start has read back. */
static int store(struct server *s, bool checkpoint)
{
	int rc = 0;
	for (struct store_write *w; rc == 0 && (w = start_next_cut(&s->run)) != NULL;) {
		rc = store_cut(s, w->cut);
		rt_free(w);
	}
	struct store_cut *cut = rc == 0 ? store_fold_cut(s->run.fold) : NULL;
	if (cut == NULL)
		return rc;
	rc = store_cut(s, cut);
	return rc == 0 && checkpoint ? store_db_checkpoint(s->run.db, false, &err) : rc;
}

static int recycle(struct server *s)
{
	struct store_db_status st;
	store_db_status(s->run.db, &st);
	int rc = 0;
	for (bool more = true; rc == 0 && more;)
		rc = store_log_recycle(s->run.log, st.checkpointed_index, 0, 0, &more);
	return rc;
}

/* Everything that meets: entries that wait for their sync while the state file is written, checkpoints, segments
 * that are let go of and used again, marks, an orderly end and a second start. */
static int live(struct server *s, uint64_t from, uint64_t rounds)
{
	int rc = 0;
	for (uint64_t n = from; rc == 0 && n < from + rounds; n++) {
		for (uint64_t i = 0; rc == 0 && i < n % 4 + 1; i++)
			rc = write_some(s, n * 5 + i);
		if (rc == 0 && n % 3 == 2) /* of what was committed before */
			rc = store(s, n % 2 != 0);
		if (rc == 0)
			rc = commit(s);
		if (rc == 0 && n % 4 == 1)
			rc = store_log_mark(s->run.log);
		if (rc == 0 && n % 6 == 5)
			rc = recycle(s);
		if (rc == 0 && n % 8 == 3)
			(void)!store_log_prepare_spare(&s->fs, s->run.log_dir, SEGMENT, &err);
	}
	return rc;
}

/* A start as far as the first write. */
static int begin(struct server *s, struct sim_disk *disk)
{
	struct store_log_tail tail;
	int rc = up(s, disk, &tail);
	if (rc != 0)
		return rc;
	s->attempted = tail.last_index;
	rc = step(
		s, (struct node_event){ .kind = NODE_START,
			   .index = tail.last_index,
			   .hs = { .term = tail.hard_state.term, .vote = tail.hard_state.vote } });
	return rc != 0 ? rc : commit(s);
}

static int stop(struct server *s)
{
	int rc = store(s, false);
	return rc != 0 ? rc : store_log_stop(s->run.log);
}

#define ROUNDS 20

/* Two lives, on a disk that is empty. Down in the end. */
static int history(struct server *s, struct sim_disk *disk)
{
	int rc = begin(s, disk);
	if (rc == 0)
		rc = open_session(s);
	if (rc == 0)
		rc = live(s, 0, ROUNDS);
	if (rc == 0)
		rc = stop(s);
	down(s);
	if (rc != 0)
		return rc;
	rc = begin(s, disk);
	if (rc == 0)
		rc = live(s, ROUNDS, ROUNDS);
	if (rc == 0) /* the state file stays behind the log */
		rc = store_log_stop(s->run.log);
	down(s);
	return rc;
}

static void learn(struct sim_disk *disk)
{
	static struct server s;
	memset(digests, 0, sizeof digests);
	s = (struct server){ .learn = true };
	sim_disk_init(disk);
	int rc = history(&s, disk);
	ck_assert_msg(rc == 0, "%d: %s", rc, err.text);
	ck_assert_uint_gt(s.acked, 100);
	ck_assert_uint_gt(s.stored, 50);
	ck_assert_uint_lt(s.stored, s.acked);
}

/* ---- what a start finds ---- */

/* The entry that it comes up with, and the state is the one after that entry; 0 for a new folder. */
static int look(struct sim_disk *disk, uint64_t *ret_index)
{
	struct server s = { 0 };
	struct store_log_tail tail;
	int rc = up(&s, disk, &tail);
	if (rc == 0) {
		*ret_index = tail.last_index;
		ck_assert_uint_eq(node_applied_index(s.run.node), tail.last_index);
		if (tail.last_index != 0) {
			node_seal(s.run.node, &s.batch);
			ck_assert_uint_eq(s.batch.mark.digest, digests[tail.last_index]);
		}
	}
	down(&s);
	return rc;
}

/* It serves on, stores, recycles; and comes up again after a crash in the midst of that. */
static void must_go_on(struct sim_disk *disk, uint64_t index, struct rt_rand *rand)
{
	static struct server s;
	uint64_t kept[ENTRIES_MAX];
	memcpy(kept, digests, sizeof kept);
	memset(digests + index + 1, 0, sizeof digests - (index + 1) * sizeof digests[0]);
	s = (struct server){ .learn = true };
	int rc = begin(&s, disk);
	if (rc == 0)
		rc = open_session(&s);
	if (rc == 0)
		rc = live(&s, rt_rand_below(rand, 8), 9);
	if (rc == 0)
		rc = write_some(&s, 1);
	down(&s);
	ck_assert_msg(rc == 0, "goes on behind entry %llu: %d: %s", (unsigned long long)index, rc,
		err.text);
	sim_disk_crash(disk, &(struct sim_crash){ .keep = SIM_KEEP_RANDOM, .rand = rand });
	uint64_t again = 0;
	rc = look(disk, &again);
	ck_assert_msg(rc == 0 && again >= s.acked, "after going on behind entry %llu: %d: %s",
		(unsigned long long)index, rc, rc != 0 ? err.text : "lost");
	memcpy(digests, kept, sizeof kept);
}

static void must_start(struct sim_disk *disk, const struct server *s, const char *when)
{
	uint64_t index = 0, again = 0;
	/* a start needs no room on the disk, once there is a log */
	disk->full = s->acked != 0;
	int rc = look(disk, &index);
	disk->full = false;
	if (rc != 0 || index < s->acked || index > s->attempted)
		ck_abort_msg("%s, operation %llu: %d, entry %llu, not %llu to %llu: %s", when,
			(unsigned long long)disk->ops, rc, (unsigned long long)index,
			(unsigned long long)s->acked, (unsigned long long)s->attempted,
			rc != 0 ? err.text : "");
	/* what it came up with is what it stays with */
	sim_disk_crash(disk, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	rc = look(disk, &again);
	ck_assert_msg(rc == 0 && again == index, "%s, a second start: %d, %llu: %s", when, rc,
		(unsigned long long)again, rc != 0 ? err.text : "");
}

struct crashes {
	struct server *server;
	struct rt_rand rand;
	uint64_t count;
	uint64_t every; /* operations */
	uint64_t deep;  /* so many crashes to one that comes again at each operation of the start */
};

static void before_op(void *arg);

static void crash_and_start(struct crashes *c, const struct sim_crash *how)
{
	struct sim_disk *d = rt_alloc(sizeof *d);
	sim_disk_copy(d, c->server->disk);
	sim_disk_crash(d, how);
	c->count++;
	struct server again = {
		.disk = d, .acked = c->server->acked, .attempted = c->server->attempted
	};
	struct crashes inner = { .server = &again, .rand = c->rand, .every = 1 };
	if (c->deep != 0 && c->count % c->deep == 0) {
		d->before_op = before_op;
		d->before_arg = &inner;
		uint64_t index;
		ck_assert_int_eq(look(d, &index), 0);
		d->before_op = NULL;
		ck_assert_uint_gt(inner.count, 20);
	}
	must_start(d, c->server, "a crash");
	if (c->deep != 0 && c->count % 5 == 0) {
		uint64_t index = 0;
		ck_assert_int_eq(look(d, &index), 0);
		must_go_on(d, index, &c->rand);
	}
	sim_disk_done(d);
	rt_free(d);
}

static void before_op(void *arg)
{
	struct crashes *c = arg;
	if (c->server->disk->ops % c->every != 0)
		return;
	crash_and_start(c, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	crash_and_start(c, &(struct sim_crash){ .keep = SIM_KEEP_ALL });
	crash_and_start(c, &(struct sim_crash){ .keep = SIM_KEEP_RANDOM, .rand = &c->rand });
}

/* As pandod does: memory comes and goes all the time. */
__attribute__((constructor)) static void keep_memory(void)
{
	mallopt(M_TRIM_THRESHOLD, 64 << 20);
	mallopt(M_MMAP_THRESHOLD, 64 << 20);
}

TEST_CASE("start");

TEST(test_crash_at_every_operation)
{
	static struct server s;
	struct sim_disk d;
	learn(&d);
	sim_disk_done(&d);
	sim_disk_init(&d);
	s = (struct server){ .disk = &d };
	struct crashes c = { .server = &s, .every = STEP, .deep = 40 };
	rt_rand_seed(&c.rand, 7);
	d.before_op = before_op;
	d.before_arg = &c;
	int rc = history(&s, &d);
	ck_assert_msg(rc == 0, "%d: %s", rc, err.text);
	ck_assert_uint_gt(c.count, 1000 / STEP);
	sim_disk_done(&d);
}

/* The server ends at the first error that is not the lack of room, and also when there is none for long. */
static bool fail_at(uint64_t n, int rc_wanted, bool all)
{
	static struct server s;
	struct sim_disk d;
	sim_disk_init(&d);
	d.fail_at = n;
	d.fail_rc = rc_wanted;
	d.fail_all = all;
	s = (struct server){ .disk = &d };
	int rc = history(&s, &d);
	bool fired = d.ops >= n;
	ck_assert_msg(rc == 0 || rc == PANDO_EIO || (rc == PANDO_ENOSPC && rc_wanted == -ENOSPC),
		"operation %llu: %d: %s", (unsigned long long)n, rc, err.text);
	d.fail_at = 0;
	struct sim_disk *copy = rt_alloc(sizeof *copy);
	sim_disk_copy(copy, &d);
	must_start(copy, &s, "a failure");
	sim_disk_done(copy);
	sim_disk_copy(copy, &d);
	struct rt_rand rand;
	rt_rand_seed(&rand, n);
	sim_disk_crash(copy, &(struct sim_crash){ .keep = SIM_KEEP_RANDOM, .rand = &rand });
	must_start(copy, &s, "a failure and a crash");
	if (n % 5 == 0) {
		uint64_t index = 0;
		ck_assert_int_eq(look(copy, &index), 0);
		must_go_on(copy, index, &rand);
	}
	sim_disk_done(copy);
	rt_free(copy);
	sim_disk_done(&d);
	return fired;
}

TEST(test_every_operation_fails, .to = 4)
{
	struct sim_disk d;
	learn(&d);
	sim_disk_done(&d);
	uint64_t n = 1;
	while (fail_at(n, _i < 2 ? -EIO : -ENOSPC, _i % 2 != 0))
		n += STEP;
	ck_assert_uint_gt(n, 300);
}

/* As many as the state file has nodes, and never fewer than the key says. */
TEST(test_how_many_changes_may_wait)
{
	static struct server s;
	struct sim_disk d;
	struct store_log_tail tail;
	learn(&d);
	ck_assert_int_eq(up(&s, &d, &tail), 0);
	ck_assert_uint_gt(s.run.stored_nodes, 4);
	s.run.limits.pending_rows = 1;
	ck_assert_uint_eq(flow_changes_max(&s.run.limits, s.run.stored_nodes), s.run.stored_nodes);
	s.run.limits.pending_rows = 1000;
	ck_assert_uint_eq(flow_changes_max(&s.run.limits, s.run.stored_nodes), 1000);
	down(&s);
	sim_disk_done(&d);
}

/* ---- a state from another server ---- */

struct arrival {
	struct sim_disk *disk;
	struct rt_rand rand;
	uint64_t old_index; /* that the server had */
	uint64_t new_index; /* that comes */
	uint64_t olds;
	uint64_t news;
	bool deep;
};

static void one_or_the_other(struct arrival *a, const struct sim_crash *how);

static void before_start_op(void *arg)
{
	struct arrival *a = arg;
	one_or_the_other(a, &(struct sim_crash){ .keep = SIM_KEEP_RANDOM, .rand = &a->rand });
}

/* A crash, and a start: the old state with its log, or the new one; and again what it was. */
static void one_or_the_other(struct arrival *a, const struct sim_crash *how)
{
	struct sim_disk *d = rt_alloc(sizeof *d);
	uint64_t index = 0, again = 0;
	sim_disk_copy(d, a->disk);
	sim_disk_crash(d, how);
	struct arrival inner = {
		.disk = d, .rand = a->rand, .old_index = a->old_index, .new_index = a->new_index
	};
	if (a->deep && (a->olds + a->news) % 10 == 0) {
		d->before_op = before_start_op;
		d->before_arg = &inner;
	}
	int rc = look(d, &index); /* which compares digests */
	d->before_op = NULL;
	ck_assert_msg(rc == 0 && (index == a->old_index || index == a->new_index),
		"operation %llu: %d, entry %llu: %s", (unsigned long long)a->disk->ops, rc,
		(unsigned long long)index, rc != 0 ? err.text : "");
	a->olds += index == a->old_index;
	a->news += index == a->new_index;
	ck_assert(!sim_disk_has(d, STORE_TAKE_PART) && !sim_disk_has(d, STORE_TAKE_NEXT));
	sim_disk_crash(d, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	ck_assert_int_eq(look(d, &again), 0);
	ck_assert_uint_eq(index, again);
	if (a->deep)
		must_go_on(d, index, &a->rand);
	sim_disk_done(d);
	rt_free(d);
}

static void before_arrival_op(void *arg)
{
	struct arrival *a = arg;
	one_or_the_other(a, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	one_or_the_other(a, &(struct sim_crash){ .keep = SIM_KEEP_ALL });
	one_or_the_other(a, &(struct sim_crash){ .keep = SIM_KEEP_RANDOM, .rand = &a->rand });
}

/* The bytes of a checkpointed state file. */
static struct rt_slice copy_of(struct server *s)
{
	struct store_copy *copy;
	struct store_copy_status st;
	ck_assert_int_eq(store_copy_new(s->run.db, &s->fs, FOLDER, &copy, &err), 0);
	store_copy_status(copy, &st);
	uint8_t *p = rt_alloc(st.bytes);
	ck_assert_int_eq(store_copy_read(copy, 0, p, st.bytes, &err), 0);
	store_copy_free(copy);
	return rt_slice_of(p, st.bytes);
}

/* What the threads do, in their order, until the log is that of the new state. */
static void take_into_log(struct server *s, struct rt_slice bytes, const struct store_log_ids *ids)
{
	struct store_take *take;
	struct store_db *db;
	struct store_db_meta meta;
	struct store_db_options o = { .vfs = s->run.vfs };
	uint64_t at = 0;
	ck_assert_int_eq(store_take_new(&s->fs, FOLDER, &take, &err), 0);
	while (at < bytes.len) {
		uint32_t n = bytes.len - at < 5000 ? bytes.len - (uint32_t)at : 5000;
		struct store_piece piece = { 9, at, rt_slice_of(bytes.p + at, n) };
		ck_assert_int_eq(store_take_piece(take, &piece, &at, &err), 0);
	}
	ck_assert_int_eq(store_take_open(take, &o, &db, &meta, &err), 0);
	ck_assert_int_eq(store_take_adopt(take, db, ids, &err), 0);
	store_take_free(take);
	ck_assert_int_eq(
		store_log_reset(s->run.log, meta.meta.applied_index, meta.meta.applied_term), 0);
	store_db_close(s->run.db);
	s->run.db = NULL;
}

static void take_state(struct server *s, struct rt_slice bytes, const struct store_log_ids *ids)
{
	struct store_db_meta meta;
	take_into_log(s, bytes, ids);
	ck_assert_int_eq(store_take_install(&s->fs, FOLDER, &err), 0);
	ck_assert_int_eq(start_open_state(&s->run, ids, &meta, &err), 0);
}

/* The state file of a server that has lived for long, and the last index in it. */
static struct rt_slice state_of_another(uint64_t *ret_index)
{
	static struct server from;
	struct sim_disk disk;
	sim_disk_init(&disk);
	memset(digests, 0, sizeof digests);
	from = (struct server){ .learn = true };
	ck_assert_int_eq(begin(&from, &disk), 0);
	ck_assert_int_eq(open_session(&from), 0);
	ck_assert_int_eq(live(&from, 0, ROUNDS), 0);
	ck_assert_int_eq(stop(&from), 0);
	struct rt_slice bytes = copy_of(&from);
	*ret_index = from.acked;
	down(&from);
	sim_disk_done(&disk);
	return bytes;
}

/* The folder of one that is behind that; the last index in it. */
static uint64_t live_a_little(struct sim_disk *ret_disk)
{
	static struct server s;
	sim_disk_init(ret_disk);
	s = (struct server){ 0 };
	ck_assert_int_eq(begin(&s, ret_disk), 0);
	ck_assert_int_eq(open_session(&s), 0);
	ck_assert_int_eq(live(&s, 0, 6), 0);
	ck_assert_int_eq(stop(&s), 0);
	down(&s);
	return s.acked;
}

TEST_CASE("arrival");

TEST(test_crash_while_a_state_comes, .to = 2)
{
	static struct server to;
	struct sim_disk b;
	struct store_log_tail tail;
	struct arrival c = { .disk = &b, .deep = _i != 0 };
	rt_rand_seed(&c.rand, 5);
	struct rt_slice bytes = state_of_another(&c.new_index);
	c.old_index = live_a_little(&b);
	ck_assert_uint_lt(c.old_index, c.new_index);
	ck_assert_int_eq(up(&to, &b, &tail), 0);
	b.before_op = before_arrival_op;
	b.before_arg = &c;
	take_state(&to, bytes, &tail.ids);
	b.before_op = NULL;
	down(&to);
	ck_assert_uint_gt(c.olds, 30);
	ck_assert_uint_gt(c.news, 10);
	uint64_t index;
	ck_assert_int_eq(look(&b, &index), 0);
	ck_assert_uint_eq(index, c.new_index);
	rt_free((void *)(uintptr_t)bytes.p);
	sim_disk_done(&b);
}

/* Catches: a new state that is thrown away, since others have it too, when it is only the disk that does not answer. */
static void must_survive_failures(const struct sim_disk *disk, uint64_t new_index)
{
	struct store_log_tail tail;
	bool fired = true;
	for (uint64_t n = 1; fired; n++) {
		struct sim_disk *copy = rt_alloc(sizeof *copy);
		struct server s = { .member = true };
		sim_disk_copy(copy, disk);
		copy->fail_at = copy->ops + n;
		copy->fail_rc = -EIO;
		int rc = up(&s, copy, &tail);
		fired = copy->ops >= copy->fail_at;
		down(&s);
		ck_assert_msg(rc == PANDO_EIO || (rc == 0 && tail.last_index == new_index),
			"operation %llu: %d: %s", (unsigned long long)n, rc, err.text);
		copy->fail_at = 0;
		rc = up(&s, copy, &tail);
		down(&s);
		ck_assert_msg(rc == 0 && tail.last_index == new_index && !tail.damaged,
			"after operation %llu: %d: %s", (unsigned long long)n, rc, err.text);
		sim_disk_done(copy);
		rt_free(copy);
	}
}

/* Catches: a new state that is thrown away because the old file, whose WAL is gone, cannot be read any more. */
TEST(test_crash_between_the_old_files_wal_and_the_old_file)
{
	static struct server to;
	struct sim_disk b;
	struct store_log_tail tail;
	static const uint8_t nothing[4096];
	size_t len;
	uint64_t new_index, index;
	struct rt_slice bytes = state_of_another(&new_index);
	(void)live_a_little(&b);
	ck_assert_int_eq(up(&to, &b, &tail), 0);
	take_into_log(&to, bytes, &tail.ids);
	down(&to);
	sim_disk_remove(&b, STORE_DB_NAME "-wal");
	(void)sim_disk_bytes(&b, STORE_DB_NAME, &len);
	for (size_t at = sizeof nothing; at < len; at += sizeof nothing)
		sim_disk_poke(&b, STORE_DB_NAME, at, nothing, sizeof nothing);
	must_survive_failures(&b, new_index);
	ck_assert_int_eq(look(&b, &index), 0);
	ck_assert_uint_eq(index, new_index);
	rt_free((void *)(uintptr_t)bytes.p);
	sim_disk_done(&b);
}

/* Catches: the same where the old file can be read, but is so old that it needs what has rotted in the log. */
TEST(test_crash_before_an_old_file_that_needs_a_rotten_log)
{
	static struct server to;
	struct sim_disk b;
	struct store_log_tail tail;
	uint64_t new_index, index;
	size_t len;
	struct rt_slice bytes = state_of_another(&new_index);
	sim_disk_init(&b);
	to = (struct server){ 0 };
	ck_assert_int_eq(begin(&to, &b), 0);
	ck_assert_int_eq(open_session(&to), 0);
	ck_assert_int_eq(live(&to, 0, 6), 0);
	const uint8_t *file = sim_disk_bytes(&b, STORE_DB_NAME, &len);
	struct rt_blob *old = rt_blob_new(rt_slice_of(file, (uint32_t)len));
	ck_assert_int_eq(live(&to, 6, 5), 0);
	ck_assert_int_eq(stop(&to), 0);
	down(&to);

	ck_assert_int_eq(up(&to, &b, &tail), 0);
	take_into_log(&to, bytes, &tail.ids);
	down(&to);
	sim_disk_remove(&b, STORE_DB_NAME "-wal");
	sim_disk_poke(&b, STORE_DB_NAME, 0, old->bytes, old->len);
	sim_disk_flip(&b, "log-0000000000000002", DISK_SEGMENT_HEADER_BYTES + 50, 0);
	must_survive_failures(&b, new_index);
	ck_assert_int_eq(look(&b, &index), 0);
	ck_assert_uint_eq(index, new_index);
	rt_blob_unref(old);
	rt_free((void *)(uintptr_t)bytes.p);
	sim_disk_done(&b);
}

/* ---- rot ---- */

/* Which bytes of each inode a start reads. */
struct reads {
	struct sim_disk *disk;
	uint8_t *of[SIM_FILES_MAX];
};

static void on_read(void *arg, int inode, uint64_t offset, size_t len)
{
	struct reads *r = arg;
	size_t end = (size_t)offset + len, had = r->disk->inodes[inode].now_len;
	if (offset < had)
		memset(r->of[inode] + offset, 1, (end < had ? end : had) - (size_t)offset);
}

/* Others cannot matter to it: what it does depends on nothing else of the disk. */
static void learn_reads(struct sim_disk *disk, struct reads *ret)
{
	struct sim_disk *copy = rt_alloc(sizeof *copy);
	uint64_t index;
	ret->disk = disk;
	for (size_t i = 0; i < SIM_FILES_MAX; i++)
		ret->of[i] = rt_calloc(1, disk->inodes[i].now_len + 1);
	sim_disk_copy(copy, disk);
	copy->on_read = on_read;
	copy->read_arg = ret;
	ck_assert_int_eq(look(copy, &index), 0);
	sim_disk_done(copy);
	rt_free(copy);
}

TEST_CASE("rot");

/* Every bit of every file that a start reads, one at a time, or one of so many (PANDO_BITS=1: all). */
TEST(test_flipped_bits)
{
	const char *every = getenv("PANDO_BITS");
	uint64_t stride = (every != NULL ? strtoull(every, NULL, 10) : 499) * unit_parts;
	struct sim_disk d;
	learn(&d);
	sim_disk_crash(&d, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	uint64_t whole = 0, index = 0, refused = 0, harmless = 0;
	ck_assert_int_eq(look(&d, &whole), 0);
	struct reads reads;
	learn_reads(&d, &reads);
	for (size_t i = 0; i < d.now.count; i++) {
		const char *name = d.now.v[i].name;
		size_t len = 0;
		(void)sim_disk_bytes(&d, name, &len);
		const uint8_t *read = reads.of[d.now.v[i].inode];
		uint64_t before = refused, unread = 0;
		for (uint64_t bit = unit_part; bit < (uint64_t)len * 8; bit += stride) {
			if (read[bit / 8] == 0) {
				unread++;
				continue;
			}
			struct sim_disk *copy = rt_alloc(sizeof *copy);
			sim_disk_copy(copy, &d);
			sim_disk_flip(copy, name, bit / 8, bit % 8);
			int rc = look(copy, &index);
			if (rc == 0 && index != whole)
				ck_abort_msg("%s, bit %llu: entry %llu, not %llu", name,
					(unsigned long long)bit, (unsigned long long)index,
					(unsigned long long)whole);
			if (rc != 0 && (rc == PANDO_EIO || strstr(err.text, "log-") == NULL) &&
				strstr(err.text, "state.db") == NULL)
				ck_abort_msg("%s, bit %llu: %d: %s", name, (unsigned long long)bit,
					rc, err.text);
			refused += rc != 0;
			harmless += rc == 0;
			sim_disk_done(copy);
			rt_free(copy);
		}
		printf("# %s: %zu bytes, %llu refused, %llu not read\n", name, len,
			(unsigned long long)(refused - before), (unsigned long long)unread);
		if (memcmp(name, "spare", 5) == 0)
			ck_assert_uint_eq(refused, before);
	}
	ck_assert_uint_gt(refused, 50);
	ck_assert_uint_gt(harmless, 50);
	for (size_t i = 0; i < SIM_FILES_MAX; i++)
		rt_free(reads.of[i]);
	sim_disk_done(&d);
}

TEST_CASE("arrival");

/* A member of an ensemble starts whatever has changed: with all that it had, or saying that something may be
 * missing. */
TEST(test_a_member_starts_with_damage)
{
	struct sim_disk d;
	learn(&d);
	sim_disk_crash(&d, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	uint64_t whole = 0, refused = 0, damaged = 0, made_again = 0;
	ck_assert_int_eq(look(&d, &whole), 0);
	for (size_t i = 0; i < d.now.count; i++) {
		const char *name = d.now.v[i].name;
		size_t len = 0;
		(void)sim_disk_bytes(&d, name, &len);
		for (uint64_t bit = 0; bit < (uint64_t)len * 8; bit += 4999) {
			struct sim_disk *copy = rt_alloc(sizeof *copy);
			struct server s = { .member = true };
			struct store_log_tail tail;
			uint64_t alone;
			sim_disk_copy(copy, &d);
			sim_disk_flip(copy, name, bit / 8, bit % 8);
			bool bad = look(copy, &alone) != 0;
			int rc = up(&s, copy, &tail);
			ck_assert_msg(rc == 0, "%s, bit %llu: %s", name, (unsigned long long)bit,
				err.text);
			ck_assert(tail.last_index == whole || tail.damaged);
			ck_assert(bad || !tail.damaged);
			refused += bad;
			damaged += tail.damaged;
			made_again += sim_disk_has(copy, STORE_DAMAGED_NAME);
			down(&s);
			sim_disk_done(copy);
			rt_free(copy);
		}
	}
	ck_assert_uint_gt(refused, 10);
	ck_assert_uint_gt(damaged, 5);
	ck_assert_uint_gt(made_again, 5);
	sim_disk_done(&d);
}

/* The program is killed, its log rots, and then the machine loses power: what the log was begun anew behind was read
 * from the state file, but perhaps had never come to the disk. */
struct kills {
	struct sim_disk *disk;
	uint64_t ops, damaged;
};

static void kill_then_lose_power(void *arg)
{
	struct kills *k = arg;
	if (k->ops++ % STEP != 0)
		return;
	struct sim_disk *copy = rt_alloc(sizeof *copy);
	sim_disk_copy(copy, k->disk);
	for (size_t i = 0; i < copy->now.count; i++)
		if (strstr(copy->now.v[i].name, "log-") != NULL)
			sim_disk_flip(copy, copy->now.v[i].name, 20, 0);
	for (int life = 0; life < 2; life++) {
		struct server s = { .member = true };
		struct store_log_tail tail;
		int rc = up(&s, copy, &tail);
		ck_assert_msg(rc == 0, "op %llu: %s", (unsigned long long)k->ops, err.text);
		ck_assert_msg(life == 0 || !tail.damaged, "op %llu: %s", (unsigned long long)k->ops,
			err.text);
		k->damaged += tail.damaged;
		down(&s);
		sim_disk_crash(copy, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
	}
	sim_disk_done(copy);
	rt_free(copy);
}

TEST(test_a_log_is_begun_anew_behind_what_is_durable)
{
	static struct server s;
	struct sim_disk d;
	sim_disk_init(&d);
	memset(digests, 0, sizeof digests);
	s = (struct server){ .learn = true };
	ck_assert_int_eq(begin(&s, &d), 0);
	ck_assert_int_eq(open_session(&s), 0);
	ck_assert_int_eq(live(&s, 0, 3), 0);
	struct kills k = { .disk = &d };
	d.before_op = kill_then_lose_power;
	d.before_arg = &k;
	ck_assert_int_eq(live(&s, 3, 9), 0);
	d.before_op = NULL;
	down(&s);
	ck_assert_uint_gt(k.damaged, 50 / STEP);
	sim_disk_done(&d);
}
