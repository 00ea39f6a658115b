/* An LD_PRELOAD module that shifts CLOCK_REALTIME and CLOCK_BOOTTIME by the seconds in the file that PANDO_CLOCK_SHIFT
 * names: one int64_t for each, which a test may overwrite at any time. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static const _Atomic int64_t *shift_s;
static int (*real_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void map_shift(void)
{
	const char *path = getenv("PANDO_CLOCK_SHIFT");
	int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	void *mapped = fd >= 0 ? mmap(NULL, 2 * sizeof *shift_s, PROT_READ, MAP_SHARED, fd, 0)
			       : MAP_FAILED;
	if (mapped == MAP_FAILED)
		abort();
	close(fd);
	shift_s = mapped;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
__attribute__((visibility("default"))) int clock_gettime(clockid_t id, struct timespec *ret)
{
	if (real_clock_gettime == NULL) /* a library's constructor may run before ours */
		*(void **)&real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
	int rc = real_clock_gettime(id, ret);
	if (rc == 0 && (id == CLOCK_REALTIME || id == CLOCK_BOOTTIME) && shift_s != NULL)
		ret->tv_sec += atomic_load(&shift_s[id == CLOCK_BOOTTIME]);
	return rc;
}
