/* PUT and DELETE of /v1/locks and /v1/elections. The nodes are those of the recipes.
 * All state is in the tree: a contender's name is derived from its session, so a request at any member
 * finds the place that an earlier one has taken.
 *
 * A request that gives up leaves the line. It must not take a lock away that a retry has meanwhile
 * been told it holds, so the node's version says which request speaks for it:
 *
 * L1  a request creates the node or raises its version, and only then looks at the line
 * L2  it reports the lock as held only if the node still has that version after the look
 * L3  it gives up only after a look that found it blocked, or if no request has been told of the
 *     node, and deletes only that version
 * L4  once its node is gone it does not join again: its client may have sent DELETE in the belief
 *     that the request was lost, and would never release what it then acquired
 *
 * With ?ttl the request has a session that no other knows, and any failure closes that: see api_acquisition.h. */
#include "daemon/front/v1/api_acquisition.h"

#include "schema/runtime/rt_auto.h"

#define ID_MAX_BYTES 1024

#define SHORT_QUEUE 8

struct lock_call {
	struct call call;
	const char *infix;
	enum rc_mark mark;
	enum rc_family family;         /* of its node */
	bool kazoo, curator;           /* ?kazoo, ?curator */
	bool mixed;                    /* it has met a blocker that would not wait for it */
	enum rc_family blocker_family; /* that blocker's kind */
	bool stays;                    /* it stays in the queue when the request gives up */
	bool giving_up;                /* its time is over, or its client gone */
	bool raise_refused;            /* the caller lacks the admin permission */
	bool stale;                    /* something has changed since the last look */
	bool is_unique;                /* the session has no earlier node in the queue */
	bool keeps_path;               /* it has tried to make a container persistent */
	bool with_parents;             /* the last create was to make the lock's path too */
	int64_t wait_ms;
	size_t released; /* places */
	unsigned attempts;
	struct rt_buf uuid; /* the part _c_UUID- of its session's names */
	struct rt_buf node; /* its path */
	struct rt_buf id;   /* its data, from the request's body */
	struct rt_buf scratch;
	int32_t version;
	int64_t czxid;
	bool has_leases, in_leases; /* while it looks for foreign contenders */
	size_t ahead;
	call_step_fn *after_listing;
	struct line line; /* the last page that was read */
};

static struct lock_call *lock_of(struct call *call) { return (struct lock_call *)call; }

static struct rt_slice node_of(const struct lock_call *lock)
{
	return rt_slice_of(lock->node.p, lock->node.len);
}

static struct rt_slice own_name(const struct lock_call *lock)
{
	size_t dir_len = strlen(lock->call.path) + 1;
	return rt_slice_of(lock->node.p + dir_len, lock->node.len - dir_len);
}

static void clean_lock(struct call *call)
{
	struct lock_call *lock = lock_of(call);
	rt_buf_done(&lock->uuid);
	rt_buf_done(&lock->node);
	rt_buf_done(&lock->id);
	rt_buf_done(&lock->scratch);
	line_done(&lock->line);
}

/* False when it has failed the call. A missing node has an empty page. */
static bool take_page(
	struct call *call, struct reply *reply, struct wire_children_page_response *ret)
{
	*ret = (struct wire_children_page_response){ 0 };
	if (reply->err == ZK_OK)
		API_DECODE(reply, children_page_response, ret);
	return reply->err == ZK_NO_NODE || call_expect_ok(call, reply);
}

/* Keeps the session's places among these names, each of which follows `skipped` bytes of a path. */
static void take_own_names(struct lock_call *lock, struct rt_vec all, size_t skipped)
{
	struct rt_reader reader = rt_reader_of_vec(all);
	AUTO(rt_buf_done) struct rt_buf names = { .max = SIZE_MAX };
	int32_t count = 0;
	for (int32_t i = 0; i < all.count; i++) {
		struct rt_slice path = rt_get_slice(&reader);
		ASSERT(path.p != NULL);
		struct rt_slice name = rt_slice_of(path.p + skipped, path.len - skipped);
		if (memchr(name.p, '/', name.len) != NULL ||
			memmem(name.p, name.len, lock->uuid.p, lock->uuid.len) == NULL)
			continue;
		api_put_slice(&names, name);
		count++;
	}
	line_take_names(&lock->line, (struct rt_vec){ names.p, (uint32_t)names.len, count });
	lock->after_listing(&lock->call);
}

static void on_ephemerals(struct call *call, struct reply *reply)
{
	struct wire_get_ephemerals_response own;
	if (!call_expect_ok(call, reply))
		return;
	API_DECODE(reply, get_ephemerals_response, &own);
	take_own_names(lock_of(call), own.ephemerals, strlen(call->path) + 1);
}

/* A name begins with its number, so in a long queue it is cheaper to look among the session's nodes. */
static void on_front_listed(struct call *call, struct reply *reply)
{
	struct wire_children_page_response page;
	if (!take_page(call, reply, &page))
		return;
	if (page.next.p == NULL) {
		take_own_names(lock_of(call), page.children, 0);
		return;
	}
	AUTO(rt_buf_done) struct rt_buf prefix = { .max = SIZE_MAX };
	struct rt_buf *body = call_body(call);
	API_PUT(body, get_ephemerals_request, line_path(call, "", &prefix));
	call_read(call, WIRE_OP_GET_EPHEMERALS, CALL_SESSION, on_ephemerals);
}

/* Puts the session's nodes into `line`. There is at most one, unless requests have raced. A caller who may not read
 * the queue is refused here, before it has a node that would block others. */
static void list(struct call *call, call_step_fn *then)
{
	const struct wire_children_page_request page = { .path = rt_slice_str(call->path),
		.limit = SHORT_QUEUE };
	lock_of(call)->after_listing = then;
	line_read(call, page, rc_blocking_infixes(RC_EXCLUSIVE), on_front_listed);
}

static void delete_own(struct lock_call *lock, int32_t version, call_reply_fn *next)
{
	struct rt_buf *body = call_body(&lock->call);
	API_PUT(body, delete_request, node_of(lock), version);
	call_write(&lock->call, WIRE_OP_DELETE, CALL_SESSION, next);
}

static void fail_conflict(
	struct call *call, const char *code, const char *message, const char *remedy)
{
	call_fail(
		call, (struct http_error){
			      .status = 409, .code = code, .message = message, .remedy = remedy });
}

static void fail_superseded(struct call *call)
{
	if (call->acquisition != NULL) { /* no other request knows its session */
		fail_conflict(call, "superseded",
			"somebody has deleted or changed its node in the line",
			"repeat the request if you still want the lock");
		return;
	}
	fail_conflict(call, "superseded",
		"another request has taken over or removed this session's place in line",
		"repeat the request if you still want the lock");
}

/* The reply says whether the session has ended, which also takes its places away. */
static void check_session(struct call *call, call_reply_fn *next)
{
	call_body(call);
	call_read(call, WIRE_OP_WHO_AM_I, CALL_SESSION, next);
}

static void on_place_lost(struct call *call, struct reply *reply)
{
	if (call_expect_ok(call, reply))
		fail_superseded(call); /* L4 */
}

/* ---- Waiting ---- */

static void join(struct call *call);
static call_step_fn on_look_listed;
static call_reply_fn on_look;

static void look(struct call *call)
{
	struct lock_call *lock = lock_of(call);
	lock->stale = false;
	if (lock->is_unique)
		call_read_node(call, WIRE_OP_GET_DATA, node_of(lock), false, on_look);
	else
		list(call, on_look_listed);
}

static json_t *with_warning(const struct lock_call *lock, json_t *object)
{
	static const char *const fits[RC_NO_FAMILY] = {
		[RC_MUTEX] = "/v1/locks without ?mode and ?kazoo",
		[RC_LATCH] = "/v1/elections without ?kazoo",
		[RC_READ_WRITE] = "/v1/locks with ?mode and without ?kazoo",
		[RC_KAZOO] = "?kazoo, and not ?curator,",
	};
	if (lock->mixed)
		os_json_set(object, "warning",
			json_sprintf(
				"a contender is named like those of %s, which would not wait for this one, "
				"so both may hold at once; use %s on this path",
				rc_family_users(lock->blocker_family), fits[lock->blocker_family]));
	return object;
}

static void fail_busy(struct lock_call *lock)
{
	struct http_error error = { .status = 409,
		.code = "busy",
		.message = "another holds it, or is ahead in line",
		.remedy =
			lock->stays
				? "repeat the request to keep waiting, or DELETE to leave the line"
				: "try again, or wait longer with ?wait",
		.extra = with_warning(lock, json_object()) };
	os_json_set(error.extra, "ahead", json_integer((json_int_t)lock->ahead));
	os_json_set(error.extra, "inLine", json_boolean(lock->stays));
	call_fail(&lock->call, error);
}

static void on_left(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_BAD_VERSION)
		fail_superseded(call);
	else if (reply->err == ZK_NO_NODE || call_expect_ok(call, reply))
		fail_busy(lock_of(call));
}

/* Decodes the contender's own node. False if that is gone or another request has taken it over, which ends the call. */
static bool take_own(struct call *call, struct reply *reply, struct wire_get_data_response *ret)
{
	if (reply->err == ZK_NO_NODE) {
		check_session(call, on_place_lost);
		return false;
	}
	if (!call_expect_ok(call, reply))
		return false;
	API_DECODE(reply, get_data_response, ret);
	if (ret->stat.version == lock_of(call)->version)
		return true;
	fail_superseded(call);
	return false;
}

static void on_confirmed(struct call *call, struct reply *reply)
{
	struct lock_call *lock = lock_of(call);
	struct wire_get_data_response own;
	if (!take_own(call, reply, &own)) /* L2 */
		return;
	if (call->acquisition != NULL)
		acquisition_grant(call,
			with_warning(lock, line_contender_json(node_of(lock), lock->mark, &own)),
			own.data);
	else if (lock->version == 0 && !lock->stays && http_closed(call->req))
		delete_own(lock, lock->version, on_left); /* L3 */
	else
		call_answer(call, 200,
			with_warning(lock, line_contender_json(node_of(lock), lock->mark, &own)));
}

/* Reads on behalf of the session, because one that the super user has terminated keeps its nodes for a while. */
static void confirm(struct lock_call *lock)
{
	struct rt_buf *body = call_body(&lock->call);
	API_PUT(body, path_watch_request, node_of(lock), false);
	call_read(&lock->call, WIRE_OP_GET_DATA, CALL_SESSION, on_confirmed);
}

static void on_own_watched(struct call *call, struct reply *reply)
{
	struct wire_get_data_response own;
	if (take_own(call, reply, &own) && lock_of(call)->stale)
		look(call);
}

static void on_blocker_watched(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_NO_NODE)
		look(call);
	else if (call_expect_ok(call, reply))
		call_read_node(
			call, WIRE_OP_GET_DATA, node_of(lock_of(call)), true, on_own_watched);
}

static void on_duplicate_deleted(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_NO_NODE || reply->err == ZK_BAD_VERSION)
		check_session(call, on_place_lost);
	else if (call_expect_ok(call, reply))
		join(call);
}

static void stop_waiting(struct lock_call *lock)
{
	if (lock->stays || lock->call.acquisition != NULL)
		fail_busy(lock);
	else
		delete_own(lock, lock->version, on_left); /* L3 */
}

/* The blocker's path is in `scratch`. */
static void watch_blocker(struct lock_call *lock)
{
	call_read_node(&lock->call, WIRE_OP_EXISTS, rt_slice_str((const char *)lock->scratch.p),
		true, on_blocker_watched);
}

/* Whether the page has an older foreign contender, as recipes/rc_foreign.h defines them.
 * Leaves its path in `scratch`. */
static bool has_foreign(struct lock_call *lock, const struct wire_children_page_response *page)
{
	struct rt_reader names = rt_reader_of_vec(page->children),
			 details = rt_reader_of_vec(page->details);
	for (int32_t i = 0; i < page->children.count; i++) {
		struct rt_slice name = rt_get_slice(&names);
		struct wire_child_detail child = { 0 };
		MUST(wire_child_detail_decode(&details, &child) == 0);
		lock->has_leases |= rt_slice_eq(name, rt_slice_str(RC_LEASES));
		line_path(&lock->call, lock->in_leases ? RC_LEASES "/" : "", &lock->scratch);
		rt_buf_slice(&lock->scratch, name);
		rt_buf_char(&lock->scratch, '\0');
		if (rc_contender_of((const char *)lock->scratch.p, page->stat.cversion).mark !=
				RC_OTHER &&
			api_owner_of(&child.stat) != 0 && child.stat.czxid < lock->czxid)
			return true;
	}
	return false;
}

static void seek_foreign(struct lock_call *lock, struct rt_slice before);

static void on_foreign_read(struct call *call, struct reply *reply)
{
	struct lock_call *lock = lock_of(call);
	struct wire_children_page_response page = { 0 };
	if (reply->err != ZK_NO_NODE && reply->err != ZK_NO_AUTH && !call_expect_ok(call, reply))
		return;
	if (reply->err == ZK_OK)
		API_DECODE(reply, children_page_response, &page);
	if (has_foreign(lock, &page)) {
		lock->ahead = 1;
		(lock->giving_up ? stop_waiting : watch_blocker)(lock);
	} else if (page.next.p != NULL || (lock->has_leases && !lock->in_leases)) {
		lock->in_leases |= page.next.p == NULL;
		seek_foreign(lock, page.next);
	} else {
		confirm(lock);
	}
}

static void seek_foreign(struct lock_call *lock, struct rt_slice before)
{
	struct call *call = &lock->call;
	if (lock->in_leases)
		line_read_stats(call, line_path(call, RC_LEASES, &lock->scratch),
			rc_blocking_infixes(RC_LEASE), before, on_foreign_read);
	else
		line_read_stats(call, rt_slice_str(call->path), rc_unknown_infixes(), before,
			on_foreign_read);
}

/* Continues a request that is still blocked when its time is up. */
static void on_ahead_counted(struct call *call, struct reply *reply)
{
	struct lock_call *lock = lock_of(call);
	if (!line_take(&lock->line, call, reply))
		return;
	/* A lower bound if the server has no index to count with. The blocker may have gone since. */
	lock->ahead =
		lock->line.count + (size_t)(lock->line.rest.count > 0 ? lock->line.rest.count : 0);
	if (lock->ahead == 0 && !lock->line.rest.more)
		look(call);
	else
		stop_waiting(lock);
}

/* Leaves the blocker's path in `scratch`, and returns its family. */
static enum rc_family take_blocker(struct lock_call *lock, struct rt_vec names)
{
	struct rt_reader reader = rt_reader_of_vec(names);
	line_path(&lock->call, "", &lock->scratch);
	rt_buf_slice(&lock->scratch, rt_get_slice(&reader));
	rt_buf_char(&lock->scratch, '\0');
	enum rc_family family = rc_place_of((const char *)lock->scratch.p).family;
	ASSERT(family != RC_NO_FAMILY); /* the page has only contenders */
	if (rc_may_ignore(family, lock->family)) {
		lock->mixed = true;
		lock->blocker_family = family;
	}
	return family;
}

static void on_path_kept(struct call *call, struct reply *reply) { look(call); }

/* Each of kazoo's recipes creates its path only once, and fails for good when an empty container is removed. A caller
 * without the permissions for this can still take the lock. */
static void keep_path(struct lock_call *lock, int32_t version)
{
	struct rt_slice path = rt_slice_str(lock->call.path);
	struct rt_buf *body = call_body(&lock->call);
	lock->keeps_path = true;
	api_put_multi_op(body, WIRE_OP_SET_DATA);
	API_PUT(body, set_data_request, path, rt_slice_str(""), version);
	api_put_multi_op(body, WIRE_OP_PANDO_AMEND);
	API_PUT(body, amend_request, .path = path, .persists = true);
	api_put_multi_end(body);
	call_write(&lock->call, WIRE_OP_MULTI, 0, on_path_kept);
}

static void on_blocker_read(struct call *call, struct reply *reply)
{
	struct lock_call *lock = lock_of(call);
	struct wire_children_page_response page;
	if (!take_page(call, reply, &page))
		return;
	if (page.children.count > 0 && take_blocker(lock, page.children) == RC_KAZOO &&
		(uint64_t)page.stat.ephemeral_owner == WIRE_OWNER_CONTAINER &&
		page.stat.data_length == 0 && !lock->keeps_path) {
		keep_path(lock, page.stat.version);
		return;
	}
	/* Every event leads to a new look, so what a blocker leaves in its place is seen. */
	enum lock_step step =
		lock_next_step((struct lock_blockers){ .found = (size_t)page.children.count,
			.unread = page.next.p != NULL,
			.watched = 1 });
	if (step == LOCK_READ) {
		line_read_page(call, lock->mark, page.next, 1, on_blocker_read);
	} else if (step == LOCK_HOLD && page.stat.num_children > 1) {
		lock->has_leases = lock->in_leases = false;
		seek_foreign(lock, (struct rt_slice){ 0 });
	} else if (step == LOCK_HOLD) {
		confirm(lock);
	} else if (lock->giving_up) {
		line_read_page(call, RC_EXCLUSIVE, own_name(lock), 1, on_ahead_counted);
	} else {
		watch_blocker(lock);
	}
}

static void on_look(struct call *call, struct reply *reply)
{
	struct lock_call *lock = lock_of(call);
	struct wire_get_data_response own;
	if (take_own(call, reply, &own))
		line_read_page(call, lock->mark, own_name(lock), 1, on_blocker_read);
}

/* A node of the session that is created later is behind this one, so the queue is searched only once. */
static void on_look_listed(struct call *call)
{
	struct lock_call *lock = lock_of(call);
	if (lock->line.count == 0) {
		check_session(call, on_place_lost);
	} else if (rt_slice_eq(rt_slice_str(lock->line.places[0].name), own_name(lock)) &&
		   rc_place_is_ordered(lock->line.places[0])) {
		lock->is_unique = true;
		lock->family = lock->line.places[0].family;
		line_read_page(call, lock->mark, own_name(lock), 1, on_blocker_read);
	} else { /* The node needs a new number, or two requests joined at once and the earlier counts. */
		delete_own(lock, lock->version, on_duplicate_deleted);
	}
}

static void look_soon(struct call *call)
{
	lock_of(call)->stale = true;
	if (!call_is_busy(call))
		look(call);
}

static void on_event(struct call *call, int32_t type, struct rt_slice path, int64_t zxid)
{
	look_soon(call);
}

static void give_up(struct call *call)
{
	lock_of(call)->giving_up = true;
	look_soon(call);
}

/* ---- Joining the line ---- */

/* kazoo creates a lock's path only once, so it must not be a container. */
static bool has_container(const struct lock_call *lock) { return !lock->kazoo; }

static void on_created(struct call *call, struct reply *reply)
{
	struct lock_call *lock = lock_of(call);
	if (reply->err == ZK_NO_NODE || (reply->err == ZK_OVER_LIMIT && lock->with_parents)) {
		call_make_path(call, strlen(call->path), has_container(lock), join);
	} else if (call_expect_ok(call, reply)) {
		struct wire_create2_response made;
		API_DECODE(reply, create2_response, &made);
		rt_buf_clear(&lock->node);
		rt_buf_slice(&lock->node, made.path);
		lock->version = made.stat.version;
		lock->czxid = made.stat.czxid;
		look(call);
	}
}

static void create_own(struct lock_call *lock)
{
	struct call *call = &lock->call;
	bool is_template = !lock->curator;
	line_path(call, is_template ? RC_NUMBER_PLACE : "", &lock->node);
	rt_buf_slice(&lock->node, rt_buf_view(&lock->uuid));
	rt_buf_str(&lock->node, is_template   ? rc_universal_infix(lock->infix, lock->kazoo)
				: lock->kazoo ? rc_kazoo_infix(lock->mark)
					      : lock->infix);
	struct rt_slice id = lock->id.len > 0 ? rt_buf_view(&lock->id)
					      : rt_slice_str(http_caller(call->req)->address);
	int32_t flags = is_template ? WIRE_CREATE_MODE_EPHEMERAL_TEMPLATE
				    : WIRE_CREATE_MODE_EPHEMERAL_SEQUENTIAL;
	static const struct api_node plain;
	struct rt_vec acl = api_node_acl(&plain);
	/* Most locks are free and have no node, and one write is all that they need. */
	lock->with_parents = lock->attempts <= 1 &&
			     !call->api->tree.glance(call->api->tree.arg, call->path).exists;
	if (lock->with_parents)
		API_PUT(call_body(call), create_parents_request,
			.node = { node_of(lock), id, acl, flags, 0 },
			.parent_data = rt_slice_str(""), .parent_acl = acl,
			.parent_flags = has_container(lock) ? WIRE_CREATE_MODE_CONTAINER : 0);
	else
		API_PUT(call_body(call), create_request, node_of(lock), id, acl, flags);
	call_write(call, lock->with_parents ? WIRE_OP_PANDO_CREATE_PARENTS : WIRE_OP_CREATE2,
		CALL_SESSION, on_created);
}

static void on_adopted(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_NO_NODE || reply->err == ZK_BAD_VERSION) {
		join(call);
	} else if (call_expect_ok(call, reply)) {
		struct wire_stat stat;
		API_DECODE(reply, stat, &stat);
		lock_of(call)->version = stat.version;
		lock_of(call)->czxid = stat.czxid;
		look(call);
	}
}

static void on_raised(struct call *call, struct reply *reply)
{
	size_t index;
	reply->err = reply->err ?: api_multi_error(reply->body, &index);
	if (reply->err == ZK_NO_AUTH) {
		lock_of(call)->raise_refused = true;
		join(call);
		return;
	}
	if (reply->err == ZK_OK) { /* the Stat follows the headers of the check and the raise */
		struct wire_multi_header header;
		API_DECODE(reply, multi_header, &header);
		API_DECODE(reply, multi_header, &header);
	}
	on_adopted(call, reply);
}

/* Unlike a setData this fires no watch, so a LeaderLatch that is next keeps its own (rc_may_be_curators_latch). An
 * earlier request that still waits is not woken either, and finds out at its next look. */
static void raise_version(struct lock_call *lock)
{
	int32_t version = lock->version;
	struct rt_buf *body = call_body(&lock->call);
	api_put_multi_op(body, WIRE_OP_CHECK);
	API_PUT(body, check_version_request, node_of(lock), version);
	api_put_multi_op(body, WIRE_OP_PANDO_RAISE);
	API_PUT(body, raise_request, .path = node_of(lock), .version = version + 1);
	api_put_multi_end(body);
	call_write(&lock->call, WIRE_OP_MULTI, CALL_SESSION, on_raised); /* L1 */
}

static void put_rewrite(struct lock_call *lock, struct rt_buf *body)
{
	API_PUT(body, set_data_request, node_of(lock), rt_buf_view(&lock->scratch), lock->version);
}

static void on_rewritten(struct call *call, struct reply *reply)
{
	struct wire_multi_header header;
	struct wire_if_response choice = { .first_false = -1, .err = reply->err };
	if (reply->err == ZK_OK) {
		API_DECODE(reply, multi_header, &header);
		API_DECODE(reply, if_response, &choice);
		API_DECODE(reply, multi_header, &header);
	}
	reply->err = choice.err;
	if (choice.err == ZK_OK && choice.first_false >= 0)
		raise_version(lock_of(call));
	else
		on_adopted(call, reply);
}

/* The write wakes an earlier request. It is made only if the queue is still as it was seen, without a latch next. */
static void on_successor(struct call *call, struct reply *reply)
{
	struct lock_call *lock = lock_of(call);
	struct wire_children_page_response page;
	if (!take_page(call, reply, &page))
		return;
	line_take_names(&lock->line, page.children);
	if (lock->line.count > 0 ? lock->line.places[0].family == RC_LATCH : page.next.p != NULL) {
		raise_version(lock);
		return;
	}
	AUTO(rt_buf_done) struct rt_buf unchanged = { .max = SIZE_MAX };
	API_PUT(&unchanged, compare, .path = rt_slice_str(call->path),
		.target = WIRE_COMPARE_TARGET_PZXID, .relation = WIRE_COMPARE_RELATION_EQUAL,
		.number = page.stat.pzxid);
	struct rt_buf *body = call_body(call);
	api_put_multi_op(body, WIRE_OP_PANDO_IF);
	API_PUT(body, if_request, .compares = { unchanged.p, (uint32_t)unchanged.len, 1 },
		.then_count = 1);
	api_put_multi_op(body, WIRE_OP_SET_DATA);
	put_rewrite(lock, body);
	api_put_multi_end(body);
	call_write(call, WIRE_OP_MULTI, CALL_SESSION, on_rewritten); /* L1 */
}

/* A request to release the lock hides the holder's name for a few seconds, in which the holder must not be refused. */
static bool is_rival(const struct lock_call *lock, struct rt_slice name)
{
	return lock->id.len > 0 && !rt_slice_eq(rt_buf_view(&lock->id), name) &&
	       !rc_is_revoked((const char *)name.p, name.len);
}

/* The data stay as they are, in `scratch`: they may be Curator's request to release the lock. */
static void on_found(struct call *call, struct reply *reply)
{
	if (reply->err == ZK_NO_NODE) {
		join(call);
		return;
	}
	if (!call_expect_ok(call, reply))
		return;
	struct wire_get_data_response own;
	API_DECODE(reply, get_data_response, &own);
	if (own.stat.ephemeral_owner != call->token.session_id) {
		fail_conflict(call, "place_taken",
			"another's node has this session's name in the line",
			"use a new session, and protect the lock's node with an ACL");
		return;
	}
	struct lock_call *lock = lock_of(call);
	if (is_rival(lock, own.data)) {
		fail_conflict(call, "place_taken",
			"this session already holds the lock, or waits for it, under another name",
			"threads must not share a session: let each acquire with ?ttl=30s and no Pando-Session; "
			"to repeat a request, send no body");
		return;
	}
	lock->version = own.stat.version;
	rt_buf_clear(&lock->scratch);
	rt_buf_slice(&lock->scratch, own.data);
	if (!rc_is_in_latch_queue(lock->line.places[0].family) || lock->raise_refused ||
		lock->version < 0 || lock->version == INT32_MAX) {
		put_rewrite(lock, call_body(call));
		call_write(call, WIRE_OP_SET_DATA, CALL_SESSION, on_adopted); /* L1 */
	} else if (rc_family_of(lock->infix) == RC_LATCH) {
		raise_version(lock);
	} else {
		const struct wire_children_page_request page = {
			.path = rt_slice_str(call->path), .after = own_name(lock), .limit = 1
		};
		line_read(call, page, rc_latch_queue_infixes(), on_successor);
	}
}

static bool is_other_mode(const struct lock_call *lock, struct rc_place own)
{
	return own.mark != lock->mark ||
	       (own.family == RC_UNIVERSAL ? lock->curator
					   : (own.family == RC_KAZOO) != lock->kazoo);
}

static void on_join_listed(struct call *call)
{
	struct lock_call *lock = lock_of(call);
	if (lock->line.count == 0)
		create_own(lock);
	else if (is_other_mode(lock, lock->line.places[0]))
		fail_conflict(call, "place_taken", "this session is in the line in another mode",
			"leave the line with DELETE first");
	else
		call_read_node(call, WIRE_OP_GET_DATA,
			line_path(call, lock->line.places[0].name, &lock->node), false, on_found);
}

static void join(struct call *call)
{
	if (lock_of(call)->attempts++ < API_ATTEMPTS)
		list(call, on_join_listed);
	else
		fail_conflict(call, "contended",
			"others kept changing this session's place in line", "try again");
}

static bool take_mode(struct lock_call *lock)
{
	const char *mode = http_query(lock->call.req, "mode");
	if (mode == NULL)
		return true;
	lock->mark = strcmp(mode, "read") == 0 ? RC_SHARED : RC_EXCLUSIVE;
	lock->infix = lock->mark == RC_SHARED ? "__READ__" : "__WRIT__";
	return lock->mark == RC_SHARED || strcmp(mode, "write") == 0 ||
	       call_refuse(&lock->call, "?mode must be read or write");
}

/* The part has Curator's form, _c_UUID-. It cannot be predicted without the session's token. */
static bool derive_uuid(struct lock_call *lock)
{
	struct api_token token = lock->call.token;
	uint8_t uuid[API_HASH_BYTES];
	struct rt_buf input;
	token.ttl_ms = 0;
	rt_buf_init(&input, SIZE_MAX);
	api_format_token(&input, &token);
	rt_buf_str(&input, lock->call.path);
	if (!call_hash(&lock->call, &input, uuid))
		return false;
	rt_buf_str(&lock->uuid, "_c_");
	for (size_t i = 0; i < sizeof uuid; i++)
		rt_buf_fmt(&lock->uuid, i == 3 || i == 5 || i == 7 || i == 9 ? "%02x-" : "%02x",
			uuid[i]);
	rt_buf_char(&lock->uuid, '-');
	return true;
}

static void begin_waiting(struct call *call)
{
	struct lock_call *lock = lock_of(call);
	if (!derive_uuid(lock))
		return;
	lock->giving_up = lock->wait_ms == 0;
	call_set_timer(call, lock->wait_ms, lock->wait_ms > 0 ? give_up : NULL);
	call->on_event = on_event;
	call_on_close(call, give_up);
	call->on_stop = give_up;
	join(call);
}

static void acquire(struct lock_call *lock, bool has_ttl)
{
	struct call *call = &lock->call;
	int64_t ttl_ms = 0;
	if (!take_mode(lock) || !call_flag(call, "stay", &lock->stays) ||
		!call_flag(call, "kazoo", &lock->kazoo) ||
		!call_flag(call, "curator", &lock->curator) ||
		!call_duration(call, "wait", 0, API_WAIT_MAX_MS, &lock->wait_ms) ||
		!call_duration(call, "ttl", 1, INT64_MAX, &ttl_ms))
		return;
	rt_buf_slice(&lock->id, http_body(call->req));
	if (lock->kazoo && lock->curator)
		call_refuse(call, "?kazoo and ?curator cannot be combined");
	else if (lock->id.len > ID_MAX_BYTES)
		call_refuse(
			call, "the body names the contender, in at most %d bytes", ID_MAX_BYTES);
	else if (has_ttl && lock->stays)
		call_refuse(call, "?stay needs a session, so it does not go with ?ttl");
	else if (has_ttl)
		acquisition_open(call, ttl_ms, begin_waiting);
	else
		begin_waiting(call);
}

/* ---- Leaving it ---- */

static void release_next(struct lock_call *lock);

static void on_released(struct call *call, struct reply *reply)
{
	if (reply->err != ZK_NO_NODE && !call_expect_ok(call, reply))
		return;
	lock_of(call)->released++;
	release_next(lock_of(call));
}

static void on_not_in_line(struct call *call, struct reply *reply)
{
	if (call_expect_ok(call, reply))
		call_fail(call,
			(struct http_error){ .status = 404,
				.code = "not_in_line",
				.message = "this session neither holds it nor waits for it",
				.remedy = "check the path; there is nothing to release here" });
}

/* Works from one listing: a place that is taken after it belongs to a later request. */
static void release_next(struct lock_call *lock)
{
	struct call *call = &lock->call;
	if (lock->released < lock->line.count) {
		line_path(call, lock->line.places[lock->released].name, &lock->node);
		delete_own(lock, -1, on_released);
	} else if (lock->released > 0) {
		call_answer(call, 204, NULL);
	} else {
		check_session(call, on_not_in_line);
	}
}

static void on_release_listed(struct call *call) { release_next(lock_of(call)); }

/* ---- The request ---- */

/* A request has a session of the client's, or asks for one of its own with ?ttl. */
static bool take_owner(struct call *call, bool has_ttl)
{
	bool has_session = http_header(call->req, "Pando-Session") != NULL;
	if (has_ttl)
		return !has_session ||
		       call_refuse(call,
			       "?ttl does not go with the header Pando-Session; a token from ?ttl belongs in "
			       "the header " ACQUISITION_HEADER);
	call->sync = true; /* its place may have been taken at another member */
	if (has_session)
		return call_take_session(call);
	call_fail(call,
		(struct http_error){ .status = 400,
			.code = "session_required",
			.message = "this request needs ?ttl, or the header " ACQUISITION_HEADER
				   " or Pando-Session",
			.remedy =
				"acquire with PUT and ?ttl=30s, and then send the reply's \"token\" in the "
				"header " ACQUISITION_HEADER });
	return false;
}

static void contend(
	struct http_request *req, void *api, const char *infix, const char *const *known)
{
	static const char *const none[] = { NULL };
	if (http_method(req) == HTTP_GET) {
		line_show(req, api);
		return;
	}
	if (http_header(req, ACQUISITION_HEADER) != NULL) {
		acquisition_serve(req, api, known);
		return;
	}
	bool leaves = http_method(req) == HTTP_DELETE, has_ttl = http_query(req, "ttl") != NULL;
	struct lock_call *lock = call_new(api, req, sizeof *lock, leaves ? none : known);
	if (lock == NULL)
		return;
	struct call *call = &lock->call;
	rt_buf_init(&lock->uuid, SIZE_MAX);
	lock->node = lock->id = lock->scratch = lock->uuid;
	lock->infix = infix;
	lock->mark = RC_EXCLUSIVE;
	call->clean = clean_lock;
	call->outage_remedy = "repeat the request at any member, or send DELETE: the session may "
			      "still be in line, or hold the lock";
	if (!call_take_path(call, false) || !take_owner(call, has_ttl))
		return;
	if (call->path[1] == '\0')
		call_refuse(call, "a lock or an election needs a path below /");
	else if (!leaves)
		acquire(lock, has_ttl);
	else if (derive_uuid(lock))
		list(call, on_release_listed);
}

void api_lock(struct http_request *req, void *arg)
{
	static const char *const known[] = { "ttl", "wait", "stay", "mode", "kazoo", "curator",
		NULL };
	contend(req, arg, "lock-", known);
}

void api_election(struct http_request *req, void *arg)
{
	static const char *const known[] = { "ttl", "wait", "stay", "kazoo", "curator", NULL };
	/* Its UUID can have any version, so only the infix tells it from Curator's (rc_may_be_curators_latch). */
	contend(req, arg, "http-latch-", known);
}
