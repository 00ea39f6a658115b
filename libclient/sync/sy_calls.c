/* The operations of <pando/pando.h>: each makes a request, and waits for its answer or leaves that to a
 * callback. */
#include <string.h>

#include "libclient/core/cl_history.h"
#include "libclient/sync/sy_int.h"

static int started(struct pando *c)
{
	int err = handle_check(c);
	return err != 0 ? err : c->cl == NULL ? PANDO_WRONG_TIME : 0;
}

/* The same, and nothing is in the reply yet. */
static int may_wait(struct pando *c, struct pando_reply **ret_reply)
{
	if (ret_reply != NULL)
		*ret_reply = NULL;
	return pando_may_wait(c);
}

int pando_create(struct pando *c, const char *path, const struct pando_node *node, int timeout_ms,
	struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_create(&c->config, path, node, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_create_async(struct pando *c, const char *path, const struct pando_node *node,
	int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_create(&c->config, path, node, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_delete(struct pando *c, const char *path, int version, int timeout_ms)
{
	struct cl_request *r;
	int err = may_wait(c, NULL) ?: cl_make_delete(&c->config, path, version, &r);
	return err ?: call_wait(c, r, timeout_ms, NULL);
}

int pando_delete_async(struct pando *c, const char *path, int version, int timeout_ms,
	pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_delete(&c->config, path, version, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_create_with_parents(struct pando *c, const char *path, const struct pando_node *node,
	const struct pando_node *parents, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply)
			  ?: cl_make_create_with_parents(&c->config, path, node, parents, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_create_with_parents_async(struct pando *c, const char *path,
	const struct pando_node *node, const struct pando_node *parents, int timeout_ms,
	pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_create_with_parents(&c->config, path, node, parents, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_delete_recursive(struct pando *c, const char *path, unsigned limit, int timeout_ms)
{
	struct cl_request *r;
	int err = may_wait(c, NULL) ?: cl_make_delete_recursive(&c->config, path, limit, &r);
	return err ?: call_wait(c, r, timeout_ms, NULL);
}

int pando_delete_recursive_async(struct pando *c, const char *path, unsigned limit, int timeout_ms,
	pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_delete_recursive(&c->config, path, limit, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_exists(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_read(&c->config, CL_EXISTS, path, watch, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_exists_async(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_read(&c->config, CL_EXISTS, path, watch, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_get(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_read(&c->config, CL_GET, path, watch, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_get_async(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_read(&c->config, CL_GET, path, watch, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_set(struct pando *c, const char *path, const void *data, size_t data_len, int version,
	int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply)
			  ?: cl_make_set(&c->config, path, data, data_len, version, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_set_async(struct pando *c, const char *path, const void *data, size_t data_len,
	int version, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_set(&c->config, path, data, data_len, version, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_children(struct pando *c, const char *path, struct pando_watch *watch, int timeout_ms,
	struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_read(&c->config, CL_CHILDREN, path, watch, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_children_async(struct pando *c, const char *path, struct pando_watch *watch,
	int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_read(&c->config, CL_CHILDREN, path, watch, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_children_page(struct pando *c, const char *path, const struct pando_page *page,
	struct pando_watch *watch, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_page(&c->config, path, page, watch, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_children_page_async(struct pando *c, const char *path, const struct pando_page *page,
	struct pando_watch *watch, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_page(&c->config, path, page, watch, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_sync(struct pando *c, const char *path, int timeout_ms)
{
	struct cl_request *r;
	int err = may_wait(c, NULL) ?: cl_make_path(&c->config, CL_SYNC, path, &r);
	return err ?: call_wait(c, r, timeout_ms, NULL);
}

int pando_sync_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_path(&c->config, CL_SYNC, path, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_count(struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_path(&c->config, CL_COUNT, path, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_count_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_path(&c->config, CL_COUNT, path, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_all_ephemerals(
	struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_all_ephemerals(&c->config, path, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_all_ephemerals_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_all_ephemerals(&c->config, path, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_ephemerals(
	struct pando *c, const char *prefix, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_path(&c->config, CL_EPHEMERALS, prefix, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_ephemerals_async(
	struct pando *c, const char *prefix, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_path(&c->config, CL_EPHEMERALS, prefix, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_get_acl(struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_path(&c->config, CL_GET_ACL, path, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_get_acl_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_path(&c->config, CL_GET_ACL, path, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_set_acl(struct pando *c, const char *path, const struct pando_acl *acl, int version,
	int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_set_acl(&c->config, path, acl, version, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_set_acl_async(struct pando *c, const char *path, const struct pando_acl *acl, int version,
	int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_set_acl(&c->config, path, acl, version, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_backup_part(struct pando *c, int64_t part, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_backup(&c->config, part, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_backup_part_async(
	struct pando *c, int64_t part, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_backup(&c->config, part, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_terminate_session(struct pando *c, int64_t session_id, bool now, int timeout_ms,
	struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_terminate(&c->config, session_id, now, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_terminate_session_async(struct pando *c, int64_t session_id, bool now, int timeout_ms,
	pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_terminate(&c->config, session_id, now, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_keyspace_open(struct pando *c, const char *root, enum pando_dialect dialect,
	int64_t min_revision, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply)
			  ?: cl_make_keyspace_open(&c->config, root, dialect, min_revision, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_keyspace_open_async(struct pando *c, const char *root, enum pando_dialect dialect,
	int64_t min_revision, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_keyspace_open(&c->config, root, dialect, min_revision, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_keyspace_query(struct pando *c, const char *root, enum pando_dialect dialect,
	enum pando_keyspace_figure figure, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply)
			  ?: cl_make_keyspace_query(&c->config, root, dialect, figure, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_keyspace_query_async(struct pando *c, const char *root, enum pando_dialect dialect,
	enum pando_keyspace_figure figure, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_keyspace_query(&c->config, root, dialect, figure, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_keyspace_flags(struct pando *c, const char *root, const void *key, size_t key_len,
	int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_keyspace_flags(&c->config, root, key, key_len, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_keyspace_flags_async(struct pando *c, const char *root, const void *key, size_t key_len,
	int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_keyspace_flags(&c->config, root, key, key_len, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_history_purge(
	struct pando *c, const char *path, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_purge(&c->config, path, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_history_purge_async(
	struct pando *c, const char *path, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_purge(&c->config, path, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_who_am_i(struct pando *c, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_who_am_i(&c->config, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_who_am_i_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_who_am_i(&c->config, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_my_subtrees(struct pando *c, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_my_subtrees(&c->config, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_my_subtrees_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_my_subtrees(&c->config, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_multi_run(struct pando *c, const struct pando_multi *m, int timeout_ms,
	struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_multi(&c->config, m, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_multi_run_async(struct pando *c, const struct pando_multi *m, int timeout_ms,
	pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_multi(&c->config, m, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_config(
	struct pando *c, struct pando_watch *watch, int timeout_ms, struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply)
			  ?: cl_make_read(&c->config, CL_GET_CONFIG, NULL, watch, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_config_async(
	struct pando *c, struct pando_watch *watch, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_read(&c->config, CL_GET_CONFIG, NULL, watch, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_reconfig(struct pando *c, const struct pando_members *members, int timeout_ms,
	struct pando_reply **ret_reply)
{
	struct cl_request *r;
	int err = may_wait(c, ret_reply) ?: cl_make_reconfig(&c->config, members, &r);
	return err ?: call_wait(c, r, timeout_ms, ret_reply);
}

int pando_reconfig_async(struct pando *c, const struct pando_members *members, int timeout_ms,
	pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_reconfig(&c->config, members, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_end(struct pando *c, int timeout_ms)
{
	struct cl_request *r;
	int err = may_wait(c, NULL) ?: cl_make_end(&c->config, &r);
	return err ?: call_wait(c, r, timeout_ms, NULL);
}

int pando_end_async(struct pando *c, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = started(c) ?: cl_make_end(&c->config, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

int pando_wait(struct pando *c, int timeout_ms)
{
	struct cl_request *r;
	int err = may_wait(c, NULL) ?: cl_make_wait(&c->config, &r);
	return err ?: call_wait(c, r, timeout_ms, NULL);
}

int pando_add_auth(struct pando *c, const char *scheme, const void *credential,
	size_t credential_len, int timeout_ms)
{
	struct cl_request *r;
	int err = may_wait(c, NULL)
			  ?: cl_make_auth(&c->config, scheme, credential, credential_len, &r);
	return err ?: call_wait(c, r, timeout_ms, NULL);
}

int pando_add_auth_async(struct pando *c, const char *scheme, const void *credential,
	size_t credential_len, int timeout_ms, pando_done_fn *done, void *arg)
{
	struct cl_request *r;
	int err = handle_check(c)
			  ?: cl_make_auth(&c->config, scheme, credential, credential_len, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

struct pando_multi *pando_multi_new(struct pando *c)
{
	struct pando_multi *m = handle_check(c) == 0 ? cl_multi_new(&c->config) : NULL;
	return m != NULL ? m : constructor_failed(c);
}

/* --- watches and timers: the owner's at once, other threads' through the post */

struct pando_watch *pando_watch_new(struct pando *c, pando_watch_fn *fn, void *arg)
{
	struct pando_watch *w = handle_check(c) == 0 ? cl_watch_new(c, fn, arg) : NULL;
	if (w == NULL)
		return constructor_failed(c);
	bool guarded = cl_watch_post(w)->guarded = pando_guard_is_held(c);
	if (c->cl != NULL && (guarded || owns(c))) {
		GUARD_UNLESS(c, guarded);
		cl_watch_join(c->cl, w);
		return w;
	}
	pthread_mutex_lock(&c->lock);
	post_object(c, cl_watch_post(w), POST_WATCH);
	pthread_mutex_unlock(&c->lock);
	return w;
}

int pando_watch_add(struct pando_watch *watch, const char *path, bool recursive, int timeout_ms)
{
	struct pando *c = watch != NULL ? cl_watch_handle(watch) : NULL;
	struct cl_request *r;
	int err = may_wait(c, NULL) ?: cl_make_add_watch(&c->config, path, recursive, watch, &r);
	return err ?: call_wait(c, r, timeout_ms, NULL);
}

int pando_watch_add_async(struct pando_watch *watch, const char *path, bool recursive,
	int timeout_ms, pando_done_fn *done, void *arg)
{
	struct pando *c = watch != NULL ? cl_watch_handle(watch) : NULL;
	struct cl_request *r;
	int err = started(c) ?: cl_make_add_watch(&c->config, path, recursive, watch, &r);
	return err ?: call_start(c, r, timeout_ms, done, arg);
}

enum change { CHANGE_SET, CHANGE_STOP, CHANGE_FREE };

/* Posts a change of a watch or timer. True if the caller is to make it instead: it may touch the machine, and no
 * earlier change is in the post. A callback cannot undo the stop or the free that is waiting for it. */
static bool post_change(struct pando *c, struct cl_post *post, enum post_kind kind,
	enum change change, int64_t after_ms)
{
	ASSERT(!post->guarded || pando_guard_is_held(c));
	if (post->guarded && c->cl != NULL && !post->posted)
		return true;
	LP_NO_CANCEL();
	bool own = owns(c);
	pthread_mutex_lock(&c->lock);
	bool now = own && !post->posted;
	if (!now) {
		post->dead |= change == CHANGE_FREE;
		post->after_ms = c->running == post && c->running_is_stopped ? -1 : after_ms;
		post_object(c, post, kind);
	}
	bool waits = !own && change != CHANGE_SET;
	c->running_is_stopped |= waits && c->running == post;
	while (waits && (c->running == post || c->running_outer == post))
		pthread_cond_wait(&c->idle, &c->lock);
	pthread_mutex_unlock(&c->lock);
	return now;
}

void pando_watch_on_refusal(struct pando_watch *watch, pando_watch_fn *fn)
{
	cl_watch_on_refusal(watch, fn);
}

void pando_watch_free(struct pando_watch *watch)
{
	struct pando *c = watch != NULL ? cl_watch_handle(watch) : NULL;
	if (handle_check(c) != 0 ||
		!post_change(c, cl_watch_post(watch), POST_WATCH, CHANGE_FREE, -1))
		return;
	GUARD_UNLESS(c, cl_watch_post(watch)->guarded);
	cl_watch_free(c->cl, watch);
	c->guard.loop_has_work = true;
}

struct pando_timer *pando_timer_new(struct pando *c, pando_timer_fn *fn, void *arg)
{
	struct pando_timer *t = handle_check(c) == 0 ? cl_timer_new(c, fn, arg) : NULL;
	if (t == NULL)
		return constructor_failed(c);
	cl_timer_post(t)->guarded = pando_guard_is_held(c);
	if (post_change(c, cl_timer_post(t), POST_TIMER, CHANGE_SET, -1)) {
		GUARD_UNLESS(c, cl_timer_post(t)->guarded);
		cl_timer_join(c->cl, t);
	}
	return t;
}

static void timer_change(struct pando_timer *timer, enum change change, int64_t after_ms)
{
	struct pando *c = timer != NULL ? cl_timer_handle(timer) : NULL;
	if (handle_check(c) != 0 ||
		!post_change(c, cl_timer_post(timer), POST_TIMER, change, after_ms))
		return;
	GUARD_UNLESS(c, cl_timer_post(timer)->guarded);
	if (change == CHANGE_FREE)
		cl_timer_free(c->cl, timer);
	else
		cl_timer_set(c->cl, timer, after_ms, change == CHANGE_SET ? lp_now_ms() : 0);
	c->guard.loop_has_work |= change == CHANGE_SET;
}

void pando_timer_start(struct pando_timer *timer, int64_t after_ms)
{
	timer_change(timer, CHANGE_SET, after_ms < 0 ? 0 : after_ms);
}

void pando_timer_stop(struct pando_timer *timer) { timer_change(timer, CHANGE_STOP, -1); }
void pando_timer_free(struct pando_timer *timer) { timer_change(timer, CHANGE_FREE, -1); }
