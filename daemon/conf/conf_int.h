/* What the files of daemon/conf share with each other and with nobody else. */
#ifndef PANDO_RUN_CONF_INT_H
#define PANDO_RUN_CONF_INT_H

#include "daemon/conf/conf.h"
#include "schema/errors_gen.h"

/* Collects errors, so that one run can list them all. The caller sets the first two fields. */
struct run_conf_report {
	struct rt_buf *notices; /* may be NULL */
	struct rt_err *first;   /* receives the first error; may be NULL */
	int result;             /* its code, or 0 */
	unsigned errors;
	struct rt_err why; /* for the call whose result goes to run_conf_passed */
};

/* Records report->why if `result` is an error. True if it is not. */
bool run_conf_passed(struct run_conf_report *report, int result);

/* Records a PANDO_EINVAL. */
__attribute__((format(printf, 2, 3))) void run_conf_fail(
	struct run_conf_report *report, const char *fmt, ...);

/* run_conf_parse_text, run_conf_load_file and run_conf_finish into a shared report. The first two
 * return false if the text could not be read to its end. */
bool run_conf_take_text(struct run_conf *conf, const char *name, struct rt_slice text,
	struct run_conf_report *report);
bool run_conf_take_file(struct run_conf *conf, const char *path, struct run_conf_report *report);
void run_conf_complete(struct run_conf *conf, struct run_conf_report *report);

/* Appends text as UTF-8: converted if it starts with a UTF-16 byte order mark, unchanged otherwise.
 * 0 or PANDO_EINVAL. */
__attribute__((warn_unused_result)) int run_conf_decode(
	const char *name, struct rt_slice text, struct rt_buf *out, struct rt_err *ret_err);

/* A name found in the table: its row and its place there. row is NULL when there is none. */
struct run_conf_match {
	const struct run_conf_key *row;
	size_t at;
};

/* Finds a key as run_conf_find does; `name` has len bytes. */
struct run_conf_match run_conf_lookup(const char *name, size_t len);

/* The place of the row of exactly this name, which exists (asserted). */
size_t run_conf_place(const char *name);

/* The known key, alias or pattern that is fewest edits away from name, or null when none is near.
 * Static. */
struct rt_slice run_conf_nearest(const char *name, size_t len);

/* The key guarding access, durability or the data's location that this unknown name is probably a
 * misspelling of; NULL if there is none. */
const struct run_conf_key *run_conf_guard_near(const char *name, size_t len);

/* One setting, from wherever: key and value are raw bytes, `where` is the place that messages begin
 * with. */
__attribute__((warn_unused_result)) int run_conf_assign(struct run_conf *conf, struct rt_slice key,
	struct rt_slice value, const char *where, struct rt_buf *notices, struct rt_err *ret_err);

/* Sets a used key from a value that comes from elsewhere than its own line. */
__attribute__((warn_unused_result)) int run_conf_set_used(struct run_conf *conf,
	const struct run_conf_key *row, const char *value, const char *where,
	struct rt_err *ret_err);

/* The row of the secret key K if `key` is K followed by "Path". */
struct run_conf_match run_conf_lookup_secret_path(const char *key);

/* Sets a secret key to the one line in the file at `path`. 0 or an error of secret_read. */
__attribute__((warn_unused_result)) int run_conf_set_from_file(struct run_conf *conf,
	const struct run_conf_key *row, const char *path, const char *where, struct rt_buf *notices,
	struct rt_err *ret_err);


/* A line for the notices, which may be NULL. */
__attribute__((format(printf, 2, 3))) void run_conf_notice(
	struct rt_buf *notices, const char *fmt, ...);

/* The same at warning level. */
__attribute__((format(printf, 2, 3))) void run_conf_warn(
	struct rt_buf *notices, const char *fmt, ...);

/* The bytes of a whole file, appended. 0, PANDO_ENOENT, PANDO_EACCES, PANDO_EIO, PANDO_ELIMIT;
 * `what` is the file's name in messages. */
__attribute__((warn_unused_result)) int run_conf_read_file(
	const char *path, const char *what, struct rt_buf *out, struct rt_err *ret_err);

/* conf_members.c: a line server.N=value; and what follows from all of them, also for
 * server_id, client_port and client_addr. */
__attribute__((warn_unused_result)) int run_conf_take_member(struct run_conf *conf, const char *key,
	const char *value, const char *where, struct rt_buf *notices, struct rt_err *ret_err);
void run_conf_finish_members(struct run_conf *conf, struct run_conf_report *report);
void run_conf_members_done(struct run_conf *conf);

/* conf_env.c, for --env. Before the file: the defaults, and Java's -D options. */
void run_conf_env_begin(struct run_conf *conf, bool has_file, struct run_conf_report *report);
/* After the file: the other variables. */
void run_conf_env_take(struct run_conf *conf, struct run_conf_report *report);
/* After the options: a client port on all addresses, if nothing has named one. */
void run_conf_env_end(struct run_conf *conf, struct run_conf_report *report);

/* One setting from a variable; the value is trimmed and bounded as in a file. */
void run_conf_env_assign(struct run_conf *conf, const char *where, struct rt_slice key,
	const char *value, struct run_conf_report *report);

/* conf_java.c. For --env: takes the -D options of the variables that reach ZooKeeper's JVM. */
void run_conf_java_take(struct run_conf *conf, struct run_conf_report *report);
/* After all settings: fails for each option that would close ZooKeeper and that pandod was not given. */
void run_conf_java_check(const struct run_conf *conf, bool env, struct run_conf_report *report);

/* conf_http.c: checks the keys of the HTTP server; after the client address is settled. */
void run_conf_finish_http(struct run_conf *conf, struct run_conf_report *report);
/* Reads ADDR:PORT into the host and the port. */
bool run_conf_take_address(const char *text, struct conf_http_port *ret);

/* Checks a port with TLS, which `key` asks for, and whose enum conf_https_client_auth `auth_key` sets. */
void run_conf_check_certificates(const struct run_conf *conf, const char *key, const char *auth_key,
	int client_auth, struct run_conf_report *report);

/* conf_keyspaces.c: checks the ports of etcd's and Consul's APIs, for run_conf_finish_http. */
void run_conf_finish_keyspaces(const struct run_conf *conf, struct run_conf_report *report);

/* conf_etcd.c: checks etcdAdvertise, likewise. */
void run_conf_finish_etcd(const struct run_conf *conf, struct run_conf_report *report);
/* Appends the hosts of etcdAdvertise, each after a comma. */
void run_conf_etcd_hosts(const struct run_conf *conf, struct rt_buf *out);

/* conf_tls.c: derives and checks the TLS settings; after run_conf_finish_members. */
void run_conf_finish_tls(struct run_conf *conf, struct run_conf_report *report);

/* conf_auth.c: a key of type RUN_CONF_T_ENTRY; and the checks of all keys about logins. */
__attribute__((warn_unused_result)) int run_conf_take_entry(struct run_conf *conf, const char *key,
	const char *value, const char *where, struct rt_err *ret_err);
void run_conf_entries_done(struct run_conf *conf);
void run_conf_finish_auth(struct run_conf *conf, struct run_conf_report *report);
/* The size of the hash in USER:BASE64; 0 if it is not one of a supported algorithm. */
size_t run_conf_digest_bytes(const char *digest_id);
#define RUN_CONF_DIGEST_ALGORITHMS                                                                 \
	"SHA1|SHA-1|SHA|SHA-224|SHA-256|SHA256|SHA-384|SHA-512|SHA512|SHA3-224|SHA3-256|SHA3-384|SHA3-512"

/* Whether the text is one of the words of "a|b|c", in any case; its place in *ret_at (may be NULL).
 */
bool run_conf_is_word(const char *words, const char *text, int *ret_at);

/* A copy that the caller owns. */
char *run_conf_copy(const char *p, size_t len);

/* Replaces *where by a copy of text, or by NULL. */
void run_conf_replace(char **where, const char *text);

/* For "%.*s": text from outside that may be long, cut so that the rest of the message has room. */
#define CUT(text) 200, (text)

/* Appends bytes from outside to a message: cut, and escaped unless printable ASCII. */
void run_conf_say(struct rt_buf *out, struct rt_slice bytes);

#endif
