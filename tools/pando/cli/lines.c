/* Lines of a file or a pipe. */
#include "tools/pando/cli/lines.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/text/utf8.h"

enum { CHUNK = 256 << 10, LONGEST = 512 << 20 };

void lines_ahead(struct app *a, struct rt_buf *ret)
{
	struct lines *l = a->script;
	if (l == NULL)
		return;
	rt_buf_put(ret, l->buf.p + l->at, l->buf.len - l->at);
	l->at = l->buf.len;
}

int lines_open(struct app *a, struct lines *ret, const char *name)
{
	bool in = name == NULL || strcmp(name, "-") == 0;
	*ret = (struct lines){ .name = in ? "standard input" : name };
	rt_buf_init(&ret->buf, LONGEST);
	rt_buf_reserve(&ret->buf, CHUNK);
	if (in)
		lines_ahead(a, &ret->buf);
	ret->fd = in ? STDIN_FILENO : open(name, O_RDONLY | O_CLOEXEC);
	return ret->fd >= 0 ? OK : app_fail(a, FAILED, "%s: %s", name, strerror(errno));
}

void lines_close(struct lines *l)
{
	if (l->fd > STDIN_FILENO)
		close(l->fd);
	rt_buf_done(&l->buf);
}

int64_t lines_start(const struct lines *l) { return l->buf.len == 0 ? lseek(l->fd, 0, SEEK_CUR) : -1; }

int lines_rewind(struct app *a, struct lines *l, int64_t start)
{
	rt_buf_clear(&l->buf);
	*l = (struct lines){ .name = l->name, .fd = l->fd, .buf = l->buf };
	if (lseek(l->fd, start, SEEK_SET) < 0)
		return app_fail(a, FAILED, "%s: cannot read it again: %s", l->name, strerror(errno));
	return OK;
}

/* Reads some more behind what is there. */
static int read_more(struct app *a, struct lines *l)
{
	rt_buf_drop(&l->buf, l->at);
	l->at = 0;
	int r = app_turn(a, -1, l->fd);
	if (r != OK)
		return app_stopped(a, r);
	if (!app_readable(l->fd))
		return OK;
	uint8_t *to = rt_buf_grow(&l->buf, CHUNK);
	if (to == NULL)
		return app_fail(a, FAILED, "%s, line %llu: line too long (the limit is 512 MB)",
			l->name, (unsigned long long)l->number + 1);
	ssize_t n = read(l->fd, to, CHUNK);
	l->buf.len -= CHUNK - (n > 0 ? (size_t)n : 0);
	l->end = n == 0;
	if (n < 0 && errno != EINTR)
		return app_fail(a, FAILED, "%s: %s", l->name, strerror(errno));
	return OK;
}

/* Consumes the LF of a CR LF, as soon as it has been read. */
static void skip_lf(struct lines *l)
{
	if (!l->after_cr || l->at == l->buf.len)
		return;
	l->at += l->buf.p[l->at] == '\n';
	l->after_cr = false;
}

static int check_encoding(struct app *a, const struct lines *l, char **line, size_t *len)
{
	/* on any line, because files get concatenated */
	size_t bom_len = utf8_bom_len(*line, (size_t)*len);
	*line += bom_len;
	*len -= bom_len;
	bool utf16 = strncmp(*line, "\xff\xfe", 2) == 0 || strncmp(*line, "\xfe\xff", 2) == 0;
	if (!utf16 && strlen(*line) == *len)
		return OK;
	return app_fail(a, FAILED, "%s, line %llu: %s; convert the file to UTF-8 text", l->name,
		(unsigned long long)l->number,
		utf16 ? "the file is UTF-16" : "NUL byte, as in UTF-16 or binary data");
}

int lines_next(struct app *a, struct lines *l, char **ret, size_t *ret_len)
{
	size_t len = 0; /* no end of a line before that */
	for (;;) {
		skip_lf(l);
		char *line = (char *)l->buf.p + l->at;
		size_t have = l->buf.len - l->at;
		while (len < have && line[len] != '\n' && line[len] != '\r')
			len++;
		if (len == have && l->end && have > 0) {
			rt_buf_char(&l->buf, '\n');
			l->is_unterminated = true;
			continue;
		}
		if (len < have) {
			l->after_cr = line[len] == '\r';
			line[len] = 0;
			*ret = line;
			*ret_len = len;
			l->at += len + 1;
			l->number++;
			skip_lf(l);
			return check_encoding(a, l, ret, ret_len);
		}
		*ret = NULL;
		if (l->end)
			return OK;
		int r = read_more(a, l);
		if (r != OK)
			return r;
	}
}
