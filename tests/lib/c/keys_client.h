/* A caller of a keyspace on a server in process, as a port would be. What it receives can be had as
 * text, one line a frame, without revisions:
 *
 *     OK                       an answer with only a header, or that of a write
 *     OK a=1 b=2 of 3 more     a read's ranges, separated by " |", with their counts
 *     COMPACTED                a status, or an error such as NO_AUTH
 *     w1: a=2(1) -b            events of the watch with that id, with previous values
 *     w1: PROGRESS             its other notices */
#ifndef PANDO_TESTS_KEYS_CLIENT_H
#define PANDO_TESTS_KEYS_CLIENT_H

#include "schema/keys_gen.h"
#include "tests/lib/c/inproc.h"
#include "tests/lib/c/make.h"

struct keys_reply {
	int32_t op; /* of the request; 0 for a notice */
	int64_t zxid;
	int32_t err;
	struct keys_header header;
	struct rt_slice body;      /* after the header; lives until more is received */
	struct keys_notice notice; /* the same, decoded */
};

struct keys_client {
	struct inproc_client *link;
	struct keys_space space; /* /etcd at first */
	struct keys_reply last;  /* that keys_received has seen */
	struct rt_buf told;
};

/* digest_id: NULL for no login. */
struct keys_client *keys_client_new(
	struct inproc *p, uint32_t shard, const char *name, const char *digest_id);
/* inproc_free frees the connection. */
void keys_client_free(struct keys_client *c);

/* A span of C strings. end: NULL for the key alone, "" for all keys from it on. */
struct keys_span keys_span_of(const char *key, const char *end);

/* These append an element. */
void keys_add_compare(struct make_list *compares, const struct keys_compare *q);
void keys_add_op(struct make_list *ops, uint8_t kind, struct rt_vec guards, struct rt_slice body);
void keys_add_range(struct make_list *ops, const struct keys_range *q);
void keys_add_put(struct make_list *ops, const struct keys_put *q);
void keys_add_delete(struct make_list *ops, struct keys_span span);

void keys_send(struct keys_client *c, int32_t op, struct rt_slice body);
void keys_send_txn(struct keys_client *c, int32_t op, const struct keys_txn *txn);
/* Sends a transaction of these operations alone. Frees the list. */
void keys_send_ops(struct keys_client *c, int32_t op, struct make_list *ops);
void keys_send_range(struct keys_client *c, const struct keys_range *q);
void keys_send_put(struct keys_client *c, const char *key, const char *value);
void keys_send_delete(struct keys_client *c, const char *key, const char *end);
void keys_send_watch(struct keys_client *c, int64_t id, struct keys_span span,
	int64_t start_revision, uint8_t flags);
void keys_send_grant(struct keys_client *c, int64_t id, int64_t ttl_ms);
/* Sends any operation whose request is a space and a number. */
void keys_send_number(struct keys_client *c, int32_t op, int64_t number);

/* The next frame. */
bool keys_next(struct keys_client *c, struct keys_reply *ret);
/* All that has come since the last call, as text; CLOSED at the end when the connection is closed. */
const char *keys_received(struct keys_client *c);

#endif
