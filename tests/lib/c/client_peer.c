#include "tests/lib/c/client_peer.h"

#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_mem.h"

/* --- memory that fails when it is told to */

static struct {
	long used, fail_at;
	bool all, failed;
} memory;

static bool refuse(void)
{
	if (memory.fail_at == 0 || --memory.fail_at > 0)
		return false;
	memory.fail_at = memory.all ? 1 : 0;
	memory.failed = true;
	return true;
}

static void *counted_alloc(size_t bytes)
{
	void *p = refuse() ? NULL : malloc(bytes);
	memory.used += p != NULL;
	return p;
}

static void *counted_resize(void *old, size_t bytes)
{
	void *p = refuse() ? NULL : realloc(old, bytes);
	memory.used += p != NULL && old == NULL;
	return p;
}

static void counted_release(void *p)
{
	memory.used--;
	free(p);
}

long peer_memory(long n, bool all)
{
	cl_memory = (struct pando_allocator){ counted_alloc, counted_resize, counted_release };
	memory.fail_at = n;
	memory.all = all;
	memory.failed = false;
	return memory.used;
}

bool peer_memory_failed(void) { return memory.failed; }

/* --- the peer */

struct peer *peer_new(void (*change)(struct cl_config *config))
{
	struct cl_config config = {
		.servers = 3,
		.seed = 1,
		.session_timeout_ms = 9000,
		.request_timeout_ms = PANDO_FOREVER,
		.renew = true,
		.queue_bytes = 64 << 20,
		.request_bytes = 1048575,
		.reply_bytes = CL_REPLY_BYTES_MAX,
		.chroot = "",
	};
	if (change != NULL)
		change(&config);
	struct cl *cl = cl_new(&config);
	if (cl == NULL)
		return NULL;
	struct peer *p = rt_calloc(1, sizeof *p);
	p->cl = cl;
	p->now_ms = 1000000;
	p->zxid = 100;
	rt_buf_init(&p->got, 256 << 20);
	cl_start(cl, p->now_ms);
	peer_run(p);
	return p;
}

void peer_free(struct peer *p)
{
	cl_free(p->cl);
	rt_buf_done(&p->got);
	rt_free(p);
}

void peer_run(struct peer *p)
{
	for (int turn = 0; turn < 8 && !cl_over(p->cl); turn++) {
		cl_tick(p->cl, p->now_ms);
		struct cl_link link = peer_link(p);
		if (link.id == p->link_id)
			break;
		p->link_id = link.id;
		p->open = link.wanted;
		if (!link.wanted)
			continue;
		rt_buf_clear(&p->got);
		p->got_at = 0;
		cl_opened(p->cl, cl_slot(p->cl), p->now_ms);
	}
	const uint8_t *bytes;
	size_t len;
	while (p->open && (len = cl_output(p->cl, cl_slot(p->cl), &bytes, p->now_ms)) > 0) {
		rt_buf_put(&p->got, bytes, len);
		cl_sent(p->cl, cl_slot(p->cl), len);
	}
}

void peer_advance(struct peer *p, int64_t ms)
{
	int64_t until = p->now_ms + ms;
	while (p->now_ms < until && !cl_over(p->cl)) {
		int64_t due = cl_due_ms(p->cl);
		p->now_ms = due > p->now_ms && due < until ? due
			    : due <= p->now_ms             ? p->now_ms + 1
							   : until;
		peer_run(p);
	}
}

struct wire_connect_request peer_handshake(const struct peer *p)
{
	struct rt_reader r = rt_reader_of(p->got.p + 4, p->got.len - 4);
	struct wire_connect_request b;
	ASSERT(wire_connect_request_decode(&r, &b) == 0);
	return b;
}

void peer_answer_handshake(struct peer *p, int64_t session_id, int64_t last_number)
{
	static const uint8_t passwd[] = "a password of 16";
	peer_run(p);
	ASSERT(p->open);
	p->extended = last_number >= 0;
	struct wire_connect_response b = {
		.protocol_version = p->extended ? WIRE_PANDO_PROTOCOL : 0,
		.timeout_ms = session_id != 0 ? peer_handshake(p).timeout_ms + p->extra_ms : 0,
		.session_id = session_id,
		.passwd = rt_slice_of(passwd, 16),
		.has_read_only = true,
		.read_only = p->read_only,
	};
	struct wire_connect_extension e = { .last_number = last_number,
		.frame_bytes = 1048575,
		.has_features = p->features != 0,
		.features = p->features };
	uint8_t frame[100];
	struct rt_writer w = rt_writer_of(frame, sizeof frame);
	wire_connect_response_encode(&w, &b);
	if (p->extended)
		wire_connect_extension_encode(&w, &e);
	p->got_at = 4 + rt_load32(p->got.p);
	peer_frame(p, rt_slice_of(frame, (size_t)(w.p - frame)));
}

void peer_accept(struct peer *p, int64_t session_id, int64_t last_number)
{
	peer_answer_handshake(p, session_id, last_number);
	size_t at = p->got_at;
	struct peer_request q;
	if (p->extended || session_id == 0 || cl_state(p->cl) != PANDO_STATE_SUSPENDED || !peer_next(p, &q))
		return;
	if (q.op == WIRE_OP_SYNC)
		peer_reply(p, q.xid, 0, (struct rt_slice){ 0 });
	else
		p->got_at = at;
}

static bool is_numbered(int32_t op)
{
	switch (op) {
	case WIRE_OP_CREATE:
	case WIRE_OP_CREATE2:
	case WIRE_OP_CREATE_CONTAINER:
	case WIRE_OP_CREATE_TTL:
	case WIRE_OP_DELETE:
	case WIRE_OP_SET_DATA:
	case WIRE_OP_SET_ACL:
	case WIRE_OP_MULTI:
	case WIRE_OP_RECONFIG:
	case WIRE_OP_CLOSE_SESSION:
		return true;
	default:
		return false;
	}
}

bool peer_next(struct peer *p, struct peer_request *ret)
{
	peer_run(p);
	if (p->got.len - p->got_at < 4)
		return false;
	uint32_t len = rt_load32(p->got.p + p->got_at);
	ASSERT(len <= p->got.len - p->got_at - 4);
	struct rt_reader r = rt_reader_of(p->got.p + p->got_at + 4, len);
	p->got_at += 4 + (size_t)len;
	struct wire_request_header h;
	struct wire_write_number n = { 0 };
	ASSERT(wire_request_header_decode(&r, &h) == 0);
	if (p->extended && is_numbered(h.op))
		ASSERT(wire_write_number_decode(&r, &n) == 0);
	*ret = (struct peer_request){ h.xid, h.op, n.number, n.answered,
		rt_slice_of(r.p, rt_left(&r)) };
	return true;
}

struct peer_request peer_expect(struct peer *p, int32_t op)
{
	struct peer_request r;
	ASSERT(peer_next(p, &r));
	ASSERT(r.op == op);
	return r;
}

void peer_bytes(struct peer *p, const void *bytes, size_t len)
{
	const uint8_t *from = bytes;
	uint32_t link = peer_link(p).id;
	while (len > 0 && !cl_over(p->cl) && peer_link(p).id == link) {
		size_t room;
		uint8_t *to = cl_room(p->cl, cl_slot(p->cl), &room);
		ASSERT(room > 0);
		size_t n = len < room ? len : room;
		if (p->piece != 0 && n > p->piece)
			n = p->piece;
		memcpy(to, from, n);
		cl_received(p->cl, cl_slot(p->cl), n, p->now_ms);
		from += n;
		len -= n;
	}
	peer_run(p);
}

void peer_frame(struct peer *p, struct rt_slice frame)
{
	uint8_t *all = rt_alloc(4 + (size_t)frame.len);
	rt_store32(all, frame.len);
	if (frame.len > 0)
		memcpy(all + 4, frame.p, frame.len);
	peer_bytes(p, all, 4 + (size_t)frame.len);
	rt_free(all);
}

static void send_with_header(
	struct peer *p, const struct wire_reply_header *h, struct rt_slice body)
{
	uint8_t *frame = rt_alloc(WIRE_REPLY_HEADER_BYTES + (size_t)body.len);
	wire_reply_header_store(frame, h);
	if (body.len > 0)
		memcpy(frame + WIRE_REPLY_HEADER_BYTES, body.p, body.len);
	peer_frame(p, rt_slice_of(frame, WIRE_REPLY_HEADER_BYTES + (size_t)body.len));
	rt_free(frame);
}

void peer_reply(struct peer *p, int32_t xid, int32_t err, struct rt_slice body)
{
	send_with_header(p, &(struct wire_reply_header){ xid, p->zxid++, err }, body);
}

void peer_event(struct peer *p, int64_t zxid, int32_t type, const char *path)
{
	send_with_header(p, &(struct wire_reply_header){ WIRE_XID_NOTIFICATION, zxid, 0 },
		PEER_RECORD(watcher_event, type, 3, rt_slice_str(path)));
}

void peer_drop(struct peer *p)
{
	ASSERT(p->open);
	p->open = false;
	cl_lost(p->cl, cl_slot(p->cl), p->now_ms);
	peer_run(p);
}

struct rt_writer peer_writer(size_t bytes)
{
	static uint8_t *ring[8];
	static unsigned at;
	uint8_t **slot = &ring[at++ % 8];
	*slot = rt_realloc(*slot, bytes + 1);
	return rt_writer_of(*slot, bytes);
}
