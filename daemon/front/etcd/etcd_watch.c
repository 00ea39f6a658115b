/* The Watch service. A stream has one watcher, where its watches go by the client's ids. Clients match
 * the replies to their requests by order. Creations are pipelined on the watcher, which keeps that order and lets them
 * share a barrier; any other request waits for them, and runs alone.
 *
 * python-etcd3 does not look at `canceled`, and would wait for ever. So where pando refuses or cancels a watch that
 * etcd would serve, a stream from Python ends with the error. Other clients keep the stream's other watches. */
#include "daemon/front/etcd/etcd_int.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hash.h"

#define NO_WATCH (-1) /* the id in replies that are about no single watch */
#define WATCH_BYTES 192u
#define CREATIONS_MAX 256u /* of one stream, on their way at a time */
#define LINGER_MS 1000
#define OWN_ERROR "pando:" /* begins the text of an error that etcd does not have */

struct watch {
	int64_t id;
	struct rt_list link;
	struct rpc *call;
	struct port_request creation;
	int64_t position; /* the revision of its last event, or the one before its start */
	bool wants_progress, takes_fragments;
	bool had_events; /* since the last tick */
	bool ended;      /* as in etcd, its id is taken until the client cancels it */
	/* The events of a revision that goes on in the next notice. Nothing else may come between its
	 * fragments, so they are sent together too. */
	struct port_part *partial;
};

typedef void request_fn(struct rpc *call, struct arena *arena);

struct watch_stream {
	struct rt_set by_id;
	struct rt_list watches;
	int64_t next_id;
	size_t creations;    /* that are unanswered */
	request_fn *waiting; /* for them; or NULL */
	bool has_passed_barrier;
	bool is_ending; /* the server stops, and has asked for the last progress */
	struct event tick, linger;
};

static struct watch_stream *stream_of(const struct rpc *call) { return call->state; }

static uint32_t hash_of(const struct rpc *call, int64_t id)
{
	return (uint32_t)rt_hash_u64((uint64_t)id, call->etcd->hash_seed);
}

static struct watch *watch_find(const struct rpc *call, int64_t id)
{
	uint32_t hash = hash_of(call, id), at;
	struct watch *watch = rt_set_first(&stream_of(call)->by_id, hash, &at);
	while (watch != NULL && watch->id != id)
		watch = rt_set_next(&stream_of(call)->by_id, hash, &at);
	return watch;
}

static void drop_partial(struct watch *watch)
{
	key_loan_free(port_body_release(watch->partial));
	watch->partial = NULL;
}

static void watch_free(struct rpc *call, struct watch *watch)
{
	port_cancel(&watch->creation);
	drop_partial(watch);
	call->kept_bytes -= WATCH_BYTES;
	call->etcd->stats.watches--;
	rt_set_remove(&stream_of(call)->by_id, hash_of(call, watch->id), watch);
	rt_list_remove(&watch->link);
	rt_free(watch);
}

static void clean_stream(struct rpc *call)
{
	struct watch_stream *stream = stream_of(call);
	rt_list_each (&stream->watches, link, next)
		watch_free(call, rt_list_entry(link, struct watch, link));
	rt_set_done(&stream->by_id);
	event_del(&stream->tick);
	event_del(&stream->linger);
	rt_free(stream);
}

/* Patroni ignores a cancellation, and trusts its cache until the stream ends. So a stream ends when it can have no more
 * events: but after a while, since Patroni then reads and watches again without a pause. */
static void linger(struct rpc *call)
{
	struct timeval delay = http_timeval(LINGER_MS);
	if (call->transport->is_half_duplex)
		MUST(event_add(&stream_of(call)->linger, &delay) == 0);
}

static void on_lingered(evutil_socket_t fd, short what, void *arg)
{
	struct rpc *call = arg;
	rt_list_each (&stream_of(call)->watches, link, next)
		if (!rt_list_entry(link, struct watch, link)->ended)
			return;
	if (call->requests_ended)
		rpc_finish(call, ETCD_OK);
	else
		linger(call);
}

/* ---- Replies ---- */

static Etcdserverpb__WatchResponse *response_new(
	struct rpc *call, struct arena *arena, int64_t id, int64_t revision)
{
	Etcdserverpb__WatchResponse *out = ARENA_NEW(arena, etcdserverpb__watch_response);
	out->header = rpc_header(call, arena, revision);
	out->watch_id = id;
	return out;
}

/* Formats a status as Go prints it, since that is what clients compare a cancel_reason with. */
static char *reason_of(struct arena *arena, struct etcd_status status)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_fmt(
		&text, "rpc error: code = %s desc = %s", grpc_code_name(status.code), status.text);
	return arena_text(arena, rt_slice_of(text.p, text.len));
}

static void refuse(struct rpc *call, struct arena *arena, int64_t revision, const char *reason)
{
	Etcdserverpb__WatchResponse *out = response_new(call, arena, NO_WATCH, revision);
	out->created = out->canceled = true;
	out->cancel_reason = arena_text(arena, rt_slice_str(reason));
	rpc_log_refusal(call, reason);
	linger(call);
	(void)rpc_send(call, &out->base);
}

/* Moves the events into the list, as one loan for each fragment. */
static void split(const struct watch *watch, struct key_loan *events, struct rt_list *fragments)
{
	struct key_loan *fragment;
	while (watch->takes_fragments &&
		(fragment = key_loan_split(events, ETCD_WRITE_BYTES)) != NULL)
		rt_list_append(fragments, &fragment->link);
	rt_list_append(fragments, &events->link);
}

/* Ends the watch, and returns the cancellation for the caller to complete and send. */
static Etcdserverpb__WatchResponse *end_watch(
	struct rpc *call, struct arena *arena, struct watch *watch, int64_t revision)
{
	Etcdserverpb__WatchResponse *out = response_new(call, arena, watch->id, revision);
	out->canceled = true;
	watch->ended = true;
	drop_partial(watch);
	linger(call);
	return out;
}

static void take_events(struct rpc *call, struct arena *arena, struct watch *watch,
	int64_t revision, const struct keys_notice *notice)
{
	struct rt_list *loans = port_loans(call->etcd->port);
	struct key_loan *events = key_loans_take(loans),
			*earlier = port_body_release(watch->partial);
	ASSERT(events != NULL);
	if (earlier != NULL) {
		key_loan_move(earlier, events, events->count);
		key_loan_free(events);
		events = earlier;
	}
	watch->had_events = true;
	watch->partial = notice->more ? port_body_keep(&call->out, events) : NULL;
	if (notice->more) {
		call->transport->wake(call);
		return;
	}
	watch->position = key_loan_at(events, events->count - 1).pair.mod_revision;
	split(watch, events, loans);
	rt_list_each (loans, link, next) {
		Etcdserverpb__WatchResponse *out = response_new(call, arena, watch->id, revision);
		out->events = etcd_lent_list(arena, rt_list_entry(link, struct key_loan, link));
		out->n_events = 1;
		out->fragment = next != loans;
		if (!rpc_send(call, &out->base))
			return;
	}
}

/* Sent only to watches that have asked for progress, since programs take any other reply for a change. And only if the
 * revision is new: older clients resume at that revision instead of after it, and would get its events again. */
static void send_last_progress(struct rpc *call, struct arena *arena, int64_t revision)
{
	rt_list_each (&stream_of(call)->watches, link, next) {
		const struct watch *watch = rt_list_entry(link, struct watch, link);
		if (watch->wants_progress && !watch->ended && revision > watch->position &&
			!rpc_send(call, &response_new(call, arena, watch->id, revision)->base))
			return;
	}
	rpc_send_away(call);
}

static void take_notice(struct rpc *call, struct arena *arena, const struct keys_header *header,
	const struct keys_notice *notice)
{
	struct watch *watch = watch_find(call, notice->id);
	if (notice->id != NO_WATCH && (watch == NULL || watch->ended))
		return;
	if (notice->id == NO_WATCH && stream_of(call)->is_ending) {
		send_last_progress(call, arena, header->revision);
		return;
	}
	Etcdserverpb__WatchResponse *out;
	if (notice->kind == KEYS_NOTICE_KIND_PROGRESS) {
		out = response_new(call, arena, notice->id, header->revision);
	} else if (notice->kind == KEYS_NOTICE_KIND_EVENTS) {
		take_events(call, arena, watch, header->revision, notice);
		return;
	} else if (notice->kind == KEYS_NOTICE_KIND_ELSEWHERE) {
		rpc_finish(call, ETCD_STATUS(UNAVAILABLE,
					 "pando: this member lacks that revision; try another"));
		return;
	} else if (notice->kind == KEYS_NOTICE_KIND_COMPACTED) {
		out = end_watch(call, arena, watch, 0);
		out->compact_revision = header->compacted;
	} else if (call->from_python) {
		rpc_finish(call, rpc_status_of_denial(call));
		return;
	} else {
		out = end_watch(call, arena, watch, header->revision);
		out->cancel_reason = reason_of(arena, rpc_status_of_denial(call));
	}
	(void)rpc_send(call, &out->base);
}

static void on_notice(
	void *call, const struct keys_header *header, const struct keys_notice *notice)
{
	struct arena arena;
	arena_init(&arena);
	take_notice(call, &arena, header, notice);
	arena_done(&arena);
}

static void on_lost(void *call, int32_t err)
{
	rpc_finish(call, rpc_status_of(call, &(struct port_reply){ .err = err }));
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct rpc *call = arg;
	/* A client that is not reading would only pile the requests up. */
	if (call->congested || port_client_bytes(call->client) > ETCD_MESSAGE_BYTES * 2)
		return;
	struct arena arena;
	arena_init(&arena);
	rt_list_each (&stream_of(call)->watches, link, next) {
		struct watch *watch = rt_list_entry(link, struct watch, link);
		if (watch->wants_progress && !watch->had_events && !watch->ended)
			rpc_control_watch(call, &arena, WIRE_OP_PANDO_KEYS_PROGRESS, watch->id);
		watch->had_events = false;
	}
	arena_done(&arena);
	call->transport->wake(call);
}

/* ---- Requests ---- */

/* The stream is busy until `serve`, or the handler of its reply, says otherwise. */
static void serve_alone(struct rpc *call, struct arena *arena, request_fn *serve)
{
	rpc_set_busy(call, true);
	if (stream_of(call)->creations > 0)
		stream_of(call)->waiting = serve;
	else
		serve(call, arena);
}

static void answer_creation(
	struct watch *watch, struct arena *arena, const struct port_reply *reply)
{
	struct rpc *call = watch->call;
	struct etcd_status status = rpc_status_of(call, reply);
	bool is_own_error = strncmp(status.text, OWN_ERROR, strlen(OWN_ERROR)) == 0;
	if (status.code == GRPC_UNAVAILABLE || (is_own_error && call->from_python)) {
		rpc_finish(call, status);
	} else if (status.code != GRPC_OK) {
		watch_free(call, watch);
		refuse(call, arena, call->etcd->revision, reason_of(arena, status));
	} else {
		Etcdserverpb__WatchResponse *out =
			response_new(call, arena, watch->id, reply->header.revision);
		out->created = true;
		call->etcd->revision = reply->header.revision;
		if (watch->position < 0) {
			watch->position = reply->header.revision;
			stream_of(call)->has_passed_barrier = true;
		}
		(void)rpc_send(call, &out->base);
	}
}

static void on_created(struct port_request *request, struct port_reply *reply)
{
	struct watch *watch = rt_list_entry(request, struct watch, creation);
	struct rpc *call = watch->call;
	request_fn *waiting = stream_of(call)->waiting;
	stream_of(call)->waiting = NULL;
	stream_of(call)->creations--;
	if (waiting == NULL)
		rpc_set_busy(call, false);

	struct arena arena;
	arena_init(&arena);
	answer_creation(watch, &arena, reply);
	if (waiting != NULL && !call->ended)
		serve_alone(call, &arena, waiting);
	arena_done(&arena);
}

enum refusal { ACCEPTED, EMPTY_RANGE, DUPLICATE_ID, RESERVED_ID, NEGATIVE_START };

static void on_refused(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	static const char *const reasons[] = { [EMPTY_RANGE] = "mvcc: watcher range is empty",
		[DUPLICATE_ID] = "mvcc: duplicate watch ID provided on the WatchStream",
		[NEGATIVE_START] = "etcdserver: mvcc: required revision has been compacted",
		[RESERVED_ID] = "pando: a watch cannot have the ID -1" };
	rpc_set_busy(call, false);
	refuse(call, arena, call->etcd->revision, reasons[call->number]);
}

static void serve_refusal(struct rpc *call, struct arena *arena)
{
	rpc_ask_revision(call, arena, on_refused);
}

static bool is_empty(struct keys_span span)
{
	if (span.end.len == 0 || (span.end.len == 1 && span.end.p[0] == 0))
		return false;
	int order = memcmp(
		span.key.p, span.end.p, span.key.len < span.end.len ? span.key.len : span.end.len);
	return order > 0 || (order == 0 && span.key.len >= span.end.len);
}

static enum refusal check_create(const struct rpc *call, struct keys_span span, int64_t id)
{
	return is_empty(span)                            ? EMPTY_RANGE
	       : id == NO_WATCH                          ? RESERVED_ID
	       : id != 0 && watch_find(call, id) != NULL ? DUPLICATE_ID
							 : ACCEPTED;
}

static struct watch *watch_new(struct rpc *call, const Etcdserverpb__WatchCreateRequest *create)
{
	struct watch_stream *stream = stream_of(call);
	struct watch *watch = rt_alloc(sizeof *watch);
	*watch = (struct watch){ .id = create->watch_id,
		.call = call,
		.creation.defer_ms = rpc_defer_ms(call),
		.position = create->start_revision > 0 ? create->start_revision - 1 : -1,
		.wants_progress = create->progress_notify != 0,
		.takes_fragments = create->fragment != 0 };
	if (create->watch_id == 0) {
		while (watch_find(call, stream->next_id) != NULL)
			stream->next_id++;
		watch->id = stream->next_id++;
	}
	rt_list_append(&stream->watches, &watch->link);
	rt_set_add(&stream->by_id, hash_of(call, watch->id), watch);
	call->kept_bytes += WATCH_BYTES;
	call->etcd->stats.watches++;
	struct timeval every = http_timeval(call->etcd->options.progress_interval_ms);
	if (watch->wants_progress && !evtimer_pending(&stream->tick, NULL))
		MUST(event_add(&stream->tick, &every) == 0);
	return watch;
}

static uint8_t flags_of(const Etcdserverpb__WatchCreateRequest *create)
{
	uint8_t flags = KEYS_WATCH_FLAG_LEND | (create->prev_kv ? KEYS_WATCH_FLAG_PREVIOUS : 0);
	for (size_t i = 0; i < create->n_filters; i++) {
		if (create->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT)
			flags |= KEYS_WATCH_FLAG_NO_PUTS;
		if (create->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE)
			flags |= KEYS_WATCH_FLAG_NO_DELETES;
	}
	return flags;
}

static void create_watch(
	struct rpc *call, struct arena *arena, const Etcdserverpb__WatchCreateRequest *create)
{
	/* Without a key, the span begins at the smallest possible key. */
	struct keys_span span = { create->key.len > 0 ? slice_of_bytes(create->key)
						      : rt_slice_of("", 1),
		slice_of_bytes(create->range_end) };
	int64_t start = create->start_revision;
	enum refusal refusal = start < 0 ? NEGATIVE_START
					 : check_create(call, span, create->watch_id);
	if (refusal != ACCEPTED) {
		call->number = refusal;
		serve_alone(call, arena, serve_refusal);
		return;
	}

	/* "From now on" must not begin before a write that another member has acknowledged. Half-duplex requests
	 * have all arrived before the first barrier. They go one at a time, so that a malformed one ends the stream
	 * only after the replies to the others. */
	struct watch_stream *stream = stream_of(call);
	bool is_half_duplex = call->transport->is_half_duplex;
	bool needs_barrier = start == 0 && !(is_half_duplex && stream->has_passed_barrier);
	struct watch *watch = watch_new(call, create);
	struct rt_slice body = ARENA_ENCODE(arena, keys_watch_request,
		rpc_space(call, !needs_barrier), watch->id, span, start, flags_of(create));
	if (body.len > KEYS_REQUEST_BYTES) {
		rpc_finish(call, ETCD_TOO_LARGE);
		return;
	}
	if (++stream->creations == CREATIONS_MAX || is_half_duplex)
		rpc_set_busy(call, true);
	port_watcher_send(
		call->watcher, WIRE_OP_PANDO_KEYS_WATCH, body, &watch->creation, on_created);
}

static void on_cancelled(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!rpc_expect_ok(call, reply))
		return;
	rpc_set_busy(call, false);
	watch_free(call, watch_find(call, call->number));
	Etcdserverpb__WatchResponse *out =
		response_new(call, arena, call->number, reply->header.revision);
	out->canceled = true;
	(void)rpc_send(call, &out->base);
}

static void serve_cancellation(struct rpc *call, struct arena *arena)
{
	if (watch_find(call, call->number) == NULL)
		rpc_set_busy(call, false);
	else
		rpc_ask(call, WIRE_OP_PANDO_KEYS_UNWATCH,
			ARENA_ENCODE(
				arena, keys_watch_control, rpc_space(call, true), call->number),
			on_cancelled);
}

static void on_progress_asked(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (rpc_expect_ok(call, reply))
		rpc_set_busy(call, false);
}

static void serve_progress(struct rpc *call, struct arena *arena)
{
	rpc_ask(call, WIRE_OP_PANDO_KEYS_PROGRESS,
		ARENA_ENCODE(arena, keys_watch_control, rpc_space(call, true), NO_WATCH),
		on_progress_asked);
}

/* The progress comes after all events that this member has. */
static void on_stop(struct rpc *call)
{
	if (call->busy || stream_of(call)->creations > 0)
		return;
	struct arena arena;
	arena_init(&arena);
	stream_of(call)->is_ending = true;
	rpc_set_busy(call, true);
	rpc_control_watch(call, &arena, WIRE_OP_PANDO_KEYS_PROGRESS, NO_WATCH);
	arena_done(&arena);
}

static void begin_stream(struct rpc *call)
{
	static const struct port_watcher_hooks hooks = { on_notice, on_lost };
	struct watch_stream *stream = call->state = rt_calloc(1, sizeof *stream);
	rt_set_init(&stream->by_id);
	rt_list_init(&stream->watches);
	MUST(event_assign(&stream->tick, call->etcd->base, -1, EV_PERSIST, on_tick, call) == 0);
	MUST(evtimer_assign(&stream->linger, call->etcd->base, on_lingered, call) == 0);
	call->clean = clean_stream;
	call->on_stop = on_stop;
	call->watcher = port_watcher_new(call->login, &hooks, call);
	call->kept_bytes = sizeof *stream;
}

/* As in etcd, an empty request and the cancellation of an unknown watch get no reply. */
void handle_watch(struct rpc *call, struct arena *arena, const void *request)
{
	const Etcdserverpb__WatchRequest *watch = request;
	unsigned which = watch->request_union_case;
	if (call->state == NULL)
		begin_stream(call);
	if (which == ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST) {
		create_watch(call, arena, watch->create_request);
	} else if (which == ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST) {
		serve_alone(call, arena, serve_progress);
	} else if (which == ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST) {
		call->number = watch->cancel_request->watch_id;
		serve_alone(call, arena, serve_cancellation);
	}
}
