/* What daemon/os finds out about the machine and its sockets, and its reader-writer lock. */
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "daemon/os/os_limits.h"
#include "daemon/os/os_rwlock.h"
#include "daemon/os/os_socket.h"
#include "tests/unit/unit.h"

#define FILES_MAX 4

static const struct {
	const char *files[FILES_MAX][2];
	uint64_t cpus;
} machines[] = {
	/* v2, in a container's own namespace */
	{ { { "proc/self/cgroup", "0::/\n" }, { "sys/fs/cgroup/cpu.max", "200000 100000\n" } }, 2 },
	/* v2: a slice limits the service in it, and half a CPU counts as one */
	{ { { "proc/self/cgroup", "0::/a.slice/b.service\n" },
		  { "sys/fs/cgroup/a.slice/cpu.max", "250000 100000\n" },
		  { "sys/fs/cgroup/a.slice/b.service/cpu.max", "max 100000\n" } },
		3 },
	/* v1, where a container sees its own cgroup as the top one */
	{ { { "proc/self/cgroup", "5:cpuset:/x\n4:cpu,cpuacct:/docker/1\n" },
		  { "sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "50000\n" },
		  { "sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n" } },
		1 },
	{ { { "proc/self/cgroup", "4:cpu:/\n" }, { "sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n" },
		  { "sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n" } },
		UINT64_MAX },
	{ { { "proc/self/cgroup", "nonsense\n::\n" } }, UINT64_MAX },
};

static void put_file(const char *root, const char *name, const char *text)
{
	char path[PATH_MAX];
	snprintf(path, sizeof path, "%s/%s", root, name);
	for (char *p = path + strlen(root) + 1; (p = strchr(p, '/')) != NULL; *p++ = '/') {
		*p = '\0';
		(void)mkdir(path, 0700);
	}
	FILE *file = fopen(path, "w");
	ck_assert_ptr_nonnull(file);
	fputs(text, file);
	ck_assert_int_eq(fclose(file), 0);
}

TEST(test_the_cpu_quota_is_the_tightest_of_all_cgroups, .to = countof(machines))
{
	char root[] = "test-os-XXXXXX", command[64];
	ck_assert_ptr_nonnull(mkdtemp(root));
	for (int i = 0; i < FILES_MAX && machines[_i].files[i][0] != NULL; i++)
		put_file(root, machines[_i].files[i][0], machines[_i].files[i][1]);
	uint64_t cpus = os_cgroup_cpus(root);
	snprintf(command, sizeof command, "rm -r %s", root);
	ck_assert_int_eq(system(command), 0); /* NOLINT(bugprone-command-processor) */
	ck_assert_uint_eq(cpus, machines[_i].cpus);
}

static const struct {
	const char *files[FILES_MAX][2];
	uint64_t bytes;
} socket_counters[] = {
	/* v2: the service's own cgroup has no memory controller */
	{ { { "proc/self/cgroup", "0::/a/b\n" },
		  { "sys/fs/cgroup/a/memory.stat", "anon 1\nsock_throttled 2\nsock 4096\n" },
		  { "sys/fs/cgroup/memory.stat", "anon 1\nsock 8192\n" } },
		4096 },
	{ { { "proc/self/cgroup", "4:memory:/docker/1\n0::/\n" },
		  { "sys/fs/cgroup/memory/memory.kmem.tcp.usage_in_bytes", "12288\n" } },
		12288 },
	{ { { "proc/self/cgroup", "0::/\n" }, { "sys/fs/cgroup/memory.stat", "anon 1\n" } }, 0 },
	{ { { "proc/self/cgroup", "0::/\n" } }, 0 },
};

TEST(test_the_nearest_cgroup_counts_the_sockets, .to = countof(socket_counters))
{
	char root[] = "test-os-XXXXXX", command[64];
	ck_assert_ptr_nonnull(mkdtemp(root));
	for (int i = 0; i < FILES_MAX && socket_counters[_i].files[i][0] != NULL; i++)
		put_file(root, socket_counters[_i].files[i][0], socket_counters[_i].files[i][1]);
	int fd = os_cgroup_open_socket_counter(root);
	snprintf(command, sizeof command, "rm -r %s", root);
	ck_assert_int_eq(system(command), 0); /* NOLINT(bugprone-command-processor) */
	for (int reads = 0; reads < 2; reads++)
		ck_assert_uint_eq(os_cgroup_socket_bytes(fd), socket_counters[_i].bytes);
	ck_assert(fd < 0 || close(fd) == 0);
}

TEST(test_the_memory_limit_is_the_tightest_of_all_cgroups)
{
	char root[] = "test-os-XXXXXX", command[64];
	ck_assert_ptr_nonnull(mkdtemp(root));
	put_file(root, "proc/self/cgroup", "0::/a/b\n4:memory:/c\n");
	put_file(root, "sys/fs/cgroup/a/b/memory.max", "max\n");
	ck_assert_uint_eq(os_cgroup_memory(root), UINT64_MAX);
	put_file(root, "sys/fs/cgroup/a/memory.max", "3000\n");
	ck_assert_uint_eq(os_cgroup_memory(root), 3000);
	put_file(root, "sys/fs/cgroup/a/b/memory.high", "2000\n");
	ck_assert_uint_eq(os_cgroup_memory(root), 2000);
	put_file(root, "sys/fs/cgroup/memory/c/memory.limit_in_bytes", "1000\n");
	ck_assert_uint_eq(os_cgroup_memory(root), 1000);
	put_file(
		root, "sys/fs/cgroup/memory/memory.stat", "rss 1\nhierarchical_memory_limit 500\n");
	ck_assert_uint_eq(os_cgroup_memory(root), 500);
	snprintf(command, sizeof command, "rm -r %s", root);
	ck_assert_int_eq(system(command), 0); /* NOLINT(bugprone-command-processor) */
}

/* The kernel doubles it, which gives the size that a tuned tcp_rmem often has. */
TEST(test_a_buffer_of_256_kib_is_not_taken_for_a_fixed_one)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	ck_assert_int_eq(
		setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){ 128 << 10 }, sizeof(int)), 0);
	ck_assert(!os_socket_buffer(fd).is_narrow);
	ck_assert_uint_gt(os_socket_buffer(fd).grown_bytes, 0);
	close(fd);
}

TEST(test_the_cpu_count_follows_the_affinity_mask)
{
	cpu_set_t one;
	CPU_ZERO(&one);
	CPU_SET(sched_getcpu(), &one);
	ck_assert_int_eq(sched_setaffinity(0, sizeof one, &one), 0);
	ck_assert_uint_eq(os_cpu_count(), 1);
}

struct contested {
	struct os_rwlock lock;
	bool written;
};

static void *write_once(void *arg)
{
	struct contested *c = arg;
	os_rwlock_write(&c->lock);
	c->written = true;
	os_rwlock_unlock(&c->lock);
	return NULL;
}

TEST(test_a_waiting_writer_goes_before_new_readers)
{
	struct contested c = { .written = false };
	pthread_t writer;
	os_rwlock_init(&c.lock);
	os_rwlock_read(&c.lock);
	ck_assert(!os_rwlock_try_write(&c.lock));
	ck_assert_int_eq(pthread_create(&writer, NULL, write_once, &c), 0);
	while (os_rwlock_try_read(&c.lock)) {
		os_rwlock_unlock(&c.lock);
		sched_yield();
	}
	os_rwlock_unlock(&c.lock);
	os_rwlock_read(&c.lock);
	ck_assert(c.written);
	os_rwlock_unlock(&c.lock);
	ck_assert_int_eq(pthread_join(writer, NULL), 0);
	os_rwlock_done(&c.lock);
}

/* At a byte a second, the sender soon has nothing in flight, although its peer reads all that comes. */
TEST(test_a_paced_connection_is_congested)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof address;
	int listener = socket(AF_INET, SOCK_STREAM, 0), sender = socket(AF_INET, SOCK_STREAM, 0);
	ck_assert_int_eq(bind(listener, (void *)&address, len), 0);
	ck_assert_int_eq(listen(listener, 1), 0);
	ck_assert_int_eq(getsockname(listener, (void *)&address, &len), 0);
	ck_assert_int_eq(connect(sender, (void *)&address, len), 0);
	int reader = accept(listener, NULL, NULL);
	ck_assert_int_eq(
		setsockopt(sender, SOL_SOCKET, SO_MAX_PACING_RATE, &(int){ 1 }, sizeof(int)), 0);
	ck_assert(!os_socket_peer(sender).is_congested);

	static char bytes[4096];
	struct tcp_info info;
	bool has_room;
	do {
		has_room = send(sender, bytes, sizeof bytes, MSG_DONTWAIT) > 0;
		while (recv(reader, bytes, sizeof bytes, MSG_DONTWAIT) > 0)
			continue;
		len = sizeof info;
		ck_assert_int_eq(getsockopt(sender, IPPROTO_TCP, TCP_INFO, &info, &len), 0);
	} while (has_room || info.tcpi_unacked > 0);
	ck_assert(os_socket_peer(sender).is_congested);
	close(reader);
	close(sender);
	close(listener);
}
