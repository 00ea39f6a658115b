/* tree, get, stat, count, set, create, delete, check, sync: the commands on nodes. */
#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/shell.h"
#include "tools/pando/lib/history/record.h"
#include "tools/pando/lib/history/view.h"
#include "tools/pando/lib/job/run.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/guarded_delete.h"
#include "tools/pando/lib/tree/guarded_set.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/put.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/watching.h"
#include "tools/pando/lib/tree/write_rules.h"
#include "tools/pando/tree/copy.h"
#include "tools/pando/tree/decode.h"
#include "tools/pando/tree/du.h"
#include "tools/pando/tree/edit.h"
#include "tools/pando/tree/find.h"
#include "tools/pando/tree/ls.h"
#include "tools/pando/tree/upsert.h"

/* ---- tree ---- */

enum { TREE_DEEPEST = 500, VALUE_SHOWN = 60 };

static void tree_value(struct out *o, const struct walk_node *n)
{
	if (n->data_len == 0)
		return;
	out_colour(o, DIM);
	out_str(o, " = ");
	if (text_printable(n->data, n->data_len)) {
		const char *end = memchr(n->data, '\n', n->data_len);
		size_t len = end != NULL ? (size_t)(end - (const char *)n->data) : n->data_len;
		size_t shown = 0;
		while (shown < len && shown < VALUE_SHOWN)
			shown += utf8_len((const uint8_t *)n->data + shown, len - shown);
		out_shown(o, n->data, shown);
		if (shown < n->data_len)
			out_str(o, " ...");
	} else {
		out_fmt(o, "(%zu bytes)", n->data_len);
	}
	out_colour(o, PLAIN);
}

static int tree(struct app *a, const struct call *c)
{
	static bool last[TREE_DEEPEST + 1]; /* of the node above, at each depth */
	int64_t deepest = TREE_DEEPEST;
	const char *depth = call_value(c, 'd');
	if (depth != NULL && !text_number(depth, 0, TREE_DEEPEST, &deepest))
		return app_fail(a, USAGE, "-d %s: expected a depth up to %d", depth, TREE_DEEPEST);
	struct view *w = view_new(
		a, c, call_arg(c, 0, "/"), call_has(c, 'v') ? WALK_DATA : 0, (unsigned)deepest);
	const struct walk_node *n;
	uint64_t count = 0;
	int r, hidden = OK;
	while ((r = view_next(w, &n)) == OK && n != NULL && out_pace(&a->out) == 0) {
		if (a->out.json) {
			ls_show_json(&a->out, n, false);
			hidden = tree_whole(a, n) != OK ? NOT_ALLOWED : hidden;
			continue;
		}
		last[n->depth] = n->last;
		for (unsigned i = 1; i < n->depth; i++)
			out_str(&a->out, last[i] ? "    " : "│   ");
		if (n->depth > 0)
			out_str(&a->out, n->last ? "└── " : "├── ");
		const char *name = n->depth > 0 ? n->name : n->path;
		out_colour(&a->out, n->stat->num_children > 0       ? BLUE
				    : n->stat->ephemeral_owner != 0 ? GREEN
								    : PLAIN);
		out_shown(&a->out, name, strlen(name));
		out_colour(&a->out, PLAIN);
		if (past_looks_leased(n->path, n->stat->ephemeral_owner))
			out_in(&a->out, DIM, " (leased)");
		if (call_has(c, 'v'))
			tree_value(&a->out, n);
		if (a->out.terminal && n->depth == deepest && n->stat->num_children > 0) {
			out_colour(&a->out, DIM);
			out_fmt(&a->out, " (%d child%s not shown)", n->stat->num_children,
				n->stat->num_children == 1 ? "" : "ren");
			out_colour(&a->out, PLAIN);
		}
		out_char(&a->out, '\n');
		hidden = tree_whole(a, n) != OK ? NOT_ALLOWED : hidden;
		count++;
	}
	if (r == OK && a->out.terminal && !a->out.json)
		out_fmt(&a->out, "%llu nodes\n", (unsigned long long)count);
	view_free(w);
	return r != OK ? r : hidden;
}

/* ---- get, stat, count, check, sync ---- */

enum { OPT_DECODE = OPT_OWN };

static void show_stat(struct app *a, const char *path, const struct pando_stat *stat)
{
	stat_show(&a->out, stat);
	if (!past_looks_leased(path, stat->ephemeral_owner))
		return;
	out_str(&a->out, "attachedTo = ");
	lease_show_of(a, path, stat->ephemeral_owner);
	out_char(&a->out, '\n');
}

static void put_raw(struct app *a, const struct pando_reply *node)
{
	out_bytes(&a->out, node->data, node->data_len);
	if (shell_ends_values(a))
		out_str(&a->out, node->data == NULL ? "null\n" : "\n");
}

/* ring: NULL unless it decrypts. */
static int get_with(struct app *a, const struct call *c, const struct keyring *ring)
{
	const char *path = c->args[0];
	struct out *o = &a->out;
	struct waiter *w = waiter_new(a, path, call_has(c, 'w'));
	struct ask *k = ask_new();
	int r;
	if (call_has(c, OPT_AT))
		r = view_ask(a, c, path, false, k);
	else
		r = ask_wait(a, k,
			pando_get_async(a->main.client, path, waiter_watch(w), 0, ask_done, k), path);
	struct pando_reply node = *k->reply;
	const struct pando_reply *reply = &node;
	struct clear_text clear = { NULL, 0 };
	if (r == OK && ring != NULL)
		r = secret_of_node(a, ring, path, reply, &clear);
	if (clear.p != NULL) {
		node.data = clear.p;
		node.data_len = clear.len;
	}
	AUTO(decoded_done) struct decoded decoded = { 0 };
	if (r == OK && call_has(c, OPT_DECODE) && node.data != NULL) {
		r = decoded_set(a, &decoded, path, rt_slice_of(node.data, node.data_len));
		if (!o->json)
			decoded_indent(&decoded);
		node.data = decoded.data.p;
		node.data_len = decoded.data.len;
	}
	if (r == OK && o->json) {
		js_open(o, '{');
		js_put_str(o, "path", path);
		js_data(o, "data", reply->data, reply->data_len);
		if (call_has(c, OPT_DECODE))
			js_put_str(o, "packing", packing_name(decoded.packing));
		js_key(o, "stat");
		stat_json(o, reply->stat);
		js_close(o, '}');
		js_end(o);
	} else if (r == OK) {
		/* a program gets the bytes as they are */
		if (o->terminal || call_has(c, 's'))
			out_data(o, reply->data, reply->data_len);
		else
			put_raw(a, reply);
		if (call_has(c, 's'))
			show_stat(a, path, reply->stat);
	}
	clear_text_done(&clear);
	ask_free(k);
	return waiter_end(w, r);
}

static int get(struct app *a, const struct call *c)
{
	if (!call_has(c, OPT_DECRYPT))
		return get_with(a, c, NULL);
	struct keyring ring;
	int r = ring_open(a, ring_file(a, c), RING_TO_DECRYPT, &ring) ?: get_with(a, c, &ring);
	ring_close(a, &ring);
	return r;
}

static int stat_(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	struct waiter *w = waiter_new(a, path, call_has(c, 'w'));
	struct ask *k = ask_new();
	int r = ask_wait(a, k,
		pando_exists_async(a->main.client, path, waiter_watch(w), 0, ask_done, k), path);
	if (r == OK && a->out.json) {
		stat_json(&a->out, k->reply->stat);
		js_end(&a->out);
	} else if (r == OK) {
		show_stat(a, path, k->reply->stat);
	}
	/* a node that is missing can be waited for */
	if (r == NO_NODE && call_has(c, 'w'))
		r = OK;
	ask_free(k);
	return waiter_end(w, r);
}

static int count(struct app *a, const struct call *c)
{
	uint64_t n;
	int r = tree_count(a, &a->main, call_arg(c, 0, "/"), &n);
	if (r == OK)
		out_fmt(&a->out, "%llu\n", (unsigned long long)n);
	return r;
}

static int check_absent(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	if (call_has(c, 'v'))
		return app_fail(a, USAGE, "--absent and -v cannot be combined");
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_exists_async(a->main.client, path, NULL, 0, ask_done, k), path);
	if (r == OK)
		r = app_fail(a, NODE_EXISTS, "%s: the node exists", path);
	else if (k->result == PANDO_NO_NODE)
		r = OK;
	else if (k->result != PANDO_OK)
		app_refused(a, k->result, path);
	ask_free(k);
	return r;
}

static int check(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	int version;
	int r = version_read(a, c, &version);
	if (r != OK)
		return r;
	if (call_has(c, 'a'))
		return check_absent(a, c);
	struct ask *k = ask_new();
	r = ask_wait(a, k, pando_exists_async(a->main.client, path, NULL, 0, ask_done, k), path);
	if (r == OK && version != PANDO_ANY_VERSION && k->reply->stat->version != version)
		r = app_fail(a, BAD_VERSION, "%s: version mismatch: the node is at version %d",
			path, k->reply->stat->version);
	ask_free(k);
	return r;
}

static int sync_(struct app *a, const struct call *c)
{
	const char *path = call_arg(c, 0, "/");
	struct ask *k = ask_new();
	int r = ask_wait(a, k, pando_sync_async(a->main.client, path, 0, ask_done, k), path);
	ask_free(k);
	return r;
}

/* ---- set, create ---- */

/* Sets *ret_text, for free. */
static int encrypt_data(struct app *a, const struct call *c, char **ret_text)
{
	if (c->n > 1)
		return app_fail(a, USAGE,
			"--encrypt takes no DATA, which process lists and shell histories would show; "
			"it reads the secret from a prompt, standard input or -f FILE");
	char *path = full_path(link_chroot(&a->main), c->args[0]);
	struct keyring ring;
	int r = ring_open(a, ring_file(a, c), RING_TO_ENCRYPT, &ring);
	r = r ?: secret_ask(a, &ring, call_value(c, 'f'), (struct cipher_place){ path, NULL }, ret_text);
	ring_close(a, &ring);
	rt_free(path);
	return r;
}

/* Runs a multi of one write of a key, and frees it. Replaces *ret, quietly, and sets *ret_reply to its part. */
static int write_in_multi(
	struct app *a, struct pando_multi *m, struct ask **ret, const struct pando_reply **ret_reply)
{
	ask_free(*ret);
	struct ask *k = *ret = ask_new_quiet();
	int r = ask_wait(a, k, pando_multi_run_async(a->main.client, m, 0, ask_done, k), NULL);
	pando_multi_free(m);
	*ret_reply = r == OK ? k->reply->parts : NULL;
	return r;
}

static int set_data(struct app *a, const struct call *c, const void *data, size_t len, int version)
{
	const struct guarded_set set = { c->args[0], rt_slice_of(data, len), version,
		call_has(c, OPT_PLAINTEXT) };
	struct pando_stat stat;
	bool is_missing;
	int r = set_guarded(a, &set, &is_missing, &stat);
	if (is_missing) {
		r = keyspace_fail_set(a, set.path);
	} else if (r == OK && a->out.json) {
		stat_json(&a->out, &stat);
		js_end(&a->out);
	} else if (r == OK && call_has(c, 's')) {
		show_stat(a, set.path, &stat);
	}
	return r;
}

static int set(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	const void *data = NULL;
	char *encrypted = NULL;
	size_t len = 0;
	int version;
	struct rt_buf file = { 0 };
	int r = version_read(a, c, &version);
	if (r == OK)
		r = call_has(c, OPT_ENCRYPT) ? encrypt_data(a, c, &encrypted)
					     : set_read(a, c, &file, &data, &len);
	if (encrypted != NULL) {
		data = encrypted;
		len = strlen(encrypted);
	}
	if (r == OK && !call_has(c, OPT_FORCE_SET) && version == PANDO_ANY_VERSION)
		r = write_check_holders(a, path, WRITE_SET, NULL);
	r = r ?: set_data(a, c, data, len, version);
	free(encrypted);
	rt_buf_done(&file);
	return r;
}

/* Outside of the shell an ephemeral node stays while a command runs, or until Ctrl-C. */
static int hold(struct app *a, const struct call *c, const char *path)
{
	int64_t session = pando_session_id(a->main.client);
	out_flush(&a->out);
	if (c->rest_n > 0)
		return run_program(a, c->rest, NULL, 0, NULL);
	if (a->err.terminal)
		out_fmt(&a->err, "%s exists until you press Ctrl-C\n", path);
	out_flush(&a->err);
	int r = OK;
	while (r == OK && pando_session_id(a->main.client) == session)
		r = app_turn(a, -1, -1);
	if (r == OK)
		return app_fail(
			a, NO_SERVER, "%s: the session expired and the node was deleted", path);
	return r == INTERRUPTED ? r : app_stopped(a, r);
}

/* Sets *ret, for ask_free, in any case. */
static int create_once(struct app *a, const struct made *m, bool parents, struct ask **ret)
{
	struct pando *c = a->main.client;
	struct ask *k = *ret = ask_new_quiet();
	return ask_wait(a, k,
		parents ? pando_create_with_parents_async(c, m->path, &m->node, NULL, 0, ask_done, k)
			: pando_create_async(c, m->path, &m->node, 0, ask_done, k),
		m->path);
}

/* As a put does: with its directories, and with their ACL unless it has its own. False if the node cannot be a key.
 * Only the server can tell, since a chroot or a role may hide the list of keyspaces. */
static bool create_key(struct app *a, const struct made *m, struct ask **ret, int *ret_status)
{
	const struct pando_node *n = &m->node;
	if (!names_a_key(m->path) || n->flags != 0 || n->ttl_ms != 0 || !link_has_keyspaces(&a->main))
		return false;
	const struct pando_reply *reply;
	struct pando_multi *multi = pando_multi_new(a->main.client);
	pando_multi_create_key(multi, m->path, n->data, n->data_len, n->acl, NULL);
	int r = write_in_multi(a, multi, ret, &reply), result = (*ret)->result;
	if (result == PANDO_BAD_ARGUMENTS || result == PANDO_UNIMPLEMENTED) {
		ask_free(*ret);
		*ret = NULL;
		return false;
	}
	if (r == OK)
		(*ret)->reply = reply;
	*ret_status = result == PANDO_OK ? r : app_refused_place(a, result, result == PANDO_NO_NODE ? "/" : m->path);
	return true;
}

/* After a refusal: a directory has no data, so the path must be a key as its client spells it. */
static bool create_as_key(struct app *a, const struct made *m, struct ask **ret, int *ret_status)
{
	int result = (*ret)->result;
	if (m->node.data_len == 0 || names_a_key(m->path) ||
		(result != PANDO_BAD_ARGUMENTS && result != PANDO_NO_NODE && result != PANDO_NODE_EXISTS &&
			result != PANDO_TOO_LARGE && result != PANDO_INVALID) ||
		keyspaces_load(a, &a->main) != OK)
		return false;
	struct made key = *m;
	char *path;
	int r = spelling_find_key(a, m->path, false, &path);
	key.path = path;
	if (r != OK)
		*ret_status = r;
	bool is_key = r != OK || create_key(a, &key, ret, ret_status);
	rt_free(path);
	return is_key;
}

/* Reports a refusal. *ret begins as NULL, and is for ask_free. */
static int create_node(struct app *a, const struct made *m, bool parents, struct ask **ret)
{
	bool at_once = parents && link_has_transactions(&a->main);
	int r = OK;
	if (create_key(a, m, ret, &r))
		return r;
	if (at_once) {
		r = create_once(a, m, true, ret);
		/* Going node by node shows which ancestor is in the way, and has no limit. */
		int result = (*ret)->result;
		at_once = result != PANDO_NO_AUTH && result != PANDO_NO_CHILDREN_FOR_EPHEMERALS &&
			  result != PANDO_OVER_LIMIT && result != PANDO_UNIMPLEMENTED;
	}
	if (!at_once) {
		r = parents ? node_parents(a, &a->main, m->path) : OK;
		if (r != OK)
			return r;
		ask_free(*ret);
		r = create_once(a, m, false, ret);
	}
	int result = (*ret)->result;
	if (create_as_key(a, m, ret, &r))
		return r;
	if (result == PANDO_NO_NODE && (at_once || strrchr(m->path, '/') == m->path))
		app_refused(a, result, "/");
	else if (result == PANDO_NO_NODE && keyspace_of(&a->main, m->path) != NULL)
		r = app_refused(a, PANDO_BAD_ARGUMENTS, m->path); /* as create_key was told */
	else if (result == PANDO_NO_NODE)
		app_fail(a, NO_NODE, "%s: the parent does not exist; use -p to create it", m->path);
	else if (result != PANDO_OK)
		app_refused_place(a, result, m->path);
	return r;
}

/* zkCli gives a new node the open ACL, so its scripts close the root and then create open nodes below it. */
static void warn_of_inheritance(struct app *a, const struct call *c, const char *path)
{
	static bool has_warned;
	if (has_warned || !(c->zkcli || shell_is_zkcli(a)) || names_a_key(path))
		return;
	struct ask *k = ask_new_quiet();
	int r = ask_acl(a, k, &a->main, path);
	has_warned = r == OK ? !acl_is_open(k->reply->acl) : k->result == PANDO_NO_AUTH;
	if (has_warned)
		app_warn(a,
			"%s has inherited its parent's ACL, whereas zkCli would have left it open to all; "
			"for that, give each such create the ACL world:anyone:cdrwa",
			path);
	ask_free(k);
}

static int create(struct app *a, const struct call *c)
{
	struct made m;
	int r = made_read(a, c, &m);
	if (r == OK && c->rest_n > 0 && !(m.node.flags & PANDO_EPHEMERAL))
		r = app_fail(a, USAGE,
			"-- COMMAND needs -e, which keeps the node while the command runs");
	if (r == OK) {
		struct ask *k = NULL;
		r = create_node(a, &m, call_has(c, 'p'), &k);
		if (r == OK && a->out.json) {
			js_open(&a->out, '{');
			js_put_str(&a->out, "path", k->reply->path);
			js_close(&a->out, '}');
			js_end(&a->out);
		} else if (r == OK) {
			out_fmt(&a->out, "%s\n", k->reply->path);
		}
		if (r == OK && m.acl == NULL)
			warn_of_inheritance(a, c, k->reply->path);
		if (r == OK && m.node.flags & PANDO_EPHEMERAL && a->shell == NULL)
			r = hold(a, c, k->reply->path);
		ask_free(k);
	}
	made_done(&m);
	return r;
}

/* ---- delete ---- */

static void show_path(struct out *o, const char *path)
{
	if (o->json)
		js_str(o, path);
	else
		out_str(o, path);
	js_end(o);
}

static int refuse_subtree(struct app *a, const struct call *c, const char *path, int result)
{
	if (result == PANDO_NO_NODE && call_has(c, 'f'))
		return OK;
	if (result == PANDO_NOT_EMPTY)
		return app_fail(a, NOT_EMPTY, "%s: " SUBTREE_TOO_LARGE "; nothing was deleted", path);
	if (result == PANDO_UNIMPLEMENTED)
		return app_fail(a, FAILED, "%s: an atomic delete " NEEDS_TRANSACTIONS, path);
	return app_refused(a, result, path);
}

/* Whether one transaction can delete the nodes that subtree_collect has found. */
static bool fits_transaction(struct app *a, const struct subtree_nodes *nodes, unsigned limit)
{
	size_t count = nodes->count, chroots = count * strlen(link_chroot(&a->main));
	return (limit == 0 || count <= limit) &&
	       guard_fits_transaction(count, chroots + nodes->paths.len - count);
}

static int show_subtree(
	struct app *a, const struct call *c, const char *path, bool atomic, unsigned limit)
{
	AUTO(subtree_nodes_done) struct subtree_nodes nodes = { 0 };
	int r = subtree_collect(a, path, call_has(c, 'f'), false, &nodes);
	const struct rt_buf paths = nodes.paths;
	if (r == OK && atomic && !fits_transaction(a, &nodes, limit))
		r = refuse_subtree(a, c, path, PANDO_NOT_EMPTY);
	for (size_t at = 0; r == OK && at < paths.len; at += strlen((const char *)paths.p + at) + 1) {
		show_path(&a->out, (const char *)paths.p + at);
		out_pace(&a->out);
	}
	return r;
}

/* Says nothing of a refusal, but sets *ret_result. After a lost race it checks the subtree again. */
static int delete_atomically(
	struct app *a, const char *path, unsigned limit, struct subtree_check check, int *ret_result)
{
	for (int64_t deadline_ms = 0;;) {
		int r = subtree_delete_at_once(a, path, limit, check, ret_result);
		if (r != OK || *ret_result != PANDO_NEW_OWNER)
			return r;
		if (!guard_may_retry(a, &deadline_ms))
			return guard_fail_contended(a, path, "--force");
		r = write_check_holders(a, path, WRITE_DELETE_SUBTREE, &check);
		if (r != OK)
			return r;
	}
}

/* In one request if that can be done; else, unless that was asked for, node by node. `check` is from
 * write_check_holders, or zeroed. */
static int delete_subtree(struct app *a, const struct call *c, const char *path, unsigned limit,
	struct subtree_check check)
{
	bool atomic = call_has(c, 'a') || limit != 0;
	if (call_has(c, 'n'))
		return show_subtree(a, c, path, atomic, limit);
	if (!atomic && !link_has_transactions(&a->main))
		return subtree_delete_stepwise(a, path, call_has(c, 'f'), check.is_guarded);
	int result, r = atomic ? delete_atomically(a, path, limit, check, &result)
			       : subtree_delete_at_once(a, path, 0, check, &result);
	if (r != OK || result == PANDO_OK)
		return r;
	/* Going node by node would delete keys, and then fail. */
	if (result == PANDO_NOT_EMPTY && (r = keyspaces_load(a, &a->main)) != OK)
		return r;
	const struct keyspace *ks = keyspace_within(&a->main, path);
	if (ks != NULL)
		return app_refused(a, PANDO_BAD_ARGUMENTS, ks->root);
	if (!atomic && (result == PANDO_NOT_EMPTY || result == PANDO_NEW_OWNER || result == PANDO_NO_AUTH ||
			       result == PANDO_BAD_ARGUMENTS || result == PANDO_UNIMPLEMENTED))
		return subtree_delete_stepwise(a, path, call_has(c, 'f'), check.is_guarded);
	return refuse_subtree(a, c, path, result);
}

static int delete_one(struct app *a, const struct call *c, const char *path, int version)
{
	struct ask *k = ask_new();
	int r;
	k->quiet = true;
	if (call_has(c, 'n')) {
		r = ask_wait(
			a, k, pando_exists_async(a->main.client, path, NULL, 0, ask_done, k), path);
		if (r == OK && k->reply->stat->num_children > 0)
			r = write_refuse_parent(a, path);
		else if (r == OK)
			show_path(&a->out, path);
	} else {
		r = ask_wait(a, k,
			pando_delete_async(a->main.client, path, version, 0, ask_done, k), path);
	}
	if (k->result == PANDO_NO_NODE && call_has(c, 'f'))
		r = OK;
	else if (k->result == PANDO_NOT_EMPTY)
		r = write_refuse_parent(a, path);
	else if (k->result != PANDO_OK)
		app_refused_place(a, k->result, path);
	ask_free(k);
	return r;
}

/* A recursive delete that goes node by node would otherwise be refused only after it has done harm. */
static int check_deletable(struct app *a, const struct call *c, const char *path)
{
	char whole[sizeof "/zookeeper/config/"];
	snprintf(whole, sizeof whole, "%s%s", link_chroot(&a->main), path);
	if (strcmp(path, "/") == 0)
		return app_fail(a, USAGE, "cannot delete /; name the nodes below it");
	if (call_has(c, 'r') && path_reserved(rt_slice_str(whole)))
		return app_fail(a, FAILED,
			"%s cannot be deleted, because it is the server's own, so nothing was changed; "
			"to remove a quota, use `quota delete`", path);
	return OK;
}

/* What cannot be read here is left for the delete itself to report. */
static int warn_if_large(struct app *a, const struct call *c)
{
	uint64_t bytes = 0;
	int r = OK;
	a->hint = "nothing of this subtree was deleted";
	for (int i = 0; r == OK && i < c->n; i++) {
		struct walk *w = walk_new(a, &a->main, c->args[i], 0, WALK_ALL_DEPTHS);
		for (const struct walk_node *n; (r = walk_next(w, &n)) == OK && n != NULL;)
			bytes += record_bytes((size_t)n->stat->data_length);
		r = app_optional(a, r);
		walk_free(w);
	}
	a->hint = NULL;
	if (r == OK)
		record_check_size(a, bytes);
	return r;
}

static int delete_(struct app *a, const struct call *c)
{
	unsigned limit = 0;
	int version, r = version_read(a, c, &version);
	if (r == OK)
		r = limit_read(a, c, &limit);
	if (r == OK && version != PANDO_ANY_VERSION && call_has(c, 'r'))
		r = app_fail(a, USAGE, "-r and -v cannot be combined");
	for (int i = 0; r == OK && i < c->n; i++)
		r = check_deletable(a, c, c->args[i]);
	if (r == OK && call_has(c, 'r') && pando_features(a->main.client) & PANDO_COMMANDS)
		r = warn_if_large(a, c);
	struct subtree_check *checks = rt_calloc((size_t)c->n, sizeof *checks);
	for (int i = 0; r == OK && i < c->n && !call_has(c, 'f') && !call_has(c, 'n'); i++)
		r = write_check_holders(a, c->args[i],
			call_has(c, 'r') ? WRITE_DELETE_SUBTREE : WRITE_DELETE, &checks[i]);
	int first = r;
	for (int i = 0; r == OK && i < c->n; i++) {
		if (call_has(c, 'r'))
			r = write_warn_of_key(a, c->args[i])
				    ?: delete_subtree(a, c, c->args[i], limit, checks[i]);
		else
			r = delete_one(a, c, c->args[i], version);
		first = first ?: r;
		int left = c->n - i - 1;
		if (r == NOT_EMPTY && call_has(c, 'f'))
			r = OK;
		else if (r != OK && left > 0)
			app_warn(a, "%d more path%s not tried", left, left == 1 ? " was" : "s were");
	}
	rt_free(checks);
	return r == INTERRUPTED ? r : first;
}

/* ---- The table ---- */

static const struct opt tree_opts[] = {
	VIEW_AT_OPTION,
	{ 'd', "depth", "N", "limit the depth" },
	{ 'v', "values", NULL, "show the start of each node's data" },
	{ 0 },
};
static const struct opt get_opts[] = {
	VIEW_AT_OPTION,
	{ OPT_DECODE, "decode", NULL, "unpack gzip, zlib and zstd, and indent JSON" },
	{ OPT_DECRYPT, "decrypt", NULL, "decrypt it with the key ring" },
	{ 's', "stat", NULL, "also print the Stat" },
	{ 'w', "watch", NULL, "wait for the next change" },
	{ 0 },
};
static const struct opt stat_opts[] = {
	{ 'w', "watch", NULL, "wait for the next change, or for a missing node to be created" },
	{ 0 },
};
const struct opt node_set_opts[] = {
	{ OPT_ENCRYPT, "encrypt", NULL, "encrypt a secret from a prompt, standard input or -f" },
	{ 'f', "file", "FILE", "read the data from a file; - is standard input" },
	FORCE_SET_OPTION,
	PLAINTEXT_OPTION,
	{ 's', "stat", NULL, "print the new Stat" },
	{ 'v', "version", "N", "only if the node has this version" },
	{ 0 },
};
static const struct opt edit_opts[] = { FORCE_SET_OPTION, PLAINTEXT_OPTION, { 0 } };
const struct opt node_create_opts[] = {
	{ 'c', "container", NULL, "container node: deleted after its last child is" },
	{ 'e', "ephemeral", NULL, "ephemeral node: deleted at Ctrl-C, or when COMMAND exits" },
	{ 'f', "file", "FILE", "read the data from a file; - is standard input" },
	{ 'p', "parents", NULL, "create missing parents" },
	{ 's', "sequential", NULL, "append a sequence number to the name" },
	{ 't', "ttl", "TIME", "delete it once it has no children and is unmodified for this long" },
	{ 0 },
};
const struct opt node_delete_opts[] = {
	{ 'a', "atomic", NULL, "with -r: delete in one transaction, or not at all" },
	{ 'b', "batch", "N", "accepted for zkCli's deleteall; has no effect" },
	{ 'f', "force", NULL, "ignore missing nodes, and delete what is in use without asking" },
	{ 'l', "limit", "N", "as --atomic, and only if that is at most N nodes" },
	{ 'n', "dry-run", NULL, "only print what would be deleted" },
	{ 'r', "recursive", NULL, "delete all descendants too" },
	{ 'v', "version", "N", "only if the node has this version; not with -r" },
	{ 0 },
};
const struct opt node_check_opts[] = {
	{ 'a', "absent", NULL, "require that the node does not exist" },
	{ 'v', "version", "N", "also require this version" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "ls", "[PATH]", "list a node's children", ls_opts, ls_run,
		CMD_HERE | CMD_SUBTREE | CMD_READS,
		.example = "pando ls -l /demo" },
	{ "tree", "[PATH]", "print a subtree as a diagram", tree_opts, tree,
		CMD_HERE | CMD_SUBTREE | CMD_READS,
		.example = "pando tree -v /demo" },
	{ "find", "[PATH]", "search a subtree by name, value, age, size or owner", find_opts,
		find_run, CMD_HERE | CMD_SUBTREE | CMD_READS | CMD_WRITES,
		.example = "pando find /demo --name db" },
	{ "get", "PATH", "print a node's data", get_opts, get, CMD_KEY | CMD_READS,
		.example = "pando get /demo/db" },
	{ "stat", "PATH", "print a node's Stat: versions, times and sizes", stat_opts, stat_,
		CMD_SUBTREE | CMD_READS,
		.example = "pando stat /demo/db" },
	{ "count", "[PATH]", "count a node's descendants", NULL, count,
		CMD_HERE | CMD_SUBTREE | CMD_READS,
		.example = "pando count /demo" },
	{ "du", "[PATH]", "list the largest subtrees, with their nodes and bytes", du_opts, du_run,
		CMD_HERE | CMD_SUBTREE | CMD_READS | CMD_SIZES,
		.example = "pando du /demo" },
	{ "set", "PATH [DATA]", "set a node's data", node_set_opts, set, CMD_KEY | CMD_WRITES,
		.example = "pando set /demo/db replica" },
	{ "put", "PATH [DATA]", "set a node's data, or create it with its parents", upsert_opts,
		upsert_run, CMD_SLASH | CMD_WRITES,
		.example = "pando put /demo/put/deep v" },
	{ "edit", "PATH", "change a node's data in your editor", edit_opts, edit_run,
		CMD_KEY | CMD_WRITES,
		.example = "pando edit /demo/db" },
	{ "create", "PATH [DATA [ACL]] [-- COMMAND...]", "create a node", node_create_opts, create,
		CMD_SLASH | CMD_WRITES,
		.example = "pando create -p /demo/create/deep v" },
	{ "cp", "PATH PATH", "copy a node or a subtree to a new path", cp_opts, cp_run,
		CMD_SLASH | CMD_WRITES,
		.example = "pando cp /demo/db /demo/copy" },
	{ "mv", "PATH PATH", "move a node and its descendants to a new path", mv_opts, mv_run,
		CMD_SLASH | CMD_WRITES | CMD_BULK,
		.example = "pando put /demo/old v; pando mv /demo/old /demo/new" },
	{ "delete", "PATH...", "delete nodes", node_delete_opts, delete_,
		CMD_KEY | CMD_WRITES | CMD_BULK,
		.example = "pando put /demo/gone/deep v; pando delete -r /demo/gone" },
	{ "check", "PATH", "test whether a node exists", node_check_opts, check,
		CMD_SUBTREE | CMD_READS,
		.example = "pando check /demo/db" },
	{ "sync", "[PATH]", "wait until the server has applied all earlier writes", NULL, sync_,
		0,
		.example = "pando sync /demo" },
	{ 0 },
};

static const struct alias aliases[] = {
	{ "deleteall", "delete -r" },
	{ "rm", "delete" },
	{ "rmr", "delete -r" },
	{ "ls2", "ls -s" },
	{ "getAllChildrenNumber", "count" },
	{ 0 },
};

const struct group group_node = { "Nodes", "pando-node", cmds, aliases };
