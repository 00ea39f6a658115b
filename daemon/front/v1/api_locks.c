/* GET of the locks in a subtree. A search finds the paths that may be locks, and each is then read on its own. */
#include <stdlib.h>

#include "common/history/past_began.h"
#include "common/lock_guard/lock_tally.h"
#include "common/policy/own_subtree.h"
#include "common/text/duration.h"
#include "daemon/front/v1/api_history_int.h"
#include "daemon/front/v1/api_line_show.h"
#include "daemon/front/v1/api_use.h"
#include "daemon/os/os_clock.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"

enum { ID_SHOWN = 200 };

struct paths {
	char **all;
	size_t count, next;
};

struct locks_call {
	struct show_call show;
	char *top;
	struct paths subtrees, locks, semaphores;
	bool is_cut, has_hidden, skips_durable;
	bool wants_metrics;
	int64_t longer_ms; /* of ?held-longer, or negative */
	struct lock_tally tally;
	char *holder;            /* the first, of the lock that is being read */
	struct past_began began; /* of that one */
	unsigned changes;        /* that it has taken */
};

static struct locks_call *locks_of(struct call *call) { return (struct locks_call *)call; }

static void add_path(struct call *call, struct paths *paths, const void *path, size_t len)
{
	paths->all = rt_array_grow(paths->all, paths->count, sizeof *paths->all);
	paths->all[paths->count++] = rt_text_of(path, len);
	call->held += sizeof *paths->all + len;
}

static void paths_done(struct paths *paths)
{
	for (size_t i = 0; i < paths->count; i++)
		rt_free(paths->all[i]);
	rt_free(paths->all);
}

static void clean_locks(struct call *call)
{
	struct locks_call *l = locks_of(call);
	rt_free(l->top);
	rt_free(l->holder);
	paths_done(&l->subtrees);
	paths_done(&l->locks);
	paths_done(&l->semaphores);
	show_clean(call);
}

static void go_to(struct call *call, const char *path)
{
	rt_free(call->path);
	call->path = rt_strdup(path);
}

/* ---- Reading them ---- */

static void answer_metrics(struct call *call)
{
	struct locks_call *l = locks_of(call);
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	l->tally.is_incomplete = l->is_cut || l->has_hidden || l->skips_durable;
	lock_tally_print(&l->tally, l->top, &text);
	http_reply(call->req, 200, "text/plain; version=0.0.4; charset=utf-8", rt_buf_view(&text));
	call_free(call);
}

static void answer_list(struct call *call)
{
	const struct locks_call *l = locks_of(call);
	json_t *tail = json_object();
	os_json_set(tail, "more", json_boolean(l->is_cut));
	os_json_set(tail, "hidden", json_boolean(l->has_hidden));
	os_json_set(tail, "ownedOnly", json_boolean(l->skips_durable));
	call_list_answer(call, tail);
}

static size_t waiters_of(const struct line_view *view)
{
	return view->line.count - view->held + (size_t)view->line.rest.count;
}

static void add_holder_json(struct show_call *show, json_t *object)
{
	struct wire_get_data_response node = show_node_of(show, 0);
	struct rt_slice id = node.data.p != NULL ? node.data : rt_slice_str("");
	if (id.len > ID_SHOWN)
		for (id.len = ID_SHOWN; id.len > 0 && (id.p[id.len] & 0xc0) == 0x80;)
			id.len--; /* to the start of a character */
	os_json_set(object, "id", os_json_text(id));
	os_json_set(object, "since", json_integer(node.stat.ctime));
	if (api_owner_of(&node.stat) == 0)
		os_json_set(object, "unowned", json_string(LOCK_UNOWNED_TEXT));
	else if (show->view.keyspace == NULL)
		os_json_set(object, "session", api_json_session(node.stat.ephemeral_owner));
}

static json_t *lock_json(struct show_call *show)
{
	const struct line_view *view = &show->view;
	json_t *object = api_json_at(rt_slice_str(show->call.path));
	os_json_set(object, "numHolders", json_integer((json_int_t)view->held));
	os_json_set(object, "numWaiters", json_integer((json_int_t)waiters_of(view)));
	if (view->listed_holders > 0)
		add_holder_json(show, object);
	if (view->guess != LOCK_CERTAIN)
		os_json_set(object, "guess", json_string(lock_guess_text(view->guess)));
	return object;
}

/* The gate of a semaphore that has leases is part of that, which precedes it. */
static bool is_gate(const struct locks_call *l, const char *path)
{
	AUTO(rt_freep) char *semaphore = rt_text_of(path, lock_semaphore_len(path));
	return l->semaphores.count > 0 &&
	       bsearch(&semaphore, l->semaphores.all, l->semaphores.count, sizeof semaphore,
		       path_order_of_pointers) != NULL;
}

static void read_next_lock(struct call *call)
{
	struct locks_call *l = locks_of(call);
	struct paths *locks = &l->locks;
	while (locks->next < locks->count &&
		((locks->next > 0 &&
			 strcmp(locks->all[locks->next], locks->all[locks->next - 1]) == 0) ||
			is_gate(l, locks->all[locks->next])))
		locks->next++;
	if (locks->next == locks->count || call_page_is_full(call)) {
		l->is_cut |= locks->next < locks->count;
		(l->wants_metrics ? answer_metrics : answer_list)(call);
		return;
	}
	go_to(call, locks->all[locks->next++]);
	show_read(call);
}

/* Whether a holder since this time matters to the answer. */
static bool is_old_enough(const struct locks_call *l, int64_t since_ms)
{
	return l->wants_metrics ? lock_tally_is_oldest(&l->tally, since_ms)
				: since_ms < l->tally.now_ms - l->longer_ms;
}

/* Where the history does not say since when it has held, the time of joining has to do. */
static void on_timed(struct call *call)
{
	struct locks_call *l = locks_of(call);
	int64_t since_ms = l->began.is_known ? l->began.time_ms : l->began.holder.joined_ms;
	if (l->wants_metrics) {
		lock_tally_add_hold(&l->tally, since_ms);
	} else if (is_old_enough(l, since_ms)) {
		json_t *object = lock_json(&l->show);
		if (l->began.is_known)
			os_json_set(object, "heldSince", json_integer(since_ms));
		call_list_add(call, object);
	}
	read_next_lock(call);
}

static void read_queue_changes(struct call *call, struct wire_history_position from);

static void on_queue_changes(struct call *call, struct reply *reply)
{
	struct locks_call *l = locks_of(call);
	struct pando_history *page = reply->err == ZK_OK ? history_decode(reply) : NULL;
	bool is_whole = page != NULL && page->hidden_count == 0;
	for (size_t i = 0; is_whole && i < page->change_count && !l->began.is_known;
		i++, l->changes++)
		past_began_take(&l->began, page->changes[i]);
	l->began.is_known |= is_whole && page->stop == PANDO_STOP_END;
	l->changes++; /* so that empty pages end too */
	if (is_whole && !l->began.is_known && page->stop == PANDO_STOP_MORE &&
		l->changes < PAST_BEGAN_CHANGES_MAX)
		read_queue_changes(
			call, (struct wire_history_position){ page->next.zxid, page->next.index });
	else
		on_timed(call);
	rt_free(page);
}

static void read_queue_changes(struct call *call, struct wire_history_position from)
{
	const struct locks_call *l = locks_of(call);
	AUTO(rt_freep) char *queue = past_began_queue(l->began.holder);
	unsigned limit = PAST_BEGAN_FIRST_PAGE + l->changes;
	struct rt_buf *body = call_body(call);
	API_PUT(body, history_changes_request, .scope = WIRE_HISTORY_SCOPE_CHILDREN,
		.path = rt_slice_str(queue), .from = from,
		.limit = (int32_t)(limit < WIRE_HISTORY_PAGE_MAX ? limit : WIRE_HISTORY_PAGE_MAX));
	call_read(call, WIRE_OP_PANDO_HISTORY_CHANGES, 0, on_queue_changes);
}

static bool is_timed(struct show_call *show)
{
	const struct line_view *view = &show->view;
	if (view->keyspace != NULL || view->guess == LOCK_GUESS_OWNER)
		return view->keyspace != NULL;
	bool has_recipe = false;
	for (size_t i = 0; !has_recipe && i < view->line.count; i++)
		has_recipe = lock_is_named_by_recipe(show_path_of(show, i));
	const struct wire_stat holder = show_node_of(show, 0).stat;
	const struct wire_stat waiter = show_node_of(
		show, view->listed_count > view->listed_holders ? view->listed_holders : 0)
						.stat;
	return lock_is_timed(show_path_of(show, view->listed[0].place), has_recipe,
		api_owner_of(&holder) != 0 || api_owner_of(&waiter) != 0);
}

static void time_lock(struct call *call)
{
	struct locks_call *l = locks_of(call);
	struct show_call *show = &l->show;
	const struct line_view *view = &show->view;
	bool has_waiter = view->listed_count > view->listed_holders;
	lock_tally_add(&l->tally, view->held, waiters_of(view),
		has_waiter ? show_node_of(show, view->listed_holders).stat.ctime : l->tally.now_ms);
	const struct wire_stat stat = show_node_of(show, 0).stat;
	if (view->listed_holders == 0 || !is_old_enough(l, stat.ctime)) {
		read_next_lock(call);
		return;
	}
	int64_t czxid = stat.czxid - (view->keyspace != NULL ? view->keyspace->offset : 0);
	rt_free(l->holder);
	l->holder = rt_strdup(show_path_of(show, view->listed[0].place));
	l->began = past_began_of((struct tenure){
		l->holder, czxid, stat.ctime, api_owner_of(&stat), view->line.index });
	l->changes = 0;
	/* Consul's contenders do not queue. */
	if (l->began.is_known || (view->keyspace != NULL && !view->keyspace->root.is_slashed))
		on_timed(call);
	else
		read_queue_changes(call, (struct wire_history_position){ czxid, 0 });
}

static void on_lock(struct call *call)
{
	struct locks_call *l = locks_of(call);
	const struct line_view *view = &l->show.view;
	bool has_leases = false;
	for (size_t i = 0; view->keyspace == NULL && i < view->line.count; i++)
		has_leases |= view->line.places[i].mark == RC_LEASE;
	if (has_leases)
		add_path(call, &l->semaphores, call->path, strlen(call->path));
	l->has_hidden |= view->is_hidden;
	bool is_lock = !view->is_hidden &&
		       (view->keyspace != NULL ? view->listed_count : view->listed_holders) > 0;
	bool lists_all = !l->wants_metrics && l->longer_ms < 0;
	if (is_lock && !lists_all && is_timed(&l->show)) {
		time_lock(call);
		return;
	}
	if (is_lock && lists_all)
		call_list_add(call, lock_json(&l->show));
	read_next_lock(call);
}

/* ---- Finding them ---- */

static void search_next_subtree(struct call *call);

static void on_searched(struct call *call)
{
	struct locks_call *l = locks_of(call);
	const struct api_use *use = call->use;
	l->is_cut |= use->is_cut;
	l->has_hidden |= use->has_hidden;
	l->skips_durable |= use->skips_durable;
	for (size_t i = 0; i < use->count; i++) {
		const struct owned_node *node = &use->nodes[i];
		l->has_hidden |= call->keyspaces->is_hidden && names_a_key(node->path);
		if (node->lock_len == 0 || (call->keyspaces->is_hidden && names_a_key(node->path)))
			continue;
		add_path(call, &l->locks, node->path, node->lock_len);
		size_t len = live_gate_semaphore_len(l->locks.all[l->locks.count - 1], call->path);
		if (len > 0)
			add_path(call, &l->locks, node->path, len);
	}
	search_next_subtree(call);
}

static void search_next_subtree(struct call *call)
{
	struct locks_call *l = locks_of(call);
	if (l->subtrees.next < l->subtrees.count) {
		go_to(call, l->subtrees.all[l->subtrees.next++]);
		call_find_locks(call, on_searched);
		return;
	}
	if (l->locks.count > 0)
		qsort(l->locks.all, l->locks.count, sizeof *l->locks.all, path_order_of_pointers);
	if (!l->wants_metrics)
		call_list_begin(call, api_json_at(rt_slice_str(l->top)), "locks");
	read_next_lock(call);
}

/* A scraper without the right must not be told that no lock is stuck. */
static void on_top_read(struct call *call, struct reply *reply)
{
	struct locks_call *l = locks_of(call);
	if (reply->err != ZK_NO_NODE && !call_expect_ok(call, reply))
		return;
	add_path(call, &l->subtrees, l->top, strlen(l->top));
	search_next_subtree(call);
}

/* A team is shown its own part of the subtree. */
static void on_own_subtrees(struct call *call, struct reply *reply)
{
	struct locks_call *l = locks_of(call);
	struct wire_who_am_i_response caller;
	if (!call_expect_ok(call, reply))
		return;
	API_DECODE(reply, who_am_i_response, &caller);
	struct rt_reader all = rt_reader_of_vec(caller.client_info);
	for (struct wire_client_info one;
		rt_left(&all) > 0 && wire_client_info_decode(&all, &one) == 0;)
		if (rt_slice_is(one.auth_scheme, POLICY_SUBTREE) &&
			path_is_within(one.user, rt_slice_str(l->top)))
			add_path(call, &l->subtrees, one.user.p, one.user.len);
	if (l->subtrees.count == 0)
		line_read_page(call, RC_EXCLUSIVE, (struct rt_slice){ 0 }, 1, on_top_read);
	else
		search_next_subtree(call);
}

static void ask_own_subtrees(struct call *call)
{
	locks_of(call)->top = rt_strdup(call->path);
	struct rt_buf *body = call_body(call);
	API_PUT(body, who_am_i_request, .with_subtrees = true);
	call_read(call, WIRE_OP_WHO_AM_I, 0, on_own_subtrees);
}

static void get_locks(struct http_request *req, void *arg)
{
	static const char *const known[] = { "tree", "held-longer", "metrics", "consistency",
		"short", NULL };
	struct locks_call *l = show_new(arg, req, sizeof *l, known);
	if (l == NULL)
		return;
	struct call *call = &l->show.call;
	call->clean = clean_locks;
	l->show.limit = 1;
	l->show.then = on_lock;
	l->longer_ms = -1;
	l->tally = lock_tally_at(run_wall_ms());
	if (!call_take_path(call, false) || !call_take_consistency(call) ||
		!call_flag(call, "metrics", &l->wants_metrics) ||
		!call_duration(call, "held-longer", 0, DURATION_MAX_MS, &l->longer_ms) ||
		(l->wants_metrics &&
			!call_forbid(
				call, (const char *const[]){ "held-longer", NULL }, "metrics")))
		return;
	call_on_close(call, call_abort);
	call_respell(call, http_subpath(req), SPELL_SUBTREE, ask_own_subtrees);
}

void api_locks(struct http_request *req, void *arg)
{
	bool is_of_subtree = http_query(req, "tree") != NULL ||
			     http_query(req, "held-longer") != NULL ||
			     http_query(req, "metrics") != NULL;
	(http_method(req) == HTTP_GET && is_of_subtree ? get_locks : api_lock)(req, arg);
}
