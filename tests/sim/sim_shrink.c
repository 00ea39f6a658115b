/* A run that fails, made smaller: fewer faults, fewer clients. Each attempt is a process of its own, since a run that
 * fails ends that. */
#include "tests/sim/sim.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/sim_scenarios.h"

static uint64_t *faults_of_failed; /* in memory that the attempts share with who makes them */

void shrink_note(const struct sim *sim)
{
	if (faults_of_failed != NULL)
		*faults_of_failed = sim->faults_done;
}

bool part_read(struct sim_part *part, const char *list)
{
	for (const char *p = list; *p != '\0';) {
		char *end;
		unsigned long first = strtoul(p, &end, 10), last = first;
		if (end == p || (*end == '-' && (last = strtoul(p = end + 1, &end, 10), end == p)))
			return false;
		if (first == 0 || last > SIM_FAULTS || (*end != ',' && *end != '\0'))
			return false;
		for (; first <= last; first++)
			part->without[first] = true;
		p = *end == ',' ? end + 1 : end;
	}
	return true;
}

void part_print(const struct sim_part *part)
{
	const char *before = " --without ";
	if (part->scenario != NULL)
		printf(" --scenario %s", part->scenario->name);
	if (part->minutes != 0)
		printf(" --minutes %u", part->minutes);
	if (part->clients != 0)
		printf(" --clients %u", part->clients);
	if (part->faults != 0)
		printf(" --faults %u", part->faults);
	for (uint32_t i = 1; i <= SIM_FAULTS; i++) {
		uint32_t first = i;
		if (!part->without[i])
			continue;
		while (i < SIM_FAULTS && part->without[i + 1])
			i++;
		printf(first == i ? "%s%u" : "%s%u-%u", before, first, i);
		before = ",";
	}
}

struct shrinking {
	uint64_t seed;
	struct sim_part *part;
	void (*run)(uint64_t seed, const struct sim_part *part, bool verbose);
	uint32_t attempts;
};

static bool fails(struct shrinking *s, bool quiet)
{
	int status = 0;
	s->attempts++;
	fflush(stdout);
	pid_t child = fork();
	if (child == 0) {
		int nowhere = open("/dev/null", O_WRONLY);
		if (quiet && nowhere >= 0)
			dup2(nowhere, STDOUT_FILENO);
		s->run(s->seed, s->part, false);
		_exit(0);
	}
	if (child < 0 || waitpid(child, &status, 0) != child) {
		perror("sim");
		exit(2);
	}
	return status != 0;
}

static uint32_t faults_left(const struct sim_part *p)
{
	uint32_t left = 0;
	for (uint32_t i = 1; i <= p->faults; i++)
		left += !p->without[i];
	return left;
}

/* A long run takes minutes to shrink: who loses patience has what was reached until then. */
static void tell_progress(const struct shrinking *s)
{
	printf("fails with %u faults: --seed %llu", faults_left(s->part),
		(unsigned long long)s->seed);
	part_print(s->part);
	printf("\n");
}

/* Halves first, then smaller and smaller pieces, down to each fault on its own. */
static void drop_faults(struct shrinking *s)
{
	struct sim_part *p = s->part;
	for (uint32_t n = p->faults; n > 0; n /= 2) {
		uint32_t had = faults_left(p);
		for (uint32_t first = 1; first <= p->faults; first += n) {
			struct sim_part before = *p;
			bool new = false;
			for (uint32_t i = first; i < first + n && i <= p->faults; i++) {
				new = new || !p->without[i];
				p->without[i] = true;
			}
			if (new && !fails(s, true))
				*p = before;
		}
		if (faults_left(p) < had)
			tell_progress(s);
	}
	while (p->faults > 1 && p->without[p->faults]) {
		struct sim_part before = *p;
		p->without[p->faults--] = false;
		if (!fails(s, true)) {
			*p = before;
			break;
		}
	}
}

int shrink(uint64_t seed, struct sim_part *part,
	void (*run)(uint64_t seed, const struct sim_part *part, bool verbose))
{
	struct shrinking s = { .seed = seed, .part = part, .run = run };
	void *shared = mmap(NULL, sizeof *faults_of_failed, PROT_READ | PROT_WRITE,
		MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (shared == MAP_FAILED) {
		perror("sim");
		return 2;
	}
	faults_of_failed = shared;
	if (!fails(&s, true)) {
		printf("seed %llu does not fail\n", (unsigned long long)seed);
		return 0;
	}
	uint64_t all = *faults_of_failed;
	uint32_t most = part->clients != 0 ? part->clients : SIM_CLIENTS;
	part->faults = (uint32_t)(all < SIM_FAULTS ? all : SIM_FAULTS);
	if (part->faults == 0 || !fails(&s, true))
		part->faults++; /* the time behind the last one matters */
	drop_faults(&s);
	for (part->clients = 1; part->clients < most && !fails(&s, true);)
		part->clients++;
	drop_faults(&s);
	printf("%u of %llu faults are left, after %u runs\n", faults_left(part),
		(unsigned long long)all, s.attempts);
	return fails(&s, false);
}
