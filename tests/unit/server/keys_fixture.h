/* What the tests of a shard's keyspaces begin with: one server, and a caller that may do anything. */
#ifndef PANDO_TESTS_KEYS_FIXTURE_H
#define PANDO_TESTS_KEYS_FIXTURE_H

#include <stdcountof.h>

#include "daemon/core/state/keys/keyspace.h"
#include "schema/errors_gen.h"
#include "tests/lib/c/keys_client.h"
#include "tests/unit/server/one_server.h"

#define ANN "ann:AAAAAAAAAAAAAAAAAAAAAAAAAAA="
#define EVE "eve:AAAAAAAAAAAAAAAAAAAAAAAAAAA="
#define ALL_KEYS keys_span_of("/", "")

static struct keys_client *callers[2048];
static size_t caller_count;
static struct keys_client *ann;
static struct zk_client *super_user; /* or NULL */

static inline struct keys_client *caller(const char *name, const char *digest_id)
{
	ck_assert_uint_lt(caller_count, countof(callers));
	callers[caller_count] = keys_client_new(p, 0, name, digest_id);
	return callers[caller_count++];
}

static inline void keys_begin(void)
{
	begin();
	ann = caller("ann", ANN);
}

static inline void keys_end(void)
{
	while (caller_count > 0)
		keys_client_free(callers[--caller_count]);
	if (super_user != NULL)
		zk_free(super_user);
	super_user = NULL;
	end();
}

static inline void keys_begin_with(struct inproc_config with)
{
	keys_end();
	config = with;
	p = inproc_new(&config);
	ann = caller("ann", ANN);
}

/* Settles, and returns what the caller has been told. */
static inline const char *heard(struct keys_client *c)
{
	inproc_settle(p);
	return keys_received(c);
}

#define ck_heard(client, text) ck_assert_str_eq(heard(client), text)

/* These two return the revision. */
static inline int64_t put(const char *key, const char *value)
{
	keys_send_put(ann, key, value);
	ck_heard(ann, "OK\n");
	return ann->last.header.revision;
}

static inline int64_t delete_keys(const char *key, const char *end_key)
{
	keys_send_delete(ann, key, end_key);
	ck_heard(ann, "OK\n");
	return ann->last.header.revision;
}

/* Puts the keys from PREFIX and five digits on, a hundred at each revision. Returns the last. */
static inline int64_t put_from(const char *prefix, int from, int to, const char *value)
{
	for (int done = from; done < to;) {
		struct make_list ops;
		make_list_init(&ops);
		for (; done < to && ops.count < 100; done++) {
			char key[64];
			(void)snprintf(key, sizeof key, "%s%05d", prefix, done);
			keys_add_put(&ops, &(struct keys_put){ .key = rt_slice_str(key),
						   .value = rt_slice_str(value) });
		}
		keys_send_ops(ann, WIRE_OP_PANDO_KEYS_WRITE, &ops);
		ck_heard(ann, "OK\n");
	}
	return ann->last.header.revision;
}

static inline int64_t put_many(const char *prefix, int count, const char *value)
{
	return put_from(prefix, 0, count, value);
}

static inline const char *range(struct keys_client *c, struct keys_range q)
{
	keys_send_range(c, &q);
	return heard(c);
}

/* As after a start from the state file. */
static inline void forget_past(void)
{
	uint64_t max_bytes = p->key_history->max_bytes;
	key_history_done(p->key_history);
	key_history_init(p->key_history, max_bytes, node_state(p->node));
}

static inline struct srv_stats shard_stats(void)
{
	struct srv_stats stats;
	srv_stats(p->shards[0], &stats);
	return stats;
}

/* Sends a request of the super user's, and frees its body. */
static inline void as_super_user(int32_t op, struct rt_buf *body)
{
	if (super_user == NULL) {
		super_user = zk_session(p, 0);
		zk_auth(super_user, "digest", "super:x");
	}
	zk_send(super_user, op, make_slice(body));
	rt_buf_done(body);
	inproc_settle(p);
	for (struct zk_reply reply; zk_next(super_user, &reply);)
		ck_assert_int_eq(reply.err, ZK_OK);
}

static inline void close_to_all_but_ann(const char *path)
{
	struct make_list acl;
	struct rt_buf body = { .max = SIZE_MAX };
	make_list_init(&acl);
	make_acl(&acl, POLICY_NODE_RIGHTS, rt_slice_str("digest"), rt_slice_str(ANN));
	MAKE(&body, wire_set_acl_request, { rt_slice_str(path), make_vec(&acl), -1 });
	rt_buf_done(&acl.bytes);
	as_super_user(WIRE_OP_SET_ACL, &body);
}

/* Ann may do anything, and Eve has the role `app`, of which the lines say more. */
static inline void put_policy(struct rt_buf *out, const char *lines)
{
	rt_buf_fmt(out,
		"mode enforce\nbind all digest:%s\ngrant all rwcda /\nbind app digest:%s\n%s", ANN,
		EVE, lines);
}

static inline void set_policy(const char *lines)
{
	struct rt_buf text = { .max = SIZE_MAX }, body = { .max = SIZE_MAX };
	struct rt_slice path = rt_slice_str(POLICY_PATH);
	put_policy(&text, lines);
	bool exists = state_policy(node_state(p->node)) != NULL;
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, POLICY_NODE_RIGHTS, rt_slice_str(POLICY_SUPER), rt_slice_str(""));
	if (exists)
		MAKE(&body, wire_set_data_request, { path, make_slice(&text), -1 });
	else
		MAKE(&body, wire_create_request, { path, make_slice(&text), make_vec(&acl), 0 });
	rt_buf_done(&acl.bytes);
	rt_buf_done(&text);
	as_super_user(exists ? WIRE_OP_SET_DATA : WIRE_OP_CREATE, &body);
}

#endif
