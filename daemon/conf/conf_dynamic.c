/* Rewriting dynamicConfigFile after a reconfig. */
#include "daemon/conf/conf_int.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define TEMPORARY_SUFFIX ".XXXXXX"

/* The next start has to listen as this one does, and must not find two different client ports. */
static void keep_listeners(const struct run_conf *conf, struct member *m)
{
	const struct run_conf_member *self = run_conf_self(conf);
	struct member own;
	int rc = member_parse(rt_slice_str(self->text), &own, NULL);
	ASSERT(rc == 0);
	if (member_is_anywhere(&own))
		m->host = own.host;
	const char *port_at = run_conf_given_at(conf, "clientPort");
	bool static_port = port_at != NULL && strcmp(port_at, self->at) != 0;
	if (static_port && m->client_port >= 0 && m->client_port != conf->client_port) {
		m->client_host = own.client_host;
		m->client_port = own.client_port;
	}
}

void run_conf_print_dynamic_line(
	const struct run_conf *conf, uint32_t id, struct rt_slice line, struct rt_buf *out)
{
	struct member m;
	if (member_parse(line, &m, NULL) != 0)
		return;
	if (id == (uint32_t)conf->server_id)
		keep_listeners(conf, &m);
	rt_buf_fmt(out, "server.%u=", id);
	member_print(&m, out);
	for (size_t i = 0; i < conf->member_count; i++)
		if (conf->members[i].id == id && conf->members[i].secure != NULL)
			rt_buf_fmt(
				out, m.client_port < 0 ? ";;%s" : ";%s", conf->members[i].secure);
	rt_buf_char(out, '\n');
}

/* These three return false with errno set. */
static bool fill(int fd, const struct stat *like, struct rt_slice text)
{
	/* Only root can give a file away. For others, the mode keeps it readable. */
	if (fchown(fd, like->st_uid, like->st_gid) != 0 && errno != EPERM && errno != EINVAL)
		return false;
	for (size_t at = 0; at < text.len;) {
		ssize_t written = write(fd, text.p + at, text.len - at);
		if (written < 0 && errno != EINTR)
			return false;
		at += written > 0 ? (size_t)written : 0;
	}
	return fchmod(fd, like->st_mode & 0777) == 0 && fsync(fd) == 0;
}

static bool sync_directory(const char *path)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return false;
	int error = fsync(fd) == 0 ? 0 : errno;
	close(fd);
	errno = error;
	return error == 0;
}

static bool replace(const char *name, struct rt_slice text)
{
	char path[PATH_MAX], temporary[PATH_MAX + sizeof TEMPORARY_SUFFIX];
	struct stat st;
	if (realpath(name, path) == NULL || stat(path, &st) != 0 || access(path, W_OK) != 0)
		return false;
	if ((st.st_mode & (S_IWUSR | S_IWGRP | S_IWOTH)) == 0) { /* access(2) would let root pass */
		errno = EACCES;
		return false;
	}
	size_t len = strlen(path);
	memcpy(temporary, path, len + 1);
	memcpy(temporary + len, TEMPORARY_SUFFIX, sizeof TEMPORARY_SUFFIX);
	int fd = mkostemp(temporary, O_CLOEXEC);
	if (fd < 0)
		return false;
	int error = fill(fd, &st, text) && rename(temporary, path) == 0 ? 0 : errno;
	close(fd);
	if (error == 0)
		return sync_directory(dirname(path));
	unlink(temporary);
	errno = error;
	return false;
}

int run_conf_save_dynamic(const struct run_conf *conf, struct rt_slice text, struct rt_err *ret_err)
{
	struct stat st;
	if (stat(conf->dynamic_file, &st) == 0 && !S_ISREG(st.st_mode))
		return rt_err_set(ret_err, PANDO_EACCES,
			"cannot rewrite %.*s with the new members: it is not a regular file; copy the "
			"server lines from `pando members`",
			CUT(conf->dynamic_file));
	if (replace(conf->dynamic_file, text))
		return 0;
	bool denied = errno == EACCES || errno == EPERM || errno == EROFS;
	return rt_err_set(ret_err, denied ? PANDO_EACCES : PANDO_EIO,
		"cannot rewrite %.*s with the new members: %s; copy the server lines from "
		"`pando members`, or make the file and its directory writable",
		CUT(conf->dynamic_file), strerror(errno));
}
