/* What every unit test's main does: run a suite, print TAP, each test in a process of its own. */
#ifndef PANDO_TESTS_UNIT_H
#define PANDO_TESTS_UNIT_H

#include <check.h>
#include <stdlib.h>

/* Check gives a test four seconds if nobody says more: a busy machine takes them for anything. Read when a test case
 * is made, so it has to stand there before main. */
__attribute__((constructor)) static void unit_patience(void)
{
	(void)setenv("CK_DEFAULT_TIMEOUT", "100", 0);
}

/* From one to the next of the bytes, crashes or failures that a test goes through one by one: all, but in builds that
 * check everything at every step. */
#define STEP (PANDO_CHECKS ? 19u : 1u)
/* Likewise, how many of its seeds a test runs. */
#define SEEDS(all) (PANDO_CHECKS ? ((all) + 4) / 5 : (all))

static inline int unit_run(Suite *suite)
{
	SRunner *runner = srunner_create(suite);
	srunner_set_tap(runner, "-");
	srunner_run_all(runner, CK_SILENT);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

#endif
