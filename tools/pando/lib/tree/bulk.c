#include "tools/pando/lib/tree/bulk.h"

#include <stdarg.h>

#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/tree/put.h"

enum { ANNOUNCED_MIN = 1000, COUNT_SIZE = 32 };

void bulk_begin(
	struct bulk *b, struct app *a, uint64_t total, const char *unit, const char *participle)
{
	*b = (struct bulk){ .participle = participle };
	progress_begin(&b->progress, a, a->doing, total);
	b->progress.unit = unit;
	if (total < ANNOUNCED_MIN || !a->err.terminal || a->out.json)
		return;
	char count[COUNT_SIZE];
	text_count(count, total);
	out_flush(&a->out);
	out_fmt(&a->err, "%s %s to be %s\n", count, unit, participle);
	out_flush(&a->err);
}

void bulk_advance(struct bulk *b, uint64_t done)
{
	b->done = done;
	progress_show(&b->progress, done);
}

/* Until when replies are awaited after a stop. A second Ctrl-C ends that. */
static int64_t begin_settling(struct app *a, int status)
{
	if (status == INTERRUPTED)
		app_calm();
	return status == NO_SERVER ? 0 : app_now() + a->timeout_ms;
}

static bool settle(struct app *a, int64_t until_ms)
{
	int64_t left_ms = until_ms - app_now();
	return left_ms > 0 && app_turn(a, left_ms < INT32_MAX ? (int)left_ms : INT32_MAX, -1) == OK;
}

int bulk_commit(struct bulk *b, struct pando_multi *m, uint64_t count, struct bulk_outcome *ret)
{
	struct app *a = b->progress.app;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_multi_run_async(a->main.client, m, 0, ask_done, k), NULL);
	r = k->answered ? OK : r;
	for (int64_t until_ms = r != OK ? begin_settling(a, r) : 0;
		!k->answered && settle(a, until_ms);)
		continue;
	*ret = (struct bulk_outcome){ k->answered ? k->result : PANDO_UNKNOWN, SIZE_MAX,
		k->reply->zxid };
	if (ret->result == PANDO_OK && k->reply->number != 0)
		ret->result = PANDO_BAD_VERSION;
	for (size_t i = k->reply->parts_count; i-- > 0;)
		if (k->reply->parts[i].result != PANDO_OK)
			ret->failed_part = i;
	b->is_in_doubt |= ask_is_in_doubt(k);
	if (ret->result == PANDO_OK)
		bulk_advance(b, b->done + count);
	pando_multi_free(m);
	return r;
}

int bulk_drain(struct bulk *b, struct put *p, int status)
{
	/* What was sent before a bad line of input is still to be done. */
	int r = status == INTERRUPTED || status == NO_SERVER ? status : put_end(p);
	if (r != OK) {
		p->status = r;
		for (int64_t until_ms = begin_settling(p->app, r);
			p->on_way > 0 && settle(p->app, until_ms);)
			continue;
	}
	b->is_in_doubt |= p->on_way > 0 || r == UNKNOWN;
	return status ?: r;
}

int bulk_end(struct bulk *b, int status, const char *advice, ...)
{
	struct app *a = b->progress.app;
	if (a != NULL)
		progress_end(&b->progress);
	if (a == NULL || status == OK || (b->done == 0 && !b->is_in_doubt))
		return status;
	char text[900], done[COUNT_SIZE], total[COUNT_SIZE], left[COUNT_SIZE];
	va_list ap;
	va_start(ap, advice);
	(void)vsnprintf(text, sizeof text, advice, ap);
	va_end(ap);
	const char *least = b->is_in_doubt ? "at least " : "";
	text_count(done, b->done);
	if (b->progress.total == 0 || b->progress.total < b->done) {
		app_warn(a, "%s%s %s were %s; %s", least, done, b->progress.unit, b->participle,
			text);
		return status;
	}
	text_count(total, b->progress.total);
	text_count(left, b->progress.total - b->done);
	app_warn(a, "%s%s of %s %s were %s, which leaves %s%s; %s", least, done, total,
		b->progress.unit, b->participle, b->is_in_doubt ? "at most " : "", left, text);
	return status;
}
