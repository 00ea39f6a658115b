/* import --follow. It works in rounds: sync with the source, which delivers every earlier event; scan if events cannot
 * be trusted; apply. After a round the copy has every change up to the zxid of its sync. */
#include "tools/pando/tree/follow.h"

#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/tree/mirror.h"

enum {
	REPORT_MS = 5000,
	IDLE_ROUND_MS = 1000, /* to tell an unreachable source from an idle one */
	RETRY_MS = 1000,
	RESCAN_MIN_MS = 5000,
	RESCAN_FACTOR = 20,  /* scans take at most this fraction of the time */
	DIRTY_MAX = 1000000, /* beyond it, a scan is cheaper than remembering paths */
};

struct follower {
	struct app *app;
	struct mirror mirror;
	struct pando_watch *watch;
	struct pando_timer *timer;
	int64_t report_ms;
	int64_t rescan_ms; /* 0: by how long a scan takes */
	int64_t next_scan_ms;
	bool watching;        /* the watch is set, or the source cannot have one */
	bool scans_only;      /* the source cannot have a recursive watch */
	int64_t zxid;         /* the copy has every change up to this one; -1: not yet */
	int64_t source_zxid;  /* the highest that the source has shown */
	int64_t event_ms;     /* when the oldest event that no round has taken arrived; 0: none */
	int64_t behind_ms;    /* the copy may lack changes from this time on; 0 between rounds */
	int64_t worst_lag_ms; /* of the rounds since the last report; -1: none has ended */
	uint64_t losses_reported;
};

static void on_event(struct pando *client, const struct pando_event *event, void *arg)
{
	struct follower *f = arg;
	struct mirror *m = &f->mirror;
	if (f->event_ms == 0)
		f->event_ms = app_now();
	if (event->type == PANDO_EVENT_ENDED)
		f->watching = false;
	if (event->type == PANDO_EVENT_ENDED || event->type == PANDO_EVENT_MISSED ||
		m->dirty.set.count >= DIRTY_MAX)
		m->needs_scan = true;
	else
		mirror_mark(m, event->path, event->type == PANDO_EVENT_CREATED);
}

/* ---- Reports ---- */

/* Prints the losses once, and again when there is a new kind. */
static void report_losses(struct follower *f)
{
	const struct losses *l = &f->mirror.losses;
	uint64_t kinds = 1;
	for (int i = 0; i < LOSS_KINDS; i++)
		kinds += l->count[i] > 0;
	if (kinds > f->losses_reported)
		losses_report(l, &f->app->out);
	f->losses_reported = kinds;
}

static void report(struct follower *f)
{
	struct app *a = f->app;
	struct out *o = &a->out;
	const struct mirror *m = &f->mirror;
	const struct link *down = !a->other.up ? &a->other : !a->main.up ? &a->main : NULL;
	bool in_step = f->worst_lag_ms >= 0 && down == NULL;
	int64_t lag_ms = f->behind_ms != 0 ? app_now() - f->behind_ms : 0;
	lag_ms = lag_ms > f->worst_lag_ms ? lag_ms : f->worst_lag_ms;
	f->worst_lag_ms = -1;
	if (o->json) {
		js_open(o, '{');
		js_put_bool(o, "inStep", in_step);
		js_put_i64(o, "lagMs", lag_ms);
		js_put_i64(o, "zxid", f->zxid);
		js_put_i64(o, "created", (int64_t)m->created);
		js_put_i64(o, "replaced", (int64_t)m->replaced);
		js_put_i64(o, "deleted", (int64_t)m->deleted);
		js_put_str(o, "unreachable", down != NULL ? down->servers : NULL);
		losses_report(&m->losses, o);
		js_close(o, '}');
		js_end(o);
	} else if (in_step) {
		report_losses(f);
		out_fmt(o,
			"in step at zxid 0x%llx, lag %.3f s; %llu created, %llu replaced, %llu deleted\n",
			(unsigned long long)f->zxid, (double)lag_ms / 1000,
			(unsigned long long)m->created, (unsigned long long)m->replaced,
			(unsigned long long)m->deleted);
	} else {
		out_fmt(o, "behind, lag %.1f s; %s%s\n", (double)lag_ms / 1000,
			down != NULL ? "no response from " : "catching up",
			down != NULL ? down->servers : "");
	}
	out_flush(o);
	pando_timer_start(f->timer, f->report_ms);
}

/* Reports come from a timer, because a round blocks for as long as a server is unreachable. */
static void on_timer(struct pando *client, void *arg) { report(arg); }

/* ---- Rounds ---- */

static int set_watch(struct follower *f)
{
	struct app *a = f->app;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	const char *root = f->mirror.root;
	int r = ask_wait(a, k, pando_watch_add_async(f->watch, root, true, 0, ask_done, k), root);
	f->scans_only = k->result == PANDO_UNIMPLEMENTED;
	if (f->scans_only) {
		app_warn(a,
			"the source has no recursive watches (ZooKeeper before 3.6), so changes are found "
			"only by comparing both trees; --rescan sets how often");
		r = OK;
	} else if (k->result != PANDO_OK) {
		r = app_refused(a, k->result, root);
	}
	f->watching = r == OK;
	f->mirror.needs_scan = true;
	return r;
}

static int scan(struct follower *f)
{
	int64_t began_ms = app_now();
	int r = mirror_scan(&f->mirror);
	int64_t now_ms = app_now(), pause_ms = (now_ms - began_ms) * RESCAN_FACTOR;
	if (pause_ms < RESCAN_MIN_MS)
		pause_ms = RESCAN_MIN_MS;
	f->next_scan_ms = now_ms + (f->rescan_ms > 0 ? f->rescan_ms : pause_ms);
	return r;
}

/* Sets *ret_zxid to the source's, once all events up to it have arrived. */
static int sync_source(struct follower *f, int64_t *ret_zxid, bool *ret_fatal)
{
	int r = tree_zxid(f->app, &f->app->other, ret_zxid);
	if (r != OK)
		return r;
	if (*ret_zxid < f->source_zxid) {
		*ret_fatal = true;
		return app_fail(f->app, FAILED,
			"the source's zxid has fallen from 0x%llx to 0x%llx, so it has lost data; stopping to "
			"keep the copy. Repeat the command to overwrite the copy anyway",
			(unsigned long long)f->source_zxid, (unsigned long long)*ret_zxid);
	}
	f->source_zxid = *ret_zxid;
	return OK;
}

static int run_round(struct follower *f, bool *ret_fatal)
{
	struct mirror *m = &f->mirror;
	int64_t zxid = 0, began_ms = app_now();
	if (f->behind_ms == 0)
		f->behind_ms = f->event_ms != 0 ? f->event_ms : began_ms;
	int r = f->watching ? OK : set_watch(f);
	if (r == OK)
		r = sync_source(f, &zxid, ret_fatal);
	if (r != OK)
		return r;
	bool scans = m->needs_scan || app_now() >= f->next_scan_ms;
	if (scans)
		r = scan(f);
	f->event_ms = 0;
	if (r == OK && m->dirty.set.count > 0)
		r = mirror_apply(m);
	if (r != OK || m->needs_scan || (f->scans_only && !scans))
		return r;
	int64_t lag_ms = app_now() - f->behind_ms;
	f->worst_lag_ms = lag_ms > f->worst_lag_ms ? lag_ms : f->worst_lag_ms;
	/* Without a watch, nothing is known of the source since the scan began. */
	f->behind_ms = f->scans_only ? began_ms : 0;
	bool first = f->zxid < 0;
	f->zxid = zxid;
	if (first) {
		m->losses.source_zxid = zxid;
		r = losses_check_fencing(&m->losses, f->app);
		report(f);
	}
	return r;
}

/* Waits for so long; with `eager`, only until there is work. */
static int pause_for(struct follower *f, int64_t ms, bool eager)
{
	const struct mirror *m = &f->mirror;
	int r = OK;
	for (int64_t end_ms = app_now() + ms, left = ms; r == OK && left > 0;
		left = end_ms - app_now()) {
		if (eager && (m->dirty.set.count > 0 || m->needs_scan))
			break;
		r = app_turn(f->app, (int)left, -1);
	}
	return r;
}

static int run(struct follower *f)
{
	int64_t idle_ms = f->report_ms / 2 < IDLE_ROUND_MS ? f->report_ms / 2 : IDLE_ROUND_MS;
	for (;;) {
		bool fatal = false;
		int r = run_round(f, &fatal);
		if (fatal || r == INTERRUPTED || r == NOT_ALLOWED || r == USAGE)
			return r;
		if (f->app->out.error != 0)
			return FAILED;
		/* Other failures may be temporary: an expired session, a full disk, a conflicting write. */
		f->mirror.needs_scan = f->mirror.needs_scan || r != OK;
		r = pause_for(f, r == OK ? idle_ms : RETRY_MS, r == OK);
		if (r != OK)
			return app_stopped(f->app, r);
	}
}

static int read_period(struct app *a, const char *option, const char *text, int64_t *ret_ms)
{
	enum { MIN_MS = 10, MAX_MS = 7 * 24 * 3600 * 1000 };
	if (text != NULL &&
		(!duration_parse(text, 1000, ret_ms) || *ret_ms < MIN_MS || *ret_ms > MAX_MS))
		return app_fail(a, USAGE, "%s %s: expected a time from 10ms to 7d, such as 30s",
			option, text);
	return OK;
}

/* A mistyped path or chroot must not empty the destination. */
static int check_source(struct app *a, const char *path)
{
	AUTO(ask_freep) struct ask *k = ask_new();
	return ask_wait(
		a, k, pando_exists_async(a->other.client, path, NULL, 0, ask_done, k), path);
}

int follow(
	struct app *a, const char *path, bool deletes_all, const char *interval, const char *rescan)
{
	struct follower f = { .app = a, .report_ms = REPORT_MS, .zxid = -1, .worst_lag_ms = -1 };
	int r = read_period(a, "--interval", interval, &f.report_ms);
	if (r == OK)
		r = read_period(a, "--rescan", rescan, &f.rescan_ms);
	if (r == OK)
		r = check_source(a, path);
	if (r != OK)
		return r;
	f.watch = pando_watch_new(a->other.client, on_event, &f);
	f.timer = pando_timer_new(a->other.client, on_timer, &f);
	mirror_init(&f.mirror, a, path, deletes_all);
	if (f.watch == NULL || f.timer == NULL) {
		r = app_refused(a, PANDO_NO_MEMORY, NULL);
	} else {
		bool was_idle = a->idle;
		a->idle = true;
		a->hint = "repeat the command to resume";
		pando_timer_start(f.timer, f.report_ms);
		r = run(&f);
		a->hint = NULL;
		a->idle = was_idle;
	}
	pando_timer_free(f.timer);
	pando_watch_free(f.watch);
	mirror_done(&f.mirror);
	return r;
}
