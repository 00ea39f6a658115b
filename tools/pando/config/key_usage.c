#include "tools/pando/config/key_usage.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"

static struct key_count *count_of(struct key_usage *usage, const char *name)
{
	for (size_t i = 0; i < usage->count; i++)
		if (strcmp(usage->keys[i].name, name) == 0)
			return &usage->keys[i];
	if (usage->count == KEY_USAGE_NAMES_MAX)
		return NULL;
	struct key_count *key = &usage->keys[usage->count++];
	snprintf(key->name, sizeof key->name, "%s", name);
	return key;
}

static void count_secret(struct key_usage *usage, const char *text, size_t len)
{
	struct cipher_text value;
	/* A malformed secret counts too, since it may be repaired. */
	(void)cipher_text_parse(text, text + len, &value);
	struct key_count *key = value.key[0] != '\0' ? count_of(usage, value.key) : NULL;
	if (key != NULL)
		key->secrets++;
}

static void count_record(struct key_usage *usage, const char *text, const char *end)
{
	usage->records++;
	for (struct cipher_text value; cipher_text_find(text, end, &value); text = value.end) {
		struct key_count *key = count_of(usage, value.key);
		if (key != NULL && key->last_record != usage->records) {
			key->last_record = usage->records;
			key->records++;
		}
	}
}

static void count_node(struct key_usage *usage, const char *path, const char *data, size_t len)
{
	size_t root_len;
	AUTO(pairs_done) struct pairs values = { 0 };
	if (cipher_is_secret(data, len))
		count_secret(usage, data, len);
	else if (cipher_path_is_record(path, strlen(path), &root_len))
		count_record(usage, data, data + len);
	else if (cipher_path_is_layer(path, strlen(path), &root_len))
		MUST(pairs_read(&values, data, len));
	for (size_t i = 0; i < values.count; i++)
		count_secret(usage, values.v[i].value, strlen(values.v[i].value));
}

static int count_subtree(struct app *a, const char *top, struct key_usage *usage)
{
	AUTO(walk_freep) struct walk *w = walk_new(a, &a->main, top, WALK_DATA, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	int r;
	walk_may_miss(w);
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		if (n->result != PANDO_OK && !tree_is_own(n->path))
			usage->is_incomplete = true;
		if (n->data == NULL)
			continue;
		AUTO(rt_freep) char *path = full_path(link_chroot(&a->main), n->path);
		count_node(usage, path, n->data, n->data_len);
	}
	return r;
}

/* The history of ROOT/layers, or of one layer, lies beside the subtree. */
static int count_history_beside(struct app *a, const char *top, struct key_usage *usage)
{
	const char *chroot = link_chroot(&a->main);
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	size_t root_len;
	rt_buf_fmt(&path, "%s%s", chroot, strcmp(top, "/") == 0 ? "" : top);
	bool is_beside = cipher_path_is_layer((const char *)path.p, path.len, &root_len);
	rt_buf_str(&path, "/x");
	is_beside = is_beside || cipher_path_is_layer((const char *)path.p, path.len, &root_len);
	int r = OK;
	if (is_beside && root_len < strlen(chroot)) {
		usage->is_incomplete = usage->lacks_history = true;
	} else if (is_beside) {
		path.len = root_len;
		rt_buf_fmt(&path, "/history%c", 0);
		r = count_subtree(a, (const char *)path.p + strlen(chroot), usage);
	}
	return r;
}

int key_usage_count(
	struct app *a, const char *top, const struct keyring *ring, struct key_usage *ret)
{
	int64_t zxid;
	for (size_t i = 0; i < ring->count; i++)
		count_of(ret, ring->keys[i].name);
	int r = tree_zxid(a, &a->main, &zxid) ?: count_subtree(a, top, ret);
	return r ?: count_history_beside(a, top, ret);
}

static const char *verdict(
	const struct key_usage *usage, const struct key_count *key, const struct keyring *ring)
{
	const struct keyring_key *in_ring = keyring_find(ring, key->name);
	if (in_ring == NULL)
		return "missing from the ring";
	if (in_ring == ring->encrypting)
		return "encrypts";
	if (key->secrets > 0)
		return "needed";
	if (key->records > 0)
		return "needed for a rollback, until `config prune`";
	return usage->is_incomplete ? "unknown" : "not needed in this subtree";
}

void key_usage_show(struct out *o, const struct key_usage *usage, const struct keyring *ring)
{
	int width = (int)strlen("KEY");
	for (size_t i = 0; i < usage->count; i++)
		if ((int)strlen(usage->keys[i].name) > width)
			width = (int)strlen(usage->keys[i].name);
	if (o->json) {
		js_put_bool(o, "complete", !usage->is_incomplete);
		js_key(o, "keys");
		js_open(o, '[');
	} else {
		out_fmt(o, "%-*s  SECRETS  RECORDS\n", width, "KEY");
	}
	for (const struct key_count *key = usage->keys; key < usage->keys + usage->count; key++) {
		if (!o->json) {
			out_fmt(o, "%-*s  %7zu  %7zu  %s\n", width, key->name, key->secrets,
				key->records, verdict(usage, key, ring));
			continue;
		}
		js_open(o, '{');
		js_put_str(o, "name", key->name);
		js_put_i64(o, "secrets", (int64_t)key->secrets);
		js_put_i64(o, "records", (int64_t)key->records);
		js_put_bool(o, "inRing", keyring_find(ring, key->name) != NULL);
		js_close(o, '}');
	}
	if (o->json)
		js_close(o, ']');
}
