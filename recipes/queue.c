/* A queue, as kazoo's LockingQueue has it:
 *
 *     PATH/entries/entry-PPP-NNNNNNNNNN   an item, by priority and number
 *     PATH/taken/entry-PPP-NNNNNNNNNN     ephemeral: somebody works on it
 *     PATH/takers/UUID                    ephemeral, made together with that one: who it is. Ours alone
 *     PATH/takers/_c_UUID-lock-NNNNNNNNNN          ours alone, ephemeral: a consumer that waits for its turn (Q4)
 *     PATH/later/MMMMMMMMMMMMMMMM-PPP-NNNNNNNNNN   ours alone: an item until that time, in milliseconds since 1970
 *
 * Taking: the first entry that is not taken gets its ephemeral node; who makes that has it. Done:
 * all three go at once, or none: a consumer whose session has ended has no node in takers any more,
 * and cannot end what is another's now.
 *
 * Q1  whoever takes looks again when an entry came, or one that was taken was given back: both
 *     directories are watched
 * Q2  a later item moves in one step, which only one of those who try can do
 * Q3  one that is due is moved before any is taken, so that a queue which is never empty does not keep it
 *     for ever; but one for each taking, or the first would do nothing else
 * Q4  a consumer that has twice been woken in vain or beaten to an entry joins a line, of which only the first
 *     looks at once. So an item does not cost a look of all who wait, and a lone consumer pays nothing for that
 * Q5  the line is only advice. The first may have crashed or be paused, so the others look after a change too, but
 *     later the further back they are, and before their timeout. Their watches fire once for each such look
 * Q6  the line is in a directory that every queue has, and where every consumer may create nodes. It is never
 *     created for the line's sake, and nobody joins while the queue is being deleted
 * Q7  directories that were refused or deleted are created by the next put, and by the take after one that failed
 *     for lack of them. A call that misses one reports why it was refused. That answer comes first, since it was asked
 *     for first. A server checks the ACL before it looks for the node, so the refusal alone means nothing
 * Q8  other kinds of queue take every child of PATH for an item, so the directories are created only after a look at
 *     it. But an asynchronous put must keep its place among the client's requests, and so cannot wait for that look */
#include "recipes/queue_int.h"

#include <pando/queue.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "recipes/queue_scan.h"

#define PRIORITY_MAX 999
#define SETBACKS_MAX 2         /* Q4 */
#define DELAY_MS_PER_PLACE 100 /* Q5: for each consumer that is ahead in the line */
#define DELAY_MS_MAX 10000
#define NEVER INT64_MAX

static void queue_destroy(struct rc_refs *refs)
{
	struct pando_queue *q = (struct pando_queue *)refs;
	free(q->path);
	free(q->entries);
	free(q->taken);
	free(q->takers);
	free(q->later);
	free(q->id);
	pando_unref(q->client);
	free(q);
}

/* Q7 */
static int missing_result(const struct pando_queue *q) { return q->dirs_result ?: PANDO_NO_NODE; }

struct pando_queue *pando_queue_new(struct pando *c, const char *path)
{
	char self[96];
	if (!rc_new_arguments_ok(c, path))
		return NULL;
	struct pando_queue *q = calloc(1, sizeof *q);
	if (q == NULL)
		return rc_new_failed(c);
	rc_identity(self, sizeof self);
	*q = (struct pando_queue){ .client = pando_ref(c),
		.path = strdup(path),
		.entries = rc_join(path, "entries"),
		.taken = rc_join(path, "taken"),
		.takers = rc_join(path, "takers"),
		.later = rc_join(path, "later"),
		.id = strdup(self),
		.refs = { 1, queue_destroy } };
	bool good = q->path != NULL && q->entries != NULL && q->taken != NULL && q->takers != NULL &&
		    q->later != NULL && q->id != NULL;
	if (good)
		queue_create_if_new(q);
	int rc = good ? queue_prepare_dirs(q) : PANDO_NO_MEMORY;
	if (rc == PANDO_OK)
		return q;
	rc_unref(&q->refs);
	return rc_new_error(rc, rc == PANDO_WRONG_TIME ? "the client has not been started" : NULL);
}

/* --- putting ---------------------------------------------------------------------------------- */

/* Where an item begins its life; for free. PANDO_INVALID, PANDO_NO_MEMORY. */
static int put_path(const struct pando_queue *q, int priority, int64_t delay_ms, char **ret_path)
{
	if (priority < 0 || priority > PRIORITY_MAX || delay_ms < 0)
		return PANDO_INVALID;
	char name[64];
	if (delay_ms == 0)
		snprintf(name, sizeof name, "entry-%03d-", priority);
	else
		snprintf(name, sizeof name, "%016lld-%03d-", (long long)(rc_wall_ms() + delay_ms),
			priority);
	*ret_path = rc_join(delay_ms == 0 ? q->entries : q->later, name);
	return *ret_path == NULL ? PANDO_NO_MEMORY : PANDO_OK;
}

/* A sequential name is taken only if its number was given out before. */
static int put_result(const struct pando_queue *q, int result)
{
	return result == PANDO_NODE_EXISTS ? PANDO_SEQUENCE_EXHAUSTED
	       : result == PANDO_NO_NODE   ? missing_result(q)
					   : result;
}

struct putting {
	struct pando_queue *queue;
	pando_done_fn *done;
	void *arg;
};

static void put_answered(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct putting *p = arg;
	const struct pando_reply refusal = { .result = put_result(p->queue, reply->result),
		.zxid = reply->zxid };
	if (reply->result == PANDO_NO_NODE)
		queue_prepare_dirs(p->queue); /* Q7. Sent again, the item might follow later ones. */
	if (p->done != NULL)
		p->done(c, refusal.result == reply->result ? reply : &refusal, p->arg);
	rc_unref(&p->queue->refs);
	free(p);
}

int pando_queue_put_async(struct pando_queue *q, const void *data, size_t data_len, int priority,
	int64_t delay_ms, pando_done_fn *done, void *arg)
{
	if (q == NULL)
		return PANDO_INVALID;
	const struct pando_node node = {
		.data = data, .data_len = data_len, .flags = PANDO_SEQUENTIAL
	};
	struct putting *p = malloc(sizeof *p);
	if (p == NULL)
		return PANDO_NO_MEMORY;
	*p = (struct putting){ q, done, arg };
	rc_ref(&q->refs);
	char *path;
	int rc = put_path(q, priority, delay_ms, &path);
	if (rc == PANDO_OK) {
		queue_create_dirs_unseen(q);
		rc = pando_create_async(q->client, path, &node, 0, put_answered, p);
		free(path);
	}
	if (rc != PANDO_OK) {
		rc_unref(&q->refs);
		free(p);
	}
	return rc;
}

int pando_queue_put(struct pando_queue *q, const void *data, size_t data_len, int priority,
	int64_t delay_ms, int timeout_ms)
{
	if (q == NULL || timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	const struct pando_node node = {
		.data = data, .data_len = data_len, .flags = PANDO_SEQUENTIAL
	};
	RC_HOLD(&q->refs);
	struct pando *c = q->client;
	int64_t until_ms = rc_deadline(c, timeout_ms);
	char *path;
	int rc = put_path(q, priority, delay_ms, &path);
	if (rc != PANDO_OK)
		return rc;
	rc = pando_create(c, path, &node, rc_time_left(c, until_ms), NULL);
	/* Q7. Replies come in order, so the look has been acted on when the second attempt fails. */
	for (int i = 0; i < 2 && rc == PANDO_NO_NODE && (i > 0 || queue_prepare_dirs(q) == PANDO_OK); i++)
		rc = pando_create(c, path, &node, rc_time_left(c, until_ms), NULL);
	free(path);
	return put_result(q, rc);
}

/* --- items ------------------------------------------------------------------------------------ */

struct item {
	struct pando_item face;
	struct pando_queue *queue;
	char *name;
	char *node;  /* in entries */
	char *taken; /* in taken */
	char *taker; /* in takers */
	char *data;
	int64_t session;     /* that took it */
	int64_t zxid;        /* at which it was read */
	pando_done_fn *done; /* of pando_item_done_async */
	void *arg;
};

static void item_free(void *arg)
{
	struct item *i = arg;
	rc_unref(&i->queue->refs);
	free(i->name);
	free(i->node);
	free(i->taken);
	free(i->taker);
	free(i->data);
	free(i);
}

void pando_item_free(struct pando_item *item)
{
	if (item != NULL)
		item_free(item);
}

/* At home. NULL: no memory. */
static struct item *item_new(struct pando_queue *q, const char *name, const char *uuid)
{
	struct item *i = calloc(1, sizeof *i);
	if (i == NULL)
		return NULL;
	rc_ref(&q->refs);
	i->queue = q;
	i->name = strdup(name);
	i->node = rc_join(q->entries, name);
	i->taken = rc_join(q->taken, name);
	i->taker = rc_join(q->takers, uuid);
	i->face.node = i->node;
	sscanf(name, "entry-%d-", &i->face.priority);
	if (i->name != NULL && i->node != NULL && i->taken != NULL && i->taker != NULL)
		return i;
	item_free(i);
	return NULL;
}

int pando_item_done_in(struct pando_multi *m, const struct pando_item *item)
{
	if (item == NULL)
		return pando_multi_delete(m, NULL, PANDO_ANY_VERSION);
	const struct item *i = (const struct item *)item;
	int rc = pando_multi_delete(m, i->taker, PANDO_ANY_VERSION);
	if (rc == PANDO_OK)
		rc = pando_multi_delete(m, i->taken, PANDO_ANY_VERSION);
	return rc != PANDO_OK ? rc : pando_multi_delete(m, i->node, PANDO_ANY_VERSION);
}

/* The node in taken need not be ours any more: the session may have ended, or the queue
 * have been deleted and restored, and another consumer have the item now. */
static void give_back(struct item *i)
{
	struct pando *c = i->queue->client;
	PANDO_GUARD(c);
	if (pando_session_id(c) != i->session)
		return;
	rc_sweep(c, (struct rc_sweep){ .path = i->taken, .proof = i->taker, .zxid = i->zxid });
}

static void item_ended(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct item *i = arg;
	if (reply->result != PANDO_OK)
		give_back(i); /* else nobody would have it, for as long as this session lives */
	if (i->done != NULL)
		i->done(c, reply, i->arg);
	item_free(i);
}

static void item_back(void *arg)
{
	give_back(arg);
	item_free(arg);
}

void pando_item_back(struct pando_item *item)
{
	if (item != NULL)
		item_back(item);
}

static int item_end(struct item *i, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct pando *c = i->queue->client;
	struct pando_multi *m = pando_multi_new(c);
	if (m != NULL)
		pando_item_done_in(m, &i->face);
	i->done = done;
	i->arg = arg;
	int rc = pando_multi_run_async(c, m, timeout_ms, item_ended, i);
	pando_multi_free(m);
	if (rc != PANDO_OK)
		pando_item_back(&i->face);
	return rc;
}

int pando_item_done_async(struct pando_item *item, pando_done_fn *done, void *arg)
{
	if (item == NULL)
		return PANDO_INVALID;
	return item_end((struct item *)item, 0, done, arg);
}

struct ending {
	struct item *item;
	int timeout_ms;
	pando_result_fn *told;
	void *told_arg;
};

static void tell_end(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct ending *e = arg;
	e->told(c, reply->result, e->told_arg);
}

static int start_end(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	(void)c;
	struct ending *e = what;
	e->told = done;
	e->told_arg = arg;
	return item_end(e->item, e->timeout_ms != 0 ? e->timeout_ms : PANDO_FOREVER, tell_end, e);
}

int pando_item_done(struct pando_item *item, int timeout_ms)
{
	if (item == NULL)
		return PANDO_INVALID;
	struct ending e = { .item = (struct item *)item, .timeout_ms = timeout_ms };
	int rc = rc_wait(e.item->queue->client, start_end, &e);
	if (e.told == NULL) /* it has not been started */
		pando_item_back(item);
	return rc;
}

/* --- taking ----------------------------------------------------------------------------------- */

struct taking {
	struct rc_op op;
	struct pando_queue *queue;
	struct pando_watch *given_back; /* on taken */
	struct pando_watch *put_later;
	struct pando_timer *due; /* the next later item; in the line, the next look */
	struct pando_listener *session;
	struct queue_scan scan;
	bool awaits_dirs; /* Q8 */
	bool looking;
	bool woken;     /* a watch has caused the look */
	bool stale;     /* a watch has fired during the look */
	size_t free_at; /* the next of the scan's entries to try */
	unsigned setbacks;
	struct rc_claim place; /* in the line; zeros until it is needed */
	bool in_line;
	bool no_line;           /* it could not be joined */
	bool dir_missing;       /* at the last look */
	int64_t delay_ms;       /* Q5: at that place */
	int64_t look_at_ms;     /* when `due` fires for the delayed look; or NEVER */
	int64_t deadline_ms;    /* of the taking; or NEVER */
	struct item *item;
	char *moving; /* the first later item; NULL: there is none */
	bool moved;   /* one, by this taking */
	pando_item_fn *done;
	void *arg;
};

/* --- the line of consumers -------------------------------------------------------------------- */

static bool waits_in_line(const struct taking *t)
{
	return t->in_line && t->place.phase != RC_HELD;
}

static void leave_line(struct taking *t)
{
	if (!t->in_line)
		return;
	rc_claim_drop(&t->place);
	t->in_line = false;
	t->setbacks = 0;
}

/* Q5. An item may be free in after_ms: sets the timer for a look, unless it is set for an earlier one. */
static void look_later(struct taking *t, int64_t after_ms)
{
	int64_t now_ms = pando_now(t->op.client);
	int64_t free_ms = now_ms + (after_ms < INT32_MAX ? after_ms : INT32_MAX);
	int64_t half_left_ms = t->deadline_ms > free_ms ? (t->deadline_ms - free_ms) / 2 : 0;
	int64_t at_ms = free_ms + (t->delay_ms < half_left_ms ? t->delay_ms : half_left_ms);
	if (at_ms >= t->look_at_ms)
		return;
	t->look_at_ms = at_ms;
	pando_timer_start(t->due, at_ms - now_ms);
}

static void place_moved(struct rc_claim *place)
{
	struct taking *t = place->owner;
	int64_t delay_ms = (int64_t)place->before_count * DELAY_MS_PER_PLACE;
	t->delay_ms = delay_ms < DELAY_MS_MAX ? delay_ms : DELAY_MS_MAX;
	if (t->look_at_ms != NEVER)
		look_later(t, 0);
}

static void line_news(struct rc_claim *place, enum rc_news news, int result)
{
	struct taking *t = place->owner;
	if (news == RC_LOST || news == RC_FAILED) {
		t->no_line = news == RC_FAILED;
		t->queue->no_line = t->no_line && result == PANDO_NO_AUTH;
		leave_line(t);
	}
	if (news != RC_ASKED)
		t->op.look(&t->op);
}

/* Q4. Counts a setback. True: the taking has joined the line, and goes on from line_news. */
static bool set_back(struct taking *t)
{
	if (++t->setbacks < SETBACKS_MAX || t->in_line || t->no_line || t->dir_missing ||
		!(pando_features(t->op.client) & PANDO_PAGES))
		return false;
	if (t->place.dir == NULL &&
		!rc_claim_init(&t->place, &t->op.refs, t->op.client, t->queue->takers))
		return false;
	t->in_line = true;
	t->place.news = line_news;
	t->place.infix = "lock-";
	t->place.id = t->queue->id;
	t->place.waits = place_moved;
	t->place.optional = true;   /* Q6 */
	t->delay_ms = DELAY_MS_MAX; /* until the place is known */
	look_later(t, 0);
	rc_claim_ask(&t->place);
	return true;
}

static void session_changed(struct pando *c, enum pando_state state, void *arg)
{
	(void)c;
	struct taking *t = arg;
	if (!t->in_line || (state != PANDO_STATE_EXPIRED && state != PANDO_STATE_CLOSED))
		return;
	rc_claim_expired(&t->place);
	leave_line(t);
	t->op.look(&t->op);
}

/* --- claiming an entry ------------------------------------------------------------------------ */

static bool is_refusal(int result)
{
	return result != PANDO_OK && result != PANDO_NO_NODE && result != PANDO_NODE_EXISTS &&
	       result != PANDO_UNKNOWN;
}

static struct taking *taking_answered(void *arg, const struct pando_reply *reply)
{
	struct taking *t = (struct taking *)rc_op_answered(arg, reply);
	if (t == NULL || !is_refusal(reply->result))
		return t;
	rc_op_finish(&t->op, reply->result);
	return NULL;
}

/* Q7 */
static void lack_dirs(struct taking *t)
{
	t->queue->lacks_dirs = true;
	rc_op_finish(&t->op, missing_result(t->queue));
}

static void try_next(struct taking *t);

static void item_read(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct taking *t = taking_answered(arg, reply);
	if (t == NULL)
		return;
	if (reply->result != PANDO_OK) { /* done by another in the moment before we took it */
		item_back(t->item);
		t->item = NULL;
		try_next(t);
		return;
	}
	struct item *i = t->item;
	i->zxid = reply->zxid;
	i->data = reply->data == NULL ? NULL : malloc(reply->data_len + 1);
	if (reply->data != NULL && i->data == NULL) {
		rc_op_finish(&t->op, PANDO_NO_MEMORY);
		return;
	}
	if (i->data != NULL)
		memcpy(i->data, reply->data, reply->data_len + 1);
	i->face.data = i->data;
	i->face.data_len = reply->data_len;
	rc_op_finish(&t->op, PANDO_OK);
}

static void read_item(struct taking *t)
{
	rc_op_sent(&t->op,
		pando_get_async(t->op.client, t->item->node, NULL, PANDO_FOREVER, item_read, t));
}

/* Whether the step whose answer was lost was done. */
static void taker_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct taking *t = taking_answered(arg, reply);
	if (t == NULL)
		return;
	/* The nodes of a terminated session stay for a while, but it is about to lose the item. */
	if (reply->result == PANDO_OK && reply->stat->ephemeral_owner == pando_session_id(c)) {
		read_item(t);
		return;
	}
	item_free(t->item);
	t->item = NULL;
	t->op.look(&t->op);
}

static void look_for_taker(struct taking *t)
{
	struct pando *c = t->op.client;
	/* behind a sync: see rc_list_now */
	int rc = pando_sync_async(c, t->item->taker, PANDO_FOREVER, NULL, NULL);
	if (rc == PANDO_OK)
		rc = pando_exists_async(c, t->item->taker, NULL, PANDO_FOREVER, taker_seen, t);
	rc_op_sent(&t->op, rc);
}

static void item_taken(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct taking *t = taking_answered(arg, reply);
	if (t == NULL)
		return;
	if (reply->result == PANDO_UNKNOWN || pando_session_id(c) != t->item->session) {
		look_for_taker(t);
	} else if (reply->result == PANDO_OK) {
		read_item(t);
	} else if (reply->result == PANDO_NO_NODE &&
		   (reply->parts_count == 0 || reply->parts[0].result == PANDO_OK)) {
		lack_dirs(t);
	} else { /* another was quicker */
		item_free(t->item);
		t->item = NULL;
		if (!set_back(t))
			try_next(t);
	}
}

static void try_next(struct taking *t)
{
	struct pando *c = t->op.client;
	if (t->free_at == t->scan.free_count) {
		t->op.look(&t->op);
		return;
	}
	char uuid[RC_UUID_TEXT];
	if (!rc_uuid(uuid)) {
		rc_op_finish(&t->op, PANDO_SYSTEM);
		return;
	}
	t->item = item_new(t->queue, t->scan.free[t->free_at++], uuid);
	if (t->item == NULL) {
		rc_op_finish(&t->op, PANDO_NO_MEMORY);
		return;
	}
	t->item->session = pando_session_id(c);
	const struct pando_node node = {
		.data = t->queue->id, .data_len = strlen(t->queue->id), .flags = PANDO_EPHEMERAL
	};
	struct pando_multi *m = pando_multi_new(c);
	if (m != NULL) {
		pando_multi_check(m, t->item->node, PANDO_ANY_VERSION);
		pando_multi_create(m, t->item->taken, &node);
		pando_multi_create(m, t->item->taker, &node);
	}
	int rc = pando_multi_run_async(c, m, PANDO_FOREVER, item_taken, t);
	pando_multi_free(m);
	leave_line(t); /* in the same commit, so the next consumer finds this entry taken */
	rc_op_sent(&t->op, rc);
}

/* --- missing directories ---------------------------------------------------------------------- */

static void wake(struct taking *t);

static void dir_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct taking *t = taking_answered(arg, reply);
	if (t != NULL && reply->result == PANDO_OK)
		wake(t);
}

/* Q1. The page of a missing directory leaves no watch, so its creation is watched for. False: the taking has ended. */
static bool note_missing(
	struct taking *t, const struct pando_reply *page, const char *dir, struct pando_watch *watch)
{
	if (page->result != PANDO_NO_NODE)
		return true;
	if (dir == t->queue->entries && t->queue->dirs_result != PANDO_OK) {
		lack_dirs(t);
		return false;
	}
	t->dir_missing = true;
	return rc_op_sent(
		&t->op, pando_exists_async(t->op.client, dir, watch, PANDO_FOREVER, dir_seen, t));
}

/* --- later items ------------------------------------------------------------------------------ */

static void moved(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct taking *t = (struct taking *)rc_op_answered(arg, reply);
	if (t == NULL)
		return;
	int created = reply->parts_count > 1 ? reply->parts[1].result : PANDO_OK;
	if (is_refusal(reply->result) && t->scan.free_count > 0)
		try_next(t); /* which may make the space for it */
	else if (is_refusal(reply->result))
		rc_op_finish(&t->op, reply->result);
	else if (created == PANDO_NO_NODE)
		lack_dirs(t);
	else if (created == PANDO_NODE_EXISTS && t->scan.free_count == 0)
		rc_op_retry(
			&t->op); /* no number is left, until the entry with the last one is done */
	else if (reply->result == PANDO_OK || !set_back(t))
		t->op.look(&t->op); /* Q2: whoever moved it */
}

static void later_read(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct taking *t = taking_answered(arg, reply);
	if (t == NULL)
		return;
	if (reply->result != PANDO_OK) {
		t->op.look(&t->op);
		return;
	}
	int priority = PANDO_QUEUE_PRIORITY;
	sscanf(strrchr(t->moving, '/') + 1, "%*16d-%3d-", &priority);
	char name[32];
	snprintf(name, sizeof name, "entry-%03d-", priority);
	char *path = rc_join(t->queue->entries, name);
	const struct pando_node node = {
		.data = reply->data, .data_len = reply->data_len, .flags = PANDO_SEQUENTIAL
	};
	struct pando_multi *m = path == NULL ? NULL : pando_multi_new(c);
	if (m != NULL) {
		pando_multi_delete(m, t->moving, PANDO_ANY_VERSION);
		pando_multi_create(m, path, &node);
	}
	free(path);
	int rc = pando_multi_run_async(c, m, PANDO_FOREVER, moved, t);
	pando_multi_free(m);
	rc_op_sent(&t->op, rc);
}

static void later_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct taking *t = taking_answered(arg, reply);
	if (t == NULL || !note_missing(t, reply, t->queue->later, t->put_later))
		return;
	free(t->moving);
	t->moving = reply->names_count > 0 ? rc_join(t->queue->later, reply->names[0]) : NULL;
	if (reply->names_count > 0 && t->moving == NULL)
		rc_op_finish(&t->op, PANDO_NO_MEMORY);
}

/* --- looking ---------------------------------------------------------------------------------- */

/* Something has changed since the last look. */
static void wake(struct taking *t)
{
	if (t->looking) {
		t->stale = true; /* starting over each time might never end */
	} else if (waits_in_line(t)) {
		look_later(t, 0);
	} else {
		t->woken = true;
		t->op.look(&t->op);
	}
}

static void looked(struct taking *t)
{
	bool woken = t->woken;
	t->looking = t->woken = false;
	t->free_at = 0;
	int64_t due_ms = t->moving != NULL ? strtoll(strrchr(t->moving, '/') + 1, NULL, 10) : NEVER;
	int64_t wait_ms = due_ms > 0 ? due_ms - rc_wall_ms() : 0;
	if (t->scan.free_count > 0 && (wait_ms > 0 || t->moved)) { /* Q3 */
		try_next(t);
	} else if (wait_ms <= 0) {
		t->moved = true;
		rc_op_sent(&t->op, pando_get_async(t->op.client, t->moving, NULL, PANDO_FOREVER,
					   later_read, t));
	} else if (waits_in_line(t)) {
		if (t->stale || t->moving != NULL)
			look_later(t, t->stale ? 0 : wait_ms);
	} else if (woken && set_back(t)) {
		return;
	} else if (t->stale) {
		wake(t);
	} else if (t->moving != NULL) {
		pando_timer_start(t->due, wait_ms);
	} /* else Q1: the watches wake us */
}

static void read_pages(struct taking *t, bool watches);

static void taken_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct taking *t = taking_answered(arg, reply);
	bool again;
	if (t == NULL || !note_missing(t, reply, t->queue->taken, t->given_back))
		return;
	if (!queue_scan_taken(&t->scan, reply, &again))
		rc_op_finish(&t->op, PANDO_NO_MEMORY);
	else if (again)
		read_pages(t, false);
	else
		looked(t);
}

static void entries_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct taking *t = taking_answered(arg, reply);
	if (t == NULL || !note_missing(t, reply, t->queue->entries, t->op.watch))
		return;
	if (!queue_scan_entries(&t->scan, reply))
		rc_op_finish(&t->op, PANDO_NO_MEMORY);
}

/* False: the taking has ended. */
static bool read_page(struct taking *t, const char *dir, struct pando_page page,
	struct pando_watch *watch, pando_done_fn *seen)
{
	return rc_op_sent(&t->op,
		pando_children_page_async(t->op.client, dir, &page, watch, PANDO_FOREVER, seen, t));
}

static void read_pages(struct taking *t, bool watches)
{
	if (read_page(t, t->queue->entries, queue_scan_entries_page(&t->scan),
		    watches ? t->op.watch : NULL, entries_seen))
		read_page(t, t->queue->taken, queue_scan_taken_page(&t->scan),
			watches ? t->given_back : NULL, taken_seen);
}

static void taking_look(struct rc_op *op)
{
	struct taking *t = (struct taking *)op;
	if (t->item != NULL) {
		/* on the way already, and what woke us may wait; unless this was that way's end */
		if (op->calls.waiting == op->calls.skip)
			look_for_taker(t);
		return;
	}
	t->awaits_dirs = t->queue->is_unseen;
	if (t->awaits_dirs)
		return;
	rc_forget(&op->calls);
	pando_timer_stop(t->due);
	t->look_at_ms = NEVER;
	t->looking = true;
	t->stale = t->dir_missing = false;
	queue_scan_start(&t->scan, (pando_features(op->client) & PANDO_PAGES) != 0);
	if (read_page(t, t->queue->later, (struct pando_page){ .limit = 1 }, t->put_later,
		    later_seen))
		read_pages(t, true);
}

void queue_resume_taking(struct pando_queue *q)
{
	if (q->taking != NULL && q->taking->awaits_dirs)
		taking_look(&q->taking->op);
}

static void entries_changed(struct rc_op *op, const struct pando_event *event)
{
	if (event->type == PANDO_EVENT_ENDED)
		op->look(op); /* the next session needs new watches; if there is none, looking fails */
	else
		wake((struct taking *)op);
}

static void changed(struct pando *c, const struct pando_event *event, void *arg)
{
	(void)c;
	if (event->type != PANDO_EVENT_ENDED)
		wake(arg);
}

static void now_due(struct pando *c, void *arg)
{
	(void)c;
	struct rc_op *op = arg;
	op->look(op);
}

static void taking_ending(struct rc_op *op, int result)
{
	struct taking *t = (struct taking *)op;
	pando_watch_free(t->given_back);
	pando_watch_free(t->put_later);
	pando_timer_free(t->due);
	pando_listener_free(t->session);
	leave_line(t);
	t->queue->taking = NULL;
	if (result == PANDO_OK || t->item == NULL)
		return;
	/* It ended in the middle of claiming the entry, which another consumer may have won. */
	rc_sweep(op->client, (struct rc_sweep){ .path = t->item->taken, .proof = t->item->taker });
	item_free(t->item);
	t->item = NULL;
}

static void taking_clean(struct rc_op *op)
{
	struct taking *t = (struct taking *)op;
	rc_claim_done(&t->place);
	queue_scan_done(&t->scan);
	free(t->moving);
	rc_unref(&t->queue->refs);
}

static void taking_done(struct pando *c, int result, void *arg)
{
	struct taking *t = arg;
	t->done(c, result, t->item == NULL ? NULL : &t->item->face, t->arg);
}

static void free_at_home(void *arg)
{
	struct pando_queue *q = arg;
	q->freed = true;
	if (q->taking != NULL)
		rc_op_finish(&q->taking->op, PANDO_CLOSED);
	rc_unref(&q->refs);
}

void pando_queue_free(struct pando_queue *q)
{
	if (q != NULL)
		rc_run(q->client, free_at_home, q);
}

struct take {
	struct pando_queue *queue;
	int timeout_ms;
	struct pando_item *item;
	pando_result_fn *told;
	void *told_arg;
};

int pando_queue_take_async(struct pando_queue *q, int timeout_ms, pando_item_fn *done, void *arg)
{
	if (q == NULL || timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	struct pando *c = q->client;
	PANDO_GUARD(c);
	if (guard.result != PANDO_OK)
		return guard.result;
	if (q->freed || pando_state(c) == PANDO_STATE_CLOSED)
		return PANDO_CLOSED;
	if (q->taking != NULL)
		return PANDO_WRONG_TIME;
	if (q->lacks_dirs) /* Q7 */
		q->lacks_dirs = queue_prepare_dirs(q) != PANDO_OK;
	struct taking *t = calloc(1, sizeof *t);
	if (t == NULL)
		return PANDO_NO_MEMORY;
	t->queue = q;
	t->no_line = q->no_line;
	t->deadline_ms = timeout_ms > 0 ? pando_now(c) + timeout_ms : NEVER;
	t->done = done;
	t->arg = arg;
	t->given_back = pando_watch_new(c, changed, t);
	t->put_later = pando_watch_new(c, changed, t);
	t->due = pando_timer_new(c, now_due, t);
	t->session = pando_listener_new(c, session_changed, t);
	t->op = (struct rc_op){ .client = c,
		.look = taking_look,
		.told = entries_changed,
		.ending = taking_ending,
		.clean = taking_clean,
		.done = taking_done,
		.arg = t };
	rc_ref(&q->refs);
	q->taking = t;
	if (t->given_back != NULL && t->put_later != NULL && t->due != NULL && t->session != NULL)
		return rc_op_start(&t->op, timeout_ms);
	taking_ending(&t->op, PANDO_NO_MEMORY);
	taking_clean(&t->op);
	free(t);
	return PANDO_NO_MEMORY;
}

static void took(struct pando *c, int result, struct pando_item *item, void *arg)
{
	struct take *q = arg;
	q->item = item;
	q->told(c, result, q->told_arg);
}

static int start_take(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	(void)c;
	struct take *q = what;
	q->told = done;
	q->told_arg = arg;
	return pando_queue_take_async(q->queue, q->timeout_ms, took, q);
}

int pando_queue_take(struct pando_queue *q, int timeout_ms, struct pando_item **ret_item)
{
	if (q == NULL)
		return PANDO_INVALID;
	struct take take = { .queue = q, .timeout_ms = timeout_ms };
	int rc = rc_wait(q->client, start_take, &take);
	if (rc == PANDO_OK)
		*ret_item = take.item;
	return rc;
}
