/* A watch may start far in the past, and one revision may have thousands of events, but a shard has to go on serving
 * others. So a watch gets its events in notices of bounded size. This builds the next one, from the key history or the
 * archive, or says why there is none. */
#include "daemon/core/server/keys/srv_keys_watch.h"

/* A notice ends between two revisions once its events reach the first size, and within a revision at the second. */
#define NOTICE_BYTES (64u << 10)
#define NOTICE_CUT_BYTES LIMIT_TURN_REPLY_BYTES

/* The notice that is being made. Its events are in shard_keys.events, as struct key_ref. */
struct draft {
	int32_t count;
	size_t bytes;     /* of its events as records */
	int64_t revision; /* of the last event; 0 for none */
	bool more;
	struct key_page *page; /* that has their blocks, or NULL */
	/* The same without the events of that revision. */
	int32_t whole_count;
	size_t whole_bytes;
	int64_t whole_revision;
};

/* Where a watch is in the key history, during one pass. */
struct cursor {
	uint64_t index; /* of the change at the watch's `next` */
	bool is_set;
};

static void send(const struct key_pass *pass, struct keys_header header, struct keys_notice notice)
{
	struct rt_writer w =
		pass_reply(pass, WIRE_XID_KEYS_NOTICE, header, keys_notice_size(&notice));
	keys_notice_encode(&w, &notice);
}

void key_notice_send(const struct key_pass *pass, int64_t id, uint8_t kind)
{
	struct keys_header header = pass_header(pass, KEYS_STATUS_OK);
	int64_t first = pass->forgotten + 1;
	if (kind == KEYS_NOTICE_KIND_COMPACTED && first > header.compacted)
		header.compacted = first;
	send(pass, header, (struct keys_notice){ .id = id, .kind = kind });
}

/* ---- events ---- */

static size_t event_bytes(const struct key_item *item)
{
	struct keys_event empty = { 0 };
	return keys_event_size(&empty) - keys_pair_size(&empty.pair) + key_item_bytes(item);
}

static void put_event(struct draft *draft, struct key_pass *pass, const struct key_watch *w,
	const struct key_change *ch)
{
	struct key_ref ref = { .block = ch->after != NULL ? ch->after : ch->before,
		.previous = w->flags & KEYS_WATCH_FLAG_PREVIOUS ? ch->before : NULL,
		.deleted_revision = ch->after != NULL ? 0 : ch->revision };
	struct key_item item = key_item_of(ref, KEY_LOAN_EVENTS);
	size_t bytes = event_bytes(&item);
	rt_buf_put(&pass->s->keys->events, &ref, sizeof ref);
	draft->bytes += bytes;
	pass->steps -= 1 + (int64_t)(bytes / KEY_STEP_BYTES);
}

static void add_event(struct draft *draft, struct key_pass *pass, const struct key_watch *w,
	const struct key_change *ch)
{
	if (ch->revision != draft->revision) {
		draft->whole_count = draft->count;
		draft->whole_bytes = draft->bytes;
		draft->whole_revision = draft->revision;
	}
	if ((w->flags & KEYS_WATCH_FLAG_SIGNAL) == 0)
		put_event(draft, pass, w, ch);
	draft->count++;
	draft->revision = ch->revision;
}

static void drop_last_revision(struct draft *draft)
{
	draft->count = draft->whole_count;
	draft->revision = draft->whole_revision;
	draft->bytes = draft->whole_bytes;
}

static void copy_event(struct rt_writer *out, struct key_ref ref)
{
	struct key_item item = key_item_of(ref, KEY_LOAN_EVENTS);
	keys_event_encode(out,
		&(struct keys_event){ item.deleted, item.pair, { .count = item.has_previous } });
	if (item.has_previous)
		keys_pair_encode(out, &item.previous);
}

/* With this notice, the watch has been sent everything up to `revision`. */
static void send_events(const struct draft *draft, struct key_pass *pass, const struct key_watch *w,
	int64_t revision)
{
	const struct key_ref *refs = (const void *)pass->s->keys->events.p;
	struct keys_header header = pass_header(pass, KEYS_STATUS_OK);
	header.revision = revision;
	struct keys_notice notice = {
		.id = w->id, .kind = KEYS_NOTICE_KIND_EVENTS, .more = draft->more
	};
	if (w->flags & KEYS_WATCH_FLAG_LEND) {
		struct key_loan *loan = key_loan_new(KEY_LOAN_EVENTS);
		for (int32_t i = 0; i < draft->count; i++)
			key_loan_add(loan, refs[i]);
		pass_lend(pass, loan);
		send(pass, header, notice);
	} else {
		notice.events.count = draft->count; /* they follow one by one */
		struct rt_writer out = pass_reply(pass, WIRE_XID_KEYS_NOTICE, header,
			keys_notice_size(&notice) + draft->bytes);
		keys_notice_encode(&out, &notice);
		for (int32_t i = 0; i < draft->count; i++)
			copy_event(&out, refs[i]);
	}
	pass->s->stats.key_events += (uint64_t)draft->count;
	pass->steps -= 2;
}

/* ---- the next change ---- */

static bool has_hits(const struct key_watch *w) { return w->hits_taken < w->hit_count; }

static bool concerns(const struct key_watch *w, struct key_pass *pass, const struct key_change *ch)
{
	struct rt_slice key = key_change_key(ch);
	pass->steps -= 1 + key.len / KEY_STEP_BYTES;
	return keyspace_span_has(w->node.span, key) && key_watch_wants(w, ch->after == NULL);
}

/* Finds the watch's next change, which stays the next until `advance`. It does not pause within
 * the revision `begun`, so a notice is only ever cut before another event. */
static enum key_outcome peek(struct key_watch *w, struct key_pass *pass, struct cursor *at,
	int64_t begun, const struct key_change **ret)
{
	const struct key_history *history = pass->s->config.key_history;
	uint32_t id = pass->info.id;
	if (has_hits(w)) { /* K1: hits come before the history */
		*ret = key_history_at(
			history, id, key_history_seek(history, id, w->hits[w->hits_taken]));
		ASSERT(*ret != NULL && (*ret)->number == w->hits[w->hits_taken].number);
		return KEY_FOUND;
	}
	if (w->is_indexed)
		return KEY_END;
	if (!at->is_set)
		*at = (struct cursor){ key_history_seek(history, id, w->next), true };
	for (;; at->index++) {
		at->index = key_history_skip(history, id, at->index, w->node.span, &pass->steps);
		const struct key_change *ch = key_history_at(history, id, at->index);
		if (ch == NULL)
			return KEY_END;
		w->next = (struct key_place){ ch->revision, ch->number };
		if (concerns(w, pass, ch)) {
			*ret = ch;
			return KEY_FOUND;
		}
		if (pass->steps <= 0 && ch->revision != begun) {
			w->next.number++;
			return KEY_PAUSED;
		}
	}
}

static void advance(struct key_watch *w, struct cursor *at)
{
	if (has_hits(w)) {
		w->hits_taken++;
	} else {
		w->next.number++;
		at->index++;
	}
}

/* ---- a turn ---- */

/* KEY_FOUND if the watch may be shown the change. */
static enum key_outcome offer(struct draft *draft, const struct key_watch *w, struct key_pass *pass,
	const struct key_change *ch)
{
	enum key_outcome outcome = key_watch_awaits_listing(pass, w->flags, w->node.span)
					   ? KEY_FOUND
					   : pass_check_change(pass, w->node.span, ch,
						     ch->revision > w->created_revision);
	if (outcome == KEY_FOUND)
		add_event(draft, pass, w, ch);
	else if (ch->revision == draft->revision)
		drop_last_revision(draft);
	return outcome;
}

/* Each page makes one notice. A SIGNAL watch needs no page, since its client reads again in any case. */
static enum key_outcome fill_from_archive(
	struct draft *draft, struct key_watch *w, struct key_pass *pass)
{
	if (w->flags & KEYS_WATCH_FLAG_SIGNAL) {
		pass->forgotten = pass_floor(pass);
		return KEY_FORGOTTEN;
	}
	enum key_outcome outcome = pass_take_page(pass, w,
		&(struct key_page){ .slot = PAGE_OF_WATCH,
			.span = w->node.span,
			.next = w->next,
			.skips_puts = !key_watch_wants(w, false),
			.skips_deletes = !key_watch_wants(w, true),
			.wants_new_values = true,
			.old_values_until = w->flags & KEYS_WATCH_FLAG_PREVIOUS ? INT64_MAX : 0 },
		&draft->page);
	const struct key_change *ch;
	for (size_t i = 0;
		outcome == KEY_FOUND && (ch = key_changes_at(&draft->page->changes, i)) != NULL;
		i++)
		outcome = offer(draft, w, pass, ch);
	if (outcome == KEY_FOUND) {
		w->next = draft->page->next;
		draft->more = draft->page->is_cut;
	}
	return outcome;
}

/* A watch of one key from its last put needs no past: the live pair is its only event. False for any other. */
static bool fill_from_tree(struct draft *draft, struct key_watch *w, struct key_pass *pass)
{
	if (w->node.span.end.len > 0 || w->next.number > 0 ||
		w->next.revision < pass->info.compacted)
		return false;
	struct keyspace_scan scan;
	keyspace_scan_span(pass->ks, w->node.span, false, NULL, &scan);
	const struct rt_blob *block = keyspace_scan_next(&scan);
	if (block == NULL ||
		!pass_may_read(pass, keyspace_key(block), keyspace_scan_readers(&scan)))
		return false;
	struct keys_pair pair = keyspace_pair(block);
	if (pair.mod_revision != w->next.revision ||
		(pair.version > 1 && (w->flags & KEYS_WATCH_FLAG_PREVIOUS)))
		return false;
	if (key_watch_wants(w, false))
		add_event(draft, pass, w,
			&(struct key_change){ .revision = pair.mod_revision,
				.after = (struct rt_blob *)(uintptr_t)block });
	key_watch_caught_up(w);
	return true;
}

/* KEY_END if the key history has the watch's next change, or it has none. */
static enum key_outcome enter_key_history(
	struct draft *draft, struct key_watch *w, struct key_pass *pass)
{
	if (w->is_indexed && !has_hits(w))
		return KEY_END;
	struct key_place next = has_hits(w) ? w->hits[w->hits_taken] : w->next;
	if (!has_hits(w) && pass->c->keys->pages[PAGE_OF_WATCH].owner != w &&
		pass_is_unchanged(pass, w->node.span, next.revision - 1)) {
		key_watch_caught_up(w);
		return KEY_END;
	}
	if (next.revision > pass_floor(pass))
		return KEY_END;
	key_watch_rewind(w, next);
	enum key_outcome outcome = fill_from_archive(draft, w, pass);
	bool is_missing = draft->page == NULL && outcome != KEY_PAUSED;
	return is_missing && fill_from_tree(draft, w, pass) ? KEY_END : outcome;
}

/* KEY_END if the watch has caught up. KEY_FOUND or KEY_PAUSED if there is more for its next turn. */
static enum key_outcome fill(struct draft *draft, struct key_watch *w, struct key_pass *pass)
{
	struct cursor at = { 0 };
	const struct key_change *ch = NULL;
	while (draft->count == 0 || (w->flags & KEYS_WATCH_FLAG_SIGNAL) == 0) {
		enum key_outcome outcome = peek(w, pass, &at, draft->revision, &ch);
		if (outcome != KEY_FOUND)
			return outcome;
		bool goes_on = ch->revision == draft->revision;
		if (goes_on ? draft->bytes >= NOTICE_CUT_BYTES
			    : draft->count > 0 &&
					(draft->bytes >= NOTICE_BYTES || pass->steps <= 0)) {
			draft->more = goes_on;
			break;
		}
		if ((outcome = offer(draft, w, pass, ch)) != KEY_FOUND)
			return outcome;
		advance(w, &at);
	}
	return KEY_FOUND;
}

enum watch_state key_watch_run(struct key_watch *w, struct key_pass *pass)
{
	struct draft draft = { 0 };
	rt_buf_clear(&pass->s->keys->events);
	enum key_outcome outcome = enter_key_history(&draft, w, pass);
	if (outcome == KEY_PAUSED)
		return WATCH_NEEDS_PAGE;
	if (outcome == KEY_END)
		outcome = fill(&draft, w, pass);
	if (outcome == KEY_DENIED)
		pass_audit_watch(pass, w->node.span);
	if (draft.count > 0 && !key_watch_awaits_listing(pass, w->flags, w->node.span) &&
		!pass_roles_allow(pass, w->node.span)) {
		draft.count = 0;
		outcome = KEY_DENIED;
	}

	if (draft.count > 0 && (w->flags & KEYS_WATCH_FLAG_SIGNAL)) {
		key_notice_send(pass, w->id, KEYS_NOTICE_KIND_EVENTS);
		return WATCH_ENDED;
	}
	if (draft.count > 0)
		send_events(
			&draft, pass, w, outcome == KEY_END ? pass->info.revision : draft.revision);
	pass_free_page(pass, draft.page);
	if (outcome == KEY_DENIED || outcome == KEY_ELSEWHERE) {
		key_notice_send(pass, w->id,
			outcome == KEY_DENIED ? KEYS_NOTICE_KIND_DENIED
					      : KEYS_NOTICE_KIND_ELSEWHERE);
		return WATCH_ENDED;
	}
	if (outcome == KEY_FORGOTTEN) {
		pass->s->stats.key_history_misses += pass->forgotten >= pass->info.compacted;
		key_notice_send(pass, w->id, KEYS_NOTICE_KIND_COMPACTED);
		return WATCH_ENDED;
	}
	if (outcome != KEY_END)
		return WATCH_BEHIND;
	key_watch_caught_up(w);
	if (w->owes_progress && pass->info.revision >= w->start_revision - 1)
		key_notice_send(pass, w->id, KEYS_NOTICE_KIND_PROGRESS);
	w->owes_progress = false;
	return WATCH_IDLE;
}
