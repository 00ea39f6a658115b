#include "tools/pando/config/reencrypt.h"

#include <stdlib.h>

#include <pando/settings.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/config_author.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/walk_auto.h"

enum { ATTEMPTS = 100 }; /* at a node whose secrets others keep changing */

/* The planned changes to one version of a node. A secret that is the node's whole data has the empty key. */
struct plan {
	const char *path;
	char *full;                   /* the path with any chroot */
	const struct spellings *from; /* of the subtree that it was in; none unless rebinding */
	bool is_layer;
	struct pairs stored, fresh;
	struct pairs errors;
};

static void plan_clear(struct plan *p)
{
	pairs_done(&p->stored);
	pairs_done(&p->fresh);
	pairs_done(&p->errors);
}

static char *former_path(const struct reencryption *job, const char *from, const char *path)
{
	const char *below = strcmp(job->top, "/") == 0 ? path : path + strlen(job->top);
	return full_path(strcmp(from, "/") == 0 ? "" : from, *below != '\0' ? below : "/");
}

static void plan_value(const struct reencryption *job, struct plan *p, const char *key,
	const char *text, size_t len)
{
	const struct keyring_key *encrypting = job->ring->encrypting;
	struct cipher_place place = { p->full, p->is_layer ? key : NULL };
	struct cipher_error error;
	struct cipher_text value;
	struct clear_text clear;
	bool good = cipher_decrypt(job->ring, place, text, len, &clear, &error);
	bool stays = good &&
		     (job->from != NULL || (cipher_text_parse(text, text + len, &value) &&
						   strcmp(value.key, encrypting->name) == 0));
	struct cipher_error as_former;
	/* The original node may be gone, so try each spelling of its path until one decrypts the value. */
	for (size_t i = 0; !good && i < p->from->count; i++) {
		AUTO(rt_freep) char *former = former_path(job, p->from->path[i], p->path);
		good = cipher_decrypt(job->ring, (struct cipher_place){ former, place.property },
			text, len, &clear, &as_former);
	}
	char *fresh = NULL;
	if (good && !stays)
		good = cipher_encrypt(encrypting, place, &clear, &fresh, &error);
	MUST(good ? pairs_set(&p->fresh, key, fresh) : pairs_set(&p->errors, key, error.text));
	free(fresh);
	clear_text_done(&clear);
}

static void plan_node(const struct reencryption *job, struct plan *p, const char *data, size_t len)
{
	size_t root_len;
	plan_clear(p);
	p->is_layer = !cipher_is_secret(data, len);
	if (!p->is_layer)
		plan_value(job, p, "", data, len);
	else if (data != NULL && cipher_path_is_layer(p->full, strlen(p->full), &root_len))
		MUST(pairs_read(&p->stored, data, len));
	for (size_t i = 0; i < p->stored.count; i++) {
		const struct pair *pair = &p->stored.v[i];
		if (cipher_is_secret(pair->value, strlen(pair->value)))
			plan_value(job, p, pair->key, pair->value, strlen(pair->value));
	}
}

/* --- writing ---------------------------------------------------------------------------------- */

static void on_changed(struct pando *c, int result, int64_t number, void *ask)
{
	ask_done(c, &(struct pando_reply){ .result = result }, ask);
}

static int send_layer(
	struct app *a, const struct reencryption *job, const struct plan *p, struct ask *k)
{
	size_t root_len, count = p->fresh.count;
	if (!cipher_path_is_layer(p->path, strlen(p->path), &root_len) || root_len == 0)
		return PANDO_INVALID;
	char *root = strndup(p->path, root_len), why[100];
	MUST(root != NULL);
	struct pando_settings_edit *edits = rt_calloc(count, sizeof *edits);
	const char **expected = rt_calloc(count, sizeof *expected);
	for (size_t i = 0; i < count; i++) {
		const struct pair *pair = &p->fresh.v[i];
		edits[i] = (struct pando_settings_edit){ strrchr(p->path, '/') + 1, pair->key,
			pair->value };
		expected[i] = pairs_get(&p->stored, pair->key);
	}
	snprintf(why, sizeof why, "%s secrets, with the key %s",
		job->from != NULL ? "rebind" : "rotate", job->ring->encrypting->name);
	int rc = pando_settings_change_if_async(a->main.client, root, edits, expected, count,
		config_author(), why, (int)a->timeout_ms, on_changed, k);
	rt_free(expected);
	rt_free(edits);
	free(root);
	return rc;
}

/* A node that was deleted and created again can have the same version, so compare its mzxid where the server can. */
static int send_node(struct app *a, const struct plan *p, const struct pando_reply *node,
	bool compares, struct ask *k)
{
	const char *fresh = p->fresh.v[0].value;
	struct pando_multi *m = pando_multi_new(a->main.client);
	MUST(m != NULL);
	if (compares)
		pando_multi_if(m, p->path, PANDO_FIELD_MZXID, PANDO_EQUAL, node->stat->mzxid);
	pando_multi_set(m, p->path, fresh, strlen(fresh), node->stat->version);
	int rc = pando_multi_run_async(a->main.client, m, 0, ask_done, k);
	pando_multi_free(m);
	return rc;
}

/* Sets *ret_result to the server's verdict, PANDO_BAD_VERSION if another writer was first.
 * Returns the status of the wait. */
static int write_plan(struct app *a, const struct reencryption *job, const struct plan *p,
	const struct pando_reply *node, int *ret_result)
{
	int r = OK;
	*ret_result = PANDO_UNIMPLEMENTED;
	for (int compares = !p->is_layer && link_has_transactions(&a->main);
		r == OK && compares >= 0 && *ret_result == PANDO_UNIMPLEMENTED; compares--) {
		AUTO(ask_freep) struct ask *k = ask_new_quiet();
		r = ask_wait(a, k,
			p->is_layer ? send_layer(a, job, p, k) : send_node(a, p, node, compares, k),
			p->path);
		r = k->answered ? OK : r;
		*ret_result = compares && k->result == PANDO_OK && k->reply->number != 0
				      ? PANDO_BAD_VERSION
				      : k->result;
	}
	return r;
}

/* --- one node --------------------------------------------------------------------------------- */

static void name_secret(struct out *o, const char *path, const char *property)
{
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", path);
		js_put_str(o, "property", property);
		js_close(o, '}');
		js_end(o);
		return;
	}
	if (property != NULL) {
		out_name(o, property);
		out_str(o, " in ");
	}
	out_name(o, path);
	out_char(o, '\n');
}

static void report(struct app *a, struct reencryption *job, const struct plan *p, int result)
{
	for (size_t i = 0; i < p->errors.count; i++)
		app_fail(a, FAILED, "%s", p->errors.v[i].value);
	job->failed += p->errors.count + (result != PANDO_OK ? p->fresh.count : 0);
	job->changed += result == PANDO_OK ? p->fresh.count : 0;
	if (result == PANDO_INVALID)
		app_fail(a, FAILED,
			"%s: cannot be changed as a layer; connect with a chroot above its configuration's root",
			p->path);
	else if (result != PANDO_OK)
		app_refused(a, result, p->path);
	for (size_t i = 0; result == PANDO_OK && job->from != NULL && i < p->fresh.count; i++)
		name_secret(&a->out, p->path, p->is_layer ? p->fresh.v[i].key : NULL);
}

/* Encrypting a value twice does no harm, so a write with an unknown outcome is simply looked at again. */
static bool should_retry(int result)
{
	return result == PANDO_BAD_VERSION || result == PANDO_NO_NODE || result == PANDO_UNKNOWN ||
	       result == PANDO_SESSION_EXPIRED;
}

static int reencrypt_node(struct app *a, struct reencryption *job, const struct spellings *from,
	const struct walk_node *n)
{
	struct plan p = {
		.path = n->path, .full = full_path(link_chroot(&a->main), n->path), .from = from
	};
	const struct pando_reply first = {
		.data = n->data, .data_len = n->data_len, .stat = n->stat
	};
	struct ask *again = NULL;
	int r = OK, result = PANDO_OK;
	for (int attempt = 1; r == OK; attempt++) {
		const struct pando_reply *node = again != NULL ? again->reply : &first;
		plan_node(job, &p, node->data, node->data_len);
		result = PANDO_OK;
		if (p.fresh.count > 0 && !job->dry_run)
			r = write_plan(a, job, &p, node, &result);
		if (r != OK || !should_retry(result) || attempt == ATTEMPTS)
			break;
		ask_free(again);
		again = ask_new_quiet();
		r = ask_wait(a, again,
			pando_get_async(a->main.client, n->path, NULL, 0, ask_done, again),
			n->path);
		if (again->answered && again->result != PANDO_OK)
			r = again->result == PANDO_NO_NODE ? OK
							   : app_refused(a, again->result, n->path);
	}
	if (r == OK)
		report(a, job, &p, result);
	ask_free(again);
	plan_clear(&p);
	rt_free(p.full);
	return r;
}

int reencrypt(struct app *a, struct reencryption *job)
{
	int64_t zxid;
	int r = tree_zxid(a, &a->main, &zxid);
	if (r == OK && job->from != NULL)
		r = keyspaces_load(a, &a->main);
	if (r != OK)
		return r;
	AUTO(spellings_done) struct spellings from = { .count = 0 };
	if (job->from != NULL)
		from = spellings_of(&a->main, job->from);
	AUTO(walk_freep)
	struct walk *w = walk_new(a, &a->main, job->top, WALK_DATA, WALK_ALL_DEPTHS);
	const struct walk_node *n;
	a->hint = "every secret is intact; run it again to finish";
	while (r == OK && (r = walk_next(w, &n)) == OK && n != NULL) {
		if (tree_is_own(n->path))
			continue;
		if (n->result == PANDO_OK) {
			r = reencrypt_node(a, job, &from, n);
		} else {
			job->unreadable++;
			app_refused(a, n->result, n->path);
		}
	}
	a->hint = NULL;
	return r;
}
