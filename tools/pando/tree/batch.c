#include "tools/pando/tree/batch.h"

#include "common/text/key_spelling.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/guarded_delete.h"
#include "tools/pando/lib/tree/guarded_set.h"
#include "tools/pando/lib/tree/write_rules.h"

enum { READS_AHEAD = 256 }; /* each reply may hold a megabyte */

struct step *batch_add(struct batch *b, int line, const char *verb, const char *path)
{
	RT_MAKE_ROOM(b->steps, b->n, b->cap, 16);
	b->steps[b->n] = (struct step){ line, verb, rt_strdup(path), .version = PANDO_ANY_VERSION };
	return &b->steps[b->n++];
}

void step_keep_data(struct step *step, const void *data, size_t len)
{
	step->data = data != NULL ? rt_text_of(data, len) : NULL;
	step->node.data = step->data;
	step->node.data_len = len;
}

void batch_done(struct batch *b)
{
	for (struct step *step = b->steps; step < b->steps + b->n; step++) {
		condition_done(&step->condition);
		rt_free(step->path);
		rt_free(step->acl);
		rt_free(step->data);
		rt_free(step->key);
		rt_free(step->refusal);
	}
	rt_free(b->steps);
}

int step_refuse(struct app *a, const struct step *step)
{
	return app_fail(a, step->refusal_status, "line %d: %s; nothing was applied", step->line,
		step->refusal);
}

static bool is(const struct step *step, const char *verb) { return strcmp(step->verb, verb) == 0; }

/* ---- One attempt ---- */

struct attempt {
	struct app *app;
	struct batch *batch;
	const struct step *failed; /* in the last attempt, or NULL */
	struct pando_multi *multi;
	struct write_guard guard;
	struct ask **targets; /* by step: the read for a set, while it is on its way */
	size_t asked;         /* steps */
	bool has_synced;
};

/* A condition on a key shows that the author has thought of its state. */
static bool may_break_lock(const struct batch *b, const struct step *step)
{
	if (step->is_forced || !names_a_key(step->path))
		return !step->is_forced && step->is_recursive;
	for (size_t i = 0; i < b->conditions; i++)
		if (strcmp(b->steps[i].path, step->path) == 0)
			return false;
	return true;
}

/* Sets step->refusal if a lock is in the way. */
static int check_lock(
	struct attempt *t, struct step *step, enum write_kind write, struct subtree_check *ret)
{
	struct holder_check check = { 0 };
	int r = may_break_lock(t->batch, step)
			? write_examine_holders(t->app, step->path, write, &check)
			: OK;
	step->refusal = check.refusal;
	step->refusal_status = BAD_VERSION;
	*ret = check.subtree;
	return r;
}

static struct guarded_set set_of(const struct step *step)
{
	return (struct guarded_set){ step->path, rt_slice_of(step->data, step->node.data_len),
		step->version, step->is_plaintext };
}

/* Sends the reads that the sets from this step on need. */
static void read_ahead(struct attempt *t, size_t at)
{
	const struct batch *b = t->batch;
	for (; t->asked < b->n && t->asked < at + READS_AHEAD; t->asked++) {
		const struct guarded_set set = set_of(&b->steps[t->asked]);
		if (!is(&b->steps[t->asked], "set") || !guard_needs_read(&t->guard, &set))
			continue;
		if (!t->has_synced)
			ask_free(set_sync(t->app));
		t->has_synced = true;
		t->targets[t->asked] = set_read_target(t->app, set.path);
	}
}

static int add_set(struct attempt *t, struct step *step)
{
	size_t at = (size_t)(step - t->batch->steps);
	read_ahead(t, at);
	const struct guarded_set set = set_of(step);
	struct set_verdict verdict;
	struct subtree_check unused;
	int r = set_decide(t->app, t->targets[at], &t->guard, &set, &verdict);
	t->targets[at] = NULL;
	r = r ?: check_lock(t, step, WRITE_SET, &unused);
	if (r == OK && step->refusal == NULL && verdict.exposes_secret) {
		step->refusal = set_objection_text(step->path, &verdict);
		step->refusal_status = FAILED;
	}
	if (r != OK || step->refusal != NULL)
		return r;
	pando_multi_set(t->multi, step->path, set.data.p, set.data.len, verdict.version);
	set_add_guard(t->multi, step->path, &verdict);
	step->set = verdict;
	step->is_retried = verdict.is_retried;
	return OK;
}

static int add_delete(struct attempt *t, struct step *step)
{
	struct subtree_check subtree;
	int r = check_lock(
		t, step, step->is_recursive ? WRITE_DELETE_SUBTREE : WRITE_DELETE, &subtree);
	if (r != OK || step->refusal != NULL)
		return r;
	subtree.refused_zxid = step == t->failed ? step->searched_zxid : 0;
	step->searched_zxid = subtree.zxid;
	if (step->is_recursive)
		step->is_retried = subtree_add_delete(t->multi, step->path, step->limit,
			guard_delete(&t->guard, step->path, subtree));
	else
		pando_multi_delete(t->multi, step->path, step->version);
	guard_note_delete(&t->guard, step->path);
	return OK;
}

static void add_create(struct attempt *t, const struct step *step)
{
	const struct pando_node *node = &step->node;
	if (step->key != NULL)
		pando_multi_create_key(
			t->multi, step->key, node->data, node->data_len, node->acl, NULL);
	else if (step->has_parents)
		pando_multi_create_with_parents(t->multi, step->path, node, NULL);
	else
		pando_multi_create(t->multi, step->path, node);
	guard_note_create(&t->guard, step->key ?: step->path, node->flags & PANDO_CONTAINER);
}

static int add_step(struct attempt *t, struct step *step)
{
	struct pando_multi *m = t->multi;
	int r = OK;
	rt_free(step->refusal);
	step->refusal = NULL;
	step->set = (struct set_verdict){ 0 };
	step->is_retried = false;
	if (is(step, "if"))
		condition_add(&step->condition, m);
	else if (is(step, "create"))
		add_create(t, step);
	else if (is(step, "set"))
		r = add_set(t, step);
	else if (is(step, "delete"))
		r = add_delete(t, step);
	else if (is(step, "check") && step->is_absent)
		pando_multi_check_absent(m, step->path);
	else if (is(step, "check"))
		pando_multi_check(m, step->path, step->version);
	else if (is(step, "get"))
		pando_multi_get(m, step->path);
	else if (is(step, "ls"))
		pando_multi_children(m, step->path);
	else
		pando_multi_exists(m, step->path);
	if (step->refusal != NULL && t->batch->conditions == 0)
		return step_refuse(t->app, step);
	if (step->refusal != NULL)
		pando_multi_check(m, step->path, GUARD_NO_VERSION);
	return r;
}

static int run_once(struct app *a, struct batch *b, const struct step *failed, struct ask **ret)
{
	struct attempt t = { a, b, failed, pando_multi_new(a->main.client), guard_begin(a),
		.targets = rt_calloc(b->n, sizeof(struct ask *)) };
	int r = OK;
	for (size_t i = 0; r == OK && i < b->n; i++) {
		if (i == b->else_at && i > 0) {
			pando_multi_else(t.multi);
			guard_done(&t.guard);
		}
		r = add_step(&t, &b->steps[i]);
	}
	if (r == OK) {
		struct ask *k = *ret = ask_new_quiet();
		r = ask_wait(
			a, k, pando_multi_run_async(a->main.client, t.multi, 0, ask_done, k), NULL);
		r = k->result != PANDO_OK ? OK : r;
	}
	for (size_t i = 0; i < t.asked; i++)
		ask_free(t.targets[i]);
	rt_free(t.targets);
	guard_done(&t.guard);
	pando_multi_free(t.multi);
	return r;
}

/* ---- All attempts ---- */

const struct step *batch_branch(const struct batch *b, const struct pando_reply *reply)
{
	return b->steps + (reply->number == 0 ? b->conditions : b->else_at);
}

const struct step *batch_failed_step(
	const struct batch *b, const struct pando_reply *reply, int *ret_result)
{
	for (size_t i = 0; i < reply->parts_count; i++) {
		*ret_result = reply->parts[i].result;
		if (*ret_result != PANDO_OK && *ret_result != PANDO_RUNTIME_INCONSISTENCY)
			return &batch_branch(b, reply)[i];
	}
	return NULL;
}

static bool has_lost_race(const struct step *step, int result)
{
	if (!step->is_recursive)
		return step->is_retried && result == PANDO_BAD_VERSION;
	return result == PANDO_NEW_OWNER || (step->is_retried && result == PANDO_NOT_EMPTY);
}

int batch_run(struct app *a, struct batch *b, struct ask **ret)
{
	const struct step *failed = NULL;
	for (int64_t deadline_ms = 0;;) {
		ask_free(*ret);
		*ret = NULL;
		int result, r = run_once(a, b, failed, ret);
		failed = r == OK && (*ret)->result != PANDO_OK
				 ? batch_failed_step(b, (*ret)->reply, &result)
				 : NULL;
		struct step *step = failed != NULL ? &b->steps[failed - b->steps] : NULL;
		if (step != NULL && result == PANDO_IS_SECRET) {
			step->refusal = exposure_text(step->path, "");
			step->refusal_status = FAILED;
		}
		if (step == NULL || !has_lost_race(step, result))
			return r;
		if (!guard_may_retry(a, &deadline_ms))
			return guard_fail_contended(
				a, step->path, step->is_recursive ? "--force" : "--plaintext");
	}
}
