/* A walk over a subtree that can stop anywhere and go on in another request. */
#include <stdlib.h>

#include "common/text/path.h"
#include "daemon/front/v1/api_int.h"

#define LEVEL_BYTES 256 /* of a struct level, with its last name */

/* The children of one node on the way down. */
struct level {
	struct level *up;
	size_t path_len;     /* of that node */
	int64_t depth;       /* of its children */
	struct rt_buf names; /* encoded, in order */
	size_t at;           /* the next of them */
	struct rt_buf last;  /* the name taken last; empty before the first */
	bool more;           /* there may be names after those in `names` */
};

struct walk {
	struct walk_options options;
	struct level *level;
	struct rt_buf path;    /* begins with that of every level */
	struct rt_buf visited; /* the last path that was visited */
	size_t left;
	int64_t zxid;
};

static struct rt_slice slice_of(const struct rt_buf *b) { return rt_slice_of(b->p, b->len); }

static void push_level(struct walk *walk, size_t path_len)
{
	struct level *level = rt_alloc(sizeof *level);
	*level = (struct level){ .up = walk->level,
		.path_len = path_len,
		.depth = walk->level != NULL ? walk->level->depth + 1 : 1,
		.more = true };
	rt_buf_init(&level->names, SIZE_MAX);
	rt_buf_init(&level->last, SIZE_MAX);
	walk->level = level;
}

static void pop_level(struct walk *walk)
{
	struct level *level = walk->level;
	walk->level = level->up;
	rt_buf_done(&level->names);
	rt_buf_done(&level->last);
	rt_free(level);
}

void walk_free(struct walk *walk)
{
	if (walk == NULL)
		return;
	while (walk->level != NULL)
		pop_level(walk);
	rt_buf_done(&walk->path);
	rt_buf_done(&walk->visited);
	rt_free(walk);
}

static void step(struct call *call);

static void on_listed(struct call *call, struct reply *reply)
{
	struct walk *walk = call->walk;
	struct level *level = walk->level;
	if (!call_expect_answer(call, reply))
		return;
	rt_buf_clear(&level->names);
	level->at = 0;
	level->more = false;
	if (reply->err == ZK_OK) {
		struct wire_children_page_response page;
		API_DECODE(reply, children_page_response, &page);
		rt_buf_put(&level->names, page.children.p, page.children.bytes);
		level->more = page.next.p != NULL;
		call->collected += level->names.len;
	}
	step(call);
}

static void on_node(struct call *call, struct reply *reply)
{
	struct walk *walk = call->walk;
	if (!call_expect_answer(call, reply))
		return;
	struct wire_get_data_response node = { 0 };
	if (reply->err == ZK_OK)
		node = call_decode_node(call, reply, reply->op);
	ASSERT(walk->path.p != NULL);
	walk->left--;
	rt_buf_clear(&walk->visited);
	rt_buf_slice(&walk->visited, slice_of(&walk->path));
	if (reply->err != ZK_NO_NODE && !walk->options.visit(call, slice_of(&walk->path),
						reply->err == ZK_OK ? &node : NULL))
		walk->left = 0;
	if (node.stat.num_children > 0)
		push_level(walk, walk->path.len);
	step(call);
}

static void read_node(struct call *call, struct rt_slice path, call_reply_fn *next)
{
	call_borrow_node(call, call->walk->options.with_data ? WIRE_OP_GET_DATA : WIRE_OP_EXISTS,
		path, next);
}

static void end_page(struct call *call)
{
	call->walk->options.done(call, call->walk->zxid, slice_of(&call->walk->visited));
}

static void step(struct call *call)
{
	struct walk *walk = call->walk;
	while (walk->level != NULL &&
		(walk->level->depth > walk->options.depth ||
			(walk->level->at == walk->level->names.len && !walk->level->more)))
		pop_level(walk);
	struct level *level = walk->level;
	if (level == NULL || walk->left == 0) {
		walk->options.done(call, walk->zxid,
			level != NULL ? slice_of(&walk->visited) : (struct rt_slice){ 0 });
		return;
	}
	if (walk->options.streams && walk->visited.len > 0 && call_list_flush(call, end_page, step))
		return;
	walk->path.len = level->path_len;
	if (level->at == level->names.len) {
		struct rt_buf *body = call_body(call);
		API_PUT(body, children_page_request, .path = slice_of(&walk->path),
			.limit = (int32_t)walk->left, .after = slice_of(&level->last));
		call_read(call, WIRE_OP_PANDO_CHILDREN_PAGE, 0, on_listed);
		return;
	}
	struct rt_reader names =
		rt_reader_of(level->names.p + level->at, level->names.len - level->at);
	struct rt_slice name = rt_get_slice(&names);
	level->at += rt_slice_size(name);
	rt_buf_clear(&level->last);
	rt_buf_slice(&level->last, name);
	if (walk->path.len > 1)
		rt_buf_char(&walk->path, '/');
	rt_buf_slice(&walk->path, name);
	read_node(call, slice_of(&walk->path), on_node);
}

/* Rebuilds the levels as they were after that path had been visited. */
static void resume(struct walk *walk, size_t root_len)
{
	struct rt_slice path = walk->options.after;
	for (size_t len = root_len;;) {
		push_level(walk, len);
		if (len == path.len)
			return;
		const uint8_t *name = path.p + len + (len > 1);
		const uint8_t *slash = memchr(name, '/', (size_t)(path.p + path.len - name));
		len = slash != NULL ? (size_t)(slash - path.p) : path.len;
		rt_buf_put(&walk->level->last, name, (size_t)(path.p + len - name));
	}
}

static void on_root(struct call *call, struct reply *reply)
{
	struct walk *walk = call->walk;
	if (!walk->options.may_miss && !call_expect_ok(call, reply))
		return;
	walk->zxid = reply->zxid;
	if (walk->options.streams)
		call_set_index(call, walk->zxid);
	if (walk->options.after.p == NULL) {
		rt_buf_str(&walk->path, call->path);
		on_node(call, reply);
		return;
	}
	rt_buf_slice(&walk->path, walk->options.after);
	resume(walk, strlen(call->path));
	call->collected += (size_t)walk->level->depth * LEVEL_BYTES;
	step(call);
}

static struct walk *walk_begin(struct call *call, const struct walk_options *options)
{
	ASSERT(options->limit > 0);
	walk_free(call->walk);
	call->collected = 0;
	struct walk *walk = call->walk = rt_alloc(sizeof *walk);
	*walk = (struct walk){ .options = *options, .left = options->limit };
	rt_buf_init(&walk->path, SIZE_MAX);
	rt_buf_init(&walk->visited, SIZE_MAX);
	return walk;
}

void call_walk(struct call *call, const struct walk_options *options)
{
	walk_begin(call, options);
	read_node(call, rt_slice_str(call->path), on_root);
}

void call_walk_parts(
	struct call *call, const struct walk_options *options, char **tops, size_t count)
{
	struct walk *walk = walk_begin(call, options);
	rt_buf_str(&walk->path, call->path);
	push_level(walk, walk->path.len);
	walk->level->more = false;
	/* One name beyond the limit shows that the walk is incomplete. */
	for (size_t i = 0; i < count && i <= options->limit; i++)
		api_put_slice(&walk->level->names,
			rt_slice_str(tops[i] + walk->path.len + (walk->path.len > 1)));
	call->held += walk->level->names.len;
	step(call);
}
