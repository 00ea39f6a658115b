/* Changing settings, and their history.
 *
 * A change is one multi: the layers that it touches, each only if it is still what was read, and a
 * new record (settings_record.h).
 *
 * All that is done here goes through the same phases, of which each kind of work needs some: the past is
 * read, then the present, and then something comes of it. */
#include <pando/settings.h>
#include <stdlib.h>
#include <string.h>

#include "common/policy/acl_list.h"
#include "common/settings/settings_acl.h"
#include "common/settings/settings_record.h"
#include "common/settings/spring_root.h"
#include "recipes/rc_int.h"
#include "recipes/settings/settings_prune.h"

#define RACE_PAUSE_MAX_MS 50 /* an attempt reads and writes whole layers */

/* --- writing a change ------------------------------------------------------------------------- */

/* `acl` is that of the change's record. False: no memory. */
static bool add_write(
	struct pando_multi *m, const char *root, const struct layer *l, const struct pando_acl *acl)
{
	char *text = NULL, *path = layer_path(root, l->name);
	size_t len;
	FILE *out = path == NULL ? NULL : open_memstream(&text, &len);
	bool good = out != NULL && pairs_write(&l->pairs, out);
	good = out != NULL && fclose(out) == 0 && good;
	if (good && l->version < 0)
		pando_multi_create(m, path,
			&(struct pando_node){
				.data = text, .data_len = len, .acl = l->is_closed ? acl : NULL });
	else if (good)
		pando_multi_set(m, path, text, len, l->version);
	free(text);
	free(path);
	return good;
}

static bool add_check(struct pando_multi *m, const char *root, const struct layer *l)
{
	if (l->version < 0)
		return true;
	char *path = layer_path(root, l->name);
	bool good = path != NULL;
	if (good)
		pando_multi_check(m, path, l->version);
	free(path);
	return good;
}

/* --- one piece of work ------------------------------------------------------------------------ */

#define NOW (-1)
#define LATEST INT64_MAX /* as the history has it, which direct edits of a layer bypass */

struct work {
	struct rc_op op;
	char *root;
	enum { LIST_CHANGES, READ_CHANGES, LIST_LAYERS, READ_LAYERS, READ_DIR_ACL, READ_ACLS, WRITE } phase;
	int64_t *changes; /* their numbers, the oldest first; up to newest */
	size_t count, next;
	int64_t newest;
	/* All layers as they were after two changes, and as they are. */
	int64_t after[2];
	struct layer *then[2];
	struct layer *now;
	struct layer *reading; /* of those, the next */
	bool needs_now;
	bool is_in_callback; /* `past` is running */

	/* What comes of it, when all has been read. */
	int (*ready)(struct work *w);
	pando_settings_past_fn *past;
	pando_settings_difference_fn *difference;
	pando_settings_choice_fn *choose;
	void *arg;
	pando_settings_number_fn *done; /* for who wants the number too */
	void *done_arg;

	bool writes;
	struct pando_settings_edit *edits;
	size_t edits_count;
	char **expected; /* by edit, the value that its key must have; NULL: no conditions */
	char *who, *why;
	char *saved; /* a record of direct edits that goes before the change; NULL: none */
	size_t saved_len;
	struct common_acl acl, saved_acl; /* of the two records */
	bool has_no_login;                /* the server has refused the scheme auth */
	int64_t number;                   /* of the change that was made */
};

static void work_forget(struct work *w)
{
	free(w->saved);
	w->saved = NULL;
	common_acl_done(&w->acl);
	common_acl_done(&w->saved_acl);
	free(w->changes);
	w->changes = NULL;
	w->count = w->next = 0;
	layers_free(w->then[0]);
	layers_free(w->then[1]);
	layers_free(w->now);
	w->then[0] = w->then[1] = w->now = w->reading = NULL;
}

static void work_clean(struct rc_op *op)
{
	struct work *w = (struct work *)op;
	work_forget(w);
	for (size_t i = 0; i < w->edits_count; i++) {
		free((void *)(uintptr_t)w->edits[i].layer);
		free((void *)(uintptr_t)w->edits[i].key);
		free((void *)(uintptr_t)w->edits[i].value);
		free(w->expected != NULL ? w->expected[i] : NULL);
	}
	free(w->expected);
	free(w->edits);
	free(w->who);
	free(w->why);
	free(w->root);
}

/* From the start: also when somebody else was quicker. */
static int work_begin(struct work *w)
{
	work_forget(w);
	rc_forget(&w->op.calls);
	w->phase = w->edits_count > 0 ? READ_LAYERS : LIST_CHANGES;
	for (size_t i = 0; i < w->edits_count; i++) {
		const char *name = w->edits[i].layer;
		struct layer *l = layer_find(w->now, name, strlen(name));
		if (l == NULL && (l = layer_add(&w->now, name, strlen(name))) == NULL)
			return PANDO_NO_MEMORY;
		l->touched = true;
	}
	w->reading = w->now;
	return PANDO_OK;
}

/* --- what the answers bring ------------------------------------------------------------------- */

static bool has_change(const struct work *w, int64_t number)
{
	for (size_t i = 0; i < w->count; i++)
		if (w->changes[i] == number)
			return true;
	return number <= 0;
}

static int changes_listed(struct work *w, const struct pando_reply *reply)
{
	w->changes = record_numbers(reply->names, reply->names_count, w->newest, &w->count);
	if (w->changes == NULL)
		return PANDO_NO_MEMORY;
	w->phase = READ_CHANGES;
	return has_change(w, w->after[0]) && (w->writes || has_change(w, w->after[1]))
		       ? PANDO_OK
		       : PANDO_NO_NODE;
}

static int tell_past(struct work *w, int64_t number, const struct pando_reply *reply)
{
	char *who = note_of(reply->data, "who"), *why = note_of(reply->data, "why");
	bool good = who != NULL && why != NULL;
	const struct pando_settings_past change = {
		.number = number, .time = reply->stat->ctime, .who = who, .why = why
	};
	w->is_in_callback = true;
	if (good)
		RC_CALLBACK(w->op.client, w->past(&change, w->arg));
	w->is_in_callback = false;
	free(who);
	free(why);
	return good ? PANDO_OK : PANDO_NO_MEMORY;
}

static int change_read(struct work *w, const struct pando_reply *reply)
{
	if (reply->data == NULL)
		return PANDO_BAD_ANSWER;
	int64_t number = w->changes[w->next++];
	bool base = record_is_base(reply->data);
	if (w->past != NULL)
		return base ? PANDO_OK : tell_past(w, number, reply);
	if (base && (number == w->after[0] || number == w->after[1]))
		return PANDO_NO_NODE;
	for (int i = 0; i < 2; i++)
		if (number <= w->after[i] && !take_layers(reply->data, number, &w->then[i]))
			return PANDO_NO_MEMORY;
	return PANDO_OK;
}

/* A record was pruned after the listing. Its layers that still count are now in a later one, which may be beyond those
 * that were listed, so only a listing of the changes can simply go on. */
static int change_pruned(struct work *w)
{
	if (w->past == NULL)
		return work_begin(w);
	w->next++;
	return PANDO_OK;
}

static int layers_listed(struct work *w, const struct pando_reply *reply)
{
	for (size_t i = 0; i < reply->names_count; i++)
		if (layer_add(&w->now, reply->names[i], strlen(reply->names[i])) == NULL)
			return PANDO_NO_MEMORY;
	w->reading = w->now;
	w->phase = READ_LAYERS;
	return PANDO_OK;
}

/* One that is not there is empty. */
static int layer_read(struct work *w, const struct pando_reply *reply)
{
	struct layer *l = w->reading;
	w->reading = l->next;
	if (reply->result == PANDO_OK)
		l->version = reply->stat->version;
	return reply->data == NULL || pairs_read(&l->pairs, reply->data, reply->data_len)
		       ? PANDO_OK
		       : PANDO_NO_MEMORY;
}

static bool needs_acl(const struct layer *l)
{
	return (l->touched || l->is_saved) && (l->version >= 0 || l->change > 0);
}

/* Goes on to the next layer, from this one on, that a record copies and that has had an ACL. */
static void seek_acl(struct work *w, struct layer *l)
{
	while (l != NULL && !needs_acl(l))
		l = l->next;
	w->reading = l;
	w->phase = l != NULL ? READ_ACLS : WRITE;
}

static int acl_read(struct work *w, const struct pando_reply *reply)
{
	struct layer *l = w->reading;
	l->is_closed = !(acl_perms_of(reply->acl, NULL) & PANDO_READ);
	seek_acl(w, l->next);
	bool good = (!l->touched || common_acl_add(&w->acl, reply->acl)) &&
		    (!l->is_saved || common_acl_add(&w->saved_acl, reply->acl));
	return good ? PANDO_OK : PANDO_NO_MEMORY;
}

static bool creates_layer(const struct work *w)
{
	for (const struct layer *l = w->now; l != NULL; l = l->next)
		if (l->touched && l->version < 0)
			return true;
	return false;
}

/* A new layer inherits this ACL. One that is withheld counts as naming the caller alone. */
static int dir_acl_read(struct work *w, const struct pando_reply *reply)
{
	static const struct pando_acl withheld[] = { { PANDO_ALL, "digest", ":x" }, { 0 } };
	if (reply->result != PANDO_OK && reply->result != PANDO_NO_AUTH)
		return reply->result;
	seek_acl(w, w->now);
	return common_acl_add(&w->acl, reply->result == PANDO_OK ? reply->acl : withheld)
		       ? PANDO_OK
		       : PANDO_NO_MEMORY;
}

/* --- asking ----------------------------------------------------------------------------------- */

static void work_step(struct work *w, int rc);

/* Creates one of the root's directories, and starts over. If that request is lost, the new start finds the directory
 * missing again. */
static void make_dir(struct work *w, const char *name)
{
	char *path = rc_join(w->root, name);
	int rc = path == NULL ? PANDO_NO_MEMORY : work_begin(w);
	if (rc == PANDO_OK)
		rc_op_make_dir(&w->op, path, strlen(path), true);
	else
		rc_op_finish(&w->op, rc);
	free(path);
}

static void work_read(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct work *w = arg;
	/* A callback that closes the client fails the other reads at once. The work must outlast that callback, and
	 * learns of the close when it asks again. */
	if (w->is_in_callback)
		rc_forget(&w->op.calls);
	if (rc_op_answered(arg, reply) == NULL)
		return;
	bool missing = reply->result == PANDO_NO_NODE;
	if (reply->result == PANDO_NO_AUTH && w->phase == READ_CHANGES && w->past != NULL)
		missing = true; /* a listing has the changes that the caller may read */
	if (w->phase == READ_DIR_ACL && missing)
		make_dir(w, "layers");
	else if (w->phase == READ_DIR_ACL)
		work_step(w, dir_acl_read(w, reply));
	else if (reply->result != PANDO_OK && !missing)
		work_step(w, reply->result);
	else if (missing && w->phase == READ_CHANGES)
		work_step(w, change_pruned(w));
	else if (w->phase == READ_ACLS)
		work_step(w, missing ? work_begin(w) : acl_read(w, reply));
	else if (w->phase == LIST_CHANGES)
		work_step(w, changes_listed(w, reply));
	else if (w->phase == READ_CHANGES)
		work_step(w, change_read(w, reply));
	else if (w->phase == LIST_LAYERS)
		work_step(w, layers_listed(w, reply));
	else
		work_step(w, layer_read(w, reply));
}

/* The change has been made, whatever became of the pruning; the next change tries that again. */
static void work_pruned(struct pando *c, int result, int64_t count, void *arg)
{
	rc_op_finish(arg, PANDO_OK);
}

static void work_written(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct work *w = (struct work *)rc_op_answered(arg, reply);
	if (w == NULL)
		return;
	int rc = reply->result;
	size_t records = 1 + (w->saved != NULL);
	for (size_t i = 0; i < records && i < reply->parts_count; i++)
		if (reply->parts[i].result == PANDO_NODE_EXISTS)
			rc = PANDO_SEQUENCE_EXHAUSTED; /* another attempt would get the same number */
	bool beaten = rc == PANDO_BAD_VERSION || rc == PANDO_NODE_EXISTS;
	if (rc == PANDO_NO_NODE && w->edits_count > 0) {
		make_dir(w, "history");
		return;
	}
	if (rc == PANDO_INVALID_ACL && !w->has_no_login) {
		w->has_no_login = true;
		work_step(w, work_begin(w));
		return;
	}
	if (beaten && (rc = work_begin(w)) == PANDO_OK) {
		rc_op_lose_race(&w->op, RACE_PAUSE_MAX_MS);
		return;
	}
	if (rc == PANDO_OK)
		w->number = number_of(reply->parts[w->saved != NULL].path);
	if (rc != PANDO_OK || settings_prune_by_stored_limits(
				      c, w->root, rc_op_left(&w->op), work_pruned, w) != PANDO_OK)
		rc_op_finish(&w->op, rc);
}

/* Sets *ret to NULL if the layers are open, or else to a list for free(). False: no memory. */
static bool list_acl(const struct work *w, const struct common_acl *acl, struct pando_acl **ret)
{
	*ret = acl->entries != NULL ? common_acl_list(acl, !w->has_no_login) : NULL;
	return acl->entries == NULL || *ret != NULL;
}

/* Writes the touched layers, provided that the others that were read are unchanged too. */
static int work_write(struct work *w)
{
	size_t len;
	char *record = record_write(w->now, w->who, w->why, &len);
	char *path = rc_join(w->root, "history/change-");
	struct pando_multi *m = pando_multi_new(w->op.client);
	struct pando_acl *acl = NULL, *saved_acl = NULL;
	bool good = record != NULL && m != NULL && path != NULL && list_acl(w, &w->acl, &acl) &&
		    list_acl(w, &w->saved_acl, &saved_acl);
	if (good && w->saved != NULL)
		pando_multi_create(m, path,
			&(struct pando_node){ .data = w->saved,
				.data_len = w->saved_len,
				.acl = saved_acl,
				.flags = PANDO_SEQUENTIAL });
	if (good)
		pando_multi_create(m, path,
			&(struct pando_node){ .data = record,
				.data_len = len,
				.acl = acl,
				.flags = PANDO_SEQUENTIAL });
	for (const struct layer *l = w->now; good && l != NULL; l = l->next)
		good = l->touched ? add_write(m, w->root, l, acl) : add_check(m, w->root, l);
	int rc = good ? pando_multi_run_async(w->op.client, m, rc_op_left(&w->op), work_written, w)
		      : PANDO_NO_MEMORY;
	free(path);
	pando_multi_free(m);
	free(acl);
	free(saved_acl);
	free(record);
	return rc;
}

/* Frees the path, which is NULL without memory. False if the work has ended. */
static bool work_send(struct work *w, char *path)
{
	struct rc_op *op = &w->op;
	int rc = PANDO_NO_MEMORY;
	if (path != NULL && (w->phase == LIST_CHANGES || w->phase == LIST_LAYERS))
		rc = pando_children_async(op->client, path, NULL, rc_op_left(op), work_read, w);
	else if (path != NULL && (w->phase == READ_DIR_ACL || w->phase == READ_ACLS))
		rc = pando_get_acl_async(op->client, path, rc_op_left(op), work_read, w);
	else if (path != NULL)
		rc = pando_get_async(op->client, path, NULL, rc_op_left(op), work_read, w);
	free(path);
	return rc_op_sent(op, rc);
}

static void ask_layers(struct work *w)
{
	size_t count = 0, asked = rc_op_in_flight(&w->op);
	for (const struct layer *l = w->reading; l != NULL && count < RC_WINDOW; l = l->next) {
		if ((w->phase == READ_ACLS && !needs_acl(l)) || count++ < asked)
			continue;
		bool is_gone = w->phase == READ_ACLS && l->version < 0;
		if (!work_send(w, is_gone ? record_path(w->root, l->change) : layer_path(w->root, l->name)))
			return;
	}
}

/* Asks for what the phase wants, and is not in flight yet. */
static void work_ask(struct work *w)
{
	if (w->phase == WRITE) {
		rc_op_sent(&w->op, work_write(w));
	} else if (w->phase == READ_LAYERS || w->phase == READ_ACLS) {
		ask_layers(w);
	} else if (w->phase == READ_CHANGES) {
		for (size_t i = rc_op_in_flight(&w->op); i < RC_WINDOW && w->next + i < w->count; i++)
			if (!work_send(w, record_path(w->root, w->changes[w->next + i])))
				return;
	} else {
		work_send(w, rc_join(w->root, w->phase == LIST_CHANGES ? "history" : "layers"));
	}
}

/* At the start, and again after the connection broke. */
static void work_look(struct rc_op *op)
{
	struct work *w = (struct work *)op;
	rc_forget(&op->calls);
	if (!w->writes || rc_op_take_turn(op, w->root))
		work_ask(w);
}

/* The next request, or the end. */
static void work_step(struct work *w, int rc)
{
	bool past_read = w->phase == READ_CHANGES && w->next == w->count;
	if (rc == PANDO_OK && past_read && w->needs_now) {
		w->phase = LIST_LAYERS;
	} else if (rc == PANDO_OK &&
		   (past_read || (w->phase == READ_LAYERS && w->reading == NULL))) {
		rc = w->ready == NULL ? PANDO_OK : w->ready(w);
		seek_acl(w, w->now);
		w->phase = creates_layer(w) ? READ_DIR_ACL : w->phase;
		if (!w->writes) {
			rc_op_finish(&w->op, rc);
			return;
		}
	}
	if (rc == PANDO_OK)
		work_ask(w);
	else
		rc_op_finish(&w->op, rc);
}

/* NULL: no memory. */
static struct work *work_new(struct pando *c, const char *root)
{
	struct work *w = calloc(1, sizeof *w);
	if (w == NULL || (w->root = strdup(root)) == NULL) {
		free(w);
		return NULL;
	}
	w->op = (struct rc_op){ .client = c, .look = work_look, .clean = work_clean };
	return w;
}

static void work_free(struct work *w)
{
	work_clean(&w->op);
	free(w);
}

static int work_start(struct work *w, int timeout_ms, pando_result_fn *done, void *arg)
{
	w->op.done = done;
	w->op.arg = arg;
	return rc_op_start_writing(&w->op, timeout_ms);
}

static void tell_number(struct pando *c, int result, void *arg)
{
	const struct work *w = arg;
	w->done(c, result, w->number, w->done_arg);
}

static int work_start_number(
	struct work *w, int timeout_ms, pando_settings_number_fn *done, void *arg)
{
	w->done = done;
	w->done_arg = arg;
	return work_start(w, timeout_ms, tell_number, w);
}

struct work_wait {
	struct work *work; /* NULL: it has begun, and frees itself */
	int timeout_ms;
};

static int start_work(struct pando *c, void *what, rc_number_fn *done, void *arg)
{
	(void)c;
	struct work_wait *q = what;
	struct work *w = q->work;
	q->work = NULL;
	return work_start_number(w, q->timeout_ms, done, arg);
}

/* ret_number: of the change, if it is one; may be NULL. */
static int work_run(struct work *w, int timeout_ms, int64_t *ret_number)
{
	struct work_wait q = { .work = w, .timeout_ms = timeout_ms };
	int rc = rc_wait_number(w->op.client, start_work, &q, ret_number);
	if (q.work != NULL)
		work_free(q.work);
	return rc;
}

/* --- changing --------------------------------------------------------------------------------- */

static bool is_as_expected(const struct work *w)
{
	for (size_t i = 0; w->expected != NULL && i < w->edits_count; i++) {
		const struct pando_settings_edit *e = &w->edits[i];
		const struct layer *l = layer_find(w->now, e->layer, strlen(e->layer));
		const char *value = pairs_get(&l->pairs, e->key), *expected = w->expected[i];
		if (value == NULL || expected == NULL ? value != expected : strcmp(value, expected) != 0)
			return false;
	}
	return true;
}

static int apply_edits(struct work *w)
{
	if (!is_as_expected(w))
		return PANDO_BAD_VERSION;
	for (size_t i = 0; i < w->edits_count; i++) {
		const struct pando_settings_edit *e = &w->edits[i];
		struct layer *l = layer_find(w->now, e->layer, strlen(e->layer));
		if (!pairs_set(&l->pairs, e->key, e->value))
			return PANDO_NO_MEMORY;
		if (e->value != NULL && !key_ok(e->key) && !spring_is_marked(&l->pairs))
			return PANDO_INVALID;
	}
	return PANDO_OK;
}

/* What writes says who and why; either may be NULL. False: no memory. */
static bool set_notes(struct work *w, const char *who, const char *why)
{
	w->writes = w->op.pauses = true;
	w->who = strdup(who == NULL ? "" : who);
	w->why = strdup(why == NULL ? "" : why);
	return w->who != NULL && w->why != NULL;
}

/* False: no memory. */
static bool copy_edits(struct work *w, const struct pando_settings_edit *edits, size_t count)
{
	w->edits = calloc(count, sizeof *w->edits);
	for (size_t i = 0; w->edits != NULL && i < count; i++) {
		struct pando_settings_edit *e = &w->edits[w->edits_count++];
		*e = (struct pando_settings_edit){ strdup(edits[i].layer), strdup(edits[i].key),
			edits[i].value == NULL ? NULL : strdup(edits[i].value) };
		if (e->layer == NULL || e->key == NULL ||
			(e->value == NULL && edits[i].value != NULL))
			return false;
	}
	return w->edits != NULL;
}

/* After copy_edits. False: no memory. */
static bool copy_expected(struct work *w, const char *const *expected, size_t count)
{
	w->expected = calloc(count, sizeof *w->expected);
	for (size_t i = 0; w->expected != NULL && i < count; i++)
		if (expected[i] != NULL && (w->expected[i] = strdup(expected[i])) == NULL)
			return false;
	return w->expected != NULL;
}

static int change_new(struct pando *c, const char *root, const struct pando_settings_edit *edits,
	const char *const *expected, size_t count, const char *who, const char *why,
	struct work **ret)
{
	bool good = rc_path_ok(root) && count > 0;
	for (size_t i = 0; i < count && good; i++)
		good = layer_name_ok(edits[i].layer) && edits[i].key != NULL && edits[i].key[0] != 0;
	if (!good)
		return PANDO_INVALID;
	struct work *w = work_new(c, root);
	if (w == NULL)
		return PANDO_NO_MEMORY;
	w->ready = apply_edits;
	if (!set_notes(w, who, why) || !copy_edits(w, edits, count) ||
		(expected != NULL && !copy_expected(w, expected, count)) || work_begin(w) != PANDO_OK) {
		work_free(w);
		return PANDO_NO_MEMORY;
	}
	*ret = w;
	return PANDO_OK;
}

int pando_settings_change_if_async(struct pando *c, const char *root,
	const struct pando_settings_edit *edits, const char *const *expected, size_t count,
	const char *who, const char *why, int timeout_ms, pando_settings_number_fn *done, void *arg)
{
	struct work *w;
	int rc = change_new(c, root, edits, expected, count, who, why, &w);
	return rc != PANDO_OK ? rc : work_start_number(w, timeout_ms, done, arg);
}

int pando_settings_change_if(struct pando *c, const char *root,
	const struct pando_settings_edit *edits, const char *const *expected, size_t count,
	const char *who, const char *why, int timeout_ms, int64_t *ret_number)
{
	struct work *w;
	int rc = change_new(c, root, edits, expected, count, who, why, &w);
	return rc != PANDO_OK ? rc : work_run(w, timeout_ms, ret_number);
}

int pando_settings_change_async(struct pando *c, const char *root,
	const struct pando_settings_edit *edits, size_t count, const char *who, const char *why,
	int timeout_ms, pando_settings_number_fn *done, void *arg)
{
	return pando_settings_change_if_async(
		c, root, edits, NULL, count, who, why, timeout_ms, done, arg);
}

int pando_settings_change(struct pando *c, const char *root,
	const struct pando_settings_edit *edits, size_t count, const char *who, const char *why,
	int timeout_ms, int64_t *ret_number)
{
	return pando_settings_change_if(c, root, edits, NULL, count, who, why, timeout_ms, ret_number);
}

/* --- going back ------------------------------------------------------------------------------- */

/* Makes a record of the layers that differ from their latest one, so that a rollback loses nothing. False: no
 * memory. */
static bool save_direct_edits(struct work *w)
{
	bool any = false;
	for (struct layer *l = w->now; l != NULL; l = l->next) {
		const struct layer *latest = layer_find(w->then[1], l->name, strlen(l->name));
		l->touched = latest != NULL && !pairs_equal(&l->pairs, &latest->pairs);
		l->is_saved = l->touched;
		any = any || l->touched;
	}
	if (any)
		w->saved = record_write(
			w->now, "(direct edit)", "saved before a rollback", &w->saved_len);
	return !any || w->saved != NULL;
}

static void layer_remove(struct layer **list, const char *name)
{
	while (*list != NULL && strcmp((*list)->name, name) != 0)
		list = &(*list)->next;
	struct layer *found = *list;
	if (found == NULL)
		return;
	*list = found->next;
	found->next = NULL;
	layers_free(found);
}

/* Whether turn_back would write a layer that the history knows. */
static bool would_change(const struct work *w, const char *name)
{
	const struct layer *old = layer_find(w->then[0], name, strlen(name));
	const struct layer *now = layer_find(w->now, name, strlen(name));
	if (now == NULL)
		return old != NULL;
	return !pairs_equal(&now->pairs, old != NULL ? &old->pairs : &(struct pairs){ 0 });
}

/* Forgets the past of the layers that the caller does not choose, so that turn_back leaves them. */
static int choose_layers(struct work *w)
{
	size_t count = 0;
	for (const struct layer *l = w->then[1]; l != NULL; l = l->next)
		count++;
	const char **names = calloc(count + 1, sizeof *names);
	bool *chosen = calloc(count + 1, sizeof *chosen);
	int rc = names != NULL && chosen != NULL ? PANDO_OK : PANDO_NO_MEMORY;
	count = 0;
	for (const struct layer *l = w->then[1]; rc == PANDO_OK && l != NULL; l = l->next)
		if (would_change(w, l->name)) {
			chosen[count] = true;
			names[count++] = l->name;
		}
	if (rc == PANDO_OK)
		RC_CALLBACK(w->op.client, rc = w->choose(names, chosen, count, w->arg));
	for (size_t i = 0; rc == PANDO_OK && i < count; i++)
		if (!chosen[i]) {
			layer_remove(&w->then[0], names[i]);
			layer_remove(&w->then[1], names[i]); /* which frees the name */
		}
	free(names);
	free(chosen);
	return rc;
}

/* Gives the present layers what they had then; those that had nothing become empty. A layer that no change has ever
 * touched stays: the history does not know what it had. */
static int turn_back(struct work *w)
{
	int rc = w->choose != NULL ? choose_layers(w) : PANDO_OK;
	if (rc != PANDO_OK)
		return rc;
	struct layer *then = w->then[0];
	if (!save_direct_edits(w))
		return PANDO_NO_MEMORY;
	for (struct layer *l = w->now; l != NULL; l = l->next) {
		if (layer_find(w->then[1], l->name, strlen(l->name)) == NULL)
			continue;
		struct layer *old = layer_find(then, l->name, strlen(l->name));
		struct pairs pairs = l->pairs;
		l->pairs = old == NULL ? (struct pairs){ 0 } : old->pairs;
		l->touched = !pairs_equal(&l->pairs, &pairs);
		l->change = old == NULL ? 0 : old->change;
		if (old != NULL)
			old->pairs = pairs;
		else
			pairs_done(&pairs);
	}
	for (struct layer *l = then; l != NULL; l = l->next) {
		if (layer_find(w->now, l->name, strlen(l->name)) != NULL)
			continue;
		struct layer *again = layer_add(&w->now, l->name, strlen(l->name));
		if (again == NULL)
			return PANDO_NO_MEMORY;
		again->pairs = l->pairs;
		again->change = l->change;
		again->touched = true;
		l->pairs = (struct pairs){ 0 };
	}
	return PANDO_OK;
}

static int rollback_new(struct pando *c, const char *root, int64_t number,
	pando_settings_choice_fn *choose, void *choose_arg, const char *who, const char *why,
	struct work **ret)
{
	if (!rc_path_ok(root) || number < 0)
		return PANDO_INVALID;
	struct work *w = work_new(c, root);
	if (w == NULL)
		return PANDO_NO_MEMORY;
	w->after[0] = number;
	w->newest = w->after[1] = LATEST;
	w->needs_now = true;
	w->ready = turn_back;
	w->choose = choose;
	w->arg = choose_arg;
	if (!set_notes(w, who, why)) {
		work_free(w);
		return PANDO_NO_MEMORY;
	}
	*ret = w;
	return PANDO_OK;
}

int pando_settings_rollback_some_async(struct pando *c, const char *root, int64_t number,
	pando_settings_choice_fn *choose, void *choose_arg, const char *who, const char *why,
	int timeout_ms, pando_settings_number_fn *done, void *arg)
{
	struct work *w;
	int rc = rollback_new(c, root, number, choose, choose_arg, who, why, &w);
	return rc != PANDO_OK ? rc : work_start_number(w, timeout_ms, done, arg);
}

int pando_settings_rollback_some(struct pando *c, const char *root, int64_t number,
	pando_settings_choice_fn *choose, void *choose_arg, const char *who, const char *why,
	int timeout_ms, int64_t *ret_number)
{
	struct work *w;
	int rc = rollback_new(c, root, number, choose, choose_arg, who, why, &w);
	return rc != PANDO_OK ? rc : work_run(w, timeout_ms, ret_number);
}

int pando_settings_rollback_async(struct pando *c, const char *root, int64_t number,
	const char *who, const char *why, int timeout_ms, pando_settings_number_fn *done, void *arg)
{
	return pando_settings_rollback_some_async(
		c, root, number, NULL, NULL, who, why, timeout_ms, done, arg);
}

int pando_settings_rollback(struct pando *c, const char *root, int64_t number, const char *who,
	const char *why, int timeout_ms, int64_t *ret_number)
{
	return pando_settings_rollback_some(
		c, root, number, NULL, NULL, who, why, timeout_ms, ret_number);
}

/* --- looking back ----------------------------------------------------------------------------- */

static int history_new(
	struct pando *c, const char *root, pando_settings_past_fn *fn, void *arg, struct work **ret)
{
	if (!rc_path_ok(root))
		return PANDO_INVALID;
	struct work *w = work_new(c, root);
	if (w == NULL)
		return PANDO_NO_MEMORY;
	w->newest = INT64_MAX;
	w->past = fn;
	w->arg = arg;
	*ret = w;
	return PANDO_OK;
}

int pando_settings_history_async(struct pando *c, const char *root, int timeout_ms,
	pando_settings_past_fn *fn, pando_result_fn *done, void *arg)
{
	struct work *w;
	int rc = history_new(c, root, fn, arg, &w);
	return rc != PANDO_OK ? rc : work_start(w, timeout_ms, done, arg);
}

int pando_settings_history(
	struct pando *c, const char *root, int timeout_ms, pando_settings_past_fn *fn, void *arg)
{
	struct work *w;
	int rc = history_new(c, root, fn, arg, &w);
	return rc != PANDO_OK ? rc : work_run(w, timeout_ms, NULL);
}

static void compare(const struct layer *from, struct layer *to, bool only_missing,
	pando_settings_difference_fn *fn, void *arg)
{
	for (; from != NULL; from = from->next) {
		struct layer *other = layer_find(to, from->name, strlen(from->name));
		for (size_t i = 0; i < from->pairs.count; i++) {
			const struct pair *p = &from->pairs.v[i];
			const char *value = other == NULL ? NULL : pairs_get(&other->pairs, p->key);
			bool same = value != NULL && strcmp(value, p->value) == 0;
			if (same || (only_missing && value != NULL))
				continue;
			fn(&(struct pando_settings_difference){ .layer = from->name,
				   .key = p->key,
				   .before = only_missing ? NULL : p->value,
				   .after = only_missing ? p->value : value },
				arg);
		}
	}
}

static int tell_differences(struct work *w)
{
	struct layer *after = w->needs_now ? w->now : w->then[1];
	RC_CALLBACK(w->op.client, compare(w->then[0], after, false, w->difference, w->arg));
	RC_CALLBACK(w->op.client, compare(after, w->then[0], true, w->difference, w->arg));
	return PANDO_OK;
}

static int diff_new(struct pando *c, const char *root, int64_t from, int64_t to,
	pando_settings_difference_fn *fn, void *arg, struct work **ret)
{
	if (!rc_path_ok(root) || from < 0 || to < NOW)
		return PANDO_INVALID;
	struct work *w = work_new(c, root);
	if (w == NULL)
		return PANDO_NO_MEMORY;
	w->newest = from > to ? from : to;
	w->after[0] = from;
	w->after[1] = to;
	w->needs_now = to == NOW;
	w->ready = tell_differences;
	w->difference = fn;
	w->arg = arg;
	*ret = w;
	return PANDO_OK;
}

int pando_settings_diff_async(struct pando *c, const char *root, int64_t from, int64_t to,
	int timeout_ms, pando_settings_difference_fn *fn, pando_result_fn *done, void *arg)
{
	struct work *w;
	int rc = diff_new(c, root, from, to, fn, arg, &w);
	return rc != PANDO_OK ? rc : work_start(w, timeout_ms, done, arg);
}

int pando_settings_diff(struct pando *c, const char *root, int64_t from, int64_t to, int timeout_ms,
	pando_settings_difference_fn *fn, void *arg)
{
	struct work *w;
	int rc = diff_new(c, root, from, to, fn, arg, &w);
	return rc != PANDO_OK ? rc : work_run(w, timeout_ms, NULL);
}
