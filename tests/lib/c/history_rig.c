#include "tests/lib/c/history_rig.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define START_MS INT64_C(1700000000000)

static const char *const suffixes[] = { "", "-wal", HISTORY_VALUES_SUFFIX };
#define FILES countof(suffixes)

static const char *file_name(const struct rig *r, const char *suffix)
{
	static char name[sizeof r->path + 8];
	(void)snprintf(name, sizeof name, "%s%s", r->path, suffix);
	return name;
}

uint64_t rig_disk_bytes(const struct rig *r)
{
	uint64_t bytes = 0;
	struct stat st;
	for (size_t i = 0; i < FILES; i++)
		bytes += stat(file_name(r, suffixes[i]), &st) == 0 ? (uint64_t)st.st_size : 0;
	return bytes;
}

void rig_read_file(const struct rig *r, const char *suffix, struct rt_buf *out)
{
	uint8_t block[8192];
	FILE *f = fopen(file_name(r, suffix), "rb");
	if (f == NULL)
		return;
	while (!feof(f) && !ferror(f))
		rt_buf_put(out, block, fread(block, 1, sizeof block, f));
	(void)fclose(f);
}

void rig_write_file(const struct rig *r, const char *suffix, struct rt_slice bytes)
{
	FILE *f = fopen(file_name(r, suffix), "wb");
	ASSERT(f != NULL);
	size_t written = fwrite(bytes.p, 1, bytes.len, f);
	ASSERT(written == bytes.len && fclose(f) == 0);
}

void rig_init(struct rig *r)
{
	const char *tmp = getenv("TMPDIR");
	*r = (struct rig){
		.level = DISK_LEVEL,
		.options = { .path = r->path,
			.max_bytes = 64u << 20,
			.query_bytes = 4u << 20,
			.hash_seed = 7,
			.unsafe_no_sync = true },
		.queue_bytes = 16u << 20,
		.now_ms = 1000,
		.wall_ms = START_MS,
		.spare_bytes = INT64_MAX,
	};
	(void)snprintf(r->dir, sizeof r->dir, "%s/pando-test-XXXXXX", tmp != NULL ? tmp : "/tmp");
	const char *made = mkdtemp(r->dir);
	ASSERT(made != NULL);
	(void)snprintf(r->path, sizeof r->path, "%s/" HISTORY_FILE_NAME, r->dir);
	rt_buf_init(&r->log, SIZE_MAX);
	rt_buf_init(&r->reply, SIZE_MAX);
	feed_init(&r->batch);
}

static void drop_state(struct rig *r)
{
	srv_free(r->shard);
	r->shard = NULL;
	r->asking = NULL;
	feed_clear(&r->batch);
	state_free(r->state);
}

void rig_done(struct rig *r)
{
	if (r->history != NULL)
		rig_stop(r, false);
	drop_state(r);
	feed_done(&r->batch);
	rt_buf_done(&r->log);
	rt_buf_done(&r->reply);
	for (size_t i = 0; i < FILES; i++)
		(void)unlink(file_name(r, suffixes[i]));
	int rc = rmdir(r->dir);
	ASSERT(rc == 0); /* the history has no other files */
}

/* ---- entries ---- */

static void apply(struct rig *r, struct rt_slice payload)
{
	struct state_entry e = { rig_zxid(r) + 1, payload, { .shard = FEED_NO_SHARD } };
	feed_clear(&r->batch);
	r->batch.provenance = r->history != NULL;
	int rc = state_apply(r->state, &e, &r->batch);
	ASSERT(rc == 0);
	state_seal(r->state, &r->batch);
	r->batch.mark.level = r->level;
	while (r->shard != NULL && !srv_feed(r->shard, &r->batch))
		continue;
	if (r->history != NULL)
		history_queue_add(&r->queue, &r->batch, r->state, r->now_ms, r->spare_memory_bytes);
}

int64_t rig_apply(struct rig *r, struct rt_slice payload)
{
	ASSERT(payload.p != NULL);
	rt_store32(rt_buf_grow(&r->log, 4), payload.len);
	rt_buf_slice(&r->log, payload);
	apply(r, payload);
	return rig_zxid(r);
}

int64_t rig_open_session(struct rig *r)
{
	struct rt_buf b;
	rt_buf_init(&b, SIZE_MAX);
	struct disk_entry_session_open open = {
		.timeout_ms = 9000, .passwd = "session secret", .has_numbered = true
	};
	make_open(&b, ++r->wall_ms, &open);
	MAKE(&b, disk_entry_client, { rt_slice_str("10.0.0.9") });
	r->session_id = rig_apply(r, make_slice(&b));
	r->number = 0;
	rt_buf_done(&b);
	return r->session_id;
}

int64_t rig_write(struct rig *r, int32_t op, struct rt_slice body)
{
	struct rt_buf b;
	rt_buf_init(&b, SIZE_MAX);
	make_request(&b, ++r->wall_ms,
		&(struct disk_entry_request){ r->session_id, 1, ++r->number, r->identities, op },
		body);
	int64_t zxid = rig_apply(r, make_slice(&b));
	rt_buf_done(&b);
	return zxid;
}

#define WRITE(r, op, record, ...)                                                                  \
	struct rt_buf body;                                                                        \
	rt_buf_init(&body, SIZE_MAX);                                                              \
	MAKE(&body, record, __VA_ARGS__);                                                          \
	int64_t zxid = rig_write(r, op, make_slice(&body));                                        \
	rt_buf_done(&body)

int64_t rig_create(
	struct rig *r, const char *path, struct rt_slice data, struct rt_vec acl, int32_t flags)
{
	WRITE(r, WIRE_OP_CREATE, wire_create_request, { rt_slice_str(path), data, acl, flags });
	return zxid;
}

int64_t rig_set(struct rig *r, const char *path, struct rt_slice data)
{
	WRITE(r, WIRE_OP_SET_DATA, wire_set_data_request, { rt_slice_str(path), data, -1 });
	return zxid;
}

int64_t rig_set_acl(struct rig *r, const char *path, struct rt_vec acl)
{
	WRITE(r, WIRE_OP_SET_ACL, wire_set_acl_request, { rt_slice_str(path), acl, -1 });
	return zxid;
}

int64_t rig_delete(struct rig *r, const char *path)
{
	WRITE(r, WIRE_OP_DELETE, wire_delete_request, { rt_slice_str(path), -1 });
	return zxid;
}

/* ---- the recorder ---- */

static void load(struct rig *r)
{
	struct history_load taken = history_queue_take(&r->queue);
	history_record(r->history, &taken);
	history_queue_release(&r->queue, &taken);
}

void rig_settle(struct rig *r)
{
	load(r);
	history_commit(r->history);
	while (history_maintain(r->history, r->wall_ms, r->spare_bytes))
		continue;
}

void rig_start(struct rig *r, int64_t stored_zxid)
{
	static const uint8_t directory_id[HISTORY_ID_BYTES] = { 1 };
	struct rt_reader log = rt_reader_of(r->log.p, r->log.len);
	struct history_found found;
	ASSERT(r->history == NULL);
	drop_state(r);
	r->state = state_new(1);
	while (rig_zxid(r) < stored_zxid)
		apply(r, rt_get_slice(&log));
	int rc = history_open(&r->options, &r->history, &found, NULL);
	ASSERT(rc == 0);
	history_queue_init(&r->queue, &(struct history_queue_options){ r->queue_bytes,
					      r->options.exclude, 7, NULL, r->borrowable_bytes });
	history_queue_begin(&r->queue, &found, r->state, r->batch.last_time_ms);
	while (rt_left(&log) > 0)
		apply(r, rt_get_slice(&log));
	if (!history_claim(r->history, r->ensemble_id, directory_id))
		history_queue_restart(&r->queue, r->state, r->batch.last_time_ms);
	history_maintain(r->history, r->wall_ms, r->spare_bytes);
	load(r);
	r->pool = (struct pool){ 0 };
	pool_resize(&r->pool, (struct pool_size){ UINT64_MAX, 0, UINT64_MAX });
	r->shard = srv_new(&(struct srv_config){ .pool = &r->pool,
		.frame_bytes = 1u << 20,
		.reply_bytes = 8u << 20,
		.unread_bytes = 1u << 20,
		.identity_bytes = 4096,
		.zxid = rig_zxid(r),
		.history = true });
}

void rig_stop(struct rig *r, bool killed)
{
	struct rt_buf files[FILES];
	for (size_t i = 0; killed && i < FILES; i++) {
		rt_buf_init(&files[i], SIZE_MAX);
		rig_read_file(r, suffixes[i], &files[i]);
	}
	load(r);
	history_close(r->history);
	r->history = NULL;
	history_queue_done(&r->queue);
	for (size_t i = 0; killed && i < FILES; i++) {
		rig_write_file(r, suffixes[i], make_slice(&files[i]));
		rt_buf_done(&files[i]);
	}
}

void rig_truncate_log(struct rig *r, int64_t zxid)
{
	struct rt_reader log = rt_reader_of(r->log.p, r->log.len);
	while (zxid-- > 0)
		rt_get_slice(&log);
	r->log.len -= rt_left(&log);
}

/* ---- queries ---- */

static void begin_iteration(struct rig *r)
{
	struct srv_conditions given = SRV_UNRESTRICTED;
	given.now_us = r->now_ms * 1000;
	srv_turn(r->shard, &given);
}

static void serve_shard(struct rig *r)
{
	while (srv_has_work(r->shard)) {
		begin_iteration(r);
		srv_work(r->shard, NULL);
		srv_work(r->shard, r->state);
	}
}

void rig_send(struct rig *r, int32_t op, struct rt_slice body)
{
	struct rt_buf frame;
	rt_buf_init(&frame, SIZE_MAX);
	make_frame(&frame, 1, op, body);
	if (r->asking != NULL)
		srv_closed(r->shard, r->asking);
	begin_iteration(r);
	r->asking = srv_accept_caller(r->shard, &(struct srv_peer){ .address = "10.0.0.1" },
		rt_slice_of(r->identities.p, r->identities.bytes), NULL);
	for (size_t at = 0, room; at < frame.len; at += room) {
		if (!srv_reading(r->asking)) /* a large frame waits for its memory */
			serve_shard(r);
		uint8_t *to = srv_input_room(r->shard, r->asking, &room);
		ASSERT(to != NULL);
		room = room < frame.len - at ? room : frame.len - at;
		memcpy(to, frame.p + at, room);
		srv_input(r->shard, r->asking, room);
	}
	rt_buf_done(&frame);
}

void rig_submit(struct rig *r)
{
	serve_shard(r);
	for (struct srv_message *m; (m = srv_next_message(r->shard)) != NULL;) {
		if (m->kind == SRV_HISTORY) {
			history_submit(r->history, m->history);
			m->history = NULL;
		}
		srv_message_free(m);
	}
}

bool rig_poll(struct rig *r, int32_t *ret_err, struct rt_reader *ret_body)
{
	struct history_query *q;
	rig_submit(r);
	while (history_serve_at_ms(r->history) <= r->now_ms)
		if ((q = history_serve(r->history, r->now_ms, r->wall_ms)) != NULL)
			srv_history_answer(r->shard, q);
	serve_shard(r);
	struct rt_slice frame = srv_output(r->asking);
	struct wire_reply_header header;
	if (frame.len == 0)
		return false;
	rt_buf_clear(&r->reply);
	rt_buf_slice(&r->reply, frame);
	srv_output_sent(r->shard, r->asking, frame.len);
	*ret_body = rt_reader_of(r->reply.p + 4, r->reply.len - 4);
	int rc = wire_reply_header_decode(ret_body, &header);
	ASSERT(rc == 0);
	*ret_err = header.err;
	return true;
}

int32_t rig_ask(struct rig *r, int32_t op, struct rt_slice body, struct rt_reader *ret_body)
{
	int32_t err;
	rig_send(r, op, body);
	load(r);
	if (!rig_poll(r, &err, ret_body)) {
		r->now_ms += 60000; /* no query waits longer */
		bool answered = rig_poll(r, &err, ret_body);
		ASSERT(answered);
	}
	return err;
}

#define ASK(r, op, name, request, ret)                                                             \
	struct rt_buf body;                                                                        \
	struct rt_reader reply;                                                                    \
	rt_buf_init(&body, SIZE_MAX);                                                              \
	MAKE(&body, name##_request, request);                                                      \
	int32_t err = rig_ask(r, op, make_slice(&body), &reply);                                   \
	rt_buf_done(&body);                                                                        \
	int rc = err == ZK_OK ? name##_response_decode(&reply, ret) : 0;                           \
	ASSERT(rc == 0);                                                                           \
	(r)->rest = reply

int32_t rig_status(struct rig *r, int64_t time_ms, struct wire_history_status_response *ret)
{
	struct wire_history_status_request q = { time_ms };
	ASK(r, WIRE_OP_PANDO_HISTORY_STATUS, wire_history_status, q, ret);
	return err;
}

int32_t rig_changes(struct rig *r, const struct wire_history_changes_request *q,
	struct wire_history_changes_response *ret)
{
	ASK(r, WIRE_OP_PANDO_HISTORY_CHANGES, wire_history_changes, *q, ret);
	return err;
}

int32_t rig_nodes(struct rig *r, const struct wire_history_nodes_request *q,
	struct wire_history_nodes_response *ret)
{
	ASK(r, WIRE_OP_PANDO_HISTORY_NODES, wire_history_nodes, *q, ret);
	return err;
}
