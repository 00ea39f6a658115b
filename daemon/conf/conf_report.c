/* The diagnostics that reading a configuration produces: one line each, tagged with its severity.
 */
#include "daemon/conf/conf_int.h"

#include "schema/runtime/rt_auto.h"

static const char error_tag[] = "error: ", warning_tag[] = "warning: ";

__attribute__((format(printf, 3, 0))) static void append(
	struct rt_buf *notices, const char *tag, const char *fmt, va_list ap)
{
	if (notices == NULL)
		return;
	rt_buf_str(notices, tag);
	rt_buf_vfmt(notices, fmt, ap);
	rt_buf_char(notices, '\n');
}

void run_conf_notice(struct rt_buf *notices, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	append(notices, "", fmt, ap);
	va_end(ap);
}

void run_conf_warn(struct rt_buf *notices, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	append(notices, warning_tag, fmt, ap);
	va_end(ap);
}

bool run_conf_passed(struct run_conf_report *report, int result)
{
	if (result >= 0)
		return true;
	if (report->errors++ == 0) {
		report->result = result;
		if (report->first != NULL)
			*report->first = report->why;
	}
	run_conf_notice(report->notices, "%s%s", error_tag, report->why.text);
	return false;
}

void run_conf_fail(struct run_conf_report *report, const char *fmt, ...)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = RUN_CONF_LINE_BYTES_MAX };
	va_list ap;
	va_start(ap, fmt);
	rt_buf_vfmt(&text, fmt, ap);
	va_end(ap);
	run_conf_passed(report, rt_err_set(&report->why, PANDO_EINVAL, "%.*s", (int)text.len,
					(const char *)text.p));
}

static bool take_tag(struct rt_slice *line, const char *tag)
{
	size_t n = strlen(tag);
	if (line->len < n || memcmp(line->p, tag, n) != 0)
		return false;
	*line = rt_slice_of(line->p + n, line->len - n);
	return true;
}

bool run_conf_next_notice(const struct rt_buf *notices, size_t *inout_at,
	enum run_conf_level *ret_level, struct rt_slice *ret_text)
{
	if (*inout_at >= notices->len)
		return false;
	const uint8_t *p = notices->p + *inout_at;
	const uint8_t *end = memchr(p, '\n', notices->len - *inout_at);
	*ret_text = rt_slice_of(p, end != NULL ? (size_t)(end - p) : notices->len - *inout_at);
	*inout_at += ret_text->len + (size_t)1;
	*ret_level = take_tag(ret_text, error_tag)     ? RUN_CONF_ERROR
		     : take_tag(ret_text, warning_tag) ? RUN_CONF_WARN
						       : RUN_CONF_INFO;
	return true;
}
