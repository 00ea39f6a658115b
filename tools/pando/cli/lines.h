/* Lines of a file or a pipe. While the next one is waited for, the clients work: what was asked is sent, and the
 * session lives. */
#ifndef PANDO_LINES_H
#define PANDO_LINES_H

#include "tools/pando/cli/app.h"

struct lines {
	const char *name; /* for messages */
	int fd;
	uint64_t number; /* of the last line, from 1 */
	struct rt_buf buf;
	size_t at; /* where the next one begins in it */
	bool end;
	bool is_unterminated; /* the input has ended within the last line */
	bool after_cr; /* the last line ended in CR, whose LF may still come */
};

/* name: a file, or - or NULL for standard input. OK, or FAILED after a message. lines_close either way. */
int lines_open(struct app *a, struct lines *ret, const char *name);
void lines_close(struct lines *l);

/* Before anything is read: where the input begins, or -1 if it can be read only once, as a pipe. */
int64_t lines_start(const struct lines *l);
/* Goes back there. OK, or FAILED after a message. */
int lines_rewind(struct app *a, struct lines *l, int64_t start);

/* Standard input goes on with what the shell has read of it and not run yet: puts that into ret. */
void lines_ahead(struct app *a, struct rt_buf *ret);

/* Lines end in LF, CR LF or CR; a UTF-8 byte order mark is dropped, and UTF-16 is refused.
 * The next line without its end, until the next call; a zero stands behind it. *ret is NULL at the end. OK, or a
 * status after a message. */
int lines_next(struct app *a, struct lines *l, char **ret, size_t *ret_len);

#endif
