/* A member that has missed revisions, as after a snapshot, borrows a sketch of them from the others. Then idle watchers
 * resume there even if they know no other member.
 *
 * Committed changes are the same everywhere, so an answer is true whoever gives it and however late or often it comes.
 * An answer has no values, so it needs no restrictions. It does have keys, so both members must have the same purges
 * and exclusions. */
#include "daemon/archive/archive_int.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_auto.h"

static void put_message(
	const struct archive *a, int64_t last, struct rt_slice entries, struct rt_buf *out)
{
	const struct summary *s = &a->summary;
	struct peer_sketch m = { s->settings, s->purge_zxid, s->sketch_floor, last, entries };
	RT_APPEND(out, peer_sketch, &m);
}

void archive_ask_peers(struct archive *a, struct rt_buf *out)
{
	if (a->asks_left == 0 || a->summary.sketch_floor <= 1) /* nothing happens at revision 1 */
		return;
	a->asks_left--;
	put_message(a, a->summary.sketch_floor, (struct rt_slice){ 0 }, out);
}

static void lend(struct archive *a, int64_t last, struct rt_buf *out)
{
	const struct summary *s = &a->summary;
	if (last <= s->sketch_floor || last >= a->head.revision)
		return;
	bool is_whole = true;
	AUTO(rt_buf_done) struct rt_buf sketch = { .max = SIZE_MAX };
	sketch_merge(&sketch, rt_slice_of(s->sketch.p, s->sketch.len), last);
	for (size_t i = 0; i < a->count && a->segments[i].first.revision <= last; i++)
		if (key_place_precedes(s->sketched, segment_end(a, i)))
			is_whole &= segment_sketch(a, i, last, &sketch);
	if (is_whole)
		put_message(a, last, rt_buf_view(&sketch), out);
}

void archive_hear_peer(struct archive *a, struct rt_slice message, struct rt_buf *out)
{
	struct summary *s = &a->summary;
	struct rt_reader r = rt_reader_of(message.p, message.len);
	struct peer_sketch m;
	if (peer_sketch_decode(&r, &m) != 0 || m.settings != s->settings ||
		m.purge_zxid != s->purge_zxid)
		return;
	if (m.entries.p == NULL) {
		lend(a, m.last, out);
		/* A3: the sketch has every change after its floor */
	} else if (m.floor < s->sketch_floor && m.last >= s->sketch_floor) {
		sketch_merge(&s->sketch, m.entries, s->sketch_floor);
		s->sketch_floor = m.floor;
		a->is_summary_stale = true;
	}
}
