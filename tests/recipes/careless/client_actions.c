/* The actions on libpando, apart from those of main.c. */
#include <pando/history.h>

#include "tests/recipes/careless/careless.h"

#define NODE some_path("node", 3)
#define KEYS "/keys"
#define SOME_NODE (&(struct pando_node){ .data = "1", .data_len = 1, .flags = draw(5) })

static const struct pando_acl open_acl[] = { { PANDO_ALL, "world", "anyone" }, { 0 } };

/* --- requests */

#define REQUEST(name, kind, ...)                                                                   \
	ACTION(name, kind, WAITS)                                                                  \
	{                                                                                          \
		struct pando_reply *reply = NULL;                                                  \
		name(__VA_ARGS__, some_ms(), draw(2) ? &reply : NULL);                             \
		pando_reply_free(reply);                                                           \
	}                                                                                          \
	ASYNC(name##_async, kind, __VA_ARGS__, draw(2) ? some_ms() : 0, on_reply)

REQUEST(pando_create, NO_OBJECT, client, NODE, SOME_NODE)
REQUEST(pando_create_with_parents, NO_OBJECT, client, NODE, SOME_NODE, NULL)
REQUEST(pando_set, NO_OBJECT, client, NODE, "2", 1, PANDO_ANY_VERSION)
REQUEST(pando_exists, WATCH, client, NODE, o->handle)
REQUEST(pando_get, WATCH, client, NODE, o->handle)
REQUEST(pando_children, WATCH, client, NODE, o->handle)
REQUEST(pando_children_page, WATCH, client, NODE, &(struct pando_page){ .flags = draw(32) },
	o->handle)
REQUEST(pando_config, WATCH, client, o->handle)
REQUEST(pando_count, NO_OBJECT, client, NODE)
REQUEST(pando_all_ephemerals, NO_OBJECT, client, "/")
REQUEST(pando_ephemerals, NO_OBJECT, client, "/")
REQUEST(pando_get_acl, NO_OBJECT, client, NODE)
REQUEST(pando_set_acl, NO_OBJECT, client, NODE, open_acl, PANDO_ANY_VERSION)
REQUEST(pando_who_am_i, NO_OBJECT, client)
REQUEST(pando_my_subtrees, NO_OBJECT, client)
REQUEST(pando_backup_part, NO_OBJECT, client, 1)
REQUEST(pando_terminate_session, NO_OBJECT, client, pando_session_id(client), draw(2))
REQUEST(pando_keyspace_open, NO_OBJECT, client, KEYS, PANDO_DIALECT_CONSUL, 0)
REQUEST(pando_keyspace_query, NO_OBJECT, client, KEYS, PANDO_DIALECT_CONSUL, draw(2))
REQUEST(pando_keyspace_flags, NO_OBJECT, client, KEYS, "a", 1)
REQUEST(pando_reconfig, NO_OBJECT, client, &(struct pando_members){ .leaving = "9" })
REQUEST(pando_history_purge, NO_OBJECT, client, NODE)
BOTH(pando_delete, NO_OBJECT, on_reply, client, NODE, PANDO_ANY_VERSION)
BOTH(pando_delete_recursive, NO_OBJECT, on_reply, client, some_path("held/lock", 4), 0)
BOTH(pando_sync, NO_OBJECT, on_reply, client, NODE)
BOTH(pando_add_auth, NO_OBJECT, on_reply, client, "digest", "a:b", 3)
CALL(pando_wait, NO_OBJECT, WAITS, client, some_ms())
/* A command may begin only while no write is outstanding, which no thread here knows. */
CALL(pando_set_command, NO_OBJECT, ANYWHERE, client, NULL, 0, NULL)

static void on_history(struct pando *c, int result, struct pando_history *history, void *ticket)
{
	pando_history_free(history);
	ticket_done(ticket);
}

#define SOME_QUERY                                                                                 \
	(&(struct pando_history_query){ .size = sizeof(struct pando_history_query),                \
		.scope = draw(3),                                                                  \
		.flags = draw(128),                                                                \
		.path = NODE,                                                                      \
		.zxid = 1 })
#define QUERY(name, what)                                                                          \
	ACTION(name, NO_OBJECT, WAITS)                                                             \
	{                                                                                          \
		struct pando_history *history;                                                     \
		name(client, what, some_ms(), &history);                                           \
		pando_history_free(history);                                                       \
	}                                                                                          \
	ASYNC(name##_async, NO_OBJECT, client, what, some_ms(), on_history)

QUERY(pando_history_status, -1)
QUERY(pando_history_changes, SOME_QUERY)
QUERY(pando_history_nodes, SOME_QUERY)

/* --- multis */

#define PERHAPS(call) (void)(draw(10) == 0 && (call))

static struct pando_multi *some_multi(void)
{
	struct pando_multi *m = pando_multi_new(client);
	PERHAPS(pando_multi_if(m, NODE, PANDO_FIELD_EXISTS, PANDO_EQUAL, 1));
	PERHAPS(pando_multi_if_data(m, NODE, PANDO_LESS, "2", 1));
	PERHAPS(pando_multi_check(m, NODE, PANDO_ANY_VERSION));
	PERHAPS(pando_multi_check_absent(m, NODE));
	PERHAPS(pando_multi_create(m, NODE, SOME_NODE));
	PERHAPS(pando_multi_create_with_parents(m, NODE, SOME_NODE, NULL));
	PERHAPS(pando_multi_set(m, NODE, "3", 1, PANDO_ANY_VERSION));
	PERHAPS(pando_multi_guard_set(m, draw(4), -1));
	PERHAPS(pando_multi_amend(m, NODE, 1, 1, draw(2)));
	PERHAPS(pando_multi_raise(m, NODE, 1, 1, 1));
	PERHAPS(pando_multi_set_acl(m, NODE, open_acl, PANDO_ANY_VERSION));
	PERHAPS(pando_multi_else(m));
	PERHAPS(pando_multi_delete(m, NODE, PANDO_ANY_VERSION));
	PERHAPS(pando_multi_delete_recursive(m, NODE, 0));
	PERHAPS(pando_multi_guard_delete(m, draw(100)));
	PERHAPS(pando_multi_create_key(m, KEYS "/a", "1", 1, NULL, NULL));
	PERHAPS(pando_multi_set_key(m, KEYS "/a", "2", 1, PANDO_ANY_VERSION, NULL));
	PERHAPS(pando_multi_exists(m, NODE));
	PERHAPS(pando_multi_get(m, NODE));
	PERHAPS(pando_multi_children(m, NODE));
	return m;
}

ACTION(pando_multi_run, NO_OBJECT, WAITS)
{
	struct pando_multi *m = some_multi();
	pando_multi_run(client, m, some_ms(), NULL);
	pando_multi_free(m);
}

ACTION(pando_multi_run_async, NO_OBJECT, OFTEN)
{
	struct pando_multi *m = some_multi();
	void *ticket = ticket_new();
	ticket_sent(ticket, pando_multi_run_async(client, m, some_ms(), on_reply, ticket));
	pando_multi_free(m);
}

/* --- watches, timers and listeners */

static void on_event(struct pando *c, const struct pando_event *event, void *o)
{
	take_mutex_briefly();
	pando_exists_async(c, event->path, event->watch, 0, NULL, NULL);
	called_back(o);
}

static void on_timer(struct pando *c, void *arg)
{
	struct object *o = arg;
	take_mutex_briefly();
	if (draw(8) > 0)
		pando_timer_start(o->handle, draw(3));
	called_back(o);
}

static void on_state(struct pando *c, enum pando_state state, void *o) { called_back(o); }
static void on_run(void *arg) { called_directly(); }

/* The second callback may only be given before the watch is set. */
static struct pando_watch *new_watch(void *o)
{
	struct pando_watch *watch = pando_watch_new(client, on_event, o);
	if (watch != NULL && draw(2))
		pando_watch_on_refusal(watch, on_event);
	return watch;
}

NEW(new_watch, WATCH, o)
BOTH(pando_watch_add, WATCH, on_reply, o->handle, NODE, draw(2))
FREE(pando_watch_free, WATCH)
NEW(pando_timer_new, TIMER, client, on_timer, o)
CALL(pando_timer_start, TIMER, OFTEN, o->handle, draw(3))
CALL(pando_timer_stop, TIMER, WAITS, o->handle)
FREE(pando_timer_free, TIMER)
NEW(pando_listener_new, LISTENER, client, on_state, o)
FREE(pando_listener_free, LISTENER)
CALL(pando_run, NO_OBJECT, WAITS, client, on_run, NULL)

/* --- the rest */

ACTION(inspect, NO_OBJECT, ANYWHERE)
{
	char text[100];
	pando_state(client);
	pando_session_timeout(client);
	pando_session_grace(client);
	pando_session_left(client);
	pando_session_passwd(client, text);
	pando_features(client);
	pando_chroot(client);
	pando_tls_rejected(client);
	pando_login_refused(client);
	pando_server(client, text, draw(sizeof text));
	pando_trouble(client, text, draw(sizeof text));
	pando_trouble_reason(client);
	pando_digest_id("a:b", text, draw(sizeof text));
	pando_set_last_error(-(int)draw(130), pando_version());
	REQUIRE(pando_last_error_text() && pando_name(pando_last_error()) && pando_text(1));
}

ACTION(log_in_too_late, NO_OBJECT, ANYWHERE)
{
	REQUIRE(pando_set_auth_file(client, "/dev/null") != PANDO_OK);
	REQUIRE(pando_set_sasl_password(client, "a", "b") != PANDO_OK);
	REQUIRE(pando_set_sasl_password_file(client, "a", "/dev/null") != PANDO_OK);
	REQUIRE(pando_set_sasl_kerberos(client, NULL, NULL) != PANDO_OK);
}
