/* Finds the first entries of a queue that nobody has taken, without listing the queue.
 *
 * A scan goes in rounds. In each the caller reads one page of entries/ and then one of taken/, as
 * the scan asks for them, and passes on the replies. The scan itself sends nothing. */
#ifndef PANDO_QUEUE_SCAN_H
#define PANDO_QUEUE_SCAN_H

#include <pando/pando.h>

/* Zeroed memory is a scan without a result. */
struct queue_scan {
	char **free; /* the result, in the queue's order; none: nothing can be taken */
	size_t free_count;

	enum { SCAN_FIRST, SCAN_JUMP, SCAN_WALK } stage;
	char *cursor;         /* both pages begin after it; NULL: at the start */
	int limit;            /* of the page of taken/; 0: none */
	bool more_entries;    /* beyond the page */
	int64_t entries_rank; /* entries up to the cursor; -1: unknown */
};

/* Starts a new scan. Unless the server supports pages, each costs a whole listing, so one round then uses all of it. */
void queue_scan_start(struct queue_scan *scan, bool paged);
void queue_scan_done(struct queue_scan *scan);

/* The pages of the next round; they point into the scan. */
struct pando_page queue_scan_entries_page(const struct queue_scan *scan);
struct pando_page queue_scan_taken_page(const struct queue_scan *scan);

/* Take the replies, in this order; PANDO_NO_NODE counts as an empty directory. False: no memory.
 * With *ret_again another round is needed; otherwise the result is there. */
bool queue_scan_entries(struct queue_scan *scan, const struct pando_reply *reply);
bool queue_scan_taken(struct queue_scan *scan, const struct pando_reply *reply, bool *ret_again);

#endif
