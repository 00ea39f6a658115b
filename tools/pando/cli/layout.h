/* Fitting tables and sentences to a terminal. A pipe, or a terminal of unknown width, gets them as they are. */
#ifndef PANDO_LAYOUT_H
#define PANDO_LAYOUT_H

#include "tools/pando/cli/out.h"

/* The usual indentation of a line's continuation. */
enum { LAYOUT_INDENT = 8 };

/* Breaks the line that has just been printed, with its newline, between words. A word stays in one piece, and so does
 * a command in backquotes, so that they can be copied. Not for users' values, whose spaces matter. */
void layout_wrap(struct out *o, size_t indent);

/* A buffer for a table, until layout_table_end. Print the heading and the rows to it as a pipe should get them, and add
 * a tab between two cells. The last cell of a row that has too few may be of any length. */
struct out layout_table_begin(const struct out *o);
/* Prints the table, and frees it. If it is too wide, it loses its padding, and then whole columns.
 *
 * `columns` has a word for each, as in "l0 r2 r1": l or r for its alignment, and a rank. Rank 1 is left out first, and
 * 0 never. With `names_omitted`, a line below the table says which columns are missing. */
void layout_table_end(struct out *o, struct out *table, const char *columns, bool names_omitted);

#endif
