#include "tools/pando/config/git_branch.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_mem.h"

#define LINK "gitdir: "
#define BRANCH "ref: refs/heads/"
/* What HEAD names if the references are in a reftable. */
#define NO_BRANCH ".invalid"

/* The first line of directory/below/name. */
static bool read_line(
	const char *directory, const char *below, const char *name, char ret[PATH_MAX])
{
	char path[PATH_MAX];
	if (snprintf(path, sizeof path, "%s/%s/%s", directory, below, name) >= PATH_MAX)
		return false;
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return false;
	bool is_read = fgets(ret, PATH_MAX, file) != NULL;
	(void)fclose(file);
	for (size_t len = is_read ? strlen(ret) : 0;
		len > 0 && isspace((unsigned char)ret[len - 1]);)
		ret[--len] = '\0';
	return is_read;
}

/* In a worktree or a submodule, .git is a file that names the real directory. */
static bool read_head(const char *top, char ret[PATH_MAX])
{
	char link[PATH_MAX];
	if (!read_line(top, ".", ".git", link) || strncmp(link, LINK, strlen(LINK)) != 0)
		return read_line(top, ".git", "HEAD", ret);
	const char *target = link + strlen(LINK);
	return read_line(*target == '/' ? "" : top, target, "HEAD", ret);
}

char *git_branch(const char *directory, bool or_above)
{
	char top[PATH_MAX], head[PATH_MAX];
	if (realpath(directory, top) == NULL)
		return NULL;
	while (!read_head(top, head)) {
		char *slash = strrchr(top, '/');
		if (!or_above || slash == NULL)
			return NULL;
		*slash = '\0';
	}
	if (strncmp(head, BRANCH, strlen(BRANCH)) != 0 || strcmp(head, BRANCH NO_BRANCH) == 0)
		return NULL;
	return rt_strdup(head + strlen(BRANCH));
}
