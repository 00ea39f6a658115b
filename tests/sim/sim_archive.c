#include "tests/sim/sim_archive.h"

#include "daemon/archive/archive_tap.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/inproc_int.h"
#include "tests/lib/c/sim_disk.h"
#include "tests/sim/sim_keys.h"

struct sim_archive {
	struct archive_tap tap; /* first */
	struct sim_disk disk;
	struct store_fs fs;
	struct archive_load *late; /* which a crash loses, and a page can overtake */
	struct sim_server *server;
	struct rt_list jobs; /* that wait for the directory, */
	int64_t since_us;    /* the first of them since then */
	bool is_draining;
};

struct job {
	struct rt_list link;
	struct archive_load *load; /* or else */
	struct key_page *page;
};

static void write_late(struct sim_archive *a)
{
	if (a->late != NULL)
		archive_tap_write(&a->tap, a->late, SIM_WALL_MS);
	a->late = NULL;
}

static void write_load(struct sim_archive *a, struct archive_load *load)
{
	write_late(a);
	a->late = load;
	if (load->syncs)
		write_late(a);
}

static void read_page(struct sim_archive *a, struct key_page *page)
{
	struct srv_message *m = srv_message_new(SRV_KEY_PAGE, page->shard);
	m->page = page;
	archive_read(a->tap.archive, page);
	write_late(a);
	a->server->sim->check.key_pages += page->changes.len > 0;
	inproc_answer(a->server->p, m);
}

static struct job take_job(struct sim_archive *a)
{
	struct job *first = rt_list_entry(a->jobs.next, struct job, link), job = *first;
	rt_list_remove(&first->link);
	rt_free(first);
	return job;
}

void sim_archive_poll(struct sim_server *s)
{
	struct sim_archive *a = s->archive;
	const struct sim_pace *pace = &s->paces[SIM_DATA_DIR];
	if (a == NULL)
		return;
	bool is_due = s->sim->now_us >= pace->until_us &&
		      s->sim->now_us >= a->since_us + pace->turn_us;
	while ((is_due || a->is_draining || !s->up) && !rt_list_empty(&a->jobs)) {
		struct job job = take_job(a);
		if (job.load != NULL)
			write_load(a, job.load);
		else
			read_page(a, job.page);
	}
}

void sim_archive_drain(struct sim_server *s)
{
	if (s->archive != NULL)
		s->archive->is_draining = true;
	sim_archive_poll(s);
}

static void add_job(struct sim_archive *a, struct archive_load *load, struct key_page *page)
{
	struct job *job = rt_alloc(sizeof *job);
	*job = (struct job){ .load = load, .page = page };
	bool is_first = rt_list_empty(&a->jobs);
	rt_list_append(&a->jobs, &job->link);
	if (is_first) {
		a->since_us = a->server->sim->now_us;
		sim_archive_poll(a->server);
	}
}

static void send_load(struct archive_tap *tap, struct archive_load *load)
{
	struct sim_archive *a = (struct sim_archive *)tap;
	struct sim_server *s = a->server;
	if (load->is_gap && !rt_list_empty(&a->jobs) && load->revision > s->overflow_revision)
		s->overflow_revision = load->revision;
	add_job(a, load, NULL);
}

static int64_t spare_bytes(void *arg) { return INT32_MAX; }

void sim_archive_open(struct sim_server *s, struct data *data)
{
	if (!keys_are_used(s->sim))
		return;
	if (s->archive == NULL) {
		s->archive = rt_calloc(1, sizeof *s->archive);
		sim_disk_init(&s->archive->disk);
		rt_list_init(&s->archive->jobs);
	}
	struct sim_archive *a = s->archive;
	a->fs = sim_disk_fs(&a->disk);
	a->server = s;
	a->is_draining = false;
	a->tap.send = send_load;
	a->tap.options = (struct archive_options){ .fs = &a->fs,
		.dir = SIM_FOLDER,
		.root = SIM_KEYS_ROOT,
		.max_bytes = INT32_MAX,
		.segment_bytes = 2048,
		.spare_bytes = spare_bytes };
	archive_tap_add(&a->tap, data);
}

void sim_archive_close(struct sim_server *s)
{
	struct sim_archive *a = s->archive;
	if (a == NULL)
		return;
	while (!rt_list_empty(&a->jobs)) {
		struct job job = take_job(a);
		if (job.load != NULL)
			archive_load_free(job.load);
		key_page_free(job.page);
	}
	if (a->late != NULL)
		archive_load_free(a->late);
	a->late = NULL;
	archive_tap_done(&a->tap);
	memset(&a->tap, 0, sizeof a->tap);
}

void sim_archive_power_fails(struct sim_server *s)
{
	if (s->archive != NULL)
		sim_disk_crash(&s->archive->disk,
			&(struct sim_crash){ SIM_KEEP_NONE, .rand = &s->sim->disk });
}

void sim_archive_free(struct sim_server *s)
{
	sim_archive_close(s);
	if (s->archive != NULL)
		sim_disk_done(&s->archive->disk);
	rt_free(s->archive);
	s->archive = NULL;
}

void sim_archive_ask(struct sim_server *s, struct srv_message *question)
{
	add_job(s->archive, NULL, question->page);
	question->page = NULL;
}
