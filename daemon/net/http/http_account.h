/* The one account of the memory that the HTTP ports take, on all threads.
 *
 * A connection is charged for its state (TLS, HTTP/2) and for its work: requests, what handlers make of them, and
 * replies. Both come out of HTTP's share of the memory budget. State may also borrow what the rest of the server
 * is not using, because it can be given back at little harm, by closing idle connections. */
#ifndef PANDO_HTTP_ACCOUNT_H
#define PANDO_HTTP_ACCOUNT_H

#include <stdatomic.h>

#include "daemon/net/http/http.h"
#include "schema/runtime/rt_list.h"

/* Its owner sets the first four members, and zeroes the rest. */
struct http_account {
	uint64_t share_bytes;
	uint64_t max_work_bytes; /* at most share_bytes */
	/* Returns how much may be borrowed now. It is called on any thread, and may be NULL. */
	uint64_t (*spare)(void *arg);
	void *arg;

	_Atomic uint64_t state_bytes, work_bytes, branches;
	_Atomic uint64_t reserved_bytes; /* the part of work_bytes from http_branch_reserve */
};

/* Part of a connection. */
struct http_charge {
	struct http_branch *branch; /* NULL unless it is open */
	struct rt_list link;
	uint64_t state_bytes, work_bytes;
	int64_t active_ms;
};

/* Must have the charge's connection closed soon, and call nothing here but http_charge_.... */
typedef void http_evict_fn(struct http_charge *charge, const char *why);

/* The part of the account that one event loop keeps. All else here is called on that loop's thread. */
struct http_branch *http_branch_new(
	struct http_account *account, struct event_base *base, http_evict_fn *evict);
/* Once its charges are closed and nothing is reserved. */
void http_branch_free(struct http_branch *branch);
/* How many more connections with that much state there is room for. */
uint64_t http_branch_room(struct http_branch *branch, uint64_t state_bytes);
/* Changes an amount of work that closing a connection would not free. False, and no change, if all of those would
 * exceed max_bytes, or what the connections' state leaves. Unread replies are evicted to make room. */
bool http_branch_reserve(
	struct http_branch *branch, uint64_t before_bytes, uint64_t bytes, uint64_t max_bytes);

/* Opens a charge of nothing. */
void http_charge_open(struct http_charge *charge, struct http_branch *branch);
/* Gives everything back. This and the next three do nothing to a zeroed, closed or evicted charge. */
void http_charge_close(struct http_charge *charge);
/* Sets the memory that the connection's state takes. */
void http_charge_state(struct http_charge *charge, uint64_t bytes);
/* Sets the memory for its work. An overdrawn account evicts connections: stalled ones first, then the largest. */
void http_charge_work(struct http_charge *charge, uint64_t bytes);
/* Notes that the client has sent or read some bytes. */
void http_charge_touch(struct http_charge *charge);

#endif
