/* From a time to a zxid. Entries have their leader's time, so a new leader or a clock that is set can make it jump. The
 * steps divide the history into runs in which time only advances, and a time means a state if one run claims it. */
#include "daemon/history/history_int.h"

struct run_of_time {
	int64_t after_zxid, last_zxid;
	int64_t first_time_ms, last_time_ms;
};

static struct run_of_time run_at(const struct history *h, size_t i)
{
	struct run_of_time run = { h->meta.oldest_zxid, h->meta.zxid, h->meta.oldest_time_ms,
		h->meta.time_ms };
	if (i > 0) {
		run.after_zxid = h->steps[i - 1].zxid - 1;
		run.first_time_ms = h->steps[i - 1].time_ms;
	}
	if (i < h->step_count) {
		run.last_zxid = h->steps[i].zxid - 1;
		run.last_time_ms = h->steps[i].previous_time_ms;
	}
	return run;
}

static void remove_step(struct history *h, size_t i)
{
	h->step_count--;
	memmove(&h->steps[i], &h->steps[i + 1], (h->step_count - i) * sizeof *h->steps);
	h->has_new_lists = true;
}

void steps_prune(struct history *h)
{
	while (h->step_count > 0 && h->steps[0].zxid <= h->meta.oldest_zxid)
		remove_step(h, 0);
}

void steps_add(struct history *h, struct disk_history_step step)
{
	if (h->step_count > 0 && step.zxid <= h->steps[h->step_count - 1].zxid)
		return; /* replayed */
	if (h->step_count == LIMIT_HISTORY_STEPS) {
		/* Forgetting a step forwards only makes more times ambiguous. */
		size_t i = 0;
		while (i < h->step_count && h->steps[i].time_ms < h->steps[i].previous_time_ms)
			i++;
		if (i < h->step_count)
			remove_step(h, i);
		else
			history_raise_oldest(h, h->steps[0].zxid, h->steps[0].time_ms);
	}
	ASSERT(h->step_count < LIMIT_HISTORY_STEPS);
	h->steps[h->step_count++] = step;
	h->has_new_lists = true;
}

/* Finds the run that has the time, or that ends before it and is followed by the next later one. Returns a ZK_ code. */
static int32_t find_run(const struct history *h, int64_t time_ms, struct run_of_time *ret)
{
	size_t claims = 0, before = SIZE_MAX, after = SIZE_MAX;
	for (size_t i = 0; i <= h->step_count; i++) {
		struct run_of_time run = run_at(h, i);
		if (run.first_time_ms > time_ms) {
			if (after == SIZE_MAX || run.first_time_ms < run_at(h, after).first_time_ms)
				after = i;
		} else if (run.last_time_ms <= time_ms) {
			if (before == SIZE_MAX ||
				run.last_time_ms >= run_at(h, before).last_time_ms)
				before = i;
		} else {
			claims++;
			*ret = run;
		}
	}
	if (claims > 0)
		return claims == 1 ? ZK_OK : ZK_HISTORY_AMBIGUOUS;
	if (before == SIZE_MAX)
		return ZK_HISTORY_PRUNED;
	*ret = run_at(h, before);
	/* A last run that began before the time has lasted until now, although no entry shows it. */
	bool is_overlapped = before < h->step_count &&
			     run_at(h, h->step_count).first_time_ms <= time_ms;
	bool is_next = before == h->step_count || after == before + 1;
	return is_next && !is_overlapped ? ZK_OK : ZK_HISTORY_AMBIGUOUS;
}

struct instant {
	struct run_of_time run;
	int64_t time_ms;
	int64_t earliest, latest; /* zxids, between which no change is kept */
	bool is_blurred;          /* a dropped change may lie between the time and `latest` */
};

static bool is_later(const struct instant *t, int64_t zxid, int64_t time_ms)
{
	return zxid > t->run.last_zxid || (zxid > t->run.after_zxid && time_ms > t->time_ms);
}

static bool ends_later(const struct disk_history_block *head, const void *arg)
{
	return is_later(arg, head->last_zxid, head->time_ms);
}

static void find_neighbours(struct history *h, struct instant *t)
{
	int64_t block = block_search(h, h->meta.first_block, h->meta.next_block, ends_later, t);
	struct disk_history_block head;
	struct rt_reader r;
	t->earliest = h->meta.oldest_zxid;
	t->latest = t->run.last_zxid;
	if (block > h->meta.first_block && block_head(h, block - 1, &head))
		t->earliest = head.last_zxid;
	if (block == h->meta.next_block || !block_read(h, block, &r))
		return;
	for (struct record record; record_decode(&r, &record);) {
		const struct wire_history_change *c = &record.change;
		if (is_later(t, c->zxid, c->time_ms)) {
			t->latest = c->zxid - 1 < t->latest ? c->zxid - 1 : t->latest;
			return;
		}
		t->earliest = c->zxid;
	}
}

/* Changes that were not kept, up to this one, may lie between the neighbours. */
static void note_dropped(struct instant *t, int64_t last_zxid, int64_t last_time_ms)
{
	if (last_zxid <= t->earliest)
		return;
	if (is_later(t, last_zxid, last_time_ms))
		t->is_blurred = true;
	else
		t->earliest = last_zxid;
}

static bool visit_fold(void *arg, const struct record *r)
{
	if (r->fold.count > 0)
		note_dropped(arg, r->fold.last_zxid, r->fold.last_time_ms);
	return true;
}

int32_t time_resolve(struct history *h, int64_t time_ms, int64_t *ret_zxid)
{
	struct instant t = { .time_ms = time_ms };
	int32_t err = find_run(h, time_ms, &t.run);
	if (err != ZK_OK)
		return err;
	find_neighbours(h, &t);
	for (uint32_t i = 0; i < h->gap_count; i++) {
		const struct wire_history_gap *gap = &h->gaps[i];
		if (!is_later(&t, gap->last_zxid, gap->last_time_ms) ||
			gap->after_zxid >= t.run.last_zxid)
			continue;
		if (!is_later(&t, gap->after_zxid, gap->after_time_ms))
			return ZK_HISTORY_GAP;
		t.latest = t.latest < gap->after_zxid ? t.latest : gap->after_zxid;
	}
	for (uint32_t i = 0; i < h->gap_count; i++)
		if (!is_later(&t, h->gaps[i].last_zxid, h->gaps[i].last_time_ms))
			note_dropped(&t, h->gaps[i].last_zxid, h->gaps[i].last_time_ms);
	for (size_t i = 0; i < h->subtree_gaps.count; i++)
		note_dropped(&t, h->subtree_gaps.v[i].gap.last_zxid,
			h->subtree_gaps.v[i].gap.last_time_ms);
	struct scan folds = { .keys = keys_of_folds(h),
		.from = folds_start(h, t.earliest),
		.to = position_after(t.earliest),
		.backwards = true,
		.visit = visit_fold,
		.arg = &t };
	/* The earliest is never wrong: at worst a path is unknown there that would be known later. The latest could
	 * list a node whose creation was folded, and came after the time. */
	int64_t zxid = scan_run(h, &folds) && !t.is_blurred ? t.latest : t.earliest;
	*ret_zxid = zxid > h->meta.oldest_zxid ? zxid : h->meta.oldest_zxid;
	return ZK_OK;
}
