/* Reading and writing small pieces of text: words of a line, numbers, UTF-8, times. Calls nothing. */
#ifndef PANDO_TEXT_H
#define PANDO_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/text/duration.h"
#include "common/text/path.h"
#include "common/text/utf8.h"

/* A line of the shell in words, as a POSIX shell takes them: blanks between, '...' as it stands, "..." with \"
 * and \\, a backslash before anything else that is to be taken as it is, # at a word's start begins a comment. */
struct words {
	char **word; /* ends with NULL */
	int n;
	const char **source; /* where each begins in the line, its quote included; NULL after words_split */
	char *text;  /* what they point into */
	char open;   /* the quote that was not closed, or 0 */
	const char *doubt; /* why the line must not be run, with the remedy; or NULL */
	bool fresh;  /* the line ends behind a blank: the next character begins a word */
	size_t last; /* where the last word begins in the line, its quote included */
};

void words_split(struct words *ret, const char *line, size_t len);
/* Copies one word that begins at line[at] to *to, and sets w->open; returns where it ends. */
size_t words_take(struct words *w, const char *line, size_t len, size_t at, char **to);
void words_done(struct words *w);

/* A whole number from low to high, decimal or 0x...: false when it is none. */
bool text_number(const char *s, int64_t low, int64_t high, int64_t *ret);
/* Ids are printed in hexadecimal and may have their top bit set; Java prints those as negative numbers. */
bool text_session_id(const char *text, int64_t *ret);
/* A size: "1000", "64k", "10M", "2G" (powers of 1024). */
bool text_size(const char *s, int64_t *ret_bytes);

/* Whether it is UTF-8 that a terminal shows as text: no control characters but tabs and newlines. */
bool text_printable(const void *p, size_t n);
/* The first character that reorders the text after it, or that is invisible and makes two names look alike; 0 for none.
 * The joiners and direction marks that some scripts need do not count. */
unsigned text_deceptive(const void *p, size_t n);

/* "2026-12-17 14:31:20" in local time, or with iso "2026-12-17T14:31:20.123Z". ret: 32 characters. */
void text_time(char *ret, int64_t unix_ms, bool iso);
/* "12.3 MB" and the like, and "1,234,567". ret: 32 characters. */
void text_bytes(char *ret, uint64_t bytes);
void text_count(char *ret, uint64_t n);

/* Cuts a path to the node above; / stays. */
void path_up(char *path);
/* Takes the slashes at its end away, and returns it. */
char *path_trim(char *path);

/* How many edits (insert, delete, change, swap neighbours) lie between two short words; for "did you mean". */
unsigned text_distance(const char *a, const char *b);

/* Copies the first server of HOST:PORT[,...][/CHROOT], without the blanks around it and cut to size. Returns the rest
 * of the list, or NULL after the last. */
const char *text_next_server(const char *list, char *ret_server, size_t size);

#endif
