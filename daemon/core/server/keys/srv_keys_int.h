/* What the files that serve keyspaces share. */
#ifndef PANDO_SRV_KEYS_INT_H
#define PANDO_SRV_KEYS_INT_H

#include "daemon/core/recent/key_page.h"
#include "daemon/core/server/srv_int.h"
#include "daemon/core/state/keys/keyspace.h"

/* Copying or checking this many bytes counts as one step. */
#define KEY_STEP_BYTES 256u

/* The callers' connections that have one peer name. */
struct key_client {
	char name[sizeof((struct srv_peer *)NULL)->name];
	uint32_t conn_count;
	uint64_t watch_bytes;
	struct rt_list writers;   /* see fair_join */
	struct rt_list due;       /* in shard_keys.due_clients while the next list is not empty */
	struct rt_list due_conns; /* of conn_keys.due */
};

/* A connection has one page of the archive at a time for its read, and one for all its watches. */
enum { PAGE_OF_READ, PAGE_OF_WATCH, PAGE_SLOTS };
struct page_slot {
	bool is_asked;         /* and not answered yet */
	const void *owner;     /* the scan or watch; NULL if it has ended */
	struct key_page *page; /* the answer, or NULL */
};

struct conn_keys {
	struct srv_conn *conn;
	struct key_client *client;
	/* At most one of these is set: the read in progress for the request at the head of the input. */
	struct key_read *read;
	struct lease_read *lease_read;

	struct page_slot pages[PAGE_SLOTS];

	bool asks_leader;                  /* it has a lease query under way */
	struct lease_query *lease_answers; /* for requests in its input; or NULL */
	uint32_t next_answer;

	struct rt_list watches;
	uint64_t watch_bytes;
	struct rt_list due; /* in its client's list while it has notices to come, and space */
	/* The watches that may have something to send, in the order in which they will be served. */
	struct rt_list due_watches;
	struct rt_list page_watches; /* that wait for pages[PAGE_OF_WATCH], its owner first */
	/* The keyspace for which the client has requested the progress of all its watches, or NULL. */
	struct watched_root *progress_root;
	int64_t latest_start; /* no watch starts later */
};

struct shard_keys {
	struct rt_set clients;
	struct rt_list due_clients;
	struct rt_list roots;  /* of struct watched_root */
	struct rt_set watches; /* by connection and id */
	uint64_t watches_made;
	struct rt_buf referred;   /* see srv_keys_past.c */
	struct acl_memo verdicts; /* empty between passes */
	struct rt_buf path;       /* scratch */
	struct rt_buf events;     /* likewise */

	bool root_exists[SRV_CLOSED_ROOTS]; /* as a read has seen; no keyspace is ever deleted */
};

/* One connection's work on one keyspace while the tree's lock is taken once. */
struct key_pass {
	struct srv *s;
	struct srv_conn *c;
	const struct state *view;
	const struct keys_space *space;
	const struct keyspace *ks; /* NULL until the first write */
	struct keyspace_info info;
	int64_t slice_steps;
	int64_t steps;     /* left in this slice; can fall below 0 */
	int64_t forgotten; /* after KEY_FORGOTTEN: the last revision whose changes cannot be had */
};

/* A long read that loses its place starts again, with slices that are eight times as long. */
#define KEY_RESTARTS 2u
static inline void pass_begin_slice(struct key_pass *pass, uint32_t restarts)
{
	pass->steps = pass->slice_steps = (int64_t)pass->s->config.key_steps << 3 * restarts;
}

static inline int64_t pass_steps_taken(const struct key_pass *pass)
{
	return pass->slice_steps - pass->steps;
}

static inline bool pass_is_nonblocking(const struct key_pass *pass)
{
	return (pass->space->flags & KEYS_SPACE_FLAG_NONBLOCKING) != 0;
}

/* How a piece of work has ended. */
enum key_outcome {
	KEY_FOUND,
	KEY_END,
	KEY_PAUSED,    /* out of steps, or waiting for a page: call again in a later pass */
	KEY_FORGOTTEN, /* it needs a change that is gone, or whose readers are unknown */
	KEY_ELSEWHERE, /* likewise, but another member may have it */
	KEY_TOO_LONG,  /* it would have to keep too many old values */
	KEY_ON_DISK,   /* a nonblocking read needs a page */
	KEY_DENIED,
	KEY_TOO_COSTLY, /* it would have to check too many ACLs */
};

/* srv_keys_client.c. The first two create what is missing. */
struct shard_keys *shard_keys_of(struct srv *s);
void conn_keys_begin(struct srv *s, struct srv_conn *c);
/* Frees the read at the head of the connection's input, if there is one. */
void conn_keys_end_reads(struct conn_keys *keys);

/* srv_keys_access.c */
/* The path by which roles check the span. Valid until the next call. */
struct rt_slice pass_path(struct key_pass *pass, struct keys_span span);
/* access_decide for a znode, charged to the slice. */
bool pass_node_permits(
	struct key_pass *pass, struct access access, const struct znode *n, uint32_t right);
/* Whether roles let the connection read the span. */
bool pass_roles_allow(struct key_pass *pass, struct keys_span span);
/* Checks the roles, and the ACLs of what the span holds now. Returns KEY_FOUND, KEY_DENIED or KEY_TOO_COSTLY. */
enum key_outcome pass_check_span(struct key_pass *pass, struct keys_span span);
/* Whether the span is a listing of Consul's. That is not refused, but omits what its reader may not see. */
bool pass_is_listing(const struct key_pass *pass, struct keys_span span);
/* Whether a listing surely leaves out nothing. */
bool pass_lists_all(struct key_pass *pass, struct keys_span span);
/* Whether a listing shows the key. The first refusal is logged and audited, and sets *inout_reported. */
bool pass_lists_key(
	struct key_pass *pass, struct keys_span span, struct rt_slice key, bool *inout_reported);
/* Tells the audit log that roles or an ACL have ended a watch of the span. */
void pass_audit_watch(struct key_pass *pass, struct keys_span span);
/* Whether the connection may read the key under an ACL, given as in change_node.readers. For a key that is open to all,
 * that is left to pass_roles_allow. */
bool pass_may_read(struct key_pass *pass, struct rt_slice key, struct rt_slice readers);

/* srv_keys_reply.c */
/* The header for an answer or notice. */
struct keys_header pass_header(const struct key_pass *pass, uint8_t status);
/* Sends a reply with a header, and returns a writer for the `bytes` that follow. */
struct rt_writer pass_reply(
	const struct key_pass *pass, int32_t xid, struct keys_header header, size_t bytes);
/* Gives the connection a loan that belongs to the next reply. */
void pass_lend(const struct key_pass *pass, struct key_loan *loan);
/* Answers a request whose outcome is KEY_ELSEWHERE, KEY_DENIED or KEY_TOO_COSTLY. */
void pass_refuse(
	const struct key_pass *pass, const struct wire_request_header *h, enum key_outcome outcome);
/* Answers one whose answer would be above answer_bytes_max. */
void refuse_long_answer(struct srv *s, struct srv_conn *c, const struct wire_request_header *h);
uint64_t answer_bytes_max(const struct srv *s);
/* Answers with MARSHALLING_ERROR. */
void refuse_malformed(struct srv *s, struct srv_conn *c, const struct wire_request_header *h);

/* srv_keys_past.c */
/* The key history's floor. */
int64_t pass_floor(const struct key_pass *pass);
/* Whether the tree proves that no key of the span has changed after the revision. */
bool pass_is_unchanged(struct key_pass *pass, struct keys_span span, int64_t revision);
/* Whether a reader of the span may see the change (srv_visibility.h): KEY_FOUND, KEY_DENIED or KEY_FORGOTTEN. is_live:
 * the reader was watching when the change happened. */
enum key_outcome pass_check_change(
	struct key_pass *pass, struct keys_span span, const struct key_change *ch, bool is_live);
/* Asks the archive for changes up to the key history's floor. KEY_PAUSED until the same call gives the answer:
 * KEY_FOUND with a page for pass_free_page, KEY_FORGOTTEN or KEY_ELSEWHERE. */
enum key_outcome pass_take_page(struct key_pass *pass, const void *owner,
	const struct key_page *question, struct key_page **ret);
/* NULL is fine. */
void pass_free_page(struct key_pass *pass, struct key_page *page);
/* Empties the slot, whose owner no longer wants an answer. */
void page_slot_clear(struct page_slot *slot);

/* srv_keys_scan.c: an iterator over a span as it was at a revision, which goes on across passes. */
struct revision_scan {
	struct keys_span span; /* borrowed for as long as the scan lasts */
	bool descending;
	bool wants_pairs;
	/* The caller may set these three after revision_scan_begin. */
	bool skips_denied; /* instead of failing with KEY_DENIED */
	bool needs_no_values;
	uint64_t most_pairs; /* that it will take; 0 for all */
	int64_t revision;
	int64_t count;  /* of the span's keys, once it has returned KEY_FOUND or KEY_END */
	bool has_count; /* until then, `count` is what the changes seen so far take away */
	struct key_place next_change;
	/* A heap of the blocks that the scan has yet to return and that are no longer in the tree. */
	struct rt_buf replaced;
	uint64_t paged_bytes;   /* a bound on how much of the heap came from the archive */
	struct rt_blob *popped; /* the last block taken from the heap */
	struct rt_buf last_key; /* where the scan paused */

	/* The rest is valid only during one pass. */
	bool is_open;
	struct keyspace_scan live;
	const struct rt_blob *live_block; /* the next, or NULL */
	const struct rt_blob *last_block; /* or NULL */
};
/* A zeroed scan counts as finished. The caller must have checked access to the span. */
void revision_scan_begin(struct revision_scan *scan, struct keys_span span, int64_t revision,
	bool descending, bool wants_pairs);
void revision_scan_done(struct revision_scan *scan);
/* KEY_FOUND gives the next pair. The pass may only end after another outcome, or with the scan. */
enum key_outcome revision_scan_next(
	struct revision_scan *scan, struct key_pass *pass, struct keys_pair *ret);
/* After KEY_FOUND in an ascending scan: goes on at a later key, which is borrowed like the span. */
void revision_scan_skip(struct revision_scan *scan, struct key_pass *pass, struct rt_slice key);

/* srv_keys_read.c and srv_keys_leases.c. They return SERVED, WAIT_VIEW for another slice, or
 * WAIT_ANSWER when the connection is ready for work that needs no view. */
enum served key_read_serve(
	struct key_pass *pass, const struct wire_request_header *h, struct rt_slice body);
/* Does the work that follows WAIT_ANSWER. */
enum served key_read_go_on(struct srv *s, struct srv_conn *c, const struct wire_request_header *h);
size_t key_read_bytes(const struct key_read *read); /* NULL is fine, in these two */
void key_read_free(struct key_read *read);
enum served lease_read_serve(
	struct key_pass *pass, const struct wire_request_header *h, struct rt_slice body);
/* Whether a KEYS_LEASES is for the remaining time of one of etcd's leases, without its keys. */
bool lease_read_is_of_time(struct rt_slice body);
/* Whether this member has that lease, and the caller may read it. */
bool lease_read_would_succeed(struct key_pass *pass, struct rt_slice body);
size_t lease_read_bytes(const struct lease_read *read); /* NULL is fine, in these two */
void lease_read_free(struct lease_read *read);

/* srv_keys_renew.c. They return SERVED, or what the request has to wait for before it is served again. */
enum served lease_renew_serve(
	struct key_pass *pass, const struct wire_request_header *h, struct rt_slice body);
/* sync_passed for the request being served. */
bool barrier_has_passed(struct key_pass *pass);
/* The leader's answer about a lease that is in the tree, for the request being served. It is given out once.
 * After LEASE_UNDECIDED the request has been answered, with WOULD_BLOCK. */
enum served lease_ask_leader(struct key_pass *pass, const struct wire_request_header *h, int64_t id,
	int64_t *ret_remaining_ms);

/* srv_keys_watch.c */
/* Answers a KEYS_WATCH. */
void key_watch_serve(
	struct key_pass *pass, const struct wire_request_header *h, struct rt_slice body);
/* Ends the watch, if the connection has it. */
void key_watch_cancel(struct srv *s, struct srv_conn *c, int64_t id);
/* Notes a KEYS_PROGRESS. */
void key_watch_ask_progress(struct key_pass *pass, int64_t id);
void key_watches_drop(struct srv *s, struct srv_conn *c);

#endif
