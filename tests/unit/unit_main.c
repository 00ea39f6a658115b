/* The main function of every unit test: runs what the file has registered, and prints TAP. With an argument, it runs
 * only the tests whose names contain that. */
#include "tests/unit/unit.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define MAX_ENTRIES 256

static struct unit_entry entries[MAX_ENTRIES];
static size_t n_entries;
size_t unit_part = 0, unit_parts = 1;

int unit_seeds(int all)
{
	const char *seeds = getenv("PANDO_SEEDS");
	return seeds != NULL ? (int)strtol(seeds, NULL, 10) : SEEDS(all);
}

void unit_register(const struct unit_entry *entry)
{
	assert(n_entries < MAX_ENTRIES);
	/* Constructors run in no defined order. */
	size_t at = n_entries++;
	for (; at > 0 && entries[at - 1].test.line > entry->test.line; at--)
		entries[at] = entries[at - 1];
	entries[at] = *entry;
}

/* Returns NULL for a case that is left out. */
static TCase *add_case(Suite *suite, const struct unit_entry *entry)
{
	if (entry->is_on_request && getenv("CK_RUN_CASE") == NULL)
		return NULL;
	TCase *test_case = tcase_create(entry->test.name);
	tcase_set_timeout(test_case, 0); /* meson has one for the whole program */
	if (entry->is_shared)
		tcase_add_unchecked_fixture(test_case, entry->setup, entry->teardown);
	else
		tcase_add_checked_fixture(test_case, entry->setup, entry->teardown);
	suite_add_tcase(suite, test_case);
	return test_case;
}

static void add_test(TCase *test_case, const struct unit_entry *entry)
{
	const int to = entry->to != 0 ? entry->to : 1;
	assert(entry->from < to);
	if (entry->signal != 0)
		tcase_add_loop_test_raise_signal(
			test_case, &entry->test, entry->signal, entry->from, to);
	else
		tcase_add_loop_exit_test(
			test_case, &entry->test, entry->exit_status, entry->from, to);
}

static void read_part(void)
{
	char *text = getenv("PANDO_PART");
	if (text == NULL)
		return;
	unit_part = strtoul(text, &text, 10) - 1;
	assert(*text == '/');
	unit_parts = strtoul(text + 1, NULL, 10);
	assert(unit_part < unit_parts);
}

int main(int argc, char **argv)
{
	const char *wanted = argc > 1 ? argv[1] : "";
	read_part();
	Suite *suite = suite_create(program_invocation_short_name);
	TCase *test_case = add_case(suite, &(struct unit_entry){ .test.name = "all" });
	for (const struct unit_entry *entry = entries; entry < entries + n_entries; entry++) {
		if (entry->test.fn == NULL)
			test_case = add_case(suite, entry);
		else if (test_case != NULL && strstr(entry->test.name, wanted) != NULL)
			add_test(test_case, entry);
	}
	SRunner *runner = srunner_create(suite);
	srunner_set_tap(runner, "-");
	srunner_run_all(runner, CK_SILENT);
	if (srunner_ntests_run(runner) == 0)
		(void)fprintf(stderr, "%s: no test that would run has \"%s\" in its name\n",
			argv[0], wanted);
	const bool has_passed = srunner_ntests_run(runner) > 0 &&
				srunner_ntests_failed(runner) == 0;
	srunner_free(runner);
	return has_passed ? EXIT_SUCCESS : EXIT_FAILURE;
}
