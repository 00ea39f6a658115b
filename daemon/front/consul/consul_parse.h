/* What Consul's clients send, read into plain data. Nothing here knows a connection. */
#ifndef PANDO_CONSUL_PARSE_H
#define PANDO_CONSUL_PARSE_H

#include <jansson.h>

#include "schema/keys_gen.h"
#include "schema/runtime/rt_buf.h"

#define CONSUL_TTL_MIN_MS 10000
#define CONSUL_JSON_VALUES_MAX 8192u /* in one body */

/* Why a request is refused. Clients match the beginning of some texts. */
struct consul_error {
	int status;
	char text[400];
};
/* Fills in the error, with as much of the text as fits. The format is that of rt_buf_fmt. */
__attribute__((format(printf, 3, 0))) void consul_error_format(
	struct consul_error *ret, int status, const char *format, va_list arguments);
/* Likewise, and returns false. */
__attribute__((format(printf, 3, 4))) bool consul_fail(
	struct consul_error *ret_error, int status, const char *format, ...);

/* Decimal digits only, up to 2^64 - 1. */
bool consul_parse_number(const char *text, uint64_t *ret);
/* A fraction of a millisecond comes out as 1, since 0 means a default or no limit. */
bool consul_parse_duration(const char *text, int64_t *ret_ms);

/* A session's ID is its lease's id, as the first half of a UUID whose other half is zero. */
#define CONSUL_NO_SUCH_LEASE (-1) /* apply chooses positive ids */
/* False if the text is not a UUID. A UUID that pando cannot have made gives CONSUL_NO_SUCH_LEASE. */
bool consul_parse_session_id(const char *text, int64_t *ret_lease);
/* Appends the ID, without quotes. */
void consul_format_session_id(int64_t lease, struct rt_buf *out);

/* Appends an absolute path without its empty, "." and ".." segments. A final slash stays. */
void consul_clean_path(const char *path, struct rt_buf *out);

/* ---- Operations on keys ---- */

enum consul_verb {
	CONSUL_SET,
	CONSUL_CAS,
	CONSUL_LOCK,
	CONSUL_UNLOCK,
	CONSUL_DELETE,
	CONSUL_DELETE_CAS,
	CONSUL_DELETE_TREE,
	CONSUL_GET, /* this and the following write nothing */
	CONSUL_GET_OR_EMPTY,
	CONSUL_GET_TREE,
	CONSUL_CHECK_SESSION,
	CONSUL_CHECK_INDEX,
	CONSUL_CHECK_NOT_EXISTS,
	CONSUL_UNKNOWN_VERB,
};

/* Its texts are borrowed. */
struct consul_op {
	enum consul_verb verb;
	const char *verb_text;
	struct rt_slice key, value;
	uint64_t flags, index;
	const char *session; /* "" for none */
};

/* The body of /v1/txn. A zeroed one is empty. */
struct consul_txn {
	struct consul_op *ops;
	size_t count;
	json_t *json;         /* owns their texts */
	struct rt_buf values; /* owns their values */
};
/* *ret needs consul_txn_done also after an error. */
bool consul_txn_parse(struct rt_slice body, struct consul_txn *ret, struct consul_error *ret_error);
void consul_txn_done(struct consul_txn *txn);

/* ---- Sessions ---- */

/* Reads the body of /v1/session/create, which may be empty, as a lease. Its note is appended to
 * `note`: a JSON object with Name, Node and TTL. */
bool consul_session_parse(struct rt_slice body, const char *default_node, struct rt_buf *note,
	struct keys_lease *ret, struct consul_error *ret_error);

/* Whether the name of a namespace or a partition, which may be NULL, stands for the only one. */
bool consul_is_default_scope(const char *name);

#endif
