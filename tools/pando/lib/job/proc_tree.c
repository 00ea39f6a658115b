#include "tools/pando/lib/job/proc_tree.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

bool proc_is_ours(void)
{
	char self[24] = "";
	return readlink("/proc/self", self, sizeof self - 1) > 0 &&
	       strtol(self, NULL, 10) == getpid();
}

struct proc proc_read(pid_t pid)
{
	struct proc proc = { .pid = pid, .state = '?', .name = "?" };
	char path[40], line[128] = "";
	snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
	int fd = proc_is_ours() ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	if (fd < 0)
		return proc;
	ssize_t len = read(fd, line, sizeof line - 1);
	close(fd);
	/* "PID (NAME) STATE PARENT ...", where NAME may contain anything */
	const char *name = strchr(line, '('), *end = strrchr(line, ')');
	if (len <= 0 || name == NULL || end == NULL || strlen(end) < 4)
		return proc;
	snprintf(proc.name, sizeof proc.name, "%.*s", (int)(end - name - 1), name + 1);
	proc.state = (char)(end[2] == 't' ? 'T' : end[2]);
	proc.parent = (pid_t)strtol(end + 3, NULL, 10);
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

/* The mount option hidepid hides even a user's own processes if they forbid core dumps, as pando does with a login.
 * Their children still name them. */
static void add_children_of_hidden(struct procs *list, pid_t parent)
{
	AUTO(procs_done) struct procs all = list_pids("/proc");
	for (size_t i = 0; i < all.count; i++) {
		struct proc proc = proc_read(all.items[i].pid);
		if (proc.parent == parent)
			procs_add(list, proc);
	}
}

static void add_children(struct procs *list, pid_t parent)
{
	char path[80], word[16];
	AUTO(procs_done) struct procs threads = proc_threads(parent);
	if (threads.count == 0 && getpgid(parent) >= 0)
		add_children_of_hidden(list, parent);
	for (size_t i = 0; i < threads.count; i++) {
		snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)parent,
			(int)threads.items[i].pid);
		FILE *children = fopen(path, "re");
		if (children == NULL)
			continue;
		while (fscanf(children, "%15s", word) == 1) {
			pid_t pid = (pid_t)strtol(word, NULL, 10);
			struct proc child = proc_read(pid);
			child.parent = parent;
			if (pid > 0) /* 0 for one that has just been reaped */
				procs_add(list, child);
		}
		(void)fclose(children);
	}
}

struct procs procs_below(pid_t root)
{
	struct procs list = { 0 };
	if (proc_is_ours())
		add_children(&list, root);
	for (size_t i = 0; i < list.count; i++)
		add_children(&list, list.items[i].pid);
	return list;
}

void procs_add(struct procs *list, struct proc proc)
{
	list->items = rt_array_grow(list->items, list->count, sizeof *list->items);
	list->items[list->count++] = proc;
}

bool procs_have(const struct procs *list, pid_t pid)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->items[i].pid == pid)
			return true;
	return false;
}

void procs_done(struct procs *list)
{
	rt_free(list->items);
	*list = (struct procs){ 0 };
}
