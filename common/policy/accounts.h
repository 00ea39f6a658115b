/* Accounts: who may log in with which password or token (pando-user(1)).
 *
 * They are text, the data of the node ACCOUNTS_PATH. Each line ends in LF, and the last four kinds belong to the
 * account above them:
 *
 *     mode optional|required           the first line
 *     key HEX                          may be the second: it encrypts etcd's tokens for logins that are no accounts
 *     user NAME GENERATION
 *     deleted NAME GENERATION          so that the name's next owner gets another identity
 *     password HASH ITERATIONS:SALT    common/accounts/credentials.h explains the hashes
 *     token HASH LABEL
 *     map USER:DIGEST                  a digest identity that the account has as well
 *     certificate NAME                 on etcd's port, a certificate with the account's name as its CN logs in
 *
 * Apply parses the text, so its grammar and bounds may change only with a new apply level. */
#ifndef PANDO_ACCOUNTS_H
#define PANDO_ACCOUNTS_H

#include "common/policy/policy.h"

#define ACCOUNTS_PATH "/zookeeper/accounts"
#define ACCOUNTS_LEVEL 7u            /* the first apply level with that node and this scheme */
#define ACCOUNT_CERTIFICATE_LEVEL 9u /* the first with `certificate` lines */
#define ACCOUNT_SCHEME "user"
#define ACCOUNT_TOKEN_USER "token" /* the name with which tokens log in; no account has it */

#define ACCOUNTS_BYTES_MAX 262144
#define ACCOUNT_PASSWORDS_MAX 2
#define ACCOUNT_MAPS_MAX 16
#define ACCOUNT_ITERATIONS_MAX 2000000u
#define ACCOUNT_HASH_CHARS 64u /* both in lower-case hexadecimal */
#define ACCOUNT_SALT_CHARS 32u

enum account_kind {
	ACCOUNT_USER,
	ACCOUNT_DELETED,
	ACCOUNT_PASSWORD,
	ACCOUNT_TOKEN,
	ACCOUNT_MAP,
	ACCOUNT_CERTIFICATE
};

/* A line. It and its slices live as long as the accounts. */
struct account_entry {
	enum account_kind kind;
	uint32_t number;        /* a generation, or a password's iterations */
	struct rt_slice key;    /* a name, a hash or a digest id */
	struct rt_slice detail; /* a salt or a label */
	struct rt_slice line;   /* with its LF */
	/* The account's first line, and the entry after its last. Only a first line has `end` and `map_hash` set. */
	const struct account_entry *account, *end;
	uint64_t map_hash; /* changes with the account's identities */
};

struct accounts_key {
	uint8_t bytes[32];
};

struct accounts;

/* Compiles a copy of the text. NULL, with *ret_error (may be NULL) set, if it is not valid. */
struct accounts *accounts_parse(struct rt_slice text, struct policy_error *ret_error);
void accounts_free(struct accounts *all); /* NULL is fine */
/* Whether a valid text has the mode `required`. */
bool accounts_text_requires(struct rt_slice text);
/* Reads a text's key, which the caller wipes. False if it has none. */
bool accounts_text_key(struct rt_slice text, struct accounts_key *ret);
/* Appends the lines with the mode and the key. */
void accounts_put_head(struct rt_buf *out, bool required, const struct accounts_key *key);
/* The lines after the mode and the key, in order. */
const struct account_entry *accounts_entries(const struct accounts *all, uint32_t *ret_count);
/* The first apply level that knows all of the lines. */
uint32_t accounts_level(const struct accounts *all);

/* In the rest, `all` may be NULL, for an ensemble without accounts. */
bool accounts_are_required(const struct accounts *all);
/* The entry with that key, or NULL. ACCOUNT_USER also finds deleted accounts, and ACCOUNT_TOKEN passwords. */
const struct account_entry *accounts_find(
	const struct accounts *all, enum account_kind kind, struct rt_slice key);
/* The account that a certificate with this subject (RFC 2253) logs in to on etcd's port, or NULL. */
const struct account_entry *accounts_find_subject(
	const struct accounts *all, struct rt_slice subject);
/* Whether an account has this digest id's name, or has mapped it. */
bool accounts_reserve(const struct accounts *all, struct rt_slice digest_id);
/* Whether a login that no account has checked may have this digest id, as in ZooKeeper. */
bool accounts_admit_unchecked(const struct accounts *all, struct rt_slice digest_id);
/* The account with this id, or NULL if there is none or it has been deleted. */
const struct account_entry *accounts_find_id(const struct accounts *all, struct rt_slice id);
/* The ACL as it may leave the ensemble: the entries of deleted accounts have no rights. Nobody can use them here, but
 * in a copy they would go to the next account of that name. The result may point into `room`, which has no bound. */
struct rt_vec accounts_effective_acl(
	const struct accounts *all, struct rt_vec acl, struct rt_buf *room);
/* Puts a text such as "mode required, added user:ann" into an empty buffer. It has no secret. */
void accounts_describe_change(
	const struct accounts *before, const struct accounts *after, struct rt_buf *out);

/* Whether the entry, which may be NULL, is a password before its account's last and newest. */
bool account_password_is_old(const struct account_entry *entry);

/* Whether it can be the name of an account, or a token's label. */
bool account_name_valid(struct rt_slice name);
/* An account's id is NAME in the first generation, and NAME#GENERATION from the second. */
bool account_id_valid(struct rt_slice id);
void account_put_id(struct rt_buf *out, const struct account_entry *account);
/* The generation of an id, or 0 if it is not valid. */
uint32_t account_id_parse(struct rt_slice id, struct rt_slice *ret_name);

#endif
