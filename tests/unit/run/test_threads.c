/* The log and the store thread on real files, with letters from a test that plays the core. */
#include "daemon/run/run_int.h"

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "daemon/disk/data/data_int.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/make.h"
#include "tests/unit/unit.h"

#define SEGMENT (64 << 10)
#define OK(call) ck_assert_int_eq((call), 0)

struct server {
	struct run run;
	struct run_conf conf;
	char folder[40];
	struct run_letter *letters; /* to the core, not looked at yet */
};

static void up(struct server *s)
{
	*s = (struct server){ .folder = "/tmp/pando-test-threads-XXXXXX" };
	ck_assert_ptr_nonnull(mkdtemp(s->folder));
	run_conf_defaults(&s->conf);
	free(s->conf.data_dir);
	s->conf.data_dir = strdup(s->folder);
	s->conf.log_segment_bytes = SEGMENT;
	struct run *r = &s->run;
	r->conf = &s->conf;
	disk_init(r);
}

static void down(struct server *s)
{
	struct run *r = &s->run;
	char command[100];
	ck_assert_ptr_null(s->letters);
	disk_done(r);
	(void)snprintf(command, sizeof command, "rm -rf %s", s->folder);
	OK(system(command));
	run_conf_done(&s->conf);
}

/* The next letter to the core, which must be of that kind. */
static void *letter_of(struct server *s, enum core_data_kind kind)
{
	while (s->letters == NULL)
		s->letters = mail_wait(&s->run.core_mail, INT64_MAX);
	struct run_letter *l = s->letters;
	s->letters = l->next;
	ck_assert_int_eq(l->kind, kind);
	return l;
}

static void order(struct run_mail *to, int kind)
{
	struct run_letter *l = rt_calloc(1, sizeof *l);
	l->kind = kind;
	mail_put(to, l);
}

static void count_wake(void *arg) { ++*(int *)arg; }

/* An I/O thread would sleep through the news that there is a leader again, and its handshakes with it. */
TEST(test_a_poke_while_the_reader_works_is_not_lost)
{
	struct run_mail m;
	int wakes = 0;
	mail_init(&m, count_wake, &wakes);
	mail_poke(&m);
	ck_assert_ptr_null(mail_take(&m));
	ck_assert(!mail_sleep(&m));
	ck_assert_int_eq(wakes, 0);
	mail_awake(&m);
	ck_assert(mail_sleep(&m));
	mail_poke(&m);
	mail_poke(&m);
	ck_assert_int_eq(wakes, 1);
	mail_awake(&m);
	ck_assert(mail_sleep(&m));
	mail_done(&m);
}

/* A letter would be overtaken by a later one, or two threads would work at the same things. */
TEST(test_only_one_stands_in_and_only_for_who_sleeps_without_letters)
{
	struct run_mail m;
	struct run_letter letter;
	int wakes = 0;
	mail_init(&m, count_wake, &wakes);
	ck_assert(!mail_stand_in(&m));
	ck_assert(mail_sleep(&m));
	ck_assert(mail_stand_in(&m));
	ck_assert(!mail_stand_in(&m));
	mail_stand_down(&m, false);
	ck_assert_int_eq(wakes, 0);
	ck_assert(mail_stand_in(&m));
	mail_stand_down(&m, true);
	ck_assert_int_eq(wakes, 1);
	ck_assert(!mail_stand_in(&m));
	mail_awake(&m);
	mail_put(&m, &letter);
	ck_assert(!mail_sleep(&m));
	ck_assert(!mail_stand_in(&m));
	mail_done(&m);
}

struct desk {
	struct run_mail mail;
	atomic_bool taken;
	atomic_bool end;
};

static void work_at(struct desk *d)
{
	ck_assert(!atomic_exchange(&d->taken, true));
	sched_yield();
	atomic_store(&d->taken, false);
}

static void *read_at_desk(void *arg)
{
	struct desk *d = arg;
	while (!atomic_load(&d->end)) {
		(void)mail_wait(&d->mail, INT64_MAX);
		work_at(d);
	}
	return NULL;
}

/* Two threads would be in the node at once. */
TEST(test_a_reader_that_wakes_waits_for_its_stand_in)
{
	struct desk d = { 0 };
	pthread_t reader;
	mail_init(&d.mail, NULL, NULL);
	OK(pthread_create(&reader, NULL, read_at_desk, &d));
	for (int i = 0; i < 200; i++) {
		while (!mail_stand_in(&d.mail))
			sched_yield();
		mail_poke(&d.mail);
		work_at(&d);
		mail_stand_down(&d.mail, false);
	}
	atomic_store(&d.end, true);
	mail_poke(&d.mail);
	OK(pthread_join(reader, NULL));
	mail_done(&d.mail);
}

struct post {
	struct run_mail mail;
	atomic_uint read;
};

enum { POST_LETTERS = 400000 };

static void *read_post(void *arg)
{
	struct post *p = arg;
	while (atomic_load(&p->read) < POST_LETTERS)
		for (struct run_letter *l = mail_wait(&p->mail, INT64_MAX), *next; l != NULL;
			l = next) {
			next = l->next;
			atomic_fetch_add(&p->read, 1);
		}
	return NULL;
}

/* A signal that came just before the reader's wait would be the last one ever: this would not end. */
TEST(test_a_reader_that_falls_asleep_is_woken)
{
	static struct run_letter letters[POST_LETTERS];
	struct post p = { 0 };
	pthread_t reader;
	mail_init(&p.mail, NULL, NULL);
	OK(pthread_create(&reader, NULL, read_post, &p));
	for (uint32_t i = 0; i < POST_LETTERS; i++) {
		mail_put(&p.mail, &letters[i]);
		for (volatile uint32_t pause = i % 257; pause > 0; pause--)
			continue;
	}
	OK(pthread_join(reader, NULL));
	mail_done(&p.mail);
}

/* ---- the helper ---- */

struct calls {
	pthread_t caller;
	atomic_bool helped;
	uint8_t made[1001];
};

/* The caller's first call lasts until the helper has come. */
static void call(void *arg, size_t i)
{
	struct calls *c = arg;
	if (!pthread_equal(pthread_self(), c->caller)) {
		atomic_store(&c->helped, true);
		sched_yield();
	}
	while (!atomic_load(&c->helped))
		sched_yield();
	c->made[i]++;
}

/* A reply would be sent twice, or its buffer used again while it is sent. */
TEST(test_shared_calls_are_made_once_and_waited_for)
{
	struct run_helper h;
	pthread_t thread;
	helper_init(&h);
	OK(pthread_create(&thread, NULL, helper_main, &h));
	for (size_t count = 0; count <= 1000; count += 25) {
		struct calls c = { .caller = pthread_self(), .helped = count % 2 == 0 };
		helper_share(&h, call, &c, count);
		ck_assert_uint_eq(strspn((char *)c.made, "\1"), count);
	}
	helper_stop(&h);
	OK(pthread_join(thread, NULL));
	helper_done(&h);
}

/* ---- the log thread ---- */

static void log_up(struct server *s, uint64_t have_index)
{
	struct store_log_tail tail;
	struct store_log_options o = {
		.segment_bytes = SEGMENT, .create = have_index == 0, .have_index = have_index
	};
	memset(&o.ids, 1, sizeof o.ids);
	OK(store_log_open(s->run.data.fs, s->run.data.log_dir, &o, &s->run.data.log, &tail, NULL));
	OK(pthread_create(&s->run.log_thread, NULL, log_main, &s->run));
}

static void log_down(struct server *s)
{
	order(&s->run.log_mail, LOG_STOP);
	OK(pthread_join(s->run.log_thread, NULL));
	store_log_close(s->run.data.log);
	s->run.data.log = NULL;
}

static const char text[5000] = "entry";

/* Entries 1 to count, of growing sizes; waits until they are durable. */
static void write_entries(struct server *s, uint64_t count)
{
	struct log_persist *job = rt_alloc(sizeof *job + count * sizeof job->records[0]);
	*job = (struct log_persist){ .letter.kind = LOG_PERSIST, .write = 7, .count = count };
	for (uint64_t i = 0; i < count; i++)
		job->records[i] = (struct store_log_record){ DISK_RECORD_KIND_ENTRY, 3, i + 1,
			rt_slice_of(text, (uint32_t)i) };
	mail_put(&s->run.log_mail, &job->letter);
	struct core_durable *done = letter_of(s, CORE_DURABLE);
	ck_assert_uint_eq(done->write, 7);
	rt_free(done);
}

static void fetch(struct server *s, uint32_t peer, uint64_t first, uint32_t bytes)
{
	struct log_fetch *f = rt_calloc(1, sizeof *f);
	*f = (struct log_fetch){
		.letter.kind = LOG_FETCH, .peer = peer, .first = first, .last = 1000, .bytes = bytes
	};
	mail_put(&s->run.log_mail, &f->letter);
}

/* How many of the entries came, from `first` on. */
static uint32_t fetched(struct server *s, uint32_t peer, uint64_t first)
{
	struct core_fetched *f = letter_of(s, CORE_FETCHED);
	ck_assert_uint_eq(f->peer, peer);
	uint32_t count = f->count;
	for (uint32_t i = 0; i < count; i++) {
		ck_assert_uint_eq(f->entries[i].index, first + i);
		ck_assert_uint_eq(f->entries[i].term, 3);
		ck_assert(rt_slice_eq(
			f->entries[i].payload, rt_slice_of(text, (uint32_t)(first + i - 1))));
	}
	fetched_free(f);
	return count;
}

/* The state file has everything: what may go has gone when it returns, a file in each turn of the thread. */
static uint64_t recycled(struct server *s, uint64_t pin_index)
{
	atomic_store(&s->run.data.gauges.state_index, 1000);
	atomic_store(&s->run.data.gauges.pin_index, pin_index);
	order(&s->run.log_mail, LOG_RECYCLE);
	for (int turn = 0; turn < 20; turn++) {
		fetch(s, 2, 1000, 0);
		ck_assert_uint_eq(fetched(s, 2, 1000), 1);
	}
	return atomic_load(&s->run.data.gauges.log_first);
}

TEST(test_entries_for_other_servers)
{
	struct server s;
	up(&s);
	log_up(&s, 0);
	write_entries(&s, 1000);
	for (uint64_t at = 1; at <= 1000;) { /* two at once */
		fetch(&s, 2, at, 20000);
		fetch(&s, 3, 1000, 0);
		uint32_t n = fetched(&s, 2, at);
		ck_assert_uint_gt(n, 0);
		at += n;
		ck_assert_uint_eq(fetched(&s, 3, 1000), 1);
	}
	ck_assert_uint_eq(atomic_load(&s.run.data.gauges.log_first), 1);

	/* what somebody wants is kept, but not for ever */
	s.conf.log_retain_bytes = 2 * SEGMENT;
	uint64_t kept = recycled(&s, 2);
	ck_assert_uint_gt(kept, 2);
	ck_assert_uint_eq(recycled(&s, kept), kept);
	uint64_t first = recycled(&s, 0);
	ck_assert_uint_gt(first, kept);
	fetch(&s, 2, first - 1, 100);
	ck_assert_uint_eq(fetched(&s, 2, first - 1), 0);
	log_down(&s);

	log_up(&s, 1000);
	fetch(&s, 2, first, 10000);
	ck_assert_uint_gt(fetched(&s, 2, first), 0);
	fetch(&s, 2, first, 10000); /* nobody waits for this one any more */
	log_down(&s);
	down(&s);
}

/* Else they would be let go of in heaps, behind each transaction, and most of them removed and made anew. */
TEST(test_a_new_segment_lets_an_old_one_go)
{
	struct server s;
	up(&s);
	s.conf.log_retain_bytes = 2 * SEGMENT;
	atomic_store(&s.run.data.gauges.state_index, 1000);
	log_up(&s, 0);
	write_entries(&s, 1000);
	for (int turn = 0; turn < 2; turn++) {
		fetch(&s, 2, 1000, 0);
		ck_assert_uint_eq(fetched(&s, 2, 1000), 1);
	}
	ck_assert_uint_gt(atomic_load(&s.run.data.gauges.log_recycled), 0);
	log_down(&s);
	down(&s);
}

/* ---- the store thread ---- */

static struct store_log_ids ids_of(uint8_t folder)
{
	struct store_log_ids ids = { .server_id = 0x01010101 }; /* as the log has them */
	memset(ids.ensemble_id, 1, sizeof ids.ensemble_id);
	memset(ids.folder_id, folder, sizeof ids.folder_id);
	return ids;
}

static void store_up(struct server *s, uint8_t folder)
{
	struct store_db_meta meta;
	struct store_log_ids ids = ids_of(folder);
	OK(start_open_state(&s->run.data, &ids, &meta, NULL));
	OK(pthread_create(&s->run.store_thread, NULL, store_main, &s->run));
}

static void store_down(struct server *s)
{
	order(&s->run.store_mail, STORE_STOP);
	OK(pthread_join(s->run.store_thread, NULL));
}

/* A tree that grows, and what of it the state file does not have yet. */
struct tree {
	struct state *state;
	struct store_fold *fold;
	struct feed_batch batch;
	int64_t index;
	int64_t session;
	uint32_t generation;
};

static void apply(struct tree *t, const struct rt_buf *payload)
{
	struct state_entry e = { .index = ++t->index, .payload = make_slice(payload) };
	OK(state_apply(t->state, &e, &t->batch));
	const struct result *r = &t->batch.results[0].v[t->batch.results[0].count - 1];
	OK(r->err);
	if (r->kind == RESULT_SESSION) {
		t->session = r->session.id;
		t->generation = r->session.generation;
	}
}

/* Some 600 bytes in the state file for each node. */
static void grow(struct tree *t, int nodes)
{
	static const uint8_t data[500];
	struct rt_buf payload, body;
	rt_buf_init(&payload, 1 << 20);
	rt_buf_init(&body, 1 << 20);
	if (t->index == 0) {
		make_open(&payload, 0, &(struct disk_entry_session_open){ .timeout_ms = 30000 });
		apply(t, &payload);
	}
	for (int i = 0; i < nodes; i++) {
		char path[30];
		(void)snprintf(path, sizeof path, "/%lld", (long long)t->index);
		rt_buf_clear(&payload);
		rt_buf_clear(&body);
		MAKE(&body, wire_create_request,
			{ .path = rt_slice_str(path),
				.data = { data, sizeof data },
				.acl = make_open_acl() });
		make_request(&payload, 0,
			&(struct disk_entry_request){ .session_id = t->session,
				.generation = t->generation,
				.number = (uint64_t)t->index,
				.op = WIRE_OP_CREATE },
			make_slice(&body));
		apply(t, &payload);
	}
	rt_buf_done(&payload);
	rt_buf_done(&body);
	state_seal(t->state, &t->batch);
	t->batch.mark.term = 3;
	store_fold_add(t->fold, &t->batch);
	feed_clear(&t->batch);
}

static void write_tree(struct server *s, struct tree *t)
{
	struct store_write *w = rt_calloc(1, sizeof *w);
	w->letter.kind = STORE_WRITE;
	w->cut = store_fold_cut(t->fold);
	mail_put(&s->run.store_mail, &w->letter);
}

static void written(struct server *s)
{
	struct store_write *w = letter_of(s, CORE_STORED);
	store_cut_free(w->cut);
	rt_free(w);
}

static void must_be_same(const struct state *a, const struct state *b)
{
	struct rt_buf x, y;
	rt_buf_init(&x, 64u << 20);
	rt_buf_init(&y, 64u << 20);
	state_dump(a, &x);
	state_dump(b, &y);
	ck_assert(rt_slice_eq(make_slice(&x), make_slice(&y)));
	rt_buf_done(&x);
	rt_buf_done(&y);
}

/* One piece goes over; true when that was the last, and *ret is the answer to it. The core is asked to free its tree
 * only for a state that is_sound. */
static bool send_piece(struct server *a, struct server *b, struct raft_want *want, bool spoil,
	bool is_sound, struct core_installed **ret)
{
	struct store_log_ids ids = ids_of(1);
	want->bytes = UINT32_MAX;
	copy_ask(&a->run.data, want);
	struct core_piece *p = letter_of(a, CORE_PIECE);
	ck_assert_uint_eq(p->piece.peer, 2);
	ck_assert_uint_eq(p->piece.offset, want->offset);
	ck_assert(want->transfer == 0 || p->piece.transfer == want->transfer);
	if (spoil)
		p->bytes[p->piece.bytes.len / 2] ^= 4;
	bool last = p->piece.last;
	copy_arrival(&b->run.data, &p->piece, &ids);
	rt_free(p);
	if (last && is_sound) {
		rt_free(letter_of(b, CORE_UNLOAD));
		struct store_load *order = rt_calloc(1, sizeof *order);
		order->letter.kind = STORE_LOAD;
		mail_put(&b->run.store_mail, &order->letter);
	}
	if (last) {
		*ret = letter_of(b, CORE_INSTALLED);
		return true;
	}
	struct core_taken *t = letter_of(b, CORE_TAKEN);
	want->transfer = t->transfer;
	want->offset = t->offset;
	rt_free(t);
	return false;
}

TEST(test_a_state_goes_over)
{
	struct server a, b;
	struct tree t = { .state = state_new(1), .fold = store_fold_new() };
	struct core_installed *i = NULL;
	struct raft_want want = { .peer = 2 };
	feed_init(&t.batch);
	up(&a);
	up(&b);
	store_up(&a, 2);
	log_up(&b, 0);
	store_up(&b, 1);
	grow(&t, 3000);
	write_tree(&a, &t);
	written(&a);

	/* raft waits for an answer, also when there is no state that would do */
	copy_ask(&a.run.data, &(struct raft_want){ .peer = 2, .index = UINT32_MAX });
	struct core_piece *none = letter_of(&a, CORE_PIECE);
	ck_assert(none->piece.peer == 2 && none->piece.transfer == 0);
	rt_free(none);

	int pieces = 0;
	while (!send_piece(&a, &b, &want, pieces == 1, false, &i))
		pieces++;
	ck_assert_int_gt(pieces, 1);
	ck_assert(!i->ok && i->state == NULL);
	installed_free(i);

	/* again, while the other goes on */
	want = (struct raft_want){ .peer = 2 };
	for (bool last = false; !last;) {
		last = send_piece(&a, &b, &want, false, true, &i);
		grow(&t, 10);
		write_tree(&a, &t);
		written(&a);
	}
	ck_assert(i->ok);
	ck_assert_uint_eq(i->meta.applied_index, 3001);
	ck_assert_uint_eq(i->meta.folder_id[0], 1);
	struct state_counts n;
	state_counts(i->state, &n);
	ck_assert_uint_eq(n.nodes, 3004);
	ck_assert_uint_eq(atomic_load(&b.run.data.gauges.state_index), 3001);

	/* the newest state, once the log has nothing behind the older one any more */
	installed_free(i);
	atomic_store(&a.run.data.gauges.log_first, (unsigned long long)t.index);
	want = (struct raft_want){ .peer = 2 };
	while (!send_piece(&a, &b, &want, false, true, &i))
		continue;
	ck_assert(i->ok);
	must_be_same(i->state, t.state);
	installed_free(i);

	store_down(&a);
	store_down(&b);
	log_down(&b);
	state_free(t.state);
	store_fold_free(t.fold);
	feed_done(&t.batch);
	down(&a);
	down(&b);
}
