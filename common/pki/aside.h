/* Work on files that a thread does for a caller who must not hang with their mount, as a loop with a session must not. */
#ifndef PANDO_ASIDE_H
#define PANDO_ASIDE_H

struct aside;

/* Runs the function on a detached thread that takes no signals. False without a thread. */
[[nodiscard]] bool aside_thread_start(void *(*fn)(void *), void *arg);

/* Starts run(arg). Once that has returned and the result has been freed, release(arg) is called, on either thread.
 * Without memory or a thread, it releases arg at once and returns NULL. */
struct aside *aside_start(void (*run)(void *arg), void (*release)(void *arg), void *arg);
/* The argument if the work has ended, or else NULL. */
void *aside_poll(struct aside *aside);
/* Likewise, but the first call waits for up to a second. */
void *aside_await(struct aside *aside);
/* Never waits. NULL is fine. */
void aside_free(struct aside *aside);

#endif
