#include "tools/pando/locks/limit_check.h"

#include <string.h>

#include "common/locks/lock_queue.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/job/job.h"

#define REMEDY "see \"Changing the number\" in pando-lock(1)"

/* The second reading sees those who started at the same moment, and whether the queue moves. */
enum { SECOND_READING_MS = 3000 };

struct limit_check {
	struct app *app;
	const char *path;
	int limit;
	unsigned refs; /* the caller's, and one for each request */
	bool is_over;
	struct pando_timer *timer;
	char *next; /* the name of the first waiter, or NULL */
	/* Whether the previous reading had the same first waiter, and when the leases had last changed by then. */
	bool is_next_unchanged;
	int64_t leases_zxid;
};

static void unref(struct limit_check *check)
{
	if (--check->refs > 0)
		return;
	rt_free(check->next);
	rt_free(check);
}

static void compare_limits(struct limit_check *check, const struct pando_reply *listing)
{
	int other = lock_other_limit(listing->names, listing->names_count, check->limit);
	if (check->is_over || other == 0)
		return;
	check->is_over = true;
	job_warn(check->app,
		"%s: this command allows %d at once, but another contender allows %d, so some may wait "
		"although there is room; " REMEDY,
		check->path, check->limit, other);
}

static void on_waiters(struct pando *c, const struct pando_reply *listing, void *arg)
{
	struct limit_check *check = arg;
	const char *next = listing->names_count > 0 ? listing->names[0] : NULL;
	check->is_next_unchanged = next != NULL && check->next != NULL &&
				   strcmp(next, check->next) == 0;
	rt_free(check->next);
	check->next = next != NULL ? rt_strdup(next) : NULL;
	compare_limits(check, listing);
	unref(check);
}

/* The first waiter already has a lease's node, unless it waits for a slot. Ours give both nodes one UUID. */
static size_t count_holders(const struct pando_reply *leases, const char *next)
{
	bool has_node = !rc_has_uuid(next, RC_UUID_OURS);
	for (size_t i = 0; i < leases->names_count; i++)
		has_node |= strncmp(leases->names[i], next, RC_PREFIX_BYTES) == 0;
	return leases->names_count - (has_node && leases->names_count > 0);
}

/* Curator and older releases do not record their number, so only its effect can be reported. */
static void report_stall(const struct limit_check *check, const struct pando_reply *leases)
{
	size_t holders = count_holders(leases, check->next);
	if (rc_limit_of(check->next) == 0 && holders > 0 && holders < (size_t)check->limit)
		job_warn(check->app,
			"%s: this command allows %d at once, but the next in line keeps waiting behind %zu; "
			"it may have a lower number, or may have died; " REMEDY,
			check->path, check->limit, holders);
}

static void on_leases(struct pando *c, const struct pando_reply *listing, void *arg)
{
	struct limit_check *check = arg;
	compare_limits(check, listing);
	if (!check->is_over && listing->result == PANDO_OK && listing->path == NULL) {
		if (check->is_next_unchanged && listing->stat->pzxid == check->leases_zxid)
			report_stall(check, listing);
		check->leases_zxid = listing->stat->pzxid;
	}
	unref(check);
}

static void list(
	struct limit_check *check, const char *name, enum rc_mark mark, pando_done_fn *done)
{
	const struct pando_page page = { .marks = rc_blocking_infixes(mark),
		.flags = PANDO_PAGE_BY_SEQUENCE };
	AUTO(rt_freep) char *path = rt_format("%s/%s", check->path, name);
	check->refs += pando_children_page_async(check->app->main.client, path, &page, NULL,
			       PANDO_FOREVER, done, check) == PANDO_OK;
}

static void read_semaphore(struct pando *c, void *check)
{
	list(check, RC_GATE, RC_EXCLUSIVE, on_waiters);
	list(check, RC_LEASES, RC_LEASE, on_leases);
}

struct limit_check *limit_check_start(struct app *a, const char *path, int limit)
{
	struct limit_check *check = rt_alloc(sizeof *check);
	*check = (struct limit_check){ .app = a, .path = path, .limit = limit, .refs = 1 };
	check->timer = pando_timer_new(a->main.client, read_semaphore, check);
	if (check->timer != NULL)
		pando_timer_start(check->timer, SECOND_READING_MS);
	read_semaphore(a->main.client, check);
	return check;
}

void limit_check_stop(struct limit_check *check)
{
	check->is_over = true;
	pando_timer_free(check->timer);
	unref(check);
}
