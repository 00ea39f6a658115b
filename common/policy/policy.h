/* Access by prefix: roles with rights on path prefixes, bound to identities (pando-access(1)).
 *
 * The policy is text, the data of the node POLICY_PATH. These functions compile it and find its grants; access.h makes
 * verdicts of them.
 *
 * Apply parses the text and checks writes with it. Its grammar, bounds and verdicts may therefore change only
 * with a new apply level. A compiled policy never changes, and any number of threads may read it. */
#ifndef PANDO_STATE_POLICY_H
#define PANDO_STATE_POLICY_H

#include "schema/runtime/rt_buf.h"

#define POLICY_PATH "/zookeeper/access"
#define POLICY_LEVEL 4u        /* the first apply level at which that node can be a policy */
#define POLICY_LIMITS_LEVEL 6u /* and at which a policy can have limits */
#define POLICY_RANGES_LEVEL 9u /* and grants on ranges of keys */
#define POLICY_ADMINISTRATOR_LEVEL 12u /* and the rights s and b */
/* The scheme of the super user's identity, and of the one entry in the ACL that marks the node as the policy. No
 * other request, at any level, can put it into an ACL. */
#define POLICY_SUPER "super"
/* An ACL entry for role:any leaves the decision to the roles. */
#define POLICY_ROLE_SCHEME "role"
#define POLICY_ANY_ROLE "any"
/* No account has this identity. A binding to it keeps a role that has no other line. */
#define POLICY_NOBODY "user:token"
/* The scheme under which a client is told, beside its identities, a prefix that it may read. */
#define POLICY_SUBTREE "subtree"
/* Likewise for one that does not exist now, but may have a history. */
#define POLICY_MISSING_SUBTREE "missing-subtree"
/* Likewise for a limit of one of its roles, as "ROLE WHAT N". */
#define POLICY_OWN_LIMIT "limit"
/* Likewise, but in every reply, for the right s or b by its policy_right_name. It is only news: it grants nothing. */
#define POLICY_OWN_RIGHT "right"

#define POLICY_BYTES_MAX 262144
#define POLICY_ROLES_MAX 1024
#define POLICY_GRANTS_MAX 4096
/* Kept small, because every request may be compared with every range. */
#define POLICY_RANGES_MAX 256
#define POLICY_BINDINGS_MAX 4096
/* The addresses in all bindings together. Every request may be compared with each of them. */
#define POLICY_ADDRESSES_MAX 256
#define POLICY_NAME_MAX 64     /* of a role */
#define POLICY_TARGET_MAX 1024 /* of a prefix or an identity */
#define POLICY_LIMITED_ROLES_MAX 256
#define POLICY_LIMIT_MAX 1000000000000

/* The values are those of the metric zk_pando_access_mode. */
enum policy_mode { POLICY_OFF, POLICY_DRY_RUN, POLICY_ENFORCE };

/* Rights are the bits of enum wire_perm, and three more. */
#define POLICY_NODE_RIGHTS 31u
#define POLICY_MONITOR 32u /* commands that show paths or sessions; granted only on the root */
/* To do all that the super user can, and to take backups. Both are granted only on the root, are needed in every mode,
 * and come with no binding to world or ip. */
#define POLICY_ADMINISTRATOR 256u
#define POLICY_BACKUP 512u
#define POLICY_NAMED_RIGHTS (POLICY_ADMINISTRATOR | POLICY_BACKUP)
#define POLICY_ROOT_RIGHTS (POLICY_MONITOR | POLICY_NAMED_RIGHTS)
#define POLICY_RIGHTS 8u /* how many can be granted */
/* Never granted, only asked for: to learn whether a node exists. It comes with any right on nodes, for the prefix,
 * what is below it, and its ancestors. */
#define POLICY_LOOKUP 64u
/* Likewise: any of POLICY_WRITE_RIGHTS, on the path or somewhere below it. */
#define POLICY_WRITE_WITHIN 128u
#define POLICY_WRITE_RIGHTS 14u /* write, create and delete */

enum policy_verdict {
	POLICY_ALLOWED,
	POLICY_WOULD_REFUSE, /* in a dry run: to be served, and reported */
	POLICY_REFUSED,
};

/* The keys from one up to another, which is not included. As in etcd, a `to` of one zero byte means no end. */
struct policy_range {
	struct rt_slice from, to;
};

/* A grant or a binding. Its slices live as long as the policy. */
struct policy_rule {
	struct rt_slice role;
	struct rt_slice target; /* a grant's prefix; a binding's SCHEME:ID */
	struct rt_slice line;   /* without its line ending */
	uint32_t rights;        /* 0 for a binding */
	uint32_t role_number;
	/* Empty, unless the grant is only on these keys of the keyspace whose root is its target. */
	struct policy_range keys;
};

static inline bool policy_is_range(const struct policy_rule *r) { return r->keys.from.len > 0; }

/* What a role can limit. The last two are rates, per second. */
enum policy_limit { POLICY_SESSIONS, POLICY_WATCHES, POLICY_REQUESTS, POLICY_WRITE_BYTES };
#define POLICY_LIMITS 4u
#define POLICY_NO_ROLE UINT32_MAX

/* The limits of one role, for all its holders at one member together. */
struct policy_limits {
	struct rt_slice role;
	uint32_t role_number;         /* POLICY_NO_ROLE if it has no grant or binding */
	uint64_t most[POLICY_LIMITS]; /* 0: no limit */
};

/* The roles that a policy gives to a set of identities. They are valid only with that policy. */
struct policy_subject {
	uint64_t roles[POLICY_ROLES_MAX / 64]; /* bits, by role_number */
};

struct policy_error {
	uint32_t line;    /* from 1; 0 when the text as a whole is wrong */
	const char *what; /* static */
};

struct policy;

/* Compiles a copy of the text. NULL, with *ret_error (may be NULL) set, when it is no policy. */
struct policy *policy_parse(struct rt_slice text, struct policy_error *ret_error);
void policy_free(struct policy *p); /* NULL is fine */

/* p may be NULL, which is like a policy that is off. */
enum policy_mode policy_mode(const struct policy *p);

static inline bool policy_has_role(const struct policy_subject *who, const struct policy_rule *r)
{
	return (who->roles[r->role_number / 64] >> r->role_number % 64 & 1) != 0;
}

/* The grant that gives one of the subject's roles any of `rights` on the path, whatever the mode; or NULL. */
const struct policy_rule *policy_find_grant(const struct policy *p,
	const struct policy_subject *who, uint32_t rights, struct rt_slice path);
/* Whether the prefix is the path or one of its ancestors. */
bool policy_covers(struct rt_slice prefix, struct rt_slice path);

/* All grants by prefix, then those on ranges, then all bindings by identity. */
const struct policy_rule *policy_rules(const struct policy *p, uint32_t *ret_count);
/* The roles that have limits, in the policy_order of their names. p may be NULL. */
const struct policy_limits *policy_limits(const struct policy *p, uint32_t *ret_count);
/* Whether the limits apply to the subject, whatever the mode. */
bool policy_limits_apply(const struct policy_limits *l, const struct policy_subject *who);
/* The first apply level that knows all of the policy's statements. */
uint32_t policy_level(const struct policy *p);
/* Compares as memcmp does. A prefix sorts before the longer text. */
int policy_order(struct rt_slice a, struct rt_slice b);

/* --- words of the text */

/* Each returns NULL, or what is wrong (static). */
const char *policy_check_role(struct rt_slice name);
const char *policy_check_prefix(struct rt_slice prefix);
const char *policy_check_identity(struct rt_slice identity);
const char *policy_check_range(struct policy_range keys);
/* Appends a key as one word of printable ASCII, with %XX for other bytes. */
void policy_show_key(struct rt_buf *out, struct rt_slice key);
/* Appends what a grant is on: its prefix, or "the keys [FROM, TO) of ROOT". */
void policy_show_target(struct rt_buf *out, const struct policy_rule *grant);
/* False for the schemes world and ip, whose bindings give none of POLICY_NAMED_RIGHTS. */
static inline bool policy_scheme_names_somebody(struct rt_slice scheme)
{
	return !rt_slice_is(scheme, "ip") && !rt_slice_is(scheme, "world");
}
/* Splits SCHEME:ID; false without a colon. */
bool policy_split_identity(
	struct rt_slice identity, struct rt_slice *ret_scheme, struct rt_slice *ret_id);
/* The user of a digest id, without the hash. */
struct rt_slice policy_digest_user(struct rt_slice id);
/* Appends SCHEME:ID as people may see it: with "x" for the hash of a digest id. */
void policy_show_identity(struct rt_buf *out, struct rt_slice scheme, struct rt_slice id);

/* Letters of "rwcdamsb" as bits; 0 for any other text. */
uint32_t policy_parse_rights(struct rt_slice letters);
void policy_show_rights(uint32_t rights, char ret[POLICY_RIGHTS + 1]);
/* The name of the lowest of these bits: "read", ..., "monitor", "lookup", ..., "backup". */
const char *policy_right_name(uint32_t rights);

/* Whether an entry of the reply to whoAmI is the news that the caller is an administrator. */
static inline bool policy_entry_is_administrator(struct rt_slice scheme, struct rt_slice id)
{
	return rt_slice_is(scheme, POLICY_OWN_RIGHT) &&
	       rt_slice_is(id, policy_right_name(POLICY_ADMINISTRATOR));
}

/* "sessions", "watches", "requests" and "write-bytes" (static), and back; false for any other name. */
const char *policy_limit_name(enum policy_limit what);
bool policy_parse_limit(struct rt_slice name, enum policy_limit *ret);

/* "off", "dry-run" and "enforce" (static), and back; false for any other name. */
const char *policy_mode_name(enum policy_mode mode);
bool policy_parse_mode(struct rt_slice name, enum policy_mode *ret);

#endif
