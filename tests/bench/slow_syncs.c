/* slow_syncs FILE COMMAND...: becomes the command, in which each fsync and fdatasync takes as many microseconds more
 * as the file says at that moment.
 *
 * A seccomp filter treats C, Java and static Go programs alike; a preloaded library would miss the last. */
#include <err.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stdcountof.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define THREADS 8 /* the syncs that can be under way at once */

static int listener, delay_file;
static pthread_mutex_t receiving = PTHREAD_MUTEX_INITIALIZER;

static int intercept_syncs(void)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
	};
	struct sock_fprog program = { countof(code), code };
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
		return -1;
	return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
		SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW, &program);
}

static void *delay_syncs(void *unused)
{
	for (;;) {
		struct seccomp_notif call = { 0 };
		pthread_mutex_lock(&receiving); /* or each call would wake all threads */
		int failed = ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call);
		pthread_mutex_unlock(&receiving);
		if (failed)
			continue; /* a signal has interrupted the caller */
		char text[16] = { 0 };
		if (pread(delay_file, text, sizeof text - 1, 0) > 0)
			usleep((useconds_t)strtoul(text, NULL, 10));
		struct seccomp_notif_resp reply = { .id = call.id,
			.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE };
		(void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
	}
	return NULL;
}

int main(int argc, char **argv)
{
	if (argc < 3)
		errx(2, "usage: slow_syncs FILE COMMAND...");
	delay_file = open(argv[1], O_RDONLY | O_CLOEXEC);
	if (delay_file < 0)
		err(1, "%s", argv[1]);
	listener = intercept_syncs();
	pid_t parent = getpid(), child = listener < 0 ? -1 : fork();
	if (child < 0)
		err(1, "cannot intercept syncs");
	if (child > 0) {
		execvp(argv[2], argv + 2);
		err(1, "%s", argv[2]);
	}

	(void)prctl(PR_SET_TIMERSLACK, 1);
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
		return 1;
	pthread_t thread;
	for (int i = 1; i < THREADS; i++)
		if (pthread_create(&thread, NULL, delay_syncs, NULL) != 0)
			errx(1, "cannot start a thread");
	delay_syncs(NULL);
}
