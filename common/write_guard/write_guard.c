#include "common/write_guard/write_guard.h"

#include "common/secrets/cipher_text.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_assert.h"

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

bool guard_sees_secret(const char *path, struct rt_slice data)
{
	size_t root_len;
	return is_secret(data) ||
	       (data.len > 0 && cipher_path_is_layer(path, strlen(path), &root_len) &&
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

struct set_verdict guard_set(
	struct write_guard *g, const struct guarded_set *set, const struct set_target *target)
{
	struct set_verdict verdict = { .version = set->version };
	bool is_first = !has(g, SET, set->path);
	note(g, SET, rt_slice_str(set->path));
	if (is_deleted(g, set->path) ||
		(target->state != TARGET_FOUND && has(g, CREATED_BELOW, set->path))) {
		verdict.persists = has(g, CREATED_CONTAINER, set->path);
		return verdict;
	}
	bool is_ordinary = true;
	if (target->state == TARGET_FOUND) {
		is_ordinary = !target->is_container && !guard_sees_secret(set->path, target->data);
		verdict.persists = is_first && target->is_container;
		if (!set->is_plaintext && guard_sees_secret(set->path, target->data))
			check_secrets(set, target->data, &verdict);
	}
	verdict.is_retried = is_first && set->version == GUARD_ANY_VERSION &&
			     target->state != TARGET_UNREADABLE &&
			     g->attempt < (is_ordinary ? 1 : GUARD_ATTEMPTS);
	if (verdict.is_retried)
		verdict.version = target->state == TARGET_FOUND ? target->version
								: GUARD_NO_VERSION;
	return verdict;
}

unsigned guard_delete_limit(const struct write_guard *g, const char *path, size_t seen)
{
	enum { NODES_MAX = 10000 }; /* of one transaction */
	if (g->attempt >= GUARD_ATTEMPTS || seen >= NODES_MAX || has(g, CREATED_BELOW, path))
		return 0;
	return (unsigned)seen;
}
