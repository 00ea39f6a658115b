/* `pando config import --spring`: makes one branch of a root equal to a repository. */
#ifndef PANDO_SPRING_IMPORT_H
#define PANDO_SPRING_IMPORT_H

#include <pando/settings.h>

#include "common/secrets/keyring.h"
#include "tools/pando/config/spring_repository.h"

struct spring_import {
	struct pando *client;
	const char *root, *label; /* the label may be NULL */
	const char *who, *why;
	bool has_new_secrets; /* Spring's have been encrypted again */
	bool is_plaintext;    /* plain values may replace secrets */
	struct keyring ring;  /* which has encrypted them */
};

/* Writes the layers that differ, empties those whose files are gone, and prints what it has done. It adds to the
 * repository. OK, or a status after a message. */
[[nodiscard]] int spring_import_store(
	struct app *a, const struct spring_import *import, struct spring_repository *repository);

/* False also if the root cannot be read. */
bool is_spring_root(const struct app *a, struct pando *client, const char *root);

#endif
