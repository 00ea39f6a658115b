/* What a server in process has on its disk, when it has no real one: the whole log, and no state file. */
#include "tests/lib/inproc_int.h"

#include "schema/disk_gen.h"
#include "schema/runtime/rt_mem.h"

/* ---- orders for its threads ---- */

struct inproc_job {
	struct inproc_job *next;
	enum job_kind { JOB_FETCH, JOB_WANT, JOB_TAKE } kind;
	uint32_t peer;
	struct raft_fetch fetch;
	struct raft_want want;
	struct raft_piece piece;
	uint8_t *bytes; /* the piece's */
};

static void job_free(struct inproc_job *j)
{
	rt_free(j->bytes);
	rt_free(j);
}

/* However slow a disk is, orders for it do not pile up: one of a kind for each other server. */
static struct inproc_job *job_new(struct inproc *p, enum job_kind kind, uint32_t peer)
{
	struct inproc_job **at = &p->jobs;
	for (; *at != NULL; at = &(*at)->next)
		if ((*at)->kind == kind && (*at)->peer == peer)
			UNREACHABLE("orders for a slow disk pile up");
	*at = rt_alloc(sizeof **at);
	**at = (struct inproc_job){ .kind = kind, .peer = peer };
	return *at;
}

static void jobs_add(struct inproc *p, const struct node_effects *fx)
{
	/* who was taken out, and is let in again, is a new one */
	for (struct inproc_job *j = p->jobs; j != NULL && fx->members_changed; j = j->next)
		j->peer = 0;
	for (size_t i = 0; i < fx->fetch_count; i++)
		job_new(p, JOB_FETCH, fx->fetches[i].peer)->fetch = fx->fetches[i];
	for (size_t i = 0; i < fx->want_count; i++)
		job_new(p, JOB_WANT, fx->wants[i].peer)->want = fx->wants[i];
	if (fx->take == NULL)
		return;
	struct inproc_job *j = job_new(p, JOB_TAKE, fx->take->peer);
	j->piece = *fx->take;
	j->bytes = rt_alloc(fx->take->bytes.len);
	memcpy(j->bytes, fx->take->bytes.p, fx->take->bytes.len);
	j->piece.bytes.p = j->bytes;
}

void disk_jobs_drop(struct inproc *p)
{
	while (p->jobs != NULL) {
		struct inproc_job *j = p->jobs;
		p->jobs = j->next;
		job_free(j);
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
		if (i < entries && p->config.store == NULL)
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

static bool ask_store(struct inproc *p, const struct inproc_job *j)
{
	const struct inproc_store *store = p->config.store;
	return j->kind == JOB_FETCH  ? store->fetch(p->config.arg, &j->fetch)
	       : j->kind == JOB_WANT ? store->want(p->config.arg, &j->want)
				     : store->take(p->config.arg, &j->piece);
}

bool disk_jobs(struct inproc *p)
{
	bool did = p->jobs != NULL;
	struct inproc_job *all = p->jobs, *next;
	bool lives = true;
	p->jobs = NULL;
	for (; all != NULL; all = next) {
		next = all->next;
		if (p->config.store != NULL)
			lives = lives && ask_store(p, all);
		else if (all->kind == JOB_FETCH)
			fetch(p, &all->fetch);
		else
			UNREACHABLE("who has the whole log needs nobody's state");
		job_free(all);
	}
	return did;
}
