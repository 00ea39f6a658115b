#include "tests/fuzz/small_tree.h"

#include "tests/lib/c/make.h"

#define TIME_MS 1500000000000
#define ENTRY_MAX (64u << 20)

static void apply(struct small_tree *t, const struct rt_buf *payload)
{
	struct feed_batch fb;
	feed_init(&fb);
	struct state_entry e = { .index = ++t->index,
		.payload = rt_slice_of(payload->p, (uint32_t)payload->len) };
	int rc = state_apply(t->state, &e, &fb);
	ASSERT(rc == 0);
	state_seal(t->state, &fb);
	feed_done(&fb);
}

void small_tree_init(struct small_tree *t)
{
	struct rt_buf b;
	*t = (struct small_tree){ .state = state_new(1) };
	rt_buf_init(&b, ENTRY_MAX);
	make_open(&b, TIME_MS, &(struct disk_entry_session_open){ .timeout_ms = 10000 });
	apply(t, &b);
	rt_buf_done(&b);
	small_tree_create(t, rt_slice_str("/a"), rt_slice_str("1"), make_open_acl(), 0);
	small_tree_create(t, rt_slice_str("/a/b"), rt_slice_str("2"), make_open_acl(), 0);
	small_tree_create(t, rt_slice_str("/a/e"), rt_slice_str("3"), make_open_acl(), 1);
	struct state_counts n;
	state_counts(t->state, &n);
	ASSERT(n.ephemerals == 1); /* the session is there and its requests count */
}

void small_tree_done(struct small_tree *t) { state_free(t->state); }

void small_tree_request(struct small_tree *t, int32_t op, struct rt_slice body)
{
	struct rt_buf b;
	struct make_list ids;
	rt_buf_init(&b, ENTRY_MAX);
	make_list_init(&ids);
	make_identity(&ids, rt_slice_str("ip"), rt_slice_str("127.0.0.1"));
	make_identity(&ids, rt_slice_str("digest"), rt_slice_str("al:x"));
	struct disk_entry_request e = { .session_id = 1, /* of entry 1, at server 0 */
		.generation = 1,
		.number = ++t->number,
		.identities = make_vec(&ids),
		.op = op };
	make_request(&b, TIME_MS + t->index, &e, body);
	apply(t, &b);
	rt_buf_done(&ids.bytes);
	rt_buf_done(&b);
}

void small_tree_create(struct small_tree *t, struct rt_slice path, struct rt_slice data,
	struct rt_vec acl, int32_t flags)
{
	struct rt_buf b;
	rt_buf_init(&b, ENTRY_MAX);
	struct wire_create_request q = { .path = path, .data = data, .acl = acl, .flags = flags };
	MAKE(&b, wire_create_request, q);
	small_tree_request(t, WIRE_OP_CREATE, rt_slice_of(b.p, (uint32_t)b.len));
	rt_buf_done(&b);
}
