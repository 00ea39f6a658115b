/* What a call has still to send: a queue of encoded text, of loans (key_loan.h) and of records. Loans and records are
 * encoded only as the client takes them, a few kilobytes ahead, and long values go out straight from their blocks. So
 * a loan takes little memory however long it is, and however many clients get the same value. */
#ifndef PANDO_PORT_BODY_H
#define PANDO_PORT_BODY_H

#include "common/text/json_indent.h"
#include "daemon/core/state/keys/key_loan.h"
#include "daemon/net/http/http.h"

/* Finds out, a bounded amount at a time, which blocks only the bodies of one event loop keep alive. */
struct port_scale;
struct port_scale *port_scale_new(struct event_base *base);
/* Call it once all bodies that use the scale are done. */
void port_scale_free(struct port_scale *scale);

struct port_memory {
	size_t text_bytes;
	size_t refs_bytes;    /* of loans */
	size_t unready_bytes; /* in place of both, while the client has nothing to take */
	size_t pinned_bytes;  /* its share of the blocks that only loans keep alive */
};

struct port_body {
	/* The end of the queue. The owner appends to this buffer, and may set its maximum size. */
	struct rt_buf text;
	size_t owner_bytes;        /* that the owner keeps to format records; they count as text */
	struct json_indent indent; /* with a width, port_body_reply sends indented JSON */

	struct rt_list parts, kept;
	uint64_t parts_bytes;
	struct port_memory parts_memory;
	bool defers_values;
	struct port_scale *scale;
	void (*on_weighed)(void *arg);
	void *arg;
};

/* on_weighed is called from the event loop when port_body_memory has changed by itself, and may end the body.
 * Both it and the scale may be NULL for a body that gets no loan. */
void port_body_init(
	struct port_body *body, struct port_scale *scale, void (*on_weighed)(void *arg), void *arg);
/* Empties the body, which can then be used again. */
void port_body_done(struct port_body *body);

/* Appends one item to `out`, the same each time it is called for it. arg is the body's. */
typedef void port_format_fn(void *arg, const struct key_item *item, struct port_body *out);
/* Appends the items of a loan, which it takes over, with static text between them. */
void port_body_add_loan(
	struct port_body *body, struct key_loan *loan, port_format_fn *format, const char *between);
/* Reads one record, and appends its item to `out`. arg is the body's. */
typedef void port_record_fn(void *arg, struct rt_reader *records, struct port_body *out);
/* The same as port_body_add_loan for a list that the tree cannot lend, in a compact form of the caller's choice. The
 * records are copied. The text overflows if they exceed its maximum size. */
void port_body_add_records(struct port_body *body, struct rt_slice records, port_record_fn *format,
	const char *between);
/* PORT_JSON is for valid UTF-8, and gives the inside of a JSON string. */
enum port_encoding { PORT_RAW, PORT_BASE64, PORT_JSON };
/* Appends bytes in that encoding. In a port_format_fn they must be the item's. */
void port_body_add_value(
	struct port_body *body, struct rt_slice value, enum port_encoding encoding);
/* Has a loan count towards the body's memory before it can be sent. It stays the caller's, who may change it. */
struct port_part *port_body_keep(struct port_body *body, struct key_loan *loan);
/* Undoes port_body_keep, which must happen before port_body_done, and returns the loan. NULL gives NULL. */
struct key_loan *port_body_release(struct port_part *kept);

/* Takes out as many bytes as there are and fit, and returns how many. */
size_t port_body_read(struct port_body *body, uint8_t *to, size_t room);
/* About how many bytes are left; 0 exactly if it is empty. */
uint64_t port_body_bytes(const struct port_body *body);
/* The memory that it holds. */
struct port_memory port_body_memory(const struct port_body *body);
/* Charges that to the request's connection. */
void port_body_charge(const struct port_body *body, struct http_request *req);

/* Finishes the request with a short body, and returns true. For a long one it only begins a stream. */
bool port_body_reply(
	struct port_body *body, struct http_request *req, int status, const char *content_type);
/* Gives the request's stream the next chunk, unless that has a backlog. True once the body is empty. */
bool port_body_stream(struct port_body *body, struct http_request *req);

#endif
