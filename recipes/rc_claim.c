/* A place in a line.
 *
 *     IDLE --ask--> MAKING --made--> LISTING --somebody before us--> WAITING --the last of them went--> HELD
 *                     |  ^                                              |
 *          no answer  v  |  not there                                   +--our node was deleted--> MAKING
 *                    FINDING
 *
 * K1  from LISTING on our node is known, and watched: its deletion ends whatever phase we are in
 * K2  in WAITING the two nearest places before us that matter are watched. The line is read backwards from
 *     our own name, in a page of two: a step costs the same however many wait
 * K3  if the page showed that there are no others, it is our turn as soon as both have gone, without a request;
 *     else the line is read again when one goes. That read happens while the place before ours still has its
 *     turn, and a hand-off takes only the holder's delete and one event. The exception is a write lock before a
 *     writer: it may have left a read lock in its place (lock_may_leave_blocker), so the line is always read again
 * K4  with room for several (leases) whoever leaves makes room, not only the nearest: the directory
 *     is watched, and the leases before ours are counted again. One at a time does that
 *     (see grant_semaphore.c)
 * K5  a create that is given up before it is sent is withdrawn. If it was sent, the next create waits for its answer. A
 *     program that keeps asking and giving up during an outage would otherwise leave nodes that block the line
 * K6  a node whose number does not show its place (rc_place_is_ordered) is replaced. pandod has only two such numbers
 *     for each directory; a third means that ZooKeeper's counter is at its end, and the claim fails
 * K7  it holds only when no older foreign contender is left (rc_foreign.h). They are sought once, while it waits in
 *     line, and not at all if the first page accounts for all children
 * K8  a claim that expects to be alone takes one round trip. Its create makes the directory too, and is followed
 *     by a page of the names with its UUID, which reads and watches its node and counts the children. Without
 *     PANDO_MIXED_PIPELINES that read would keep the session's writes from sharing a commit
 * K9  where the server offers universal names, a lock's node has one before it holds. The name is chosen when the
 *     create is queued, which may be before the first handshake, so a node with another name is replaced */
#include "recipes/rc_int.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/locks/lock_queue.h"

#define NAME_MAX_BYTES 160u      /* _c_, a UUID, the longest infix and four numbers of 20 digits */
#define UNORDERED_NUMBERS 2      /* K6 */

static void join(struct rc_claim *k);
static void make(struct rc_claim *k);
static void read_line(struct rc_claim *k);

static void forget_ahead(struct rc_ahead *ahead)
{
	free(ahead->name);
	ahead->name = NULL;
}

/* Back to IDLE; whatever stands on the server is the caller's business. */
static void reset(struct rc_claim *k)
{
	rc_forget(&k->calls);
	rc_foreign_stop(&k->foreign);
	pando_watch_free(k->own);
	k->own = NULL;
	for (size_t i = 0; i < RC_AHEAD; i++) {
		forget_ahead(&k->ahead[i]);
		pando_watch_free(k->ahead[i].watch);
		k->ahead[i].watch = NULL;
	}
	k->phase = RC_IDLE;
	k->deferred = k->peeks = false;
}

static void fail(struct rc_claim *k, int result)
{
	rc_claim_drop(k);
	k->news(k, RC_FAILED, result);
}

/* Whether a request was accepted; when not, the claim has failed. */
static bool sent(struct rc_claim *k, int result)
{
	if (rc_asked(&k->calls, result) == PANDO_OK)
		return true;
	fail(k, result);
	return false;
}

/* The answer of a request: NULL when it is of no interest. A session's end is told before its requests are
 * answered, and they are forgotten then: who hears of it here has asked for a session that will never be. */
static struct rc_claim *answered(void *arg, const struct pando_reply *reply)
{
	struct rc_claim *k = arg;
	RC_HOLD(k->calls.owner);
	if (!rc_answered(&k->calls)) {
		k->abandoned = k->abandoned && k->calls.skip > 0;
		if (k->deferred && !k->abandoned && reply->result != PANDO_CLOSED)
			make(k); /* K5 */
		return NULL;
	}
	int result = reply->result == PANDO_UNKNOWN ? reply->cause : reply->result;
	if (result == PANDO_SESSION_EXPIRED)
		fail(k, result);
	return result == PANDO_SESSION_EXPIRED || result == PANDO_CLOSED ? NULL : k;
}

static void take(struct rc_claim *k)
{
	k->phase = k->foreign_state == RC_FOREIGN_NONE ? RC_HELD : RC_FIRST;
	if (k->phase == RC_HELD)
		k->news(k, RC_TAKEN, PANDO_OK);
}

/* --- foreign contenders (K7) ------------------------------------------------------------------ */

static bool foreign_found(const char *name, void *arg)
{
	struct rc_claim *k = arg;
	bool waits = !k->only_now;
	if (k->meets != NULL)
		k->meets(k, name);
	return waits;
}

static void foreign_done(int result, void *arg)
{
	struct rc_claim *k = arg;
	k->foreign_state = RC_FOREIGN_NONE;
	if (result != PANDO_OK)
		fail(k, result);
	else if (k->phase == RC_FIRST)
		take(k);
}

/* In LISTING. False: the claim has failed. */
static bool seek_foreign(struct rc_claim *k)
{
	RC_HOLD(k->calls.owner);
	k->foreign_state = RC_FOREIGN_SOUGHT;
	rc_foreign_start(k->client, &k->foreign);
	return k->phase == RC_LISTING;
}

/* --- the nodes before ours -------------------------------------------------------------------- */

static enum rc_mark mark_of(const struct rc_claim *k)
{
	return k->room > 0 ? RC_LEASE : k->shared ? RC_SHARED : RC_EXCLUSIVE;
}

static enum lock_step next_step(const struct rc_claim *k, size_t found, bool unread)
{
	return lock_next_step((struct lock_blockers){
		.found = found, .unread = unread, .watched = RC_AHEAD, .leases = k->room });
}

/* K3 */
static void ahead_gone(struct rc_claim *k, struct rc_ahead *ahead)
{
	bool replaced = ahead->name != NULL && lock_may_leave_blocker(ahead->name, mark_of(k));
	forget_ahead(ahead);
	size_t found = k->ahead[0].name != NULL || k->ahead[1].name != NULL;
	enum lock_step step = next_step(k, found, k->more_ahead || replaced);
	if (step == LOCK_READ)
		read_line(k);
	else if (step == LOCK_HOLD)
		take(k);
}

static void ahead_event(struct pando *c, const struct pando_event *event, void *arg)
{
	(void)c;
	struct rc_claim *k = arg;
	k->stale = true;
	if (k->phase != RC_WAITING || event->type == PANDO_EVENT_ENDED)
		return;
	if (k->room > 0 || event->type != PANDO_EVENT_DELETED) {
		read_line(k); /* K4, or the watch has to be set again */
		return;
	}
	/* By name: a watch may still be on the node that it had before the line was last read. */
	const char *name = strrchr(event->path, '/') + 1;
	for (size_t i = 0; i < RC_AHEAD; i++) {
		if (k->ahead[i].name != NULL && strcmp(k->ahead[i].name, name) == 0) {
			ahead_gone(k, &k->ahead[i]);
			return;
		}
	}
}

/* The answer to an earlier reading of the line comes before the next page, in LISTING. */
static void ahead_seen(void *arg, const struct pando_reply *reply, size_t i)
{
	struct rc_claim *k = answered(arg, reply);
	if (k == NULL || k->phase != RC_WAITING || reply->result == PANDO_OK)
		return;
	if (reply->result == PANDO_NO_NODE)
		ahead_gone(k, &k->ahead[i]);
	else if (reply->result == PANDO_CONNECTION_LOST || k->ahead[0].name == NULL)
		read_line(k);
	else if (i > 0) /* not readable, perhaps: the nearest has to do */
		k->more_ahead = true;
	else
		fail(k, reply->result);
}

static void nearest_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	ahead_seen(arg, reply, 0);
}

static void second_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	ahead_seen(arg, reply, 1);
}

/* K2. False: the claim has failed. */
static bool watch_ahead(struct rc_claim *k, const struct rc_ahead *ahead, pando_done_fn *seen)
{
	if (ahead->name == NULL)
		return true;
	char *path = rc_join(k->dir, ahead->name);
	/* getData, not exists: that would leave a watch for ever on a node that has just gone. */
	int rc = path == NULL ? PANDO_NO_MEMORY
			      : pando_get_async(k->client, path, ahead->watch, PANDO_FOREVER, seen, k);
	free(path);
	return sent(k, rc);
}

static void look_ahead(struct rc_claim *k)
{
	RC_HOLD(k->calls.owner);
	k->phase = RC_WAITING;
	if (k->waits != NULL)
		k->waits(k);
	if (k->phase != RC_WAITING) /* it was dropped during a warning's callback */
		return;
	if (k->only_now)
		fail(k, PANDO_TIMED_OUT);
	else if (k->stale)
		read_line(k);
	else if (k->nearest_watched || watch_ahead(k, &k->ahead[0], nearest_seen))
		watch_ahead(k, &k->ahead[1], second_seen);
}

/* --- the line --------------------------------------------------------------------------------- */

static void read_page(struct rc_claim *k, const char *after);

/* Counts the page's places, and keeps the names of the nearest. False: no memory. */
static bool keep_nearest(struct rc_claim *k, const struct pando_reply *page)
{
	for (size_t i = 0; i < page->names_count; i++) {
		if (k->passes != NULL && strcmp(k->passes, page->names[i]) == 0)
			continue;
		size_t at = k->before_count++;
		if (k->room > 0 || at >= RC_AHEAD)
			continue;
		k->ahead[at].name = strdup(page->names[i]);
		if (k->ahead[at].name == NULL)
			return false;
	}
	return true;
}

static bool watches_nearest(const struct rc_claim *k)
{
	return k->room == 0 && !k->only_now && !k->continued;
}

static void line_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct rc_claim *k = answered(arg, reply);
	if (k == NULL)
		return;
	if (reply->result == PANDO_CONNECTION_LOST) {
		read_line(k);
		return;
	}
	if (reply->result != PANDO_OK || !keep_nearest(k, reply)) {
		fail(k, reply->result != PANDO_OK ? reply->result : PANDO_NO_MEMORY);
		return;
	}
	if (!k->continued) {
		k->stale = false;
		k->nearest_watched = watches_nearest(k) && reply->parts_count > 0 &&
				     reply->parts[0].result == PANDO_OK;
	}
	bool more = reply->path != NULL, counted = more && reply->number >= 0;
	size_t rest = counted ? (size_t)reply->number : 0;
	k->contended |= reply->stat->num_children > 1;
	k->in_container = reply->stat->container;
	if (k->foreign_state == RC_FOREIGN_UNKNOWN) {
		if ((size_t)reply->stat->num_children == reply->names_count + rest + 1)
			k->foreign_state = RC_FOREIGN_NONE;
		else if (!seek_foreign(k))
			return;
	}
	/* Leases need only be counted; of the others the nearest are needed by name. */
	enum lock_step step = k->room > 0 ? next_step(k, k->before_count + rest, more && !counted)
					  : next_step(k, k->before_count, more);
	if (step == LOCK_READ) {
		k->continued = true;
		read_page(k, reply->path);
		return;
	}
	k->more_ahead = more || k->before_count > RC_AHEAD;
	k->before_count += rest;
	if (step == LOCK_HOLD)
		take(k);
	else
		look_ahead(k);
}

/* libpando cuts the page from a whole listing if the server cannot. */
static void read_page(struct rc_claim *k, const char *after)
{
	const struct pando_page page = { .after = after,
		.marks = k->marks ?: rc_blocking_infixes_of(rc_place_of(rc_claim_name(k))),
		.limit = k->continued && k->room > 0 ? 0 : RC_AHEAD,
		.flags = PANDO_PAGE_BY_SEQUENCE | PANDO_PAGE_REVERSE |
			 (watches_nearest(k) ? PANDO_PAGE_WATCH_FIRST : 0) };
	bool watches = watches_nearest(k) || (k->room > 0 && !k->continued);
	sent(k, pando_children_page_async(k->client, k->dir, &page,
			watches ? k->ahead[0].watch : NULL, PANDO_FOREVER, line_seen, k));
}

static void read_line(struct rc_claim *k)
{
	k->phase = RC_LISTING;
	k->continued = false;
	k->before_count = 0;
	for (size_t i = 0; i < RC_AHEAD; i++)
		forget_ahead(&k->ahead[i]);
	read_page(k, rc_claim_name(k));
}

/* --- our node --------------------------------------------------------------------------------- */

static void own_seen(struct pando *c, const struct pando_reply *reply, void *arg);

static bool look_at_own(struct rc_claim *k)
{
	return sent(k, pando_get_async(k->client, k->node, k->own, PANDO_FOREVER, own_seen, k));
}

static void own_event(struct pando *c, const struct pando_event *event, void *arg)
{
	(void)c;
	struct rc_claim *k = arg;
	if (event->type == PANDO_EVENT_CHANGED && k->phase >= RC_LISTING) {
		look_at_own(k);
	} else if (event->type == PANDO_EVENT_DELETED) { /* K1 */
		bool held = k->phase == RC_HELD;
		reset(k);
		if (held || k->optional)
			k->news(k, RC_LOST, PANDO_NO_NODE);
		else
			rc_claim_ask(k); /* behind the others: whoever deleted it meant that */
	}
}

static void own_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct rc_claim *k = answered(arg, reply);
	if (k == NULL)
		return;
	/* A copy of our node, put there after it was deleted: the next in line may hold by now. */
	bool copy = reply->result == PANDO_OK &&
		    reply->stat->ephemeral_owner != pando_session_id(c);
	if (copy)
		rc_sweep(c, (struct rc_sweep){ .path = k->node });
	if (copy || reply->result == PANDO_NO_NODE) {
		own_event(c, &(struct pando_event){ .type = PANDO_EVENT_DELETED }, k);
	} else if (reply->result == PANDO_CONNECTION_LOST && k->fence != 0) {
		look_at_own(k);
	} else if (reply->result != PANDO_OK) {
		fail(k, reply->result);
	} else {
		k->fence = reply->stat->czxid;
		bool asked = rc_is_revoked(reply->data, reply->data_len);
		k->revoked |= asked; /* a waiter's id may be put back before it holds */
		if (k->phase == RC_HELD && asked)
			k->news(k, RC_ASKED, PANDO_OK);
	}
}

/* Both questions go out at once. */
static void look_around(struct rc_claim *k)
{
	if (look_at_own(k) && (!k->foreign.for_semaphore || seek_foreign(k)))
		read_line(k);
}

/* K8. Anything unexpected is left to the ordinary questions. */
static void peeked(struct pando *c, const struct pando_reply *page, void *arg)
{
	struct rc_claim *k = answered(arg, page);
	if (k == NULL)
		return;
	k->peeks = false;
	if (k->phase != RC_LISTING)
		return;
	if (page->result != PANDO_OK || page->parts_count != 1 || page->parts[0].result != PANDO_OK ||
		strcmp(page->names[0], rc_claim_name(k)) != 0 ||
		page->parts[0].stat->ephemeral_owner != pando_session_id(c)) {
		look_around(k);
		return;
	}

	k->fence = page->parts[0].stat->czxid;
	k->revoked = rc_is_revoked(page->parts[0].data, page->parts[0].data_len);
	if (page->stat->num_children > 1) {
		read_line(k);
		return;
	}
	k->foreign_state = RC_FOREIGN_NONE;
	k->before_count = 0;
	take(k);
}

static bool can_be_universal(const struct rc_claim *k)
{
	return k->universal_infix != NULL && pando_features(k->client) & PANDO_TEMPLATES;
}

/* name is that of our node. */
static void made(struct rc_claim *k, const char *name)
{
	struct rc_place place = rc_place_of(name);
	if ((place.mark == RC_OTHER && !place.is_worker) || strlen(name) >= NAME_MAX_BYTES) {
		fail(k, PANDO_BAD_ANSWER);
		return;
	}
	memcpy(k->node + strlen(k->dir) + 1, name, strlen(name) + 1);
	k->phase = RC_LISTING;
	if (can_be_universal(k) && place.family != RC_UNIVERSAL) { /* K9 */
		rc_claim_drop(k);
		join(k);
	} else if (rc_place_is_ordered(place)) {
		k->contended = false;
		if (!k->peeks)
			look_around(k);
	} else if (k->renumbered++ < UNORDERED_NUMBERS) { /* K6 */
		rc_claim_drop(k);
		join(k);
	} else {
		fail(k, PANDO_SEQUENCE_EXHAUSTED);
	}
}

/* What its name contains, whatever its number: Curator's way to find a node whose creation was not answered. */
static void own_part(const struct rc_claim *k, char ret_text[NAME_MAX_BYTES])
{
	snprintf(ret_text, NAME_MAX_BYTES, "_c_%s-", k->uuid);
}

static void find(struct rc_claim *k, const char *after);

static void found(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct rc_claim *k = answered(arg, reply);
	if (k == NULL)
		return;
	if (reply->names_count > 0)
		made(k, reply->names[0]);
	else if (reply->path != NULL)
		find(k, reply->path);
	else if (reply->result == PANDO_OK || reply->result == PANDO_NO_NODE)
		make(k);
	else if (reply->result == PANDO_CONNECTION_LOST)
		find(k, NULL);
	else
		fail(k, reply->result);
}

static void find(struct rc_claim *k, const char *after)
{
	char part[NAME_MAX_BYTES];
	own_part(k, part);
	k->phase = RC_FINDING;
	sent(k, rc_list_now(k->client, k->dir, part, after, found, k));
}

static void dir_created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	(void)c;
	struct rc_claim *k = answered(arg, reply);
	if (k != NULL)
		k->dir_result = reply->result;
}

/* There is no node to remove, and looking for one might be refused for ever too. */
static void create_refused(struct rc_claim *k, int result)
{
	if (result != PANDO_BAD_ANSWER && result != PANDO_NO_MEMORY) /* which are about the reply */
		reset(k);
	fail(k, result);
}

static void created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct rc_claim *k = answered(arg, reply);
	if (k == NULL)
		return;
	bool was_first = !k->answered;
	k->answered = true;
	if (k->peeks && reply->result != PANDO_OK) {
		k->peeks = false;
		rc_forget(&k->calls);
	}
	if ((was_first && reply->result == PANDO_UNIMPLEMENTED) ||
		(reply->result == PANDO_BAD_ARGUMENTS && k->is_template && !can_be_universal(k))) {
		/* The client has moved to an older server. */
		make(k);
		return;
	}
	switch (reply->result) {
	case PANDO_OK:
		made(k, strrchr(reply->path, '/') + 1);
		break;
	case PANDO_NO_NODE:
		if (k->dir_result != PANDO_OK)
			create_refused(k, k->dir_result);
		else if (sent(k, rc_make_dir(c, k->dir, k->acl, k->dir_stays, dir_created, k)))
			make(k);
		break;
	case PANDO_UNKNOWN:
		find(k, NULL);
		break;
	default:
		create_refused(k, reply->result);
	}
}

static void peek(struct rc_claim *k)
{
	char part[NAME_MAX_BYTES];
	own_part(k, part);
	/* With its size known, the page does not hold up other claims in the client's send window. */
	const struct pando_page page = { .contains = part,
		.marks = rc_blocking_infixes(RC_EXCLUSIVE),
		.limit = 1,
		.max_bytes = NAME_MAX_BYTES + strlen(k->id),
		.flags = PANDO_PAGE_BY_SEQUENCE | PANDO_PAGE_REVERSE | PANDO_PAGE_DATA |
			 PANDO_PAGE_WATCH_FIRST };
	k->peeks = true;
	sent(k, pando_children_page_async(k->client, k->dir, &page, k->own, PANDO_FOREVER, peeked, k));
}

static void make(struct rc_claim *k)
{
	k->phase = RC_MAKING;
	k->deferred = k->abandoned && k->twin == NULL; /* K5; a twin has to precede the other's delete */
	if (k->deferred)
		return;
	char name[NAME_MAX_BYTES];
	k->is_template = can_be_universal(k);
	snprintf(name, sizeof name, "%s_c_%s-%s", k->is_template ? RC_NUMBER_PLACE : "", k->uuid,
		k->is_template ? k->universal_infix : k->infix);
	char *path = rc_join(k->dir, name);
	const struct pando_node node = { .data = k->id,
		.data_len = strlen(k->id),
		.acl = k->acl,
		.flags = k->is_template ? PANDO_TEMPLATE : PANDO_EPHEMERAL | PANDO_SEQUENTIAL };
	const struct pando_node parents = { .acl = k->acl, .flags = k->dir_stays ? 0 : PANDO_CONTAINER };
	bool may_be_alone = !k->answered && !k->contended && !k->optional && k->passes == NULL &&
			    rc_can_create_parents(k->client, k->dir); /* K8 */
	int rc = PANDO_NO_MEMORY;
	if (path != NULL && may_be_alone)
		rc = pando_create_with_parents_async(k->client, path, &node, &parents, PANDO_FOREVER, created, k);
	else if (path != NULL)
		rc = pando_create_async(k->client, path, &node, PANDO_FOREVER, created, k);
	free(path);
	if (sent(k, rc) && may_be_alone && k->room == 0 && !k->foreign.for_semaphore &&
		pando_features(k->client) & PANDO_MIXED_PIPELINES)
		peek(k);
}

/* --- outside ---------------------------------------------------------------------------------- */

bool rc_claim_init(struct rc_claim *k, struct rc_refs *owner, struct pando *c, const char *dir)
{
	*k = (struct rc_claim){ .client = c, .owner = owner, .calls.owner = owner };
	k->foreign = (struct rc_foreign){
		.czxid = &k->fence, .found = foreign_found, .done = foreign_done, .arg = k
	};
	k->dir = strdup(dir);
	size_t size = strlen(dir) + 1 + NAME_MAX_BYTES;
	k->node = malloc(size);
	if (k->dir == NULL || k->node == NULL) {
		free(k->dir);
		free(k->node);
		k->dir = k->node = NULL;
		return false;
	}
	snprintf(k->node, size, "%s/", dir);
	return true;
}

void rc_claim_done(struct rc_claim *k)
{
	assert(k->phase == RC_IDLE);
	free(k->dir);
	free(k->node);
}

static void join(struct rc_claim *k)
{
	assert(k->phase == RC_IDLE);
	bool named = true;
	if (k->twin != NULL)
		memcpy(k->uuid, k->twin->uuid, sizeof k->uuid);
	else
		named = rc_uuid(k->uuid);
	k->uuid[RC_UUID_VERSION_AT] = RC_UUID_OURS;
	k->fence = 0;
	k->foreign_state = k->foreign.path != NULL ? RC_FOREIGN_UNKNOWN : RC_FOREIGN_NONE;
	k->revoked = k->answered = false;
	k->dir_result = k->optional ? PANDO_NO_NODE : PANDO_OK;
	k->own = pando_watch_new(k->client, own_event, k);
	bool watches = k->own != NULL;
	for (size_t i = 0; i < RC_AHEAD; i++) {
		k->ahead[i].watch = pando_watch_new(k->client, ahead_event, k);
		watches = watches && k->ahead[i].watch != NULL;
	}
	if (!watches)
		fail(k, PANDO_NO_MEMORY);
	else if (!named)
		fail(k, PANDO_SYSTEM);
	else
		make(k);
}

void rc_claim_ask(struct rc_claim *k)
{
	k->renumbered = 0;
	join(k);
}

void rc_claim_drop(struct rc_claim *k)
{
	enum rc_phase phase = k->phase;
	bool deferred = k->deferred, peeks = k->peeks;
	reset(k);
	if (peeks)
		(void)rc_withdraw(&k->calls, k->client, k, false);
	if (phase == RC_IDLE || deferred)
		return;
	/* K5. A create that follows that of its directory stays: a container that never had a child is not removed. */
	if (phase == RC_MAKING && !k->answered && !k->abandoned &&
		rc_withdraw(&k->calls, k->client, k, true))
		return;
	k->abandoned = k->abandoned || (phase == RC_MAKING && k->calls.skip > 0);
	if (phase == RC_MAKING || phase == RC_FINDING) {
		char part[NAME_MAX_BYTES];
		own_part(k, part);
		rc_sweep(k->client,
			(struct rc_sweep){ .path = k->dir, .part = part, .sweeps = k->sweeps });
	} else {
		rc_sweep(k->client, (struct rc_sweep){ .path = k->node, .sweeps = k->sweeps });
	}
}

void rc_claim_look(struct rc_claim *k)
{
	if (k->phase == RC_WAITING || k->phase == RC_FIRST)
		read_line(k);
}

const char *rc_claim_name(const struct rc_claim *k) { return k->node + strlen(k->dir) + 1; }

void rc_claim_expired(struct rc_claim *k)
{
	/* A callback that heard of the expiry first may have asked again. That create belongs to the next session. */
	if (k->phase == RC_MAKING)
		rc_claim_drop(k);
	else
		reset(k);
}
