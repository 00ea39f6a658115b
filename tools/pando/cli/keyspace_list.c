#include "tools/pando/cli/keyspace_list.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"

/* ---- The list ---- */

bool link_has_keyspaces(struct link *l)
{
	return (pando_features(l->client) & PANDO_KEYSPACES) != 0;
}

static void add_listed(struct keyspaces *list, const struct pando_reply *reply)
{
	struct rt_reader r = rt_reader_of(reply->data, reply->data_len);
	struct keys_stored_space stored;
	if (list->count == KEYS_SPACES || keys_stored_space_decode(&r, &stored) != 0 ||
		stored.root.len > KEYS_ROOT_BYTES || !state_path_valid(stored.root))
		return;
	ASSERT(stored.root.p != NULL); /* a valid path is not empty */
	struct keyspace *ks = &list->all[list->count++];
	*ks = (struct keyspace){ .dialect = (enum pando_dialect)stored.dialect,
		.offset = stored.offset,
		.compacted = stored.compacted };
	memcpy(ks->root, stored.root.p, stored.root.len);
}

int keyspaces_load(struct app *a, struct link *l)
{
	if (l->keyspaces == NULL)
		l->keyspaces = rt_calloc(1, sizeof *l->keyspaces);
	struct keyspaces *list = l->keyspaces;
	int r = OK, result = PANDO_OK;
	list->is_chrooted = *link_chroot(l) != 0 && link_has_keyspaces(l);
	if (list->is_denied || list->is_chrooted || !link_has_keyspaces(l))
		return OK;
	list->count = 0;
	/* Keyspace ids count from 0, without gaps. */
	for (unsigned id = 0; id < KEYS_SPACES && r == OK && result == PANDO_OK; id++) {
		char path[sizeof KEYSPACES_PATH + 12];
		(void)snprintf(path, sizeof path, KEYSPACES_PATH "/%u", id);
		AUTO(ask_freep) struct ask *k = ask_new_quiet();
		r = ask_wait(a, k, pando_get_async(l->client, path, NULL, 0, ask_done, k), NULL);
		result = k->result;
		if (r == OK)
			add_listed(list, k->reply);
	}
	list->result = result;
	list->is_denied = result == PANDO_NO_AUTH;
	return result != PANDO_OK ? OK : r;
}

bool keyspaces_are_hidden(const struct link *l)
{
	return l->keyspaces != NULL && (l->keyspaces->is_denied || l->keyspaces->is_chrooted);
}

static const struct keyspace *find(const struct link *l, const char *path, bool is_inside)
{
	for (size_t i = 0; l->keyspaces != NULL && i < l->keyspaces->count; i++) {
		const struct keyspace *ks = &l->keyspaces->all[i];
		struct rt_slice root = rt_slice_str(ks->root), other = rt_slice_str(path);
		if (is_inside ? path_is_within(other, root) : path_is_within(root, other))
			return ks;
	}
	return NULL;
}

const struct keyspace *keyspace_of(const struct link *l, const char *path)
{
	return find(l, path, true);
}

const struct keyspace *keyspace_within(const struct link *l, const char *path)
{
	return find(l, path, false);
}

bool keyspace_reserves(const struct link *l, const char *path)
{
	const struct keyspace *ks = keyspace_of(l, path);
	return ks != NULL && key_path_is_reserved(rt_slice_str(ks->root), rt_slice_str(path));
}

/* ---- Refusals ---- */

/* NULL if a key or a directory can have the path. */
static const char *fault_of_name(const struct keyspace *ks, const char *path)
{
	if (strstr(path + strlen(ks->root), "=/") != NULL)
		return "a key has no children; leave the = out of the parent's name";
	AUTO(rt_buf_done) struct rt_buf key = { .max = SIZE_MAX };
	bool is_valid = key_of_path(keyspace_key_root(ks), rt_slice_str(path), &key) !=
			KEY_PATH_INVALID;
	size_t slashes = 0, len = key.len;
	for (size_t i = 0; i < len; i++)
		slashes += key.p[i] == '/';
	if (!is_valid)
		return "no key has such a path; write a % as %25, and see KEYSPACES in pando-extensions(7)";
	return len > KEYS_KEY_BYTES || slashes > KEYS_KEY_DEPTH
		       ? "a key has at most 32 KiB and 128 slashes; shorten it"
		       : NULL;
}

bool keyspace_refusal(const struct link *l, const char *path, char *ret, size_t size)
{
	const struct keyspace *ks = keyspace_of(l, path);
	if (ks == NULL)
		return false;
	const char *fault = key_spelling_refusal(keyspace_key_root(ks), path, false)
				    ?: fault_of_name(ks, path);
	if (fault == NULL && names_a_key(path))
		fault = "a key is not ephemeral, sequential, a container or a TTL node; "
			"give it a lease through the keyspace's own API";
	if (fault != NULL)
		(void)snprintf(ret, size, "%s", fault);
	else
		(void)snprintf(ret, size,
			"a directory of the keyspace %s has no data, and holds only plain nodes; "
			"the name of a key ends in =, as in %.200s=",
			ks->root, path);
	return true;
}
