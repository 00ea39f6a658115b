/* A thread can close only its own connections. When the account is overdrawn, some branch holds more than an equal
 * part of it, and only such a branch evicts: at once if it is the one that grows, and otherwise at its next check. */
#include "daemon/net/http/http_account.h"

#include <event2/event.h>

#include "daemon/base/minmax.h"
#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_mem.h"

#define CHECK_MS 100
#define STALLED_MS 1000
#define HEAVY_BYTES (256u << 10) /* a quiet connection with less is only idle */

struct http_branch {
	struct http_account *account;
	http_evict_fn *evict;
	struct rt_list charges; /* the longest inactive first */
	uint64_t state_bytes, work_bytes;
	uint64_t total_bytes; /* the share and what could be borrowed, when last asked */
	struct event *check;
	bool checks;
};

static uint64_t less(uint64_t a, uint64_t b) { return a - min_u64(a, b); }

static void ask_total(struct http_branch *b)
{
	const struct http_account *a = b->account;
	b->total_bytes = a->share_bytes + (a->spare != NULL ? a->spare(a->arg) : 0);
}

/* New connections leave half of max_work_bytes free, and old ones are closed to leave a quarter. */
static uint64_t state_limit(const struct http_branch *b)
{
	return b->total_bytes - b->account->max_work_bytes / 4;
}

static uint64_t work_limit(const struct http_branch *b)
{
	uint64_t state = min_u64(b->account->state_bytes, state_limit(b));
	return min_u64(b->account->max_work_bytes, b->total_bytes - state);
}

static bool must_evict(const struct http_branch *b, uint64_t all, uint64_t own, uint64_t limit)
{
	return all > limit && own > limit / b->account->branches && !rt_list_empty(&b->charges);
}

/* Below the lowest limit a branch needs no checks, which would keep waking an idle server. */
static bool may_have_to_evict(const struct http_branch *b)
{
	return max_u64(b->state_bytes, b->work_bytes) * b->account->branches >
	       b->account->max_work_bytes / 4;
}

/* The amounts are modulo 2^64. */
static void add(struct http_branch *b, uint64_t state_bytes, uint64_t work_bytes)
{
	b->state_bytes += state_bytes;
	b->work_bytes += work_bytes;
	if (state_bytes != 0)
		b->account->state_bytes += state_bytes;
	if (work_bytes != 0)
		b->account->work_bytes += work_bytes;
	if (!b->checks && may_have_to_evict(b)) {
		struct timeval every = http_timeval(CHECK_MS);
		MUST(event_add(b->check, &every) == 0);
		b->checks = true;
		ask_total(b);
	}
}

static void evict_charge(struct http_branch *b, struct http_charge *charge, const char *why)
{
	http_charge_close(charge);
	b->evict(charge, why);
}

/* The charge to evict; NULL if none has any work. */
static struct http_charge *choose_victim(const struct http_branch *b)
{
	struct http_charge *victim = NULL;
	uint64_t most = 0;
	int64_t stalled_since_ms = run_now_ms() - STALLED_MS;
	rt_list_each (&b->charges, link, next) {
		struct http_charge *charge = rt_list_entry(link, struct http_charge, link);
		if (charge->active_ms > stalled_since_ms && most >= HEAVY_BYTES &&
			victim->active_ms <= stalled_since_ms)
			break;
		if (charge->work_bytes > most) {
			most = charge->work_bytes;
			victim = charge;
		}
	}
	return victim;
}

static void settle_work(struct http_branch *b)
{
	struct http_charge *victim;
	while (must_evict(b, b->account->work_bytes, b->work_bytes, work_limit(b)) &&
		(victim = choose_victim(b)) != NULL)
		evict_charge(b, victim,
			"httpMaxBufferBytes, or its share of the memory budget, is used up, and it had "
			"stalled or held the most");
}

static void on_check(evutil_socket_t fd, short what, void *arg)
{
	struct http_branch *b = arg;
	ask_total(b);
	while (must_evict(b, b->account->state_bytes, b->state_bytes, state_limit(b)))
		evict_charge(b, rt_list_entry(b->charges.next, struct http_charge, link),
			"the tree or other clients need the memory, and it was idle for longest; "
			"raise memoryBudgetBytes");
	settle_work(b);
	b->checks = may_have_to_evict(b);
	if (!b->checks)
		event_del(b->check);
}

struct http_branch *http_branch_new(
	struct http_account *account, struct event_base *base, http_evict_fn *evict)
{
	ASSERT(account->max_work_bytes <= account->share_bytes);
	struct http_branch *b = rt_alloc(sizeof *b);
	*b = (struct http_branch){ .account = account,
		.evict = evict,
		.total_bytes = account->share_bytes,
		.check = event_new(base, -1, EV_PERSIST, on_check, b) };
	MUST(b->check != NULL);
	rt_list_init(&b->charges);
	account->branches++;
	return b;
}

void http_branch_free(struct http_branch *branch)
{
	ASSERT(rt_list_empty(&branch->charges) && branch->work_bytes == 0);
	branch->account->branches--;
	event_free(branch->check);
	rt_free(branch);
}

uint64_t http_branch_room(struct http_branch *branch, uint64_t state_bytes)
{
	const struct http_account *a = branch->account;
	ask_total(branch);
	return less(branch->total_bytes - a->max_work_bytes / 2, a->state_bytes) / state_bytes;
}

bool http_branch_reserve(
	struct http_branch *branch, uint64_t before_bytes, uint64_t bytes, uint64_t max_bytes)
{
	struct http_account *a = branch->account;
	uint64_t more = bytes - before_bytes;
	if (more == 0)
		return true;
	if (bytes > before_bytes && a->reserved_bytes + more > a->max_work_bytes / 8) {
		ask_total(branch);
		if (a->reserved_bytes + more > min_u64(max_bytes, work_limit(branch) / 4 * 3))
			return false;
	}
	a->reserved_bytes += more;
	add(branch, 0, more);
	if (bytes > before_bytes && branch->checks)
		settle_work(branch);
	return true;
}

void http_charge_open(struct http_charge *charge, struct http_branch *branch)
{
	*charge = (struct http_charge){ .branch = branch, .active_ms = run_now_ms() };
	rt_list_append(&branch->charges, &charge->link);
}

void http_charge_close(struct http_charge *charge)
{
	if (charge->branch == NULL)
		return;
	add(charge->branch, 0 - charge->state_bytes, 0 - charge->work_bytes);
	rt_list_remove(&charge->link);
	charge->branch = NULL;
}

void http_charge_state(struct http_charge *charge, uint64_t bytes)
{
	if (charge->branch != NULL)
		add(charge->branch, bytes - charge->state_bytes, 0);
	charge->state_bytes = bytes;
}

void http_charge_work(struct http_charge *charge, uint64_t bytes)
{
	uint64_t before = charge->work_bytes;
	if (charge->branch == NULL)
		return;
	charge->work_bytes = bytes;
	add(charge->branch, 0, bytes - before);
	if (bytes > before && charge->branch->checks)
		settle_work(charge->branch);
}

void http_charge_touch(struct http_charge *charge)
{
	if (charge->branch == NULL)
		return;
	charge->active_ms = run_now_ms();
	rt_list_remove(&charge->link);
	rt_list_append(&charge->branch->charges, &charge->link);
}
