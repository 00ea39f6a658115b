/* Keeps the history useful when changes come faster than the recorder thread can write them to disk.
 *
 * Apply must not wait for the recorder, or a slow history would delay every lock. The queue between them cannot grow
 * without limit either. But if it simply dropped what does not fit, one busy client could push out the very change that
 * somebody later needs to undo.
 *
 * For example, a client sets /counter 50,000 times while the recorder is behind, and in the middle of that an
 * administrator deletes /config by mistake. The queue "folds" the flood: it keeps the first set of /counter, with the
 * value before it, and only counts the other 49,999 (history_fold.h). That leaves space for the deletion, which is
 * recorded in full. Only the counter's intermediate values are lost, and the history says so.
 *
 * In general, the queue first saves memory, then gives up detail, and gives up the ability to restore last:
 * 1. Large values are not copied. The queue keeps a reference to the tree's own block.
 * 2. Deletions may use the memory that they have freed in the tree, so one transaction can exceed the queue's limit.
 * 3. A flood is folded. The changes of an administrator's command, such as `pando import`, are exempt, since its undo
 *    needs them all. The server throttles that command's writes instead.
 * 4. What still does not fit is dropped. The history records a gap for the subtrees that it was in, so a query about
 *    them gets an error or a warning, and never a wrong answer. */
#include "daemon/history/history_queue.h"

#include <stdcountof.h>

#include "common/text/command_record.h"
#include "daemon/base/history_query.h"
#include "daemon/base/session_logins.h"
#include "daemon/core/state/keys/keyspace.h"
#include "daemon/history/history_record.h"
#include "schema/runtime/rt_mem.h"

#define ITEM_BYTES (60u << 10)
#define LARGE_BYTES 4096u        /* of a change's old and new data: more is not copied */
#define LARGE_DELETED_BYTES 256u /* likewise in borrowed memory, where a copy would double it */
#define NODE_BYTES 128u          /* that a node takes in the tree, at least, besides its data */
#define LOAD_GAPS 16u
#define STEP_MS 1000 /* a new clock that is ahead by less continues the old one */

void history_queue_init(struct history_queue *q, const struct history_queue_options *options)
{
	*q = (struct history_queue){ .options = *options,
		.digest_names.is_nameless = options->is_nameless,
		.credit_bytes = LIMIT_HISTORY_BURST_BYTES };
	subtree_gaps_exclude(&q->excluded, options->exclude);
	rt_buf_init(&q->policy, SIZE_MAX);
	rt_buf_init(&q->proved, SIZE_MAX);
	rt_buf_init(&q->identities, SIZE_MAX);
}

void history_queue_done(struct history_queue *q)
{
	struct history_load load = history_queue_take(q);
	history_queue_release(q, &load);
	history_queue_collect(q);
	subtree_gaps_done(&q->excluded);
	rt_buf_done(&q->policy);
	rt_buf_done(&q->proved);
	rt_buf_done(&q->identities);
	for (size_t i = 0; i < countof(q->terminators); i++) {
		rt_buf_done(&q->terminators[i].address);
		rt_buf_done(&q->terminators[i].identities);
	}
}

bool history_queue_is_filling(const struct history_queue *q)
{
	return q->load.bytes + q->load.held_bytes + q->load.borrowed_bytes >
	       q->options.max_bytes / 8;
}

bool history_queue_is_folding(const struct history_queue *q) { return q->folds.slots != NULL; }

bool history_queue_delays_commands(const struct history_queue *q)
{
	return q->command_bytes > q->options.max_bytes / 8;
}

struct history_load history_queue_take(struct history_queue *q)
{
	struct history_load load = q->load;
	q->load = (struct history_load){ .head = load.head, .applied_zxid = load.applied_zxid };
	q->last = NULL;
	fold_table_done(&q->folds);
	return load;
}

void history_load_trim(struct history_load *load)
{
	for (struct history_item **link = &load->items, *item; (item = *link) != NULL;) {
		if (item->kind == HISTORY_ITEM_LARGE) {
			link = &item->next;
		} else {
			*link = item->next;
			rt_free(item);
		}
	}
	subtree_gaps_done(&load->gaps);
	subtree_gaps_done(&load->acl_gaps);
	rt_free(load->purges);
	load->purges = NULL;
}

void history_queue_release(struct history_queue *q, struct history_load *load)
{
	ASSERT(load->bytes <= q->bytes);
	q->bytes -= load->bytes;
	q->command_bytes -= load->command_bytes;
	q->borrowed_bytes -= load->borrowed_bytes;
	if (q->freed_bytes > q->borrowed_bytes)
		q->freed_bytes = q->borrowed_bytes;
	history_load_trim(load);
	for (struct history_item *item; (item = load->items) != NULL;) {
		load->items = item->next;
		item->next = q->recorded;
		q->recorded = item;
	}
}

void history_queue_collect(struct history_queue *q)
{
	for (struct history_item *item; (item = q->recorded) != NULL;) {
		q->recorded = item->next;
		for (size_t i = 0; i < 2; i++) {
			uint64_t held = item->is_borrowed ? 0 : item->values[i].data.len;
			ASSERT(held <= q->held_bytes);
			q->held_bytes -= held;
			rt_blob_unref(item->values[i].block);
		}
		rt_free(item);
	}
}

static struct history_item *push(struct history_queue *q, enum history_item_kind kind, size_t cap)
{
	struct history_item *item = rt_alloc(sizeof *item + cap);
	*item = (struct history_item){ .kind = kind, .before = q->load.head, .cap = cap };
	*(q->last != NULL ? &q->last->next : &q->load.items) = item;
	q->last = item;
	q->bytes += sizeof *item + cap;
	q->load.bytes += sizeof *item + cap;
	return item;
}

static void advance(struct history_queue *q, int64_t zxid, int64_t time_ms)
{
	struct history_head *head = &q->load.head;
	head->zxid = zxid;
	head->time_ms = time_ms;
	if (time_ms > head->latest_time_ms)
		head->latest_time_ms = time_ms;
}

/* Before the head advances to an entry. */
static void note_clock(struct history_queue *q, int64_t zxid, int64_t time_ms, bool begins_epoch)
{
	int64_t last_ms = q->load.head.time_ms;
	if (last_ms == 0 || (time_ms >= last_ms && (!begins_epoch || time_ms - last_ms < STEP_MS)))
		return;
	struct history_item *item = push(q, HISTORY_ITEM_STEP, 0);
	item->zxid = zxid;
	item->time_ms = time_ms;
}

/* Accounts for everything up to zxid without records. */
static void skip(struct history_queue *q, enum history_item_kind kind, uint8_t reason, int64_t zxid,
	int64_t time_ms)
{
	if (kind == HISTORY_ITEM_GAP)
		note_clock(q, zxid, time_ms, false);
	fold_table_done(&q->folds); /* no fold reaches across it */
	struct history_item *item = q->last;
	if (item == NULL || item->kind != kind || item->reason != reason)
		item = push(q, kind, 0);
	item->zxid = zxid;
	item->time_ms = time_ms;
	item->reason = reason;
	q->policy_is_queued = false;
	if (kind == HISTORY_ITEM_RESTART)
		q->load.head.latest_time_ms = 0;
	advance(q, zxid, time_ms);
}

/* ---- the access policy ----
 *
 * It is followed even through gaps, because the changes after one are shown by the roles of their time. */

static void set_policy(struct history_queue *q, bool exists, struct rt_slice text)
{
	rt_buf_clear(&q->policy);
	if (exists)
		rt_buf_slice(&q->policy, text);
	q->has_policy = exists;
	q->policy_is_queued = false;
}

static void load_policy(struct history_queue *q, const struct state *view)
{
	const struct znode *n = state_find(view, rt_slice_str(POLICY_PATH));
	bool exists = state_policy(view) != NULL;
	set_policy(q, exists, exists ? state_node_data(n) : rt_slice_str(""));
}

static void follow_policy(
	struct history_queue *q, const struct feed_batch *fb, const struct feed_entry *e)
{
	for (uint32_t i = e->first_change; i < e->first_change + e->change_count; i++) {
		const struct change *ch = &fb->changes[i];
		if (ch->kind <= CHANGE_DATA && state_change_is_policy(ch))
			set_policy(q, ch->kind != CHANGE_DELETED, rt_blob_slice(ch->node.data));
	}
}

static void queue_policy(struct history_queue *q)
{
	if (q->policy_is_queued)
		return;
	struct history_item *item = push(q, HISTORY_ITEM_POLICY, q->policy.len);
	item->zxid = q->load.head.zxid;
	item->has_policy = q->has_policy;
	item->len = q->policy.len;
	memcpy(item->bytes, rt_buf_view(&q->policy).p, item->len);
	q->policy_is_queued = true;
}

/* Purges are read from the state and not from the feed, so that neither a snapshot nor a flood can hide one. */
static void follow_purges(struct history_queue *q, const struct state *view)
{
	struct rt_slice list = state_purges(view);
	if (list.len == 0)
		return;
	struct rt_reader r = rt_reader_of(list.p, list.len);
	struct disk_history_purge newest;
	if (disk_history_purge_decode(&r, &newest) != 0 || newest.zxid == q->purge_zxid)
		return;
	q->purge_zxid = newest.zxid;
	q->load.purges = memcpy(rt_realloc(q->load.purges, list.len), list.p, list.len);
	q->load.purge_bytes = list.len;
}

/* ---- records ---- */

/* 0 for a change that only the state file needs. */
static uint8_t kind_of(const struct change *ch)
{
	if (ch->kind == CHANGE_SESSION_ATTACHED &&
		ch->session.generation == DISK_TERMINATED_GENERATION)
		return WIRE_HISTORY_KIND_SESSION_TERMINATED;
	static const uint8_t kinds[] = {
		[CHANGE_CREATED] = WIRE_HISTORY_KIND_CREATED,
		[CHANGE_DELETED] = WIRE_HISTORY_KIND_DELETED,
		[CHANGE_DATA] = WIRE_HISTORY_KIND_DATA,
		[CHANGE_ACL] = WIRE_HISTORY_KIND_ACL,
		[CHANGE_SESSION_OPENED] = WIRE_HISTORY_KIND_SESSION_OPENED,
		[CHANGE_SESSION_ATTACHED] = WIRE_HISTORY_KIND_SESSION_ATTACHED,
		[CHANGE_SESSION_CLOSED] = WIRE_HISTORY_KIND_SESSION_ENDED,
	};
	return (size_t)ch->kind < sizeof kinds ? kinds[ch->kind] : 0;
}

/* Appends the command that an entry's identities name, if there is one. */
static bool append_command(struct rt_buf *out, struct rt_vec identities)
{
	const size_t len = strlen(COMMAND_MARKER);
	struct rt_reader r = rt_reader_of_vec(identities);
	for (struct disk_identity who; rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0;) {
		if (who.scheme.len <= len || memcmp(who.scheme.p, COMMAND_MARKER, len) != 0)
			continue;
		struct wire_client_info info = { rt_slice_str(COMMAND_SCHEME),
			rt_slice_of(who.scheme.p + len, who.scheme.len - len) };
		RT_APPEND(out, wire_client_info, &info);
		return true;
	}
	return false;
}

/* Keeps the identities without the address and markers, and without anything that a login could be derived from. */
static void set_identities(struct history_queue *q, struct rt_vec identities)
{
	struct rt_reader r = rt_reader_of_vec(identities);
	struct disk_identity who;
	rt_buf_clear(&q->proved);
	rt_buf_put(&q->proved, identities.p, identities.bytes);
	rt_buf_clear(&q->identities);
	q->is_of_command = append_command(&q->identities, identities);
	q->identity_count = q->is_of_command;
	while (rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0) {
		struct wire_client_info info = { who.scheme, who.id };
		if (rt_slice_is(who.scheme, POLICY_SUPER))
			info.user = rt_slice_str("");
		else if (who.id.len == 0 || rt_slice_is(who.scheme, "ip"))
			continue;
		else if (rt_slice_is(who.scheme, "digest"))
			info.user = digest_names_user(&q->digest_names, who.id);
		RT_APPEND(&q->identities, wire_client_info, &info);
		q->identity_count++;
	}
}

static struct rt_vec public_identities(struct history_queue *q, struct rt_vec identities)
{
	if (!rt_slice_eq(rt_slice_of(identities.p, identities.bytes), rt_buf_view(&q->proved)))
		set_identities(q, identities);
	return (struct rt_vec){ q->identities.p, (uint32_t)q->identities.len, q->identity_count };
}

static void describe_node(const struct change *ch, struct record *record)
{
	const struct change_node *n = &ch->node;
	const struct change_past *past = n->past;
	struct wire_history_change *change = &record->change;
	change->path = n->path;
	if (ch->kind == CHANGE_CREATED)
		change->before = MISSING_VERSION;
	else
		change->before = (struct wire_history_version){ true, past->data, past->acl,
			state_wire_stat(&past->stat), past->was_container ? -1 : n->ttl_ms };
	if (ch->kind == CHANGE_DELETED)
		change->after = MISSING_VERSION;
	else
		change->after = (struct wire_history_version){ true, rt_blob_slice(n->data),
			past->new_acl, state_wire_stat(&n->stat), n->ttl_ms };
	if (n->key != NULL) {
		keyspace_note_flags(n->key->before, &change->before);
		keyspace_note_flags(n->key->after, &change->after);
	}
	record->parent = (struct disk_history_record){ past->parent_pzxid, past->parent_cversion,
		(int32_t)past->parent_children };
}

/* A session's event has no ACL of its own, so its owner takes that place. No caller is shown it. */
static struct rt_vec owner_of(const struct change_session *session)
{
	struct rt_slice owner = session_logins_of(rt_blob_slice(session->logins)).owner;
	struct rt_reader r = rt_reader_of(owner.p, owner.len);
	int32_t count = 0;
	for (struct wire_acl a; rt_left(&r) > 0 && wire_acl_decode(&r, &a) == 0;)
		count++;
	return count > 0 ? (struct rt_vec){ owner.p, owner.len, count } : MISSING_VERSION.acl;
}

/* Fills in everything but the change's kind, index and op. */
static void describe(const struct feed_entry *e, struct rt_vec identities, const struct change *ch,
	struct record *record)
{
	struct wire_history_change *change = &record->change;
	record->values = (struct disk_history_references){ 0 };
	change->zxid = e->zxid;
	change->time_ms = e->time_ms;
	change->cause = e->cause;
	change->marks = e->http ? WIRE_HISTORY_MARK_HTTP : 0;
	change->session_id = e->session_id;
	change->member = e->member;
	change->timeout_ms = e->timeout_ms;
	change->silence_ms = e->silence_ms;
	change->address = e->address.p != NULL ? e->address : rt_slice_str("");
	change->identities = identities;
	if (change_is_node(ch)) {
		describe_node(ch, record);
		return;
	}
	if (e->revokes && ch->session.generation == DISK_TERMINATED_GENERATION) {
		if (e->cause != WIRE_CAUSE_WATCH_REFUSED)
			change->cause = WIRE_CAUSE_SESSION_TERMINATED;
		change->session_id = ch->session.id;
		change->timeout_ms = ch->session.timeout_ms;
	}
	change->path = rt_slice_str("");
	change->before = change->after = MISSING_VERSION;
	change->before.acl = e->root_acl;
	if (change->session_id == ch->session.id)
		change->after.acl = owner_of(&ch->session);
	record->parent = (struct disk_history_record){ 0 };
}

static struct history_value hold(
	struct history_queue *q, struct rt_slice data, struct rt_blob *block)
{
	ASSERT(data.len == 0 || block != NULL);
	q->held_bytes += data.len;
	q->load.held_bytes += data.len;
	if (data.len == 0) /* null stays null, and an empty value points to no block */
		return (struct history_value){ data.p != NULL ? rt_slice_str("") : data, NULL };
	return (struct history_value){ data, rt_blob_ref(block) };
}

static uint64_t less(uint64_t a, uint64_t b) { return a > b ? a - b : 0; }

/* What deletions have borrowed and not freed comes out of the memory for values. */
static uint64_t value_bytes_used(const struct history_queue *q)
{
	return q->held_bytes + less(q->borrowed_bytes, q->freed_bytes);
}

/* Whether records or values take more than 1/parts of their memory. */
static bool is_fuller_than(const struct history_queue *q, unsigned parts)
{
	return q->bytes > q->options.max_bytes / parts ||
	       value_bytes_used(q) > q->max_held_bytes / parts;
}

/* Deletions leave most of the queue to the changes that follow them, since a gap there would prevent their undo too.
 * An item is borrowed before its deletions have freed as much, so a flood of values must leave space for that. */
static bool may_borrow(const struct history_queue *q, const struct wire_history_change *c)
{
	return c->kind == WIRE_HISTORY_KIND_DELETED && is_fuller_than(q, 8) &&
	       q->borrowed_bytes + q->held_bytes < q->options.file_bytes &&
	       (value_bytes_used(q) < q->max_held_bytes ||
		       less(q->borrowed_bytes, q->freed_bytes) / 2 < ITEM_BYTES);
}

/* A record with a long path takes more than its node frees. */
static uint64_t take_headroom(
	struct history_queue *q, const struct change_node *deleted, uint64_t record_bytes)
{
	bool is_ephemeral = deleted->key == NULL && deleted->stat.owner != 0;
	if (is_ephemeral || q->borrowed_bytes <= q->freed_bytes || record_bytes > q->headroom_bytes)
		return 0;
	q->headroom_bytes -= record_bytes;
	return record_bytes;
}

/* Moves a new item from the queue's own memory to the borrowed. */
static void borrow(struct history_queue *q, struct history_item *item)
{
	size_t bytes = sizeof *item + item->cap, held = item->values[0].data.len;
	ASSERT(item->len == 0 && item->values[1].data.len == 0);
	item->is_borrowed = true;
	q->bytes -= bytes;
	q->load.bytes -= bytes;
	q->held_bytes -= held;
	q->load.held_bytes -= held;
	q->borrowed_bytes += bytes + held;
	q->load.borrowed_bytes += bytes + held;
}

/* The size of a new item for a record. It starts small, or each record between two large values would waste one. */
static size_t capacity_after(const struct history_item *last, size_t bytes)
{
	if (bytes > ITEM_BYTES / 8 || (last != NULL && last->kind == HISTORY_ITEM_LARGE))
		return bytes;
	size_t grown = last != NULL && last->kind == HISTORY_ITEM_RECORDS ? last->cap + bytes
									  : ITEM_BYTES;
	return grown < ITEM_BYTES ? grown : ITEM_BYTES;
}

/* False if there is no space in the queue. Takes large values out of the record. */
static bool queue_record(struct history_queue *q, const struct change *ch, struct record *record,
	struct fold_slot *slot)
{
	struct wire_history_change *change = &record->change;
	struct rt_slice old = change->before.data, new = change->after.data;
	uint64_t value_bytes = (uint64_t)old.len + new.len;
	bool borrows = slot == NULL && may_borrow(q, change);
	bool is_large = value_bytes > (borrows ? LARGE_DELETED_BYTES : LARGE_BYTES);
	if (is_large)
		change->before.data = change->after.data = (struct rt_slice){ 0 };
	size_t bytes = record_max_bytes(record);
	size_t most = q->options.max_bytes > LIMIT_HISTORY_ENTRY_BYTES || q->is_backlogged
			      ? q->options.max_bytes
			      : LIMIT_HISTORY_ENTRY_BYTES;
	if (borrows)
		q->freed_bytes += NODE_BYTES + old.len + take_headroom(q, &ch->node, bytes);
	else if (q->bytes + bytes > most ||
		 (is_large && value_bytes_used(q) + value_bytes > q->max_held_bytes))
		return false;
	struct history_item *item = q->last;
	if (is_large) {
		item = push(q, HISTORY_ITEM_LARGE, bytes);
		item->stores_apart = q->may_store_apart;
		item->values[0] = hold(q, old, ch->node.past->block);
		item->values[1] = hold(q, new, ch->node.data);
	} else if (item == NULL || item->kind != HISTORY_ITEM_RECORDS ||
		   item->cap - item->len < bytes) {
		item = push(q, HISTORY_ITEM_RECORDS, capacity_after(item, bytes));
	}
	if (borrows && item->len == 0)
		borrow(q, item);
	if (slot != NULL) {
		change->marks |= WIRE_HISTORY_MARK_FOLDED;
		fold_add(slot, change, NULL);
		record->fold = slot->fold;
	}
	record->is_short = q->may_shorten && record_fits_short(change);
	item->len += record_encode(record, item->bytes + item->len);
	if (slot != NULL)
		slot->encoded = item->bytes + item->len - WIRE_HISTORY_FOLD_BYTES;
	return true;
}

/* Of an excluded subtree only this is kept: that its root came or went, which its parent's Stat counts. */
static bool is_left_out(const struct history_queue *q, struct wire_history_change *change)
{
	if (q->excluded.count == 0 || subtree_gaps_find(&q->excluded, change->path, 0) == NULL)
		return false;
	change->before.data = change->after.data = (struct rt_slice){ 0 };
	return change->kind > WIRE_HISTORY_KIND_DELETED ||
	       subtree_gaps_find(&q->excluded, path_parent(change->path), 0) != NULL;
}

/* The size of the change's values that will be stored apart. They cost the recorder little, so they make a flood only
 * when it falls behind. */
static size_t apart_bytes(const struct history_queue *q, const struct wire_history_change *c)
{
	if (!q->may_store_apart)
		return 0;
	return (size_t)(value_is_large(c->before.data) ? c->before.data.len : 0) +
	       (value_is_large(c->after.data) ? c->after.data.len : 0);
}

/* Leaves a gap in place of a change of the entry at the head. */
static void drop_change(struct history_queue *q, struct rt_slice path,
	const struct history_head *before, bool ends_protection)
{
	const struct wire_history_gap gap = { before->zxid, q->load.head.zxid, before->time_ms,
		q->load.head.time_ms, WIRE_GAP_REASON_OVERLOAD };
	subtree_gaps_add(&q->load.gaps, path, &gap, LOAD_GAPS);
	/* A query for a command cannot tell which subtrees concern it, so it heeds this gap. */
	if (q->is_of_command)
		subtree_gaps_add(&q->load.gaps, rt_slice_str(""), &gap, LOAD_GAPS);
	if (ends_protection)
		subtree_gaps_add(&q->load.acl_gaps, path, &gap, LOAD_GAPS);
	q->dropped_changes++;
}

/* fold_ends_protection for a deletion without a past. Of its ACL only the readers are known, so this errs to true. */
static bool may_end_protection(const struct change_node *n)
{
	const struct base_stat *st = &n->stat;
	return st->aversion != 0 ||
	       (n->readers != NULL && (st->pzxid != st->czxid || st->cversion != 0));
}

static void add_change(struct history_queue *q, const struct change *ch, struct record *record,
	const struct history_head *before)
{
	const struct wire_history_change *change = &record->change;
	size_t bytes = wire_history_change_size(change);
	if (q->freed_bytes > 0)
		q->freed_bytes = less(q->freed_bytes,
			less(change->after.data.len, change->before.data.len) +
				(change->kind == WIRE_HISTORY_KIND_CREATED ? NODE_BYTES : 0));
	if (q->is_of_command) {
		q->command_bytes += bytes;
		q->load.command_bytes += bytes;
	} else {
		q->credit_bytes -= (int64_t)(bytes - apart_bytes(q, change));
	}
	if (q->folds.slots == NULL && (q->credit_bytes < 0 || is_fuller_than(q, 2)))
		fold_table_init(
			&q->folds, q->options.max_bytes / 16, q->options.hash_seed, change->zxid);
	struct fold_slot *slot = q->folds.slots != NULL ? fold_find(&q->folds, change) : NULL;
	if (slot != NULL && slot->encoded != NULL) {
		fold_add(slot, change, NULL);
		wire_history_fold_store(slot->encoded, &slot->fold);
		q->folded_changes++;
	} else if (queue_record(q, ch, record, slot)) {
		q->recorded_changes++;
	} else {
		drop_change(q, change->path, before, fold_ends_protection(change));
	}
}

/* Every write of etcd's and Consul's has the same op. One that may move a key is recorded as a multi, so that a reader
 * who may see only the new key knows that there was more. */
static int32_t op_of(const struct feed_batch *fb, const struct feed_entry *e)
{
	bool creates = false, deletes = false;
	for (uint32_t i = 0; e->op == WIRE_OP_PANDO_KEYS_WRITE && i < e->change_count; i++) {
		const struct change *ch = &fb->changes[e->first_change + i];
		creates |= ch->kind == CHANGE_CREATED && ch->node.key != NULL;
		deletes |= ch->kind == CHANGE_DELETED && ch->node.key != NULL;
	}
	return creates && deletes ? WIRE_OP_MULTI : e->op;
}

/* Whether a transaction may have moved a node into or out of an excluded subtree. An application's other excluded
 * writes need no marker, and one for each heartbeat would defeat the exclusion. */
static bool may_move_across_exclusion(
	const struct history_queue *q, const struct feed_batch *fb, const struct feed_entry *e)
{
	bool creates[2] = { false }, deletes[2] = { false }; /* by whether the node is excluded */
	for (uint32_t i = 0; q->excluded.count > 0 && i < e->change_count; i++) {
		const struct change *ch = &fb->changes[e->first_change + i];
		if ((ch->kind != CHANGE_CREATED && ch->kind != CHANGE_DELETED) ||
			(ch->node.key == NULL && ch->node.stat.owner != 0))
			continue;
		bool is_excluded = subtree_gaps_find(&q->excluded, ch->node.path, 0) != NULL;
		(ch->kind == CHANGE_CREATED ? creates : deletes)[is_excluded] = true;
	}
	return (creates[0] && deletes[1]) || (creates[1] && deletes[0]);
}

/* Keeps only that the change was made, so that the rest of its command or move does not pass for the whole. */
static void make_unrecorded(struct record *record)
{
	record->change.kind = WIRE_HISTORY_KIND_UNRECORDED;
	record->change.path = rt_slice_str("");
	record->change.before = record->change.after = MISSING_VERSION;
	record->parent = (struct disk_history_record){ 0 };
}

static void note_terminator(struct history_queue *q, const struct wire_history_change *change)
{
	struct terminator *t = &q->terminators[q->next_terminator++ % countof(q->terminators)];
	struct rt_vec identities = change->identities;
	(void)command_take(&identities, &(struct wire_command){ 0 });
	rt_buf_done(&t->address);
	rt_buf_done(&t->identities);
	*t = (struct terminator){ change->session_id, { .max = SIZE_MAX }, { .max = SIZE_MAX },
		identities.count };
	rt_buf_slice(&t->address, change->address);
	rt_buf_put(&t->identities, identities.p, identities.bytes);
}

/* Gives an expiry's changes to whoever ended the session. After a restart, only the session's own event names them. */
static void name_terminator(const struct history_queue *q, struct wire_history_change *change)
{
	for (size_t i = 0; i < countof(q->terminators); i++) {
		const struct terminator *t = &q->terminators[i];
		if (t->session_id != change->session_id || t->session_id == 0)
			continue;
		change->address = rt_buf_view(&t->address);
		change->identities = (struct rt_vec){ rt_buf_view(&t->identities).p,
			(uint32_t)t->identities.len, t->identity_count };
	}
}

static void add_changes(struct history_queue *q, const struct feed_batch *fb,
	const struct feed_entry *e, const struct history_head *before)
{
	struct rt_vec identities = public_identities(q, e->identities);
	int32_t index = 0, op = op_of(fb, e);
	bool has_unrecorded = false;
	bool needs_marker = q->is_of_command ||
			    (op == WIRE_OP_MULTI && may_move_across_exclusion(q, fb, e));
	q->is_backlogged = q->bytes > q->options.max_bytes / 4;
	for (uint32_t i = e->first_change; i < e->first_change + e->change_count; i++) {
		const struct change *ch = &fb->changes[i];
		struct record record;
		record.change.kind = kind_of(ch);
		if (record.change.kind == 0)
			continue;
		record.change.index = index++;
		record.change.op = op;
		if (ch->kind == CHANGE_DELETED && ch->node.past == NULL) {
			if (needs_marker || subtree_gaps_find(&q->excluded,
						    path_parent(ch->node.path), 0) == NULL)
				drop_change(
					q, ch->node.path, before, may_end_protection(&ch->node));
			continue;
		}
		describe(e, identities, ch, &record);
		if (record.change.kind == WIRE_HISTORY_KIND_SESSION_TERMINATED && !e->revokes)
			note_terminator(q, &record.change);
		else if (e->cause == WIRE_CAUSE_SESSION_TERMINATED && e->silence_ms >= 0)
			name_terminator(q, &record.change);
		if (is_left_out(q, &record.change)) {
			if (!needs_marker || has_unrecorded)
				continue;
			has_unrecorded = true;
			make_unrecorded(&record);
		}
		add_change(q, ch, &record, before);
	}
}

/* ---- entries ---- */

/* Whether the entry's time is from another clock than the last entry's, or that clock was set. */
static bool begins_epoch(const struct feed_batch *fb, const struct feed_entry *e)
{
	return e->change_count > 0 && fb->changes[e->first_change].kind == CHANGE_CLOCK;
}

static void add_entry(
	struct history_queue *q, const struct feed_batch *fb, const struct feed_entry *e)
{
	/* A replayed entry cannot be later than all that were recorded: the log was rolled back, and reuses zxids. */
	if (e->zxid <= q->load.head.zxid && e->time_ms > q->load.head.latest_time_ms)
		skip(q, HISTORY_ITEM_RESTART, WIRE_GAP_REASON_REPLACED, e->zxid - 1, e->time_ms);
	const struct history_head before = q->load.head;
	if (e->zxid <= before.zxid) {
		follow_policy(q, fb, e);
		return;
	}
	queue_policy(q);
	note_clock(q, e->zxid, e->time_ms, begins_epoch(fb, e));
	advance(q, e->zxid, e->time_ms);
	follow_policy(q, fb, e);
	queue_policy(q);
	add_changes(q, fb, e, &before);
}

void history_queue_begin(struct history_queue *q, const struct history_found *found,
	const struct state *view, int64_t time_ms)
{
	int64_t zxid = q->load.applied_zxid = state_zxid(view);
	q->load.head = found->head;
	follow_purges(q, view);
	load_policy(q, view);
	if (!found->exists)
		skip(q, HISTORY_ITEM_RESTART, found->reason, zxid, time_ms);
	else if (zxid > found->head.zxid)
		skip(q, HISTORY_ITEM_GAP, found->reason, zxid, time_ms);
}

void history_queue_restart(struct history_queue *q, const struct state *view, int64_t time_ms)
{
	skip(q, HISTORY_ITEM_RESTART, WIRE_GAP_REASON_REPLACED, state_zxid(view), time_ms);
}

void history_queue_add(struct history_queue *q, const struct feed_batch *fb,
	const struct state *view, int64_t now_ms, uint64_t spare_bytes)
{
	history_queue_collect(q);
	if (fb->last_zxid == 0)
		return;
	q->load.applied_zxid = fb->last_zxid;
	q->may_shorten = fb->mark.level >= DISK_HISTORY_SHORT_LEVEL;
	q->may_store_apart = fb->mark.level >= DISK_HISTORY_VALUES_LEVEL;
	q->max_held_bytes = q->options.max_bytes + spare_bytes;
	/* A debt is bounded, so that a flood's end shows soon. */
	if (q->credit_bytes < -LIMIT_HISTORY_BURST_BYTES / 8)
		q->credit_bytes = -LIMIT_HISTORY_BURST_BYTES / 8;
	q->credit_bytes += (now_ms - q->added_ms) * LIMIT_HISTORY_BYTES_PER_MS;
	if (q->credit_bytes > LIMIT_HISTORY_BURST_BYTES)
		q->credit_bytes = LIMIT_HISTORY_BURST_BYTES;
	if (q->credit_bytes > LIMIT_HISTORY_BURST_BYTES / 8 && !is_fuller_than(q, 4))
		fold_table_done(&q->folds);
	q->added_ms = now_ms;
	follow_purges(q, view);
	if (fb->change_count > 0 && fb->changes[0].kind == CHANGE_REPLACED) {
		load_policy(q, view);
		if (fb->last_zxid > q->load.head.zxid)
			skip(q, HISTORY_ITEM_GAP, WIRE_GAP_REASON_SNAPSHOT, fb->last_zxid,
				fb->last_time_ms);
		return;
	}
	ASSERT(fb->provenance);
	for (uint32_t i = 0; i < fb->entry_count; i++)
		add_entry(q, fb, &fb->entries[i]);
}
