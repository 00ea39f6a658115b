/* Reading configuration files: their bytes, their encoding and their lines. The syntax is that of
 * common/text/properties.h. */
#include "daemon/conf/conf_int.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/text/properties.h"
#include "common/text/utf16.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"

int run_conf_decode(
	const char *name, struct rt_slice text, struct rt_buf *out, struct rt_err *ret_err)
{
	bool little = text.len >= 2 && text.p[0] == 0xff && text.p[1] == 0xfe;
	bool big = text.len >= 2 && text.p[0] == 0xfe && text.p[1] == 0xff;
	if (!little && !big) {
		if (text.len >= 2 && (text.p[0] == 0 || text.p[1] == 0))
			return rt_err_set(ret_err, PANDO_EINVAL,
				"%.*s: the file is binary, or UTF-16 without a byte order mark; "
				"save it as UTF-8",
				CUT(name));
		rt_buf_slice(out, text);
		return 0;
	}
	bool converted = utf16_to_utf8(little ? "UTF-16LE" : "UTF-16BE", rt_slice_of(text.p + 2, text.len - 2), out);
	if (!converted || memchr(out->p, 0, out->len) != NULL)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%.*s: the file has a UTF-16 byte order mark but cannot be read as UTF-16; "
			"save it as UTF-8",
			CUT(name));
	return 0;
}

static void take_line(struct run_conf *conf, const char *name, const struct property *line,
	struct run_conf_report *report)
{
	struct rt_buf b;
	rt_buf_init(&b, RUN_CONF_LINE_BYTES_MAX);
	rt_buf_fmt(&b, "%.*s:%u", CUT(name), line->line);
	rt_buf_char(&b, '\0');
	const char *where = (const char *)b.p;
	if (line->error == PROPERTY_BAD_ESCAPE)
		run_conf_fail(report,
			"%s: invalid \\u escape: expected four hexadecimal digits of a Unicode "
			"character; write a literal backslash as \\\\",
			where);
	else if (line->error == PROPERTY_TOO_LONG)
		run_conf_fail(report, "%s: the line is longer than %d bytes", where,
			RUN_CONF_LINE_BYTES_MAX);
	else
		run_conf_passed(report, run_conf_assign(conf, line->key, line->value, where,
						report->notices, &report->why));
	rt_buf_done(&b);
}

bool run_conf_take_text(struct run_conf *conf, const char *name, struct rt_slice text,
	struct run_conf_report *report)
{
	struct rt_buf utf8;
	rt_buf_init(&utf8, 2 * (size_t)text.len + 1);
	bool complete = run_conf_passed(report, run_conf_decode(name, text, &utf8, &report->why));
	struct properties reader;
	struct property line;
	properties_init(&reader, rt_slice_of(utf8.p, utf8.len), RUN_CONF_LINE_BYTES_MAX);
	while (complete && properties_next(&reader, &line)) {
		complete = report->errors < RUN_CONF_ERRORS_MAX;
		if (complete)
			take_line(conf, name, &line, report);
		else
			run_conf_fail(report, "%.*s:%u: too many errors; the rest was not checked",
				CUT(name), line.line);
	}
	properties_done(&reader);
	rt_buf_done(&utf8);
	return complete;
}

int run_conf_parse_text(struct run_conf *conf, const char *name, const void *text, size_t len,
	struct rt_buf *notices, struct rt_err *ret_err)
{
	struct run_conf_report report = { .notices = notices, .first = ret_err };
	run_conf_take_text(conf, name, rt_slice_of(text, len), &report);
	return report.result;
}

static int read_all(int fd, const char *path, struct rt_buf *out, struct rt_err *ret_err)
{
	for (;;) {
		if (out->len > RUN_CONF_FILE_BYTES_MAX)
			return rt_err_set(ret_err, PANDO_ELIMIT,
				"%.*s: larger than %d bytes, the limit for a configuration file",
				CUT(path), RUN_CONF_FILE_BYTES_MAX);
		uint8_t *room = rt_buf_grow(out, 4096);
		ASSERT(room != NULL);
		ssize_t n = read(fd, room, 4096);
		int e = errno;
		out->len -= 4096 - (size_t)(n > 0 ? n : 0);
		if (n == 0)
			return 0;
		if (n < 0 && e != EINTR)
			return rt_err_set(ret_err, PANDO_EIO, "%.*s: cannot read the file: %s",
				CUT(path), strerror(e));
	}
}

int run_conf_read_file(
	const char *path, const char *what, struct rt_buf *out, struct rt_err *ret_err)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0) {
		int code = errno == ENOENT || errno == ENOTDIR ? PANDO_ENOENT
			   : errno == EACCES                   ? PANDO_EACCES
							       : PANDO_EIO;
		return rt_err_set(ret_err, code, "%.*s: cannot open the %s: %s", CUT(path), what,
			strerror(errno));
	}
	int r = read_all(fd, path, out, ret_err);
	close(fd);
	return r;
}

bool run_conf_take_file(struct run_conf *conf, const char *path, struct run_conf_report *report)
{
	const char *what = conf->in_dynamic_file ? "dynamic configuration file"
						 : "configuration file";
	struct rt_buf text;
	rt_buf_init(&text, RUN_CONF_FILE_BYTES_MAX + 2 * 4096);
	bool complete =
		run_conf_passed(report, run_conf_read_file(path, what, &text, &report->why));
	if (complete && !conf->in_dynamic_file)
		run_conf_replace(&conf->file, path);
	complete = complete &&
		   run_conf_take_text(conf, path, rt_slice_of(text.p, text.len), report);
	rt_buf_done(&text);
	return complete;
}

int run_conf_load_file(
	struct run_conf *conf, const char *path, struct rt_buf *notices, struct rt_err *ret_err)
{
	struct run_conf_report report = { .notices = notices, .first = ret_err };
	run_conf_take_file(conf, path, &report);
	return report.result;
}
