#include "daemon/os/os_say.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "daemon/os/os_json.h"
#include "daemon/os/os_service.h"
#include "schema/runtime/rt_buf.h"

static enum run_conf_level least = RUN_CONF_INFO;
static enum run_conf_format how = RUN_CONF_TEXT;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static bool
	over; /* what ended the program is the last line, whatever other threads still have to say */

static bool mid_line; /* say_try_write has written part of one */

static const char *const names[] = { "error", "warn", "info", "debug" };
static const int priorities[] = { LOG_ERR, LOG_WARNING, LOG_INFO, LOG_DEBUG };

void say_init(enum run_conf_level level, enum run_conf_format format)
{
	least = level;
	how = format;
}

static void put_json(struct rt_buf *b, const char *when, unsigned ms, enum run_conf_level level,
	const struct rt_buf *text)
{
	json_t *line = json_object();
	os_json_set(line, "time", json_sprintf("%s.%03uZ", when, ms));
	os_json_set(line, "level", json_string(names[level]));
	os_json_set(line, "message", os_json_text(rt_slice_of(text->p, text->len)));
	os_json_write(line, OS_JSON_ASCII, b);
	rt_buf_char(b, '\n');
}

/* A line is one line whatever a client put into it. */
static void put_plain_text(struct rt_buf *b, const uint8_t *p, size_t len)
{
	for (size_t i = 0; i < len; i++)
		rt_buf_char(b, p[i] < 0x20 || p[i] == 0x7f ? '?' : (char)p[i]);
}

static void put_line(enum run_conf_level level, const struct rt_buf *text, bool last)
{
	struct timespec ts;
	struct tm tm;
	char when[32];
	clock_gettime(CLOCK_REALTIME, &ts);
	gmtime_r(&ts.tv_sec, &tm);
	size_t n = strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%S", &tm);
	when[n] = '\0';
	struct rt_buf line;
	rt_buf_init(&line, 64u << 10);
	rt_buf_str(&line, os_service_priority(priorities[level]));
	unsigned ms = (unsigned)(ts.tv_nsec / 1000000);
	if (how == RUN_CONF_JSON) {
		put_json(&line, when, ms, level, text);
	} else {
		rt_buf_fmt(&line, "%s.%03uZ %s ", when, ms, names[level]);
		put_plain_text(&line, text->p, text->len);
		rt_buf_char(&line, '\n');
	}
	pthread_mutex_lock(&lock);
	if (over) {
		pthread_mutex_unlock(&lock);
		rt_buf_done(&line);
		return;
	}
	over = last;
	/* a reader of the log that has stopped reading must not stop the server: lines are dropped and counted */
	static uint64_t dropped;
	struct pollfd ready = { .fd = STDERR_FILENO, .events = POLLOUT };
	if (poll(&ready, 1, 0) == 0 || (mid_line && !last)) {
		dropped++;
		pthread_mutex_unlock(&lock);
		rt_buf_done(&line);
		return;
	}
	if (dropped > 0 && how == RUN_CONF_TEXT)
		dprintf(STDERR_FILENO,
			"%s%s.%03uZ warn dropped %llu log lines because standard error was not being read\n",
			os_service_priority(LOG_WARNING), when, ms, (unsigned long long)dropped);
	dropped = 0;
	for (size_t at = 0; at < line.len;) {
		ssize_t got = write(STDERR_FILENO, line.p + at, line.len - at);
		if (got <= 0)
			break; /* nobody reads the log: that is no reason to stop serving */
		at += (size_t)got;
	}
	pthread_mutex_unlock(&lock);
	rt_buf_done(&line);
}

ssize_t say_try_write(const void *lines, size_t len)
{
	const char *text = lines;
	if (len > PIPE_BUF) { /* what a pipe that is ready takes without blocking */
		const char *newline = memrchr(text, '\n', PIPE_BUF);
		len = newline != NULL ? (size_t)(newline - text) + 1 : PIPE_BUF;
	}
	struct pollfd ready = { .fd = STDERR_FILENO, .events = POLLOUT };
	ssize_t count = -EAGAIN;
	pthread_mutex_lock(&lock);
	if (!over && poll(&ready, 1, 0) > 0) {
		count = write(STDERR_FILENO, text, len);
		count = count > 0 ? count : count < 0 ? -errno : -EIO;
	}
	if (count > 0)
		mid_line = text[count - 1] != '\n';
	pthread_mutex_unlock(&lock);
	return count;
}

__attribute__((format(printf, 3, 0))) static void vsay(
	enum run_conf_level level, uint64_t left_out, const char *fmt, va_list ap)
{
	struct rt_buf text;
	rt_buf_init(&text, 8u << 10);
	rt_buf_vfmt(&text, fmt, ap);
	if (left_out > 0)
		rt_buf_fmt(&text, " (%llu similar messages suppressed)",
			(unsigned long long)left_out);
	put_line(level, &text, false);
	rt_buf_done(&text);
}

void say(enum run_conf_level level, const char *fmt, ...)
{
	if (level > least)
		return;
	va_list ap;
	va_start(ap, fmt);
	vsay(level, 0, fmt, ap);
	va_end(ap);
}

void say_limited(struct say_limiter *limiter, int64_t now_ms, enum run_conf_level level,
	const char *fmt, ...)
{
	if (level > least)
		return;
	if (limiter->last_ms != 0 && now_ms - limiter->last_ms < 1000) {
		limiter->left_out++;
		return;
	}
	va_list ap;
	va_start(ap, fmt);
	vsay(level, limiter->left_out, fmt, ap);
	va_end(ap);
	*limiter = (struct say_limiter){ .last_ms = now_ms };
}

__attribute__((format(printf, 1, 0))) static void say_end(const char *fmt, va_list ap)
{
	struct rt_buf text;
	rt_buf_init(&text, 8u << 10);
	rt_buf_str(&text, "pandod exiting: ");
	rt_buf_vfmt(&text, fmt, ap);
	put_line(RUN_CONF_ERROR, &text, true);
	rt_buf_done(&text);
}

void say_last(const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	say_end(fmt, ap);
	va_end(ap);
}

_Noreturn void run_fatal(const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	say_end(fmt, ap);
	va_end(ap);
	_exit(1);
}
