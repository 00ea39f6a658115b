#include "tools/pando/keyspace/spelling.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/tree/tree.h"

/* Empties the buffer. */
static void add(struct spellings *s, struct rt_buf *path)
{
	rt_buf_char(path, '\0');
	size_t at = 0;
	while (at < s->count && strcmp(s->path[at], (const char *)path->p) != 0)
		at++;
	ASSERT(at < SPELLINGS_MAX);
	if (at == s->count)
		s->path[s->count++] = tree_path_copy((const char *)path->p);
	rt_buf_clear(path);
}

struct spellings spellings_of(const struct link *l, const char *path)
{
	struct spellings s = { { tree_path_copy(path) }, 1 };
	const struct keyspace *ks = keyspace_of(l, path);
	if (ks == NULL || strlen(path) <= strlen(ks->root) + 1 || keyspace_reserves(l, path))
		return s;
	struct key_root root = keyspace_key_root(ks);
	struct rt_buf prefix, out;
	rt_buf_init(&prefix, SIZE_MAX);
	rt_buf_init(&out, SIZE_MAX);
	rt_buf_fmt(&prefix, "%s/", path + root.path.len);
	if (!names_a_key(path) && state_path_valid(rt_slice_str(path))) {
		rt_buf_fmt(&out, "%s=", path);
		add(&s, &out);
	}
	for (size_t skip = root.is_slashed ? 0 : 1; skip <= 1; skip++) {
		size_t len = prefix.len - skip;
		key_path(root, rt_slice_of(prefix.p + skip, len - 1), &out);
		add(&s, &out);
		key_directory_path(root, rt_slice_of(prefix.p + skip, len), &out);
		add(&s, &out);
	}
	rt_buf_done(&prefix);
	rt_buf_done(&out);
	return s;
}

void spellings_done(struct spellings *s)
{
	while (s->count > 0)
		rt_free(s->path[--s->count]);
}
