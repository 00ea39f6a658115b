/* A file is read twice, so that a fault in it is found before anything is written. A pipe cannot be. */
#include "tools/pando/keyspace/keyspace_import.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/keyspace/etcd_export.h"
#include "tools/pando/lib/history/record.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/transfer.h"
#include "tools/pando/lib/tree/tree.h"

/* A request holds the path twice, the value, and about this many other bytes. */
enum { REQUEST_OVERHEAD = 200 };

struct import {
	struct app *app;
	struct keyspace keyspace;
	bool resumes, keeps_leased;
	int64_t min_revision; /* raised to the export's once that is known */
	bool is_open;
	struct put *put; /* NULL while the file is only checked */
	struct bulk bulk;
	uint64_t total;         /* of the keys, if the export is read twice */
	uint64_t history_bytes; /* likewise */
	struct rt_buf path;
	uint64_t keys, values, leased;
	char *first_leased; /* its path */
};

/* The value of a pending create, which is needed again if the key turns out to exist. */
struct sent_value {
	bool replaces;
	size_t len;
	uint8_t bytes[] __attribute__((counted_by(len)));
};

static int send_key(struct put_one *o)
{
	struct pando *client = o->put->link->client;
	const struct sent_value *v = o->own;
	struct pando_multi *m = pando_multi_new(client);
	if (v->replaces)
		pando_multi_set_key(m, o->path, v->bytes, v->len, PANDO_ANY_VERSION, NULL);
	else
		pando_multi_create_key(m, o->path, v->bytes, v->len, NULL, NULL);
	int accepted = pando_multi_run_async(client, m, 0, put_done, o);
	pando_multi_free(m);
	return accepted;
}

static int on_put(struct put_one *o, const struct pando_reply *reply)
{
	const struct import *x = o->put->own;
	struct sent_value *v = o->own;
	if (reply->result != PANDO_NODE_EXISTS || o->put->status != OK)
		return reply->result;
	if (!x->resumes) {
		o->put->status = app_fail(x->app, NODE_EXISTS,
			"%s: the key exists; the file has it twice, or somebody has put it",
			o->path);
		return reply->result;
	}
	v->replaces = true;
	return send_key(o) ?: PUT_AGAIN;
}

static int check_limits(const struct import *x, const struct etcd_pair *pair, const char *path)
{
	size_t slashes = 0;
	for (size_t i = 0; i < pair->key.len; i++)
		slashes += pair->key.p[i] == '/';
	if (pair->key.len > KEYS_KEY_BYTES || slashes > KEYS_KEY_DEPTH)
		return app_fail(x->app, REFUSED,
			"%.200s: a key has at most 32 KiB and 128 slashes; take it out of the export",
			path);
	if (pair->value.len + 2 * x->path.len + REQUEST_OVERHEAD > KEYS_REQUEST_BYTES)
		return app_fail(x->app, REFUSED,
			"%.200s: its value of %u bytes is above the limit of about 1.5 MiB; take it out of "
			"the export",
			path, pair->value.len);
	return OK;
}

static int on_pair(void *arg, const struct etcd_pair *pair)
{
	struct import *x = arg;
	rt_buf_clear(&x->path);
	key_path(keyspace_key_root(&x->keyspace), pair->key, &x->path);
	rt_buf_char(&x->path, 0);
	const char *path = (const char *)x->path.p;
	if (pair->is_leased && x->put != NULL && x->leased++ == 0)
		x->first_leased = rt_strdup(path);
	if (pair->is_leased && !x->keeps_leased)
		return OK;
	int r = check_limits(x, pair, path);
	x->total += x->put == NULL;
	x->history_bytes += record_bytes(pair->value.len);
	if (r != OK || x->put == NULL)
		return r;
	if (!x->is_open)
		return app_fail(x->app, FAILED,
			"the export has \"kvs\" before \"header\", so it cannot come through a pipe; "
			"save it as a file");
	if (x->resumes && x->keys == 0)
		(void)record_resume(x->app, path);
	struct put_one *o = put_begin(x->put, path, pair->value.len);
	if (o == NULL)
		return x->put->status;
	struct sent_value *v = o->own = rt_alloc(sizeof *v + pair->value.len);
	*v = (struct sent_value){ .len = pair->value.len };
	memcpy(v->bytes, pair->value.p, v->len);
	put_sent(o, send_key(o));
	x->values += pair->value.len > 0;
	x->keys++;
	bulk_advance(&x->bulk, x->put->done);
	return x->put->status;
}

static int open_target(struct import *x)
{
	struct app *a = x->app;
	const char *root = x->keyspace.root;
	x->is_open = true;
	int64_t keys = 0;
	int result = PANDO_OK, r = keyspaces_load(a, &a->main);
	const struct keyspace *ks = keyspace_of(&a->main, root);
	if (r == OK && ks != NULL && strcmp(ks->root, root) == 0)
		r = keyspace_figure(a, &a->main, ks, PANDO_KEYSPACE_KEYS, &keys);
	if (r == OK && keys < 0)
		return app_refused(a, PANDO_NO_AUTH, root);
	if (r == OK && keys > 0 && !x->resumes)
		return app_fail(a, NOT_EMPTY,
			"%s has keys; import into an empty keyspace, or finish an earlier import with --resume",
			root);
	/* The first key must not get a revision that a client has seen. */
	if (r == OK)
		r = keyspace_open(a, root, PANDO_DIALECT_ETCD, x->min_revision + 1, &result);
	return result != PANDO_OK ? keyspace_fail_open(a, root, PANDO_DIALECT_ETCD, result) : r;
}

static int on_header(void *arg, int64_t revision)
{
	struct import *x = arg;
	if (revision > x->min_revision)
		x->min_revision = revision;
	return x->put != NULL && !x->is_open ? open_target(x) : OK;
}

static int report(const struct import *x)
{
	struct app *a = x->app;
	int64_t revision;
	int r = keyspace_figure(a, &a->main, &x->keyspace, PANDO_KEYSPACE_REVISION, &revision);
	if (r != OK)
		return r;
	if (a->out.json) {
		js_open(&a->out, '{');
		js_put_str(&a->out, "root", x->keyspace.root);
		js_put_i64(&a->out, "keys", (int64_t)x->keys);
		js_put_i64(&a->out, "leased", (int64_t)x->leased);
		js_put_i64(&a->out, "revision", revision);
		js_close(&a->out, '}');
		js_end(&a->out);
	} else {
		out_fmt(&a->out, "imported %llu key%s; the revision is %lld\n",
			(unsigned long long)x->keys, x->keys == 1 ? "" : "s", (long long)revision);
	}
	if (x->leased > 0)
		app_warn(a, "keys with a lease: %llu, such as %.200s; %s",
			(unsigned long long)x->leased, x->first_leased,
			x->keeps_leased
				? "they have none here, and stay until somebody deletes them"
				: "they were left out, and their clients have to put them again; see --keep-leased");
	if (x->keys > 0 && x->values == 0)
		app_warn(a, "every value is empty, as in an export of only the keys");
	return OK;
}

static int write_all(
	struct import *x, struct lines *file, const struct etcd_export_visitor *visitor)
{
	struct app *a = x->app;
	record_check_size(a, x->history_bytes);
	x->put = put_new(a, &a->main);
	x->put->judge = on_put;
	x->put->own = x;
	bulk_begin(&x->bulk, a, x->total, "keys", "imported");
	int r = bulk_drain(&x->bulk, x->put, etcd_export_read(a, file, visitor));
	x->bulk.done = x->put->done;
	bulk_end(&x->bulk, r,
		"the import is incomplete; remove the cause, and continue with --resume");
	put_free(x->put);
	return r == OK ? report(x) : r;
}

int keyspace_import(struct app *a, const struct call *c)
{
	struct import x = { .app = a,
		.keyspace.dialect = PANDO_DIALECT_ETCD,
		.resumes = call_has(c, 'r'),
		.keeps_leased = call_has(c, OPT_KEEP_LEASED) };
	const char *least = call_value(c, OPT_MIN_REVISION);
	if (least != NULL && !text_number(least, 0, (INT64_C(1) << 62) - 1, &x.min_revision))
		return app_fail(a, USAGE, "--min-revision %s: expected a revision", least);
	if (strlen(c->args[0]) > KEYS_ROOT_BYTES)
		return keyspace_fail_open(a, c->args[0], PANDO_DIALECT_ETCD, PANDO_INVALID);
	memcpy(x.keyspace.root, c->args[0], strlen(c->args[0]));
	rt_buf_init(&x.path, SIZE_MAX);
	const struct etcd_export_visitor visitor = { on_header, on_pair, &x };
	struct lines file;
	int r = lines_open(a, &file, c->args[1]);
	int64_t start = r == OK ? lines_start(&file) : -1;
	if (start >= 0 && (r = etcd_export_read(a, &file, &visitor)) == OK)
		r = lines_rewind(a, &file, start) ?: open_target(&x);
	if (r == OK)
		r = write_all(&x, &file, &visitor);
	lines_close(&file);
	rt_buf_done(&x.path);
	rt_free(x.first_leased);
	return r;
}
