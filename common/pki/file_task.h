/* Work on files, on a thread of its own, for a caller that must not hang with their mount. */
#ifndef PANDO_FILE_TASK_H
#define PANDO_FILE_TASK_H

struct file_task;

/* Runs the function on a detached thread that takes no signals. False without a thread. */
[[nodiscard]] bool thread_start_detached(void *(*fn)(void *), void *arg);

/* Starts run(arg). Once that has returned and the result has been freed, release(arg) is called, on either thread.
 * Without memory or a thread, it releases arg at once and returns NULL. */
struct file_task *file_task_start(void (*run)(void *arg), void (*release)(void *arg), void *arg);
/* The argument if the work has ended, or else NULL. */
void *file_task_poll(struct file_task *task);
/* Likewise, but the first call waits for up to a second. */
void *file_task_await(struct file_task *task);
/* Never waits. NULL is fine. */
void file_task_free(struct file_task *task);

#endif
