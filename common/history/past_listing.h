/* A short list of changesets, in which busy applications do not crowd out a mistake.
 *
 * Changesets are alike if one client has made the same kind of change at paths that differ only in names with digits.
 * More than a few of them become one line. A rare session or terminal is kept apart from the busy ones. */
#ifndef PANDO_PAST_LISTING_H
#define PANDO_PAST_LISTING_H

#include "common/history/past_parts.h"

/* How long before the newest changeset a mistake is looked for. */
#define PAST_RECENT_MS INT64_C(7200000)
/* How many changes a thorough search reads: hours of a busy ensemble. */
#define PAST_THOROUGH_MAX 2000000

/* Starts zeroed. */
struct past_listing {
	/* Set by the caller. */
	size_t wanted;        /* lines */
	bool is_ungrouped;    /* the newest changesets, one by one */
	bool only_candidates; /* see past_changeset_is_candidate */
	bool is_thorough;
	bool has_start;   /* the changes are those since some point, and all count as recent */
	bool skips_locks; /* they come from a query with that flag */

	struct past_changesets changesets; /* the newest, and those that are not grouped yet */

	/* The result. */
	struct past_changeset *lines; /* newest first */
	size_t count;
	size_t total;      /* of the changesets, with those that have no line of their own */
	bool has_given_up; /* there were too many changes to read them all */

	/* Private. */
	void *index;
	struct past_group **groups;
	size_t group_count, group_bytes;
	size_t read; /* changes beyond the newest changeset */
	size_t kept; /* changesets, when they were last grouped */
};

/* How many changes the server has read for this one. */
size_t past_listing_weight(const struct past_listing *listing, const struct pando_change *change);
/* Whether the search should go on to this change, given a bound on past_listing_bytes. Call it once for each. */
bool past_listing_wants(
	struct past_listing *listing, const struct pando_change *change, size_t bytes_max);
/* Takes the changes newest first. After the last one, past_listing_end sets the result. */
void past_listing_add(struct past_listing *listing, const struct pando_change *change);
void past_listing_end(struct past_listing *listing);
/* Makes a line say all that its id stands for. That may append lines, so call past_listing_sort afterwards. */
void past_listing_correct(
	struct past_listing *listing, size_t line, const struct past_parts *parts);
void past_listing_sort(struct past_listing *listing);
/* Roughly how much memory it takes, for the caller to bound. */
size_t past_listing_bytes(const struct past_listing *listing);
void past_listing_done(struct past_listing *listing);

#endif
