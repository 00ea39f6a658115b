#include "tools/pando/tree/found.h"

#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

struct found_node *found_add(
	struct found *f, const char *path, unsigned depth, const struct pando_stat *stat)
{
	RT_MAKE_ROOM(f->nodes, f->count, f->cap, 64);
	f->nodes[f->count] = (struct found_node){ *stat, f->paths.len, .depth = depth };
	f->paths.max = SIZE_MAX;
	rt_buf_put(&f->paths, path, strlen(path) + 1);
	return &f->nodes[f->count++];
}

static void add_match(struct found *f, size_t first, size_t count)
{
	RT_MAKE_ROOM(f->matches, f->match_count, f->match_cap, 64);
	f->matches[f->match_count++] = (struct found_match){ first, count };
}

void found_choose_each(struct found *f)
{
	for (size_t i = 0; i < f->count; i++)
		if (f->nodes[i].is_wanted)
			add_match(f, i, 1);
}

/* A deletion leaves a zxid but no time. Zxids rise with time, so it is old if any later zxid is. If a clock has been
 * wrong, a recent write can have a lower zxid than an old one, and then nothing from that write on counts as old. */
static int64_t last_old_zxid(const struct found *f, struct idle_since since)
{
	int64_t old = since.zxid, recent = INT64_MAX;
	for (const struct found_node *n = f->nodes; n < f->nodes + f->count; n++) {
		const int64_t pairs[][2] = { { n->stat.czxid, n->stat.ctime },
			{ n->stat.mzxid, n->stat.mtime } };
		for (size_t i = 0; i < 2; i++) {
			int64_t zxid = pairs[i][0], time_ms = pairs[i][1];
			if (time_ms > since.time_ms && zxid > 0 && zxid < recent)
				recent = zxid;
			else if (time_ms > 0 && time_ms <= since.time_ms && zxid > old)
				old = zxid;
		}
	}
	return old < recent ? old : recent - 1;
}

static bool is_old(const struct pando_stat *s, int64_t time_ms, int64_t old_zxid)
{
	return s->mtime > 0 && s->mtime <= time_ms &&
	       (s->pzxid <= s->mzxid || s->pzxid <= old_zxid);
}

void found_choose_idle(struct found *f, struct idle_since since)
{
	int64_t old_zxid = last_old_zxid(f, since);
	/* Going backwards, the next node above a busy one's depth is its parent. */
	unsigned busy_depth = 0;
	for (size_t i = f->count; i-- > 0;) {
		struct found_node *n = &f->nodes[i];
		n->is_busy |= n->depth < busy_depth || !is_old(&n->stat, since.time_ms, old_zxid);
		busy_depth = n->is_busy ? n->depth : busy_depth;
	}
	for (size_t i = 0, end; i < f->count; i = end) {
		const struct found_node *top = &f->nodes[i];
		end = i + 1;
		if (top->is_busy || !top->is_wanted)
			continue;
		while (end < f->count && f->nodes[end].depth > top->depth)
			end++;
		add_match(f, i, end - i);
	}
}

void found_done(struct found *f)
{
	rt_free(f->nodes);
	rt_free(f->matches);
	rt_buf_done(&f->paths);
}
