/* What a server in process has on its disk, when it has no real one: the whole log, and no state file. */
#include "tests/lib/c/inproc_int.h"

#include "schema/disk_gen.h"
#include "schema/runtime/rt_mem.h"

/* ---- entries that other servers need ---- */

struct inproc_job {
	struct inproc_job *next;
	struct raft_fetch fetch;
};

static void jobs_add(struct inproc *p, const struct node_effects *fx)
{
	ASSERT(fx->want_count == 0 &&
		fx->take == NULL); /* who has the whole log needs nobody's state */
	struct inproc_job **at = &p->jobs;
	while (*at != NULL)
		at = &(*at)->next;
	for (size_t i = 0; i < fx->fetch_count; i++, at = &(*at)->next) {
		*at = rt_alloc(sizeof **at);
		**at = (struct inproc_job){ .fetch = fx->fetches[i] };
	}
}

void disk_jobs_drop(struct inproc *p)
{
	while (p->jobs != NULL) {
		struct inproc_job *j = p->jobs;
		p->jobs = j->next;
		rt_free(j);
	}
}

/* ---- the log ---- */

static void entry_free(struct inproc_entry *e) { rt_free((void *)(uintptr_t)e->payload.p); }

void disk_cut(struct inproc *p, size_t count)
{
	while (p->log_count > count)
		entry_free(&p->log[--p->log_count]);
}

/* Takes the entry over. One that is there already takes back everything from there on. */
static void log_put(struct inproc *p, const struct inproc_entry *e)
{
	if (p->log_count > 0 && e->index < p->log[0].index + p->log_count)
		disk_cut(p, e->index - p->log[0].index);
	if (p->log_count == p->log_cap) {
		p->log_cap = p->log_cap ? p->log_cap * 2 : 64;
		p->log = rt_realloc(p->log, p->log_cap * sizeof *p->log);
	}
	ASSERT(p->log_count == 0 || e->index == p->log[p->log_count - 1].index + 1);
	p->log[p->log_count++] = *e;
}

/* Entries and hard state to the log, as core_persist gives them to the log thread. */
void disk_write(struct inproc *p, const struct node_effects *fx)
{
	if (p->config.effects == NULL)
		jobs_add(p, fx);
	if (fx->write == 0)
		return;
	struct inproc_write *w = rt_alloc(sizeof *w + fx->persist_count * sizeof w->entries[0]);
	*w = (struct inproc_write){ .number = fx->write,
		.hard_state_dirty = fx->hard_state_dirty,
		.hard_state = fx->hard_state,
		.count = fx->persist_count };
	for (uint64_t i = 0; i < fx->persist_count; i++) {
		const struct raft_entry *e = node_entry(p->node, fx->persist_first + i);
		uint8_t *copy = rt_alloc(e->payload.len);
		memcpy(copy, e->payload.p, e->payload.len);
		if (p->config.logs != NULL)
			p->config.logs(p->config.arg, e);
		w->entries[i] = (struct inproc_entry){ e->term, e->index,
			rt_slice_of(copy, e->payload.len), e->payload };
	}
	struct inproc_write **at = &p->writes;
	while (*at != NULL)
		at = &(*at)->next;
	*at = w;
}

void disk_write_check(const struct inproc_write *w)
{
	for (size_t i = 0; i < w->count; i++)
		ASSERT(rt_slice_eq(w->entries[i].payload, w->entries[i].source));
}

/* The oldest write: so many of its entries reach the disk. */
void disk_write_done(struct inproc *p, size_t entries)
{
	struct inproc_write *w = p->writes;
	p->writes = w->next;
	if (w->hard_state_dirty) {
		p->hard_state = w->hard_state;
		p->damaged = p->damaged && w->hard_state.mend_index == 0;
	}
	for (size_t i = 0; i < w->count; i++)
		if (i < entries && p->config.effects == NULL)
			log_put(p, &w->entries[i]);
		else
			entry_free(&w->entries[i]);
	rt_free(w);
}

/* ---- for others ---- */

/* From what is synced: anything else is in memory. */
static void fetch(struct inproc *p, const struct raft_fetch *f)
{
	struct raft_entry list[64];
	uint32_t n = 0, bytes = 0;
	for (uint64_t i = f->first; i <= f->last && i <= p->log_count && n < 64 && bytes < f->bytes;
		i++) {
		const struct inproc_entry *e = &p->log[i - 1];
		list[n++] = (struct raft_entry){
			.term = e->term, .index = e->index, .payload = e->payload
		};
		bytes += e->payload.len;
	}
	inproc_step(
		p, &(struct node_event){
			   .kind = NODE_FETCHED, .peer = f->peer, .entries = list, .count = n });
}

bool disk_jobs(struct inproc *p)
{
	bool did = p->jobs != NULL;
	struct inproc_job *all = p->jobs, *next;
	p->jobs = NULL;
	for (; all != NULL; all = next) {
		next = all->next;
		fetch(p, &all->fetch);
		rt_free(all);
	}
	return did;
}
