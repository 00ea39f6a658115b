/* Pruning a configuration's history.
 *
 * Later states build on the layers of old records (settings_record.h), so those cannot just be deleted. The oldest
 * change that stays, the cutoff, first receives every layer that it lacks. If that is more than a node holds, or
 * their readers differ from the cutoff's, the records that have those layers stay instead, as base records.
 *
 * The older records then go newest first. So at every step each remaining change has its true state, for readers and
 * released libraries too, and pruning can stop anywhere. Each write checks the version that was read, which makes
 * concurrent pruning safe: the loser starts again.
 *
 * A long history is pruned in rounds, each with its own cutoff, so that a call that times out has not been in vain. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/policy/acl_list.h"
#include "common/settings/settings_acl.h"
#include "common/settings/settings_record.h"
#include "recipes/rc_int.h"
#include "recipes/settings/settings_prune.h"

/* Every client can read a record of this size with the default jute.maxbuffer. */
#define CUTOFF_BYTES_MAX ((size_t)900 * 1024)
#define DELETES_MAX 200 /* in one multi */
#define ROUND_CHANGES 1000

struct prune {
	struct rc_op op;
	char *root;
	int64_t keep, max_age_ms, now_ms;
	unsigned flags;
	bool stored_limits;
	bool use_bases; /* the server takes no cutoff as large as CUTOFF_BYTES_MAX */
	enum { READ_LIMITS, WRITE_LIMITS, LIST, READ_TIME, READ, READ_ACL, WRITE } phase;

	int64_t *changes;  /* their numbers, oldest first */
	int32_t *versions; /* of the records that were read */
	bool *bases;       /* likewise, whether they are base records */
	size_t count;
	size_t read;          /* how many were read; the last of them is the cutoff so far */
	char *cutoff_text;    /* the cutoff's record */
	struct layer *layers; /* the state at the cutoff */
	/* The next layer whose record's ACL is compared; NULL for the cutoff's own record. */
	struct layer *checked;
	struct common_acl cutoff_acl;
	bool readers_differ;
	bool fold;     /* the next multi writes cutoff_text */
	bool complete; /* the cutoff lacks no layer, so that multi only checks it */
	bool another_round;
	size_t left; /* older records that are still to be deleted or made base records */
	size_t sent; /* those of them in the multi in flight */

	int64_t pruned;
	pando_settings_number_fn *done;
	void *arg;
};

static void prune_reset(struct prune *p)
{
	rc_forget(&p->op.calls);
	free(p->changes);
	free(p->versions);
	free(p->bases);
	free(p->cutoff_text);
	layers_free(p->layers);
	p->changes = NULL;
	p->versions = NULL;
	p->bases = NULL;
	p->cutoff_text = NULL;
	p->layers = p->checked = NULL;
	common_acl_done(&p->cutoff_acl);
	p->readers_differ = false;
	p->count = p->read = 0;
	p->fold = p->another_round = false;
	p->phase = LIST;
}

static void prune_clean(struct rc_op *op)
{
	struct prune *p = (struct prune *)op;
	prune_reset(p);
	free(p->root);
}

/* --- the plan --------------------------------------------------------------------------------- */

/* Each step below returns PANDO_OK for the next request, FINISHED, or an error. */
enum { FINISHED = 1 << 20 };

static int64_t limit_of(const struct pairs *limits, const char *key)
{
	const char *text = pairs_get(limits, key);
	if (text == NULL)
		return 0;
	char *end;
	errno = 0;
	long long value = strtoll(text, &end, 10);
	/* A mistyped limit deletes nothing. */
	return errno == 0 && *end == 0 && value > 0 ? value : 0;
}

static int limits_read(struct prune *p, const struct pando_reply *reply)
{
	struct pairs limits = { 0 };
	bool good = reply->data == NULL || pairs_read(&limits, reply->data, reply->data_len);
	p->keep = limit_of(&limits, "keep");
	p->max_age_ms = limit_of(&limits, "max-age-ms");
	pairs_done(&limits);
	p->phase = LIST;
	return good ? PANDO_OK : PANDO_NO_MEMORY;
}

static bool over_count(const struct prune *p, size_t index)
{
	return p->keep > 0 && p->count - index > (uint64_t)p->keep;
}

static int records_listed(struct prune *p, const struct pando_reply *reply)
{
	p->changes = record_numbers(reply->names, reply->names_count, INT64_MAX, &p->count);
	p->versions = calloc(p->count + 1, sizeof *p->versions);
	p->bases = calloc(p->count + 1, sizeof *p->bases);
	if (p->changes == NULL || p->versions == NULL || p->bases == NULL)
		return PANDO_NO_MEMORY;
	p->phase = p->stored_limits && p->max_age_ms > 0 ? READ_TIME : READ;
	return p->count < 2 || (p->max_age_ms == 0 && !over_count(p, 0)) ? FINISHED : PANDO_OK;
}

/* Appends to the cutoff's text the layers that it takes from older records. False without memory. */
static bool fold_layers(struct prune *p)
{
	char *text = NULL;
	size_t len;
	FILE *out = open_memstream(&text, &len);
	if (out == NULL)
		return false;
	size_t own = strlen(p->cutoff_text);
	fprintf(out, "%s%s", p->cutoff_text,
		own > 0 && p->cutoff_text[own - 1] != '\n' ? "\n" : "");
	p->complete = true;
	for (struct layer *l = p->layers; l != NULL; l = l->next) {
		l->touched = l->change != p->changes[p->read - 1];
		p->complete = p->complete && !l->touched;
	}
	bool good = record_put_layers(p->layers, out);
	good = fclose(out) == 0 && good;
	p->fold = good && !p->use_bases && !p->readers_differ && len <= CUTOFF_BYTES_MAX;
	if (p->fold) {
		free(p->cutoff_text);
		p->cutoff_text = text;
		for (struct layer *l = p->layers; l != NULL; l = l->next)
			l->change = p->changes[p->read - 1];
	} else {
		free(text);
	}
	return good;
}

static int64_t changes_among(const struct prune *p, size_t from, size_t to)
{
	int64_t count = 0;
	for (size_t i = from; i < to; i++)
		count += !p->bases[i];
	return count;
}

static int cutoff_found(struct prune *p)
{
	rc_forget(&p->op.calls);
	p->left = p->read - 1;
	int64_t prunable = changes_among(p, 0, p->left);
	if (p->flags & PANDO_PRUNE_DRY_RUN) {
		p->pruned = prunable;
		return FINISHED;
	}
	if (prunable == 0)
		return FINISHED;
	p->phase = READ_ACL;
	return PANDO_OK;
}

/* Whether an ACL may have other readers than the cutoff's. A withheld hash could be anybody's. */
static bool has_other_readers(const struct prune *p, const struct pando_acl *acl)
{
	const struct pando_acl *own = p->cutoff_acl.entries;
	if (own == NULL)
		return !(acl_perms_of(acl, NULL) & PANDO_READ);
	return acl_is_masked(own) || !acl_readers_within(own, acl) || !acl_readers_within(acl, own);
}

/* The layer after `l`, or with NULL the first, that the cutoff takes from an older record. NULL at the end. */
static struct layer *next_to_check(const struct prune *p, struct layer *l)
{
	l = l != NULL ? l->next : p->layers;
	while (l != NULL && l->change == p->changes[p->read - 1])
		l = l->next;
	return l;
}

static int acl_read(struct prune *p, const struct pando_reply *reply)
{
	if (p->checked != NULL)
		p->readers_differ |= has_other_readers(p, reply->acl);
	else if (!common_acl_add(&p->cutoff_acl, reply->acl))
		return PANDO_NO_MEMORY;
	p->checked = next_to_check(p, p->checked);
	if (p->checked != NULL)
		return PANDO_OK;
	p->phase = WRITE;
	return fold_layers(p) ? PANDO_OK : PANDO_NO_MEMORY;
}

static int record_read(struct prune *p, const struct pando_reply *reply)
{
	if (reply->data == NULL)
		return PANDO_BAD_ANSWER;
	/* A change's age counts from the next one, so that every state of the last max_age_ms stays. */
	bool aged = p->max_age_ms > 0 && reply->stat->ctime < p->now_ms - p->max_age_ms;
	if (p->read > 0 && !aged && !over_count(p, p->read - 1) && !p->bases[p->read - 1])
		return cutoff_found(p);
	free(p->cutoff_text);
	p->cutoff_text = strdup(reply->data);
	if (p->cutoff_text == NULL || !take_layers(reply->data, p->changes[p->read], &p->layers))
		return PANDO_NO_MEMORY;
	p->versions[p->read] = reply->stat->version;
	p->bases[p->read] = record_is_base(reply->data);
	p->another_round = !(p->flags & PANDO_PRUNE_DRY_RUN) && !p->bases[p->read] &&
			   changes_among(p, 0, p->read) >= ROUND_CHANGES;
	return ++p->read == p->count || p->another_round ? cutoff_found(p) : PANDO_OK;
}

static int records_written(struct prune *p)
{
	p->pruned += changes_among(p, p->left - p->sent, p->left);
	p->left -= p->sent;
	p->fold = false;
	if (p->left > 0)
		return PANDO_OK;
	if (!p->another_round)
		return FINISHED;
	prune_reset(p);
	return PANDO_OK;
}

/* --- requests --------------------------------------------------------------------------------- */

static void prune_ask(struct prune *p);

static int step_after(struct prune *p, const struct pando_reply *reply)
{
	int rc = reply->result;
	bool on_records = p->phase >= READ_TIME;
	if (p->phase == WRITE && rc == PANDO_TOO_LARGE && p->fold) {
		p->use_bases = true;
		prune_reset(p);
		return PANDO_OK;
	}
	if (on_records && (rc == PANDO_NO_NODE || rc == PANDO_BAD_VERSION)) {
		prune_reset(p);
		return PANDO_OK;
	}
	if (rc != PANDO_OK)
		return rc == PANDO_NO_NODE && p->phase != WRITE_LIMITS ? FINISHED : rc;
	switch (p->phase) {
	case READ_LIMITS:
		return limits_read(p, reply);
	case WRITE_LIMITS:
		p->phase = LIST;
		return PANDO_OK;
	case LIST:
		return records_listed(p, reply);
	case READ_TIME:
		/* Use the server's time of the latest change: a writer's wrong clock must not wipe the history. */
		p->now_ms = reply->stat->ctime;
		p->phase = READ;
		return PANDO_OK;
	case READ:
		return record_read(p, reply);
	case READ_ACL:
		return acl_read(p, reply);
	case WRITE:
		break;
	}
	return records_written(p);
}

static void prune_answered(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct prune *p = (struct prune *)rc_op_answered(arg, reply);
	if (p == NULL)
		return;
	int rc = step_after(p, reply);
	if (rc == PANDO_OK)
		prune_ask(p);
	else
		rc_op_finish(&p->op, rc == FINISHED ? PANDO_OK : rc);
}

/* Adds a write of the record at that index, or with text NULL its deletion. False without memory. */
static bool add_record(const struct prune *p, struct pando_multi *m, size_t index, const char *text)
{
	char *path = record_path(p->root, p->changes[index]);
	if (path == NULL)
		return false;
	if (text != NULL)
		pando_multi_set(m, path, text, strlen(text), p->versions[index]);
	else
		pando_multi_delete(m, path, p->versions[index]);
	free(path);
	return true;
}

/* A server that is full refuses a write, but not a check. False without memory. */
static bool add_cutoff(const struct prune *p, struct pando_multi *m)
{
	if (!p->complete)
		return add_record(p, m, p->read - 1, p->cutoff_text);
	char *path = record_path(p->root, p->changes[p->read - 1]);
	if (path == NULL)
		return false;
	pando_multi_check(m, path, p->versions[p->read - 1]);
	free(path);
	return true;
}

/* Touches the layers that the cutoff still takes from that change, and says whether there are any. */
static bool touch_layers_of(struct layer *layers, int64_t change)
{
	bool any = false;
	for (struct layer *l = layers; l != NULL; l = l->next) {
		l->touched = l->change == change;
		any = any || l->touched;
	}
	return any;
}

/* A multi has one large write at most. That comes last, when the deletes have made space under a quota. */
static int write_records(struct prune *p)
{
	struct pando_multi *m = pando_multi_new(p->op.client);
	bool good = m != NULL, full = false;
	for (p->sent = 0; good && !full && p->sent < p->left && p->sent < DELETES_MAX; p->sent++) {
		size_t index = p->left - p->sent - 1, len;
		full = touch_layers_of(p->layers, p->changes[index]);
		char *base = full ? record_write_base(p->layers, &len) : NULL;
		good = (!full || base != NULL) && add_record(p, m, index, base);
		free(base);
	}
	good = good && (!p->fold || add_cutoff(p, m));
	int rc =
		good ? pando_multi_run_async(p->op.client, m, rc_op_left(&p->op), prune_answered, p)
		     : PANDO_NO_MEMORY;
	pando_multi_free(m);
	return rc;
}

static int write_limits(struct prune *p, const char *path)
{
	char text[80];
	int len = snprintf(text, sizeof text, "keep=%lld\nmax-age-ms=%lld\n", (long long)p->keep,
		(long long)p->max_age_ms);
	return pando_set_async(
		p->op.client, path, text, (size_t)len, -1, rc_op_left(&p->op), prune_answered, p);
}

static int send_request(struct prune *p, const char *path)
{
	struct pando *c = p->op.client;
	int left_ms = rc_op_left(&p->op);
	switch (p->phase) {
	case WRITE_LIMITS:
		return write_limits(p, path);
	case LIST:
		return pando_children_async(c, path, NULL, left_ms, prune_answered, p);
	case READ_TIME:
		return pando_exists_async(c, path, NULL, left_ms, prune_answered, p);
	case READ_LIMITS:
	case READ:
		return pando_get_async(c, path, NULL, left_ms, prune_answered, p);
	case READ_ACL:
		return pando_get_acl_async(c, path, left_ms, prune_answered, p);
	case WRITE:
		break;
	}
	return write_records(p);
}

/* False if the pruning has ended. */
static bool ask_record(struct prune *p, int64_t change)
{
	char *path = record_path(p->root, change);
	int rc = path == NULL ? PANDO_NO_MEMORY : send_request(p, path);
	free(path);
	return rc_op_sent(&p->op, rc);
}

/* The cutoff is not known in advance, and after most changes it is the second record. So this reads ahead only about
 * as far as it has come. */
static void ask_records(struct prune *p)
{
	size_t window = p->read < 3 ? 1 : p->read < RC_WINDOW ? p->read : RC_WINDOW;
	for (size_t i = rc_op_in_flight(&p->op); i < window && p->read + i < p->count; i++)
		if (!ask_record(p, p->changes[p->read + i]))
			return;
}

static void ask_acls(struct prune *p)
{
	struct layer *l = p->checked;
	size_t asked = rc_op_in_flight(&p->op);
	for (size_t i = 0; i < RC_WINDOW && (i == 0 || l != NULL); i++, l = next_to_check(p, l))
		if (i >= asked && !ask_record(p, l != NULL ? l->change : p->changes[p->read - 1]))
			return;
}

static void prune_ask(struct prune *p)
{
	struct rc_op *op = &p->op;
	if (p->phase == READ || p->phase == READ_ACL) {
		(p->phase == READ ? ask_records : ask_acls)(p);
		return;
	}
	if (p->phase == LIST && p->keep == 0 && p->max_age_ms == 0) {
		rc_op_finish(op, PANDO_OK);
		return;
	}
	char *path = p->phase == READ_TIME ? record_path(p->root, p->changes[p->count - 1])
					   : rc_join(p->root, "history");
	int rc = path == NULL ? PANDO_NO_MEMORY : send_request(p, path);
	free(path);
	if (rc == PANDO_TOO_LARGE && p->fold && !p->use_bases) { /* refused before it was sent */
		p->use_bases = true;
		prune_reset(p);
		prune_ask(p);
		return;
	}
	rc_op_sent(op, rc);
}

static void prune_look(struct rc_op *op)
{
	rc_forget(&op->calls);
	prune_ask((struct prune *)op);
}

/* --- starting --------------------------------------------------------------------------------- */

static void prune_finished(struct pando *c, int result, void *arg)
{
	const struct prune *p = arg;
	p->done(c, result, p->pruned, p->arg);
}

/* `how` has the limits, the first phase and the callback. */
static int prune_start(struct pando *c, const char *root, struct prune how, int timeout_ms)
{
	struct prune *p = malloc(sizeof *p);
	if (p == NULL || (how.root = strdup(root)) == NULL) {
		free(p);
		return PANDO_NO_MEMORY;
	}
	*p = how;
	p->op = (struct rc_op){ .client = c,
		.look = prune_look,
		.clean = prune_clean,
		.internal = how.stored_limits,
		.done = prune_finished,
		.arg = p };
	return rc_op_start_writing(&p->op, timeout_ms);
}

int settings_prune_by_stored_limits(struct pando *c, const char *root, int timeout_ms,
	pando_settings_number_fn *done, void *arg)
{
	return prune_start(c, root,
		(struct prune){
			.stored_limits = true, .phase = READ_LIMITS, .done = done, .arg = arg },
		timeout_ms);
}

int pando_settings_prune_async(struct pando *c, const char *root, int64_t keep, int64_t max_age_ms,
	unsigned flags, int timeout_ms, pando_settings_number_fn *done, void *arg)
{
	if (!rc_path_ok(root) || keep < 0 || max_age_ms < 0 ||
		(flags & ~(unsigned)(PANDO_PRUNE_DRY_RUN | PANDO_PRUNE_ALWAYS)) != 0)
		return PANDO_INVALID;
	struct timespec now;
	clock_gettime(CLOCK_REALTIME, &now);
	return prune_start(c, root,
		(struct prune){ .keep = keep,
			.max_age_ms = max_age_ms,
			.now_ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000,
			.flags = flags,
			.phase = flags == PANDO_PRUNE_ALWAYS ? WRITE_LIMITS : LIST,
			.done = done,
			.arg = arg },
		timeout_ms);
}

struct prune_call {
	const char *root;
	int64_t keep, max_age_ms;
	unsigned flags;
	int timeout_ms;
};

static int start_call(struct pando *c, void *what, rc_number_fn *done, void *arg)
{
	const struct prune_call *q = what;
	return pando_settings_prune_async(
		c, q->root, q->keep, q->max_age_ms, q->flags, q->timeout_ms, done, arg);
}

int pando_settings_prune(struct pando *c, const char *root, int64_t keep, int64_t max_age_ms,
	unsigned flags, int timeout_ms, int64_t *ret_count)
{
	struct prune_call q = { root, keep, max_age_ms, flags, timeout_ms };
	return rc_wait_number(c, start_call, &q, ret_count);
}
