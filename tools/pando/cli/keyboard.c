#include "tools/pando/cli/keyboard.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "tools/pando/cli/tty.h"

#define PASTE_BEGIN "\033[200~"
#define PASTE_END "\033[201~"

enum {
	MARK_BYTES = sizeof PASTE_BEGIN - 1,
	PASTE_BYTES_MAX = 16 << 20,
	/* An ESC that nothing follows for this long is the Escape key. This is readline's default. */
	ESCAPE_MS = 500,
	RECHECK_MS = 250, /* a signal that arrives just before a wait does not end it */
};

void keyboard_init(struct keyboard *k, struct app *a, void (*redraw)(struct app *a))
{
	*k = (struct keyboard){ .app = a, .redraw = redraw };
	rt_buf_init(&k->typed, SIZE_MAX);
	rt_buf_init(&k->pasted.buf, PASTE_BYTES_MAX);
	rt_buf_reserve(&k->pasted.buf, 1);
}

void keyboard_done(struct keyboard *k)
{
	rt_buf_done(&k->typed);
	rt_buf_done(&k->pasted.buf);
}

void keyboard_discard(struct keyboard *k)
{
	rt_buf_clear(&k->typed);
	rt_buf_clear(&k->pasted.buf);
	k->pasted.at = 0;
}

/* Adds a byte to `typed`, unless the deadline comes first. It reads no more, since what follows a line may be the input
 * of that line's command. */
static int read_byte(struct keyboard *k, int64_t deadline_ms)
{
	for (;;) {
		if (tty_needs_redraw())
			k->redraw(k->app);
		if (app_interrupted() || app_told_to_end())
			return INTERRUPTED;
		if (app_readable(STDIN_FILENO)) {
			char byte;
			ssize_t n = read(STDIN_FILENO, &byte, 1);
			if (n > 0)
				rt_buf_char(&k->typed, byte);
			if (n >= 0 || errno != EINTR)
				return n > 0 ? OK : FAILED;
			continue;
		}
		if (app_now() >= deadline_ms)
			return OK;
		k->app->idle = true;
		(void)app_turn(k->app, RECHECK_MS, STDIN_FILENO);
		k->app->idle = false;
	}
}

static bool begins_mark(const struct rt_buf *typed, const char *mark)
{
	return typed->len == 0 ||
	       (typed->len <= MARK_BYTES && memcmp(typed->p, mark, typed->len) == 0);
}

/* Reads a whole paste, so that its end mark never reaches a command. Its lines get LF as their end. */
static int read_paste(struct keyboard *k)
{
	struct rt_buf *text = &k->pasted.buf;
	bool after_cr = false;
	keyboard_discard(k);
	while (k->typed.len < MARK_BYTES) {
		int r = read_byte(k, INT64_MAX);
		if (r != OK)
			return r;
		for (; !begins_mark(&k->typed, PASTE_END); rt_buf_drop(&k->typed, 1)) {
			char byte = (char)k->typed.p[0];
			if (byte != '\n' || !after_cr)
				rt_buf_put(text, byte == '\r' ? "\n" : &byte, 1);
			after_cr = byte == '\r';
		}
	}
	rt_buf_clear(&k->typed);
	if (!text->overflow)
		return OK;
	return app_fail(k->app, INTERRUPTED, "the paste has more than %d MiB; use `shell FILE`",
		PASTE_BYTES_MAX >> 20);
}

/* Returns the character's length, or 0 if it is incomplete. An invalid byte is a character of its own. */
static size_t decode(const uint8_t *bytes, size_t len, wchar_t *ret)
{
	size_t used = len > 0 ? mbrtowc(ret, (const char *)bytes, len, &(mbstate_t){ 0 })
			      : (size_t)-2;
	/* libedit takes the C1 controls for Meta keys. */
	if (used >= (size_t)-2 || (*ret >= 0x80 && *ret < 0xa0))
		*ret = KEYBOARD_NOT_TEXT;
	if (used == (size_t)-2)
		return 0;
	return used == (size_t)-1 || used == 0 ? 1 : used;
}

bool keyboard_has_pasted(const struct keyboard *k) { return k->pasted.at < k->pasted.buf.len; }

wchar_t keyboard_take_pasted(struct keyboard *k)
{
	struct lines *pasted = &k->pasted;
	wchar_t c;
	size_t used = decode(pasted->buf.p + pasted->at, pasted->buf.len - pasted->at, &c);
	pasted->at += used > 0 ? used : 1;
	return (c < L' ' && c != L'\t' && c != L'\n') || c == 0x7f ? KEYBOARD_NOT_TEXT : c;
}

int keyboard_read(struct keyboard *k, wchar_t *ret)
{
	bool is_escape_key = false;
	for (int r = OK;;) {
		if (r != OK)
			return r;
		if (keyboard_has_pasted(k)) {
			*ret = KEYBOARD_PASTE;
			return OK;
		}
		size_t had = k->typed.len, used = decode(k->typed.p, had, ret);
		bool may_be_mark = !is_escape_key && begins_mark(&k->typed, PASTE_BEGIN);
		if (used > 0 && !may_be_mark) {
			rt_buf_drop(&k->typed, used);
			return OK;
		}
		if (may_be_mark && had == MARK_BYTES) {
			r = read_paste(k);
		} else {
			r = read_byte(
				k, may_be_mark && had == 1 ? app_now() + ESCAPE_MS : INT64_MAX);
			is_escape_key = k->typed.len == had;
		}
	}
}
