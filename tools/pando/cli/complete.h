/* What may stand at a place of a command line: commands, options, nodes of the live tree. */
#ifndef PANDO_COMPLETE_H
#define PANDO_COMPLETE_H

#include "tools/pando/cli/app.h"

struct candidates {
	char **word; /* whole words; one that ends in / may go on */
	size_t n, cap;
	bool partial; /* there are more; the common prefix is still that of all */
};

/* What can take the place of `word`, behind the n words before it (without "pando" and its options). Asks the
 * servers for nodes, for two seconds at most, and says nothing when they are not there. Sorted; for
 * candidates_done. */
void complete(struct app *a, char *const *before, int n, const char *word, struct candidates *ret);
void candidates_done(struct candidates *c);

/* How many bytes all candidates have in common, in whole characters. There must be one at least. */
size_t candidates_common(const struct candidates *c);

/* pando complete -- WORD...: prints what can take the place of the last word. */
int complete_words(struct app *a, const struct call *c);

/* pando complete-line: prints what can be appended to a line of bash, quoted to suit its end. The line is in the
 * variable COMP_LINE, where other users cannot see its passwords. */
int complete_line(struct app *a, const struct call *c);

#endif
