/* The end of a batch: what the state file needs beside what watchers and clients do. A node whose children came
 * and went, a session that wrote, a list that is new: each is told once a batch, however often it changed. */
#include "daemon/core/state/keys/keyspace_hooks.h"
#include "daemon/core/state/state_int.h"
#include "schema/runtime/rt_mem.h"

static uint32_t push(struct touched *t, uint32_t v)
{
	RT_MAKE_ROOM(t->v, t->count, t->cap, 16);
	t->v[t->count++] = v;
	return t->count;
}

void touch_node(struct state *s, uint32_t handle)
{
	struct kids *k = tree_kids(s, handle);
	if (k->touched == 0)
		k->touched = push(&s->touched_nodes, handle);
}

/* It is about to be freed. */
void untouch_node(struct state *s, const struct znode *n)
{
	const struct kids *k = znode_kids(n);
	if (k != NULL && k->touched != 0)
		s->touched_nodes.v[k->touched - 1] = 0;
}

void touch_list(struct state *s, uint32_t number)
{
	if (s->acls.lists[number] != NULL)
		s->acls.lists[number]->touched = true;
	push(&s->touched_lists, number);
}

void touch_session(struct state *s, struct session *x)
{
	if (x->touched != 0)
		return;
	RT_MAKE_ROOM(s->touched_sessions, s->touched_session_count, s->touched_session_cap, 16);
	s->touched_sessions[s->touched_session_count++] = x;
	x->touched = s->touched_session_count;
}

void untouch_session(struct state *s, const struct session *x)
{
	if (x->touched != 0)
		s->touched_sessions[x->touched - 1] = NULL;
}

void touched_done(struct state *s)
{
	rt_free(s->touched_nodes.v);
	rt_free(s->touched_lists.v);
	rt_free(s->touched_sessions);
}

void change_fill(const struct state *s, struct feed_batch *fb, const struct znode *n,
	struct change_node *ret)
{
	struct rt_blob *data = znode_share_data(n);
	*ret = (struct change_node){
		.id = n->id,
		.parent_id = n->parent != 0 ? tree_at(s, n->parent)->id : 0,
		.data = data,
		.name = data != NULL ? znode_name(n) : feed_copy(fb, znode_name(n)),
		.name_in_data = data != NULL,
		.keyspace = znode_part(n) != PART_NONE ? keyspace_number(s, n) : 0,
		.created = znode_created(n),
		.ttl_ms = ttl_of(n),
		.acl = n->acl,
	};
	state_stat_of(s, n, &ret->stat);
}

static void seal_nodes(struct state *s, struct feed_batch *fb)
{
	for (uint32_t i = 0; i < s->touched_nodes.count; i++) {
		uint32_t handle = s->touched_nodes.v[i];
		if (handle == 0)
			continue;
		struct znode *n = tree_at(s, handle);
		n->u.kids->touched = 0;
		struct change *ch = feed_change(fb);
		ch->kind = CHANGE_STAT;
		ch->zxid = s->zxid;
		change_fill(s, fb, n, &ch->node);
	}
	s->touched_nodes.count = 0;
}

static void seal_sessions(struct state *s, struct feed_batch *fb)
{
	for (uint32_t i = 0; i < s->touched_session_count; i++) {
		struct session *x = s->touched_sessions[i];
		if (x == NULL)
			continue;
		x->touched = 0;
		struct change *ch = feed_change(fb);
		ch->kind = CHANGE_SESSION_NUMBER;
		ch->zxid = s->zxid;
		ch->session = (struct change_session){ .id = x->id,
			.generation = x->generation,
			.timeout_ms = x->timeout_ms,
			.number = x->number,
			.nonce = x->nonce,
			.origin = { .shard = FEED_NO_SHARD },
			.logins = x->logins };
		if (x->logins != NULL)
			feed_hold(fb, x->logins);
		memcpy(ch->session.passwd, x->passwd, PASSWD_BYTES);
	}
	s->touched_session_count = 0;
}

static void seal_lists(struct state *s, struct feed_batch *fb)
{
	for (uint32_t i = 0; i < s->touched_lists.count; i++) {
		uint32_t number = s->touched_lists.v[i];
		struct acl_list *l = s->acls.lists[number];
		if (l != NULL && !l->touched)
			continue; /* told already: earlier lists of the batch had its number */
		struct change *ch = feed_change(fb);
		ch->kind = l != NULL ? CHANGE_LIST_ADDED : CHANGE_LIST_DROPPED;
		ch->zxid = s->zxid;
		ch->list = (struct change_list){ .number = number };
		if (l == NULL)
			continue;
		l->touched = false;
		size_t n = rt_vec_size(l->entries);
		struct rt_writer w = rt_writer_of(feed_alloc(fb, n), n);
		ch->list.entries = rt_slice_of(w.p, n);
		rt_put_vec(&w, l->entries);
	}
	s->touched_lists.count = 0;
}

void state_seal(struct state *s, struct feed_batch *fb)
{
	seal_nodes(s, fb);
	seal_sessions(s, fb);
	seal_lists(s, fb);
	ledgers_seal(s, fb);
	fb->mark = (struct feed_mark){
		.zxid = s->zxid, .next_node_id = s->next_node_id, .digest = s->digest
	};
}
