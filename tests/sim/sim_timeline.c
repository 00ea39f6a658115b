/* A run as a picture: a lane for each server, coloured by what it was; what was done to it; what nothing got through;
 * how the log grew; and what went wrong in the end. For people, in a browser. */
#include "tests/sim/sim.h"

#include <stdio.h>

#include "schema/runtime/rt_mem.h"

#define WIDTH 1500
#define LEFT 90
#define LANE 52
#define WORDS 22 /* of a lane, above its bar: two rows for the names of faults */
#define LETTER 5.5
#define LINK 5
#define CURVE 70
#define FAULT_LANE UINT32_MAX

struct mark {
	int64_t us;
	uint32_t lane; /* a server; or behind them, a link */
	uint32_t value;
	uint64_t number;
	const char *fault; /* in FAULT_LANE; the value is then the server */
};

struct sim_timeline {
	struct mark *v;
	size_t count, cap;
	char end[256];
};

static const char *const colours[] = { [SIM_DOWN] = "#444",
	[SIM_LOOKING] = "#e8c15a",
	[SIM_FOLLOWING] = "#bcd6ea",
	[SIM_LEADING] = "#4d9a5b",
	[SIM_PAUSED] = "#c9a3c9" };
static const char *const names[] = { [SIM_DOWN] = "down",
	[SIM_LOOKING] = "looks for a leader",
	[SIM_FOLLOWING] = "follows",
	[SIM_LEADING] = "leads",
	[SIM_PAUSED] = "stands still" };

void timeline_begin(struct sim *sim) { sim->timeline = rt_calloc(1, sizeof *sim->timeline); }

void timeline_done(struct sim *sim)
{
	if (sim->timeline != NULL)
		rt_free(sim->timeline->v);
	rt_free(sim->timeline);
	sim->timeline = NULL;
}

static void add(struct sim_timeline *t, struct mark m)
{
	if (t->count == t->cap) {
		t->cap = t->cap > 0 ? 2 * t->cap : 256;
		t->v = rt_realloc(t->v, t->cap * sizeof *t->v);
	}
	t->v[t->count++] = m;
}

void timeline_mark(struct sim *sim, uint32_t lane, uint32_t value, uint64_t number)
{
	struct sim_timeline *t = sim->timeline;
	if (t == NULL)
		return;
	for (size_t i = t->count; i > 0; i--)
		if (t->v[i - 1].lane == lane) {
			if (t->v[i - 1].value == value && t->v[i - 1].number == number)
				return;
			break;
		}
	add(t, (struct mark){ sim->now_us, lane, value, number, NULL });
}

void timeline_fault(struct sim *sim, uint32_t server, const char *what)
{
	if (sim->timeline != NULL)
		add(sim->timeline, (struct mark){ sim->now_us, FAULT_LANE, server, 0, what });
}

void timeline_end(struct sim *sim, const char *what)
{
	if (sim->timeline != NULL)
		snprintf(sim->timeline->end, sizeof sim->timeline->end, "%s", what);
}

static double x_of(const struct sim *sim, int64_t us)
{
	return LEFT + (double)us / (double)sim->now_us * (WIDTH - LEFT - 70);
}

static void put_text(FILE *f, double x, double y, const char *more, const char *text)
{
	fprintf(f, "<text x='%.1f' y='%.1f' %s>", x, y, more);
	for (; *text != '\0'; text++)
		fprintf(f, *text == '<' ? "&lt;" : *text == '&' ? "&amp;" : "%c", *text);
	fprintf(f, "</text>\n");
}

/* The bars of one lane: each mark lasts until the next. */
static void draw_lane(const struct sim *sim, FILE *f, uint32_t lane, double y, double height)
{
	const struct sim_timeline *t = sim->timeline;
	bool server = lane <= SIM_SERVERS;
	for (size_t i = 0; i < t->count; i++) {
		const struct mark *m = &t->v[i];
		size_t next = i + 1;
		if (m->lane != lane || (!server && m->value == 0))
			continue;
		while (next < t->count && t->v[next].lane != lane)
			next++;
		double x = x_of(sim, m->us),
		       end = x_of(sim, next < t->count ? t->v[next].us : sim->now_us);
		fprintf(f, "<rect x='%.1f' y='%.1f' width='%.1f' height='%.1f' fill='%s'>", x, y,
			end - x < 0.5 ? 0.5 : end - x, height,
			server ? colours[m->value] : "#c0392b");
		fprintf(f, "<title>%.3f s: %s, term %llu</title></rect>\n", (double)m->us / 1e6,
			server ? names[m->value] : "nothing gets through",
			(unsigned long long)m->number);
		if (server && m->value == SIM_LEADING && end - x > 24) {
			char term[24];
			snprintf(term, sizeof term, "%llu", (unsigned long long)m->number);
			put_text(f, x + 3, y + height - 8, "fill='white'", term);
		}
	}
}

/* A tick for each; its name where there is room, else only under the pointer. */
static void draw_faults(const struct sim *sim, FILE *f, uint32_t server, double y)
{
	const struct sim_timeline *t = sim->timeline;
	double free_from[2] = { 0 };
	for (const struct mark *m = t->v; m < t->v + t->count; m++) {
		if (m->lane != FAULT_LANE || m->value != server)
			continue;
		double x = x_of(sim, m->us);
		int row = x < free_from[0];
		fprintf(f, "<path d='M%.1f %.1f l-3 -6 h6 z' fill='#c0392b'>", x, y + WORDS + 5);
		fprintf(f, "<title>%.3f s: %s</title></path>\n", (double)m->us / 1e6, m->fault);
		if (x < free_from[row])
			continue;
		put_text(f, x - 3, y + WORDS - 3 - 9 * row, "font-size='9' fill='#c0392b'",
			m->fault);
		free_from[row] = x + LETTER * (double)(strlen(m->fault) + 1);
	}
}

static bool was_cut(const struct sim_timeline *t, uint32_t link)
{
	for (size_t i = 0; i < t->count; i++)
		if (t->v[i].lane == link && t->v[i].value != 0)
			return true;
	return false;
}

/* Returns where they end; draws nothing without a file. */
static uint32_t draw_links(const struct sim *sim, FILE *f, uint32_t y)
{
	for (uint32_t a = 1; a <= sim->plan.servers; a++)
		for (uint32_t b = 1; b <= sim->plan.servers; b++) {
			uint32_t lane = timeline_link(a, b);
			if (!was_cut(sim->timeline, lane))
				continue;
			y += LINK + 3;
			if (f == NULL)
				continue;
			char name[24];
			snprintf(name, sizeof name, "%u to %u cut", a, b);
			put_text(f, 4, y - 2, "font-size='8'", name);
			draw_lane(sim, f, lane, y - LINK - 3, LINK - 1);
		}
	return y;
}

/* How many entries were applied. */
static void draw_curve(const struct sim *sim, FILE *f, uint32_t y)
{
	const struct sim_check *k = &sim->check;
	put_text(f, 4, y + CURVE / 2, "", "committed");
	fprintf(f, "<polyline fill='none' stroke='#333' points='");
	uint64_t step = k->applied / 1000 + 1;
	for (uint64_t i = 1; i <= k->applied; i += step)
		fprintf(f, "%.1f,%.1f ", x_of(sim, k->entries[i].applied_us),
			y + CURVE - (double)i / (double)(k->applied + 1) * CURVE);
	fprintf(f, "'/>\n");
}

bool timeline_write(struct sim *sim, const char *path)
{
	FILE *f = fopen(path, "w");
	if (f == NULL)
		return false;
	uint32_t y = 50, n = sim->plan.servers;
	fprintf(f,
		"<svg xmlns='http://www.w3.org/2000/svg' width='%d' height='%u' font-family='sans-serif' "
		"font-size='12'>\n<rect width='100%%' height='100%%' fill='white'/>\n",
		WIDTH, draw_links(sim, NULL, y + n * LANE + WORDS) + CURVE + 60);
	char title[96];
	snprintf(title, sizeof title, "seed %llu, %.1f s", (unsigned long long)sim->seed,
		(double)sim->now_us / 1e6);
	put_text(f, 4, 18, "font-size='15'", title);
	for (uint32_t i = 0; i < sizeof colours / sizeof colours[0]; i++) {
		fprintf(f, "<rect x='%u' y='8' width='12' height='12' fill='%s'/>\n", 300 + i * 160,
			colours[i]);
		put_text(f, 316 + i * 160, 18, "", names[i]);
	}
	int64_t step_us = (sim->now_us / (100 * SECOND) + 1) * 5 * SECOND;
	for (int64_t us = 0; us < sim->now_us; us += step_us) {
		char second[24];
		snprintf(second, sizeof second, "%lld s", (long long)(us / SECOND));
		put_text(f, x_of(sim, us), y - 8, "fill='#777'", second);
	}
	for (uint32_t id = 1; id <= n; id++, y += LANE) {
		char name[24];
		snprintf(name, sizeof name, "server %u", id);
		put_text(f, 4, y + (LANE + WORDS) / 2, "", name);
		draw_lane(sim, f, id, y + WORDS, LANE - WORDS - 4);
		draw_faults(sim, f, id, y);
	}
	put_text(f, 4, y + WORDS, "", "other faults");
	draw_faults(sim, f, 0, y);
	y = draw_links(sim, f, y + WORDS + 10) + 10;
	draw_curve(sim, f, y);
	if (sim->timeline->end[0] != '\0') {
		fprintf(f,
			"<line x1='%.1f' x2='%.1f' y1='40' y2='%u' stroke='red' stroke-width='2'/>\n",
			x_of(sim, sim->now_us), x_of(sim, sim->now_us), y + CURVE);
		put_text(f, 4, y + CURVE + 24, "fill='red'", sim->timeline->end);
	}
	fprintf(f, "</svg>\n");
	return fclose(f) == 0;
}
