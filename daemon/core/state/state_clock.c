/* Elapsed time: the clock for TTLs, unused containers and the retention of results. It advances only while a leader
 * runs, at the rate of that leader's monotonic clock, whatever the wall clocks do.
 *
 * Entries and Stats carry wall-clock timestamps. A leader flags an entry as CLOCK_STEP whenever its timestamp does not
 * continue the previous one at the monotonic rate: after an election, and after the wall clock was set. No time elapses
 * across such a step. It starts an epoch, within which timestamps and elapsed time differ by a constant offset. So a
 * znode's zxid and timestamp give its age, and no znode needs a second timestamp.
 *
 * Before the first step, elapsed time is the timestamp itself, as it was below level 3.
 *
 * T1  from the first step on, elapsed time never decreases
 * T2  merging epochs can make a znode look younger, but never older */
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_mem.h"

/* Keeps sums of times from overflowing, whatever an entry or a state file says. */
#define TIME_LIMIT_MS (INT64_C(1) << 60)

static int64_t smaller(int64_t a, int64_t b) { return a < b ? a : b; }

static int64_t clamp(int64_t ms) { return ms < 0 ? 0 : smaller(ms, TIME_LIMIT_MS); }

static int64_t offset_of(const struct disk_clock_epoch *e) { return e->time_ms - e->elapsed_ms; }

int64_t state_elapsed_ms(const struct state *s, int64_t time_ms)
{
	const struct state_clock *k = &s->clock;
	if (k->count == 0)
		return time_ms;
	time_ms = clamp(time_ms);
	return clamp((time_ms > k->time_ms ? time_ms : k->time_ms) -
		     offset_of(&k->epochs[k->count - 1]));
}

int64_t elapsed_at(const struct state *s, int64_t zxid, int64_t time_ms)
{
	const struct state_clock *k = &s->clock;
	if (k->count == 0)
		return time_ms;
	uint32_t next = k->count;
	while (next > 0 && k->epochs[next - 1].zxid > zxid)
		next--;
	int64_t ms = clamp(time_ms) - (next > 0 ? offset_of(&k->epochs[next - 1]) : 0);
	/* Nothing is younger than the epoch after it. That corrects future timestamps from before the first step. */
	return next < k->count ? smaller(ms, k->epochs[next].elapsed_ms) : ms;
}

int64_t elapsed_deadline(const struct state *s, int64_t zxid, int64_t deadline_ms)
{
	const struct state_clock *k = &s->clock;
	if (k->count == 0 || zxid >= k->epochs[0].zxid)
		return deadline_ms;
	return smaller(deadline_ms, k->epochs[0].elapsed_ms + DISK_OLD_RESULTS_MS);
}

static uint64_t distance(const struct disk_clock_epoch *e)
{
	int64_t step_ms = offset_of(&e[1]) - offset_of(&e[0]);
	return (uint64_t)(step_ms < 0 ? -step_ms : step_ms);
}

/* Merges the two neighbouring epochs with the smallest step between them. */
static void merge_closest(struct state_clock *k)
{
	ASSERT(k->count >= 2);
	uint32_t at = 0;
	for (uint32_t i = 1; i + 1 < k->count; i++)
		if (distance(&k->epochs[i]) < distance(&k->epochs[at]))
			at = i;
	struct disk_clock_epoch *e = &k->epochs[at];
	e->time_ms = e->elapsed_ms + smaller(offset_of(&e[0]), offset_of(&e[1])); /* T2 */
	k->count--;
	memmove(e + 1, e + 2, (k->count - at - 1) * sizeof *e);
}

static void begin_epoch(const struct op_context *c)
{
	struct state *s = c->s;
	struct state_clock *k = &s->clock;
	struct disk_clock_epoch epoch = { .zxid = c->zxid, .time_ms = clamp(c->time_ms) };
	epoch.elapsed_ms = k->count > 0 ? state_elapsed_ms(s, k->time_ms) : epoch.time_ms; /* T1 */
	if (k->count == 0)
		ttl_requeue(s, epoch.elapsed_ms);
	if (k->count == DISK_CLOCK_EPOCHS)
		merge_closest(k);
	ASSERT(k->count < DISK_CLOCK_EPOCHS);
	k->epochs[k->count++] = epoch;
	k->time_ms = epoch.time_ms;
	/* No time elapses across a step of the clock. */
	ASSERT(state_elapsed_ms(s, k->time_ms) == epoch.elapsed_ms);

	size_t bytes = (size_t)k->count * DISK_CLOCK_EPOCH_BYTES;
	struct rt_writer w = rt_writer_of(feed_alloc(c->fb, bytes), bytes);
	struct change *ch = feed_change(c->fb);
	ch->kind = CHANGE_CLOCK;
	ch->zxid = c->zxid;
	ch->epochs = rt_slice_of(w.p, bytes);
	for (uint32_t i = 0; i < k->count; i++)
		disk_clock_epoch_encode(&w, &k->epochs[i]);
	ASSERT(!w.full && w.p == w.end);
	s->digest -= k->digest;
	k->digest = digest_of_clock(ch->epochs);
	s->digest += k->digest;
}

int64_t elapsed_advance(const struct op_context *c)
{
	struct state_clock *k = &c->s->clock;
	/* Raft stamps its own entries at level 1, without regard to steps. */
	if (c->level >= DISK_CLOCK_LEVEL) {
		if (c->flags & DISK_ENTRY_FLAG_CLOCK_STEP)
			begin_epoch(c);
		else if (k->count > 0 && clamp(c->time_ms) > k->time_ms)
			k->time_ms = clamp(c->time_ms);
	}
	return state_elapsed_ms(c->s, k->count > 0 ? k->time_ms : c->time_ms);
}

bool state_clock_time(const struct state *s, int64_t *ret_time_ms)
{
	if (s->clock.count > 0)
		*ret_time_ms = s->clock.time_ms;
	return s->clock.count > 0;
}

bool state_load_clock(struct state *s, const struct disk_clock *row, int64_t time_ms)
{
	struct state_clock *k = &s->clock;
	struct rt_reader r = rt_reader_of(row->epochs.p, row->epochs.len);
	uint32_t count = 0;
	if (k->count != 0 || row->epochs.len == 0 || clamp(time_ms) != time_ms)
		return false;
	for (; rt_left(&r) > 0; count++) {
		struct disk_clock_epoch e;
		if (count == DISK_CLOCK_EPOCHS || disk_clock_epoch_decode(&r, &e) != 0 ||
			clamp(e.elapsed_ms) != e.elapsed_ms || e.time_ms > TIME_LIMIT_MS ||
			e.time_ms < e.elapsed_ms - TIME_LIMIT_MS ||
			(count > 0 && e.zxid <= k->epochs[count - 1].zxid))
			return false;
		k->epochs[count] = e;
	}
	k->count = count;
	k->time_ms = time_ms;
	k->digest = digest_of_clock(row->epochs);
	s->digest += k->digest;
	return true;
}
