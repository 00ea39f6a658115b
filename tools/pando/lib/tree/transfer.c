/* Putting whole trees somewhere. */
#include "common/policy/acl_list.h"
#include "tools/pando/lib/tree/transfer.h"

#include <string.h>

#include "common/secrets/cipher_text.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/container.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/tree.h"

/* ---- One node ---- */

enum stage { CREATE, COMPARE, SET_DATA, SET_ACL, RAISE };

/* What must outlive the call: an item, and where its requests are. In one block. */
struct sent {
	struct place place; /* its `read` is that of the stage COMPARE */
	enum stage stage;
	bool maybe;   /* a create whose outcome is unknown: what is found may be ours */
	bool changed; /* a request that replaces something was needed */
	bool are_both_empty; /* their data differ at most as null does from no bytes */
	struct set_verdict verdict; /* if the data differ */
	int64_t deadline_ms;        /* of guard_may_retry, once a set of them has lost a race */
	bool is_key; /* in the destination; it then has no counters to raise */
	bool is_directory; /* of a keyspace, where a plain create cannot give it the open ACL */
	bool forbidden; /* the parent refused the create, which says nothing about whether the node exists */
	_Alignas(struct pando_acl) uint8_t bytes[];
};

static size_t acl_bytes(const struct pando_acl *acl, size_t *ret_count)
{
	size_t bytes = sizeof *acl, n = 0;
	for (; acl != NULL && acl[n].scheme != NULL; n++)
		bytes += sizeof *acl + strlen(acl[n].scheme) + strlen(acl[n].id) + 2;
	*ret_count = n;
	return bytes;
}

static struct sent *keep(const struct item *i)
{
	size_t count, room = acl_bytes(i->acl, &count);
	struct sent *s = rt_alloc(sizeof *s + room + i->data_len + 1);
	*s = (struct sent){ .place = { .item = *i, .read = COPY_READ_DATA } };
	if (i->acl != NULL) {
		struct pando_acl *acl = (struct pando_acl *)(void *)s->bytes;
		char *to = (char *)(acl + count + 1);
		for (size_t k = 0; k < count; k++) {
			acl[k].perms = i->acl[k].perms;
			acl[k].scheme = to;
			to = stpcpy(to, i->acl[k].scheme) + 1;
			acl[k].id = to;
			to = stpcpy(to, i->acl[k].id) + 1;
		}
		acl[count] = (struct pando_acl){ 0 };
		s->place.item.acl = acl;
	}
	if (i->data != NULL) {
		memcpy(s->bytes + room, i->data, i->data_len);
		s->place.item.data = s->bytes + room;
	}
	return s;
}

struct item *item_copy(const struct item *item) { return &keep(item)->place.item; }
struct place *place_new(const struct item *item) { return &keep(item)->place; }

void item_set_stat(struct item *item, const struct pando_stat *stat)
{
	item->container = stat->container;
	item->ttl_ms = stat->ttl_ms;
	item->children_created = numbers_created(stat->cversion, stat->num_children);
	item->version = stat->version;
	item->aversion = stat->aversion;
}

struct item item_of_node(const struct walk_node *n)
{
	struct item item = {
		.path = n->path, .data = n->data, .data_len = n->data_len, .acl = n->acl
	};
	item_set_stat(&item, n->stat);
	item.has_flags = n->has_flags;
	item.flags = n->flags;
	if (tree_is_stats(n->path)) {
		item.data = TREE_NO_STATS;
		item.data_len = strlen(TREE_NO_STATS);
	}
	return item;
}

static struct set_verdict item_verdict(const struct app *a, const struct item *item, bool is_plaintext,
	const struct pando_reply *node)
{
	const struct guarded_set set = { item->path, rt_slice_of(item->data, item->data_len),
		PANDO_ANY_VERSION, is_plaintext };
	struct set_verdict verdict = set_verdict_on(a, &set, node);
	verdict.persists &= !item->container && item->ttl_ms == 0;
	return verdict;
}

bool item_has_mode(const struct item *item, const struct pando_stat *stat, bool both_reveal)
{
	return stat->ephemeral_owner == 0 &&
	       (!both_reveal ||
		       (item->container == stat->container && item->ttl_ms == stat->ttl_ms));
}

/* Unlike an ordinary write, this takes a value of any size that a key can have. */
static int send_key(struct put_one *o, const struct sent *s, enum stage stage)
{
	const struct item *i = &s->place.item;
	struct pando *c = o->put->link->client;
	struct pando_multi *m = pando_multi_new(c);
	const struct pando_key_attributes flags = { .flags = i->flags };
	const struct pando_key_attributes *attributes = i->has_flags ? &flags : NULL;
	if (stage == CREATE) {
		pando_multi_create_key(m, o->path, i->data, i->data_len, i->inherits_acl ? NULL : i->acl ?: OPEN_TO_ALL,
			attributes);
	} else {
		pando_multi_if(m, o->path, PANDO_FIELD_OWNER, PANDO_EQUAL, 0);
		pando_multi_set_key(
			m, o->path, i->data, i->data_len, s->verdict.version, attributes);
		set_add_guard(m, o->path, &s->verdict);
	}
	int accepted = pando_multi_run_async(c, m, 0, put_done, o);
	pando_multi_free(m);
	return accepted;
}

static int send_data(struct put_one *o, const struct sent *s)
{
	struct pando *c = o->put->link->client;
	const struct item *i = &s->place.item;
	if (!s->verdict.persists && !s->verdict.is_in_server)
		return pando_set_async(
			c, o->path, i->data, i->data_len, s->verdict.version, 0, put_done, o);
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_set(m, o->path, i->data, i->data_len, s->verdict.version);
	set_add_guard(m, o->path, &s->verdict);
	int accepted = pando_multi_run_async(c, m, 0, put_done, o);
	pando_multi_free(m);
	return accepted;
}

int transfer_read(struct put_one *o, enum copy_step step, pando_done_fn *done)
{
	struct link *l = o->put->link;
	return step == COPY_READ_DATA    ? pando_get_async(l->client, o->path, NULL, 0, done, o)
	       : step == COPY_READ_FLAGS ? keyspace_ask_flags(l, o->path, done, o)
					 : pando_get_acl_async(l->client, o->path, 0, done, o);
}

struct set_verdict transfer_compare(
	const struct put_one *o, bool is_plaintext, const struct pando_reply *reply)
{
	struct place *place = o->own;
	const struct item *item = &place->item;
	struct copy_target *target = &place->target;
	struct link *l = o->put->link;
	struct set_verdict verdict = { 0 };
	if (place->read == COPY_READ_FLAGS) {
		target->flags = copy_match_of((uint64_t)reply->number == item->flags);
	} else if (place->read == COPY_READ_ACL) {
		target->acl = copy_match_of(item_has_acl(item, reply->acl));
	} else {
		verdict = item_verdict(l->app, item, is_plaintext, reply);
		*target = (struct copy_target){
			.data = copy_match_of(item_has_data(item, reply->data, reply->data_len)),
			.flags = item->has_flags && keyspace_has_flags(l, o->path) ? MATCH_UNREAD : MATCH_SAME,
			.is_held = node_is_held(tree_class(l, o->path, reply->stat)),
			.exposes_secret = verdict.exposes_secret,
		};
	}
	return verdict;
}

static int send_stage(struct put_one *o, struct sent *s, enum stage stage)
{
	struct pando *c = o->put->link->client;
	const struct item *i = &s->place.item;
	s->stage = stage;
	if (stage == CREATE ? s->is_key || s->is_directory : stage == SET_DATA && s->is_key)
		return send_key(o, s, stage);
	switch (stage) {
	case CREATE: {
		struct pando_node node = { .data = i->data,
			.data_len = i->data_len,
			.acl = i->inherits_acl ? NULL : i->acl ?: OPEN_TO_ALL,
			.flags = i->container ? PANDO_CONTAINER : 0,
			.ttl_ms = i->ttl_ms };
		return pando_create_async(c, o->path, &node, 0, put_done, o);
	}
	case COMPARE:
		return transfer_read(o, s->place.read, put_done);
	case SET_DATA:
		return send_data(o, s);
	case SET_ACL:
		return pando_set_acl_async(c, o->path, i->acl, PANDO_ANY_VERSION, 0, put_done, o);
	case RAISE:
		return put_raise(o, i->version, i->aversion, 0);
	}
	UNREACHABLE("stage");
}

/* The next request for this node, as a judge's answer. */
static int next(struct put_one *o, struct sent *s, enum stage stage)
{
	int accepted = send_stage(o, s, stage);
	return accepted == PANDO_OK ? PUT_AGAIN : accepted;
}

static int read_next(struct put_one *o, struct sent *s, enum copy_step read)
{
	s->place.read = read;
	return next(o, s, COMPARE);
}

bool item_has_data(const struct item *item, const void *data, size_t len)
{
	return (item->data == NULL) == (data == NULL) && item->data_len == len &&
	       (len == 0 || memcmp(item->data, data, len) == 0);
}

bool item_has_secret(const struct item *item)
{
	const char *data = item->data;
	struct cipher_text secret;
	return data != NULL && cipher_text_find(data, data + item->data_len, &secret);
}

bool item_has_acl(const struct item *item, const struct pando_acl *acl)
{
	return item->inherits_acl || acl_equal(item->acl ?: OPEN_TO_ALL, acl, ACL_AS_SHOWN);
}

/* The copy has the item's data and ACL, and this Stat. Its versions come last, since the writes before raise them. */
static int keep_versions(
	struct put_one *o, struct sent *s, struct transfer *t, const struct pando_stat *stat)
{
	const struct item *i = &s->place.item;
	if (i->children_created < 0 || tree_is_stats(o->path) ||
		(stat->version == i->version && stat->aversion == i->aversion))
		return PANDO_OK;
	if (s->stage != RAISE && t->can_raise &&
		(stat->version < i->version || stat->aversion < i->aversion))
		return next(o, s, RAISE);
	losses_add(t->losses, LOSS_VERSION, o->path);
	return PANDO_OK;
}

static int raised(
	struct put_one *o, struct sent *s, struct transfer *t, const struct pando_reply *r)
{
	if (r->result == PANDO_OK)
		return keep_versions(o, s, t, r->parts[0].stat);
	if (r->result == PANDO_MARSHALLING_ERROR)
		t->can_raise = false;
	else if (r->result != PANDO_NO_AUTH && r->result != PANDO_NO_NODE &&
		 r->result != PANDO_BAD_ARGUMENTS) /* in a keyspace that a chroot hides */
		return r->result;
	losses_add(t->losses, LOSS_VERSION, o->path);
	return PANDO_OK;
}

int transfer_fail_conflict(struct app *a, enum copy_step conflict, const char *path, const char *property)
{
	if (conflict == COPY_EXPOSES)
		return exposure_fail(a, path, property);
	if (conflict == COPY_EXISTS)
		return app_fail(a, NODE_EXISTS,
			"%s: already exists; use --resume to accept matching nodes, or --replace to overwrite",
			path);
	if (conflict != COPY_HELD)
		return app_fail(a, NODE_EXISTS, "%s: already exists with %s; use --replace to overwrite it",
			path, conflict == COPY_OTHER_DATA ? "different data" : "a different ACL");
	return app_fail(a, BAD_VERSION,
		"%s: conflict: it is locked or leased here, so it was not replaced; "
		"see `locks`, and repeat the command when it is free",
		path);
}

static void take_data(struct put_one *o, struct sent *s, struct transfer *t, const struct pando_reply *r)
{
	bool both_reveal = link_is_pandod(o->put->link) && !t->losses->modes_hidden;
	bool persists = s->place.target.data == MATCH_OTHER && s->verdict.persists && r->stat->container;
	s->are_both_empty = s->place.item.data_len == 0 && r->data_len == 0;
	if (tree_class(o->put->link, o->path, r->stat) != NODE_LOCKED &&
		!item_has_mode(&s->place.item, r->stat, both_reveal) && !persists && s->deadline_ms == 0)
		losses_add(t->losses, LOSS_MODE, o->path);
}

/* A reply to one of the requests for a node that exists. */
static int examined(
	struct put_one *o, struct sent *s, struct transfer *t, const struct pando_reply *r)
{
	if (s->stage == SET_DATA && s->is_key && r->number != 0) /* it has just been locked, or deleted */
		return read_next(o, s, COPY_READ_DATA);
	if (s->stage == SET_DATA) {
		s->place.target.data = s->place.target.flags = MATCH_SAME;
	} else if (s->stage == SET_ACL) {
		s->place.target.acl = MATCH_SAME;
	} else if (s->place.read == COPY_READ_DATA) {
		s->verdict = transfer_compare(o, t->is_plaintext, r);
		take_data(o, s, t, r);
	} else {
		(void)transfer_compare(o, t->is_plaintext, r);
	}
	/* Under KEEP_NOTHING, only a node that may be this command's own is compared. */
	enum copy_step step = copy_next(t->policy == REPLACE ? REPLACE : KEEP_SAME, &s->place.target);
	if (step == COPY_HELD) {
		losses_add(t->losses, LOSS_HELD, o->path);
		return PANDO_OK;
	}
	if (copy_is_conflict(step)) {
		o->put->status = transfer_fail_conflict(t->app, step, o->path, s->verdict.property);
		return PANDO_NODE_EXISTS;
	}
	if (step == COPY_DONE) {
		++*(s->maybe ? &t->created : s->changed ? &t->replaced : &t->same);
		return keep_versions(o, s, t, (r->parts_count > 0 ? r->parts : r)->stat);
	}
	if (step != COPY_SET_DATA && step != COPY_SET_ACL)
		return read_next(o, s, step);
	s->changed = true;
	return next(o, s, step == COPY_SET_DATA ? SET_DATA : SET_ACL);
}

static int advance(struct put_one *o, const struct pando_reply *r)
{
	struct sent *s = o->own;
	struct transfer *t = o->put->own;
	if (o->put->status != OK) {
		t->created += s->stage == CREATE && r->result == PANDO_OK;
		return r->result;
	}
	if (r->result == PANDO_SESSION_EXPIRED)
		return next(o, s, s->stage); /* it was not done; there is a new session */
	if (r->result == PANDO_UNKNOWN && r->cause != PANDO_CLOSED) {
		s->maybe = s->maybe || s->stage == CREATE;
		return next(o, s, s->stage);
	}
	if (s->stage == SET_DATA && r->result == PANDO_BAD_VERSION) {
		if (guard_may_retry(t->app, &s->deadline_ms))
			return read_next(o, s, COPY_READ_DATA);
		o->put->status = guard_fail_contended(t->app, o->path, "--plaintext");
	}
	if (s->stage == SET_DATA && s->are_both_empty &&
		set_is_refused_container(r->result, &s->verdict)) {
		losses_add(t->losses, LOSS_MODE, o->path); /* no value would vanish with it */
		s->changed = false;
		s->place.target.data = MATCH_SAME;
		return read_next(o, s, COPY_READ_ACL);
	}
	if (s->stage == SET_DATA &&
		(r->result == PANDO_IS_SECRET || set_is_refused_container(r->result, &s->verdict)))
		o->put->status = set_refused(t->app, r->result, o->path, &s->verdict);
	if (s->stage == RAISE)
		return raised(o, s, t, r);
	if (s->stage == CREATE && r->result == PANDO_OK) {
		t->created++;
		return keep_versions(o, s, t, &(struct pando_stat){ 0 });
	}
	if (r->result == PANDO_NO_NODE && t->conflict != NULL && !s->forbidden) {
		t->conflict(t->conflict_arg, o->path);
		return PANDO_OK;
	}
	if (s->stage == CREATE && r->result == PANDO_NODE_EXISTS && t->policy != KEEP_NOTHING &&
		tree_is_stats(o->path)) {
		t->same++; /* the server has counted since, and knows better */
		return PANDO_OK;
	}
	if (s->stage == CREATE && r->result == PANDO_NODE_EXISTS &&
		(t->policy != KEEP_NOTHING || s->maybe))
		return read_next(o, s, COPY_READ_DATA);
	if (s->stage == CREATE && r->result == PANDO_NODE_EXISTS) {
		o->put->status = transfer_fail_conflict(t->app, COPY_EXISTS, o->path, "");
		return r->result;
	}
	if (s->stage == CREATE && r->result == PANDO_NO_AUTH && t->policy != KEEP_NOTHING) {
		s->forbidden = true;
		return read_next(o, s, COPY_READ_DATA);
	}
	if ((s->stage == CREATE && r->result == PANDO_NO_AUTH) ||
		(s->forbidden && r->result == PANDO_NO_NODE))
		o->put->status = app_refused_place(t->app, PANDO_NO_AUTH, o->path);
	return r->result != PANDO_OK ? r->result : examined(o, s, t, r);
}

static bool is_below_refused(const struct transfer *t, const char *path)
{
	char *above = rt_strdup(path);
	bool found = false;
	for (path_up(above); !found && strlen(above) > 1; path_up(above))
		found = path_set_has(&t->refused, above);
	rt_free(above);
	return found;
}

/* A node that the destination cannot hold is named and passed over, so that one run finds them all.
 * A mirror fails instead, since it is not in step. */
static int pass_over(struct put_one *o, int result)
{
	struct transfer *t = o->put->own;
	if (o->put->status != OK || t->conflict != NULL)
		return result;
	if (result == PANDO_NO_NODE && is_below_refused(t, o->path)) {
		t->below_refused++;
		return PANDO_OK;
	}
	if (result != PANDO_INVALID_ACL && result != PANDO_BAD_ARGUMENTS &&
		result != PANDO_TOO_LARGE)
		return result;
	int status = app_refused(t->app, result, o->path);
	if (t->refusal == OK)
		t->refusal = status;
	path_set_add(&t->refused, o->path);
	return PANDO_OK;
}

static int judge(struct put_one *o, const struct pando_reply *r)
{
	return pass_over(o, advance(o, r));
}

/* ---- All of them ---- */

enum copy_policy policy_of(const struct call *c)
{
	return call_has(c, 'R') ? REPLACE : call_has(c, 'r') ? KEEP_SAME : KEEP_NOTHING;
}

void transfer_init(struct transfer *t, struct app *a, struct link *to, enum copy_policy policy,
	uint64_t total, struct losses *losses)
{
	*t = (struct transfer){ .app = a,
		.policy = policy,
		.put = put_new(a, to),
		.losses = losses,
		.can_raise = link_is_pandod(to) };
	t->numbers = numbers_new();
	rt_set_init(&t->refused.set);
	t->put->judge = judge;
	t->put->own = t;
	bulk_begin(&t->bulk, a, total, "nodes", "copied");
}

static bool is_hard_quota(const struct item *one)
{
	static const char key[] = "HardLimit=";
	const char *data = one->data;
	if (!tree_is_limits(one->path))
		return false;
	for (size_t i = 0; i + strlen(key) < one->data_len; i++)
		if (memcmp(data + i, key, strlen(key)) == 0 && data[i + strlen(key)] != '-')
			return true;
	return false;
}

static int fail_revision(struct app *a, const char *root)
{
	return app_fail(a, USAGE,
		"%s: its revision is below the source's, so watchers that move here would miss changes; "
		"delete its keys, so that the revision can be raised, and import again",
		root);
}

int transfer_check_revisions(struct app *a, const char *path)
{
	int r = OK;
	for (size_t i = 0; r == OK && i < a->other.keyspaces->count; i++) {
		const struct keyspace *source = &a->other.keyspaces->all[i];
		const struct keyspace *own = keyspace_of(&a->main, source->root);
		if (own == NULL || !path_is_within(rt_slice_str(source->root), rt_slice_str(path)))
			continue;
		int64_t keys = 0, theirs = 0, ours = 0;
		r = keyspace_figure(a, &a->main, own, PANDO_KEYSPACE_KEYS, &keys)
			    ?: keyspace_figure(a, &a->main, own, PANDO_KEYSPACE_REVISION, &ours)
			    ?: keyspace_figure(a, &a->other, source, PANDO_KEYSPACE_REVISION, &theirs);
		if (r == OK && keys > 0 && ours < theirs)
			r = fail_revision(a, source->root);
	}
	return r;
}

/* Makes the destination's node a keyspace too, with a revision no lower. Sets *ret_is_new if it has created one.
 *
 * The source goes on meanwhile, and a revision cannot be raised once there are keys. So the copy starts further ahead
 * than the source gets in years. Every revision that a client brings along is then compacted, and it lists again. */
static int open_keyspace(struct transfer *t, const struct item *root, bool *ret_is_new)
{
	const int64_t lead = root->revision > 0 && root->revision < INT64_MAX / 4 ? INT64_C(1) << 40 : 0;
	struct app *a = t->app;
	bool exists = keyspace_of(&a->main, root->path) != NULL;
	if (exists && t->policy == KEEP_NOTHING)
		return OK;
	if (!exists && (!t->keeps_paths || *link_chroot(&a->main) != 0 || !link_has_keyspaces(&a->main))) {
		app_warn(a, "%s: the keyspace is copied as ordinary nodes, because %s", root->path,
			link_has_keyspaces(&a->main) ? "its path changes"
						     : "the destination has no keyspaces");
		return OK;
	}
	int result = PANDO_OK;
	int r = put_end(t->put) ?: keyspace_open(a, root->path, root->dialect, root->revision + lead, &result);
	if (result == PANDO_NOT_EMPTY)
		r = keyspace_open(a, root->path, root->dialect, root->revision, &result);
	if (result == PANDO_NOT_EMPTY && t->replaces_source)
		return fail_revision(a, root->path);
	if (result == PANDO_NOT_EMPTY)
		app_warn(a, "%s: its revision stays below the source's, because it has keys", root->path);
	if (result != PANDO_OK && result != PANDO_NOT_EMPTY)
		return keyspace_fail_open(a, root->path, root->dialect, result);
	uint64_t count;
	*ret_is_new = !exists;
	return r == OK && !exists ? keyspace_set_acl(a, root->path, root->acl, &count) : r;
}

static int put_item(struct transfer *t, const struct item *one)
{
	bool is_in_keyspace = keyspace_of(t->put->link, one->path) != NULL;
	if (tree_is_there(one->path)) {
		numbers_see(t->numbers, one->path, one->children_created);
		return t->put->status;
	}
	struct put_one *o = put_begin(t->put, one->path, one->data_len);
	if (o == NULL)
		return t->put->status;
	if (!is_in_keyspace)
		numbers_see(t->numbers, one->path, one->children_created);
	t->hard_quotas += is_hard_quota(one);
	if (t->is_moved && item_has_secret(one)) {
		t->is_moved = false;
		app_warn(t->app,
			"%s: secrets do not decrypt at another path; "
			"after the copy, run `pando key rebind PATH --from OLD`",
			one->path);
	}
	struct sent *s = o->own = keep(one);
	s->place.item.path = o->path;
	s->is_key = is_in_keyspace && names_a_key(one->path);
	s->place.item.has_flags = one->has_flags && keyspace_has_flags(t->put->link, one->path);
	if (one->flags != 0 && !s->place.item.has_flags)
		losses_add(t->losses, LOSS_FLAGS, one->path);
	if (one->inherits_acl)
		losses_add(t->losses, LOSS_OPEN_ACL, one->path);
	s->is_directory = is_in_keyspace && !s->is_key;
	if (is_in_keyspace)
		s->place.item.children_created = -1;
	int accepted = send_stage(o, s, one->exists ? COMPARE : CREATE);
	if (accepted == PANDO_TOO_LARGE)
		put_done(t->put->link->client, &(struct pando_reply){ .result = accepted }, o);
	else
		put_sent(o, accepted);
	if (t->conflict == NULL)
		bulk_advance(&t->bulk, t->put->done);
	return t->put->status;
}

int transfer_put(struct transfer *t, const struct item *one)
{
	struct app *a = t->app;
	struct item item = *one;
	const struct keyspace *source = keyspace_of(&a->other, one->path);
	bool is_new = false;
	int r = OK;
	const struct keyspace *own = keyspace_of(&a->main, one->path);
	if (own != NULL && own->is_only_here && t->policy == REPLACE && strcmp(own->root, one->path) == 0)
		return OK; /* an ordinary node's ACL must not open the keyspace */
	if (source != NULL && strcmp(source->root, one->path) == 0) {
		item.dialect = source->dialect;
		r = keyspace_figure(a, &a->other, source, PANDO_KEYSPACE_REVISION, &item.revision);
	}
	if (r == OK && item.dialect != 0)
		r = open_keyspace(t, &item, &is_new);
	t->created += r == OK && is_new;
	return r != OK || is_new ? r : put_item(t, &item);
}

static void tell_sum(const struct transfer *t)
{
	struct out *o = &t->app->out;
	double seconds = (double)(app_now() - t->bulk.progress.began_ms) / 1000;
	char created[32];
	if (o->json) {
		js_open(o, '{');
		js_put_i64(o, "created", (int64_t)t->created);
		js_put_i64(o, "same", (int64_t)t->same);
		js_put_i64(o, "replaced", (int64_t)t->replaced);
		js_key(o, "seconds");
		js_real(o, seconds, 3);
		losses_report(t->losses, o);
		js_close(o, '}');
		js_end(o);
		return;
	}
	text_count(created, t->created);
	out_fmt(o, "%s nodes created", created);
	if (t->same > 0)
		out_fmt(o, ", %llu unchanged", (unsigned long long)t->same);
	if (t->replaced > 0)
		out_fmt(o, ", %llu replaced", (unsigned long long)t->replaced);
	out_fmt(o, " in %.1f s\n", seconds);
	losses_report(t->losses, o);
}

int transfer_end(struct transfer *t, int status)
{
	int r = bulk_drain(&t->bulk, t->put, status);
	t->bulk.done = t->created + t->same + t->replaced;
	if (r == OK)
		r = numbers_raise(t->numbers, t->app, t->put->link, t->losses);
	if (t->conflict == NULL)
		bulk_end(&t->bulk, r, "they are kept, so continue with %s",
			t->policy == REPLACE ? "--replace" : "--resume");
	if (r == OK && t->conflict == NULL) {
		tell_sum(t);
		if (t->hard_quotas > 0)
			app_warn(t->app,
				"%llu quotas have a hard limit; pandod enforces those unless "
				"enforceQuota=false, ZooKeeper only with enforceQuota=true",
				(unsigned long long)t->hard_quotas);
		r = losses_check_fencing(t->losses, t->app);
	}
	if (r == OK && t->refusal != OK)
		r = app_fail(t->app, t->refusal,
			"the copy is incomplete (nodes refused: %u, below them: %llu); correct those "
			"named above and continue with --resume, or use pandod --import-zookeeper or "
			"pando backup, which keep nodes that are over a limit",
			t->refused.set.count, (unsigned long long)t->below_refused);
	if (r == OK && t->conflict == NULL && t->losses->count[LOSS_HELD] > 0)
		r = transfer_fail_conflict(t->app, COPY_HELD, t->losses->example[LOSS_HELD], "");
	path_set_clear(&t->refused);
	numbers_free(t->numbers);
	put_free(t->put);
	return r;
}
