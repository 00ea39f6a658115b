/* multiRead: getData and getChildren, each with its own outcome. Their watch flags count for
 * nothing, as in ZooKeeper.
 *
 * A few bytes of request can ask for any amount of work, and all of it is done under one hold of
 * the tree's lock. So a first pass only measures, and stops at a limit before anything is copied. */
#include "daemon/core/server/srv_copies.h"
#include "daemon/core/server/srv_int.h"

struct multi_read {
	struct srv *s;
	struct srv_conn *c;
	struct read_source *source;
	struct node_image room;
	struct acl_memo acls;
	struct copies copies; /* of the current pass */
	uint64_t children;
	int32_t xid;
	size_t reply_bytes;
	size_t lent_bytes; /* of those */
};

struct part {
	int32_t op;
	struct rt_slice path;
	const struct node_image *node;
	int32_t err;
	bool refused_by_acl;
};

static bool next_part(struct rt_reader *r, struct part *ret)
{
	return multi_read_next(r, &ret->op, &ret->path);
}

/* Sets the part's node and error, and returns what the roles say. Both passes come to the same result. */
static enum policy_verdict look_up(struct multi_read *m, struct part *part)
{
	uint32_t right = op_def(part->op)->right;
	struct access access = read_access(m->s, m->c, right, part->path);
	access.memo = &m->acls;
	part->node = read_next_node(m->source, part->path, &m->room);
	part->node = copies_guard(&m->copies, part->path, part->node, &m->room);
	part->node = read_masked(m->s, m->c, part->path, part->node, &m->room);
	part->refused_by_acl = access.roles != POLICY_REFUSED && part->node != NULL &&
			       !access_decide(&access, right, part->node->acl);
	part->err = access.roles == POLICY_REFUSED || part->refused_by_acl ? ZK_NO_AUTH
		    : part->node == NULL                                   ? ZK_NO_NODE
									   : ZK_OK;
	return access.roles;
}

/* Adds the part to m->reply_bytes, or returns the limit that it would exceed. */
static enum cost_limit measure(struct multi_read *m, struct part *part)
{
	enum policy_verdict verdict = look_up(m, part);
	/* Each refusal goes to the logs with the client's identities. */
	if (part->refused_by_acl || verdict != POLICY_ALLOWED)
		m->acls.checked_bytes += m->c->ids.len;
	if (m->acls.checked_bytes > WIRE_CHECKED_BYTES_MAX)
		return COST_CHECKED_BYTES;
	m->reply_bytes += WIRE_MULTI_HEADER_BYTES;
	if (part->err != ZK_OK) {
		m->reply_bytes += WIRE_ERROR_RESPONSE_BYTES;
	} else if (part->op == WIRE_OP_GET_DATA) {
		m->lent_bytes += reply_lent_bytes(m->c, m->xid, part->node->data);
		m->reply_bytes += rt_slice_size(part->node->data) + WIRE_STAT_BYTES;
	} else {
		m->children += part->node->stat.children;
		if (m->children > LIMIT_MULTI_READ_CHILDREN)
			return COST_LISTED_CHILDREN;
		m->reply_bytes +=
			4 + read_names_bytes(m->source->view, part->node, m->s->config.reply_bytes);
	}
	/* The HTTP API would refuse more, but only after it has been copied there. */
	size_t for_api = (size_t)WIRE_TXN_BYTES_MAX + m->s->config.frame_bytes;
	return m->c->for_caller && m->reply_bytes > for_api ? COST_TXN_BYTES : COST_WITHIN_LIMITS;
}

static void put_part(struct multi_read *m, struct part *part, struct rt_writer *w)
{
	(void)access_report(m->s, m->c, look_up(m, part), op_def(part->op)->right, part->path);
	if (part->refused_by_acl)
		conn_audit_denied(m->s, m->c, "acl", part->path, false);
	int32_t type = part->err == ZK_OK ? part->op : WIRE_OP_ERROR;
	wire_multi_header_encode(w, &(struct wire_multi_header){ .type = type, .err = part->err });
	if (type == WIRE_OP_ERROR)
		wire_error_response_encode(w, &(struct wire_error_response){ part->err });
	else if (type == WIRE_OP_GET_DATA)
		read_put_node(m->s, m->c, m->xid,
			(struct wire_get_data_response){
				part->node->data, read_stat(m->c, part->node) },
			w);
	else
		read_put_names(m->s, m->source->view, part->node, w);
}

static void answer(struct multi_read *m, struct rt_reader parts)
{
	struct part part;
	struct rt_writer w =
		reply_begin(m->s, m->c, m->xid, m->s->zxid, ZK_OK, m->reply_bytes - m->lent_bytes);
	if (w.full)
		return; /* the connection has been closed */
	m->source->next = 0;
	m->copies.work_bytes = 0;
	while (next_part(&parts, &part))
		put_part(m, &part, &w);
	wire_multi_header_encode(
		&w, &(struct wire_multi_header){ .type = -1, .done = true, .err = -1 });
	ASSERT(!w.full && w.p == w.end);
}

/* Unlike a listing, a multiRead can repeat a node, so the size of the tree does not bound it. */
static size_t longest_reply(const struct srv *s)
{
	uint64_t budget = s->given.memory.reply_bytes;
	return budget != 0 && budget < s->config.reply_bytes ? budget : s->config.reply_bytes;
}

void multi_read_serve(struct srv *s, struct srv_conn *c, const struct wire_request_header *h,
	const struct rt_reader *body, struct read_source *source)
{
	struct part part;
	struct rt_reader r = *body;
	while (next_part(&r, &part))
		s->turn_reads++;
	if (r.bad) {
		request_note_undecodable(s, c, h->op);
		reply_error(s, c, h->xid, h->op, ZK_MARSHALLING_ERROR);
		return;
	}
	struct multi_read m = { s, c, source, .copies = { s, c, source->view, 0 }, .xid = h->xid,
		.reply_bytes = WIRE_MULTI_HEADER_BYTES };
	enum cost_limit limit = COST_WITHIN_LIMITS;
	r = *body;
	while (limit == COST_WITHIN_LIMITS && m.reply_bytes <= longest_reply(s) &&
		next_part(&r, &part))
		limit = measure(&m, &part);
	s->turn_bytes += m.acls.checked_bytes + m.children * 4;
	if (limit != COST_WITHIN_LIMITS)
		reply_error(s, c, h->xid, h->op, request_refuse_costly(s, c, limit));
	else if (m.reply_bytes > longest_reply(s))
		reply_too_long(s, c, h, m.reply_bytes);
	else if (conn_admit_lending(s, c, m.reply_bytes - m.lent_bytes, m.lent_bytes))
		answer(&m, *body);
	acl_memo_clear(&m.acls);
}
