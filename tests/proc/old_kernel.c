/* An LD_PRELOAD module that refuses what older or smaller kernels lack. KERNEL_LACKS names it:
 *
 *     children    the files /proc/PID/task/TID/children; each process reports its first refusal on standard error
 *     pidfd-info  the ioctl PIDFD_GET_INFO */
#include <dlfcn.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum { PIDFD_IOCTL_TYPE = 0xff };

static bool lacks(const char *feature)
{
	return strcmp(getenv("KERNEL_LACKS") ?: "", feature) == 0;
}

/* With _FILE_OFFSET_BITS=64, this defines fopen64. */
__attribute__((visibility("default"))) FILE *fopen(const char *filename, const char *modes)
{
	static bool has_reported;
	FILE *(*real_fopen)(const char *, const char *);
	*(void **)&real_fopen = dlsym(RTLD_NEXT, "fopen64");
	if (!lacks("children") || fnmatch("/proc/*/task/*/children", filename, 0) != 0)
		return real_fopen(filename, modes);
	if (!has_reported)
		dprintf(STDERR_FILENO, "this kernel lists no children\n");
	has_reported = true;
	errno = ENOENT;
	return NULL;
}

__attribute__((visibility("default"))) int ioctl(int fd, unsigned long request, ...)
{
	int (*real_ioctl)(int, unsigned long, ...);
	*(void **)&real_ioctl = dlsym(RTLD_NEXT, "ioctl");
	va_list ap;
	va_start(ap, request);
	void *argument = va_arg(ap, void *);
	va_end(ap);
	if (!lacks("pidfd-info") || _IOC_TYPE(request) != PIDFD_IOCTL_TYPE)
		return real_ioctl(fd, request, argument);
	errno = ENOTTY;
	return -1;
}
