/* Answers: from a frame to a struct pando_reply. Nothing is copied: strings stay where they were received,
 * and get a zero behind them, in the place of a byte that has been decoded already. So the bytes are read
 * once, from front to back (end_text). */
#include <string.h>

#include "libclient/core/cl_int.h"

enum { SCRATCH_BYTES_KEPT = 1 << 20 };

struct body {
	const struct cl *cl;
	uint8_t *bytes;
	struct rt_reader r;
	uint8_t *end;     /* of the last text: gets its zero when what is behind it has been read */
	uint8_t *scratch; /* places for lists */
	bool absolute;
};

/* s stands in the body: a zero byte goes behind it, as soon as that can be. */
static char *end_text(struct body *b, struct rt_slice s)
{
	static char none[1];
	if (s.p == NULL)
		return none;
	if (b->end != NULL)
		*b->end = 0;
	uint8_t *p = b->bytes + (s.p - b->bytes);
	b->end = p + s.len;
	return (char *)p;
}

/* A path without the chroot; NULL when it is not below it. */
static char *end_path(struct body *b, struct rt_slice s)
{
	const struct cl_config *c = &b->cl->config;
	uint32_t cut = b->absolute ? 0 : c->chroot_len;
	if (s.p == NULL || s.len < cut || memcmp(s.p, c->chroot, cut) != 0)
		return NULL;
	static char root[] = "/";
	char *p = end_text(b, s);
	return s.len == cut && cut != 0 ? root : p + cut;
}

/* Lists take at most three times their bytes on the wire as places (an identity: 8 bytes there, 24 here), and
 * their ends. */
static bool scratch_room(struct cl *cl, size_t body_len, size_t lists)
{
	size_t need = body_len * 3 + (lists + 1) * sizeof(struct pando_acl);
	if (need <= cl->scratch_cap)
		return true;
	void *p = cl_alloc(need);
	if (p == NULL)
		return false;
	cl_release(cl->scratch);
	cl->scratch = p;
	cl->scratch_cap = need;
	return true;
}

void reply_stat(const struct cl *cl, const struct wire_stat *s, struct pando_stat *ret)
{
	*ret = (struct pando_stat){ s->czxid, s->mzxid, s->ctime, s->mtime, s->version, s->cversion,
		s->aversion, s->ephemeral_owner, s->data_length, s->num_children, s->pzxid, false,
		0 };
	uint64_t owner = (uint64_t)s->ephemeral_owner;
	if (!cl->extended || owner < WIRE_OWNER_CONTAINER)
		return;
	ret->ephemeral_owner = 0;
	ret->container = owner == WIRE_OWNER_CONTAINER;
	ret->ttl_ms = owner >= WIRE_OWNER_TTL ? (int64_t)(owner - WIRE_OWNER_TTL) : 0;
}

static bool get_names(struct body *b, struct rt_vec v, bool paths, struct pando_reply *reply)
{
	char **names = (char **)(void *)b->scratch;
	struct rt_reader r = rt_reader_of_vec(v);
	int32_t n = 0;
	for (; n < v.count; n++) {
		struct rt_slice s = rt_get_slice(&r);
		names[n] = s.p == NULL ? NULL : paths ? end_path(b, s) : end_text(b, s);
		if (names[n] == NULL)
			return false;
	}
	names[n] = NULL;
	b->scratch += ((size_t)n + 1) * sizeof *names;
	reply->names = (const char *const *)names;
	reply->names_count = (size_t)n;
	return true;
}

static struct pando_acl *acl_next(struct body *b)
{
	struct pando_acl *a = (struct pando_acl *)(void *)b->scratch;
	b->scratch += sizeof *a;
	return a;
}

static void get_acl(struct body *b, struct rt_vec v, struct pando_reply *reply)
{
	struct rt_reader r = rt_reader_of_vec(v);
	reply->acl = (struct pando_acl *)(void *)b->scratch;
	for (int32_t i = 0; i < v.count; i++) {
		struct wire_acl e;
		(void)wire_acl_decode(&r, &e);
		const char *scheme = end_text(b, e.id.scheme);
		*acl_next(b) = (struct pando_acl){ e.perms, scheme, end_text(b, e.id.id) };
		reply->acl_count++;
	}
	*acl_next(b) = (struct pando_acl){ 0, NULL, NULL };
}

static void get_identities(struct body *b, struct rt_vec v, struct pando_reply *reply)
{
	struct rt_reader r = rt_reader_of_vec(v);
	reply->acl = (struct pando_acl *)(void *)b->scratch;
	for (int32_t i = 0; i < v.count; i++) {
		struct wire_client_info e;
		(void)wire_client_info_decode(&r, &e);
		const char *scheme = end_text(b, e.auth_scheme);
		*acl_next(b) = (struct pando_acl){ 0, scheme, end_text(b, e.user) };
		reply->acl_count++;
	}
	*acl_next(b) = (struct pando_acl){ 0, NULL, NULL };
}

static bool get_created(
	struct body *b, bool with_stat, struct pando_stat *stat, struct pando_reply *reply)
{
	struct wire_create2_response a = { 0 };
	if (with_stat) {
		if (wire_create2_response_decode(&b->r, &a) != 0)
			return false;
		reply_stat(b->cl, &a.stat, stat);
		reply->stat = stat;
	} else {
		a.path = rt_get_slice(&b->r);
	}
	reply->path = b->r.bad ? NULL : end_path(b, a.path);
	return reply->path != NULL;
}

static bool get_data(struct body *b, struct pando_stat *stat, struct pando_reply *reply)
{
	struct wire_get_data_response a = { 0 };
	if (wire_get_data_response_decode(&b->r, &a) != 0)
		return false;
	reply_stat(b->cl, &a.stat, stat);
	reply->stat = stat;
	reply->data_len = a.data.len;
	reply->data = a.data.p != NULL ? end_text(b, a.data) : NULL;
	return true;
}

/* What an operation answers when all is well. */
static bool get_answer(
	struct body *b, int32_t op, struct pando_stat *stat, struct pando_reply *reply)
{
	struct wire_get_children2_response children;
	struct wire_get_acl_response acl;
	struct wire_stat s;
	switch (op) {
	case WIRE_OP_CREATE:
	case WIRE_OP_SYNC:
		return get_created(b, false, stat, reply);
	case WIRE_OP_CREATE2:
	case WIRE_OP_CREATE_CONTAINER:
	case WIRE_OP_CREATE_TTL:
		return get_created(b, true, stat, reply);
	case WIRE_OP_EXISTS:
	case WIRE_OP_SET_DATA:
	case WIRE_OP_SET_ACL:
	case WIRE_OP_PANDO_RAISE:
	case WIRE_OP_PANDO_HISTORY_PURGE:
		if (wire_stat_decode(&b->r, &s) != 0)
			return false;
		break;
	case WIRE_OP_GET_DATA:
	case WIRE_OP_RECONFIG:
		return get_data(b, stat, reply);
	case WIRE_OP_GET_CHILDREN2:
		if (wire_get_children2_response_decode(&b->r, &children) != 0 ||
			!get_names(b, children.children, false, reply))
			return false;
		s = children.stat;
		break;
	case WIRE_OP_GET_ACL:
		if (wire_get_acl_response_decode(&b->r, &acl) != 0)
			return false;
		get_acl(b, acl.acl, reply);
		s = acl.stat;
		break;
	default: /* delete, check, auth, closeSession, addWatch and what has an answer of its own */
		return true;
	}
	reply_stat(b->cl, &s, stat);
	reply->stat = stat;
	return true;
}

/* Answers that are no part of a multi. */
static bool get_single(
	struct body *b, int32_t op, struct pando_stat *stat, struct pando_reply *reply)
{
	struct wire_get_ephemerals_response names;
	struct wire_get_all_children_number_response number;
	struct wire_who_am_i_response who;
	struct wire_backup_response backup;
	struct wire_terminate_response terminated;
	switch (op) {
	case WIRE_OP_GET_EPHEMERALS:
		return wire_get_ephemerals_response_decode(&b->r, &names) == 0 &&
		       get_names(b, names.ephemerals, true, reply);
	case WIRE_OP_GET_ALL_CHILDREN_NUMBER:
		if (wire_get_all_children_number_response_decode(&b->r, &number) != 0)
			return false;
		reply->number = number.total_number;
		return true;
	case WIRE_OP_WHO_AM_I:
		if (wire_who_am_i_response_decode(&b->r, &who) != 0)
			return false;
		get_identities(b, who.client_info, reply);
		return true;
	case WIRE_OP_PANDO_BACKUP:
		if (wire_backup_response_decode(&b->r, &backup) != 0)
			return false;
		reply->data_len = backup.part.len;
		reply->data = end_text(b, backup.part);
		return true;
	case WIRE_OP_PANDO_TERMINATE_SESSION:
		if (wire_terminate_response_decode(&b->r, &terminated) != 0)
			return false;
		reply->number = terminated.timeout_ms;
		return true;
	case WIRE_OP_PANDO_KEYS_OPEN:
	case WIRE_OP_PANDO_KEYS_READ:
		return keys_reply(&b->r, op, reply);
	case WIRE_OP_PANDO_HISTORY_STATUS:
	case WIRE_OP_PANDO_HISTORY_CHANGES:
	case WIRE_OP_PANDO_HISTORY_NODES: /* for cl_history_decode */
		reply->number = op;
		reply->data_len = rt_left(&b->r);
		reply->data = end_text(b, rt_slice_of(b->r.p, reply->data_len));
		return true;
	default:
		return get_answer(b, op, stat, reply);
	}
}

/* One operation's outcome. What it is must be what was asked for: the places are made for that. */
static bool get_part(struct body *b, struct cl_part *part, struct pando_reply *reply)
{
	struct wire_multi_header h;
	if (wire_multi_header_decode(&b->r, &h) != 0 || h.done)
		return false;
	if (h.type == WIRE_OP_ERROR) {
		reply->result = rt_get_i32(&b->r);
		return !b->r.bad;
	}
	switch (part->op) {
	case WIRE_OP_CREATE:
	case WIRE_OP_CREATE_CONTAINER:
	case WIRE_OP_CREATE_TTL:
	case WIRE_OP_PANDO_CREATE_PARENTS:
		/* servers differ in which of the creates they call it */
		if (h.type != WIRE_OP_CREATE && h.type != WIRE_OP_CREATE2 && h.type != part->op)
			return false;
		return get_created(b, h.type != WIRE_OP_CREATE, &part->stat, reply);
	case WIRE_OP_GET_CHILDREN: {
		struct wire_get_children_response a;
		return h.type == part->op && wire_get_children_response_decode(&b->r, &a) == 0 &&
		       get_names(b, a.children, false, reply);
	}
	default:
		return h.type == part->op && get_answer(b, part->op, &part->stat, reply);
	}
}

/* The start of a conditional multi's answer: which of the parts follow. */
static bool get_branch(struct body *b, const struct cl_parts *parts, struct pando_reply *reply,
	uint32_t *ret_first, uint32_t *ret_count)
{
	struct wire_multi_header h;
	struct wire_if_response choice;
	if (wire_multi_header_decode(&b->r, &h) != 0 || h.done || h.type != WIRE_OP_PANDO_IF ||
		wire_if_response_decode(&b->r, &choice) != 0 || choice.first_false < -1)
		return false;
	reply->result = choice.err;
	reply->number = (int64_t)choice.first_false + 1;
	*ret_first = reply->number == 0 ? 0 : parts->then_count;
	*ret_count = reply->number == 0 ? parts->then_count : parts->count - parts->then_count;
	/* After a comparison that was refused, neither branch ran. */
	struct rt_reader ahead = b->r;
	if (choice.err != 0 && wire_multi_header_decode(&ahead, &h) == 0 && h.done)
		*ret_count = 0;
	return true;
}

static bool get_parts(struct body *b, struct cl_parts *parts, struct pando_reply *reply)
{
	uint32_t first = 0, count = parts->count, given = 0;
	if (parts->conditional && !get_branch(b, parts, reply, &first, &count))
		return false;
	for (uint32_t i = 0; i < count; i++) {
		struct pando_reply *one = &parts->reply[given];
		*one = (struct pando_reply){ .zxid = reply->zxid };
		if (!get_part(b, &parts->part[first + i], one))
			return false;
		if (parts->part[first + i].is_fence && one->result == PANDO_NO_NODE)
			reply->result = one->result = PANDO_NOT_HELD;
		if (reply->result == 0 && !parts->reads && !parts->conditional)
			reply->result = one->result;
		/* To the caller, a write and what completes it are one operation. */
		int32_t op = parts->part[first + i].op;
		if (given == 0 || (op != WIRE_OP_PANDO_KEYS_ATTRIBUTES && op != WIRE_OP_PANDO_AMEND))
			given++;
		else if (one[-1].result == PANDO_OK)
			one[-1].result = one->result;
	}
	struct wire_multi_header h;
	if (wire_multi_header_decode(&b->r, &h) != 0 || !h.done)
		return false;
	if (parts->single) {
		*reply = parts->reply[0];
		return true;
	}
	reply->parts = parts->reply;
	reply->parts_count = given;
	return true;
}

static bool has_lists(int32_t op)
{
	return op == WIRE_OP_GET_CHILDREN2 || op == WIRE_OP_GET_ACL ||
	       op == WIRE_OP_GET_EPHEMERALS || op == WIRE_OP_WHO_AM_I || op == WIRE_OP_MULTI_READ;
}

void reply_tell(struct cl *cl, struct cl_request *r, const struct wire_reply_header *h,
	uint8_t *bytes, size_t len)
{
	struct pando_stat stat;
	struct pando_reply reply = { .result = h->err, .zxid = h->zxid };
	struct body b = { .cl = cl,
		.bytes = bytes,
		.r = rt_reader_of(bytes, len),
		.absolute = r->flags & REQUEST_ABSOLUTE };
	int bad = 0;
	uint8_t behind = bytes[len];
	if (r->flags & REQUEST_OVERTAKEN) {
		bad = PANDO_CONNECTION_LOST;
	} else if (h->err != 0) {
		/* No body. A server cannot decode a multi with operations that it does not know. */
		if (h->err == PANDO_MARSHALLING_ERROR && r->parts != NULL && r->parts->txn)
			reply.result = PANDO_UNIMPLEMENTED;
	} else if ((has_lists(r->op) || (r->parts != NULL && r->parts->lists)) &&
		   !scratch_room(cl, len, r->parts != NULL ? r->parts->count : 1)) {
		bad = PANDO_NO_MEMORY;
	} else {
		b.scratch = cl->scratch;
		if (!(r->parts != NULL ? get_parts(&b, r->parts, &reply)
				       : get_single(&b, r->op, &stat, &reply)))
			bad = PANDO_BAD_ANSWER;
	}
	if (bad != 0) {
		/* a write was applied or refused, and this does not say which */
		bool write = r->flags & REQUEST_WRITE;
		reply = (struct pando_reply){ .result = write ? PANDO_UNKNOWN : bad,
			.cause = write ? bad : 0 };
	} else if (b.end != NULL) {
		*b.end = 0;
	}
	request_reply(cl, r, &reply);
	bytes[len] = behind;
	if (cl->scratch_cap > SCRATCH_BYTES_KEPT) {
		cl_release(cl->scratch);
		cl->scratch = NULL;
		cl->scratch_cap = 0;
	}
}

/* The request that a reply belongs to; NULL for one that nothing waits for. */
static struct cl_request *find(struct cl *cl, int32_t xid)
{
	struct rt_list *list = xid == WIRE_XID_AUTH          ? &cl->sent_auth
			       : xid == WIRE_XID_SET_WATCHES ? &cl->sent_watch
							     : &cl->sent;
	if (rt_list_empty(list))
		return NULL;
	struct cl_request *r = rt_list_entry(list->next, struct cl_request, in);
	return r->xid == xid ? r : NULL;
}

/* False when an answer is missing: pandod answers a ping behind all that came before it. */
static bool take_pong(struct cl *cl)
{
	if (lease_needs_syncs(cl))
		return true; /* nobody asked */
	if (cl->extended && !rt_list_empty(&cl->sent) && cl->ping_ms != 0 &&
		rt_list_entry(cl->sent.next, struct cl_request, in)->end_at <= cl->ping_at)
		return false;
	if (cl->ping_ms != 0)
		lease_ping_answered(cl);
	cl->ping_ms = 0;
	cl->failures = cl->sessions_ended = 0;
	return true;
}

/* Refused, to be sent again: with all numbered writes behind it, which are refused as well. */
static void take_later(struct cl *cl, struct cl_request *r)
{
	cl->numbered--;
	if (r->flags & REQUEST_ANSWERED) {
		request_drop(cl, r); /* its time is over: not applied, nor shall it be */
		return;
	}
	r->flags &= (uint16_t)~REQUEST_FLYING;
	rt_list_remove(&r->in);
	rt_list_append(&cl->later, &r->in);
}

/* What any answer says, whatever it is about; r was sent when it was, or later. */
static void note_answer(
	struct cl *cl, const struct cl_request *r, const struct wire_reply_header *h)
{
	if (h->zxid > cl->last_zxid)
		cl->last_zxid = h->zxid;
	if (h->zxid > cl->reply_zxid)
		cl->reply_zxid = h->zxid;
	if (h->err != PANDO_SESSION_EXPIRED && h->err != PANDO_SESSION_MOVED)
		lease_extend(cl, r->sent_ms);
	cl->failures = 0;
	if (r->op != WIRE_OP_AUTH)
		cl->sessions_ended = 0;
}

/* The answer to a sync that stands in front of a read: that one, and those behind it, come to nothing if it failed. */
static bool take_sync(struct cl *cl, const struct wire_reply_header *h)
{
	struct cl_request *r = rt_list_entry(cl->sent.next, struct cl_request, in);
	if (rt_list_empty(&cl->sent) || r->sync_xid == 0 || r->sync_xid != h->xid)
		return false;
	r->sync_xid = 0;
	cl->sync_err = h->err;
	note_answer(cl, r, h);
	return true;
}

/* A ZooKeeper does not know the operation: it has no zxid for the answer, and closes the connection behind it. */
static bool sends_away(const struct cl *cl, const struct wire_reply_header *h)
{
	return !cl->extended && h->err == PANDO_UNIMPLEMENTED && h->zxid == -1;
}

/* Whose answer it is, or NULL when nobody waits for it. */
static struct cl_request *answered(struct cl *cl, const struct wire_reply_header *h)
{
	struct cl_request *r = find(cl, h->xid);
	/* only that answer overtakes the one of the sync in front */
	if (r == NULL || (r->sync_xid != 0 && !sends_away(cl, h)))
		return NULL;
	note_answer(cl, r, h);
	if (h->xid > 0) /* logins and watches precede a slow request on every connection */
		lease_note_latency(cl, r->sent_ms);
	if (newer_op(r->op) != 0) {
		cl->ops_known |= newer_op(r->op);
		cl->trying = false;
	}
	if (r->number != 0 && h->err != ZK_LATER) {
		cl->numbered--;
		/* this refusal comes before the log, so the number is not used up */
		if (h->err != PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH)
			cl->answered_number = r->number;
	}
	return r;
}

bool reply_lost(struct cl *cl, const struct wire_reply_header *h, int why)
{
	struct cl_request *r = answered(cl, h);
	if (r == NULL || r->op == WIRE_OP_PANDO_RESULTS)
		return false;
	request_fail(cl, r, why);
	return true;
}

bool reply_take(struct cl *cl, uint8_t *frame, size_t len)
{
	struct rt_reader reader = rt_reader_of(frame, len);
	struct wire_reply_header h;
	if (wire_reply_header_decode(&reader, &h) != 0)
		return false;
	if (h.xid == WIRE_XID_NOTIFICATION) {
		watch_event(cl, &h, &reader);
		return !reader.bad;
	}
	cl->heard_ms = cl->now_ms;
	if (h.xid == WIRE_XID_PING)
		return take_pong(cl);
	if (h.xid == WIRE_XID_COMMAND)
		return command_answered(cl, h.err, &reader);
	if (h.xid != 0 && h.xid == cl->lease.sync_xid) {
		lease_sync_answered(cl, h.err);
		if (cl->ready)
			cl->failures = cl->sessions_ended = 0;
		else if (!cl->over)
			session_ready(cl);
		return true;
	}
	if (take_sync(cl, &h))
		return true;
	struct cl_request *r = answered(cl, &h);
	if (r == NULL)
		return false;
	bool away = sends_away(cl, &h);
	if (r->flags & REQUEST_AFTER_SYNC && cl->sync_err != 0 && !away)
		h.err = cl->sync_err;
	uint8_t *body = frame + WIRE_REPLY_HEADER_BYTES;
	size_t body_len = len - WIRE_REPLY_HEADER_BYTES;
	int32_t op = r->op;
	if (h.err == ZK_LATER && r->number != 0) {
		take_later(cl, r);
	} else if (op == WIRE_OP_PANDO_RESULTS) {
		request_drop(cl, r);
		session_results(cl, &h, body, body_len);
	} else if (h.xid == WIRE_XID_SET_WATCHES) {
		request_drop(cl, r);
		session_watches(cl, h.err);
	} else if (r->page_len != 0 && h.err == 0) {
		page_reply(cl, r, h.zxid, body, body_len);
	} else {
		bool is_revoked = r->flags & REQUEST_ACCEPTED && h.err == PANDO_AUTH_FAILED;
		reply_tell(cl, r, &h, body, body_len);
		if (is_revoked && !cl->over)
			login_revoked(cl);
		if (op == WIRE_OP_CLOSE_SESSION && !cl->over)
			session_closed(cl, PANDO_CLOSED);
	}
	if (away && !cl->over)
		session_sent_away(cl, op);
	return true;
}
