/* sim: the simulator, which is a program of its own. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "schema/runtime/rt_buf.h"
#include "tools/pando/cli/app.h"
#include "tools/pando/cli/groups.h"

enum {
	OPT_SEED = OPT_OWN,
	OPT_COUNT,
	OPT_SECONDS,
	OPT_MINUTES,
	OPT_VERBOSE,
	OPT_TIMELINE,
	OPT_SHRINK,
	OPT_CLIENTS,
	OPT_FAULTS,
	OPT_WITHOUT,
	OPT_SCENARIO
};

/* As the simulator calls them, too. */
static const struct opt sim_opts[] = {
	{ OPT_SEED, "seed", "N", "seed of the first run (random, and printed)" },
	{ OPT_COUNT, "count", "N", "number of runs (1)" },
	{ OPT_SECONDS, "seconds", "N", "keep starting runs for this much CPU time" },
	{ OPT_MINUTES, "minutes", "N", "minimum simulated duration of a run" },
	{ OPT_VERBOSE, "verbose", NULL, "print each event" },
	{ OPT_TIMELINE, "timeline", "FILE.svg", "draw the failing run, or the last one" },
	{ OPT_SHRINK, "shrink", NULL, "minimise a failing run" },
	{ OPT_CLIENTS, "clients", "N", "maximum number of clients" },
	{ OPT_FAULTS, "faults", "N", "stop injecting and heal after N faults" },
	{ OPT_WITHOUT, "without", "LIST", "skip these faults, such as 3-5,8" },
	{ OPT_SCENARIO, "scenario", "NAME", "run a script instead of random faults" },
	{ 0 },
};

/* The one that was built beside this program, or the one that was installed with it. */
static void start(char **argv)
{
	char self[4096];
	ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
	if (n > 0) {
		struct rt_buf path;
		self[n] = '\0';
		*strrchr(self, '/') = '\0';
		rt_buf_init(&path, 2 * sizeof self);
		rt_buf_fmt(&path, "%s/../tests/sim/sim", self);
		rt_buf_char(&path, '\0');
		(void)execv((const char *)path.p, argv);
		rt_buf_done(&path);
	}
	if (errno == ENOENT || errno == ENOTDIR)
		(void)execv(PANDO_SIM, argv);
}

static int sim(struct app *a, const struct call *c)
{
	enum { ROWS = sizeof sim_opts / sizeof sim_opts[0] };
	char dashes[ROWS][24];
	char *argv[2 * ROWS + 1] = { (char[]){ "pando sim" } };
	int n = 1;
	for (int i = 0; sim_opts[i].name != NULL; i++) {
		const char *value = call_value(c, sim_opts[i].id);
		if (!call_has(c, sim_opts[i].id))
			continue;
		dashes[i][0] = dashes[i][1] = '-';
		strcpy(dashes[i] + 2, sim_opts[i].name);
		argv[n++] = dashes[i];
		if (sim_opts[i].value != NULL)
			argv[n++] = (char *)(uintptr_t)value;
	}
	start(argv);
	return app_fail(a, FAILED, "cannot start the simulator: %s: %s", PANDO_SIM,
		errno == ENOENT ? "not installed" : strerror(errno));
}

static const struct cmd cmds[] = {
	{ "sim", "", "run the deterministic fault-injection simulator", sim_opts, sim,
		CMD_OFFLINE | CMD_NO_SHELL | CMD_LOCAL,
		.example = "pando sim --help" },
	{ 0 },
};

const struct group group_sim = { "Simulation", "pando-sim", cmds, NULL };
