/* What the command prints: text for people, JSON for programs, both through one buffer.
 *
 * JSON is written as it comes, without a tree in memory: js_open, js_key and a value, js_close. Commas are put
 * where they belong. Bytes of a node are a string where they are UTF-8, and base64 otherwise.
 *
 * On a terminal, control characters other than tabs and line ends are escaped, whichever function printed them.
 * Only out_control gets them through. */
#ifndef PANDO_OUT_H
#define PANDO_OUT_H

#include <stdio.h>

#include "schema/runtime/rt_buf.h"

enum colour { PLAIN, DIM, BOLD, BLUE, GREEN, YELLOW, RED };

struct out {
	struct rt_buf buf;
	int fd;        /* -1: nothing leaves it */
	int error;     /* errno of the first write that failed; everything after it is dropped */
	bool json;     /* -o json */
	bool terminal; /* somebody looks at it */
	bool colours;
	bool may_lag;   /* see out_init_pipe */
	size_t sent;    /* bytes at the start of buf that are written */
	size_t checked; /* bytes at the start of buf that are fit for a terminal */
	bool comma;     /* the next JSON value needs one in front */
};

/* fd: where to; asks the kernel whether it is a terminal. Colours unless NO_COLOR is set or TERM is dumb. */
void out_init(struct out *o, int fd);
/* For a pipe whose reader, such as a pager, must not hold up the session. What it does not take stays in the buffer
 * until a later flush. */
void out_init_pipe(struct out *o, int fd);
void out_done(struct out *o);

/* Drops what is buffered. */
void out_discard(struct out *o);
/* Writes what is buffered. 0, or -1 with o->error set (also by an earlier call). */
int out_flush(struct out *o);
/* Flushes when much is buffered; for those who print much. */
int out_pace(struct out *o);

void out_str(struct out *o, const char *s);
void out_bytes(struct out *o, const void *p, size_t n);
void out_char(struct out *o, char c);
__attribute__((format(printf, 2, 3))) void out_fmt(struct out *o, const char *fmt, ...);
/* A terminal control sequence of our own; never text from the tree or from a server. */
void out_control(struct out *o, const char *sequence);
/* From here on in that colour, where colours are wanted. */
void out_colour(struct out *o, enum colour c);
/* Text in a colour, then plain again. */
void out_in(struct out *o, enum colour c, const char *s);
/* Whether the terminal goes on in the next line when one is too long; else that is cut, and a line is a line. */
void out_wrap(struct out *o, bool wrap);
/* Columns of the terminal, 80 where that is unknown. */
int out_columns(const struct out *o);
/* The same, but 0 where it is unknown. */
int out_known_columns(const struct out *o);
/* Its lines, 24 where that is unknown. */
int out_rows(const struct out *o);

/* A node's data for people: text as it is; anything else with offsets, in hexadecimal and as characters, as
 * hexdump -C shows it. Ends the line. */
void out_data(struct out *o, const void *p, size_t n);
/* Names and short values on one line: control characters and what is no UTF-8 as \xNN. */
void out_shown(struct out *o, const char *p, size_t n);
/* out_shown for a string. */
void out_name(struct out *o, const char *s);
/* How many columns of the terminal a name takes. */
size_t out_width(const char *s);
/* Names in as many columns as fit, sorted downwards as ls does; each is shown in full. */
void out_names(struct out *o, const char *const *names, size_t n);

void js_open(struct out *o, char bracket);  /* { or [ */
void js_close(struct out *o, char bracket); /* } or ] */
/* Ends a document or a JSON line. */
void js_end(struct out *o);
void js_key(struct out *o, const char *key);
void js_text(
	struct out *o, const char *p, size_t n); /* must be UTF-8; what is not becomes U+FFFD */
void js_str(struct out *o, const char *s);       /* NULL: null */
void js_i64(struct out *o, int64_t v);
void js_bool(struct out *o, bool v);
void js_null(struct out *o);
void js_real(struct out *o, double v, int digits);
/* key: "text", or key + "64": base64, or key: null when p is NULL. */
void js_data(struct out *o, const char *key, const void *p, size_t n);
/* js_key and a value. */
void js_put_str(struct out *o, const char *key, const char *s);
void js_put_i64(struct out *o, const char *key, int64_t v);
void js_put_bool(struct out *o, const char *key, bool v);

#endif
