/* A double barrier is a directory: members stand in it, and the node `ready` says that all are there.
 *
 * B1  `ready` has the names of its round, and lets through nobody else. Who comes too late waits until that
 *     round is over: it would be counted for the next one while it is still busy with this
 * B2  who leaves waits for those of its round only: others may be there already for the next
 * B3  the last of a round takes `ready` away together with itself, so never a newer one. When that one died
 *     it stays, and whoever finds it without anybody of its round takes it away
 * B4  a `ready` without names is another language's. Then a round is whoever is there when we leave, and
 *     what is older than our own node is left over from an earlier one
 * B5  our names come behind those of other languages. Who is not the first by name takes its node away before it
 *     waits for the others, and Curator's may not wait at all then: it takes the news of `ready` for that of a
 *     departure. It would be back for its next round while we are in this one, and be counted with us
 * B6  kazoo's takes `ready` away when it begins to leave. So who was told that it was made, and does not find it,
 *     is in if others' members are there: the first of them waits for us. And what we made behind it goes again,
 *     for kazoo's would wait for that too
 * B7  without transactions a write cannot tell a stale `ready` from its successor: both have version 0. So its remover
 *     reads the parent's version, then sees that it is still the stale one, and then marks it in a multi that raises
 *     that version. Only a remover takes away a `ready` whose round has gone, and each raises the version first: so
 *     the multi fails rather than hit a successor, whichever client has created that
 * B8  `ready` is created only while its members are there. A delayed create would otherwise start a round with those
 *     who have been through another since
 * B9  a persistent child is no member: it would let the others in early, and never leave. Members with the usual names
 *     are not asked, so that they cost no request */
#include "recipes/rc_int.h"

#include <pando/barrier.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "recipes/barrier_tally.h"

#define NAME_BEGINS                                                                                \
	"stands-" /* B5: behind hexadecimal digits and, for kazoo's sake, behind `ready` */

#define CHECKED_MEMBERS_MAX 256 /* B8: to keep the request small */

enum member_phase { MEMBER_OUT, MEMBER_ENTERING, MEMBER_IN, MEMBER_LEAVING };

#define ROUND_TEXT                                                                                 \
	"round\n" /* what the data of our `ready` begin with; a line for each name follows */

struct pando_double_barrier {
	struct rc_refs refs;
	struct pando *client;
	unsigned count;
	char *path;
	char *ready;
	char *id;
	char *node; /* ours: made anew each time, with a UUID of its own */
	enum member_phase phase;
	char *round;       /* ROUND_TEXT and the names of those we are in with; NULL: B4 */
	struct step *step; /* the one that is on its way */
	bool freed;
	_Atomic bool tracks;
	_Atomic int unfinished; /* of the last round; -1: not known */
};

struct step {
	union {
		struct rc_op op;
		struct tally tally; /* which begins with it */
	};
	struct pando_double_barrier *barrier;
	int64_t czxid; /* of our node; 0 while it is not known */
	bool asked;    /* for our node to be made: it may be there */
	int64_t told_zxid; /* we were told that `ready` was made, by this; and look what it says. -1: by what is
				not known; 0: that was not so */
	char *other_round;   /* of the `ready` that we found; */
	int64_t stale_czxid; /* which may be left over, and is taken away then */
	int64_t stale_mzxid;
	int32_t stale_version;
	struct stale_proof {
		int64_t mzxid;       /* of a `ready` whose round had gone, */
		int32_t dir_version; /* when the parent had this version */
	} listed, confirmed;         /* B7: before and after `ready` was read again */
	bool dir_is_closed;          /* its data may not be written */
	struct pando_watch *own;     /* on our node, while entering */
	bool told_earlier; /* of a `ready`, than of our own write that created one */
	bool with_others; /* the round that we last counted has members of other languages */
	bool has_probed;
	void *examined, *strangers; /* B9: tsearch(3) trees of names; the first owns them */
	int dir_result; /* of the last attempt to create the barrier's node */
};

static void barrier_destroy(struct rc_refs *refs)
{
	struct pando_double_barrier *b = (struct pando_double_barrier *)refs;
	free(b->path);
	free(b->ready);
	free(b->id);
	free(b->node);
	free(b->round);
	pando_unref(b->client);
	free(b);
}

static void keep(void *name) {}

static void step_clean(struct rc_op *op)
{
	struct step *s = (struct step *)op;
	free(s->other_round);
	tdestroy(s->strangers, keep);
	tdestroy(s->examined, free);
	rc_unref(&s->barrier->refs);
}

/* However it ends: who is not in has no node. */
static void step_ending(struct rc_op *op, int result)
{
	struct step *s = (struct step *)op;
	struct pando_double_barrier *b = s->barrier;
	/* Sent later, its node would be counted although nobody waits. */
	bool unsent = !s->asked && b->phase == MEMBER_ENTERING &&
		      rc_withdraw(&op->calls, b->client, s, true);
	pando_watch_free(s->own);
	b->step = NULL;
	b->phase = b->phase == MEMBER_ENTERING && result == PANDO_OK ? MEMBER_IN : MEMBER_OUT;
	if (b->phase == MEMBER_OUT && !unsent)
		rc_sweep(b->client, (struct rc_sweep){ .path = b->node });
}

static const char *own_name(const struct pando_double_barrier *b)
{
	return strrchr(b->node, '/') + 1;
}

/* --- rounds ----------------------------------------------------------------------------------- */

static bool round_has(const char *round, const char *name)
{
	size_t len = strlen(name);
	for (const char *at = strchr(round, '\n'); at != NULL; at = strchr(at + 1, '\n'))
		if (strncmp(at + 1, name, len) == 0 && (at[1 + len] == '\n' || at[1 + len] == 0))
			return true;
	return false;
}

static int by_name(const void *a, const void *b) { return strcmp(a, b); }

static bool is_member(const struct step *s, const char *name)
{
	return strcmp(name, "ready") != 0 && tfind(name, &s->strangers, by_name) == NULL;
}

/* The names of all that are there, as `ready` has them; for free. NULL: no memory. */
static char *round_write(const struct step *s, const struct pando_reply *reply, size_t *ret_count)
{
	char *text = NULL;
	size_t len;
	FILE *out = open_memstream(&text, &len);
	if (out == NULL)
		return NULL;
	*ret_count = 0;
	fputs(ROUND_TEXT, out);
	for (size_t i = 0; i < reply->names_count; i++) {
		if (!is_member(s, reply->names[i]))
			continue;
		fprintf(out, "%s\n", reply->names[i]);
		++*ret_count;
	}
	if (fclose(out) == 0)
		return text;
	free(text);
	return NULL;
}

/* Those of a round that are still there, without ourselves: how many, and the first and the last by name. */
struct still {
	size_t count;
	const char *lowest, *highest;
};

static struct still still_there(const struct pando_reply *reply, const char *round, const char *own)
{
	struct still in = { 0 };
	for (size_t i = 0; i < reply->names_count; i++) {
		const char *name = reply->names[i];
		if (strcmp(name, own) == 0 || !round_has(round, name))
			continue;
		in.count++;
		in.lowest = in.lowest == NULL || strcmp(name, in.lowest) < 0 ? name : in.lowest;
		in.highest = in.highest == NULL || strcmp(name, in.highest) > 0 ? name : in.highest;
	}
	return in;
}

static void other_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s != NULL && reply->result == PANDO_NO_NODE)
		s->op.look(&s->op);
	else if (s != NULL && reply->result != PANDO_OK)
		rc_op_finish(&s->op, reply->result);
}

/* Looks again when the member of that name has gone. */
static void wait_for(struct step *s, const char *name)
{
	char *path = rc_join(s->barrier->path, name);
	int rc = path == NULL ? PANDO_NO_MEMORY
			      : pando_get_async(s->op.client, path, s->op.watch, PANDO_FOREVER,
					other_seen, s);
	free(path);
	rc_op_sent(&s->op, rc);
}

/* --- entering --------------------------------------------------------------------------------- */

static void enter_told(struct rc_op *op, const struct pando_event *event)
{
	struct step *s = (struct step *)op;
	if (event->type == PANDO_EVENT_CREATED)
		s->told_zxid = event->zxid;
	if (s->czxid != 0) /* else we look when we stand there */
		op->look(op);
}

static bool has_other_languages(const struct step *s, const struct pando_reply *listing)
{
	for (size_t i = 0; i < listing->names_count; i++) {
		const char *name = listing->names[i];
		if (is_member(s, name) && strncmp(name, NAME_BEGINS, strlen(NAME_BEGINS)) != 0)
			return true;
	}
	return false;
}

/* `ready` was made while we stood here, and is gone (B6). */
static void missed_ready(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	s->told_zxid = 0;
	if (has_other_languages(s, reply))
		rc_op_finish(&s->op, PANDO_OK);
	else
		s->op.look(&s->op);
}

static void made_ready(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	/* B6. Among ourselves the earlier one was of a round without us, and others may be in by ours. */
	if (reply->result == PANDO_OK && s->with_others && s->told_earlier) {
		rc_forget(&s->op.calls); /* what looks now would find ours */
		rc_sweep(c, (struct rc_sweep){ .path = s->barrier->ready });
		rc_op_sent(&s->op, pando_children_async(c, s->barrier->path, NULL, PANDO_FOREVER,
					   missed_ready, s));
	} else if (reply->result == PANDO_OK || reply->result == PANDO_NODE_EXISTS ||
		   reply->result == PANDO_UNKNOWN || reply->result == PANDO_NO_NODE)
		s->op.look(&s->op); /* it says who is in, whoever made it */
	else
		rc_op_finish(&s->op, reply->result);
}

static int create_ready(struct step *s, const struct pando_reply *listing, const char *round)
{
	struct pando_double_barrier *b = s->barrier;
	struct pando_multi *m = pando_multi_new(b->client);
	int rc = m != NULL ? PANDO_OK : PANDO_NO_MEMORY;
	size_t checks = s->with_others ? 0 : listing->names_count; /* B8; B6 for others */
	for (size_t i = 0; rc == PANDO_OK && i < checks && i < CHECKED_MEMBERS_MAX; i++) {
		if (tfind(listing->names[i], &s->strangers, by_name) != NULL)
			continue;
		char *path = rc_join(b->path, listing->names[i]);
		rc = path != NULL ? pando_multi_check(m, path, PANDO_ANY_VERSION) : PANDO_NO_MEMORY;
		free(path);
	}
	/* B6. Events come in order, so that of our node tells an earlier `ready` from ours. */
	if (rc == PANDO_OK && s->with_others)
		rc = pando_multi_set(m, b->node, b->id, strlen(b->id), PANDO_ANY_VERSION);
	const struct pando_node node = { .data = round, .data_len = strlen(round) };
	if (rc == PANDO_OK)
		rc = pando_multi_create(m, b->ready, &node);
	if (rc == PANDO_OK)
		rc = pando_multi_run_async(b->client, m, PANDO_FOREVER, made_ready, s);
	pando_multi_free(m);
	return rc;
}

/* Ours, or a UUID as Curator and kazoo write it. */
static bool has_usual_name(const char *name)
{
	size_t len = strspn(name, "0123456789abcdef-");
	return strncmp(name, NAME_BEGINS, strlen(NAME_BEGINS)) == 0 ||
	       (name[len] == '\0' && (len == 32 || len == 36));
}

/* False without memory. */
static bool remember(struct step *s, const char *name, bool is_stranger)
{
	char *copy = strdup(name), **kept = copy != NULL ? tsearch(copy, &s->examined, by_name) : NULL;
	if (kept == NULL || *kept != copy)
		free(copy);
	return kept != NULL && (!is_stranger || tsearch(*kept, &s->strangers, by_name) != NULL);
}

struct examination {
	struct step *step;
	bool is_last;
	char name[];
};

static void examined(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct examination *e = arg;
	struct step *s = (struct step *)rc_op_answered(e->step, reply);
	/* Nobody could wait for a member that it may not read. */
	bool is_stranger = reply->result == PANDO_NO_AUTH ||
			   (reply->result == PANDO_OK && reply->stat->ephemeral_owner == 0);
	if (s != NULL && !remember(s, e->name, is_stranger))
		rc_op_finish(&s->op, PANDO_NO_MEMORY);
	else if (s != NULL && e->is_last)
		s->op.look(&s->op);
	free(e);
}

/* B9. False if there is nobody to ask about; otherwise the step looks again, or has ended. */
static bool examine_names(struct step *s, const struct pando_reply *listing)
{
	struct examination *e = NULL;
	for (size_t i = 0; i < listing->names_count; i++) {
		const char *name = listing->names[i];
		if (!is_member(s, name) || has_usual_name(name) ||
			tfind(name, &s->examined, by_name) != NULL)
			continue;
		char *path = rc_join(s->barrier->path, name);
		int rc = PANDO_NO_MEMORY;
		if (path != NULL && (e = calloc(1, sizeof *e + strlen(name) + 1)) != NULL) {
			e->step = s;
			memcpy(e->name, name, strlen(name));
			rc = pando_exists_async(s->op.client, path, NULL, PANDO_FOREVER, examined, e);
			if (rc != PANDO_OK)
				free(e);
		}
		free(path);
		if (!rc_op_sent(&s->op, rc))
			return true;
	}
	if (e != NULL)
		e->is_last = true;
	return e != NULL;
}

static void counted(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL || s->told_zxid != 0)
		return;
	if (reply->result != PANDO_OK) {
		rc_op_finish(&s->op, reply->result);
		return;
	}
	if (examine_names(s, reply))
		return;
	s->with_others = has_other_languages(s, reply);
	size_t count;
	char *round = round_write(s, reply, &count);
	if (round == NULL)
		rc_op_finish(&s->op, PANDO_NO_MEMORY);
	else if (count >= s->barrier->count)
		rc_op_sent(&s->op, create_ready(s, reply, round));
	free(round);
}

static void not_ready(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL || s->told_zxid != 0)
		return;
	if (reply->result == PANDO_NO_NODE) /* and its creation will be told */
		rc_op_sent(&s->op,
			pando_children_async(c, s->barrier->path, NULL, PANDO_FOREVER, counted, s));
	else if (reply->result == PANDO_OK)
		s->op.look(&s->op);
	else
		rc_op_finish(&s->op, reply->result);
}

/* After a write that another remover may have beaten. */
static void look_again(struct step *s, int result)
{
	if (result == PANDO_OK || result == PANDO_NO_NODE || result == PANDO_BAD_VERSION ||
		result == PANDO_UNKNOWN)
		s->op.look(&s->op);
	else
		rc_op_finish(&s->op, result);
}

static void stale_gone(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s != NULL)
		look_again(s, reply->result);
}

/* Versions begin at 0 with every node: whoever moves the old one to 1 may delete it, and no newer
 * one is hit. */
static void stale_marked(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	const struct pando_stat *ready = reply->result == PANDO_OK ? reply->parts[0].stat : NULL;
	if (ready != NULL && ready->czxid == s->stale_czxid) {
		rc_op_sent(&s->op, pando_delete_async(c, s->barrier->ready, ready->version,
					   PANDO_FOREVER, stale_gone, s));
	} else if (reply->parts_count > 1 && reply->parts[1].result == PANDO_NO_AUTH) {
		s->dir_is_closed = true; /* an unguarded mark is better than no round ever again */
		s->op.look(&s->op);
	} else {
		look_again(s, reply->result);
	}
}

/* Takes the reply with the parent's data. Returns the step if it is still to remove the same `ready`, or else NULL. */
static struct step *step_to_remove(const struct pando_reply *dir, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, dir);
	if (s == NULL || s->confirmed.mzxid != s->stale_mzxid)
		return NULL; /* a later look has found another `ready` */
	if (dir->result != PANDO_OK) {
		rc_op_finish(&s->op, dir->result);
		return NULL;
	}
	return s;
}

/* B7. Both nodes keep their data: `ready` must not look like another's (B4). */
static void mark_stale(struct pando *c, const struct pando_reply *dir, void *arg)
{
	struct step *s = step_to_remove(dir, arg);
	if (s == NULL)
		return;
	struct pando_multi *m = pando_multi_new(c);
	if (m != NULL)
		pando_multi_set(m, s->barrier->ready, s->other_round, strlen(s->other_round),
			s->stale_version);
	if (m != NULL && !s->dir_is_closed)
		pando_multi_set(
			m, s->barrier->path, dir->data, dir->data_len, s->confirmed.dir_version);
	int rc = pando_multi_run_async(c, m, PANDO_FOREVER, stale_marked, s);
	pando_multi_free(m);
	rc_op_sent(&s->op, rc);
}

static void stale_deleted(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	bool finds_closed = reply->result == PANDO_NO_AUTH && !s->dir_is_closed;
	s->dir_is_closed |= finds_closed;
	look_again(s, finds_closed ? PANDO_OK : reply->result);
}

/* It raises the parent's version for the sake of members that have no transactions (B7). */
static void delete_stale(struct pando *c, const struct pando_reply *dir, void *arg)
{
	struct step *s = step_to_remove(dir, arg);
	if (s == NULL)
		return;
	struct pando_multi *m = pando_multi_new(c);
	if (m != NULL) {
		pando_multi_if(m, s->barrier->ready, PANDO_FIELD_MZXID, PANDO_EQUAL, s->stale_mzxid);
		pando_multi_delete(m, s->barrier->ready, PANDO_ANY_VERSION);
	}
	if (m != NULL && !s->dir_is_closed)
		pando_multi_set(m, s->barrier->path, dir->data, dir->data_len, dir->stat->version);
	int rc = pando_multi_run_async(c, m, PANDO_FOREVER, stale_deleted, s);
	pando_multi_free(m);
	rc_op_sent(&s->op, rc);
}

/* B3. Another member may have replaced it by a new round's meanwhile. */
static void remove_stale(struct step *s, const struct pando_reply *listing)
{
	struct pando *c = s->op.client;
	if (!(pando_features(c) & PANDO_TRANSACTIONS)) { /* B7 */
		s->listed = (struct stale_proof){ s->stale_mzxid, listing->stat->version };
		s->op.look(&s->op);
		return;
	}
	s->confirmed = (struct stale_proof){ s->stale_mzxid, listing->stat->version };
	rc_op_sent(&s->op,
		pando_get_async(c, s->barrier->path, NULL, PANDO_FOREVER, delete_stale, s));
}

/* Somebody else's round: over, or to be waited for. */
static void others_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	if (reply->result != PANDO_OK) {
		rc_op_finish(&s->op, reply->result);
		return;
	}
	const char *round = s->other_round;
	struct still in = still_there(reply, round, own_name(s->barrier));
	if (in.count > 0)
		wait_for(s, in.lowest); /* which is the last to go */
	else
		remove_stale(s, reply);
}

static void ready_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	struct pando_double_barrier *b = s->barrier;
	if (reply->result == PANDO_NO_NODE) {
		if (s->told_zxid > 0 && s->told_zxid < s->czxid)
			s->told_zxid = 0; /* it was there before us */
		rc_op_sent(&s->op, s->told_zxid != 0 ? pando_children_async(c, b->path, NULL,
							       PANDO_FOREVER, missed_ready, s)
						     : pando_exists_async(c, b->ready, s->op.watch,
							       PANDO_FOREVER, not_ready, s));
		return;
	}
	if (reply->result != PANDO_OK) {
		rc_op_finish(&s->op, reply->result);
		return;
	}
	s->told_zxid = 0;
	const size_t begins = strlen(ROUND_TEXT);
	bool named = reply->data_len >= begins && memcmp(reply->data, ROUND_TEXT, begins) == 0;
	if (!named && reply->stat->czxid > s->czxid) {
		rc_op_finish(&s->op, PANDO_OK);
		return;
	}
	s->stale_czxid = reply->stat->czxid;
	s->stale_mzxid = reply->stat->mzxid;
	s->stale_version = reply->stat->version;
	if (s->listed.mzxid == s->stale_mzxid) { /* B7 */
		s->confirmed = s->listed;
		s->listed.mzxid = 0;
		rc_op_sent(&s->op, pando_get_async(c, b->path, NULL, PANDO_FOREVER, mark_stale, s));
		return;
	}
	char *round = named ? strndup(reply->data, reply->data_len) : strdup(""); /* B4 */
	if (round == NULL) {
		rc_op_finish(&s->op, PANDO_NO_MEMORY);
	} else if (round_has(round, own_name(b))) {
		b->round = round;
		rc_op_finish(&s->op, PANDO_OK);
	} else { /* B1 */
		free(s->other_round);
		s->other_round = round;
		rc_op_sent(&s->op,
			pando_children_async(c, b->path, NULL, PANDO_FOREVER, others_seen, s));
	}
}

static void dir_created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s != NULL)
		s->dir_result = reply->result;
}

static bool is_tracked(const struct pando_double_barrier *b)
{
	return strstr(own_name(b), TALLY_SUFFIX) != NULL;
}

static void stood(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	int rc = reply->result;
	if (rc == PANDO_OK)
		s->czxid = reply->zxid;
	else if (rc == PANDO_NO_NODE && s->dir_result != PANDO_OK)
		rc = s->dir_result;
	else if (rc == PANDO_NO_NODE)
		rc = rc_asked(&s->op.calls,
			rc_make_dir(c, s->barrier->path, NULL, true, dir_created, s));
	else if (rc == PANDO_NODE_EXISTS ||
		 (rc == PANDO_UNKNOWN && reply->cause == PANDO_CONNECTION_LOST))
		rc = PANDO_OK; /* its name is ours alone: look whether it is there */
	s->asked = reply->result != PANDO_NO_NODE;
	if (rc == PANDO_OK)
		s->op.look(&s->op);
	else
		rc_op_finish(&s->op, rc);
}

static void stood_before(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	s->asked = reply->result != PANDO_NO_NODE;
	s->czxid = reply->result == PANDO_OK ? reply->stat->czxid : 0;
	if (reply->result == PANDO_OK || reply->result == PANDO_NO_NODE)
		s->op.look(&s->op);
	else
		rc_op_finish(&s->op, reply->result);
}

/* Nobody counts us once our node has been deleted, so waiting on would be in vain. */
static void own_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s != NULL && reply->result != PANDO_OK)
		rc_op_finish(&s->op, reply->result);
	else if (s != NULL && reply->stat->ephemeral_owner != pando_session_id(c))
		rc_op_finish(&s->op, PANDO_NO_NODE);
}

static void own_changed(struct pando *c, const struct pando_event *event, void *arg)
{
	struct step *s = arg;
	s->told_earlier = s->told_zxid != 0;
	s->op.look(&s->op);
}

/* False: the step has ended. */
static bool watch_own(struct step *s)
{
	if (s->own == NULL)
		s->own = pando_watch_new(s->op.client, own_changed, s);
	return rc_op_sent(&s->op, s->own == NULL ? PANDO_NO_MEMORY
						 : pando_get_async(s->op.client, s->barrier->node,
							   s->own, PANDO_FOREVER, own_seen, s));
}

static void ready_watched(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)rc_answered(&((struct step *)arg)->op.calls);
}

/* The request is counted only so that it is withdrawn with the step. */
static int watch_ready(struct step *s)
{
	return rc_asked(&s->op.calls, pando_exists_async(s->op.client, s->barrier->ready,
					      s->op.watch, PANDO_FOREVER, ready_watched, s));
}

static void probed(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	char *node = s->barrier->node;
	int rc = PANDO_OK;
	if (reply->result == PANDO_NO_AUTH)
		node[strlen(node) - strlen(TALLY_SUFFIX)] = '\0';
	else if (reply->result == PANDO_NO_NODE)
		rc = s->dir_result
			     ?: rc_asked(&s->op.calls,
					rc_make_dir(c, s->barrier->path, NULL, true, dir_created, s));
	s->has_probed = reply->result != PANDO_NO_NODE && reply->result != PANDO_UNKNOWN;
	if (rc == PANDO_OK)
		s->op.look(&s->op);
	else
		rc_op_finish(&s->op, rc);
}

/* Who may not write cannot record a finish, and must not promise one by its name. Only a write shows that right, so
 * this one is bound to be rolled back: the right is checked before the version. */
static int probe(struct step *s, const struct pando_node *node)
{
	struct pando_multi *m = pando_multi_new(s->op.client);
	pando_multi_create(m, s->barrier->node, node);
	pando_multi_set(m, s->barrier->node, "", 0, 1);
	int rc = pando_multi_run_async(s->op.client, m, PANDO_FOREVER, probed, s);
	pando_multi_free(m);
	return rc;
}

static void enter_look(struct rc_op *op)
{
	struct step *s = (struct step *)op;
	struct pando_double_barrier *b = s->barrier;
	const struct pando_node node = {
		.data = b->id, .data_len = strlen(b->id), .flags = PANDO_EPHEMERAL
	};
	if (s->czxid != 0 && !watch_own(s))
		return;
	int rc;
	if (s->czxid != 0)
		rc = pando_get_async(op->client, b->ready, op->watch, PANDO_FOREVER, ready_seen, s);
	else if (s->asked)
		rc = pando_exists_async(op->client, b->node, NULL, PANDO_FOREVER, stood_before, s);
	else if (!s->has_probed && is_tracked(b))
		rc = probe(s, &node);
	else if ((rc = watch_ready(s)) == PANDO_OK) /* first: who is counted is told of `ready` (B6) */
		rc = pando_create_async(op->client, b->node, &node, PANDO_FOREVER, stood, s);
	rc_op_sent(op, rc);
}

/* --- leaving ---------------------------------------------------------------------------------- */

static void left_last(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct rc_op *op = rc_op_answered(arg, reply);
	if (op != NULL && reply->result == PANDO_UNKNOWN)
		op->look(op); /* a repeat deletes `ready` only together with our node */
	else if (op != NULL)
		rc_op_finish(op,
			PANDO_OK); /* step_ending sees to our node, and B3 to what else may be left */
}

static void leave_last(struct step *s)
{
	struct pando_double_barrier *b = s->barrier;
	struct pando_multi *m = pando_multi_new(s->op.client);
	pando_multi_delete(m, b->node, PANDO_ANY_VERSION);
	pando_multi_delete(m, b->ready, PANDO_ANY_VERSION);
	int rc = pando_multi_run_async(s->op.client, m, PANDO_FOREVER, left_last, s);
	pando_multi_free(m);
	rc_op_sent(&s->op, rc);
}

/* The lowest waits for the highest, all others leave and wait for the lowest: each departure wakes
 * one, and the last one all. */
static void leave_counted(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct step *s = (struct step *)rc_op_answered(arg, reply);
	if (s == NULL)
		return;
	struct pando_double_barrier *b = s->barrier;
	if (reply->result != PANDO_OK && reply->result != PANDO_NO_NODE) {
		rc_op_finish(&s->op, reply->result);
		return;
	}
	size_t count;
	if (b->round == NULL) /* B4 */
		b->round = round_write(s, reply, &count);
	if (b->round == NULL) {
		rc_op_finish(&s->op, PANDO_NO_MEMORY);
		return;
	}
	struct still in = still_there(reply, b->round, own_name(b));
	if (in.count == 0 && s->asked) {
		leave_last(s);
	} else if (in.count == 0) {
		rc_op_finish(&s->op, PANDO_OK);
	} else if (s->asked && strcmp(own_name(b), in.lowest) < 0) {
		wait_for(s, in.highest);
	} else {
		if (s->asked)
			rc_sweep(c, (struct rc_sweep){ .path = b->node });
		s->asked = false; /* our node is there no more */
		wait_for(s, in.lowest);
	}
}

static void leave_look(struct rc_op *op)
{
	struct step *s = (struct step *)op;
	rc_op_sent(op, pando_children_async(op->client, s->barrier->path, NULL, PANDO_FOREVER,
			       leave_counted, s));
}

static void tallied(struct rc_op *op, int unfinished)
{
	struct step *s = (struct step *)op;
	s->barrier->unfinished = unfinished;
	if (s->tally.next == NULL) { /* it has lost the right to record, and the others wait for its node */
		rc_sweep(op->client, (struct rc_sweep){ .path = s->barrier->node });
		s->asked = false;
	}
	op->look = leave_look;
	leave_look(op);
}

static void tally_first(struct step *s)
{
	const struct pando_double_barrier *b = s->barrier;
	s->tally = (struct tally){ .op = s->op,
		.path = b->path,
		.ready = b->ready,
		.node = b->node,
		.id = b->id,
		.round = b->round,
		.counted = tallied };
	s->op.look = tally_look;
}

/* --- outside ---------------------------------------------------------------------------------- */

struct pando_double_barrier *pando_double_barrier_new(
	struct pando *c, const char *path, unsigned count, const char *id)
{
	char self[96];
	if (!rc_new_arguments_ok(c, path))
		return NULL;
	if (count == 0)
		return rc_new_error(PANDO_INVALID, "the count must be at least 1");
	struct pando_double_barrier *b = calloc(1, sizeof *b);
	if (b == NULL)
		return rc_new_failed(c);
	rc_identity(self, sizeof self);
	b->refs = (struct rc_refs){ 1, barrier_destroy };
	b->client = pando_ref(c);
	b->count = count;
	b->unfinished = -1;
	b->path = strdup(path);
	b->ready = rc_join(path, "ready");
	b->id = strdup(id == NULL ? self : id);
	if (b->path != NULL && b->ready != NULL && b->id != NULL)
		return b;
	rc_unref(&b->refs);
	return rc_new_failed(c);
}

static void free_at_home(void *arg)
{
	struct pando_double_barrier *b = arg;
	if (b->phase == MEMBER_IN)
		rc_sweep(b->client, (struct rc_sweep){ .path = b->node });
	b->freed = true;
	if (b->step != NULL)
		rc_op_finish(&b->step->op, PANDO_CLOSED);
	rc_unref(&b->refs);
}

void pando_double_barrier_free(struct pando_double_barrier *b)
{
	if (b != NULL)
		rc_run(b->client, free_at_home, b);
}

void pando_double_barrier_track(struct pando_double_barrier *b)
{
	if (b != NULL)
		b->tracks = true;
}

int pando_double_barrier_unfinished(struct pando_double_barrier *b)
{
	return b != NULL ? b->unfinished : -1;
}

struct stepping {
	struct pando_double_barrier *barrier;
	bool enter;
	int timeout_ms;
	pando_result_fn *done;
	void *arg;
	int result;
};

static void step_at_home(struct stepping *q)
{
	struct pando_double_barrier *b = q->barrier;
	q->result = b->freed ? PANDO_CLOSED : PANDO_WRONG_TIME;
	if (b->freed || b->phase != (q->enter ? MEMBER_OUT : MEMBER_IN))
		return;
	q->result = PANDO_NO_MEMORY;
	if (q->enter) {
		char name[sizeof NAME_BEGINS + RC_UUID_TEXT + sizeof TALLY_SUFFIX] = NAME_BEGINS;
		if (!rc_uuid(name + strlen(NAME_BEGINS))) {
			q->result = PANDO_SYSTEM;
			return;
		}
		if (b->tracks)
			memcpy(name + strlen(name), TALLY_SUFFIX, sizeof TALLY_SUFFIX);
		b->unfinished = -1;
		free(b->node);
		b->node = rc_join(b->path, name);
		free(b->round);
		b->round = NULL;
	}
	struct step *s = b->node == NULL ? NULL : calloc(1, sizeof *s);
	if (s == NULL)
		return;
	s->barrier = b;
	s->asked = !q->enter;
	s->op = (struct rc_op){ .client = b->client,
		.look = q->enter ? enter_look : leave_look,
		.told = q->enter ? enter_told : NULL,
		.ending = step_ending,
		.clean = step_clean,
		.of_session = true,
		.done = q->done,
		.arg = q->arg };
	if (tally_size(b->round) > 0)
		tally_first(s);
	rc_ref(&b->refs);
	b->step = s;
	b->phase = q->enter ? MEMBER_ENTERING : MEMBER_LEAVING;
	q->result = rc_op_start(&s->op, q->timeout_ms);
}

static int step_async(struct stepping *q)
{
	if (q->barrier == NULL || q->timeout_ms < PANDO_FOREVER)
		return PANDO_INVALID;
	PANDO_GUARD(q->barrier->client);
	if (guard.result == PANDO_OK)
		step_at_home(q);
	return guard.result ?: q->result;
}

int pando_double_barrier_enter_async(
	struct pando_double_barrier *b, int timeout_ms, pando_result_fn *done, void *arg)
{
	return step_async(&(struct stepping){ b, true, timeout_ms, done, arg, PANDO_OK });
}

int pando_double_barrier_leave_async(
	struct pando_double_barrier *b, int timeout_ms, pando_result_fn *done, void *arg)
{
	return step_async(&(struct stepping){ b, false, timeout_ms, done, arg, PANDO_OK });
}

static int start_step(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	(void)c;
	struct stepping *q = what;
	q->done = done;
	q->arg = arg;
	return step_async(q);
}

int pando_double_barrier_enter(struct pando_double_barrier *b, int timeout_ms)
{
	if (b == NULL)
		return PANDO_INVALID;
	return rc_wait(b->client, start_step,
		&(struct stepping){ .barrier = b, .enter = true, .timeout_ms = timeout_ms });
}

int pando_double_barrier_leave(struct pando_double_barrier *b, int timeout_ms)
{
	if (b == NULL)
		return PANDO_INVALID;
	return rc_wait(b->client, start_step,
		&(struct stepping){ .barrier = b, .enter = false, .timeout_ms = timeout_ms });
}
