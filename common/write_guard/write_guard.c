#include "common/write_guard/write_guard.h"

#include "common/secrets/cipher_text.h"
#include "common/text/properties.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/wire_gen.h"

enum earlier { SET, CREATED, CREATED_CONTAINER, CREATED_BELOW, DELETED };

static void note(struct write_guard *g, enum earlier what, struct rt_slice path)
{
	(void)past_places_add(&g->earlier, what, path);
}

static bool has(const struct write_guard *g, enum earlier what, const char *path)
{
	return past_places_has(&g->earlier, what, rt_slice_str(path));
}

void guard_note_create(struct write_guard *g, const char *path, bool is_container)
{
	struct rt_slice up = rt_slice_str(path);
	note(g, is_container ? CREATED_CONTAINER : CREATED, up);
	while (up.len > 1 && past_places_add(&g->earlier, CREATED_BELOW, up))
		up = path_parent(up);
}

void guard_note_delete(struct write_guard *g, const char *path)
{
	note(g, DELETED, rt_slice_str(path));
}

void guard_done(struct write_guard *g)
{
	past_places_done(&g->earlier);
	g->earlier = (struct past_places){ 0 };
}

static bool is_deleted(const struct write_guard *g, const char *path)
{
	for (struct rt_slice up = rt_slice_str(path); g->earlier.bytes > 0 && up.len > 1;
		up = path_parent(up))
		if (past_places_has(&g->earlier, DELETED, up))
			return true;
	return false;
}

/* ---- Secrets ---- */

static bool is_secret(struct rt_slice data)
{
	return cipher_is_secret((const char *)data.p, data.len);
}

static bool is_layer(const char *path)
{
	size_t root_len;
	return cipher_path_is_layer(path, strlen(path), &root_len);
}

bool guard_sees_secret(const char *path, struct rt_slice data)
{
	return is_secret(data) ||
	       (data.len > 0 && is_layer(path) &&
		       memmem(data.p, data.len, CIPHER_PREFIX, strlen(CIPHER_PREFIX)) != NULL);
}

bool guard_value_exposes(const char *stored, const char *value)
{
	return stored != NULL && value != NULL && is_secret(rt_slice_str(stored)) &&
	       !is_secret(rt_slice_str(value));
}

const char *guard_layer_exposes(const struct pairs *stored, const struct pairs *layer)
{
	for (size_t i = 0; i < stored->count; i++)
		if (guard_value_exposes(stored->v[i].value, pairs_get(layer, stored->v[i].key)))
			return stored->v[i].key;
	return NULL;
}

/* A layer skips a line such as "key: value", but would still store it. */
static const char *exposed_in_java_syntax(const struct pairs *stored, struct rt_slice text)
{
	struct properties reader;
	const char *key = NULL;
	properties_init(&reader, text, SIZE_MAX);
	for (struct property line; key == NULL && properties_next(&reader, &line);) {
		if (line.error != PROPERTY_OK || line.value.len == 0 || is_secret(line.value))
			continue;
		AUTO(rt_freep) char *name = rt_text_of(line.key.p, line.key.len);
		const struct pair *old = pairs_find(stored, name);
		key = old != NULL && is_secret(rt_slice_str(old->value)) ? old->key : NULL;
	}
	properties_done(&reader);
	return key;
}

/* The first property whose secret the layer has under a name that it did not have before. */
static const char *moved_secret(const struct pairs *stored, const struct pairs *layer)
{
	for (const struct pair *new = layer->v; new < layer->v + layer->count; new ++) {
		if (!is_secret(rt_slice_str(new->value)) ||
			strcmp(pairs_get(stored, new->key) ?: "", new->value) == 0)
			continue;
		for (const struct pair *old = stored->v; old < stored->v + stored->count; old++)
			if (strcmp(old->value, new->value) == 0)
				return old->key;
	}
	return NULL;
}

static void check_secrets(
	const struct guarded_set *set, struct rt_slice stored, struct set_verdict *verdict)
{
	if (is_secret(stored)) {
		verdict->exposes_secret = !is_secret(set->data);
		return;
	}
	struct pairs before = { 0 }, after = { 0 };
	bool has_memory = pairs_read(&before, (const char *)stored.p, stored.len) &&
			  (set->data.len == 0 ||
				  pairs_read(&after, (const char *)set->data.p, set->data.len));
	ASSERT(has_memory);
	const char *key = guard_layer_exposes(&before, &after);
	if (key == NULL && set->data.len > 0)
		key = exposed_in_java_syntax(&before, set->data);
	if (key == NULL) {
		key = moved_secret(&before, &after);
		verdict->moves_secret = key != NULL;
	}
	verdict->exposes_secret = key != NULL;
	if (key != NULL) {
		size_t len = strnlen(key, GUARD_PROPERTY_SIZE - 1);
		while (len > 0 && !utf8_valid((const uint8_t *)key, len))
			len--;
		memcpy(verdict->property, key, len);
	}
	pairs_done(&before);
	pairs_done(&after);
}

/* ---- Verdicts ---- */

/* A server keeps its roles and accounts there, and takes no write of those inside a multi. */
static bool server_guards(const struct write_guard *g, const char *path)
{
	return g->is_in_server && !path_is_within(rt_slice_str(path), rt_slice_str("/zookeeper"));
}

bool guard_needs_read(const struct write_guard *g, const struct guarded_set *set)
{
	return !server_guards(g, set->path) || (!set->is_plaintext && is_layer(set->path));
}

struct set_verdict guard_set(
	struct write_guard *g, const struct guarded_set *set, const struct set_target *target)
{
	bool is_in_server = server_guards(g, set->path), is_first = !has(g, SET, set->path);
	struct set_verdict verdict = { .version = set->version,
		.is_in_server = is_in_server,
		.spares_secret = !set->is_plaintext && !is_secret(set->data),
		.persists = is_in_server,
		.mzxid = -1 };
	note(g, SET, rt_slice_str(set->path));
	if (is_deleted(g, set->path) ||
		(target->state != TARGET_FOUND && has(g, CREATED_BELOW, set->path))) {
		verdict.persists |= has(g, CREATED_CONTAINER, set->path);
		return verdict;
	}
	bool is_found = target->state == TARGET_FOUND;
	verdict.persists |= is_found && is_first && target->is_container;
	if (is_found && !set->is_plaintext && guard_sees_secret(set->path, target->data))
		check_secrets(set, target->data, &verdict);
	/* Whether the verdict rests on what was read. A later set of the node has the first one's condition. */
	bool is_at_risk = is_layer(set->path) ? !set->is_plaintext
					      : verdict.spares_secret && !is_in_server;
	if (!is_at_risk || !is_first || target->state == TARGET_UNREAD)
		return verdict;
	if (is_in_server) {
		verdict.mzxid = is_found ? target->mzxid : 0;
		verdict.is_retried = set->version == GUARD_ANY_VERSION ||
				     (is_found && set->version == target->version);
	} else if (set->version == GUARD_ANY_VERSION) {
		verdict.version = is_found ? target->version : GUARD_NO_VERSION;
		verdict.is_retried = true;
	}
	return verdict;
}

bool guard_fits_transaction(size_t nodes, size_t path_bytes)
{
	return nodes <= WIRE_TXN_NODES_MAX && path_bytes <= WIRE_TXN_BYTES_MAX;
}

struct delete_verdict guard_delete(
	const struct write_guard *g, const char *path, struct subtree_check check)
{
	if (g->is_in_server)
		return (struct delete_verdict){ .is_in_server = check.is_guarded,
			.zxid = check.zxid };
	/* A contender that has joined since makes the subtree too large. If it is so already, a refusal is no race. */
	unsigned limit = has(g, CREATED_BELOW, path) ? 0 : (unsigned)check.nodes;
	bool fits = guard_fits_transaction(check.nodes, check.path_bytes);
	/* Nor was the last one, if no node has come or gone since: other operations used up the server's bounds. */
	bool is_idle = check.refused_zxid != 0 && check.pzxid <= check.refused_zxid;
	return (struct delete_verdict){ .limit = limit,
		.is_retried = limit != 0 && fits && !is_idle };
}
