/* A history reply, and everything that is derived from one; or a point in time. The first byte says which. */
#include "common/history/past.h"
#include "common/history/past_decode.h"
#include "common/history/past_extent.h"
#include "common/history/past_listing.h"
#include "schema/runtime/rt_mem.h"
#include "schema/wire_gen.h"
#include "tests/fuzz/fuzz.h"

static void use_changes(const struct pando_history *h)
{
	struct rt_buf text;
	size_t count;
	rt_buf_init(&text, 1 << 24);
	for (size_t i = 0; i < h->change_count; i++)
		past_describe(&text, h->changes[i]);
	rt_buf_done(&text);
	rt_free(past_tenures("/l", h->changes, h->change_count, h->nodes, h->node_count, &count));
	ASSERT(count <= h->change_count + h->node_count);
}

/* The two halves of the nodes stand for two states. */
static void use_nodes(const struct pando_history *h)
{
	const struct pando_past_node **nodes = rt_calloc(h->node_count + 1, sizeof(void *));
	for (size_t i = 0; i < h->node_count; i++)
		nodes[i] = h->nodes[i];
	struct past_state then = { nodes, h->node_count / 2 };
	struct past_state now = { nodes + then.count, h->node_count - then.count };
	struct past_plan plan;
	past_sort(&then);
	past_sort(&now);
	past_plan_init(&plan, &then, &now, PAST_HAS_SYSTEM_NODES | PAST_CAN_AMEND);
	/* An ephemeral node that still exists gets its old ACL back, and nothing else. A key's owner is its lease. */
	for (const struct past_step *s = plan.steps; plan.write_count-- > 0; s++) {
		const struct pando_past_node *node = s->action == PAST_CREATE ? s->then : s->now;
		ASSERT(s->action == PAST_SET_ACL || node->key_role == PANDO_ROLE_KEY ||
			node->stat->ephemeral_owner == 0);
	}
	past_plan_done(&plan);
	struct past_undo undo;
	past_undo_init(&undo, (struct past_who){ .text = "ip:127.0.0.1" },
		PAST_HAS_SYSTEM_NODES | PAST_CAN_AMEND);
	for (size_t i = 0; i < h->change_count; i++)
		(void)past_undo_add(&undo, h->changes[i]);
	past_undo_plan(&undo, "/l", &then, &now, &plan);
	past_plan_done(&plan);
	past_undo_done(&undo);
	rt_free(nodes);
}

static void use_changesets(const struct pando_history *h)
{
	static char root[] = "/";
	struct past_listing listing = { .wanted = 2 };
	for (size_t i = h->change_count; i-- > 0;)
		past_listing_add(&listing, h->changes[i]);
	past_listing_end(&listing);
	struct past_extent e = {
		.base = INT64_MAX - 1, .subtrees = (char *[]){ root }, .subtree_count = 1
	};
	if (listing.count > 0)
		e.id = listing.lines[0].who.id;
	while (past_extent_next(&e))
		for (size_t i = 0; i < h->change_count && past_extent_take(&e, h->changes[i]); i++)
			continue;
	past_extent_done(&e);
	past_listing_done(&listing);
}

static void parse_point(const uint8_t *data, size_t size)
{
	char *text = memcpy(rt_calloc(size + 1, 1), data, size);
	struct past_point point;
	ASSERT(!past_parse_point(text, &point) || point.value >= 0);
	struct past_id id, again;
	ASSERT(!past_id_parse(text, &id) || (past_id_parse(past_id_format(id).text, &again) &&
						    again.after_zxid == id.after_zxid));
	rt_free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct pando_history *h;
	if (size == 0)
		return 0;
	if (data[0] % 4 == 3) {
		parse_point(data + 1, size - 1);
	} else if (past_decode(WIRE_OP_PANDO_HISTORY_STATUS + data[0] % 4,
			   rt_slice_of(data + 1, size - 1), rt_slice_str(data[0] & 4 ? "/l" : ""),
			   rt_alloc, &h) == PANDO_OK) {
		use_changes(h);
		use_nodes(h);
		use_changesets(h);
		rt_free(h);
	}
	return 0;
}
