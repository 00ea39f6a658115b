#include "daemon/disk/data/data_int.h"

void data_add_tap(struct data *r, const struct data_tap *tap)
{
	ASSERT(r->node == NULL && r->tap_count < DATA_TAPS_MAX);
	r->taps[r->tap_count++] = *tap;
}

void taps_begin(struct data *r, int64_t time_ms)
{
	for (const struct data_tap *t = r->taps; t < r->taps + r->tap_count; t++)
		if (t->begin != NULL)
			t->begin(t->arg, node_state(r->node), time_ms);
}

void data_taps_prepare(struct data *r, struct feed_batch *fb)
{
	for (const struct data_tap *t = r->taps; t < r->taps + r->tap_count; t++)
		if (t->wants_provenance == NULL || t->wants_provenance(t->arg, node_state(r->node)))
			fb->provenance = true;
	if (!fb->provenance)
		return;
	struct state_counts counts;
	state_counts(node_state(r->node), &counts);
	fb->max_pasts = budget_recorded_deletions(&r->budget, budget_occupied_bytes(&counts));
}

void taps_consume(struct data *r, const struct feed_batch *fb)
{
	for (const struct data_tap *t = r->taps; t < r->taps + r->tap_count; t++)
		t->consume(t->arg, fb, node_state(r->node));
}

bool taps_allow_flush(struct data *r, int64_t zxid, bool urgent)
{
	bool allowed = true;
	/* All taps are asked, so that they catch up at the same time. */
	for (const struct data_tap *t = r->taps; t < r->taps + r->tap_count; t++)
		allowed &= t->allows_flush(t->arg, zxid, urgent);
	return allowed;
}
