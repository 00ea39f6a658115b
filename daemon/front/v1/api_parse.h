/* What the API decodes of a caller's input, and the protocol requests that it makes of it. Nothing
 * here knows HTTP, so all of it can be fuzzed. A function that takes ret_err returns false for bad
 * input, and says there what is wrong with it. */
#ifndef PANDO_API_PARSE_H
#define PANDO_API_PARSE_H

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"
#include "schema/wire_gen.h"

#define API_TXN_OPS 1000
#define API_PASSWD_BYTES 16

/* Appends a record of wire.def, given by its initialisers, to a buffer without a bound. */
#define API_PUT(out, record, ...) RT_PUT(out, wire_##record, __VA_ARGS__)

/* Appends a length and the bytes, as the protocol has them. */
void api_put_slice(struct rt_buf *out, struct rt_slice bytes);

/* A decimal number without a sign, up to max. */
bool api_parse_number(const char *text, int64_t max, int64_t *ret);
/* One strong entity tag that holds a number. */
bool api_parse_etag(const char *text, int64_t *ret);
/* The ETag of an ACL, "CZXID-AVERSION" with its quotes. */
bool api_parse_acl_etag(const char *text, int64_t *ret_czxid, int32_t *ret_aversion);

/* What a caller needs to use a session at any member. */
struct api_token {
	int64_t session_id;
	int32_t ttl_ms;
	uint8_t passwd[API_PASSWD_BYTES];
};
/* Reads what api_format_token wrote. */
bool api_parse_token(const char *text, struct api_token *ret);
/* Appends the token as hexadecimal digits. */
void api_format_token(struct rt_buf *out, const struct api_token *token);

/* What a client needs to renew or release one acquisition of a lock: see api_acquisition.h. */
struct api_lock_token {
	struct api_token session;
	uint32_t path_hash; /* of the lock */
	uint32_t name_hash; /* of what the holder's node was created with */
};
/* Reads what api_format_lock_token wrote. */
bool api_parse_lock_token(const char *text, struct api_lock_token *ret);
/* Appends the token as hexadecimal digits, more of them than a session's token has. */
void api_format_lock_token(struct rt_buf *out, const struct api_lock_token *token);

/* A place in a stream of events: after the first `count` events of that zxid; with 0, after all. */
struct api_event_id {
	int64_t zxid;
	int64_t count;
};
/* ZXID or ZXID-COUNT. */
bool api_parse_event_id(const char *text, struct api_event_id *ret);

/* Where a listing of the past goes on: its zxid, and the server's cursor in hexadecimal digits. */
void api_format_cursor(struct rt_buf *out, int64_t zxid, struct rt_slice cursor);
/* Reads what api_format_cursor wrote, and appends the server's cursor. */
bool api_parse_cursor(const char *text, int64_t *ret_zxid, struct rt_buf *cursor);

/* What a node is to be. */
struct api_node {
	struct rt_buf data;
	bool null_data;
	struct rt_buf acl; /* encoded entries */
	int32_t acl_count; /* 0: open to all */
	bool ephemeral, sequential, container;
	int64_t ttl_ms;
};
void api_node_init(struct api_node *node);
void api_node_done(struct api_node *node);
/* Its data as the protocol has them. */
struct rt_slice api_node_data(const struct api_node *node);
/* Its ACL, likewise. */
/* If it names none, that of a new node's parent. */
struct rt_vec api_node_acl(const struct api_node *node);
/* Whether the node's flags and TTL can be combined. */
bool api_node_is_valid(const struct api_node *node, struct rt_err *ret_err);
/* Appends the request that creates it, and returns that request's opcode. */
int32_t api_node_encode(struct rt_buf *out, struct rt_slice path, const struct api_node *node);
/* The same with its missing parents, which are empty and inherit their ACL. */
int32_t api_node_encode_with_parents(
	struct rt_buf *out, struct rt_slice path, const struct api_node *node);
/* Reads {"data" or "data64", "acl"}; with acl_only, exactly {"acl"}. */
bool api_parse_node(
	struct rt_slice body, bool acl_only, struct api_node *node, struct rt_err *ret_err);
/* Whether a node can have that path; with sequential, once it has its number. */
bool api_path_is_valid(struct rt_slice path, bool sequential);
/* The same for the short form of a key, whose names may have any characters. */
bool api_short_path_is_valid(struct rt_slice path, bool sequential);
/* Appends "scheme:id:permissions". */
void api_format_acl(struct rt_buf *out, const struct wire_acl *entry);

/* Reads {"ttl"}, or an empty body, which leaves *inout_ttl_ms alone. */
bool api_parse_session(struct rt_slice body, int64_t *inout_ttl_ms, struct rt_err *ret_err);

/* What the paths in a transaction's body are. Zeroed, they are those of nodes. */
struct api_txn_paths {
	bool are_short; /* they may end in a slash, and the request is not to be sent */
	/* The paths to use instead, laid out like api_txn.paths for the same body. May be NULL. */
	const char *replaced;
};

/* A condition, which counts as a check, or an operation. */
struct api_txn_op {
	int32_t op;
	size_t offset; /* of an operation's header in the body */
	bool creates_container, is_plaintext;
};

struct api_txn {
	int32_t op;             /* multi or multiRead */
	struct rt_buf body;     /* of that request */
	struct rt_buf paths;    /* of the conditions and then the operations, each with a NUL */
	struct api_txn_op *ops; /* for each of those paths */
	size_t conditions;
	size_t count;      /* of operations */
	size_t then_count; /* the others are the else branch */
	bool has_raise;
	/* While a list is parsed: the path that its last operation creates or sets, or NULL. */
	const char *written;
	bool has_ephemeral;
	struct api_txn_paths given;
};
/* Reads {"if": [...], "ops": [...], "else": [...]}. The result is for api_txn_done in any case. */
bool api_parse_txn(struct rt_slice body, struct api_txn_paths paths, struct api_txn *ret,
	struct rt_err *ret_err);
void api_txn_done(struct api_txn *txn);
/* Appends the header of a multi's next operation. */
void api_put_multi_op(struct rt_buf *out, int32_t op);
/* Appends the header and the request that create a node. */
void api_put_multi_create(struct rt_buf *out, struct rt_slice path, const struct api_node *node);
/* Appends the end of a multi. */
void api_put_multi_end(struct rt_buf *out);

#endif
