/* A backward scan without the changes that locks make, which a list of changesets would only discard.
 *
 * Such a list has one use for an ephemeral node: its creation shows that the empty ancestors which its session created
 * earlier are no data (past_changeset.c). So the creation is held back as a witness for its parent. If the parent's own
 * creation turns up, that is skipped, and the witness moves up to the grandparent. Each session needs only one witness
 * for a path, so the others are skipped too.
 *
 * L1  A page may end anywhere, also between a skipped witness and its parent's creation. So these are at most REACH
 *     changes apart, and each scan first looks that far beyond its start.
 * L2  Callers bound a search by the number and age of its changes, so a sample of the skipped ones remains.
 *
 * L1 leaves one corner case. A session creates an empty /a, which is deleted, and more than REACH changes later creates
 * it again as a lock's parent. If a page ends between the two creations, the next page knows no witness for the first.
 * That is then listed, although a list of the unfiltered changes would hide it: one line too many, and no data lost. */
#include "daemon/history/history_int.h"

#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

enum { REACH = 256, WITNESSES = 4096, HELD_MAX = 16384 };

struct filter {
	struct rt_slice top;
	int64_t seen;    /* changes so far */
	int64_t sampled; /* how many of them the samples stand for */
	/* A collision forgets a witness, which then stays in the page. */
	struct witness {
		uint64_t key;
		int64_t seen;
		uint32_t held;
		bool has_moved; /* up, so it only excuses earlier creations of its parent */
		uint64_t acl;   /* a hash */
	} witnesses[WITNESSES];
	uint64_t *beyond; /* L1: the keys of those beyond the start */
	size_t beyond_count, beyond_cap;
	struct held {
		int64_t block; /* 0 once it is skipped */
		uint32_t offset;
	} held[HELD_MAX];
	uint32_t held_count, kept_count;
};

static uint64_t key_of(int64_t session_id, struct rt_slice path)
{
	return rt_hash(path.p, path.len, (uint64_t)session_id);
}

/* The keys of etcd and Consul have owners too, but can be data. */
static bool may_be_key(const struct wire_history_change *c)
{
	return c->path.len == 0 || c->path.p[c->path.len - 1] == '=';
}

static bool is_in_subtree(const struct filter *f, const struct wire_history_change *c)
{
	return change_is_of_node(c) && path_is_within(c->path, f->top);
}

static bool note_beyond(void *arg, const struct record *record)
{
	struct filter *f = arg;
	const struct wire_history_change *c = &record->change;
	if (!is_in_subtree(f, c))
		return true;
	int64_t owner = c->kind == WIRE_HISTORY_KIND_CREATED ? c->after.stat.ephemeral_owner : 0;
	for (struct rt_slice up = path_parent(c->path); owner != 0 && up.len > 1;
		up = path_parent(up)) {
		RT_MAKE_ROOM(f->beyond, f->beyond_count, f->beyond_cap, REACH);
		f->beyond[f->beyond_count++] = key_of(owner, up);
	}
	return ++f->seen < REACH && f->beyond_count < HELD_MAX;
}

static bool has_witness_beyond(const struct filter *f, uint64_t key)
{
	for (size_t i = 0; f->seen <= REACH && i < f->beyond_count; i++)
		if (f->beyond[i] == key)
			return true;
	return false;
}

/* False if the path has a witness already. One with another ACL does not count, as the caller may not see it. */
static bool add_witness(struct filter *f, struct witness new)
{
	struct witness *w = &f->witnesses[new.key % WITNESSES];
	if (w->key != new.key || w->acl != new.acl || w->has_moved) {
		*w = new;
		return true;
	}
	w->seen = new.seen > w->seen ? new.seen : w->seen;
	return false;
}

static bool skips_parent(struct filter *f, const struct wire_history_change *c)
{
	bool is_container = c->after.ttl_ms < 0;
	if (command_of_change(c, NULL) ||
		(!is_container && (c->after.stat.data_length > 0 || c->after.ttl_ms > 0)))
		return false;
	uint64_t key = key_of(c->session_id, c->path);
	struct witness *slot = &f->witnesses[key % WITNESSES], w = *slot;
	if (w.key == key && w.has_moved)
		return true;
	if (w.key != key || (!is_container && f->seen - w.seen > REACH))
		return is_container || has_witness_beyond(f, key); /* L1 */
	slot->has_moved = true;
	w.key = key_of(c->session_id, path_parent(c->path));
	if (!add_witness(f, w)) {
		f->held[w.held].block = 0;
		f->kept_count--;
	}
	return true;
}

static bool skips(struct filter *f, const struct wire_history_change *c)
{
	if (may_be_key(c) || c->kind == WIRE_HISTORY_KIND_ACL)
		return false;
	int64_t owner = (c->after.exists ? &c->after : &c->before)->stat.ephemeral_owner;
	if (c->kind == WIRE_HISTORY_KIND_CREATED && owner == 0)
		return skips_parent(f, c);
	if (c->kind == WIRE_HISTORY_KIND_CREATED)
		return !add_witness(f, (struct witness){ key_of(owner, path_parent(c->path)),
					       f->seen, f->held_count, false,
					       rt_hash(c->after.acl.p, c->after.acl.bytes, 0) });
	if (owner == 0)
		return c->cause == WIRE_CAUSE_CONTAINER;
	if (f->seen - f->kept_count < f->sampled + WIRE_HISTORY_SAMPLE)
		return true;
	f->sampled += WIRE_HISTORY_SAMPLE; /* L2 */
	return false;
}

static bool hold(void *arg, const struct record *record)
{
	struct filter *f = arg;
	bool is_fold = record->fold.count > 0;
	if (!is_fold && !is_in_subtree(f, &record->change))
		return true;
	if (f->held_count == HELD_MAX || f->kept_count == WIRE_HISTORY_PAGE_MAX)
		return false;
	f->seen++;
	if (is_fold || !skips(f, &record->change)) {
		f->held[f->held_count++] = (struct held){ record->block, record->offset };
		f->kept_count++;
	}
	return true;
}

static bool visit_kept(struct history *h, const struct filter *f, struct scan *scan)
{
	for (const struct held *held = f->held; held < f->held + f->held_count; held++) {
		struct record record = { .block = held->block, .offset = held->offset };
		if (held->block == 0)
			continue;
		if (!block_record_at(h, held->block, held->offset, &record))
			return false;
		scan->to = (struct wire_history_position){ record.change.zxid,
			record.change.index + 1 };
		if (!scan->visit(scan->arg, &record))
			return false;
	}
	return true;
}

bool scan_without_locks(struct history *h, struct scan *scan, struct rt_slice top)
{
	ASSERT(scan->backwards);
	struct filter *f = rt_calloc(1, sizeof *f);
	struct scan beyond = { scan->keys, scan->to, position_after(h->meta.zxid), false,
		note_beyond, f };
	struct scan range = { scan->keys, scan->from, scan->to, true, hold, f };
	int64_t work_bytes = h->work_bytes;
	f->top = top;
	(void)scan_run(h, &beyond);
	f->seen = 0;
	h->work_bytes = work_bytes;
	bool is_done = scan_run(h, &range), has_visited = visit_kept(h, f, scan);
	if (has_visited)
		scan->to = range.to;
	rt_free(f->beyond);
	rt_free(f);
	return is_done && has_visited;
}
