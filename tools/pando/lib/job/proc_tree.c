#include "tools/pando/lib/job/proc_tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "schema/runtime/rt_auto.h"

bool proc_is_ours(void)
{
	char self[24] = "";
	return readlink("/proc/self", self, sizeof self - 1) > 0 &&
	       strtol(self, NULL, 10) == getpid();
}

/* Leaves `text` as it is if the file cannot be read. */
static void read_file(pid_t pid, const char *name, char *text, size_t size)
{
	char path[40];
	snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
	int fd = proc_is_ours() ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	if (fd < 0)
		return;
	(void)!read(fd, text, size - 1);
	close(fd);
}

struct proc proc_read(pid_t pid)
{
	struct proc proc = { .pid = pid, .session = getsid(pid), .state = '?', .name = "?" };
	if (proc.session < 0 && errno != ESRCH)
		proc.session = 0;
	proc.group = getpgid(pid);
	char line[256] = "", title[sizeof PROC_TASKS_WATCHDOG_TITLE + 1] = "";
	read_file(pid, "stat", line, sizeof line);
	/* "PID (NAME) STATE PARENT ...", where NAME may contain anything. The eleventh is cminflt. */
	char *name = strchr(line, '('), *end = strrchr(line, ')');
	if (name == NULL || end == NULL || strlen(end) < 4)
		return proc;
	snprintf(proc.name, sizeof proc.name, "%.*s", (int)(end - name - 1), name + 1);
	proc.state = (char)(end[2] == 't' ? 'T' : end[2]);
	proc.parent = (pid_t)strtol(end + 3, &end, 10);
	for (int field = 5; field <= 11; field++)
		proc.reaped = strtoull(end, &end, 10);
	if (proc.session == pid && strcmp(proc.name, PROC_WATCHDOG_NAME) == 0) {
		read_file(pid, "cmdline", title, sizeof title);
		proc.nested = strcmp(title, PROC_TASKS_WATCHDOG_TITLE) == 0
				      ? PROC_TASKS_WATCHDOG
				      : PROC_SERVICES_WATCHDOG;
	}
	return proc;
}

/* The entries of a directory that are numbers. */
static struct procs list_pids(const char *path)
{
	struct procs list = { 0 };
	DIR *dir = opendir(path);
	if (dir == NULL)
		return list;
	for (const struct dirent *e; (e = readdir(dir)) != NULL;) {
		pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);
		if (pid > 0)
			procs_add(&list, (struct proc){ .pid = pid });
	}
	closedir(dir);
	return list;
}

struct procs proc_threads(pid_t pid)
{
	char path[40];
	snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
	return list_pids(path);
}

/* False if the kernel does not list them. */
static bool add_listed_children(struct procs *list, pid_t parent)
{
	char path[80], word[16];
	bool is_listed = false;
	AUTO(procs_done) struct procs threads = proc_threads(parent);
	for (size_t i = 0; i < threads.count; i++) {
		snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)parent,
			(int)threads.items[i].pid);
		FILE *children = fopen(path, "re");
		if (children == NULL)
			continue;
		is_listed = true;
		while (fscanf(children, "%15s", word) == 1) {
			struct proc child = proc_read((pid_t)strtol(word, NULL, 10));
			child.parent = parent;
			if (child.pid > 0 && child.session >= 0) /* or it has just been reaped */
				procs_add(list, child);
		}
		(void)fclose(children);
	}
	return is_listed;
}

/* A kernel may lack those lists. And the mount option hidepid hides even a user's own processes if they forbid core
 * dumps, as pando does with a login. Their children still name them. `all` is filled at the first need. */
static void add_children(struct procs *list, pid_t parent, struct procs *all)
{
	if (add_listed_children(list, parent) || getpgid(parent) < 0)
		return;
	if (all->count == 0) {
		*all = list_pids("/proc");
		for (size_t i = 0; i < all->count; i++)
			all->items[i] = proc_read(all->items[i].pid);
	}
	for (size_t i = 0; i < all->count; i++)
		if (all->items[i].parent == parent && procs_find(list, all->items[i].pid) == NULL)
			procs_add(list, all->items[i]);
}

struct procs procs_below(pid_t root)
{
	AUTO(procs_done) struct procs all = { 0 };
	struct procs list = { 0 };
	if (proc_is_ours())
		add_children(&list, root, &all);
	for (size_t i = 0; i < list.count; i++)
		add_children(&list, list.items[i].pid, &all);
	return list;
}

/* The first version of Linux's struct pidfd_info, which the headers of Debian 12 lack. */
struct exit_info {
	uint64_t mask;
	uint32_t ids[13];
	int32_t status;
};
enum { EXIT_INFO_MASK = 1 << 3 };                  /* PIDFD_INFO_EXIT, from Linux 6.15 */
#define GET_INFO _IOWR(0xff, 11, struct exit_info) /* PIDFD_GET_INFO */

void proc_watch(struct proc_watches *watches, pid_t pid)
{
	/* The walk of /proc must not run out of descriptors. */
	bool may_open = (long)watches->count < sysconf(_SC_OPEN_MAX) / 2;
	watches->items = rt_array_grow(watches->items, watches->count, sizeof *watches->items);
	watches->items[watches->count++] =
		(struct proc_watch){ pid, may_open ? (int)syscall(SYS_pidfd_open, pid, 0) : -1 };
}

void proc_watches_poll(struct proc_watches *watches, struct job_core *core)
{
	for (size_t i = watches->count; i-- > 0;) {
		struct proc_watch watch = watches->items[i];
		struct exit_info info = { .mask = EXIT_INFO_MASK };
		bool tells = ioctl(watch.fd, GET_INFO, &info) == 0;
		if (tells && !(info.mask & EXIT_INFO_MASK))
			continue;
		job_ended(core, watch.pid,
			!tells                     ? -1
			: WIFSIGNALED(info.status) ? WTERMSIG(info.status)
						   : 0,
			WIFEXITED(info.status) && WEXITSTATUS(info.status) != 0);
		close(watch.fd);
		watches->items[i] = watches->items[--watches->count];
	}
}

void proc_watches_done(struct proc_watches *watches)
{
	for (size_t i = 0; i < watches->count; i++)
		close(watches->items[i].fd);
	rt_free(watches->items);
}
