/* libpando when memory runs out: one session's work, with the n-th allocation failing, for all n, and again
 * with every one from the n-th on. Each call returns, with PANDO_OK or PANDO_NO_MEMORY; each accepted request
 * is answered once; everything is given back.
 *
 *	memory HOST:PORT */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <pando/pando.h>

static struct {
	atomic_long used, left; /* until it fails; below 0: not any more */
	atomic_bool all, failed;
} memory;

static bool refuse(void)
{
	long left = atomic_fetch_sub(&memory.left, 1);
	bool no = left == 1 || (left < 1 && memory.all && memory.failed);
	if (no)
		memory.failed = true;
	return no;
}

static void *test_alloc(size_t bytes)
{
	void *p = refuse() ? NULL : malloc(bytes);
	memory.used += p != NULL;
	return p;
}

static void *test_resize(void *old, size_t bytes)
{
	void *p = refuse() ? NULL : realloc(old, bytes);
	memory.used += p != NULL && old == NULL;
	return p;
}

static void test_release(void *p)
{
	memory.used--;
	free(p);
}

static int bad;

static void check(int line, bool good, const char *what)
{
	if (good)
		return;
	bad++;
	printf("memory.c:%d: %s\n", line, what);
	fflush(stdout);
}
#define CHECK(cond) check(__LINE__, (cond), #cond)

/* A result that is fine here; whether it is PANDO_OK. */
static bool fine_at(int line, int err)
{
	check(line,
		err == PANDO_OK || err == PANDO_NO_MEMORY || err == PANDO_NO_NODE ||
			err == PANDO_NODE_EXISTS,
		pando_name(err));
	return err == PANDO_OK;
}
#define FINE(call) fine_at(__LINE__, call)

static atomic_int accepted, answered;
static void on_reply(struct pando *c, const struct pando_reply *reply, void *arg) { answered++; }
static void on_event(struct pando *c, const struct pando_event *event, void *arg) {}

static void transact(struct pando *c)
{
	struct pando_reply *r;
	(void)FINE(pando_create_with_parents(c, "/deep/er", NULL, NULL, 0, &r));
	pando_reply_free(r);
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_if_data(m, "/memory", PANDO_EQUAL, "data", 4);
	pando_multi_children(m, "/");
	/* the size of an answer with reads is not known beforehand */
	int err = pando_multi_run(c, m, 0, &r);
	CHECK(err == PANDO_UNKNOWN || !FINE(err) || r != NULL);
	pando_reply_free(r);
	pando_multi_free(m);
	(void)FINE(pando_delete_recursive(c, "/deep", 0, 0));
}

static void work(struct pando *c)
{
	struct pando_reply *r;
	struct pando_node node = { .data = "data", .data_len = 4 };
	struct pando_watch *w = pando_watch_new(c, on_event, NULL);
	struct pando_timer *t = pando_timer_new(c, NULL, NULL);
	(void)FINE(pando_create(c, "/memory", &node, 0, &r));
	pando_reply_free(r);
	if (FINE(pando_get(c, "/memory", w, 0, &r)))
		CHECK(r != NULL && memcmp(r->data, "data", 4) == 0);
	pando_reply_free(r);
	/* a write that was applied says so, though there is no memory left when its answer comes */
	int err = pando_set(c, "/memory", "data", 4, PANDO_ANY_VERSION, 0, &r);
	CHECK(!FINE(err) || (r != NULL && r->stat != NULL));
	pando_reply_free(r);
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_check(m, "/memory", PANDO_ANY_VERSION);
	pando_multi_set(m, "/memory", "data", 4, PANDO_ANY_VERSION);
	(void)FINE(pando_multi_run(c, m, 0, &r));
	pando_reply_free(r);
	pando_multi_free(m);
	if (pando_features(c) & PANDO_TRANSACTIONS)
		transact(c);
	(void)FINE(pando_children(c, "/", NULL, 0, &r));
	pando_reply_free(r);
	if (w != NULL)
		(void)FINE(pando_watch_add(w, "/memory", true, 0));
	for (int i = 0; i < 5; i++)
		accepted += FINE(pando_get_async(c, "/memory", NULL, 0, on_reply, NULL));
	if (t != NULL)
		pando_timer_start(t, 1);
	pando_watch_free(w);
	(void)FINE(pando_delete(c, "/memory", PANDO_ANY_VERSION, 0));
}

/* Whether an allocation was refused. */
static bool session(const char *servers, long n, bool all)
{
	struct pando *c = NULL;
	memory.failed = false;
	memory.all = all;
	memory.left = n;
	accepted = answered = 0;
	if (FINE(pando_new(servers, &c)) && FINE(pando_start_thread(c)) && FINE(pando_wait(c, 0)))
		work(c);
	pando_close(c);
	CHECK(accepted == answered);
	CHECK(memory.used == 0);
	return memory.failed;
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: memory HOST:PORT\n");
		return 2;
	}
	pando_set_allocator(&(struct pando_allocator){ test_alloc, test_resize, test_release });
	long n = 0;
	CHECK(!session(argv[1], 0, false));
	for (int all = 0; all < 2; all++)
		for (n = 1; session(argv[1], n, all != 0) && bad < 20; n++)
			;
	printf("%ld allocations, %d failed\n", n, bad);
	return bad != 0 || n < 30;
}
