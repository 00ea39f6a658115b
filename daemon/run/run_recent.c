#include "daemon/run/run_int.h"

#include <string.h>

/* Out of step with the 100 ms over which a CPU quota is usually enforced. */
#define STALL_SAMPLE_MS 937
#define STALL_LATE_MS 30
#define LINK_SAMPLE_MS 1000

/* A thread without work gets a CPU promptly even under full load, unless the whole process is throttled or paused.
 * Its alarms keep to a fixed schedule, so the share of late ones estimates the share of the time in stalls. */
int recent_await_signal(struct run_recent *recent, const sigset_t *signals)
{
	for (int64_t due_ms = run_now_ms();;) {
		int64_t now_ms = run_now_ms();
		for (; due_ms <= now_ms; due_ms += STALL_SAMPLE_MS)
			if (now_ms - due_ms >= STALL_LATE_MS)
				window_add(&recent->stalled_ms, due_ms, STALL_SAMPLE_MS);
		_Static_assert(STALL_SAMPLE_MS < 1000, "the wait fits tv_nsec");
		struct timespec wait = { .tv_nsec = (long)(due_ms - now_ms) * 1000000 };
		int received = sigtimedwait(signals, NULL, &wait);
		if (received > 0)
			return received;
	}
}

void recent_sample_links(struct run *r, const struct node_status *st, int64_t now_ms)
{
	if (r->pr == NULL || now_ms < r->recent.links_due_ms)
		return;
	r->recent.links_due_ms = now_ms + LINK_SAMPLE_MS;
	for (uint32_t i = 0; i < st->member_count; i++) {
		uint32_t id = st->members[i].server_id;
		struct pr_loss loss = pr_sample_loss(r->pr, id, now_ms);
		pthread_mutex_lock(&r->standing.mutex);
		r->recent.links[i] =
			(struct admin_link){ id, loss.sent_packets, loss.lost_packets };
		pthread_mutex_unlock(&r->standing.mutex);
	}
}

/* 0 for a start of 0. */
static uint64_t elapsed_ms(int64_t start_ms, int64_t now_ms)
{
	return start_ms > 0 && now_ms > start_ms ? (uint64_t)(now_ms - start_ms) : 0;
}

void recent_report(struct run *r, int64_t now_ms, struct admin_recent *ret)
{
	const struct window_histogram *fsyncs = &r->data.gauges.recent_fsyncs;
	int64_t began_ms = atomic_load(&r->data.gauges.fsync_began_us) / 1000;
	/* Idle time says nothing about the disk, so it neither raises nor clears a finding. */
	int64_t synced_ms = window_latest_ms(&fsyncs->us);
	ret->fsyncs = window_durations(fsyncs, synced_ms);
	ret->fsync_us_max = window_total(&fsyncs->us, synced_ms).max;
	ret->fsync_pending_ms = elapsed_ms(began_ms, now_ms);
	ret->flush_stalled_ms = elapsed_ms(atomic_load(&r->data.gauges.flush_awaited_ms), now_ms) +
				window_total(&r->data.gauges.slow_slices_ms, now_ms).sum;
	ret->stalled_ms = window_total(&r->recent.stalled_ms, now_ms).sum;
	pthread_mutex_lock(&r->standing.mutex);
	memcpy(ret->links, r->recent.links, sizeof ret->links);
	pthread_mutex_unlock(&r->standing.mutex);
}
