#include "tools/pando/cli/progress.h"

void progress_begin(struct progress *p, struct app *a, const char *what, uint64_t total)
{
	*p = (struct progress){
		.app = a, .what = what, .total = total, .began_ms = app_now(), .unit = "nodes"
	};
	p->shown_ms = p->began_ms;
}

void progress_show(struct progress *p, uint64_t done)
{
	enum { EVERY_MS = 200, BAR = 30 };
	struct out *e = &p->app->err;
	int64_t now = app_now();
	char nodes[32], total[32], rate[32];
	if (!e->terminal || p->app->out.json || now < p->shown_ms + EVERY_MS)
		return;
	p->shown_ms = now;
	double seconds = (double)(now - p->began_ms + 1) / 1000;
	void (*format)(char *, uint64_t) = p->in_bytes ? text_bytes : text_count;
	char unit[32] = "";
	if (!p->in_bytes)
		(void)snprintf(unit, sizeof unit, " %s", p->unit);
	format(nodes, done);
	format(rate, (uint64_t)((double)done / seconds));
	out_wrap(e, false); /* "\r" cannot go back over a wrapped line */
	out_control(e, "\r");
	if (p->total == 0) {
		out_fmt(e, "%s %s%s, %s/s", p->what, nodes, unit, rate);
	} else {
		/* the source may have grown since it was counted */
		uint64_t all = done > p->total ? done : p->total;
		int bar = (int)(done * BAR / all);
		format(total, all);
		out_fmt(e, "%s %3d%% [%.*s%*s] %s of %s%s, %s/s, %.0f s left", p->what,
			(int)(done * 100 / all), bar, "##############################", BAR - bar,
			"", nodes, total, unit, rate,
			done > 0 ? (double)(all - done) * seconds / (double)done : 0);
	}
	out_control(e, "\033[K");
	out_wrap(e, true);
	out_flush(e);
	p->app->progress = true;
}

void progress_end(struct progress *p)
{
	struct out *e = &p->app->err;
	if (p->app->progress)
		out_control(e, "\r\033[K");
	p->app->progress = false;
	out_flush(e);
}
