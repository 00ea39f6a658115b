/* Verifies an audit log, in one pass and in bounded memory. It is given the bytes of the files, oldest
 * first, and reports what is wrong with them. */
#ifndef PANDO_AUDIT_VERIFY_H
#define PANDO_AUDIT_VERIFY_H

#include "common/audit/audit_chain.h"

enum audit_finding_kind {
	AUDIT_CHANGED,
	AUDIT_REMOVED,
	AUDIT_INSERTED,
	AUDIT_REORDERED,
	AUDIT_REPLACED,  /* authentic, but of another chain */
	AUDIT_TRUNCATED, /* the log ends before the head */
	AUDIT_UNVERIFIABLE,
	AUDIT_NOTE, /* no fault */
};

struct audit_finding {
	enum audit_finding_kind kind;
	const char *file; /* NULL if it is about the whole log */
	uint64_t line;    /* in that file, from 1 */
	const char *text;
};

/* The kind as one word. Static. */
const char *audit_finding_name(enum audit_finding_kind kind);

struct audit_verify_options {
	struct audit_key *key;
	const struct audit_head *head; /* or NULL: the end of the log goes unchecked */
	uint64_t first_seq; /* the log must reach back to this line; 0 for no such check */
	bool stream; /* a capture of standard error: it has other lines too, and may begin anywhere */
	void (*report)(void *arg, const struct audit_finding *finding);
	void *arg;
};

struct audit_verdict {
	uint64_t lines;     /* authentic ones */
	uint64_t first_seq; /* 0 without any */
	struct audit_head last;
	uint64_t gaps;   /* that the server itself has recorded */
	uint64_t faults; /* findings other than notes */
};

struct audit_verifier;
/* What the options point to must outlive the verifier. */
struct audit_verifier *audit_verifier_new(const struct audit_verify_options *options);
void audit_verifier_free(struct audit_verifier *v);

/* Starts the next file. The name must outlive the verifier. */
void audit_verify_file(struct audit_verifier *v, const char *name);
/* Takes the next bytes of the current file, which may be split anywhere. */
void audit_verify_bytes(struct audit_verifier *v, struct rt_slice bytes);
/* After the last file: reports what only the end can show. */
struct audit_verdict audit_verify_end(struct audit_verifier *v);

#endif
