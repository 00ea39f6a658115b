/* A lane is one internal connection with its unanswered requests.
 *
 * P1  the shard answers a lane's requests in order, so a reply is for the first of `pending`
 * P2  a lane with pending requests is open, and in port.waiting
 * P3  a callback may free the lane, its login and its client: none is touched after one
 * P4  a lane with deferred requests is in port.deferring, and the poll timer runs
 * P5  a login lasts until its writes are answered, or the shard would stop counting them
 * P6  reads and renewals are nonblocking at first. One that needs a disk moves to a lane that waits for that disk */
#include "daemon/front/port/port_keys.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <openssl/crypto.h>

#include "common/accounts/credentials.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

#define POLL_MS 25
#define REQUEST_OVERHEAD_BYTES 128u                 /* here, in the channel and in the shard */
#define LANE_BYTES 1024u                            /* likewise, without its identities */
#define HEAD_BYTES (4u + WIRE_REQUEST_HEADER_BYTES) /* of a frame, before its record */
#define CLEANUPS_MAX 4096u

struct port {
	struct port_hub *hub;
	struct port_scale *scale;
	struct keys_space space;
	struct rt_list waiting; /* lanes */
	struct rt_list cleanups;
	size_t cleanup_count, client_count;
	struct rt_list deferring; /* lanes */
	struct event poll;
};

struct port_client {
	struct port *port;
	struct port_caller caller;
	struct rt_list logins; /* least recently used first */
	size_t login_count;
	struct rt_list lanes;
	size_t bytes;      /* of pending requests */
	size_t lane_bytes; /* of all lanes, open or not */
	bool paused;
	bool freed; /* by its owner; it goes with its last login */
	void (*on_answered)(void *arg);
	void *arg;
};

enum lane_kind {
	LANE_READS,
	LANE_STALE_READS,
	LANE_WRITES,
	LANE_RENEWALS,
	LANE_LEASE_READS, /* in a row they share one question to the leader, and hold up no other read */
	LANE_ARCHIVE_READS,
	LANE_WATCHES
};

struct lane {
	struct port_conn conn;
	enum lane_kind kind;
	struct port_login *login;
	struct rt_list in_client, waiting, deferring;
	struct rt_list pending, deferred;
	/* The last request in `pending` that the shard is to skip, or the list's head if there is none. */
	struct rt_list *withdrawn;
	int32_t last_xid;
	bool paused; /* by its watcher */
};

struct port_login {
	struct port_client *client;
	struct rt_list link;
	size_t users;
	struct lane lanes[LANE_WATCHES];
	struct credential_token token;
	struct rt_slice credential; /* null, or in `text` */
	uint8_t text[];
};

struct port_watcher {
	struct lane lane;
	const struct port_watcher_hooks *hooks;
	void *arg;
};

struct port_pending {
	struct rt_list link;
	struct port_request *request; /* NULL if nobody waits for the reply */
	size_t bytes;
	struct lane *lane; /* while it is in that one's `pending`; else NULL */
	int32_t xid;       /* 0 until it is sent */
	int32_t op;
	/* Shared with the shard from its sending until its reply. It is kept for a second attempt. */
	struct rt_blob *frame;
	int64_t defer_ms; /* that are left */
};

struct cleanup {
	struct port_request request;
	struct port_login *login;
	port_undo_fn *undo; /* may be NULL */
	struct rt_list link;
};

/* ---- Frames ---- */

/* The buffer begins with the head of a blob, and becomes one when it is sent. */
struct port_frame port_frame_new(size_t record_bytes)
{
	size_t len = sizeof(struct rt_blob) + HEAD_BYTES;
	ASSERT(record_bytes <= INT32_MAX);
	return (struct port_frame){ { .p = (uint8_t *)rt_blob_room(
					      HEAD_BYTES + (uint32_t)record_bytes),
		.len = len,
		.cap = len + record_bytes,
		.max = SIZE_MAX } };
}

struct port_frame port_frame_of(struct rt_slice record)
{
	struct port_frame frame = port_frame_new(record.len);
	rt_buf_slice(&frame.bytes, record);
	return frame;
}

size_t port_frame_bytes(const struct port_frame *frame)
{
	return frame->bytes.len - sizeof(struct rt_blob) - HEAD_BYTES;
}

static struct rt_blob *blob_of(struct port_frame frame)
{
	ASSERT(port_frame_bytes(&frame) <= KEYS_REQUEST_BYTES);
	struct rt_blob *blob = (void *)frame.bytes.p;
	blob->len = (uint32_t)(frame.bytes.len - sizeof *blob);
	rt_store32(blob->bytes, blob->len - 4);
	return blob;
}

/* The flags of the keys_space with which the frame's record begins. */
static uint8_t *flags_of(struct rt_blob *frame)
{
	struct rt_reader reader = rt_reader_of(frame->bytes + HEAD_BYTES, frame->len - HEAD_BYTES);
	struct keys_space space;
	PORT_DECODE(&reader, keys_space, &space);
	return &frame->bytes[HEAD_BYTES + keys_space_size(&space) - sizeof space.flags];
}

/* ---- Lanes ---- */

static size_t lane_bytes(const struct lane *lane)
{
	return LANE_BYTES + lane->login->credential.len +
	       lane->login->client->caller.identities.len;
}

static void lane_init(struct lane *lane, struct port_login *login, enum lane_kind kind)
{
	*lane = (struct lane){ .kind = kind, .login = login };
	rt_list_init(&lane->waiting);
	rt_list_init(&lane->deferring);
	rt_list_init(&lane->pending);
	rt_list_init(&lane->deferred);
	lane->withdrawn = &lane->pending;
	rt_list_append(&login->client->lanes, &lane->in_client);
	login->client->lane_bytes += lane_bytes(lane);
}

static bool lane_is_paused(const struct lane *lane)
{
	return lane->paused || (lane->login->client->paused && lane->kind != LANE_RENEWALS);
}

static void release_bytes(struct port_client *client, size_t bytes)
{
	client->bytes -= bytes;
	if (bytes > 0 && client->on_answered != NULL)
		client->on_answered(client->arg);
}

/* Closes the connection, and moves its requests to `ret_pending`. */
static void lane_close(struct lane *lane, struct rt_list *ret_pending)
{
	size_t bytes = 0;
	port_conn_close(&lane->conn);
	rt_list_remove(&lane->waiting);
	rt_list_init(ret_pending);
	rt_list_move(ret_pending, &lane->pending);
	lane->withdrawn = &lane->pending;
	rt_list_each (ret_pending, link, next) {
		struct port_pending *pending = rt_list_entry(link, struct port_pending, link);
		bytes += pending->bytes;
		pending->lane = NULL;
	}
	release_bytes(lane->login->client, bytes);
}

static void lane_done(struct lane *lane)
{
	struct rt_list dropped;
	rt_list_remove(&lane->deferring);
	rt_list_move(&lane->pending, &lane->deferred);
	lane_close(lane, &dropped);
	rt_list_each (&dropped, link, next) {
		struct port_pending *pending = rt_list_entry(link, struct port_pending, link);
		ASSERT(pending->request == NULL);
		rt_blob_unref(pending->frame);
		rt_free(pending);
	}
	rt_list_remove(&lane->in_client);
	lane->login->client->lane_bytes -= lane_bytes(lane);
}

/* Frees a request that is in no list any more, and gives its owner the reply. */
static void complete(struct port_pending *pending, struct port_reply *reply)
{
	struct port_request *request = pending->request;
	rt_blob_unref(pending->frame);
	rt_free(pending);
	if (request == NULL)
		return;
	request->pending = NULL;
	request->on_reply(request, reply);
}

static void collect(struct port_client *client);
static void lane_transmit(struct lane *lane, struct port_pending *pending);

/* Has the shard skip the cancelled requests at the front. Those behind a wanted one follow when that is answered. */
static void lane_withdraw(struct lane *lane)
{
	if (lane->kind == LANE_RENEWALS || lane->kind == LANE_WATCHES)
		return;
	int32_t xid = 0;
	for (struct rt_list *link = lane->withdrawn->next; link != &lane->pending;
		link = link->next) {
		const struct port_pending *pending = rt_list_entry(link, struct port_pending, link);
		if (pending->request != NULL)
			break;
		xid = pending->xid;
		lane->withdrawn = link;
	}
	if (xid != 0)
		port_conn_withdraw(&lane->conn, xid);
}

static void lane_lose(struct port_conn *conn, int32_t err)
{
	struct lane *lane = rt_list_entry(conn, struct lane, conn);
	struct rt_list failed;
	lane_close(lane, &failed);
	if (lane->kind == LANE_WATCHES) {
		struct port_watcher *watcher = rt_list_entry(lane, struct port_watcher, lane);
		watcher->hooks->on_lost(watcher->arg, err);
	} else if (lane->login->client->freed) {
		collect(lane->login->client);
	}
	rt_list_each (&failed, link, next) /* P3 */
		complete(rt_list_entry(link, struct port_pending, link),
			&(struct port_reply){ .err = err });
}

static void take_notice(
	struct port_conn *conn, const struct wire_reply_header *h, struct rt_reader body)
{
	struct lane *lane = rt_list_entry(conn, struct lane, conn);
	ASSERT(lane->kind == LANE_WATCHES);
	struct port_watcher *watcher = rt_list_entry(lane, struct port_watcher, lane);
	struct keys_header header;
	struct keys_notice notice;
	PORT_DECODE(&body, keys_header, &header);
	PORT_DECODE(&body, keys_notice, &notice);
	watcher->hooks->on_notice(watcher->arg, &header, &notice);
}

static bool means_unavailable(int32_t err)
{
	return err == ZK_NOT_READ_ONLY || err == ZK_SESSION_EXPIRED || err == ZK_SESSION_MOVED;
}

/* Resends the request and returns true if the status asks for a second attempt. */
static bool send_again(struct lane *lane, struct port_pending *pending, uint8_t status)
{
	if (status != KEYS_STATUS_NOT_SMALL && status != KEYS_STATUS_WOULD_BLOCK)
		return false;
	uint8_t *flags = flags_of(pending->frame);
	*flags &= (uint8_t)~(KEYS_SPACE_FLAG_SMALL | KEYS_SPACE_FLAG_NONBLOCKING);
	enum lane_kind kind = LANE_WRITES; /* P6 */
	if (pending->op == WIRE_OP_PANDO_KEYS_READ) {
		kind = LANE_ARCHIVE_READS;
		*flags |= KEYS_SPACE_FLAG_STALE; /* the first attempt has passed the barrier */
	}
	lane_transmit(&lane->login->lanes[kind], pending);
	return true;
}

static void take_reply(
	struct port_conn *conn, const struct wire_reply_header *h, struct rt_reader body)
{
	struct lane *lane = rt_list_entry(conn, struct lane, conn);
	int32_t err = h->err;
	ASSERT(!rt_list_empty(&lane->pending)); /* P1 */
	struct port_pending *pending = rt_list_entry(lane->pending.next, struct port_pending, link);
	if (lane->withdrawn == &pending->link)
		lane->withdrawn = &lane->pending;
	rt_list_remove(&pending->link);
	if (rt_list_empty(&lane->pending))
		rt_list_remove(&lane->waiting);
	lane_withdraw(lane);
	struct port_reply reply = { .err = means_unavailable(err) ? ZK_CONNECTION_LOSS : err,
		.zxid = h->zxid,
		.body = body };
	if (err == ZK_OK && pending->op >= WIRE_OP_PANDO_KEYS_READ &&
		pending->op <= WIRE_OP_PANDO_KEYS_OPEN)
		PORT_DECODE(&reply.body, keys_header, &reply.header);
	if (pending->request != NULL && send_again(lane, pending, reply.header.status))
		return;
	release_bytes(lane->login->client, pending->bytes);
	if (lane->login->client->freed)
		collect(lane->login->client);
	complete(pending, &reply);
}

static void take_token(
	struct port_conn *conn, const struct wire_reply_header *h, struct rt_reader body)
{
	struct port_login *login = rt_list_entry(conn, struct lane, conn)->login;
	struct wire_sasl_response reply;
	PORT_DECODE(&body, wire_sasl_response, &reply);
	ASSERT(reply.token.p != NULL && reply.token.len == sizeof login->token.text - 1);
	memcpy(login->token.text, reply.token.p, reply.token.len);
}

static void lane_open(struct lane *lane)
{
	static const struct port_conn_hooks hooks = { take_reply, take_notice, lane_lose,
		take_token };
	struct port_client *client = lane->login->client;
	port_conn_open(
		&lane->conn, client->port->hub, &client->caller, lane->login->credential, &hooks);
	if (lane_is_paused(lane))
		port_conn_pause(&lane->conn, true);
}

static void lane_transmit(struct lane *lane, struct port_pending *pending)
{
	struct port *port = lane->login->client->port;
	if (!port_conn_is_open(&lane->conn))
		lane_open(lane);
	if (rt_list_empty(&lane->pending))
		rt_list_append(&port->waiting, &lane->waiting); /* P2 */
	rt_list_append(&lane->pending, &pending->link);
	pending->lane = lane;
	pending->xid = lane->last_xid = lane->last_xid % INT32_MAX + 1;
	wire_request_header_store(pending->frame->bytes + 4,
		&(struct wire_request_header){ pending->xid, pending->op });
	port_conn_send_frame(&lane->conn, rt_blob_ref(pending->frame));
}

/* Whether the member can serve the request from what it has. */
static bool is_stale(int32_t op, struct rt_blob *frame)
{
	if (op != WIRE_OP_PANDO_KEYS_READ && op != WIRE_OP_PANDO_KEYS_LEASES &&
		op != WIRE_OP_PANDO_KEYS_WATCH)
		return op == WIRE_OP_PANDO_KEYS_UNWATCH || op == WIRE_OP_PANDO_KEYS_PROGRESS;
	return (*flags_of(frame) & KEYS_SPACE_FLAG_STALE) != 0;
}

static void lane_defer(struct lane *lane, struct port_pending *pending)
{
	struct port *port = lane->login->client->port;
	struct timeval every = http_timeval(POLL_MS);
	pending->defer_ms = pending->request->defer_ms;
	if (rt_list_empty(&port->deferring)) /* P4 */
		MUST(event_add(&port->poll, &every) == 0);
	if (rt_list_empty(&lane->deferred))
		rt_list_append(&port->deferring, &lane->deferring);
	rt_list_append(&lane->deferred, &pending->link);
}

static void lane_send(struct lane *lane, int32_t op, struct rt_blob *frame,
	struct port_request *request, port_reply_fn *on_reply)
{
	struct port_client *client = lane->login->client;
	struct port_pending *pending = rt_alloc(sizeof *pending);
	*pending = (struct port_pending){ .request = request,
		.bytes = frame->len + REQUEST_OVERHEAD_BYTES,
		.op = op,
		.frame = frame };
	if (op == WIRE_OP_PANDO_KEYS_WRITE || op == WIRE_OP_PANDO_KEYS_REVOKE)
		*flags_of(frame) |= KEYS_SPACE_FLAG_SMALL;
	client->bytes += pending->bytes;
	if (request != NULL) {
		ASSERT(request->pending == NULL);
		request->pending = pending;
		request->on_reply = on_reply;
	}
	if (request != NULL && request->defer_ms > 0 &&
		(!rt_list_empty(&lane->deferred) ||
			port_hub_defers(client->port->hub, is_stale(op, frame))))
		lane_defer(lane, pending);
	else
		lane_transmit(lane, pending);
}

/* Sends the deferred requests that may go, in order, and moves those that are cancelled or overdue to `failed`. */
static void lane_poll(struct lane *lane, bool defers, bool defers_stale, struct rt_list *failed)
{
	bool waits = false;
	rt_list_each (&lane->deferred, link, next) {
		struct port_pending *pending = rt_list_entry(link, struct port_pending, link);
		waits |= is_stale(pending->op, pending->frame) ? defers_stale : defers;
		pending->defer_ms -= POLL_MS;
		if (pending->request == NULL || (waits && pending->defer_ms <= 0)) {
			rt_list_remove(link);
			rt_list_append(failed, link);
			release_bytes(lane->login->client, pending->bytes);
		} else if (!waits) {
			rt_list_remove(link);
			lane_transmit(lane, pending);
		}
	}
	if (rt_list_empty(&lane->deferred))
		rt_list_remove(&lane->deferring);
}

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
	struct port *port = arg;
	bool defers = port_hub_defers(port->hub, false);
	bool defers_stale = port_hub_defers(port->hub, true);
	struct rt_list failed;
	rt_list_init(&failed);
	rt_list_each (&port->deferring, link, next)
		lane_poll(
			rt_list_entry(link, struct lane, deferring), defers, defers_stale, &failed);
	if (rt_list_empty(&port->deferring))
		event_del(&port->poll);
	rt_list_each (&failed, link, next) /* P3 */
		complete(rt_list_entry(link, struct port_pending, link),
			&(struct port_reply){ .err = ZK_CONNECTION_LOSS });
}

/* ---- Clients and logins ---- */

struct port_client *port_client_new(struct port *port, const struct http_caller *caller,
	void (*on_answered)(void *arg), void *arg)
{
	struct port_client *client = rt_alloc(sizeof *client);
	*client = (struct port_client){ .port = port, .on_answered = on_answered, .arg = arg };
	port_caller_init(&client->caller, caller);
	rt_list_init(&client->logins);
	rt_list_init(&client->lanes);
	port->client_count++;
	return client;
}

static void login_free(struct port_login *login)
{
	for (size_t i = 0; i < LANE_WATCHES; i++)
		lane_done(&login->lanes[i]);
	rt_list_remove(&login->link);
	login->client->login_count--;
	explicit_bzero(&login->token, sizeof login->token);
	explicit_bzero(login->text, login->credential.len);
	rt_free(login);
}

static bool is_unused(const struct port_login *login)
{
	return login->users == 0 && rt_list_empty(&login->lanes[LANE_WRITES].pending); /* P5 */
}

/* For a client that its owner has freed, frees whatever is no longer in use. */
static void collect(struct port_client *client)
{
	rt_list_each (&client->logins, link, next) {
		struct port_login *login = rt_list_entry(link, struct port_login, link);
		if (is_unused(login))
			login_free(login);
	}
	if (client->login_count > 0)
		return;
	client->port->client_count--;
	port_caller_done(&client->caller);
	rt_free(client);
}

void port_client_use_certificate(struct port_client *client)
{
	client->caller.peer.logs_in_by_certificate = true;
}

bool port_client_has_certificate(const struct port_client *client)
{
	return client->caller.identities.len > 0;
}

void port_client_free(struct port_client *client)
{
	if (client == NULL)
		return;
	port_client_pause(client, false);
	client->freed = true;
	client->on_answered = NULL;
	collect(client);
}

const char *port_client_name(const struct port_client *client) { return client->caller.peer.name; }

size_t port_client_bytes(const struct port_client *client) { return client->bytes; }

size_t port_client_weight(const struct port_client *client)
{
	return client->bytes + client->lane_bytes;
}

void port_client_pause(struct port_client *client, bool paused)
{
	if (client->paused == paused)
		return;
	client->paused = paused;
	rt_list_each (&client->lanes, link, next) {
		struct lane *lane = rt_list_entry(link, struct lane, in_client);
		port_conn_pause(&lane->conn, lane_is_paused(lane));
	}
}

/* Compares in constant time, since a proxy may bring several users' credentials on one connection. */
static bool has_credential(const struct port_login *login, struct rt_slice credential)
{
	if (login->credential.p == NULL || credential.p == NULL)
		return login->credential.p == credential.p;
	return login->credential.len == credential.len &&
	       CRYPTO_memcmp(login->text, credential.p, credential.len) == 0;
}

static struct port_login *login_new(struct port_client *client, struct rt_slice credential)
{
	struct port_login *login = rt_calloc(1, sizeof *login + credential.len);
	login->client = client;
	if (credential.p != NULL)
		login->credential = rt_slice_of(
			memcpy(login->text, credential.p, credential.len), credential.len);
	for (size_t i = 0; i < LANE_WATCHES; i++)
		lane_init(&login->lanes[i], login, (enum lane_kind)i);
	rt_list_init(&login->link);
	client->login_count++;
	return login;
}

struct port_login *port_login_get(struct port_client *client, struct rt_slice credential)
{
	struct port_login *found = NULL, *unused = NULL;
	for (struct rt_list *link = client->logins.prev; link != &client->logins && found == NULL;
		link = link->prev) {
		struct port_login *login = rt_list_entry(link, struct port_login, link);
		if (has_credential(login, credential))
			found = login;
		else if (is_unused(login))
			unused = login;
	}
	if (found == NULL && client->login_count == PORT_LOGINS_MAX) {
		if (unused == NULL)
			return NULL;
		login_free(unused);
	}
	if (found == NULL)
		found = login_new(client, credential);
	rt_list_remove(&found->link);
	rt_list_append(&client->logins, &found->link);
	found->users++;
	return found;
}

const char *port_login_token(const struct port_login *login) { return login->token.text; }

void port_login_put(struct port_login *login)
{
	if (login != NULL && --login->users == 0 && login->client->freed)
		collect(login->client);
}

/* ---- Requests ---- */

void port_send(struct port_login *login, int32_t op, struct rt_slice body,
	struct port_request *request, port_reply_fn *on_reply)
{
	port_send_frame(login, op, port_frame_of(body), request, on_reply);
}

void port_send_frame(struct port_login *login, int32_t op, struct port_frame frame,
	struct port_request *request, port_reply_fn *on_reply)
{
	struct rt_blob *blob = blob_of(frame);
	bool reads = op == WIRE_OP_PANDO_KEYS_READ || op == WIRE_OP_PANDO_KEYS_LEASES;
	bool renews = op == WIRE_OP_PANDO_KEYS_RENEW;
	if (reads || renews)
		*flags_of(blob) |= KEYS_SPACE_FLAG_NONBLOCKING; /* P6 */
	enum lane_kind kind = renews ? LANE_RENEWALS : LANE_WRITES;
	if (reads || op == WIRE_OP_SYNC || op == WIRE_OP_WHO_AM_I)
		kind = is_stale(op, blob) ? LANE_STALE_READS : LANE_READS;
	if (kind == LANE_READS && op == WIRE_OP_PANDO_KEYS_LEASES)
		kind = LANE_LEASE_READS;
	lane_send(&login->lanes[kind], op, blob, request, on_reply);
}

void port_cancel(struct port_request *request)
{
	struct port_pending *pending = request->pending;
	if (pending == NULL)
		return;
	pending->request = NULL;
	request->pending = NULL;
	if (pending->lane != NULL)
		lane_withdraw(pending->lane);
}

static void cleanup_free(struct cleanup *cleanup)
{
	port_cancel(&cleanup->request);
	rt_list_remove(&cleanup->link);
	cleanup->login->client->port->cleanup_count--;
	port_login_put(cleanup->login);
	rt_free(cleanup);
}

static void on_cleaned_up(struct port_request *request, struct port_reply *reply)
{
	struct cleanup *cleanup = rt_list_entry(request, struct cleanup, request);
	if (cleanup->undo != NULL && port_reply_is_ok(reply))
		cleanup->undo(cleanup->login, cleanup->login->client->port->space, reply);
	cleanup_free(cleanup);
}

/* NULL if too many cleanups are unanswered. */
static struct cleanup *cleanup_new(struct port_login *login)
{
	struct port *port = login->client->port;
	if (port->cleanup_count == CLEANUPS_MAX)
		return NULL;
	struct cleanup *cleanup = rt_calloc(1, sizeof *cleanup);
	cleanup->login = login;
	login->users++;
	port->cleanup_count++;
	rt_list_append(&port->cleanups, &cleanup->link);
	return cleanup;
}

void port_send_cleanup(struct port_login *login, int32_t op, struct rt_slice body)
{
	struct cleanup *cleanup = cleanup_new(login);
	if (cleanup == NULL)
		return;
	cleanup->request.defer_ms = PORT_PATIENCE_MS;
	port_send(login, op, body, &cleanup->request, on_cleaned_up);
}

bool port_has_cleanups(const struct port *port) { return port->cleanup_count > 0; }

void port_abandon(struct port_login *login, struct port_request *request, port_undo_fn *undo)
{
	struct port_pending *pending = request->pending;
	ASSERT(pending != NULL);
	struct cleanup *cleanup = pending->xid != 0 ? cleanup_new(login) : NULL;
	if (cleanup == NULL) {
		port_cancel(request);
		return;
	}
	request->pending = NULL;
	cleanup->undo = undo;
	cleanup->request = (struct port_request){ .pending = pending, .on_reply = on_cleaned_up };
	pending->request = &cleanup->request;
}

/* ---- Watches ---- */

struct port_watcher *port_watcher_new(
	struct port_login *login, const struct port_watcher_hooks *hooks, void *arg)
{
	struct port_watcher *watcher = rt_alloc(sizeof *watcher);
	lane_init(&watcher->lane, login, LANE_WATCHES);
	watcher->hooks = hooks;
	watcher->arg = arg;
	return watcher;
}

void port_watcher_free(struct port_watcher *watcher)
{
	if (watcher != NULL)
		lane_done(&watcher->lane);
	rt_free(watcher);
}

void port_watcher_send(struct port_watcher *watcher, int32_t op, struct rt_slice body,
	struct port_request *request, port_reply_fn *on_reply)
{
	lane_send(&watcher->lane, op, blob_of(port_frame_of(body)), request, on_reply);
}

void port_watcher_read(struct port_watcher *watcher, struct port_frame frame,
	struct port_request *request, port_reply_fn *on_reply)
{
	lane_send(&watcher->lane, WIRE_OP_PANDO_KEYS_READ, blob_of(frame), request, on_reply);
}

void port_watcher_pause(struct port_watcher *watcher, bool paused)
{
	watcher->lane.paused = paused;
	port_conn_pause(&watcher->lane.conn, lane_is_paused(&watcher->lane));
}

/* ---- The port ---- */

struct port *port_new(struct port_hub *hub, struct keys_space space)
{
	struct port *port = rt_calloc(1, sizeof *port);
	port->hub = hub;
	port->scale = port_scale_new(port_hub_base(hub));
	port->space = space;
	rt_list_init(&port->waiting);
	rt_list_init(&port->cleanups);
	rt_list_init(&port->deferring);
	MUST(event_assign(&port->poll, port_hub_base(hub), -1, EV_PERSIST, on_poll, port) == 0);
	return port;
}

void port_free(struct port *port)
{
	if (port == NULL)
		return;
	rt_list_each (&port->cleanups, link, next)
		cleanup_free(rt_list_entry(link, struct cleanup, link));
	while (!rt_list_empty(&port->waiting)) /* P5 */
		lane_lose(&rt_list_entry(port->waiting.next, struct lane, waiting)->conn,
			ZK_CONNECTION_LOSS);
	ASSERT(port->client_count == 0);
	event_del(&port->poll);
	port_scale_free(port->scale);
	rt_free(port);
}

struct keys_space port_space(const struct port *port, bool stale)
{
	struct keys_space space = port->space;
	if (stale)
		space.flags |= KEYS_SPACE_FLAG_STALE;
	return space;
}

struct port_scale *port_scale_of(const struct port *port)
{
	return port != NULL ? port->scale : NULL;
}

struct rt_list *port_loans(const struct port *port) { return port_hub_loans(port->hub); }
