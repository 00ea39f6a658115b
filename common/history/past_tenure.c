/* Replays a lock's queue. Who holds is decided only after all changes of a zxid: a waiter that is deleted together
 * with the holder never held. */
#include <stdlib.h>
#include <string.h>

#include "common/history/past.h"
#include "common/locks/lock_guess.h"
#include "common/locks/lock_queue.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

struct contender {
	struct rt_list link; /* in the queue, by sequence number */
	struct past_tenure tenure;
	int64_t czxid;
	struct rc_place place;
};

struct replay {
	const char *path;
	struct contender *all;
	size_t count;
	struct rt_list queue;
	struct rt_list leases; /* of a semaphore at the same path; they only block */
	struct lock_kinds kinds;
};

static struct contender *contender_of(struct rt_list *link)
{
	return rt_list_entry(link, struct contender, link);
}

static struct rc_place place_of(const char *path) { return rc_place_of(strrchr(path, '/') + 1); }

bool past_is_contender(const char *path)
{
	enum rc_mark mark = place_of(path).mark;
	return mark == RC_EXCLUSIVE || mark == RC_SHARED || mark == RC_SHARD;
}

bool past_is_key_contender(const char *path, const struct pando_stat *stat)
{
	const char *name = strrchr(path, '/') + 1;
	size_t digits = strspn(name, "0123456789abcdef");
	return digits > 0 && strcmp(name + digits, "=") == 0 &&
	       past_looks_leased(path, stat->ephemeral_owner);
}

bool past_is_revoked(const struct pando_past_node *contender)
{
	return contender->stat->version > 0 &&
	       contender->stat->data_length == sizeof RC_REVOKE_TEXT - 1 &&
	       place_of(contender->path).mark != RC_OTHER &&
	       (contender->data == NULL || strcmp(contender->data, RC_REVOKE_TEXT) == 0);
}

static int by_address(const void *a, const void *b)
{
	uintptr_t x = *(const uintptr_t *)a, y = *(const uintptr_t *)b;
	return (x > y) - (x < y);
}

size_t past_drop_requeues(const struct pando_change **changes, size_t count,
	const struct past_tenure *tenures, size_t tenure_count)
{
	uintptr_t *dropped = rt_calloc(2 * tenure_count + 1, sizeof *dropped);
	size_t dropped_count = 0, kept = 0;
	/* The zxid at which the next reader joined. A waiter may delay that reader. */
	int64_t reader_zxid = INT64_MAX;
	for (size_t i = tenure_count; i-- > 0 && tenures[i].joined != NULL;) {
		const struct past_tenure *t = &tenures[i];
		if (!t->held && t->ended != NULL && t->ended->zxid < reader_zxid) {
			dropped[dropped_count++] = (uintptr_t)t->joined;
			dropped[dropped_count++] = (uintptr_t)t->ended;
		} else if (t->shared) {
			reader_zxid = t->joined->zxid;
		}
	}
	qsort(dropped, dropped_count, sizeof *dropped, by_address);
	for (size_t i = 0; i < count; i++) {
		uintptr_t address = (uintptr_t)changes[i];
		if (bsearch(&address, dropped, dropped_count, sizeof *dropped, by_address) == NULL)
			changes[kept++] = changes[i];
	}
	rt_free(dropped);
	return kept;
}

const char *past_tenure_state(const struct past_tenure *t)
{
	if (t->ended != NULL)
		return t->held ? "ended" : "gave-up";
	return t->held ? "holding" : "waiting";
}

size_t past_oldest_first(const struct pando_change **changes, size_t count, int64_t cut_zxid)
{
	while (count > 0 && changes[count - 1]->zxid == cut_zxid)
		count--;
	for (size_t i = 0; i < count / 2; i++) {
		const struct pando_change *newer = changes[i];
		changes[i] = changes[count - 1 - i];
		changes[count - 1 - i] = newer;
	}
	return count;
}

size_t past_hidden_contenders(const struct pando_past_node *const *nodes, size_t count)
{
	size_t hidden = 0;
	for (size_t i = 0; i < count; i++)
		hidden += nodes[i]->unreadable && past_is_contender(nodes[i]->path);
	return hidden;
}

enum lock_guess past_classify(const struct pando_past_node *node)
{
	/* The parent's counter is not known here, but it is seldom ahead of the zxid. */
	int bound = node->stat->czxid < INT32_MAX ? (int)node->stat->czxid : INT32_MAX;
	return lock_classify((struct lock_node){ .path = node->path,
		.is_ephemeral = node->stat->ephemeral_owner != 0,
		.cversion = bound });
}

bool past_is_foreign_contender(const struct pando_past_node *node)
{
	return past_classify(node) == LOCK_GUESS_RECIPE;
}

static bool is_leases_of(const char *lock, struct rt_slice path)
{
	int64_t name = path_last_slash(path) + 1;
	return path.len > 1 && rt_slice_is(path_parent(path), lock) &&
	       rt_slice_is(rt_slice_of(path.p + name, path.len - (size_t)name), RC_LEASES);
}

bool past_shows_semaphore(const char *path, const struct pando_change *const *changes,
	size_t change_count, const struct pando_past_node *const *nodes, size_t node_count)
{
	bool shows = false;
	for (size_t i = 0; i < change_count; i++)
		shows |= is_leases_of(path, rt_slice_str(changes[i]->path));
	for (size_t i = 0; i < node_count; i++)
		shows |= is_leases_of(path, rt_slice_str(nodes[i]->path));
	return shows;
}

static bool contends(const struct replay *r, const struct pando_past_node *node)
{
	const char *path = node->path;
	if (place_of(path).mark == RC_LEASE)
		return node->stat->ephemeral_owner != 0 &&
		       is_leases_of(r->path, path_parent(rt_slice_str(path)));
	size_t len = strcmp(r->path, "/") == 0 ? 0 : strlen(r->path);
	return strrchr(path, '/') == path + len && memcmp(path, r->path, len) == 0 &&
	       (past_is_contender(path) || past_is_foreign_contender(node) ||
		       past_is_key_contender(path, node->stat));
}

static struct contender *add(struct replay *r, const struct pando_past_node *node)
{
	struct rc_place place = rc_contender_of(node->path, -1);
	if (past_is_key_contender(node->path, node->stat))
		place = (struct rc_place){ .mark = RC_EXCLUSIVE, .number = node->stat->czxid };
	struct contender *c = &r->all[r->count++];
	*c = (struct contender){
		.tenure = { .path = node->path,
			.shared = place.mark == RC_SHARED,
			.session_id = node->stat->ephemeral_owner,
			.data = node->data,
			.data_len = past_is_revoked(node) ? 0 : node->data_len },
		.czxid = node->stat->czxid,
		.place = place,
	};
	return c;
}

static struct rt_list *queue_of(struct replay *r, const char *path)
{
	return place_of(path).mark == RC_LEASE ? &r->leases : &r->queue;
}

static void enqueue(struct replay *r, struct contender *c)
{
	struct rt_list *queue = queue_of(r, c->tenure.path), *next = queue;
	while (next->prev != queue && contender_of(next->prev)->place.number > c->place.number)
		next = next->prev;
	rt_list_append(next, &c->link);
	lock_kinds_add(&r->kinds, c->place, 1);
}

static void dequeue(struct replay *r, const struct pando_change *deletion)
{
	struct rt_list *queue = queue_of(r, deletion->path);
	for (struct rt_list *at = queue->next; at != queue; at = at->next) {
		struct contender *c = contender_of(at);
		if (c->czxid == deletion->before->stat->czxid &&
			strcmp(c->tenure.path, deletion->path) == 0) {
			c->tenure.ended = deletion;
			rt_list_remove(at);
			lock_kinds_add(&r->kinds, c->place, -1);
			return;
		}
	}
}

/* If a contender joined before the first change, only the change that overwrote its name still has that name. */
static void note_revocation(struct replay *r, const struct pando_change *change)
{
	const struct pando_past_node *before = change->before;
	for (struct rt_list *at = r->queue.next; at != &r->queue; at = at->next) {
		struct past_tenure *t = &contender_of(at)->tenure;
		if (strcmp(t->path, before->path) == 0) {
			t->revoked = change;
			t->data = before->data;
			t->data_len = before->data_len;
			return;
		}
	}
}

static void grant(struct replay *r, const struct pando_change *cause)
{
	struct lock_holders holders = { 0 };
	int64_t leased_zxid = rt_list_empty(&r->leases) ? INT64_MAX
							: contender_of(r->leases.next)->czxid;
	for (struct rt_list *at = r->queue.next; at != &r->queue; at = at->next) {
		struct contender *c = contender_of(at);
		enum lock_standing standing = lock_holders_add(&holders, c->place);
		if (c->czxid > leased_zxid || standing == LOCK_BLOCKED)
			break;
		if (standing == LOCK_OVERTAKEN || (c->place.mark == RC_SHARD && c->tenure.held))
			continue;
		if (c->tenure.guess == NULL)
			c->tenure.guess = lock_guess_text(lock_guess_of_queue(&r->kinds,
				lock_classify_listed(c->tenure.path, c->tenure.session_id != 0)));
		if (!c->tenure.held) {
			c->tenure.held = true;
			c->tenure.acquired = cause;
		}
	}
}

static int by_number(const void *a, const void *b)
{
	const struct contender *x = a, *y = b;
	if (x->place.number == y->place.number)
		return (x->czxid > y->czxid) - (x->czxid < y->czxid);
	return x->place.number > y->place.number ? 1 : -1;
}

/* Adds the contenders that joined before the first change. They either still exist, or a change deletes them. */
static void add_earlier(struct replay *r, const struct pando_change *const *changes,
	size_t change_count, const struct pando_past_node *const *nodes, size_t node_count)
{
	int64_t first_zxid = change_count > 0 ? changes[0]->zxid : INT64_MAX;
	for (size_t i = 0; i < change_count; i++) {
		const struct pando_change *c = changes[i];
		if (c->kind == PANDO_CHANGE_DELETED && c->before->stat->czxid < first_zxid &&
			contends(r, c->before))
			add(r, c->before);
	}
	for (size_t i = 0; i < node_count; i++) {
		const struct pando_past_node *n = nodes[i];
		if (!n->unreadable && n->stat->czxid < first_zxid && contends(r, n))
			add(r, n);
	}
	qsort(r->all, r->count, sizeof *r->all, by_number);
	for (size_t i = 0; i < r->count; i++)
		enqueue(r, &r->all[i]);
	grant(r, NULL);
}

static int64_t lease_of(const char *path, const struct pando_past_node *node)
{
	bool is_leased = node != NULL && strcmp(node->path, path) == 0 &&
			 past_looks_leased(path, node->stat->ephemeral_owner);
	return is_leased ? node->stat->ephemeral_owner : 0;
}

static struct past_tenure holder_of(
	const struct pando_past_node *key, const struct pando_change *acquired)
{
	return (struct past_tenure){ .path = key->path,
		.held = true,
		.session_id = key->stat->ephemeral_owner,
		.data = key->data,
		.data_len = key->data_len,
		.joined = acquired,
		.acquired = acquired };
}

/* A lock that is one key, as Consul's are, belongs to the key's lease, and has no queue. Returns how many held it. */
static size_t key_tenures(const char *path, const struct pando_change *const *changes,
	size_t change_count, const struct pando_past_node *now, struct past_tenure *ret)
{
	size_t count = 0;
	for (size_t i = 0; i < change_count; i++) {
		const struct pando_change *c = changes[i];
		int64_t before = lease_of(path, c->before), after = lease_of(path, c->after);
		if (before != 0 && count == 0)
			ret[count++] = holder_of(c->before, NULL);
		if (before != after && before != 0)
			ret[count - 1].ended = c;
		if (before != after && after != 0)
			ret[count++] = holder_of(c->after, c);
	}
	if (count == 0 && lease_of(path, now) != 0)
		ret[count++] = holder_of(now, NULL);
	return count;
}

struct past_tenure *past_tenures(const char *path, const struct pando_change *const *changes,
	size_t change_count, const struct pando_past_node *const *nodes, size_t node_count,
	size_t *ret_count)
{
	struct past_tenure *tenures = rt_calloc(change_count + node_count + 1, sizeof *tenures);
	*ret_count =
		key_tenures(path, changes, change_count, node_count > 0 ? nodes[0] : NULL, tenures);
	if (*ret_count > 0)
		return tenures;
	struct replay r = { .path = path };
	r.all = rt_calloc(change_count + node_count + 1, sizeof *r.all);
	rt_list_init(&r.queue);
	rt_list_init(&r.leases);
	add_earlier(&r, changes, change_count, nodes, node_count);
	const struct pando_change *cause = NULL;
	for (size_t i = 0; i < change_count; i++) {
		const struct pando_change *c = changes[i];
		if (c->kind == PANDO_CHANGE_CREATED && contends(&r, c->after)) {
			struct contender *joiner = add(&r, c->after);
			joiner->tenure.joined = cause = c;
			enqueue(&r, joiner);
		} else if (c->kind == PANDO_CHANGE_DELETED && contends(&r, c->before)) {
			dequeue(&r, cause = c);
		} else if (c->kind == PANDO_CHANGE_DATA && past_is_revoked(c->after) &&
			   !past_is_revoked(c->before)) {
			note_revocation(&r, c);
		}
		if (cause != NULL && (i + 1 == change_count || changes[i + 1]->zxid != c->zxid)) {
			grant(&r, cause);
			cause = NULL;
		}
	}
	for (size_t i = 0; i < r.count; i++)
		if (r.all[i].place.mark != RC_LEASE)
			tenures[(*ret_count)++] = r.all[i].tenure;
	rt_free(r.all);
	return tenures;
}
