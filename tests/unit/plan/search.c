#include "tests/unit/plan/search.h"

#include <stdio.h>

#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

static const char *const names[HOSTS_MAX] = { "h0", "h1", "h2", "h3", "h4", "h5" };

static uint32_t *slot_of(const struct states *s, const uint8_t *state)
{
	uint64_t at = 0;
	for (size_t i = 0; i < s->size; i++)
		at = rt_hash_u64(state[i], at);
	for (;; at++) {
		uint32_t *slot = &s->slots[at & (s->slot_count - 1)];
		if (*slot == 0 || memcmp(s->bytes + (*slot - 1) * s->size, state, s->size) == 0)
			return slot;
	}
}

void states_add(struct states *s, const void *state)
{
	if (2 * s->count == s->slot_count) {
		s->slot_count = s->slot_count > 0 ? 2 * s->slot_count : 1024;
		rt_free(s->slots);
		s->slots = rt_calloc(s->slot_count, sizeof *s->slots);
		s->bytes = rt_realloc(s->bytes, s->slot_count / 2 * s->size);
		for (uint32_t i = 0; i < s->count; i++)
			*slot_of(s, s->bytes + i * s->size) = i + 1;
	}
	uint32_t *slot = slot_of(s, state);
	if (*slot == 0) {
		memcpy(s->bytes + s->count * s->size, state, s->size);
		*slot = (uint32_t)++s->count;
	}
}

void states_done(struct states *s)
{
	rt_free(s->bytes);
	rt_free(s->slots);
}

void machines_set(struct machines *m, int i, enum host_kind kind)
{
	m->reachable |= kind != KIND_DEAD && kind != KIND_CUT_OFF ? BIT(i) : 0;
	m->running |= kind != KIND_DEAD && kind != KIND_STOPPED ? BIT(i) : 0;
	m->silent |= kind == KIND_SILENT ? BIT(i) : 0;
	m->foreign |= kind == KIND_FOREIGN ? BIT(i) : 0;
}

bool machines_describe(const struct machines *m, int i, struct plan_facts *f)
{
	struct plan_host *h = &f->hosts[f->host_count++];
	*h = (struct plan_host){ .name = names[i], .unreachable = !(m->reachable & BIT(i)) };
	if (h->unreachable)
		return false;
	h->machine = h->name;
	if (!(m->running & BIT(i))) {
		h->state = HOST_STOPPED;
	} else if (m->foreign & BIT(i)) {
		h->state = HOST_SERVING;
		h->tree = "theirs";
		h->zxid = INT64_MAX;
		h->leads = true;
		id_set_put(&h->id, FOREIGN_ID, true);
		h->voters = h->synced = h->id;
	}
	return h->state == HOST_UNKNOWN && !(m->silent & BIT(i));
}

struct plan_line line_of(int id, int i, int variant)
{
	static const char *const endings[] = { "2888", "2888:observer", "2999" };
	static struct cached {
		char text[64];
		struct plan_line line;
	} cache[HOSTS_MAX][HOSTS_MAX][3];
	struct cached *c = &cache[id][i][variant];
	if (*c->text == 0) {
		(void)snprintf(
			c->text, sizeof c->text, "server.%d=h%d:%s", id, i, endings[variant]);
		ck_assert(plan_line_parse(c->text, &c->line));
	}
	return c->line;
}

uint8_t hosts_in(const char *text)
{
	uint8_t hosts = 0;
	for (; *text != 0; text++)
		if (text[0] == 'h' && text[1] >= '0' && text[1] < '0' + HOSTS_MAX)
			hosts |= BIT(text[1] - '0');
	return hosts;
}

bool is_majority(unsigned part, unsigned whole)
{
	return 2 * __builtin_popcount(part & whole) > __builtin_popcount(whole);
}

void fail_with_plan(const struct plan *p, const char *what)
{
	const struct plan_facts *f = p->facts;
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	rt_buf_fmt(&text, "goal %u, phase %u, begun %d, yes %d, again %d, force %d, reconfig %d\n",
		f->goal, f->phase, f->begun, f->yes, f->again, f->force, f->reconfig);
	for (const struct plan_host *h = f->hosts; h < f->hosts + f->host_count; h++)
		rt_buf_fmt(&text, "%s: %s to %s, state %u, tree %s%s%s%s%s\n", h->name,
			h->applied.value ?: "-", h->wanted.value ?: "-", h->state, h->tree ?: "-",
			h->unreachable ? ", unreachable" : "", h->lost ? ", lost" : "",
			h->was_lost ? ", was lost" : "", h->first ? ", first" : "");
	plan_print(p, &text);
	(void)fwrite(text.p, 1, text.len, stderr);
	ck_abort_msg("%s", what);
	abort();
}
