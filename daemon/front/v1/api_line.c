#include "daemon/front/v1/api_line.h"

#include <stdlib.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

void line_done(struct line *line)
{
	free(line->places);
	rt_free(line->names);
	*line = (struct line){ 0 };
}

bool line_take(struct line *line, struct call *call, struct reply *reply)
{
	return line_take_below(line, call, reply, "");
}

static void take_names(struct line *line, struct rt_vec encoded, const char *prefix, int cversion)
{
	size_t count = (size_t)encoded.count;
	const char **names = rt_calloc(count + 1, sizeof *names);
	char *to = line->names = rt_calloc((size_t)encoded.bytes + count * strlen(prefix) + 1, 1);
	struct rt_reader children = rt_reader_of_vec(encoded);
	for (size_t i = 0; i < count; i++) {
		struct rt_slice name = rt_get_slice(&children);
		ASSERT(name.p != NULL);
		line->has_leases |= rt_slice_is(name, RC_LEASES);
		names[i] = memcpy(to, prefix, strlen(prefix) + 1);
		to = memcpy(to + strlen(prefix), name.p, name.len);
		line->has_content = line->has_content || lock_child_is_unknown(to);
		to += name.len + 1;
	}
	line->listed = count;
	line->places = rc_places(names, count, cversion, &line->count);
	MUST(line->places != NULL);
	line->bytes = encoded.bytes + count * sizeof *line->places;
	rt_free((void *)names);
}

void line_take_names(struct line *line, struct rt_vec names)
{
	line_done(line);
	take_names(line, names, "", 0);
}

bool line_take_below(struct line *line, struct call *call, struct reply *reply, const char *prefix)
{
	line_done(line);
	line->index = reply->zxid;
	if (reply->err == ZK_NO_NODE)
		return true;
	if (!call_expect_ok(call, reply))
		return false;
	struct wire_children_page_response listing = { 0 };
	if (reply->op == WIRE_OP_PANDO_CHILDREN_PAGE) {
		API_DECODE(reply, children_page_response, &listing);
	} else {
		struct wire_get_children2_response whole;
		API_DECODE(reply, get_children2_response, &whole);
		listing.children = whole.children;
		listing.stat = whole.stat;
	}
	line->rest.more = listing.next.p != NULL;
	line->rest.count = listing.remaining;
	line->index = listing.stat.pzxid;
	line->has_others = listing.children.count + listing.remaining < listing.stat.num_children;
	line->is_ephemeral = api_owner_of(&listing.stat) != 0;
	line->has_content = listing.stat.data_length > 0;
	take_names(line, listing.children, prefix, *prefix == 0 ? listing.stat.cversion : 0);
	return true;
}

static struct rt_vec encode_marks(
	const char *const *infixes, uint8_t encoded[WIRE_PAGE_MARKS_BYTES_MAX])
{
	struct rt_writer w = rt_writer_of(encoded, WIRE_PAGE_MARKS_BYTES_MAX);
	struct rt_vec marks = { .p = encoded };
	for (const char *const *infix = infixes; *infix != NULL; infix++) {
		rt_put_slice(&w, rt_slice_str(*infix));
		marks.count++;
	}
	ASSERT(!w.full);
	marks.bytes = (uint32_t)(w.p - encoded);
	return marks;
}

void line_read(struct call *call, struct wire_children_page_request page,
	const char *const *infixes, call_reply_fn *next)
{
	uint8_t encoded[WIRE_PAGE_MARKS_BYTES_MAX];
	page.marks = encode_marks(infixes, encoded);
	page.flags |= WIRE_PAGE_FLAG_BY_SEQUENCE;
	RT_APPEND(call_body(call), wire_children_page_request, &page);
	call_read(call, WIRE_OP_PANDO_CHILDREN_PAGE, 0, next);
}

void line_read_stats(struct call *call, struct rt_slice dir, const char *const *infixes,
	struct rt_slice before, call_reply_fn *next)
{
	const struct wire_children_page_request page = {
		.path = dir, .after = before, .flags = WIRE_PAGE_FLAG_REVERSE | WIRE_PAGE_FLAG_STAT
	};
	line_read(call, page, infixes, next);
}

void line_read_page(struct call *call, enum rc_mark mark, struct rt_slice before, int32_t limit,
	call_reply_fn *next)
{
	const struct wire_children_page_request page = { .path = rt_slice_str(call->path),
		.flags = before.p != NULL ? WIRE_PAGE_FLAG_REVERSE : 0u,
		.limit = limit,
		.after = before };
	line_read(call, page, rc_blocking_infixes(mark), next);
}

struct rt_slice line_path(const struct call *call, const char *name, struct rt_buf *out)
{
	rt_buf_clear(out);
	rt_buf_fmt(out, "%s/%s", call->path[1] != '\0' ? call->path : "", name);
	return rt_slice_of(out->p, out->len);
}

/* Its data, except that kazoo puts b'...' around the name of a semaphore's waiter. */
static struct rt_slice contender_name(struct rt_slice path, struct rt_slice data)
{
	bool is_quoted = data.len >= 3 && memcmp(data.p, "b'", 2) == 0 &&
			 data.p[data.len - 1] == '\'';
	if (is_quoted &&
		memmem(path.p, path.len, RC_KAZOO_GATE "/", strlen(RC_KAZOO_GATE "/")) != NULL)
		return rt_slice_of(data.p + 2, data.len - 3);
	return data.p != NULL ? data : rt_slice_str("");
}

json_t *line_contender_json(
	struct rt_slice path, enum rc_mark mark, const struct wire_get_data_response *node)
{
	json_t *object = json_object();
	os_json_set(object, "id", os_json_text(contender_name(path, node->data)));
	os_json_set(object, "fence", json_integer(node->stat.czxid));
	os_json_set(object, "shared", json_boolean(mark != RC_EXCLUSIVE && mark != RC_SHARD));
	if (mark == RC_SHARD) {
		AUTO(rt_freep) char *name = rt_text_of(path.p, path.len);
		os_json_set(object, "shard", json_integer(rc_place_of(name).shard));
	}
	os_json_set(object, "session", api_json_session(node->stat.ephemeral_owner));
	api_json_mark_leased(object, path, node->stat.ephemeral_owner);
	os_json_set(object, "since", json_integer(node->stat.ctime));
	os_json_set(object, "node", os_json_text(path));
	return object;
}
