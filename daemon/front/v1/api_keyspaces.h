/* What a call knows of the keyspaces, which it reads with its caller's rights, and the short forms of keys. */
#ifndef PANDO_API_KEYSPACES_H
#define PANDO_API_KEYSPACES_H

#include "common/text/key_spelling.h"
#include "daemon/front/v1/api_int.h"
#include "schema/keys_gen.h"

/* What a short form stands for. */
enum spelling_goal {
	SPELL_SUBTREE, /* a directory, or else a key */
	SPELL_NODE,    /* a key, or else a directory */
	SPELL_KEY,
	SPELL_PAST /* as SPELL_SUBTREE, among the nodes that exist or have a history */
};

struct api_keyspaces {
	struct api_keyspace {
		struct key_root root; /* points into `text` */
		int64_t offset;       /* a change's revision is its zxid plus this */
		char text[KEYS_ROOT_BYTES];
	} all[KEYS_SPACES];
	size_t count;
	bool is_hidden; /* the caller may not read the list */
	call_step_fn *then;
	struct {
		const char *given;
		struct spellings all;
		bool exists[SPELLINGS_MAX];
		size_t at;
		struct spelling_choice ambiguous;
		enum spelling_goal goal;
		call_step_fn *then;
	} spelling;
};

/* Sets call.keyspaces, unless that has been done. */
void call_load_keyspaces(struct call *call, call_step_fn *then);
/* The keyspace that contains the path, or a zeroed one if there is none. It needs call_load_keyspaces first. */
const struct api_keyspace *call_keyspace_of(const struct call *call, const char *path);
/* With ?short, replaces call.path by that of the node which it means. Fails the call if it could mean two, or
 * none. `given` is that path as the caller wrote it, with the slash with which a key may end; it must live until
 * `then`. */
void call_respell(
	struct call *call, const char *given, enum spelling_goal goal, call_step_fn *then);
/* NULL is fine. */
void api_keyspaces_free(struct api_keyspaces *list);

#endif
