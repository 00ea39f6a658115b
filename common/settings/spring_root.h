/* A Spring root holds the repository of a Spring Cloud Config Server.
 *
 * Each document is a layer, FILE[#N][@BRANCH]. FILE is the file's name without its extension, so nobody has to decide
 * where a profile begins in order-service-prod. The documents of the files with one such name are numbered from the
 * weakest, which has no #0. The default branch has no @. A file in a directory has its path, with (_) for each slash.
 *
 * The rest is in notes: keys that no program sees. As keys they are written atomically with the values, and have their
 * history. The root's mark is a note of the layer `application`, which every reader may read and watches anyway. */
#ifndef PANDO_SPRING_ROOT_H
#define PANDO_SPRING_ROOT_H

#include <string.h>

#include "common/settings/settings_view.h"

#define SPRING_NOTE "$pando."
#define SPRING_MARK SPRING_NOTE "rules" /* in every layer: SPRING_RULES */
#define SPRING_RULES "spring"
/* Set in a branch's `application` layer for as long as the branch exists. */
#define SPRING_BRANCH SPRING_NOTE "branch"
/* If a file has several documents, this note in the first gives their number. */
#define SPRING_DOCUMENTS SPRING_NOTE "documents"
/* Says that values which look like numbers or booleans have those types. */
#define SPRING_TYPED SPRING_NOTE "types"
#define SPRING_TEXT SPRING_NOTE "text." /* followed by a key whose value stays a string */
/* In the default branch's `application`: the label of the Git branch that was last imported there. */
#define SPRING_CHECKOUT SPRING_NOTE "checkout"
/* In a branch's `application`: see spring_search.h. */
#define SPRING_SEARCH_PATHS SPRING_NOTE "search-paths"
/* There too, before a file's name: the directories that have or had such a file, each followed by a comma. */
#define SPRING_DIRECTORIES SPRING_NOTE "folders."

#define SPRING_ON_PROFILE "spring.config.activate.on-profile"
#define SPRING_DEFAULT_PROFILE "default"
#define SPRING_DEFAULT_BRANCH "main"
/* Spring serves this branch if the default one is missing. */
#define SPRING_FALLBACK_BRANCH "master"
#define SPRING_SLASH "(_)"
#define SPRING_DOCUMENTS_MAX 64u

static inline bool spring_is_note(const char *key)
{
	return strncmp(key, SPRING_NOTE, strlen(SPRING_NOTE)) == 0;
}

static inline bool spring_is_marked(const struct pairs *layer)
{
	return pairs_get(layer, SPRING_MARK) != NULL;
}

/* Whether this is what Spring's client asks first, before it knows its profiles. */
static inline bool spring_is_first_request(const struct layer_view *view)
{
	return view->profiles.count == 1 && name_list_has(&view->profiles, SPRING_DEFAULT_PROFILE);
}

/* The number of documents that a file's first layer announces, from 1 to SPRING_DOCUMENTS_MAX. */
size_t spring_document_count(const struct pairs *first);
/* The name of a document's layer, for free(); NULL without memory. The directory ends at a comma or NUL, and is empty
 * for the top. label may be NULL. */
char *spring_layer_name(const char *folder, const char *file, size_t document, const char *label);

/* For view_take. Adds the layers that it has looked at to `needed`, and those that the view sees to `order`, the
 * strongest first. `order` is valid only if all of `needed` was read. False if the branch does not exist. */
bool spring_order(const struct layer_view *view, struct pairs *read, struct name_list *needed,
	struct name_list *order);

#endif
