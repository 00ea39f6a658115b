/* A short list of distinct names, in the order in which they were added. */
#ifndef PANDO_NAME_LIST_H
#define PANDO_NAME_LIST_H

#include <stdbool.h>
#include <stddef.h>

#define NAME_LIST_MAX 256u

/* A zeroed list is empty. */
struct name_list {
	char **v; /* ends with NULL, unless nothing was ever added */
	size_t count;
	int error; /* ENOMEM or E2BIG once a name could not be added; then no more are */
};

/* Adds the name, as by printf, unless the list has it. */
__attribute__((format(printf, 2, 3))) void name_list_add(
	struct name_list *list, const char *format, ...);
/* Adds all names of another list, and takes on its error. */
void name_list_join(struct name_list *list, const struct name_list *more);
/* The name's position, or the list's count if it has none. */
size_t name_list_find(const struct name_list *list, const char *name);
bool name_list_has(const struct name_list *list, const char *name);
/* Leaves the list empty. */
void name_list_done(struct name_list *list);

#endif
