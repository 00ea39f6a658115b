/* delay_line NEAR FAR MICROSECONDS: creates two TUN devices, and passes each packet from one to the other after that
 * delay. It prints a line when they exist, and exits when its input ends.
 *
 * Not every kernel has netem, and a proxy would acknowledge the bytes itself, which hides the delay from TCP. */
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define PACKET_BYTES (65u << 10) /* TCP's largest segment, with its headers */
#define QUEUE_PACKETS 256u       /* more wait in the device's own queue */
#define SECOND_NS 1000000000

struct packet {
	int64_t due_ns;
	size_t len;
	char bytes[PACKET_BYTES];
};

struct direction {
	int from, to;
	uint64_t received, sent;
	struct packet queue[QUEUE_PACKETS];
};

static int64_t now_ns(void)
{
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t)now.tv_sec * SECOND_NS + now.tv_nsec;
}

/* With segmentation offload, as a network card has it, a gigabit takes little CPU time. */
static int create_device(const char *name)
{
	struct ifreq request = { .ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR };
	(void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
	int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0 ||
		ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) != 0)
		err(1, "cannot create the TUN device %s", name);
	return fd;
}

static void receive(struct direction *d, int64_t delay_ns)
{
	for (; d->received - d->sent < QUEUE_PACKETS; d->received++) {
		struct packet *p = &d->queue[d->received % QUEUE_PACKETS];
		ssize_t len = read(d->from, p->bytes, sizeof p->bytes);
		if (len <= 0)
			return;
		p->len = (size_t)len;
		p->due_ns = now_ns() + delay_ns;
	}
}

/* Returns when the next packet is due; INT64_MAX if there is none. */
static int64_t deliver(struct direction *d)
{
	for (; d->sent < d->received; d->sent++) {
		const struct packet *p = &d->queue[d->sent % QUEUE_PACKETS];
		if (p->due_ns > now_ns())
			return p->due_ns;
		if (write(d->to, p->bytes, p->len) < 0)
			continue; /* that device is not up yet */
	}
	return INT64_MAX;
}

int main(int argc, char **argv)
{
	static struct direction ways[2];
	if (argc != 4)
		errx(2, "usage: delay_line NEAR FAR MICROSECONDS");
	int64_t delay_ns = strtoll(argv[3], NULL, 10) * 1000;
	ways[0].from = ways[1].to = create_device(argv[1]);
	ways[1].from = ways[0].to = create_device(argv[2]);
	(void)prctl(PR_SET_TIMERSLACK, 1);
	(void)dprintf(STDOUT_FILENO, "ready\n");
	struct pollfd fds[] = { { .fd = ways[0].from }, { .fd = ways[1].from },
		{ .fd = STDIN_FILENO, .events = POLLIN } };
	while (fds[2].revents == 0) {
		int64_t wake_ns = now_ns() + SECOND_NS / 2;
		for (size_t i = 0; i < 2; i++) {
			receive(&ways[i], delay_ns);
			int64_t due_ns = deliver(&ways[i]);
			wake_ns = due_ns < wake_ns ? due_ns : wake_ns;
			fds[i].events = ways[i].received - ways[i].sent < QUEUE_PACKETS ? POLLIN
											: 0;
		}
		long wait_ns = (long)(wake_ns - now_ns());
		(void)ppoll(
			fds, 3, &(struct timespec){ .tv_nsec = wait_ns > 0 ? wait_ns : 0 }, NULL);
	}
	return 0;
}
