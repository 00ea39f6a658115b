/* Counts how often a test reaches each sampled line. The counters are in a file, so that they include the processes
 * that the test forks. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

static uint64_t *counters;

__attribute__((constructor)) static void map_counters(void)
{
	struct stat file;
	const char *path = getenv("MUTATION_PROBES");
	if (path == NULL)
		return; /* a test has started the program in an empty environment */
	int fd = open(path, O_RDWR);
	if (fd < 0 || fstat(fd, &file) != 0)
		abort();
	counters = mmap(NULL, (size_t)file.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (counters == MAP_FAILED)
		abort();
	close(fd);
}

void mutation_probe(unsigned number);
void mutation_probe(unsigned number)
{
	if (counters != NULL)
		counters[number]++;
}
