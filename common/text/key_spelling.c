#include "common/text/key_spelling.h"

#include "common/text/path.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

/* Whether the path is outside the part of a keyspace to which keys map. */
static bool is_literal(struct key_root root, const char *path)
{
	return root.path.len == 0 || key_path_is_reserved(root.path, rt_slice_str(path));
}

/* Empties the buffer. */
static void add(struct spellings *s, struct rt_buf *path)
{
	rt_buf_char(path, '\0');
	size_t at = 0;
	while (at < s->count && strcmp(s->path[at], (const char *)path->p) != 0)
		at++;
	ASSERT(at < SPELLINGS_MAX);
	if (at == s->count)
		s->path[s->count++] = rt_strdup((const char *)path->p);
	rt_buf_clear(path);
}

struct spellings key_spellings(struct key_root root, const char *path)
{
	struct spellings s = { { rt_strdup(path) }, 1 };
	for (size_t len = strlen(path); len > 1 && path[len - 1] == '/';)
		s.path[0][--len] = 0;
	if (is_literal(root, s.path[0]) || strlen(path) <= root.path.len + 1)
		return s;
	AUTO(rt_buf_done) struct rt_buf prefix = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf out = { .max = SIZE_MAX };
	bool has_slash = strcmp(path, s.path[0]) != 0;
	rt_buf_fmt(&prefix, "%s/", path + root.path.len);
	if (!names_a_key(path) && state_path_valid(rt_slice_str(path))) {
		rt_buf_fmt(&out, "%s=", path);
		add(&s, &out);
	}
	for (size_t skip = root.is_slashed ? 0 : 1; skip <= 1; skip++) {
		size_t len = prefix.len - skip;
		key_path(root, rt_slice_of(prefix.p + skip, len - 1), &out);
		add(&s, &out);
		key_directory_path(root, rt_slice_of(prefix.p + skip, len - has_slash), &out);
		add(&s, &out);
	}
	return s;
}

void spellings_done(struct spellings *s)
{
	while (s->count > 0)
		rt_free(s->path[--s->count]);
}

bool key_spelling_is_unslashed(struct key_root root, const char *path)
{
	return root.is_slashed && path_is_within(rt_slice_str(path + root.path.len),
					  rt_slice_str("/" KEY_UNSLASHED_NAME));
}

bool key_spelling_is_valid(struct key_root root, const char *path)
{
	AUTO(rt_buf_done) struct rt_buf key = { .max = SIZE_MAX };
	return is_literal(root, path) ||
	       key_of_path(root, rt_slice_str(path), &key) != KEY_PATH_INVALID;
}

char *key_spelling_of_new(struct key_root root, const char *path, bool is_key, bool is_unslashed)
{
	struct spellings s = key_spellings(root, path);
	size_t at = names_a_key(path) ? s.count : 0;
	while (at < s.count &&
		(names_a_key(s.path[at]) != is_key || !key_spelling_is_valid(root, s.path[at]) ||
			(is_unslashed && !key_spelling_is_unslashed(root, s.path[at]) &&
				key_spelling_is_unslashed(root, s.path[s.count - 1]))))
		at++;
	char *chosen = rt_strdup(at < s.count ? s.path[at] : path);
	spellings_done(&s);
	return chosen;
}

void key_spelling_of_lease(int64_t id, bool is_session, char ret[LEASE_SPELLING_SIZE])
{
	unsigned long long bits = (unsigned long long)id;
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	if (is_session)
		rt_buf_fmt(&text, "%08llx-%04llx-%04llx-0000-000000000000", bits >> 32,
			bits >> 16 & 0xffff, bits & 0xffff);
	else
		rt_buf_fmt(&text, "%016llx", bits);
	rt_buf_char(&text, '\0');
	ASSERT(text.p != NULL && text.len <= LEASE_SPELLING_SIZE);
	memcpy(ret, text.p, text.len);
}

struct spelling_choice key_spelling_choose(struct key_root root, const struct spellings *s,
	const bool exists[SPELLINGS_MAX], bool wants_key)
{
	size_t meant = 0;
	for (size_t i = 0; i < s->count; i++) {
		bool is_key = names_a_key(s->path[i]);
		if (!exists[i] || (wants_key && !is_key))
			continue;
		if (i == 0)
			break;
		if (meant != 0 && key_spelling_is_unslashed(root, s->path[i]) !=
					  key_spelling_is_unslashed(root, s->path[meant]))
			return (struct spelling_choice){ meant, i };
		if (meant == 0 || !is_key)
			meant = i;
	}
	return (struct spelling_choice){ meant, 0 };
}

const char *key_spelling_refusal(struct key_root root, const char *path, bool is_set)
{
	if (key_path_is_reserved(root.path, rt_slice_str(path)))
		return "only the server writes a keyspace's leases and lock delays; "
		       "end a lease with `etcdctl lease revoke`, or by destroying Consul's session";
	if (rt_slice_is(root.path, path))
		return "the root of a keyspace has no data and cannot be deleted; name what is below it";
	return is_set && !names_a_key(path)
		       ? "a directory of a keyspace has no data; the name of a key ends in ="
		       : NULL;
}
