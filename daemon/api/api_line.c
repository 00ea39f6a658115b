/* Who holds a lock and who waits for it. */
#include "daemon/api/api_line.h"

#include <stdlib.h>

#define CONTENDER_JSON_BYTES 1024 /* about what jansson takes for one, without its texts */

void line_done(struct line *line)
{
	free(line->places);
	rt_free(line->names);
	*line = (struct line){ 0 };
}

bool line_take(struct line *line, struct call *call, struct reply *reply)
{
	line_done(line);
	line->index = reply->zxid;
	if (reply->err == ZK_NO_NODE)
		return true;
	if (!call_expect_ok(call, reply))
		return false;
	struct wire_get_children2_response listing;
	API_DECODE(reply, get_children2_response, &listing);
	line->index = listing.stat.pzxid;
	size_t count = (size_t)listing.children.count;
	const char **names = rt_calloc(count + 1, sizeof *names);
	char *to = line->names = rt_calloc((size_t)listing.children.bytes + 1, 1);
	struct rt_reader children = rt_reader_of_vec(listing.children);
	for (size_t i = 0; i < count; i++) {
		struct rt_slice name = rt_get_slice(&children);
		ASSERT(name.p != NULL);
		names[i] = memcpy(to, name.p, name.len);
		to += name.len + 1;
	}
	line->places = rc_places(names, count, &line->count);
	MUST(line->places != NULL);
	line->bytes = listing.children.bytes + count * sizeof *line->places;
	rt_free((void *)names);
	return true;
}

const struct rc_place *line_blocker(const struct line *line, size_t i)
{
	enum rc_mark mark = line->places[i].mark;
	while (mark != RC_LEASE && i-- > 0) {
		enum rc_mark other = line->places[i].mark;
		if (other == RC_EXCLUSIVE || (other == RC_SHARED && mark == RC_EXCLUSIVE))
			return &line->places[i];
	}
	return NULL;
}

struct rt_slice line_path(const struct call *call, const char *name, struct rt_buf *out)
{
	rt_buf_clear(out);
	rt_buf_fmt(out, "%s/%s", call->path[1] != '\0' ? call->path : "", name);
	return rt_slice_of(out->p, out->len);
}

json_t *line_contender_json(
	struct rt_slice path, enum rc_mark mark, const struct wire_get_data_response *node)
{
	json_t *object = json_object();
	os_json_set(
		object, "id", os_json_text(node->data.p != NULL ? node->data : rt_slice_str("")));
	os_json_set(object, "fence", json_integer(node->stat.czxid));
	os_json_set(object, "shared", json_boolean(mark != RC_EXCLUSIVE));
	os_json_set(object, "session", api_json_session(node->stat.ephemeral_owner));
	os_json_set(object, "since", json_integer(node->stat.ctime));
	os_json_set(object, "node", os_json_text(path));
	return object;
}

/* ---- GET ---- */

struct show_call {
	struct call call;
	struct line line;
	size_t at;     /* the place that is being read */
	size_t held;   /* places at the front that hold it */
	size_t bytes;  /* of the ids so far */
	int64_t limit; /* of waiters */
	int64_t fence; /* to be checked; -1 for none */
	bool fence_found;
	struct rt_buf path;
	json_t *holders, *waiters;
};

static struct show_call *show_of(struct call *call) { return (struct show_call *)call; }

static void clean_show(struct call *call)
{
	struct show_call *show = show_of(call);
	line_done(&show->line);
	rt_buf_done(&show->path);
	json_decref(show->holders);
	json_decref(show->waiters);
}

static void answer_line(struct show_call *show)
{
	struct call *call = &show->call;
	call_set_index(call, show->line.index);
	if (show->fence >= 0 && !show->fence_found) {
		call_fail(call, (struct http_error){ .status = 409,
					.code = "stale_fence",
					.message = "no present holder has this fencing token",
					.remedy = "refuse the work that came with it" });
		return;
	}
	json_t *object = api_json_at(rt_slice_str(call->path));
	os_json_set(object, "holders", json_incref(show->holders));
	os_json_set(object, "waiters", json_incref(show->waiters));
	os_json_set(
		object, "numWaiters", json_integer((json_int_t)(show->line.count - show->held)));
	call_answer(call, 200, object);
}

static void read_next(struct show_call *show);

static void on_contender(struct call *call, struct reply *reply)
{
	struct show_call *show = show_of(call);
	if (reply->err != ZK_NO_NODE && !call_expect_ok(call, reply))
		return;
	if (reply->err == ZK_OK) {
		struct wire_get_data_response node;
		API_DECODE(reply, get_data_response, &node);
		bool holds = show->at < show->held;
		show->fence_found |= holds && node.stat.czxid == show->fence;
		if (show->bytes < API_PAGE_BYTES) {
			os_json_append(holds ? show->holders : show->waiters,
				line_contender_json(rt_slice_of(show->path.p, show->path.len),
					show->line.places[show->at].mark, &node));
			call->collected += CONTENDER_JSON_BYTES + show->path.len + node.data.len;
		}
		show->bytes += show->path.len + node.data.len;
	}
	show->at++;
	read_next(show);
}

static void read_next(struct show_call *show)
{
	if (show->at >= show->line.count || show->at == show->held + (size_t)show->limit) {
		answer_line(show);
		return;
	}
	struct rt_slice path =
		line_path(&show->call, show->line.places[show->at].name, &show->path);
	call_read_node(&show->call, WIRE_OP_GET_DATA, path, false, on_contender);
}

static void on_line(struct call *call, struct reply *reply)
{
	struct show_call *show = show_of(call);
	if (!line_take(&show->line, call, reply))
		return;
	call->collected = show->line.bytes;
	/* The first holds it, and so do readers or leases that follow their like. */
	const struct rc_place *places = show->line.places;
	while (show->held < show->line.count &&
		(show->held == 0 || (places[0].mark != RC_EXCLUSIVE &&
					    places[show->held].mark == places[0].mark)))
		show->held++;
	read_next(show);
}

static void read_line(struct call *call)
{
	call_read_node(call, WIRE_OP_GET_CHILDREN2, rt_slice_str(call->path), false, on_line);
}

void line_show(struct http_request *req, void *arg)
{
	static const char *const known[] = { "fence", "limit", "consistency", "index", "wait",
		NULL };
	struct show_call *show = call_new(arg, req, sizeof *show, known);
	if (show == NULL)
		return;
	struct call *call = &show->call;
	rt_buf_init(&show->path, SIZE_MAX);
	show->holders = json_array();
	show->waiters = json_array();
	show->limit = API_PAGE_DEFAULT;
	show->fence = -1;
	call->clean = clean_show;
	if (!call_take_path(call, false) || !call_take_consistency(call) ||
		!call_number(call, "limit", 0, API_PAGE_MAX, &show->limit) ||
		!call_number(call, "fence", 0, INT64_MAX, &show->fence))
		return;
	call->sync |= show->fence >= 0;
	call_wait_for_change(call, WAIT_CHILDREN, read_line);
}
