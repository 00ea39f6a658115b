/* Asking the servers about their history: points in time, pages of changes, and states of a subtree.
 *
 * Where the connected member cannot answer because of a gap or its history's age, the other servers that -s names are
 * asked. Every function that returns a status has printed a message unless that is OK. */
#ifndef PANDO_HISTORY_QUERY_H
#define PANDO_HISTORY_QUERY_H

#include "common/history/past.h"
#include "pando/history.h"
#include "tools/pando/cli/app.h"

/* The server's current zxid and time. The zxid includes every write acknowledged so far. */
struct history_clock {
	int64_t zxid, time_ms;
	bool accepts_older; /* set by the caller: a time before the history begins stands for zxid 1 */
};
[[nodiscard]] int history_clock(struct app *a, struct history_clock *ret);

/* The zxid that an option's value stands for; NULL is now. */
[[nodiscard]] int history_point(struct app *a, const struct history_clock *clock,
	const char *option, const char *text, int64_t *ret);
/* Calls history_clock and then history_point. */
[[nodiscard]] int history_zxid(struct app *a, const char *option, const char *text, int64_t *ret);

/* What the connected member's history covers, for pando_history_free. */
[[nodiscard]] int history_status(struct app *a, struct pando_history **ret);

/* Answers that are kept together, up to a bound on their size. Starts zeroed. */
struct history_pages {
	struct pando_history **page;
	size_t count;
	size_t bytes;
};
void history_pages_done(struct history_pages *pages);

/* Changes one by one:
 *
 *     struct history_scan scan = { .query = { .path = "/app", ... } };
 *     while ((r = history_next(a, &scan, &change)) == OK && change != NULL)
 *             ...
 *     history_scan_done(&scan);
 *
 * A change lives until the next call, or with `keep` as long as those pages. */
struct history_scan {
	struct pando_history_query query;
	struct history_pages *keep;
	bool strict;        /* fail, instead of ending, at a gap or at the oldest change */
	bool optional;      /* end, instead of failing, if the range begins outside the history */
	bool may_be_denied; /* likewise if the caller may not read the path; there is no page then */
	bool is_local; /* with `optional`: ask no other member, since the command is using a->other */
	/* With is_local and PANDO_NEWEST_FIRST: have the server make a page while the one before is being read. Call
	 * history_prefetch_done afterwards. */
	bool reads_ahead;
	bool follow;                /* wait for new changes instead of ending */
	bool is_denied;             /* it has ended because the caller may not read the path */
	size_t hidden;              /* changes so far that the caller may not read */
	struct pando_history *page; /* the latest; after the end its `stop` says why */
	size_t at;
};
[[nodiscard]] int history_next(
	struct app *a, struct history_scan *scan, const struct pando_change **ret);
/* After a scan: warns of hidden changes, and of a gap that ended it if older changes would have mattered. */
void history_scan_warn(struct app *a, const struct history_scan *scan, bool older_matter);
void history_scan_done(struct history_scan *scan);

/* The position just after all changes of this zxid. */
static inline struct pando_position position_after(int64_t zxid)
{
	return (struct pando_position){ zxid + 1, 0 };
}

/* The nodes of a query, sorted; none if its path did not exist. */
struct history_state {
	struct past_state state;
	struct history_pages pages;
};
/* Call history_state_done even after a failure. */
[[nodiscard]] int history_state(
	struct app *a, struct pando_history_query query, struct history_state *ret);
void history_state_done(struct history_state *s);
/* Two states of a subtree with data and ACLs, for comparing them. Call history_state_done on both even after a failure.
 * Of a large subtree they may have only the paths that past_touched.h describes. */
struct history_pair {
	struct history_state from, to;
	bool is_partial;
};
[[nodiscard]] int history_pair(struct app *a, const char *path, int64_t from_zxid, int64_t to_zxid,
	struct history_pair *ret);
/* One page of a state's nodes, after query.previous, for pando_history_free. *ret is NULL if the path did not exist. */
[[nodiscard]] int history_nodes_page(
	struct app *a, struct pando_history_query query, struct pando_history **ret);

enum { HISTORY_PREFETCH_MAX = 5000 };
/* Asks now for the first page of a later history_state or history_scan with the same query, so that many of them share
 * a round trip. The query needs a path, and must end at a fixed zxid. Beyond the limit, this does nothing. */
void history_prefetch(struct app *a, struct pando_history_query query, bool is_state);
/* Frees the pages that were not used. */
void history_prefetch_done(struct app *a);
/* Whether all questions that were sent ahead have their answers. */
bool history_prefetch_is_answered(const struct app *a);

/* Reports a node that the history marks as unknown. `consequence` is empty, or begins with a comma. */
[[nodiscard]] int history_fail_unknown(struct app *a, const char *path, const char *consequence);

#endif
