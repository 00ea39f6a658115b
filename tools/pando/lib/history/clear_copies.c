#include "tools/pando/lib/history/clear_copies.h"

#include "schema/runtime/rt_mem.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/tree.h"

#define ADVICE "Change the secret: logs, state files and backups may have it too"

static bool is_clear(const char *value, size_t len)
{
	return len > 0 && strncmp(value, CIPHER_MARK, strlen(CIPHER_MARK)) != 0;
}

static const char *plural(size_t count) { return count == 1 ? "" : "s"; }

static struct history_scan scan_of(const char *path, enum pando_history_scope scope)
{
	return (struct history_scan){ .optional = true,
		.query = { .path = path,
			.scope = scope,
			.flags = PANDO_NEWEST_FIRST | PANDO_PARTIAL | PANDO_WITH_DATA } };
}

static bool has_clear_data(const struct pando_past_node *node)
{
	return node != NULL && node->data != NULL && is_clear(node->data, node->data_len);
}

void clear_copies_of_node(struct app *a, const char *path)
{
	struct history_scan scan = scan_of(path, PANDO_SCOPE_NODE);
	const struct pando_change *change;
	size_t count = 0;
	while (history_next(a, &scan, &change) == OK && change != NULL)
		count += has_clear_data(change->before) || has_clear_data(change->after);
	history_scan_done(&scan);
	if (count > 0)
		app_warn(a,
			"%s: clear values remain in %zu change%s of the server's history; `history purge %s` "
			"erases them. " ADVICE,
			path, count, plural(count), path);
}

/* --- properties ------------------------------------------------------------------------------- */

struct property {
	const char *layer, *key;
	bool found;              /* in the node or change that is being looked at */
	size_t records, changes; /* in the configuration's history, and in the server's */
};

struct search {
	const char *root;
	struct property *properties;
	size_t count;
};

/* What a record has after the line [layer], up to the next such line; empty if it has none. */
static struct rt_slice section_of(const char *record, const char *layer)
{
	size_t len = strlen(layer);
	for (const char *at = record; (at = strstr(at, "\n[")) != NULL; at++) {
		if (strncmp(at + 2, layer, len) != 0 || strncmp(at + 2 + len, "]\n", 2) != 0)
			continue;
		const char *start = at + 3 + len, *end = strstr(start, "\n[");
		return rt_slice_of(start, end != NULL ? (size_t)(end - start) : strlen(start));
	}
	return rt_slice_str("");
}

/* The part of a node that is a version of the layer. */
static struct rt_slice layer_in(
	const struct search *s, const char *path, const char *data, const char *layer)
{
	size_t len = strlen(path), root_len;
	if (cipher_path_is_record(path, len, &root_len) && root_len == strlen(s->root))
		return section_of(data, layer);
	bool is_it = cipher_path_is_layer(path, len, &root_len) && root_len == strlen(s->root) &&
		     strcmp(strrchr(path, '/') + 1, layer) == 0;
	return rt_slice_str(is_it ? data : "");
}

/* `data` ends with a NUL, or is NULL. */
static void look_at(struct search *s, const char *path, const char *data)
{
	struct pairs values = { 0 };
	for (size_t i = 0; data != NULL && i < s->count; i++) {
		struct property *p = &s->properties[i];
		if (i == 0 || strcmp(p->layer, p[-1].layer) != 0) {
			struct rt_slice text = layer_in(s, path, data, p->layer);
			pairs_done(&values);
			MUST(pairs_read(&values, (const char *)text.p, text.len));
		}
		const char *value = pairs_get(&values, p->key);
		p->found = p->found || (value != NULL && is_clear(value, strlen(value)));
	}
	pairs_done(&values);
}

static void count_found(struct search *s, bool is_record)
{
	for (struct property *p = s->properties; p < s->properties + s->count; p++) {
		*(is_record ? &p->records : &p->changes) += p->found;
		p->found = false;
	}
}

static void search_records(struct app *a, struct search *s)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	rt_buf_fmt(&path, "%s/history%c", s->root, 0);
	struct walk *w = walk_new(a, &a->main, (const char *)path.p, WALK_DATA, 1);
	walk_may_miss(w);
	for (const struct walk_node *n; walk_next(w, &n) == OK && n != NULL;) {
		look_at(s, n->path, n->data);
		count_found(s, true);
	}
	walk_free(w);
	rt_buf_done(&path);
}

static void search_changes(struct app *a, struct search *s)
{
	struct history_scan scan = scan_of(s->root, PANDO_SCOPE_SUBTREE);
	const struct pando_change *change;
	while (history_next(a, &scan, &change) == OK && change != NULL) {
		look_at(s, change->path, change->before != NULL ? change->before->data : NULL);
		look_at(s, change->path, change->after != NULL ? change->after->data : NULL);
		count_found(s, false);
	}
	history_scan_done(&scan);
}

static void report(struct app *a, const char *root, const struct property *p)
{
	if (p->records + p->changes > 0)
		app_warn(a,
			"%s in %s: clear values remain in %zu record%s of the configuration's history and %zu "
			"change%s of the server's; `config prune --keep 1` and then `history purge %s` erase "
			"them. " ADVICE,
			p->key, p->layer, p->records, plural(p->records), p->changes,
			plural(p->changes), root);
}

void clear_copies_of_edits(
	struct app *a, const char *root, const struct pando_settings_edit *edits, size_t count)
{
	struct search s = { root, rt_calloc(count + 1, sizeof *s.properties), 0 };
	for (size_t i = 0; i < count; i++)
		if (edits[i].value != NULL &&
			cipher_is_secret(edits[i].value, strlen(edits[i].value)))
			s.properties[s.count++] =
				(struct property){ .layer = edits[i].layer, .key = edits[i].key };
	int64_t zxid; /* the change came from another session, perhaps at another member */
	if (s.count > 0 && app_open(a, &a->main, a->servers) == OK &&
		tree_zxid(a, &a->main, &zxid) == OK) {
		search_records(a, &s);
		search_changes(a, &s);
	}
	for (size_t i = 0; i < s.count; i++)
		report(a, root, &s.properties[i]);
	rt_free(s.properties);
}
