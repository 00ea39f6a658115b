/* Follows the leader of an election without standing in it. The one watch is on the leader's node, so standbys that
 * come and go cost no reads; while nobody leads, it is on the directory. */
#include <pando/grant.h>
#include <stdlib.h>
#include <string.h>

#include "common/locks/lock_guess.h"
#include "recipes/rc_int.h"

struct pando_observer {
	struct rc_object object;
	pando_observer_fn *fn;
	void *arg;
	struct pando_watch *watch;
	char *node;    /* of the first contender; NULL until one is found */
	int64_t fence; /* of the leader that was last reported; 0 for nobody */
	/* The last report had a request to release in place of the id, so report again when the id is back. */
	bool lacked_id;
};

static void report(struct pando_observer *o, const struct pando_holder *leader)
{
	RC_HOLD(&o->object.refs);
	int64_t fence = leader != NULL ? leader->fence : 0;
	bool lacks_id = leader != NULL && rc_is_revoked(leader->id, strlen(leader->id));
	if (!rc_object_succeed(&o->object) && fence == o->fence && (lacks_id || !o->lacked_id))
		return;
	o->lacked_id = lacks_id;
	o->fence = fence;
	RC_CALLBACK(o->object.client, o->fn(o, PANDO_OK, leader, o->arg));
}

static void read_page(struct pando_observer *o, const char *after);

static void on_leader(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_observer *o = arg;
	if (!rc_object_answered(&o->object, reply))
		return;
	bool is_path = strcmp(o->node, o->object.path) == 0;
	bool is_ephemeral = reply->result == PANDO_OK && reply->stat->ephemeral_owner != 0;
	if (reply->result == PANDO_NO_NODE)
		rc_object_restart(&o->object);
	else if (reply->result != PANDO_OK)
		rc_object_fail(&o->object, reply->result);
	else if (is_path && !is_ephemeral)
		read_page(o, NULL);
	else if (!is_path && lock_classify_listed(o->node, is_ephemeral) == LOCK_NONE)
		read_page(o, strrchr(o->node, '/') + 1);
	else
		report(o, &(struct pando_holder){ .node = o->node,
				  .id = reply->data != NULL ? reply->data : "",
				  .fence = reply->stat->czxid,
				  .session = reply->stat->ephemeral_owner,
				  .since = reply->stat->ctime });
}

/* `name` is NULL if the path itself is the leader's node. */
static int read_leader(struct pando_observer *o, const char *name)
{
	if (name != NULL && rc_place_of(name).number == RC_LAST_NUMBER)
		return PANDO_SEQUENCE_EXHAUSTED; /* the first name need not be the leader's */
	free(o->node);
	o->node = name != NULL ? rc_join(o->object.path, name) : strdup(o->object.path);
	if (o->node == NULL)
		return PANDO_NO_MEMORY;
	return pando_get_async(o->object.client, o->node, o->watch, PANDO_FOREVER, on_leader, o);
}

static void on_directory(struct pando *c, const struct pando_reply *reply, void *arg)
{
	if (!rc_object_answered(arg, reply))
		return;
	if (reply->result == PANDO_NO_NODE)
		report(arg, NULL);
	else if (reply->result == PANDO_OK)
		rc_object_restart(arg);
	else
		rc_object_fail(arg, reply->result);
}

static void on_page(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_observer *o = arg;
	if (!rc_object_answered(&o->object, reply))
		return;
	if (reply->result == PANDO_NO_NODE)
		rc_object_sent(&o->object, pando_exists_async(c, o->object.path, o->watch,
						   PANDO_FOREVER, on_directory, o));
	else if (reply->result != PANDO_OK)
		rc_object_fail(&o->object, reply->result);
	else if (lock_guess_of_node(o->object.path, reply->stat->ephemeral_owner != 0, false) ==
		 LOCK_GUESS_OWNER)
		rc_object_sent(&o->object, read_leader(o, NULL));
	else if (reply->names_count > 0 &&
		 rc_contender_of(reply->names[0], reply->stat->cversion).mark != RC_OTHER)
		rc_object_sent(&o->object, read_leader(o, reply->names[0]));
	else if (reply->path != NULL)
		read_page(o, reply->path);
	else
		report(o, NULL);
}

static void read_page(struct pando_observer *o, const char *after)
{
	const struct pando_page page = {
		.after = after, .marks = rc_any_infix(), .limit = 1, .flags = PANDO_PAGE_BY_SEQUENCE
	};
	int result = pando_children_page_async(
		o->object.client, o->object.path, &page, o->watch, PANDO_FOREVER, on_page, o);
	free(o->node);
	o->node = NULL;
	rc_object_sent(&o->object, result);
}

static void on_event(struct pando *c, const struct pando_event *event, void *arg)
{
	const struct pando_observer *o = arg;
	/* A busy queue would otherwise keep the leader from ever being read. */
	if (event->type != PANDO_EVENT_CHILDREN || o->node == NULL || !o->object.running)
		rc_object_on_event(c, event, arg);
}

static void start(struct rc_object *object) { read_page((struct pando_observer *)object, NULL); }

static void failed(struct rc_object *object, int result)
{
	struct pando_observer *o = (struct pando_observer *)object;
	RC_CALLBACK(o->object.client, o->fn(o, result, NULL, o->arg));
}

static void stop(struct rc_object *object)
{
	pando_watch_free(((struct pando_observer *)object)->watch);
}

static void destroy(struct rc_object *object) { free(((struct pando_observer *)object)->node); }

static const struct rc_class observer_class = {
	.start = start,
	.failed = failed,
	.stop = stop,
	.destroy = destroy,
};

struct pando_observer *pando_observer_new(
	struct pando *c, const char *path, pando_observer_fn *fn, void *arg)
{
	if (!rc_new_arguments_ok(c, path))
		return NULL;
	if (fn == NULL)
		return rc_new_error(PANDO_INVALID, "an observer needs a callback");
	struct pando_observer *o = rc_object_new(&observer_class, sizeof *o, c, path);
	if (o == NULL)
		return NULL;
	PANDO_GUARD(c);
	o->fn = fn;
	o->arg = arg;
	o->watch = pando_watch_new(c, on_event, o);
	return rc_object_start(&o->object, o->watch != NULL);
}

void pando_observer_free(struct pando_observer *o) { rc_object_free((struct rc_object *)o); }
