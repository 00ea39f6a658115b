#include "tools/pando/cli/shell_history.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/config_file/config_file.h"

/* Every command rewrites the file, so one pasted megabyte would slow down the next thousand. */
enum { HISTORY_LINES = 1000, SAVED_LINE_BYTES_MAX = 4096 };

/* A line that holds a password is not kept. That includes mistyped commands, and passwords where a hash belongs, so
 * this looks for the schemes anywhere in the line. */
static bool is_secret(const char *line)
{
	static const char *const marks[] = { "addauth", "aclid", "--auth", "pando_auth", "digest",
		"--encr" };
	AUTO(rt_freep) char *bare = rt_alloc(strlen(line) + 1);
	char *to = bare;
	for (; *line != 0; line++) {
		if (strchr(" \t'\"\\", *line) == NULL)
			*to++ = (char)tolower((unsigned char)*line);
	}
	*to = 0;
	bool secret = false;
	for (size_t i = 0; i < countof(marks); i++) {
		const char *at = strstr(bare, marks[i]);
		/* a node may well be called digest */
		secret = secret || (at != NULL && (strcmp(marks[i], "digest") != 0 ||
							  strchr(at, ':') != NULL));
	}
	for (const char *at = bare; (at = strstr(at, "auth:")) != NULL; at++)
		secret = secret || at[5] != ':'; /* auth::PERMS names nobody */
	return secret;
}

static History *new_lines(void)
{
	HistEvent event;
	History *lines = history_init();
	MUST(lines != NULL);
	history(lines, &event, H_SETSIZE, HISTORY_LINES);
	history(lines, &event, H_SETUNIQUE, 1);
	return lines;
}

/* False if the file is no history. Earlier versions kept some passwords, which are dropped here. */
static bool load(const char *file, History *lines)
{
	HistEvent event, entered;
	History *saved = new_lines();
	bool is_history = history(saved, &event, H_LOAD, file) >= 0;
	for (int r = history(saved, &event, H_LAST); r >= 0; r = history(saved, &event, H_PREV)) {
		if (!is_secret(event.str))
			history(lines, &entered, H_ENTER, event.str);
	}
	history_end(saved);
	return is_history;
}

/* Writes in place, which keeps the file's links, owner and mode, and only once it has the space. libedit gets a scratch
 * file, because it changes the mode of whatever it writes to. Returns 0 or an errno value. */
static int save(History *lines, int fd)
{
	HistEvent event;
	int scratch_fd = memfd_create("history", MFD_CLOEXEC);
	if (scratch_fd < 0)
		return errno;
	FILE *scratch = fdopen(scratch_fd, "w+");
	MUST(scratch != NULL);
	bool is_encoded = history(lines, &event, H_SAVE_FP, scratch) >= 0 && fflush(scratch) == 0;
	off_t size = ftello(scratch), at = 0;
	int error = is_encoded ? posix_fallocate(fd, 0, size) : errno;
	error = error == EOPNOTSUPP ? 0 : error;
	while (error == 0 && at < size)
		error = sendfile(fd, scratch_fd, &at, (size_t)(size - at)) < 0 ? errno : 0;
	if (error == 0 && ftruncate(fd, size) != 0)
		error = errno;
	(void)fclose(scratch);
	return error;
}

/* Returns NULL, or what went wrong. */
static const char *add_to_file(const char *file, const char *line)
{
	HistEvent event;
	struct stat st;
	int fd = open(file, O_RDWR | O_CREAT | O_CLOEXEC | O_NOCTTY, 0600);
	if (fd < 0)
		return strerror(errno);
	(void)flock(fd, LOCK_EX); /* some filesystems have no locks */
	History *lines = new_lines();
	const char *problem = "it holds something else";
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && (st.st_size == 0 || load(file, lines))) {
		history(lines, &event, H_ENTER, line);
		int error = save(lines, fd);
		problem = error != 0 ? strerror(error) : NULL;
	}
	history_end(lines);
	close(fd);
	return problem;
}

static void forget_file(struct shell_history *h)
{
	rt_free(h->file);
	h->file = NULL;
}

void shell_history_init(struct shell_history *h)
{
	const char *file = getenv("PANDO_HISTORY"), *home = getenv("HOME");
	struct stat st;
	*h = (struct shell_history){ .lines = new_lines() };
	if (file != NULL ? *file == '\0' : home == NULL)
		return;
	h->file = rt_format("%s%s", file ?: home, file != NULL ? "" : "/.pando_history");
	/* A device is the usual way to ask for no history. Even opening one, or a pipe, can have an effect. */
	if (stat(h->file, &st) == 0 && !S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode))
		forget_file(h);
	else
		(void)load(h->file, h->lines);
}

void shell_history_done(struct shell_history *h)
{
	history_end(h->lines);
	forget_file(h);
}

void shell_history_add(struct shell_history *h, struct app *a, const char *line)
{
	HistEvent event;
	if (line[strspn(line, " \t\r\n")] == '\0' || is_secret(line))
		return;
	history(h->lines, &event, H_ENTER, line);
	bool is_saved = h->file != NULL && strlen(line) <= SAVED_LINE_BYTES_MAX;
	const char *problem = is_saved ? add_to_file(h->file, line) : NULL;
	if (problem == NULL)
		return;
	app_warn(a, "cannot write the history to %s: %s; name another file in PANDO_HISTORY",
		h->file, problem);
	forget_file(h);
}
