#include "daemon/os/os_service.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/files/dirname.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_buf.h"

bool os_is_service(void)
{
	const char *pid = getenv("SYSTEMD_EXEC_PID");
	if (pid == NULL) /* before systemd 248 */
		return getenv("INVOCATION_ID") != NULL && getppid() == 1;
	return strtol(pid, NULL, 10) == getpid();
}

bool os_service_listens(void) { return getenv("NOTIFY_SOCKET") != NULL; }

bool os_service_notify(const char *assignments, bool wait)
{
	struct sockaddr_un to = { .sun_family = AF_UNIX };
	const char *name = getenv("NOTIFY_SOCKET");
	size_t len = name != NULL ? strlen(name) : 0;
	if (len == 0 || len >= sizeof to.sun_path || (name[0] != '/' && name[0] != '@'))
		return true;
	memcpy(to.sun_path, name, len);
	if (name[0] == '@') /* the abstract namespace */
		to.sun_path[0] = '\0';
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return true;
	ssize_t sent = sendto(fd, assignments, strlen(assignments),
		MSG_NOSIGNAL | (wait ? 0 : MSG_DONTWAIT), (const struct sockaddr *)&to,
		(socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
	bool full = sent < 0 && errno == EAGAIN;
	close(fd);
	return !full;
}

const char *os_service_priority(int priority)
{
	static const char prefixes[][4] = { "<0>", "<1>", "<2>", "<3>", "<4>", "<5>", "<6>",
		"<7>" };
	/* The variable is inherited even where standard error has been redirected. */
	char *stream = getenv("JOURNAL_STREAM");
	struct stat st;
	bool is_journal = stream != NULL && fstat(STDERR_FILENO, &st) == 0 &&
			  strtoull(stream, &stream, 10) == st.st_dev && *stream == ':' &&
			  strtoull(stream + 1, NULL, 10) == st.st_ino;
	return is_journal ? prefixes[priority & 7] : "";
}

/* The path itself, or its nearest ancestor that this process can see. It may point into `buffer`. */
static const char *nearest_visible(const char *path, char buffer[PATH_MAX])
{
	if (strlen(path) >= PATH_MAX)
		return path;
	char *at = memcpy(buffer, path, strlen(path) + 1);
	while (access(at, F_OK) != 0 && strcmp(at, "/") != 0 && strcmp(at, ".") != 0)
		at = dirname(at);
	return at;
}

/* The file's first line that begins with the prefix, for free(); or NULL. */
static char *find_line(const char *path, const char *prefix)
{
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return NULL;
	char *line = NULL;
	size_t size = 0;
	bool found = false;
	while (!found && getline(&line, &size, file) > 0)
		found = strncmp(line, prefix, strlen(prefix)) == 0;
	(void)fclose(file);
	if (found)
		return line;
	free(line);
	return NULL;
}

/* The line of mountinfo for the mount that holds the open file, for free(); or NULL. */
static char *find_mount(int fd)
{
	static const char field[] = "mnt_id:";
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_fmt(&text, "/proc/self/fdinfo/%d%c", fd, '\0');
	char *id = find_line((const char *)text.p, field), *mount = NULL;
	if (id != NULL) {
		rt_buf_clear(&text);
		rt_buf_fmt(&text, "%ld %c", strtol(id + strlen(field), NULL, 10), '\0');
		mount = find_line("/proc/self/mountinfo", (const char *)text.p);
	}
	free(id);
	return mount;
}

/* The mount decides and not the name, since a link may lead into such a directory, and BindPaths out of it. */
bool os_service_is_private(const char *path)
{
	char buffer[PATH_MAX];
	int fd = os_is_service() ? open(nearest_visible(path, buffer), O_PATH | O_CLOEXEC) : -1;
	if (fd < 0)
		return false;
	char *mount = find_mount(fd);
	bool private = mount != NULL && strstr(mount, "/systemd-private-") != NULL;
	free(mount);
	close(fd);
	return private;
}

int os_service_check_directory(const char *key, const char *dir, struct rt_err *ret_err)
{
	if (!os_is_service())
		return 0;
	if (os_service_is_private(dir))
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s %s: systemd deletes this directory whenever the service stops (PrivateTmp); "
			"choose one in /var/lib/pando",
			key, dir);
	char buffer[PATH_MAX];
	const char *visible = nearest_visible(dir, buffer);
	if (access(visible, W_OK) == 0)
		return 0;
	int error = errno;
	struct statvfs mount;
	if (statvfs(visible, &mount) != 0 || (mount.f_flag & ST_RDONLY) == 0)
		return rt_err_set(ret_err, PANDO_EACCES,
			"%s %s: the service cannot write to %s: %s; chown the directory to the service's user",
			key, dir, visible, strerror(error));
	if (access(visible, X_OK) != 0 && strcmp(visible, dir) != 0)
		return rt_err_set(ret_err, PANDO_EACCES,
			"%s %s: the service cannot enter %s; choose a directory in /var/lib/pando",
			key, dir, visible);
	return rt_err_set(ret_err, PANDO_EACCES,
		"%s %s: read-only for the service; choose a directory in /var/lib/pando, or create this one for "
		"the service's user and add ReadWritePaths=%s with `systemctl edit pandod`",
		key, dir, dir);
}
