/* Another project's program: it takes a lock, and defines names that the libraries use inside. */
#include <pando/mutex.h>
#include <stdio.h>

int request_new, rt_crc32c, rc_alloc;

int main(void)
{
	struct pando *c;
	if (pando_connect("127.0.0.1:2181", 30000, &c) != PANDO_OK)
		return 1;
	struct pando_mutex *mutex = pando_mutex_new(c, "/consumer", NULL);
	if (mutex != NULL && pando_mutex_lock(mutex, 60000) == PANDO_OK)
		puts("locked");
	pando_mutex_free(mutex);
	pando_close(c);
	return 0;
}
