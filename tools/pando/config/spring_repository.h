/* Reads a directory with one branch of a Config Server's repository into layers (common/settings/spring_root.h). */
#ifndef PANDO_SPRING_REPOSITORY_H
#define PANDO_SPRING_REPOSITORY_H

#include "tools/config_file/config_file.h"
#include "tools/pando/cli/app.h"

/* A zeroed repository is empty. */
struct spring_repository {
	struct config_layer *layers;
	size_t count;
	/* The SPRING_DIRECTORIES notes, which are not in a layer yet. */
	struct pairs index;
	/* The label of the branch that is checked out, or NULL. */
	char *checkout;
	/* If the user gave no search paths, unserved_file is a configuration file in a directory, or NULL. */
	bool has_search_paths;
	char *unserved_file;
};

/* A branch's name as Spring's client writes it, with (_) for each slash, for rt_free. NULL for NULL. */
char *spring_label_of(const char *branch);

/* Reads the files at the top of the directory and in its search paths, and prints the warnings and errors of all.
 * label is from spring_label_of; it and search_paths may be NULL. OK, or a status after a message. */
[[nodiscard]] int spring_repository_read(struct app *a, const char *directory, const char *label,
	const char *search_paths, struct spring_repository *out);
/* Adds a directory, whose path ends at a comma or NUL, to a SPRING_DIRECTORIES note, in sorted order and only once. */
void spring_note_directory(struct pairs *notes, const char *key, const char *folder);
/* The layer of that name, which is added without keys if need be. Valid until the next call. */
struct pairs *spring_repository_layer(struct spring_repository *repository, const char *name);
void spring_repository_done(struct spring_repository *repository);

#endif
