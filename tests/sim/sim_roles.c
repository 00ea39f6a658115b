#include "tests/sim/sim_roles.h"

#include "tests/lib/c/make.h"
#include "tests/sim/sim.h"

#define TEXT_BYTES 1024u

/* By the seed and not by a draw, so that all other runs are what they would be without roles. */
bool roles_is_admin(const struct sim_client *c)
{
	return c->id == 0 && c->sim->seed % 8 == 2 && c->sim->part->scenario == NULL;
}

static void draw_policy(struct rt_rand *r, bool limits, struct rt_buf *text)
{
	static const char *const modes[] = { "enforce", "enforce", "dry-run", "off" };
	rt_buf_fmt(text, "mode %s\n", modes[sim_draw(r, 4)]);
	rt_buf_str(text, "bind all world:anyone\ngrant all rcd /\ngrant all w /lock\n"
			 "grant all w " SIM_FENCED "\n");
	for (uint32_t i = 0; i < SIM_PATHS; i++)
		if (sim_draw(r, 2) == 0)
			rt_buf_fmt(text, "grant all w /k%u\n", i);
	if (!limits)
		return;
	unsigned bytes = 1000u << sim_draw(r, 8);
	unsigned requests = 5u << sim_draw(r, 4);
	rt_buf_fmt(text, "limit all requests %u\nlimit all write-bytes %u\n", requests, bytes);
}

int32_t roles_draw_write(struct sim_client *c, struct rt_buf *body)
{
	struct rt_slice path = rt_slice_str(ROLES_PATH);
	struct rt_buf text;
	struct make_list acl;
	int32_t op = mtree_get(&c->sim->check.model.tree, path, MTREE_NOW) == NULL ? WIRE_OP_CREATE
		     : sim_draw(&c->sim->load, 8) == 0 ? WIRE_OP_DELETE
						       : WIRE_OP_SET_DATA;
	rt_buf_init(&text, TEXT_BYTES);
	draw_policy(&c->sim->load, c->sim->seed % 16 == 10, &text);
	make_list_init(&acl);
	make_acl(&acl, 31, rt_slice_str("super"), rt_slice_str(""));
	if (op == WIRE_OP_CREATE)
		MAKE(body, wire_create_request, { path, make_slice(&text), make_vec(&acl), 0 });
	else if (op == WIRE_OP_SET_DATA)
		MAKE(body, wire_set_data_request, { path, make_slice(&text), -1 });
	else
		MAKE(body, wire_delete_request, { path, -1 });
	rt_buf_done(&acl.bytes);
	rt_buf_done(&text);
	return op;
}

static bool contains(struct rt_slice text, struct rt_slice part)
{
	return text.len > 0 && memmem(text.p, text.len, part.p, part.len) != NULL;
}

bool roles_too_new(struct rt_slice path, struct rt_slice text, uint32_t level)
{
	return level < 6 && rt_slice_is(path, ROLES_PATH) &&
	       contains(text, rt_slice_str("\nlimit "));
}

bool roles_refuse_set(const struct mtree *tree, struct rt_vec identities, struct rt_slice path)
{
	const struct mtree_state *policy = mtree_get(tree, rt_slice_str(ROLES_PATH), MTREE_NOW);
	if (policy == NULL || !contains(policy->data, rt_slice_str("mode enforce")) ||
		contains(rt_slice_of(identities.p, identities.bytes), rt_slice_str("super")))
		return false;
	const uint8_t *slash = memchr(path.p + 1, '/', path.len - 1);
	struct rt_buf line;
	rt_buf_init(&line, TEXT_BYTES);
	rt_buf_fmt(&line, "grant all w %.*s\n",
		slash != NULL ? (int)(slash - path.p) : (int)path.len, (const char *)path.p);
	bool granted = contains(policy->data, make_slice(&line));
	rt_buf_done(&line);
	return !granted;
}
