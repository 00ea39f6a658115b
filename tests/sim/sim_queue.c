/* A queue, of which every program is both a producer and a consumer:
 *
 *   - an item that was put stays in the queue, once, until the consumer that has it says that it is done
 *   - a consumer that is sure of its session has its item alone, and nobody else gives that back
 *   - an item comes with its data and priority, not before its delay is over, and not ahead of one that was free all
 *     the while
 *   - once all is well the queue drains, and no consumer sleeps through an item */
#include "tests/sim/sim_recipes.h"

#include <stdio.h>
#include <stdlib.h>

#include "recipes/include/pando/queue.h"
#include "schema/runtime/rt_mem.h"

#define QUEUE "/queue"
#define ENTRIES QUEUE "/entries"
#define TAKEN QUEUE "/taken"
#define LATER QUEUE "/later"
#define SLOTS 6u /* together, consumers can hold more items than a first page has */

/* Its data are its number. */
struct queued_item {
	int priority;
	int64_t due_us;
	bool put, entered, done; /* in the model: anywhere, in ENTRIES, and gone from there */
};

struct slot {
	struct worker *worker;
	struct pando_item *item; /* NULL once the library has it back */
	size_t number;
	bool in_use, ending;
};

struct worker {
	struct program program;
	struct pando_queue *queue;
	bool broken; /* the queue's directories were not created */
	bool taking;
	int64_t taking_zxid; /* that it had seen when it began */
	int64_t took_us;
	uint32_t puts; /* on their way */
	struct slot slots[SLOTS];
};

/* ---- the model ---- */

static bool is_child(struct rt_slice path, const char *parent)
{
	size_t len = strlen(parent);
	return path.len > len && path.p[len] == '/' && memcmp(path.p, parent, len) == 0;
}

static struct queued_item *item_with(struct sim *sim, struct rt_slice data)
{
	struct recipes_check *k = sim->check.recipes;
	if (data.len != 4 || rt_load32(data.p) >= k->item_count)
		sim_fail(sim, "the queue has an item that nobody has put");
	return &k->items[rt_load32(data.p)];
}

/* The path in TAKEN for that one in ENTRIES. */
static struct rt_slice taken_path(struct rt_slice entry, char ret[MTREE_PATH_BYTES])
{
	size_t skip = strlen(ENTRIES);
	snprintf(ret, MTREE_PATH_BYTES, TAKEN "%.*s", (int)(entry.len - skip),
		(const char *)entry.p + skip);
	return rt_slice_str(ret);
}

/* The session that has the entry as of that zxid; 0 for none. */
static int64_t taker_of(const struct sim *sim, struct rt_slice entry, int64_t zxid)
{
	char path[MTREE_PATH_BYTES];
	const struct mtree_state *taken =
		mtree_get(&sim->check.model.tree, taken_path(entry, path), zxid);
	return taken != NULL ? taken->stat.ephemeral_owner : 0;
}

static void item_created(struct sim *sim, const struct mtree_state *node, bool enters)
{
	struct queued_item *item = item_with(sim, node->data);
	if (enters ? item->entered : item->put)
		sim_fail(
			sim, "entry %lld puts an item into the queue twice", (long long)node->zxid);
	sim->check.recipes->open_items += !item->put;
	item->put = true;
	item->entered = enters;
}

/* A terminated session's nodes stay for a while, so its program can still end an item from its next session. */
static bool may_act_for(const struct sim *sim, int64_t writer, int64_t owner)
{
	const struct model_session *s = model_session(&sim->check.model, owner);
	return s != NULL && (writer == owner || s->ended != 0 || s->terminated != 0);
}

void queue_check_change(struct sim *sim, const struct mtree_change *change)
{
	struct rt_slice path = change->path->name;
	const struct mtree_state *node = &change->path->states[change->index];
	if (node->event == WIRE_EVENT_CREATED && (is_child(path, ENTRIES) || is_child(path, LATER)))
		item_created(sim, node, is_child(path, ENTRIES));
	if (node->event != WIRE_EVENT_DELETED)
		return;
	const struct mtree_state *before = node - 1;
	int64_t zxid = node->zxid, writer = model_entry(&sim->check.model, zxid)->session_id;
	int64_t owner = before->stat.ephemeral_owner;
	if (is_child(path, TAKEN) && !may_act_for(sim, writer, owner))
		sim_fail(sim, "entry %lld gives back another consumer's item", (long long)zxid);
	if (!is_child(path, ENTRIES))
		return;
	if (!may_act_for(sim, writer, taker_of(sim, path, zxid - 1)))
		sim_fail(sim, "entry %lld ends an item that its session does not have",
			(long long)zxid);
	item_with(sim, before->data)->done = true;
	sim->check.recipes->open_items--;
	sim->check.items++;
}

static int32_t children_of(const struct sim *sim, const char *path)
{
	const struct mtree_state *node =
		mtree_get(&sim->check.model.tree, rt_slice_str(path), MTREE_NOW);
	return node != NULL ? node->stat.num_children : 0;
}

void queue_check_entry(struct sim *sim)
{
	int32_t open = sim->check.recipes->open_items;
	if (open > 0 && children_of(sim, ENTRIES) + children_of(sim, LATER) != open)
		sim_fail(sim, "entry %lld loses or copies an item of the queue",
			(long long)sim->check.model.zxid);
}

/* ---- putting ---- */

/* Whether to look at the result. */
static bool is_notified(struct worker *w, const char *call, int result)
{
	w->broken |= result == PANDO_NO_NODE;
	return program_gets_result(&w->program, call, result == PANDO_NO_NODE ? PANDO_OK : result);
}

static void on_put(struct pando *handle, const struct pando_reply *reply, void *arg)
{
	struct worker *w = arg;
	w->puts--;
	(void)is_notified(w, "put", reply->result);
}

static void put(struct worker *w)
{
	static const int priorities[] = { 0, PANDO_QUEUE_PRIORITY, PANDO_QUEUE_PRIORITY, 999 };
	struct program *p = &w->program;
	struct recipes_check *k = p->sim->check.recipes;
	int priority = priorities[program_draw(p, 4)];
	int64_t delay_ms = program_draw(p, 4) == 0 ? 1 + program_draw(p, 1000) : 0;
	uint8_t data[4];
	rt_store32(data, (uint32_t)k->item_count);
	k->items = rt_array_grow(k->items, k->item_count, sizeof *k->items);
	k->items[k->item_count++] = (struct queued_item){ .priority = priority,
		.due_us = (p->sim->now_us / MS + delay_ms) * MS };
	w->puts++;
	int rc = pando_queue_put_async(w->queue, data, sizeof data, priority, delay_ms, on_put, w);
	ASSERT(rc == PANDO_OK);
}

/* ---- ending ---- */

static void on_done(struct pando *handle, const struct pando_reply *reply, void *arg)
{
	struct slot *slot = arg;
	struct program *p = &slot->worker->program;
	(reply->result == PANDO_OK ? pando_item_free : pando_item_back)(slot->item);
	slot->item = NULL;
	slot->in_use = false;
	if (!program_gets_result(
		    p, "done", reply->result == PANDO_NO_NODE ? PANDO_OK : reply->result))
		return;
	if (reply->result == PANDO_OK && !p->sim->check.recipes->items[slot->number].done)
		program_fail(p, "an item that is done is still in the queue");
}

static void end_item(struct slot *slot)
{
	struct program *p = &slot->worker->program;
	struct pando_item *item = slot->item;
	uint32_t how = program_draw(p, program_all_is_well(p) ? 4 : 5);
	int rc = PANDO_OK;
	slot->ending = true;
	if (how == 4) {
		*slot = (struct slot){ 0 };
		pando_item_back(item);
	} else if (how == 3) {
		struct pando_multi *m = pando_multi_new(p->handle);
		pando_item_done_in(m, item);
		rc = pando_multi_run_async(p->handle, m, PANDO_FOREVER, on_done, slot);
		pando_multi_free(m);
	} else {
		slot->item = NULL;
		rc = pando_item_done_async(item, on_done, slot);
	}
	ASSERT(rc == PANDO_OK);
}

/* ---- taking ---- */

static void take(struct worker *w);

static void check_order(const struct worker *w, const char *taken)
{
	const struct sim *sim = w->program.sim;
	const struct mtree *tree = &sim->check.model.tree;
	struct rt_slice *entries = mtree_children(tree, rt_slice_str(ENTRIES), MTREE_NOW);
	for (int32_t i = children_of(sim, ENTRIES); i-- > 0;) {
		char path[MTREE_PATH_BYTES];
		if (memcmp(entries[i].p, taken, entries[i].len) < 0 &&
			mtree_get(tree, entries[i], w->taking_zxid) != NULL &&
			taker_of(sim, entries[i], w->taking_zxid) == 0 &&
			mtree_next_change(tree, taken_path(entries[i], path), w->taking_zxid) ==
				INT64_MAX)
			program_fail(&w->program, "it gets %s, though %.*s is free", taken,
				(int)entries[i].len, (const char *)entries[i].p);
	}
	rt_free(entries);
}

static void check_item(const struct worker *w, const struct pando_item *item)
{
	const struct program *p = &w->program;
	struct rt_slice data = rt_slice_of(item->data, item->data_len);
	const struct queued_item *put = item_with(p->sim, data);
	if (item->priority != put->priority || p->sim->now_us < put->due_us)
		program_fail(p, "%s comes too early, or with another priority", item->node);
	int64_t session_id = pando_session_id(p->handle);
	if (!program_is_sure(p, p, session_id))
		return;
	const struct mtree_state *node = program_node(p, item->node, MTREE_NOW);
	if (node == NULL || !rt_slice_eq(node->data, data) ||
		taker_of(p->sim, rt_slice_str(item->node), MTREE_NOW) != session_id)
		program_fail(p, "it gets %s, which is not its own", item->node);
	check_order(w, item->node);
}

static struct slot *free_slot(struct worker *w)
{
	for (struct slot *slot = w->slots; slot < w->slots + SLOTS; slot++)
		if (!slot->in_use)
			return slot;
	return NULL;
}

static void on_item(struct pando *handle, int result, struct pando_item *item, void *arg)
{
	struct worker *w = arg;
	struct program *p = &w->program;
	w->taking = false;
	if (result == PANDO_CLOSED && w->queue == NULL)
		return;
	if (!is_notified(w, "take", result) || result != PANDO_OK) {
		pando_item_free(item);
		return;
	}
	check_item(w, item);
	w->took_us = p->sim->now_us;
	struct slot *slot = free_slot(w);
	*slot = (struct slot){ w, item, rt_load32(item->data), .in_use = true };
	if (program_all_is_well(p))
		end_item(slot);
	if (program_all_is_well(p) ? p->sim->check.recipes->open_items > 1 : program_draw(p, 2))
		take(w);
}

static void take(struct worker *w)
{
	struct program *p = &w->program;
	if (w->taking || free_slot(w) == NULL)
		return;
	w->taking = true;
	w->taking_zxid = program_seen_zxid(p);
	int rc = pando_queue_take_async(w->queue, program_draw_timeout_ms(p), on_item, w);
	ASSERT(rc == PANDO_OK);
}

/* ---- the programs ---- */

static void free_queue(struct worker *w)
{
	struct pando_queue *queue = w->queue;
	w->queue = NULL;
	w->broken = false;
	pando_queue_free(queue);
}

/* Those that have had an item take no more, so that each consumer gets one in the end. */
static void drain(struct worker *w)
{
	struct program *p = &w->program;
	bool empty = p->sim->check.recipes->open_items == 0;
	if (empty && w->took_us > p->sim->check.healed_us)
		program_serve(p);
	if (program_rests(p))
		return;
	take(w);
	if (empty && w->puts == 0)
		put(w);
}

static void act(struct program *p)
{
	struct worker *w = (struct worker *)p;
	bool well = program_all_is_well(p);
	if (w->broken || (!well && program_draw(p, 64) == 0))
		free_queue(w);
	if (w->queue == NULL)
		w->queue = pando_queue_new(p->handle, QUEUE);
	ASSERT(w->queue != NULL);
	/* In some runs items are held long and there are many, and in others consumers wait. */
	uint32_t pace = 1u << recipes_constant(p->sim, "pace", 4);
	for (struct slot *slot = w->slots; slot < w->slots + SLOTS; slot++)
		if (slot->in_use && !slot->ending && (well || program_draw(p, pace) == 0))
			end_item(slot);
	if (well) {
		drain(w);
		return;
	}
	take(w);
	int32_t most = progress_round_us(p->sim) > 0 ? 2 : 4 * (int32_t)pace;
	if (w->puts > 0 || p->sim->check.recipes->open_items >= most)
		return;
	for (uint32_t count = program_draw(p, most > 2 ? pace + 1 : 2); count > 0; count--)
		put(w);
}

static void close_worker(struct program *p)
{
	struct worker *w = (struct worker *)p;
	free_queue(w);
	for (struct slot *slot = w->slots; slot < w->slots + SLOTS; slot++)
		if (slot->in_use && !slot->ending)
			pando_item_free(slot->item);
}

const struct recipe queue_recipe = { "queue", sizeof(struct worker), act, close_worker };
