/* Nodes of a cache: see cache_int.h. */
#include "recipes/cache_int.h"

#include <stdlib.h>
#include <string.h>

#define TABLE_FIRST 64u

/* FNV-1a: paths come from the tree, whose administrators we do not defend against. */
static size_t hash_of(const char *path, size_t len)
{
	uint64_t h = 0xcbf29ce484222325u;
	for (size_t i = 0; i < len; i++)
		h = (h ^ (unsigned char)path[i]) * 0x100000001b3u;
	return (size_t)(h ^ h >> 29);
}

bool cached_init(struct cached_set *s)
{
	*s = (struct cached_set){ .table = calloc(TABLE_FIRST, sizeof(struct cached *)),
		.table_size = TABLE_FIRST };
	return s->table != NULL;
}

void cached_free(struct cached *n)
{
	free((void *)(uintptr_t)n->face.path);
	free((void *)(uintptr_t)n->face.data);
	free(n);
}

void cached_done(struct cached_set *s)
{
	for (size_t i = 0; s->table != NULL && i < s->table_size; i++)
		while (s->table[i] != NULL) {
			struct cached *n = s->table[i];
			s->table[i] = n->same;
			cached_free(n);
		}
	free(s->table);
}

static struct cached *find(const struct cached_set *s, const char *path, size_t len)
{
	size_t hash = hash_of(path, len);
	struct cached *n = s->table[hash & (s->table_size - 1)];
	while (n != NULL && !(n->hash == hash && strncmp(n->face.path, path, len) == 0 &&
				    n->face.path[len] == 0))
		n = n->same;
	return n;
}

struct cached *cached_find(const struct cached_set *s, const char *path)
{
	return find(s, path, strlen(path));
}

/* Of the parent's path; 0 for the root's. */
static size_t parent_len(const char *path)
{
	const char *slash = strrchr(path, '/');
	return slash == path ? (size_t)(path[1] != 0) : (size_t)(slash - path);
}

struct cached *cached_above(const struct cached_set *s, const char *path)
{
	struct cached *n = NULL;
	for (size_t len = parent_len(path); len > 0 && n == NULL; len--)
		if (path[len] == '/')
			n = find(s, path, len);
	return n;
}

static struct cached **siblings(struct cached_set *s, struct cached *parent)
{
	return parent == NULL ? &s->top : &parent->children;
}

static void link_node(struct cached_set *s, struct cached *n, struct cached *parent)
{
	struct cached **first = siblings(s, parent);
	n->parent = parent;
	n->prev = NULL;
	n->next = *first;
	if (n->next != NULL)
		n->next->prev = n;
	*first = n;
}

static void unlink_node(struct cached_set *s, struct cached *n)
{
	if (n->prev != NULL)
		n->prev->next = n->next;
	else
		*siblings(s, n->parent) = n->next;
	if (n->next != NULL)
		n->next->prev = n->prev;
}

static void grow(struct cached_set *s)
{
	size_t size = s->table_size * 2;
	struct cached **table = calloc(size, sizeof *table);
	if (table == NULL)
		return; /* slower, not wrong */
	for (size_t i = 0; i < s->table_size; i++)
		for (struct cached *n = s->table[i], *next; n != NULL; n = next) {
			next = n->same;
			n->same = table[n->hash & (size - 1)];
			table[n->hash & (size - 1)] = n;
		}
	free(s->table);
	s->table = table;
	s->table_size = size;
}

struct cached *cached_add(struct cached_set *s, const char *path)
{
	struct cached *n = calloc(1, sizeof *n);
	if (n == NULL || (n->face.path = strdup(path)) == NULL) {
		free(n);
		return NULL;
	}
	n->face.stat = &n->stat;
	if (s->count++ >= s->table_size)
		grow(s);
	size_t len = parent_len(path);
	link_node(s, n, len == 0 ? NULL : find(s, path, len));
	n->hash = hash_of(path, strlen(path));
	n->same = s->table[n->hash & (s->table_size - 1)];
	s->table[n->hash & (s->table_size - 1)] = n;
	size_t own = strlen(path);
	for (struct cached *t = s->top, *next; t != NULL; t = next) {
		next = t->next;
		if (t == n || parent_len(t->face.path) != own ||
			strncmp(t->face.path, path, own) != 0)
			continue;
		unlink_node(s, t);
		link_node(s, t, n);
	}
	return n;
}

bool cached_fill(struct cached *n, const struct pando_reply *reply)
{
	void *data = reply->data == NULL ? NULL : malloc(reply->data_len + 1);
	if (reply->data != NULL && data == NULL)
		return false;
	if (data != NULL)
		memcpy(data, reply->data, reply->data_len + 1); /* with the zero behind it */
	free((void *)(uintptr_t)n->face.data);
	n->face.data = data;
	n->face.data_len = reply->data_len;
	n->stat = *reply->stat;
	return true;
}

void cached_unlink(struct cached_set *s, struct cached *n)
{
	struct cached **at = &s->table[n->hash & (s->table_size - 1)];
	while (*at != n)
		at = &(*at)->same;
	*at = n->same;
	s->count--;
	unlink_node(s, n);
}

struct cached *cached_first(const struct cached_set *s) { return s->top; }

struct cached *cached_next(const struct cached *n, bool deep)
{
	if (deep && n->children != NULL)
		return n->children;
	while (n != NULL && n->next == NULL)
		n = n->parent;
	return n == NULL ? NULL : n->next;
}

static int by_path(const void *a, const void *b)
{
	struct cached *const *x = a, *const *y = b;
	return strcmp((*x)->face.path, (*y)->face.path);
}

struct cached **cached_sorted(const struct cached_set *s, const char *parent, size_t *ret_count)
{
	const struct cached *above = parent == NULL ? NULL : cached_find(s, parent);
	struct cached *first = parent == NULL ? s->top : above == NULL ? NULL : above->children;
	*ret_count = 0;
	struct cached **nodes = first == NULL ? NULL : malloc(s->count * sizeof(struct cached *));
	if (nodes == NULL)
		return NULL;
	for (struct cached *n = first; n != NULL;
		n = parent == NULL ? cached_next(n, true) : n->next)
		if (n->refusal == PANDO_OK)
			nodes[(*ret_count)++] = n;
	qsort(nodes, *ret_count, sizeof(struct cached *), by_path);
	return nodes;
}
