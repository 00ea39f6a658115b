/* An LD_PRELOAD module that holds up libpando's login thread after its first token, and lets it go on when exit(3) has
 * run the destructors of all libraries. */
#include <dlfcn.h>
#include <sasl/sasl.h>
#include <semaphore.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

static _Thread_local bool logs_in;
static sem_t destroyed;

__attribute__((visibility("default"))) int sasl_client_init(const sasl_callback_t *callbacks)
{
	int (*real)(const sasl_callback_t *);
	*(void **)&real = dlsym(RTLD_NEXT, "sasl_client_init");
	logs_in = true;
	return real(callbacks);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
__attribute__((visibility("default"))) int eventfd_write(int fd, eventfd_t value)
{
	if (logs_in)
		(void)fputs("the login thread is held up\n", stderr);
	bool written = write(fd, &value, sizeof value) == sizeof value;
	if (logs_in)
		sem_wait(&destroyed);
	return written ? 0 : -1;
}

static void release_thread(int status, void *arg)
{
	sem_post(&destroyed);
	sleep(1);
}

__attribute__((constructor)) static void set_up(void) { sem_init(&destroyed, 0, 0); }

/* A handler that a destructor adds runs after all destructors. */
__attribute__((destructor)) static void linger(void)
{
	if (on_exit(release_thread, NULL) != 0)
		abort();
}
