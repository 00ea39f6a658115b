#include "daemon/os/os_limits.h"

#include <fcntl.h>
#include <glob.h>
#include <sched.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_buf.h"

#define TEXT_BYTES 4096
#define PATH_BYTES 8192
#define CPUS_MAX 8192 /* the most that Linux can be built for */

/* Opens dir/name for reading; -1 if it cannot. */
static int open_in(const char *dir, const char *name)
{
	AUTO(rt_buf_done) struct rt_buf path = { .max = PATH_BYTES };
	rt_buf_fmt(&path, "%s/%s", dir, name);
	rt_buf_char(&path, '\0');
	return path.overflow ? -1 : open((const char *)path.p, O_RDONLY | O_CLOEXEC);
}

/* The start of an open file as a string; empty when it cannot be read. */
static void read_start(int fd, char ret[TEXT_BYTES])
{
	ssize_t n = fd >= 0 ? pread(fd, ret, TEXT_BYTES - 1, 0) : 0;
	ret[n > 0 ? n : 0] = '\0';
}

static void read_text(const char *dir, const char *name, char ret[TEXT_BYTES])
{
	int fd = open_in(dir, name);
	read_start(fd, ret);
	if (fd >= 0)
		close(fd);
}

/* Field `index` of a file of numbers. 0 for anything else, such as "max" or -1: both mean no limit. */
static uint64_t read_number(const char *dir, const char *name, int index)
{
	char text[TEXT_BYTES];
	read_text(dir, name, text);
	const char *p = text;
	for (; index > 0; index--) {
		p += strcspn(p, " ");
		p += strspn(p, " ");
	}
	return *p >= '0' && *p <= '9' ? strtoull(p, NULL, 10) : 0;
}

/* Whether a list such as "cpu,cpuacct" has the name. */
static bool lists(const char *list, const char *name)
{
	for (size_t n; *list != '\0'; list += n + (list[n] == ',')) {
		n = strcspn(list, ",");
		if (n == strlen(name) && memcmp(list, name, n) == 0)
			return true;
	}
	return false;
}

/* The directory may be missing: a container may see only its own cgroup, mounted as the top one. */
typedef void cgroup_visit_fn(const char *dir, bool v2, void *arg);

/* Visits a cgroup and then its ancestors. controllers is "" for v2. */
static void visit_path(const char *root, const char *controllers, const char *path,
	cgroup_visit_fn *visit, void *arg)
{
	AUTO(rt_buf_done) struct rt_buf dir = { .max = PATH_BYTES };
	rt_buf_fmt(&dir, "%s/sys/fs/cgroup/%s", root, controllers);
	size_t top = dir.len;
	rt_buf_str(&dir, path);
	rt_buf_char(&dir, '\0');
	for (size_t end = dir.len - 1; !dir.overflow && end >= top; end--) {
		if (dir.p[end] != '/' && dir.p[end] != '\0')
			continue;
		dir.p[end] = '\0';
		visit((const char *)dir.p, *controllers == '\0', arg);
	}
}

/* The lines of /proc/self/cgroup are ID:CONTROLLERS:PATH; see cgroups(7). */
static void visit_cgroups(
	const char *root, const char *controller, cgroup_visit_fn *visit, void *arg)
{
	char text[TEXT_BYTES];
	read_text(root, "proc/self/cgroup", text);
	for (char *rest = text, *line; (line = strsep(&rest, "\n")) != NULL;) {
		strsep(&line, ":");
		const char *controllers = strsep(&line, ":");
		if (line != NULL && (*controllers == '\0' || lists(controllers, controller)))
			visit_path(root, controllers, line, visit, arg);
	}
}

static uint64_t least_of(uint64_t a, uint64_t b) { return a < b ? a : b; }

static void lower_cpu_limit(const char *dir, bool v2, void *arg)
{
	uint64_t *cpus = arg;
	uint64_t quota = read_number(dir, v2 ? "cpu.max" : "cpu.cfs_quota_us", 0);
	uint64_t period = read_number(dir, v2 ? "cpu.max" : "cpu.cfs_period_us", v2 ? 1 : 0);
	if (quota != 0 && period != 0)
		*cpus = least_of(*cpus, (quota - 1) / period + 1);
}

uint64_t os_cgroup_cpus(const char *root)
{
	uint64_t cpus = UINT64_MAX;
	visit_cgroups(root, "cpu", lower_cpu_limit, &cpus);
	return cpus;
}

uint32_t os_cpu_count(void)
{
	cpu_set_t mask[CPUS_MAX / CPU_SETSIZE];
	long count = sched_getaffinity(0, sizeof mask, mask) == 0 ? CPU_COUNT_S(sizeof mask, mask)
								  : sysconf(_SC_NPROCESSORS_ONLN);
	uint64_t quota = os_cgroup_cpus("");
	if (count < 1)
		return 1;
	return (uint32_t)(quota < (uint64_t)count ? quota : (uint64_t)count);
}

static uint64_t read_limit(const char *dir, const char *name)
{
	uint64_t bytes = read_number(dir, name, 0);
	return bytes != 0 ? bytes : UINT64_MAX;
}

/* With v1, this also shows the limit of an ancestor that a container cannot see. */
static uint64_t read_inherited_limit(const char *dir)
{
	static const char key[] = "\nhierarchical_memory_limit ";
	char text[TEXT_BYTES];
	read_text(dir, "memory.stat", text);
	const char *line = strstr(text, key);
	return line != NULL ? strtoull(line + strlen(key), NULL, 10) : UINT64_MAX;
}

/* Above memory.high the kernel throttles a process so hard that it might as well be dead. */
static void lower_memory_limit(const char *dir, bool v2, void *arg)
{
	uint64_t *bytes = arg;
	*bytes = least_of(*bytes, read_limit(dir, v2 ? "memory.max" : "memory.limit_in_bytes"));
	*bytes = least_of(*bytes, v2 ? read_limit(dir, "memory.high") : read_inherited_limit(dir));
}

uint64_t os_cgroup_memory(const char *root)
{
	uint64_t bytes = UINT64_MAX;
	visit_cgroups(root, "memory", lower_memory_limit, &bytes);
	return bytes;
}

static void open_socket_counter(const char *dir, bool v2, void *arg)
{
	int *fd = arg;
	if (*fd < 0)
		*fd = open_in(dir, v2 ? "memory.stat" : "memory.kmem.tcp.usage_in_bytes");
}

int os_cgroup_open_socket_counter(const char *root)
{
	int fd = -1;
	visit_cgroups(root, "memory", open_socket_counter, &fd);
	return fd;
}

/* The file of v1 is just the number. */
uint64_t os_cgroup_socket_bytes(int fd)
{
	static const char key[] = "\nsock ";
	char text[TEXT_BYTES];
	read_start(fd, text);
	const char *line = strstr(text, key);
	return strtoull(line != NULL ? line + strlen(key) : text, NULL, 10);
}

uint64_t os_memory_bytes(void)
{
	long pages = sysconf(_SC_PHYS_PAGES);
	uint64_t ram = pages > 0 ? (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE) : UINT64_MAX;
	return least_of(ram, os_cgroup_memory(""));
}

static uint64_t rlimit_of(int resource)
{
	struct rlimit l;
	return getrlimit(resource, &l) == 0 && l.rlim_cur != RLIM_INFINITY ? l.rlim_cur
									   : UINT64_MAX;
}

uint64_t os_mappable_bytes(void) { return least_of(rlimit_of(RLIMIT_DATA), rlimit_of(RLIMIT_AS)); }

static uint64_t anonymous_bytes_of(const char *process_dir)
{
	uint64_t pages = read_number(process_dir, "statm", 1);
	uint64_t shared = read_number(process_dir, "statm", 2);
	return pages > shared ? (pages - shared) * (uint64_t)sysconf(_SC_PAGESIZE) : 0;
}

uint64_t os_anonymous_bytes(void) { return anonymous_bytes_of("/proc/self"); }

uint64_t os_resident_bytes(void)
{
	uint64_t pages = read_number("/proc/self", "statm", 1);
	return pages > 0 ? pages * (uint64_t)sysconf(_SC_PAGESIZE) : UINT64_MAX;
}

/* What the machine can give without swapping; UINT64_MAX when that is not known. */
static uint64_t available_bytes(void)
{
	static const char key[] = "MemAvailable:";
	char text[TEXT_BYTES];
	read_text("/proc", "meminfo", text);
	const char *line = strstr(text, key);
	return line != NULL ? strtoull(line + strlen(key), NULL, 10) << 10 : UINT64_MAX;
}

static bool has_name(const char *process_dir, const char *name)
{
	char text[TEXT_BYTES];
	read_text(process_dir, "comm", text);
	text[strcspn(text, "\n")] = '\0';
	return strcmp(text, name) == 0;
}

static bool shares_cgroup(const char *process_dir)
{
	char own[TEXT_BYTES], other[TEXT_BYTES];
	read_text("/proc/self", "cgroup", own);
	read_text(process_dir, "cgroup", other);
	return strcmp(own, other) == 0;
}

struct os_neighbours os_find_neighbours(const char *name)
{
	struct os_neighbours found = { .free_bytes = os_memory_bytes() };
	bool is_confined = os_cgroup_memory("") == found.free_bytes;
	uint64_t largest_bytes = 0, own_pid = read_number("/proc/self", "stat", 0);
	glob_t dirs = { 0 };
	(void)glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &dirs);
	for (size_t i = 0; i < dirs.gl_pathc; i++) {
		const char *dir = dirs.gl_pathv[i];
		uint64_t pid = strtoull(dir + strlen("/proc/"), NULL, 10);
		if (pid == own_pid || !has_name(dir, name) || (is_confined && !shares_cgroup(dir)))
			continue;
		uint64_t bytes = anonymous_bytes_of(dir);
		found.free_bytes -= least_of(bytes, found.free_bytes);
		if (bytes > largest_bytes) {
			largest_bytes = bytes;
			found.pid = (int)pid;
		}
	}
	globfree(&dirs);
	found.free_bytes = least_of(found.free_bytes, available_bytes());
	return found;
}

static void set_data_limit(uint64_t bytes)
{
	struct rlimit l;
	if (getrlimit(RLIMIT_DATA, &l) != 0)
		return;
	l.rlim_cur = least_of(bytes, l.rlim_max);
	(void)setrlimit(RLIMIT_DATA, &l);
}

void os_limit_growth(uint64_t bytes)
{
	uint64_t mapped = read_number("/proc/self", "statm", 5) * (uint64_t)sysconf(_SC_PAGESIZE);
	set_data_limit(least_of(mapped + bytes, rlimit_of(RLIMIT_DATA)));
}

void os_allow_growth(void) { set_data_limit(UINT64_MAX); }
