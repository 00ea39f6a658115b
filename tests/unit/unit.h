/* Unit tests, on Check. A test registers itself where it is defined, so none can be forgotten, and unit_main.c runs
 * those of a file in order, each in a process of its own.
 *
 *	TEST_CASE("tree", .setup = begin, .teardown = end);
 *
 *	TEST(test_a_rule) { ... }
 *	TEST(test_each_row, .to = 3) { ... rows[_i] ... }
 */
#ifndef PANDO_TESTS_UNIT_H
#define PANDO_TESTS_UNIT_H

#include <check.h>
#include <stdbool.h>
#include <stdlib.h>

/* From one to the next of the bytes, crashes or failures that a test goes through one by one: all, but in builds that
 * check everything at every step. */
#define STEP (PANDO_CHECKS ? 19u : 1u)
/* Likewise, how many of its seeds a test runs. */
#define SEEDS(all) (PANDO_CHECKS ? ((all) + 4) / 5 : (all))
/* The same, unless PANDO_SEEDS asks for another number. */
int unit_seeds(int all);
/* With PANDO_PART=K/N, a sweep takes only every Nth of its steps, from the Kth on. These are K - 1 and N. */
extern size_t unit_part, unit_parts;

/* A test, or without test.fn the start of a test case. */
struct unit_entry {
	TTest test;
	/* Options of a test. */
	int from, to;    /* it runs for each _i with from <= _i < to; by default once */
	int signal;      /* it must die of this signal */
	int exit_status; /* it must exit with this status */
	/* Options of a test case. */
	SFun setup, teardown;
	bool is_shared;     /* setup and teardown run once for the case, not once for each test */
	bool is_on_request; /* it runs only if CK_RUN_CASE names it */
};

/* Copies the entry. Called before main. */
void unit_register(const struct unit_entry *entry);

#define UNIT_JOIN(a, b) a##b
#define UNIT_REGISTER(id, name, function, ...)                                                     \
	__attribute__((constructor)) static void UNIT_JOIN(register_, id)(void)                    \
	{                                                                                          \
		unit_register(&(struct unit_entry){                                                \
			.test = { name, function, __FILE__, __LINE__ }, __VA_ARGS__ });            \
	}

/* Groups the tests from here to the next TEST_CASE. Only needed for options, or for CK_RUN_CASE. */
#define TEST_CASE(name, ...) UNIT_REGISTER(__LINE__, name, NULL, __VA_ARGS__) struct unit_entry

#define TEST(name, ...)                                                                            \
	static void name(int _i);                                                                  \
	UNIT_REGISTER(name, #name, name, __VA_ARGS__)                                              \
	static void name(int _i)

#endif
