#include "daemon/admin/admin_stream.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

#define PIECE_BYTES 32000u /* that a stream gets ahead of its socket */

struct shared_reply {
	int status;
	const char *content_type;
	struct layout layout;
	struct rt_list readers;
	size_t refs;
};

struct reader {
	struct rt_list link;
	struct shared_reply *reply;
	struct http_request *req;
	struct layout_cursor at;
};

struct shared_reply *shared_reply_new(int status, const char *content_type, struct layout *layout)
{
	struct shared_reply *reply = rt_alloc(sizeof *reply);
	*reply = (struct shared_reply){
		.status = status, .content_type = content_type, .layout = *layout, .refs = 1
	};
	*layout = (struct layout){ 0 };
	rt_list_init(&reply->readers);
	return reply;
}

/* There is one copy, so only the first reader is charged for it. */
void shared_reply_release(struct shared_reply *reply)
{
	if (--reply->refs > 0) {
		ASSERT(!rt_list_empty(&reply->readers));
		http_set_kept_bytes(rt_list_entry(reply->readers.next, struct reader, link)->req,
			layout_bytes(&reply->layout), 0, 0);
		return;
	}
	layout_done(&reply->layout);
	rt_free(reply);
}

static void reader_free(struct reader *reader)
{
	rt_list_remove(&reader->link);
	shared_reply_release(reader->reply);
	rt_free(reader);
}

static void on_close(struct http_request *req, void *reader)
{
	reader_free(reader);
	http_abort(req);
}

static void on_drain(struct http_request *req, void *arg)
{
	struct reader *reader = arg;
	AUTO(rt_buf_done) struct rt_buf piece = { .max = SIZE_MAX };
	bool is_last = layout_read(&reader->reply->layout, &reader->at, PIECE_BYTES, &piece);
	(void)http_stream_write(req, rt_buf_view(&piece)); /* or on_close follows */
	if (is_last) {
		http_stream_end(req);
		reader_free(reader);
	}
}

/* The reply's length, or else some number above HTTP_MEASURED_BYTES. */
static size_t measure(const struct layout *layout)
{
	struct layout_cursor at = { 0 };
	AUTO(rt_buf_done) struct rt_buf piece = { .max = SIZE_MAX };
	size_t bytes = 0;
	for (bool is_last = false; !is_last && bytes <= HTTP_MEASURED_BYTES; bytes += piece.len) {
		rt_buf_clear(&piece);
		is_last = layout_read(layout, &at, PIECE_BYTES, &piece);
	}
	return bytes;
}

static void begin_stream(const struct reader *begun, struct rt_slice piece)
{
	struct shared_reply *reply = begun->reply;
	size_t length = http_wants_length(begun->req) ? measure(&reply->layout) : SIZE_MAX;
	if (length <= HTTP_MEASURED_BYTES)
		http_stream_begin_sized(begun->req, reply->status, reply->content_type, length);
	else
		http_stream_begin_finite(begun->req, reply->status, reply->content_type);
	if (!http_stream_write(begun->req, piece)) {
		http_stream_end(begun->req);
		return;
	}

	struct reader *reader = rt_alloc(sizeof *reader);
	*reader = *begun;
	reply->refs++;
	rt_list_append(&reply->readers, &reader->link);
	http_on_close(reader->req, on_close, reader);
	http_on_drain(reader->req, on_drain, reader);
}

void shared_reply_send(struct shared_reply *reply, struct http_request *req)
{
	struct reader reader = { .reply = reply, .req = req };
	AUTO(rt_buf_done) struct rt_buf piece = { .max = SIZE_MAX };
	if (layout_read(&reply->layout, &reader.at, PIECE_BYTES, &piece))
		http_reply(req, reply->status, reply->content_type, rt_buf_view(&piece));
	else
		begin_stream(&reader, rt_buf_view(&piece));
}
