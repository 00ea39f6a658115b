/* Reading two states of a subtree, and of a large one only where they can differ. */
#include "daemon/front/v1/api_history_int.h"

#include "schema/runtime/rt_array.h"

static struct history_pair *pair_of(struct call *call) { return &history_of(call)->pair; }

void history_pair_done(struct history_pair *pair)
{
	past_touched_done(&pair->touched);
	rt_free(pair->one.nodes);
}

static void read_second_whole(struct call *call)
{
	struct history_pair *p = pair_of(call);
	history_read_state_at(
		call, p->path, WIRE_HISTORY_SCOPE_SUBTREE, p->zxids[1], p->states[1], p->then);
}

static void read_whole(struct call *call)
{
	struct history_pair *p = pair_of(call);
	history_read_state_at(call, p->path, WIRE_HISTORY_SCOPE_SUBTREE, p->zxids[0], p->states[0],
		read_second_whole);
}

static call_step_fn on_node;

static void read_next_node(struct call *call)
{
	struct history_pair *p = pair_of(call);
	if (p->read_count < 2 * p->touched.count) {
		history_read_state_at(call, p->touched.paths[p->read_count / 2],
			WIRE_HISTORY_SCOPE_NODE, p->zxids[p->read_count % 2], &p->one, on_node);
		return;
	}
	past_sort(p->states[0]);
	past_sort(p->states[1]);
	p->then(call);
}

static void on_node(struct call *call)
{
	struct history_pair *p = pair_of(call);
	struct past_state *state = p->states[p->read_count++ % 2];
	if (p->one.count > 0) {
		state->nodes = rt_array_grow(
			state->nodes, state->count, sizeof(const struct pando_past_node *));
		state->nodes[state->count++] = p->one.nodes[0];
	}
	p->one.count = 0;
	read_next_node(call);
}

static call_reply_fn on_changes;

static void ask_changes(struct call *call, struct pando_position from)
{
	struct history_pair *p = pair_of(call);
	API_PUT(call_body(call), history_changes_request, .scope = WIRE_HISTORY_SCOPE_SUBTREE,
		.flags = HISTORY_PLAN_FLAGS, .path = rt_slice_str(p->path),
		.from = { from.zxid, from.index }, .to = { p->zxids[1] + 1, 0 });
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_changes);
}

/* After an error, reading the whole subtree reports it. */
static void on_changes(struct call *call, struct reply *reply)
{
	struct past_touched *touched = &pair_of(call)->touched;
	struct pando_history *page = reply->err == ZK_OK ? history_decode(reply) : NULL;
	if (page != NULL && past_touched_take(touched, page))
		ask_changes(call, page->next);
	else if (touched->is_complete)
		read_next_node(call);
	else
		read_whole(call);
	rt_free(page);
}

static void on_size(struct call *call, struct reply *reply)
{
	struct history_pair *p = pair_of(call);
	struct wire_get_all_children_number_response size = { 0 };
	if (reply->err == ZK_OK)
		API_DECODE(reply, get_all_children_number_response, &size);
	if (past_touched_begin(&p->touched, p->path, (uint32_t)size.total_number, p->zxids[0],
		    history_of(call)->status) &&
		p->zxids[0] <= p->zxids[1])
		ask_changes(call, (struct pando_position){ p->zxids[0] + 1, 0 });
	else
		read_whole(call);
}

void history_read_pair(struct call *call, struct history_pair wanted)
{
	history_pair_done(pair_of(call));
	*pair_of(call) = wanted;
	API_PUT(call_body(call), get_all_children_number_request, rt_slice_str(wanted.path));
	call_read(call, WIRE_OP_GET_ALL_CHILDREN_NUMBER, 0, on_size);
}
