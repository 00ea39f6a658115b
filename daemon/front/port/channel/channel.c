/* Both ends of the channel, and the two buffers between them. */
#include "daemon/front/port/channel/channel.h"

#include <errno.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "daemon/core/state/keys/key_loan.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_set.h"

#define UNDELIVERED_BYTES (4u << 20) /* of all channels */
#define KEPT_BYTES (256u << 10)      /* a larger buffer is freed when it is empty */

/* LOAN says that the next of the loans that travel beside the batch belongs to the next frame.
 * REFUSE is the shard's CLOSE of a connection that has written nothing. */
enum message_kind {
	OPEN,
	FRAME,
	BYTES,
	LOAN,
	PAUSE,
	RESUME,
	WITHDRAW,
	CALLER_BYTES,
	CLOSE,
	REFUSE
};

/* In a batch, each message is followed by its bytes. */
struct message {
	uint64_t conn;
	uint32_t kind;
	uint32_t bytes;
};

/* The shard's end of a connection. */
struct link {
	uint64_t number;
	struct srv_conn *conn;
	struct rt_list pending; /* in channel.pending while its output may have to be handed over */
	bool paused;
};

struct channel {
	int fd;
	void (*wake)(void *arg);
	void *wake_arg;
	uint64_t max_undelivered; /* above it, the shard hands over no more */

	pthread_mutex_t mutex; /* guards the next seven */
	struct rt_buf to_shard, to_client;
	struct rt_list loans; /* of to_client */
	uint64_t undelivered; /* its bytes, and those that copies of the loans would take */
	uint64_t charged;     /* to the pool, for what the client will make of them */
	bool shard_waits;     /* for space in to_client */
	bool client_left;

	/* Only the client's thread uses these. */
	uint64_t last_number;
	struct rt_buf outbox, delivering;
	struct rt_list frame_loans;
	bool has_written;

	/* Only the shard's thread uses these. */
	struct srv *shard;
	struct rt_set links;
	struct rt_list pending;
	struct rt_buf receiving, replies;
	struct rt_list reply_loans;
	uint64_t lent_bytes;   /* of those */
	uint32_t quiet_slices; /* of watchers, since the client last sent anything */
};

int channel_new(struct srv *shard, uint32_t shard_count, void (*wake)(void *arg), void *wake_arg,
	struct channel **ret, struct rt_err *ret_err)
{
	int fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (fd < 0)
		return rt_err_set(
			ret_err, PANDO_EIO, "cannot create an eventfd: %s", strerror(errno));
	struct channel *ch = rt_alloc(sizeof *ch);
	*ch = (struct channel){ .fd = fd, .wake = wake, .wake_arg = wake_arg, .shard = shard };
	ch->max_undelivered = UNDELIVERED_BYTES / shard_count;
	pthread_mutex_init(&ch->mutex, NULL);
	rt_buf_init(&ch->outbox, SIZE_MAX);
	ch->to_shard = ch->to_client = ch->delivering = ch->receiving = ch->replies = ch->outbox;
	rt_set_init(&ch->links);
	rt_list_init(&ch->loans);
	rt_list_init(&ch->frame_loans);
	rt_list_init(&ch->reply_loans);
	rt_list_init(&ch->pending);
	*ret = ch;
	return 0;
}

static void link_free(struct link *l)
{
	rt_list_remove(&l->pending);
	rt_free(l);
}

static void drop_requests(struct rt_buf *batch);

void channel_free(struct channel *ch)
{
	if (ch == NULL)
		return;
	uint32_t at = 0;
	for (struct link *l; (l = rt_set_each(&ch->links, &at)) != NULL;)
		link_free(l);
	rt_set_done(&ch->links);
	key_loans_free(&ch->loans);
	drop_requests(&ch->to_shard);
	rt_buf_done(&ch->to_client);
	drop_requests(&ch->outbox);
	rt_buf_done(&ch->delivering);
	rt_buf_done(&ch->receiving);
	rt_buf_done(&ch->replies);
	pthread_mutex_destroy(&ch->mutex);
	close(ch->fd);
	rt_free(ch);
}

/* ---- Batches ---- */

static void put_header(struct rt_buf *batch, uint64_t conn, enum message_kind kind, size_t bytes)
{
	ASSERT(bytes <= UINT32_MAX);
	rt_buf_put(batch, &(struct message){ conn, kind, (uint32_t)bytes }, sizeof(struct message));
}

static bool next_message(struct rt_reader *batch, struct message *ret, struct rt_slice *ret_bytes)
{
	if (rt_left(batch) == 0)
		return false;
	rt_get_bytes(batch, (uint8_t *)ret, sizeof *ret);
	*ret_bytes = rt_slice_of(rt_take(batch, ret->bytes), ret->bytes);
	ASSERT(!batch->bad);
	return true;
}

/* The reference that a FRAME carries; NULL for any other message. */
static struct rt_blob *frame_of(const struct message *m, struct rt_slice bytes)
{
	struct rt_blob *frame = NULL;
	if (m->kind == FRAME)
		memcpy(&frame, bytes.p, sizeof(struct rt_blob *));
	return frame;
}

static void drop_requests(struct rt_buf *batch)
{
	struct message m;
	struct rt_slice bytes;
	for (struct rt_reader r = rt_reader_of(batch->p, batch->len); next_message(&r, &m, &bytes);)
		rt_blob_unref(frame_of(&m, bytes));
	rt_buf_done(batch);
}

static void recycle(struct rt_buf *batch)
{
	if (batch->cap > KEPT_BYTES)
		rt_buf_done(batch);
	rt_buf_clear(batch);
}

/* Appends `from` to `to` and empties it. True if `to` was empty, so its reader may be asleep. */
static bool move_batch(struct rt_buf *to, struct rt_buf *from)
{
	if (to->len > 0) {
		rt_buf_put(to, from->p, from->len);
		recycle(from);
		return false;
	}
	struct rt_buf empty = *to;
	*to = *from;
	*from = empty;
	return true;
}

/* ---- The client's end ---- */

uint64_t channel_open_caller(
	struct channel *ch, const struct srv_peer *peer, struct rt_slice identities)
{
	put_header(&ch->outbox, ++ch->last_number, OPEN, sizeof *peer + identities.len);
	rt_buf_put(&ch->outbox, peer, sizeof *peer);
	rt_buf_slice(&ch->outbox, identities);
	return ch->last_number;
}

void channel_send(struct channel *ch, uint64_t conn, struct rt_blob *frame)
{
	put_header(&ch->outbox, conn, FRAME, sizeof(struct rt_blob *));
	rt_buf_put(&ch->outbox, &frame, sizeof(struct rt_blob *));
}

void channel_pause(struct channel *ch, uint64_t conn, bool paused)
{
	put_header(&ch->outbox, conn, paused ? PAUSE : RESUME, 0);
}

void channel_withdraw(struct channel *ch, uint64_t conn, int32_t xid)
{
	put_header(&ch->outbox, conn, WITHDRAW, sizeof xid);
	rt_store32(rt_buf_grow(&ch->outbox, sizeof xid), (uint32_t)xid);
}

void channel_set_caller_bytes(struct channel *ch, uint64_t conn, uint64_t bytes)
{
	put_header(&ch->outbox, conn, CALLER_BYTES, sizeof bytes);
	rt_store64(rt_buf_grow(&ch->outbox, sizeof bytes), bytes);
}

void channel_close(struct channel *ch, uint64_t conn) { put_header(&ch->outbox, conn, CLOSE, 0); }

void channel_submit(struct channel *ch)
{
	if (ch->outbox.len == 0)
		return;
	pthread_mutex_lock(&ch->mutex);
	bool first = move_batch(&ch->to_shard, &ch->outbox);
	pthread_mutex_unlock(&ch->mutex);
	if (first)
		ch->wake(ch->wake_arg);
}

int channel_fd(const struct channel *ch) { return ch->fd; }

void channel_deliver(struct channel *ch, channel_frame_fn *fn, void *arg)
{
	struct rt_list loans;
	rt_list_init(&loans);
	eventfd_t count;
	(void)eventfd_read(ch->fd, &count); /* fails only if nothing was signalled */
	pthread_mutex_lock(&ch->mutex);
	move_batch(&ch->delivering, &ch->to_client);
	rt_list_move(&loans, &ch->loans);
	uint64_t charged = ch->charged;
	ch->undelivered = ch->charged = 0;
	bool shard_waits = ch->shard_waits;
	ch->shard_waits = false;
	pthread_mutex_unlock(&ch->mutex);
	if (shard_waits)
		ch->wake(ch->wake_arg);

	struct rt_reader batch = rt_reader_of(ch->delivering.p, ch->delivering.len);
	struct message m;
	struct rt_slice bytes;
	while (next_message(&batch, &m, &bytes)) {
		ch->has_written = m.kind != REFUSE;
		if (m.kind == CLOSE || m.kind == REFUSE)
			fn(arg, m.conn, (struct rt_slice){ 0 });
		if (m.kind == LOAN)
			rt_list_append(&ch->frame_loans, &key_loans_take(&loans)->link);
		/* A shard's output is always whole frames. */
		struct rt_reader frames = rt_reader_of(bytes.p, bytes.len);
		while (rt_left(&frames) > 0) {
			struct rt_slice frame = rt_get_slice(&frames);
			ASSERT(frame.p != NULL);
			fn(arg, m.conn, frame);
			key_loans_free(&ch->frame_loans);
		}
	}
	recycle(&ch->delivering);
	if (charged > 0)
		pool_add(srv_pool(ch->shard), POOL_ACTIVE, 0 - charged);
}

struct rt_list *channel_loans(struct channel *ch) { return &ch->frame_loans; }

bool channel_has_written(const struct channel *ch) { return ch->has_written; }

void channel_leave(struct channel *ch)
{
	channel_submit(ch);
	pthread_mutex_lock(&ch->mutex);
	ch->client_left = true;
	pthread_mutex_unlock(&ch->mutex);
	ch->wake(ch->wake_arg);
}

/* ---- The shard's end ---- */

static uint32_t link_hash(uint64_t number) { return (uint32_t)rt_hash_u64(number, 0); }

static struct link *link_find(const struct channel *ch, uint64_t number)
{
	uint32_t hash = link_hash(number), at;
	struct link *l = rt_set_first(&ch->links, hash, &at);
	while (l != NULL && l->number != number)
		l = rt_set_next(&ch->links, hash, &at);
	return l;
}

static void link_open(struct channel *ch, const struct message *m, struct rt_slice bytes)
{
	struct link *l = rt_alloc(sizeof *l);
	*l = (struct link){ .number = m->conn };
	rt_list_init(&l->pending);
	rt_set_add(&ch->links, link_hash(l->number), l);
	struct srv_peer peer;
	memcpy(&peer, bytes.p, sizeof peer);
	l->conn = srv_accept_caller(
		ch->shard, &peer, rt_slice_of(bytes.p + sizeof peer, bytes.len - sizeof peer), l);
}

static void link_close(struct channel *ch, struct link *l)
{
	srv_closed(ch->shard, l->conn);
	rt_set_remove(&ch->links, link_hash(l->number), l);
	link_free(l);
}

static void mark_pending(struct channel *ch, struct link *l)
{
	if (rt_list_empty(&l->pending))
		rt_list_append(&ch->pending, &l->pending);
}

static void take_message(struct channel *ch, const struct message *m, struct rt_slice bytes)
{
	if (m->kind == OPEN) {
		link_open(ch, m, bytes);
		return;
	}
	struct link *l = link_find(ch, m->conn);
	if (l == NULL) { /* the shard has ended it */
		rt_blob_unref(frame_of(m, bytes));
	} else if (m->kind == FRAME) {
		srv_input_frame(ch->shard, l->conn, frame_of(m, bytes));
	} else if (m->kind == WITHDRAW) {
		srv_withdraw(l->conn, (int32_t)rt_load32(bytes.p));
	} else if (m->kind == CALLER_BYTES) {
		srv_set_caller_bytes(ch->shard, l->conn, rt_load64(bytes.p));
	} else if (m->kind == CLOSE) {
		link_close(ch, l);
	} else {
		l->paused = m->kind == PAUSE;
		srv_pause(ch->shard, l->conn, l->paused);
		mark_pending(ch, l);
	}
}

void channel_receive(struct channel *ch)
{
	if (ch == NULL)
		return;
	pthread_mutex_lock(&ch->mutex);
	move_batch(&ch->receiving, &ch->to_shard);
	pthread_mutex_unlock(&ch->mutex);
	if (ch->receiving.len > 0)
		ch->quiet_slices = 0;
	struct rt_reader batch = rt_reader_of(ch->receiving.p, ch->receiving.len);
	struct message m;
	struct rt_slice bytes;
	while (next_message(&batch, &m, &bytes))
		take_message(ch, &m, bytes);
	recycle(&ch->receiving);
}

static void put_frames(
	struct channel *ch, uint64_t conn, struct rt_slice frames, struct rt_list *loans)
{
	size_t at = 0;
	while (at < frames.len) {
		struct key_loan *loan = key_loans_take(loans);
		size_t end = loan != NULL ? loan->offset : frames.len;
		ASSERT(at <= end && end <= frames.len);
		put_header(&ch->replies, conn, BYTES, end - at);
		rt_buf_put(&ch->replies, frames.p + at, end - at);
		at = end;
		if (loan == NULL)
			break;
		put_header(&ch->replies, conn, LOAN, 0);
		rt_list_append(&ch->reply_loans, &loan->link);
		ch->lent_bytes += loan->bytes;
	}
	ASSERT(rt_list_empty(loans));
}

static void link_output(struct channel *ch, struct link *l, bool client_left)
{
	struct rt_list loans;
	rt_list_init(&loans);
	rt_list_remove(&l->pending);
	if (!client_left && !srv_may_take_output(ch->shard, l->conn))
		return;
	srv_take_loans(l->conn, &loans);
	struct rt_slice out = srv_output(l->conn);
	if (out.len > 0) {
		/* A pause never holds up loans, since nobody would count what they keep alive. */
		if (l->paused && !client_left && rt_list_empty(&loans))
			return;
		put_frames(ch, l->number, out, &loans);
		srv_output_sent(ch->shard, l->conn, out.len);
	}
	if (srv_finished(l->conn)) {
		put_header(&ch->replies, l->number, srv_has_written(l->conn) ? CLOSE : REFUSE, 0);
		link_close(ch, l);
	}
}

enum { BUSY_SLICE = 32, QUIET_SLICE = 1024, SLICES_UNTIL_QUIET = 8 };

/* The client's thread writes all that it is given before it reads again. So a crowd's events go in slices, the next
 * when the last has been taken, and gather in the shard meanwhile. While no requests come, a slice is large enough
 * for that thread to share it with another. */
static void mark_due(struct channel *ch, bool is_complete)
{
	bool is_quiet = ch->quiet_slices == SLICES_UNTIL_QUIET;
	uint32_t watchers =
		is_complete ? SRV_ALL_WATCHERS
			    : srv_watchers_due(ch->shard, is_quiet ? QUIET_SLICE : BUSY_SLICE);
	if (srv_internal_watchers(ch->shard) > watchers) {
		pthread_mutex_lock(&ch->mutex);
		watchers = ch->client_left ? SRV_ALL_WATCHERS : ch->undelivered > 0 ? 0 : watchers;
		pthread_mutex_unlock(&ch->mutex);
		ch->quiet_slices += watchers > 0 && !is_quiet;
	}
	for (struct srv_conn *c; (c = srv_next_due_internal(ch->shard, &watchers)) != NULL;)
		mark_pending(ch, srv_conn_user(c));
}

bool channel_flush(struct channel *ch, bool is_complete)
{
	if (ch == NULL)
		return false;
	mark_due(ch, is_complete);
	if (rt_list_empty(&ch->pending) && srv_internal_watchers(ch->shard) == 0)
		return false;
	pthread_mutex_lock(&ch->mutex);
	bool client_left = ch->client_left;
	if (client_left) {
		recycle(&ch->to_client);
		key_loans_free(&ch->loans);
	}
	uint64_t undelivered = ch->undelivered;
	pthread_mutex_unlock(&ch->mutex);

	while (!rt_list_empty(&ch->pending) &&
		(client_left ||
			undelivered + ch->replies.len + ch->lent_bytes < ch->max_undelivered))
		link_output(ch, rt_list_entry(ch->pending.next, struct link, pending), client_left);

	pthread_mutex_lock(&ch->mutex);
	bool is_left = !rt_list_empty(&ch->pending) || srv_internal_watchers(ch->shard) > 0;
	ch->shard_waits = is_left;
	ch->undelivered += ch->replies.len + ch->lent_bytes;
	if (ch->replies.len > POOL_SMALL_BYTES && !client_left) {
		ch->charged += ch->replies.len * SRV_CALLER_EXPANSION;
		pool_add(srv_pool(ch->shard), POOL_ACTIVE, ch->replies.len * SRV_CALLER_EXPANSION);
	}
	ch->lent_bytes = 0;
	rt_list_move(&ch->loans, &ch->reply_loans);
	/* The client may have taken everything meanwhile, and must still wake a shard that waits. */
	bool signal = move_batch(&ch->to_client, &ch->replies) &&
		      (ch->to_client.len > 0 || ch->shard_waits);
	pthread_mutex_unlock(&ch->mutex);
	if (signal)
		(void)eventfd_write(ch->fd, 1); /* a full counter is readable too */
	return is_left;
}
