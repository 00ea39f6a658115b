/* What the table (table.c) and its rows (table_rows.c) share. */
#ifndef PANDO_TABLE_H
#define PANDO_TABLE_H

#include "tests/sim/table_world.h"

#define ROOT "/app" /* the troubles hit everything below it */
#define PATH ROOT "/recipe"

/* A recipe, as a program uses it. In stage 0 something stands in its way, or has a first value; in stage 1 that has
 * gone or changed. Any function may be NULL. */
struct row {
	const char *name;
	/* Makes the tree what the stage needs. It is called again after a trouble has corrupted the tree. */
	void (*arrange)(void);
	/* Creates the object, once: it has to get over every trouble by itself. */
	void *(*open)(struct pando *c);
	/* Starts a single call, which ends in table_result. It is repeated until it has succeeded in this stage. */
	int (*call)(struct pando *c);
	bool waits;             /* the call blocks throughout stage 0 */
	void (*tick)(void);     /* what else goes on */
	bool (*is_right)(void); /* what the program has been told agrees with the tree */
	void (*close)(void *object);
	bool watches_recursively; /* so no server tells it of a change that it may not read */
};

extern const struct row table_rows[]; /* up to one without a name */
/* Frees and clears the rows' own state. */
void table_rows_reset(void);

extern struct table_case {
	int stage;
	bool damaged; /* a trouble has deleted or overwritten nodes */
	int timeout_ms;
	void *object; /* NULL once it is freed */
} table;

/* The last statement of each of the subject's callbacks: it may free the object and close the client. */
void table_callback(void);
void table_result(struct pando *c, int result, void *arg);

/* A function that runs once for each variant, in a new world. */
struct script {
	const char *name;
	void (*run)(unsigned variant);
	unsigned variants;
};
#define SCRIPT(run, variants) { "script " #run, run, variants }

/* Each list ends with a script that has no name. */
extern const struct script table_scripts[], table_grant_scripts[];

/* The result of an asynchronous call, once all has settled. */
#define RESULT_OF(call, ...)                                                                       \
	({                                                                                         \
		static int result_;                                                                \
		result_ = PENDING;                                                                 \
		int accepted_ = pando_##call##_async(__VA_ARGS__, keep_result, &result_);          \
		world_settle();                                                                    \
		accepted_ != PANDO_OK ? accepted_ : result_;                                       \
	})

#endif
