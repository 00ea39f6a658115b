/* What the port decodes of a client's input, and the requests about keys that it makes of it.
 * Nothing here knows a connection, so all of it can be fuzzed. Results live in the arena, and may
 * point into the input. */
#ifndef PANDO_ETCD_CODEC_H
#define PANDO_ETCD_CODEC_H

#include "common/policy/accounts.h"
#include "daemon/front/etcd/election.pb-c.h"
#include "daemon/front/etcd/etcd_field.h"
#include "daemon/front/etcd/etcd_status.h"
#include "daemon/front/etcd/lock.pb-c.h"
#include "daemon/front/port/port_body.h"
#include "schema/keys_gen.h"

#define ETCD_WRITE_BYTES (3u << 19)   /* of a write as protobuf; etcd's default */
#define ETCD_MESSAGE_BYTES (2u << 20) /* of any request, likewise */
#define ETCD_FIELDS_MAX 65536u        /* in one message or JSON body, at all depths */
#define ETCD_DEPTH_MAX 33u            /* of messages: 16 transactions, each with an operation */
#define ETCD_TOO_DEEP                                                                              \
	ETCD_STATUS(INVALID_ARGUMENT, "pando: transactions may be nested at most 16 deep")

/* ---- etcd_protobuf.c ---- */

/* Decodes a message of that type. */
struct etcd_status etcd_protobuf_decode(struct arena *arena, const ProtobufCMessageDescriptor *type,
	struct rt_slice bytes, ProtobufCMessage **ret);
/* Decompresses gzip data and appends it. Fails if `out` has no space for the result. */
struct etcd_status etcd_gunzip(struct rt_slice compressed, struct rt_buf *out);

/* ---- etcd_reply.c ---- */

/* Stands for all of a reply's `kvs` or `events`. Encoding the reply gives the loan to the body. */
struct etcd_lent {
	ProtobufCMessage base; /* without a descriptor */
	struct key_loan *loan; /* not empty */
	uint64_t bytes;        /* as protobuf, once that is known */
};

/* A list whose only element is a struct etcd_lent for the loan. */
void *etcd_lent_list(struct arena *arena, struct key_loan *loan);
/* As the count of a reply's list, it says that the list is one struct rt_slice with at least one record: a buffer for
 * each of a lease's `keys`, or an i64 for each of the `leases`. */
#define ETCD_RECORDS SIZE_MAX
/* Appends a message unless `out` is NULL, and returns its size. */
uint64_t etcd_protobuf_encode(const ProtobufCMessage *message, struct port_body *out);

/* ---- etcd_json.c ---- */

/* Decodes the object with which the text begins, and advances the text past it and any blanks.
 * Unknown members and nulls are ignored. The caller bounds the text by os_json_measure. */
struct etcd_status etcd_json_decode(struct arena *arena, const ProtobufCMessageDescriptor *type,
	struct rt_slice *inout_text, ProtobufCMessage **ret);
/* The text without the blanks at its start. */
struct rt_slice etcd_json_skip_blanks(struct rt_slice text);
/* Appends a message as etcd's gateway does: without defaults, and 64-bit numbers as strings. With a NULL `out`
 * it returns the size instead. */
uint64_t etcd_json_encode(const ProtobufCMessage *message, struct port_body *out);

/* ---- etcd_metadata.c ---- */

/* Reads a grpc-timeout, rounded up. */
bool etcd_parse_timeout(struct rt_slice text, int64_t *ret_ms);
/* Appends a text as grpc-message has it. */
void etcd_format_message(const char *text, struct rt_buf *out);

/* ---- etcd_token.c. A key may be NULL, and a token may follow "Bearer ". ---- */

/* Appends the token for a "user:password", encrypted if there is a key. False if OpenSSL fails. */
bool etcd_format_token(
	const struct rt_buf *credential, const struct accounts_key *key, struct rt_buf *out);
/* Whether parsing the token needs the accounts' key. */
bool etcd_token_is_sealed(struct rt_slice token);
/* Whether the token has the prefix of pando's tokens, valid or not. */
bool etcd_token_is_own(struct rt_slice token);
/* Appends the "user:password" of a token. */
bool etcd_parse_token(struct rt_slice token, const struct accounts_key *key, struct rt_buf *out);

/* ---- etcd_txn.c ---- */

/* Checks a transaction as etcd does before it looks at any key, and appends it as a txn_request, which is STALE
 * if all its operations may be. It writes if it has a put or a delete, in whichever branch. */
struct etcd_status etcd_txn_translate(const Etcdserverpb__TxnRequest *request,
	struct keys_space space, struct rt_buf *out, bool *ret_writes);
/* Translates a txn_result. The headers of its operations have only a revision, and its own header is empty. */
Etcdserverpb__TxnResponse *etcd_txn_response(struct arena *arena, struct rt_reader *result);
Mvccpb__KeyValue *etcd_key_value(struct arena *arena, const struct keys_pair *pair);
Mvccpb__Event *etcd_event(struct arena *arena, const struct key_item *event);

#endif
