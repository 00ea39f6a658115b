/* The hash chain of the audit log: how a line is sealed, and how a sealed one is read. pando-audit(1) has
 * the format.
 *
 *     {"seq":N,"zxid":Z,"more":M,FIELDS,"prev":"P","mac":"H"}
 *
 * H authenticates everything before `,"mac"`, and P is the H of line N - 1. So each line can be checked
 * alone, which is what lets the verifier tell a changed line from a missing or a misplaced one. Z and M
 * say how much of the Raft log the audit log covers with this line. */
#ifndef PANDO_AUDIT_CHAIN_H
#define PANDO_AUDIT_CHAIN_H

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

#define AUDIT_MAC_BYTES 16u           /* HMAC-SHA-256, truncated */
#define AUDIT_LINE_BYTES (256u << 10) /* no line is longer */
#define AUDIT_LINE_START "{\"seq\":"

/* The last line of a chain; all zero before the first. */
struct audit_head {
	uint64_t seq;
	uint8_t mac[AUDIT_MAC_BYTES];
};

/* The audit log covers all entries before zxid, and the entry at zxid except for its last `more` lines. */
struct audit_position {
	int64_t zxid;
	uint32_t more;
};

/* The last entry that is covered completely. */
static inline int64_t audit_covered_zxid(struct audit_position p) { return p.zxid - (p.more > 0); }

/* A key, for one thread at a time. */
struct audit_key;
/* Copies the secret. 0, or PANDO_EIO if OpenSSL offers no HMAC-SHA-256. */
__attribute__((warn_unused_result)) int audit_key_new(
	struct rt_slice secret, struct audit_key **ret, struct rt_err *ret_err);
void audit_key_free(struct audit_key *key);

/* Appends the start of the line that follows `head`, up to the comma before its fields. of_entry: the
 * line is about the entry at that position. */
void audit_line_begin(
	struct rt_buf *out, const struct audit_head *head, struct audit_position at, bool of_entry);
/* Ends the line that starts at offset `from`, newline included, and makes it the head. */
void audit_line_seal(
	struct audit_key *key, struct rt_buf *out, size_t from, struct audit_head *inout_head);

struct audit_line {
	struct audit_head head; /* its own number and MAC */
	uint8_t prev[AUDIT_MAC_BYTES];
	struct audit_position position;
	struct rt_slice fields; /* points into the text */
	bool authentic;
};

/* Reads a line without its newline. False if it does not have the form of one. */
bool audit_line_parse(struct audit_key *key, struct rt_slice text, struct audit_line *ret);
/* Whether it is a line of the server's own with this operation, such as "newFile". */
bool audit_line_is(const struct audit_line *line, const char *operation);

/* Appends "SEQ:MAC", the form in which operators keep a head. */
void audit_head_print(const struct audit_head *head, struct rt_buf *out);
/* The reverse; false for anything else. */
bool audit_head_parse(struct rt_slice text, struct audit_head *ret);

/* Takes bytes in lower-case hexadecimal from the start of *inout_text; false if they are not there. */
bool audit_take_hex(struct rt_slice *inout_text, uint8_t *ret, size_t count);
/* Takes the literal text from the start of *inout_text, if it is there. */
bool audit_take_text(struct rt_slice *inout_text, const char *literal);
/* Takes a decimal number up to INT64_MAX from the start of *inout_text. */
bool audit_take_number(struct rt_slice *inout_text, uint64_t *ret);

#endif
