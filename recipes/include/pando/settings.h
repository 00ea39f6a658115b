/* Layered, live configuration with history. pando_settings(3) gives the order of the layers and their nodes. */
#ifndef PANDO_SETTINGS_H
#define PANDO_SETTINGS_H

#include <pando/recipe.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

struct pando_settings;

/* Whose settings to read. A single name contains no slash, comma or `@`. */
struct pando_settings_scope {
	/* NULL selects only what all applications share. On a Spring root it may be a list with commas, which
	 * pando_settings_wait refuses elsewhere with PANDO_INVALID. */
	const char *application;
	const char *const *profiles; /* ends with NULL; may be NULL */
	/* May be NULL. On a Spring root it is a branch, with `(_)` for each slash; an unknown one gives
	 * PANDO_NO_NODE. */
	const char *label;
};

/* Called first with all existing keys, and then once for each change that affects this program, with the keys whose
 * values changed. A change to several keys, even in several layers, is seen atomically. */
typedef void pando_settings_fn(
	struct pando_settings *s, const char *const *keys, size_t count, void *arg);

/* Loads a program's settings and keeps them up to date. `fn` may be NULL. If the environment has PANDO_KEYRING, that is
 * the key ring, as for pando_settings_new_with_keyring. It returns NULL on failure. */
struct pando_settings *pando_settings_new(struct pando *c, const char *root,
	const struct pando_settings_scope *scope, pando_settings_fn *fn, void *arg);
/* Like pando_settings_new, and decrypts the secrets of pando-key(1) with the key ring in keyring_file; with NULL they
 * stay encrypted. It fails if the file is not a key ring. A changed file is read again whenever a layer changes or a
 * secret cannot be decrypted, so a rotation needs no restart and is not reported as a change. */
struct pando_settings *pando_settings_new_with_keyring(struct pando *c, const char *root,
	const struct pando_settings_scope *scope, const char *keyring_file, pando_settings_fn *fn,
	void *arg);
/* Frees the settings. NULL is fine. */
void pando_settings_free(struct pando_settings *s);

/* Returns PANDO_OK when the layers have been loaded, PANDO_TIMED_OUT, or the error that prevents loading them. */
int pando_settings_wait(struct pando_settings *s, int timeout_ms);

/* Sets a callback that is told when a layer cannot be read; see "Errors" in libpando-recipes(3). */
int pando_settings_on_failure(struct pando_settings *s, pando_failure_fn *fn, void *arg);

/* Returns a value as text, expanding references of the form `${other.key}` and `${other.key:default}`. The caller frees
 * the text. A circular or unresolved reference stays as it is. This function and the next four may be called from any
 * thread. On failure it returns NULL and sets `errno`:
 *   `ENOENT`: No layer has the key.
 *   `E2BIG`: The references expand to more than 8 MiB.
 *   `EBADMSG`: The value is or uses a secret that cannot be decrypted. pando_last_error_text names the property and the
 *     encryption key. Without a key ring, that is a value with a secret inside other text. */
char *pando_settings_text(struct pando_settings *s, const char *key);
/* Return the value as an integer, a floating-point number or a boolean (true, yes, on, 1; false, no, off, 0). They
 * ignore spaces around it. An integer is decimal, or hexadecimal after 0x. They return `otherwise` if the key is
 * missing, or its value is not of that type or too large. `errno` is then `EBADMSG` if, and only if, a secret could not
 * be decrypted. */
int64_t pando_settings_number(struct pando_settings *s, const char *key, int64_t otherwise);
double pando_settings_real(struct pando_settings *s, const char *key, double otherwise);
bool pando_settings_truth(struct pando_settings *s, const char *key, bool otherwise);

/* Reports the value in each layer as it was written, the most specific first, and returns the count. `used` marks the
 * one that wins. A NULL `key` means all keys, in order. `fn` may be NULL, and must not block or use these
 * settings; see pando_cache_get for other objects. */
struct pando_setting {
	const char *layer;
	const char *key;
	const char *value;
	bool used;
};
typedef void pando_setting_fn(const struct pando_setting *setting, void *arg);
size_t pando_settings_explain(
	struct pando_settings *s, const char *key, pando_setting_fn *fn, void *arg);

/* --- changing --------------------------------------------------------------------------------- */

/* One edit of a change. */
struct pando_settings_edit {
	const char *layer;
	const char *key;
	const char *value; /* NULL deletes the key */
};

/* Applies any number of edits atomically, and records who made them, when and why. Concurrent edits by others are kept.
 * One client's changes of a root take effect in order. ret_number gets the change's number in the history; it, `who`
 * and `why` may be NULL. It can fail with:
 *   PANDO_INVALID: A layer name or key is invalid.
 *   PANDO_TOO_LARGE: A layer would exceed the maximum size of a node. */
int pando_settings_change(struct pando *c, const char *root,
	const struct pando_settings_edit *edits, size_t count, const char *who, const char *why,
	int timeout_ms, int64_t *ret_number);
/* The same; with PANDO_OK, `done` gets the number. */
typedef void pando_settings_number_fn(struct pando *c, int result, int64_t number, void *arg);
int pando_settings_change_async(struct pando *c, const char *root,
	const struct pando_settings_edit *edits, size_t count, const char *who, const char *why,
	int timeout_ms, pando_settings_number_fn *done, void *arg);

/* Like pando_settings_change, but only if the key of each edit still has the value at the same index of `expected`, as
 * pando_settings_explain shows it; NULL there means none. Otherwise it returns PANDO_BAD_VERSION. */
int pando_settings_change_if(struct pando *c, const char *root,
	const struct pando_settings_edit *edits, const char *const *expected, size_t count,
	const char *who, const char *why, int timeout_ms, int64_t *ret_number);
int pando_settings_change_if_async(struct pando *c, const char *root,
	const struct pando_settings_edit *edits, const char *const *expected, size_t count,
	const char *who, const char *why, int timeout_ms, pando_settings_number_fn *done, void *arg);

/* Restores the layers to their state after that change, as a new change; 0 means before the first. For layers that were
 * edited directly, see "config rollback" in pando-config(1). It can fail as pando_settings_change does, or with
 * PANDO_NO_NODE if there is no change with that number. */
int pando_settings_rollback(struct pando *c, const char *root, int64_t number, const char *who,
	const char *why, int timeout_ms, int64_t *ret_number);
int pando_settings_rollback_async(struct pando *c, const char *root, int64_t number,
	const char *who, const char *why, int timeout_ms, pando_settings_number_fn *done,
	void *arg);

/* Takes the layers that a rollback would change, and sets `chosen` to false for those that are to stay. Any result but
 * PANDO_OK ends the rollback with that result. It runs in the client's callback context, again if somebody else
 * changes a layer meanwhile, and must not use the client. */
typedef int pando_settings_choice_fn(
	const char *const *layers, bool *chosen, size_t count, void *arg);
/* Like pando_settings_rollback, for the layers that `choose` selects; NULL selects all. */
int pando_settings_rollback_some(struct pando *c, const char *root, int64_t number,
	pando_settings_choice_fn *choose, void *choose_arg, const char *who, const char *why,
	int timeout_ms, int64_t *ret_number);
int pando_settings_rollback_some_async(struct pando *c, const char *root, int64_t number,
	pando_settings_choice_fn *choose, void *choose_arg, const char *who, const char *why,
	int timeout_ms, pando_settings_number_fn *done, void *arg);

/* A change in the history. */
struct pando_settings_past {
	int64_t number;
	int64_t time; /* milliseconds since 1970 */
	const char *who;
	const char *why;
};
typedef void pando_settings_past_fn(const struct pando_settings_past *change, void *arg);
/* Calls `fn` for each change whose record the caller may read, oldest first, in the client's callback context. `done`
 * follows, with the same `arg`. */
int pando_settings_history(
	struct pando *c, const char *root, int timeout_ms, pando_settings_past_fn *fn, void *arg);
int pando_settings_history_async(struct pando *c, const char *root, int timeout_ms,
	pando_settings_past_fn *fn, pando_result_fn *done, void *arg);

/* A value that differs between two states. */
struct pando_settings_difference {
	const char *layer;
	const char *key;
	const char *before; /* NULL: it was not there */
	const char *after;  /* NULL: it is not there any more */
};
typedef void pando_settings_difference_fn(
	const struct pando_settings_difference *difference, void *arg);
/* Compares the configuration after any two changes; 0 means before the first change and -1 means now. It calls `fn` for
 * each difference, as pando_settings_history does. */
int pando_settings_diff(struct pando *c, const char *root, int64_t from, int64_t to, int timeout_ms,
	pando_settings_difference_fn *fn, void *arg);
int pando_settings_diff_async(struct pando *c, const char *root, int64_t from, int64_t to,
	int timeout_ms, pando_settings_difference_fn *fn, pando_result_fn *done, void *arg);

/* The flags of pando_settings_prune. */
enum {
	PANDO_PRUNE_DRY_RUN = 1, /* only count; nothing is removed or stored */
	/* Also store the limits. Every later change or rollback then prunes before it returns. A failure to prune does
	 * not fail the change. */
	PANDO_PRUNE_ALWAYS = 2,
};
/* Removes from the history the changes that are not among the newest `keep`, and those that were superseded more than
 * max_age_ms ago. 0 means no such limit. The other changes keep their numbers and states; see "config prune" in
 * pando-config(1). ret_count, which may be NULL, or `done` gets the number removed. After a failure some may be gone,
 * and the call can be repeated. */
int pando_settings_prune(struct pando *c, const char *root, int64_t keep, int64_t max_age_ms,
	unsigned flags, int timeout_ms, int64_t *ret_count);
int pando_settings_prune_async(struct pando *c, const char *root, int64_t keep, int64_t max_age_ms,
	unsigned flags, int timeout_ms, pando_settings_number_fn *done, void *arg);

/* Restricts the ACLs of the history's records to those who may read their layers now. A record gets the ACL that its
 * layers have at the time, so on ZooKeeper call this after restricting a layer; see pando-config(1). ret_count,
 * which may be NULL, or `done` gets the number of records changed. PANDO_NO_AUTH means that it skipped some, for lack
 * of the read or admin permission on a record or layer. */
int pando_settings_protect(struct pando *c, const char *root, int timeout_ms, int64_t *ret_count);
int pando_settings_protect_async(struct pando *c, const char *root, int timeout_ms,
	pando_settings_number_fn *done, void *arg);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
#endif
