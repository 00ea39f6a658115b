/* The characters that arrive at the shell's prompt, with pasted ones told apart from typed ones. The terminal marks a
 * paste ("bracketed paste"), so that a Tab or another control character in it is not taken for an editing key. */
#ifndef PANDO_KEYBOARD_H
#define PANDO_KEYBOARD_H

#include <wchar.h>

#include "tools/pando/cli/lines.h"

#define KEYBOARD_MARK_PASTES "\033[?2004h"
#define KEYBOARD_UNMARK_PASTES "\033[?2004l"
/* Stands for a byte that is not text. A line that has one must not run. */
#define KEYBOARD_NOT_TEXT L'\ufffd'
/* Stands for the text that keyboard_take_pasted returns. It cannot be typed. */
#define KEYBOARD_PASTE L'\237'
#define KEYBOARD_PASTE_NAME "\\237" /* in editrc(5) */

struct keyboard {
	struct app *app;
	void (*redraw)(struct app *a); /* after a stop, or a change of the window's size */
	struct rt_buf typed;           /* read, and not returned yet */
	struct lines pasted; /* the rest of a paste, which lines_ahead can hand to a command */
};

void keyboard_init(struct keyboard *k, struct app *a, void (*redraw)(struct app *a));
void keyboard_done(struct keyboard *k);

/* Forgets what was typed or pasted ahead. */
void keyboard_discard(struct keyboard *k);

/* Waits for a character, between tty_enter and tty_leave, while the clients work. Returns OK, INTERRUPTED, or FAILED at
 * the end of the input. The character is KEYBOARD_PASTE until all of a paste has been taken. */
[[nodiscard]] int keyboard_read(struct keyboard *k, wchar_t *ret);

bool keyboard_has_pasted(const struct keyboard *k);

/* The next character of a paste, which must have one. */
wchar_t keyboard_take_pasted(struct keyboard *k);

#endif
