/* The log for people: standard error, one line an event, from any thread. Text or JSON; a level below which
 * nothing is said. */
#ifndef PANDO_RUN_SAY_H
#define PANDO_RUN_SAY_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum run_conf_level { RUN_CONF_ERROR, RUN_CONF_WARN, RUN_CONF_INFO, RUN_CONF_DEBUG };
enum run_conf_format { RUN_CONF_TEXT, RUN_CONF_JSON };

/* Before the first thread. */
void say_init(enum run_conf_level level, enum run_conf_format format);

/* One line; the format is rt_buf_fmt's. */
__attribute__((format(printf, 2, 3))) void say(enum run_conf_level level, const char *fmt, ...);

/* Says why pandod ends, and nothing is said after it: people look at the last line. */
void say_last(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* The same, and ends the program at once, with status 1: nothing that is not durable was promised to anyone. */
_Noreturn void run_fatal(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* Writes some of these lines to standard error as they are, without blocking and never in the middle of a line of
 * the log. Returns how many bytes, or a negative errno: -EAGAIN if it takes none now. The caller has to write the rest
 * of a line that is cut; the log's own lines are dropped until then. */
ssize_t say_try_write(const void *lines, size_t len);

/* For what may come often: at most one line a second for each limiter; what was left out is counted in the
 * next line. A limiter belongs to one thread. */
struct say_limiter {
	int64_t last_ms;
	uint64_t left_out;
};
__attribute__((format(printf, 4, 5))) void say_limited(struct say_limiter *limiter, int64_t now_ms,
	enum run_conf_level level, const char *fmt, ...);

#endif
