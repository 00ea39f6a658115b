/* A list of paths in one setting, as in history.exclude. */
#ifndef PANDO_PATH_LIST_H
#define PANDO_PATH_LIST_H

#include "schema/runtime/rt_codec.h"

#define PATH_LIST_SEPARATORS ", \t"

/* Takes the next path from the list, which may be NULL; false at its end. */
static inline bool path_list_next(const char **list, struct rt_slice *ret)
{
	if (*list == NULL)
		return false;
	*list += strspn(*list, PATH_LIST_SEPARATORS);
	*ret = rt_slice_of(*list, strcspn(*list, PATH_LIST_SEPARATORS));
	*list += ret->len;
	return ret->len > 0;
}

#endif
