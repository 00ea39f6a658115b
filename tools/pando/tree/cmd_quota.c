/* quota: limits for subtrees, as ZooKeeper keeps them.
 *
 * The quota of /app stands in /zookeeper/quota/app/zookeeper_limits, as "count=N,bytes=N=;byteHardLimit=N;
 * countHardLimit=N" with -1 for none (servers before 3.7 know the first two only), and the server counts in
 * zookeeper_stats beside it, "count=N,bytes=N". */
#include <stdlib.h>
#include <string.h>

#include "common/policy/acl_list.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk.h"
#include "tools/pando/tree/quota.h"

#define ROOT "/zookeeper/quota"
#define LIMITS "/zookeeper_limits"
#define STATS "/zookeeper_stats"

enum limit { COUNT, BYTES, COUNT_HARD, BYTES_HARD, LIMITS_N };
static const char letters[LIMITS_N] = { 'n', 'b', 'N', 'B' };

struct quota {
	int64_t limit[LIMITS_N]; /* -1: none */
};

static int64_t field(const char *text, const char *name)
{
	const char *at = text != NULL ? strstr(text, name) : NULL;
	return at != NULL ? strtoll(at + strlen(name), NULL, 10) : -1;
}

static struct quota quota_of(const char *text)
{
	return (struct quota){ { field(text, "count="), field(text, "bytes="),
		field(text, "countHardLimit="), field(text, "byteHardLimit=") } };
}

/* Deleting the last limit leaves the node. */
static bool has_limit(const void *text)
{
	struct quota q = quota_of(text);
	for (int i = 0; i < LIMITS_N; i++)
		if (q.limit[i] >= 0)
			return true;
	return false;
}

/* Quotas stand outside of any chroot: the client without it, and the whole path. ret_path is for rt_free. */
static int whole_tree(struct app *a, const char *path, struct link **ret_link, char **ret_path)
{
	const char *chroot = strchr(a->servers, '/');
	if (chroot == NULL || chroot[1] == 0)
		chroot = "";
	size_t size = strlen(chroot) + strlen(path) + 1;
	*ret_link = &a->main;
	if (*chroot != 0) {
		char *servers = rt_alloc(strlen(a->servers) + 1);
		snprintf(servers, strlen(a->servers) + 1, "%.*s", (int)(chroot - a->servers),
			a->servers);
		int r = app_open(a, &a->other, servers);
		rt_free(servers);
		if (r != OK)
			return r;
		*ret_link = &a->other;
	}
	*ret_path = rt_alloc(size);
	snprintf(*ret_path, size, "%s%s", chroot, strcmp(path, "/") == 0 ? "" : path);
	return OK;
}

int quota_find_within(struct app *a, const char *path, char **ret)
{
	struct link *l;
	char *whole;
	*ret = NULL;
	int r = whole_tree(a, path, &l, &whole);
	if (r != OK)
		return r;
	struct rt_buf top;
	rt_buf_init(&top, SIZE_MAX);
	rt_buf_fmt(&top, ROOT "%s%c", whole, '\0');
	struct walk *w = walk_new(a, l, (const char *)top.p, WALK_DATA, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	while (*ret == NULL && (r = walk_next(w, &n)) == OK && n != NULL)
		if (tree_is_limits(n->path) && (n->result != PANDO_OK || has_limit(n->data)))
			*ret = rt_strdup(n->path + top.len - 1 - strlen(path));
	if (*ret != NULL)
		path_up(*ret);
	walk_free(w);
	rt_buf_done(&top);
	rt_free(whole);
	return app_optional(a, r);
}

/* The text of a node below ROOT; NO_NODE is not said. */
static int read_text(
	struct app *a, struct link *l, const char *path, const char *name, struct ask **ret)
{
	char *whole = rt_alloc(strlen(ROOT) + strlen(path) + strlen(name) + 1);
	strcpy(stpcpy(stpcpy(whole, ROOT), path), name);
	struct ask *k = *ret = ask_new_quiet();
	int r = ask_wait(a, k, pando_get_async(l->client, whole, NULL, 0, ask_done, k), whole);
	if (k->result != PANDO_OK && k->result != PANDO_NO_NODE)
		app_refused(a, k->result, whole);
	rt_free(whole);
	return r;
}

static void show_json(
	struct out *o, const char *path, const struct quota *q, const struct quota *now)
{
	static const char *const names[] = { "count", "bytes" };
	js_open(o, '{');
	js_put_str(o, "path", *path != 0 ? path : "/");
	for (int i = COUNT; i <= BYTES; i++) {
		js_key(o, names[i]);
		js_open(o, '{');
		js_put_i64(o, "now", now->limit[i]);
		for (int hard = 0; hard < 2; hard++) {
			js_key(o, hard ? "hard" : "soft");
			if (q->limit[i + 2 * hard] < 0)
				js_null(o);
			else
				js_i64(o, q->limit[i + 2 * hard]);
		}
		js_close(o, '}');
	}
	js_close(o, '}');
	js_end(o);
}

static void show(struct out *o, const char *path, const struct quota *q, const struct quota *now)
{
	static const char *const names[] = { "nodes", "bytes" };
	if (o->json) {
		show_json(o, path, q, now);
		return;
	}
	out_in(o, BOLD, *path != 0 ? path : "/");
	out_char(o, '\n');
	for (int i = COUNT; i <= BYTES; i++) {
		out_fmt(o, "  %s %lld", names[i], (long long)now->limit[i]);
		if (q->limit[i] >= 0)
			out_fmt(o, ", soft limit %lld", (long long)q->limit[i]);
		if (q->limit[i + 2] >= 0)
			out_fmt(o, ", hard limit %lld", (long long)q->limit[i + 2]);
		out_char(o, '\n');
	}
}

static int get_one(struct app *a, struct link *l, const char *path)
{
	struct ask *limits = NULL, *stats = NULL;
	int r = read_text(a, l, path, LIMITS, &limits);
	if (r == NO_NODE)
		app_fail(a, NO_NODE, "%s has no quota", *path != 0 ? path : "/");
	if (r == OK && (r = read_text(a, l, path, STATS, &stats)) == NO_NODE)
		app_fail(a, NO_NODE, "%s: the quota has no usage counters; set it again",
			*path != 0 ? path : "/");
	if (r == OK) {
		struct quota q = quota_of(limits->reply->data), now = quota_of(stats->reply->data);
		show(&a->out, path, &q, &now);
	}
	ask_free(limits);
	ask_free(stats);
	return r;
}

/* All that there are: the nodes called LIMITS below ROOT. */
static int get_all(struct app *a, struct link *l)
{
	struct walk *w = walk_new(a, l, ROOT, WALK_DATA, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	struct quota q = { 0 };
	int r;
	while ((r = walk_next(w, &n)) == OK && n != NULL) {
		/* limits come right before stats */
		if (strcmp(n->name, &LIMITS[1]) == 0)
			q = quota_of(n->data);
		if (strcmp(n->name, &STATS[1]) != 0)
			continue;
		struct quota now = quota_of(n->data);
		char *path = rt_alloc(n->path_len);
		size_t len = n->path_len - strlen(ROOT) - strlen(STATS);
		memcpy(path, n->path + strlen(ROOT), len);
		path[len] = 0;
		show(&a->out, path, &q, &now);
		rt_free(path);
	}
	walk_free(w);
	return r;
}

static int quota_get(struct app *a, const struct call *c)
{
	struct link *l;
	char *path = NULL;
	int r = whole_tree(a, call_arg(c, 0, "/"), &l, &path);
	if (r == OK)
		r = c->n == 0 ? get_all(a, l) : get_one(a, l, path);
	rt_free(path);
	return r;
}

static void put_text(char *ret, size_t size, const struct quota *q)
{
	snprintf(ret, size, "count=%lld,bytes=%lld=;byteHardLimit=%lld;countHardLimit=%lld",
		(long long)q->limit[COUNT], (long long)q->limit[BYTES],
		(long long)q->limit[BYTES_HARD], (long long)q->limit[COUNT_HARD]);
}

/* A node that may be there already. */
static int ensure(struct app *a, struct link *l, const char *path, const char *text)
{
	struct pando_node node = {
		.data = text, .data_len = text != NULL ? strlen(text) : 0, .acl = OPEN_TO_ALL
	};
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_create_async(l->client, path, &node, 0, ask_done, k), path);
	if (k->result == PANDO_NODE_EXISTS)
		r = OK;
	else if (k->result != PANDO_OK)
		app_refused(a, k->result, path);
	ask_free(k);
	return r;
}

static int write_limits(
	struct app *a, struct link *l, const char *path, const struct quota *q, bool is_new)
{
	char text[200];
	size_t size = strlen(ROOT) + strlen(path) + strlen(LIMITS) + 1;
	char *whole = rt_alloc(size);
	int r = OK;
	put_text(text, sizeof text, q);
	strcpy(stpcpy(whole, ROOT), path);
	for (char *p = whole + strlen(ROOT); is_new && r == OK && *p == '/';) {
		char *end = p + 1 + strcspn(p + 1, "/"), kept = *end;
		*end = 0;
		r = ensure(a, l, whole, NULL);
		*end = kept;
		p = end;
	}
	strcpy(stpcpy(stpcpy(whole, ROOT), path), LIMITS);
	if (r == OK && is_new) {
		r = ensure(a, l, whole, text);
	} else if (r == OK) {
		struct ask *k = ask_new();
		r = ask_wait(a, k,
			pando_set_async(l->client, whole, text, strlen(text), PANDO_ANY_VERSION, 0,
				ask_done, k),
			whole);
		ask_free(k);
	}
	/* the server counts when this one comes; somebody who was interrupted may have left the limits alone */
	strcpy(stpcpy(stpcpy(whole, ROOT), path), STATS);
	if (r == OK)
		r = ensure(a, l, whole, "count=0,bytes=0");
	rt_free(whole);
	return r;
}

static int read_limits(struct app *a, const struct call *c, struct quota *q, bool *ret_any)
{
	for (int i = 0; i < LIMITS_N; i++) {
		const char *text = call_value(c, letters[i]);
		bool bytes = i == BYTES || i == BYTES_HARD;
		if (text == NULL)
			continue;
		if (bytes ? !text_size(text, &q->limit[i])
			  : !text_number(text, 0, INT64_MAX, &q->limit[i]))
			return app_fail(a, USAGE, "-%c %s: expected a number%s", letters[i], text,
				bytes ? " of bytes, such as 500000 or 10M" : "");
		*ret_any = true;
	}
	return OK;
}

static void warn_of_soft_limits(struct app *a, const struct call *c, const struct quota *q)
{
	for (int i = COUNT; i <= BYTES; i++) {
		const char *name = i == COUNT ? "nodes" : "bytes";
		if (call_has(c, letters[i]) && q->limit[i + COUNT_HARD] < 0)
			app_warn(a,
				"--%s is only a soft limit, above which the servers log a warning; "
				"to refuse writes, use --hard-%s",
				name, name);
	}
}

static int quota_set(struct app *a, const struct call *c)
{
	struct link *l;
	char *path = NULL;
	struct ask *old = NULL, *node = ask_new();
	struct quota q = { { -1, -1, -1, -1 } };
	bool any = false;
	int r = ask_wait(a, node,
		pando_exists_async(a->main.client, c->args[0], NULL, 0, ask_done, node),
		c->args[0]);
	ask_free(node);
	if (r == OK)
		r = whole_tree(a, c->args[0], &l, &path);
	if (r == OK && *path == 0)
		r = app_fail(a, USAGE,
			"servers ignore a quota on /; set one on each top-level node instead");
	if (r == OK && (strcmp(path, "/zookeeper") == 0 || strstr(path, "/zookeeper/") == path))
		r = app_fail(
			a, USAGE, "%s: servers ignore a quota on /zookeeper or below it", path);
	if (r == OK) {
		r = read_text(a, l, path, LIMITS, &old);
		bool is_new = r == NO_NODE;
		if (r == OK)
			q = quota_of(old->reply->data);
		if (r == OK || is_new)
			r = read_limits(a, c, &q, &any);
		if (r == OK && !any)
			r = app_fail(a, USAGE,
				"no limit given; use -n or -b for a soft limit, -N or -B for a hard limit");
		if (r == OK)
			r = write_limits(a, l, path, &q, is_new);
		if (r == OK)
			warn_of_soft_limits(a, c, &q);
	}
	ask_free(old);
	rt_free(path);
	return r;
}

/* Fine when there is none. */
static int remove_node(struct app *a, struct link *l, const char *path, const char *name)
{
	char *whole = rt_alloc(strlen(ROOT) + strlen(path) + strlen(name) + 1);
	strcpy(stpcpy(stpcpy(whole, ROOT), path), name);
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k,
		pando_delete_async(l->client, whole, PANDO_ANY_VERSION, 0, ask_done, k), whole);
	if (k->result == PANDO_NO_NODE)
		r = OK;
	else if (k->result != PANDO_OK)
		app_refused(a, k->result, whole);
	ask_free(k);
	rt_free(whole);
	return r;
}

/* The nodes that led to a quota, as far as nothing else is below them. */
static void remove_way(struct app *a, struct link *l, const char *path)
{
	char *whole = rt_alloc(strlen(ROOT) + strlen(path) + 1);
	int r = OK;
	strcpy(stpcpy(whole, ROOT), path);
	while (r == OK && strlen(whole) > strlen(ROOT)) {
		struct ask *k = ask_new_quiet();
		r = ask_wait(a, k,
			pando_delete_async(l->client, whole, PANDO_ANY_VERSION, 0, ask_done, k),
			whole);
		ask_free(k);
		*strrchr(whole, '/') = 0;
	}
	rt_free(whole);
}

static int quota_delete(struct app *a, const struct call *c)
{
	struct link *l;
	char *path = NULL;
	struct ask *old = NULL;
	bool some = false;
	int r = whole_tree(a, c->args[0], &l, &path);
	if (r == OK)
		r = read_text(a, l, path, LIMITS, &old);
	if (r == NO_NODE)
		app_fail(a, NO_NODE, "%s has no quota", c->args[0]);
	if (r == OK) {
		struct quota q = quota_of(old->reply->data);
		for (int i = 0; i < LIMITS_N; i++) {
			some = some || call_has(c, letters[i]);
			q.limit[i] = call_has(c, letters[i]) ? -1 : q.limit[i];
		}
		if (some) {
			r = write_limits(a, l, path, &q, false);
		} else {
			r = remove_node(a, l, path, LIMITS);
			if (r == OK)
				r = remove_node(a, l, path, STATS);
			if (r == OK)
				remove_way(a, l, path);
		}
	}
	ask_free(old);
	rt_free(path);
	return r;
}

static const struct opt set_opts[] = {
	{ 'n', "nodes", "N", "soft limit on nodes, PATH included" },
	{ 'b', "bytes", "BYTES", "soft limit on data size" },
	{ 'N', "hard-nodes", "N", "hard limit on nodes" },
	{ 'B', "hard-bytes", "BYTES", "hard limit on data size" },
	{ 0 },
};
static const struct opt delete_opts[] = {
	{ 'n', "nodes", NULL, "remove only this limit" },
	{ 'b', "bytes", NULL, "remove only this limit" },
	{ 'N', "hard-nodes", NULL, "remove only this limit" },
	{ 'B', "hard-bytes", NULL, "remove only this limit" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "quota get", "[PATH]", "print a subtree's usage and limits; without PATH, all quotas",
		NULL, quota_get, CMD_SUBTREE | CMD_READS,
		.example = "pando quota get" },
	{ "quota set", "PATH", "set a subtree's quota", set_opts, quota_set,
		CMD_SUBTREE | CMD_WRITES,
		.example = "pando put /demo/limited v; pando quota set -N 999 /demo/limited" },
	{ "quota delete", "PATH", "remove a subtree's quota", delete_opts, quota_delete,
		CMD_SUBTREE | CMD_WRITES,
		.example = "pando put /demo/free v; pando quota set -N 999 /demo/free; "
			   "pando quota delete /demo/free" },
	{ 0 },
};

static const struct alias aliases[] = {
	{ "listquota", "quota get" },
	{ "setquota", "quota set" },
	{ "delquota", "quota delete" },
	{ 0 },
};

const struct group group_quota = { "Quotas", "pando-acl", cmds, aliases };
