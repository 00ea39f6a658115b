/* Inside of a shard's part in history queries. */
#ifndef PANDO_SRV_HISTORY_INT_H
#define PANDO_SRV_HISTORY_INT_H

#include "daemon/base/history_query.h"
#include "daemon/core/server/srv_copies.h"
#include "daemon/core/server/srv_visibility.h"

/* A caller, with its roles now and at the time of a page. */
struct viewer {
	int64_t owned_session; /* the one that the query is about, if the caller owns it; or 0 */
	struct srv *s;
	struct srv_conn *c;
	const struct state *view;
	struct access_caller then;
	struct rt_buf masked[2];  /* for viewer_acl */
	struct rt_buf identities; /* of the current item, if they have to be copied */
	uint32_t revoked;       /* the rights that ACLs which have ended deny on the current item */
	bool has_new_acl_above; /* an ancestor that protects its name has had another ACL */
	struct history_query *query;
	size_t items_seen, last_acls_seen; /* of the query's page */
	bool needs_recheck;
	uint64_t copies_work_bytes;
};

/* srv_history_access.c */
/* Whether the caller has the right on the path now, and had it with this ACL. For the current item of a page. */
bool viewer_may(const struct viewer *v, uint32_t right, struct rt_slice path, struct rt_vec acl);
/* An ACL as the caller gets it, in v->masked[slot] if it has to be copied. */
struct rt_vec viewer_acl(
	struct viewer *v, unsigned slot, struct rt_vec acl, uint8_t flags, bool is_admin);
/* Filters a status, as the next two functions filter pages. The path of a gap is cut at the first node that the caller
 * may have been unable to list. */
int32_t history_filter_status(struct srv *s, struct srv_conn *c, const struct state *view,
	const struct history_query *q, struct rt_buf *out);
/* Append to `out` as much of the recorder's response as the caller may see. They return a ZK_ code. */
int32_t viewer_filter_changes(struct viewer *v, const struct history_query *q, struct rt_buf *out);
int32_t viewer_filter_nodes(struct viewer *v, const struct history_query *q, struct rt_buf *out);

/* srv_history_live.c */
/* Fills q->live and q->live_end. False while an index of children is being built: try again in a later turn. */
bool history_add_live_nodes(struct srv *s, struct srv_conn *c, const struct state *view,
	const struct wire_history_nodes_request *request, struct history_query *q);

/* srv_history_parts.c: gives a recorded version the presence that a query with these flags is to see. Returns
 * the marks to add. */
uint8_t history_mark_keyspace(const struct state *view, uint8_t flags, struct rt_slice path,
	struct wire_history_version *v);

#endif
