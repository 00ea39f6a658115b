/* A part that is not encoded yet is expanded when it comes to the front: its next chunk becomes new parts before it.
 *
 * B1  every part has something left, and is freed as soon as it is empty
 * B2  the items of a loan are popped only when the parts made of them are gone, since those may point into them */
#include "daemon/front/port/port_body.h"

#include <event2/event.h>
#include <event2/event_struct.h>

#include "common/text/base64.h"
#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define COPIED_BYTES 2048u /* a shorter value or loan is cheaper to copy than to refer to */
/* How much is expanded at a time. It is a multiple of 3, so that the parts of base64 fit together. */
#define EXPANDED_BYTES 12288u
#define PIECE_BYTES 32000u /* that HTTP/1 gets ahead of its socket */
#define WEIGH_MS 50
#define WEIGH_STEPS 32768u /* about 2 ms */

struct port_scale {
	struct rt_list parts; /* that have a loan, in the order of their turns */
	struct event timer;
};

struct port_part {
	struct rt_list link, on_scale;
	struct port_body *body;
	uint64_t bytes; /* these two as the body has counted them */
	struct port_memory memory;

	struct rt_slice left;        /* in `text`, or in a block */
	enum port_encoding encoding; /* that it still needs */
	struct rt_buf text;
	port_record_fn *format_record; /* NULL unless `left` has records */

	struct key_loan *loan;
	port_format_fn *format; /* NULL while it is only kept */
	const char *between;
	size_t expanded; /* items, by B2 */
};

/* ---- Parts ---- */

static void count(struct port_part *part, uint64_t bytes, struct port_memory memory)
{
	struct port_memory *all = &part->body->parts_memory;
	part->body->parts_bytes += bytes - part->bytes;
	all->text_bytes += memory.text_bytes - part->memory.text_bytes;
	all->refs_bytes += memory.refs_bytes - part->memory.refs_bytes;
	all->pinned_bytes += memory.pinned_bytes - part->memory.pinned_bytes;
	part->bytes = bytes;
	part->memory = memory;
}

static void recount(struct port_part *part)
{
	ASSERT(part->format == NULL || part->loan != NULL);
	struct port_memory memory = { .text_bytes = sizeof *part + part->text.len };
	if (part->loan != NULL) {
		memory.pinned_bytes = (size_t)part->loan->kept_bytes;
		memory.refs_bytes = key_loan_memory(part->loan) - memory.pinned_bytes;
	}
	count(part, part->format != NULL ? part->loan->bytes : part->left.len, memory);
}

static struct port_part *part_new(
	struct port_body *body, struct rt_list *list, struct port_part contents)
{
	struct port_part *part = rt_alloc(sizeof *part);
	*part = contents;
	part->body = body;
	rt_list_append(list, &part->link);
	rt_list_init(&part->on_scale);
	recount(part);
	if (part->loan == NULL)
		return part;
	struct timeval every = http_timeval(WEIGH_MS);
	rt_list_remove(&part->loan->link);
	rt_list_append(&body->scale->parts, &part->on_scale);
	if (!evtimer_pending(&body->scale->timer, NULL))
		MUST(event_add(&body->scale->timer, &every) == 0);
	return part;
}

static void part_free(struct port_part *part)
{
	count(part, 0, (struct port_memory){ 0 });
	rt_list_remove(&part->link);
	rt_list_remove(&part->on_scale);
	rt_buf_done(&part->text);
	key_loan_free(part->loan);
	rt_free(part);
}

/* ---- The scale ---- */

static void on_weigh(evutil_socket_t fd, short what, void *arg)
{
	struct port_scale *scale = arg;
	struct rt_list weighed;
	rt_list_init(&weighed);
	for (size_t steps = WEIGH_STEPS; steps > 0 && !rt_list_empty(&scale->parts);) {
		struct port_part *part =
			rt_list_entry(scale->parts.next, struct port_part, on_scale);
		size_t before = part->memory.pinned_bytes;
		if (!key_loan_weigh(part->loan, &steps))
			break;
		rt_list_remove(&part->on_scale);
		rt_list_append(&weighed, &part->on_scale);
		recount(part);
		if (part->memory.pinned_bytes != before)
			part->body->on_weighed(part->body->arg);
	}
	rt_list_move(&scale->parts, &weighed);
	if (rt_list_empty(&scale->parts))
		event_del(&scale->timer);
}

struct port_scale *port_scale_new(struct event_base *base)
{
	struct port_scale *scale = rt_alloc(sizeof *scale);
	rt_list_init(&scale->parts);
	MUST(event_assign(&scale->timer, base, -1, EV_PERSIST, on_weigh, scale) == 0);
	return scale;
}

void port_scale_free(struct port_scale *scale)
{
	ASSERT(rt_list_empty(&scale->parts));
	event_del(&scale->timer);
	rt_free(scale);
}

/* ---- Filling ---- */

void port_body_init(
	struct port_body *body, struct port_scale *scale, void (*on_weighed)(void *arg), void *arg)
{
	*body = (struct port_body){ .scale = scale, .on_weighed = on_weighed, .arg = arg };
	rt_buf_init(&body->text, SIZE_MAX);
	rt_list_init(&body->parts);
	rt_list_init(&body->kept);
}

void port_body_done(struct port_body *body)
{
	ASSERT(rt_list_empty(&body->kept));
	rt_list_each (&body->parts, link, next)
		part_free(rt_list_entry(link, struct port_part, link));
	rt_buf_done(&body->text);
}

/* Turns the text into the last part. */
static void seal(struct port_body *body)
{
	struct rt_buf text = body->text;
	if (text.len == 0)
		return;
	part_new(body, &body->parts,
		(struct port_part){ .left = rt_slice_of(text.p, text.len), .text = text });
	body->text = (struct rt_buf){ .max = text.max, .overflow = text.overflow };
}

static void encode(struct rt_buf *out, struct rt_slice value, enum port_encoding encoding)
{
	if (encoding == PORT_BASE64)
		base64_encode(out, value);
	else if (encoding == PORT_JSON)
		os_json_escape(value, out);
	else
		rt_buf_slice(out, value);
}

void port_body_add_value(struct port_body *body, struct rt_slice value, enum port_encoding encoding)
{
	if (body->defers_values && value.len > COPIED_BYTES) {
		seal(body);
		part_new(body, &body->parts,
			(struct port_part){ .left = value, .encoding = encoding });
	} else {
		encode(&body->text, value, encoding);
	}
}

static void format_next(struct port_body *body, struct port_part *part)
{
	struct key_item item = key_loan_at(part->loan, part->expanded++);
	part->format(body->arg, &item, body);
	if (part->expanded < part->loan->count)
		rt_buf_str(&body->text, part->between);
}

void port_body_add_loan(
	struct port_body *body, struct key_loan *loan, port_format_fn *format, const char *between)
{
	struct port_part part = { .loan = loan, .format = format, .between = between };
	if (loan->bytes > COPIED_BYTES) {
		seal(body);
		part_new(body, &body->parts, part);
		return;
	}
	while (part.expanded < loan->count)
		format_next(body, &part);
	key_loan_free(loan);
}

void port_body_add_records(struct port_body *body, struct rt_slice records, port_record_fn *format,
	const char *between)
{
	body->text.overflow |= records.len > body->text.max;
	if (records.len == 0 || body->text.overflow)
		return;
	struct rt_buf copy;
	rt_buf_init(&copy, records.len);
	rt_buf_slice(&copy, records);
	seal(body);
	part_new(body, &body->parts,
		(struct port_part){ .left = rt_buf_view(&copy),
			.text = copy,
			.format_record = format,
			.between = between });
}

struct port_part *port_body_keep(struct port_body *body, struct key_loan *loan)
{
	return part_new(body, &body->kept, (struct port_part){ .loan = loan });
}

struct key_loan *port_body_release(struct port_part *kept)
{
	if (kept == NULL)
		return NULL;
	struct key_loan *loan = kept->loan;
	kept->loan = NULL;
	part_free(kept);
	return loan;
}

/* ---- Emptying ---- */

static struct port_part *first_part(const struct port_body *body)
{
	return rt_list_empty(&body->parts)
		       ? NULL
		       : rt_list_entry(body->parts.next, struct port_part, link);
}

static void consume(struct port_part *part, size_t bytes)
{
	ASSERT(bytes > 0 && bytes <= part->left.len);
	part->left = rt_slice_of(part->left.p + bytes, part->left.len - bytes);
	recount(part);
	if (part->left.len == 0) /* B1 */
		part_free(part);
}

/* B2 */
static void pop_expanded(struct port_body *body)
{
	struct port_part *part = first_part(body);
	if (part == NULL || part->expanded == 0)
		return;
	ASSERT(part->loan != NULL);
	key_loan_pop(part->loan, part->expanded);
	part->expanded = 0;
	recount(part);
	if (part->loan->count == 0) /* B1 */
		part_free(part);
}

static void expand_records(struct port_body *body, struct port_part *part)
{
	struct rt_reader records = rt_reader_of(part->left.p, part->left.len);
	while (rt_left(&records) > 0 && body->text.len < EXPANDED_BYTES) {
		part->format_record(body->arg, &records, body);
		if (rt_left(&records) > 0)
			rt_buf_str(&body->text, part->between);
	}
	consume(part, part->left.len - rt_left(&records));
}

/* The whole queue is set aside meanwhile, so that what is appended comes first. */
static void expand(struct port_body *body, struct port_part *part)
{
	struct rt_buf last_text = body->text;
	struct rt_list later;
	rt_list_init(&later);
	rt_list_move(&later, &body->parts);
	rt_buf_init(&body->text, SIZE_MAX);
	if (part->format_record != NULL) {
		expand_records(body, part);
	} else if (part->loan == NULL) {
		size_t len = part->left.len < EXPANDED_BYTES ? part->left.len : EXPANDED_BYTES;
		while (part->encoding == PORT_JSON && len < part->left.len &&
			(part->left.p[len] & 0xc0) == 0x80)
			len++; /* to the end of the character */
		encode(&body->text, rt_slice_of(part->left.p, len), part->encoding);
		consume(part, len);
	} else {
		uint64_t enough = port_body_bytes(body) + EXPANDED_BYTES;
		body->defers_values = true;
		while (part->expanded < part->loan->count && port_body_bytes(body) < enough)
			format_next(body, part);
		body->defers_values = false;
	}
	seal(body);
	rt_list_move(&body->parts, &later);
	body->text = last_text;
	pop_expanded(body); /* in case the items produced no bytes */
}

size_t port_body_read(struct port_body *body, uint8_t *to, size_t room)
{
	struct rt_writer out = rt_writer_of(to, room);
	while (room > 0 && port_body_bytes(body) > 0) {
		struct port_part *part = first_part(body);
		if (part == NULL && body->text.len <= room) {
			rt_put_bytes(&out, body->text.p, body->text.len);
			rt_buf_done(&body->text);
		} else if (part == NULL) {
			seal(body);
		} else if (part->loan != NULL || part->format_record != NULL ||
			   part->encoding != PORT_RAW) {
			expand(body, part);
		} else {
			size_t len = part->left.len < room ? part->left.len : room;
			rt_put_bytes(&out, part->left.p, len);
			room -= len;
			consume(part, len);
			pop_expanded(body);
		}
	}
	return (size_t)(out.p - to);
}

uint64_t port_body_bytes(const struct port_body *body)
{
	return body->parts_bytes + body->text.len;
}

struct port_memory port_body_memory(const struct port_body *body)
{
	struct port_memory memory = body->parts_memory;
	memory.text_bytes += body->text.len + body->owner_bytes;
	if (port_body_bytes(body) > 0)
		return memory;
	return (struct port_memory){ .unready_bytes = memory.text_bytes + memory.refs_bytes,
		.pinned_bytes = memory.pinned_bytes };
}

/* ---- HTTP/1 ---- */

void port_body_charge(const struct port_body *body, struct http_request *req)
{
	struct port_memory memory = port_body_memory(body);
	http_set_kept_bytes(req, memory.text_bytes + memory.refs_bytes,
		memory.pinned_bytes + memory.unready_bytes, port_body_bytes(body));
}

/* Empties the scratch body, and returns what it had. */
static uint64_t take_length(struct port_body *scratch)
{
	uint64_t bytes = scratch->text.len;
	rt_buf_clear(&scratch->text);
	return bytes;
}

/* The length of what is left of the part, or else some number above max_bytes. */
static uint64_t measure_part(
	const struct port_part *part, uint64_t max_bytes, struct port_body *scratch)
{
	uint64_t bytes = 0;
	if (part->format_record != NULL) {
		struct rt_reader records = rt_reader_of(part->left.p, part->left.len);
		while (rt_left(&records) > 0 && bytes <= max_bytes) {
			part->format_record(part->body->arg, &records, scratch);
			bytes += take_length(scratch) +
				 (rt_left(&records) > 0 ? strlen(part->between) : 0);
		}
	} else if (part->loan != NULL) {
		for (struct port_part rest = *part;
			rest.expanded < rest.loan->count && bytes <= max_bytes;) {
			format_next(scratch, &rest);
			bytes += take_length(scratch);
		}
	} else {
		encode(&scratch->text, part->left, part->encoding);
		bytes = take_length(scratch);
	}
	return bytes;
}

/* False if the body is too long to be measured. */
static bool measure(const struct port_body *body, uint64_t *ret_bytes)
{
	if (port_body_bytes(body) > HTTP_MEASURED_BYTES)
		return false;
	struct port_body scratch;
	port_body_init(&scratch, NULL, NULL, body->arg);
	uint64_t bytes = body->text.len;
	for (struct rt_list *link = body->parts.next;
		link != &body->parts && bytes <= HTTP_MEASURED_BYTES; link = link->next)
		bytes += measure_part(rt_list_entry(link, struct port_part, link),
			HTTP_MEASURED_BYTES - bytes, &scratch);
	ASSERT(rt_list_empty(&scratch.parts));
	port_body_done(&scratch);
	if (bytes > HTTP_MEASURED_BYTES)
		return false;
	*ret_bytes = bytes;
	return true;
}

/* Takes the next piece of the reply, which lies in `piece` or in `room`. */
static struct rt_slice next_piece(
	struct port_body *body, uint8_t piece[PIECE_BYTES], struct rt_buf *room)
{
	struct rt_slice text = rt_slice_of(piece, port_body_read(body, piece, PIECE_BYTES));
	if (body->indent.width == 0)
		return text;
	json_indent(&body->indent, text, room);
	if (port_body_bytes(body) == 0)
		rt_buf_char(room, '\n');
	return rt_buf_view(room);
}

bool port_body_reply(
	struct port_body *body, struct http_request *req, int status, const char *content_type)
{
	uint8_t piece[PIECE_BYTES];
	AUTO(rt_buf_done) struct rt_buf room = { .max = SIZE_MAX };
	struct rt_slice first = next_piece(body, piece, &room);
	if (port_body_bytes(body) == 0) {
		http_reply(req, status, content_type, first);
		return true;
	}
	uint64_t rest;
	if (http_wants_length(req) && body->indent.width == 0 && measure(body, &rest))
		http_stream_begin_sized(req, status, content_type, first.len + (size_t)rest);
	else
		http_stream_begin_finite(req, status, content_type);
	(void)http_stream_write(req, first); /* or the handler's on_close follows */
	return false;
}

bool port_body_stream(struct port_body *body, struct http_request *req)
{
	uint8_t piece[PIECE_BYTES];
	AUTO(rt_buf_done) struct rt_buf room = { .max = SIZE_MAX };
	if (port_body_bytes(body) > 0 && http_stream_backlog(req) < sizeof piece)
		(void)http_stream_write(req, next_piece(body, piece, &room));
	return port_body_bytes(body) == 0;
}
