/* pandod's configuration: one table of keys, one struct of values, one parser for files and
 *options.
 *
 * A configuration file is a Java properties file with ZooKeeper's keys, so that an existing
 * zoo.cfg works. A key is known in one of three ways: it is *used*; it is *accepted*, because it
 * has no meaning here, with a notice that says why; or it is *refused*, because ignoring it would
 * give the administrator less than was asked for. Any other key is a warning that names the
 * nearest known one, or an error if it resembles a key that guards access, durability or the
 * data's location. pando.conf(5) describes them all.
 *
 *	struct run_conf conf;
 *	enum run_conf_todo todo;
 *	run_conf_defaults(&conf);
 *	if (run_conf_args(argc, argv, &conf, &notices, &todo, &err) < 0)
 *		...print err.text, exit 1...
 *	...print each line of notices, do what todo says...
 *	run_conf_done(&conf);
 *
 * Values come in the order file, then options from left to right; the last one wins. Strings
 * belong to the conf. Notices are whole lines, each with its place in front, appended to the
 * caller's buffer, which may be NULL; run_conf_next_notice reads them. Reading continues after an
 * error: the first is returned, and all are among the notices. Not thread-safe while it is being
 * filled; constant, and so free to share, afterwards. */
#ifndef PANDO_RUN_CONF_H
#define PANDO_RUN_CONF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "daemon/base/member.h"
#include "daemon/base/tls_settings.h"
#include "daemon/conf/conf_http.h"
#include "daemon/os/os_say.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

#define RUN_CONF_MEMBERS_MAX 64u /* server lines */

enum run_conf_todo {
	RUN_CONF_SERVE,
	RUN_CONF_CHECK,            /* --check: the configuration is good, say so and end */
	RUN_CONF_CHECK_DATA,       /* --check-data: verify data_dir and end */
	RUN_CONF_DUMP_DATA,        /* --dump-data: print data_dir and end */
	RUN_CONF_SET_ASIDE,        /* --set-aside: put what is in data_dir aside and end */
	RUN_CONF_NEW_ENSEMBLE,     /* --new-ensemble: begin one from what is in data_dir and end */
	RUN_CONF_INSPECT,          /* --inspect: serve a read-only copy of data_dir */
	RUN_CONF_RESTORE,          /* --restore: fill data_dir from a backup and end */
	RUN_CONF_IMPORT_ZOOKEEPER, /* --import-zookeeper: fill data_dir from zookeeper[0] and end */
	RUN_CONF_CHECK_ZOOKEEPER, /* --check-zookeeper: verify and rank all of zookeeper[] and end */
	RUN_CONF_EXPORT_ZOOKEEPER, /* --export-zookeeper: write data_dir's tree to zookeeper[0] and end */
	RUN_CONF_VERSION,          /* --version */
	RUN_CONF_HELP,             /* --help: print run_conf_help() */
};

enum {
	RUN_CONF_FILE_BYTES_MAX = 16 << 20, /* a larger file is not a configuration */
	RUN_CONF_LINE_BYTES_MAX = 64 << 10, /* key and value after unescaping, each */
	RUN_CONF_KEYS_MAX = 320,
	RUN_CONF_UNKNOWN_MAX = 1000, /* further unknown keys are errors */
	RUN_CONF_ERRORS_MAX = 100,   /* a file with more is not read any further */
};

/* One server of the ensemble, of a line server.N=... */
struct run_conf_member {
	uint32_t id;
	bool observer;
	char *host; /* without brackets */
	uint16_t peer_port;
	char *address; /* host:port, where the other servers reach it */
	char *text;    /* the line's value with all its parts, as member_print makes it */
	char *secure;  /* its [address:]port for TLS, which is not in `text`; NULL for none */
	char *at;      /* where it was given */
};

/* --restore and its options; the strings are borrowed from argv. */
struct run_restore {
	const char *file;
	const char *key_file; /* NULL: not given */
	bool no_wait;
	bool allow_expansion;
	bool new_members;
	bool has_after_zxid;
	int64_t after_zxid;
};

/* A ZooKeeper server's directories, as given on the command line; borrowed from argv. */
#define RUN_CONF_ZOOKEEPERS_MAX 32
struct run_conf_zookeeper {
	const char *dir;
	const char *log_dir; /* NULL: not given */
};

/* A key of a row that stands for many, such as authProvider.1. */
struct run_conf_entry {
	char *key; /* without the prefix zookeeper. */
	char *value;
};

/* How clients log in. Ask the functions below where there is one. */
struct run_conf_auth {
	char *jaas_path; /* NULL: no SASL */
	char *jaas_section;
	char *krb5_conf;
	char *super_password;
	char *auth_to_local;
	bool remove_host, remove_realm;
	bool allow_failed_sasl;
	bool require_sasl;
	bool enforce;
	char *enforced_schemes;
	char *ensemble_names;
	bool digest_enabled;
	int digest_algorithm;
	int64_t failure_delay_ms;
	bool quorum_sasl, quorum_learner_sasl, quorum_server_sasl;
};

enum run_conf_audit_output { RUN_CONF_AUDIT_FILE, RUN_CONF_AUDIT_STDERR };

/* The keys audit.*. */
struct run_conf_audit {
	bool enabled;
	int output; /* enum run_conf_audit_output */
	char *key_file;
	char *dir; /* NULL: audit in data_dir */
	int64_t file_bytes, retain_count, buffer_bytes, aggregate_ms;
};

/* Numbers are int64_t throughout; the table's range is what bounds them. */
struct run_conf {
	/* options that are no keys */
	struct run_conf_zookeeper zookeeper[RUN_CONF_ZOOKEEPERS_MAX];
	size_t zookeeper_count;
	bool zookeeper_ignore_digest;
	bool zookeeper_drop_roles;
	struct run_restore restore;
	bool inspect; /* the data is the scratch copy of --inspect */

	/* where */
	char *data_dir;
	char *data_log_dir;  /* NULL: the log lives in data_dir; use run_conf_log_dir() */
	char *client_addr;   /* name or address without brackets; NULL: all addresses, IPv4 and IPv6
			      */
	int64_t client_port; /* 0: the kernel chooses */
	int64_t listen_backlog;
	int64_t server_id;
	int64_t initial_zxid;
	int64_t entry_level;
	int64_t heartbeat_interval_ms;
	int64_t election_timeout_ms;
	bool data_dir_autocreate;
	bool db_autocreate;
	bool ignore_zookeeper_data;
	int64_t bootstrap_wait_ms;

	/* The ensemble: its servers by rising id, this one among them; none for a server alone. */
	struct run_conf_member *members;
	size_t member_count;
	/* Where to listen for the others, after run_conf_finish. Port 0: nowhere, there are none and will be none.
	 * Host NULL: at all addresses. */
	char *peer_host;
	uint16_t peer_port;
	bool peers_everywhere; /* quorumListenOnAllIPs */
	bool standalone;       /* one server line is a server alone, which listens for no others */
	bool read_only_mode;   /* readonlymode.enabled */
	char *dynamic_file;
	int64_t leader_priority;
	int64_t init_limit; /* these two have no effect; the conf command echoes them */
	int64_t sync_limit;

	/* sessions and time; both limits are set after run_conf_finish */
	int64_t tick_time_ms;
	int64_t min_session_timeout_ms;
	int64_t max_session_timeout_ms;
	int64_t handshake_timeout_ms;

	/* limits */
	int64_t max_client_cnxns; /* one address; 0: no limit */
	int64_t max_cnxns;        /* all together; 0: no limit */
	int64_t global_outstanding_limit;
	int64_t max_outstanding_per_connection;
	int64_t jute_maxbuffer_bytes;
	int64_t max_reply_bytes;
	int64_t max_sessions;
	int64_t memory_budget_bytes; /* 0: pandod derives it when it starts to serve; others have none */
	int64_t max_client_bytes; /* all connections' buffers and watches */
	int64_t max_unread_bytes; /* this and the next three: one connection's */
	int64_t max_outstanding_bytes;
	int64_t max_watch_bytes;
	int64_t max_identity_bytes;
	int64_t max_pending_bytes;     /* of entries that wait for the disk */
	int64_t max_pending_rows;      /* that wait for the state file */
	int64_t max_pending_log_bytes; /* that the state file does not have */
	int64_t close_timeout_ms;
	int64_t watch_history_bytes;
	int64_t key_history_bytes;
	int64_t key_archive_bytes;
	bool watch_event_zxid;

	/* access */
	char *four_letter_words; /* as written; ask run_conf_allows_word() */
	char *super_digest;      /* NULL: no super user */
	struct run_conf_auth auth;
	struct run_conf_entry *entries;
	size_t entry_count;
	bool skip_acl;
	bool reconfig_enabled;
	bool enforce_quota;
	bool exists_needs_read;

	struct conf_http http;

	/* TLS */
	int64_t secure_port; /* 0: none */
	char *secure_addr;   /* like client_addr */
	bool client_port_unification;
	char *x509_super_user; /* a subject, or NULL */
	struct tls_settings client_tls;
	bool ssl_quorum; /* peers are dialled with TLS, and must use it unless the next is set */
	bool peer_port_unification;
	struct tls_settings peer_tls;

	/* backups */
	bool backup_from_loopback;
	int64_t backup_idle_timeout_ms;
	char *backup_dir;      /* NULL: no periodic backups */
	char *backup_key_file; /* NULL: they are not encrypted */
	char *backup_command;  /* NULL: they stay on this host */
	int64_t backup_interval_ms;
	int64_t backup_retain_count;

	struct run_conf_audit audit;

	bool history_enabled;
	int64_t history_max_bytes;
	char *history_exclude; /* a list; may be NULL */
	int64_t history_max_age_ms; /* 0: no bound */

	/* containers and TTL nodes */
	bool ttl_nodes;
	int64_t container_check_interval_ms; /* 0: they are never removed */
	int64_t container_max_per_minute;
	int64_t container_max_never_used_ms; /* 0: one that never had a child stays */

	/* the machine */
	int64_t io_threads; /* 0: one a core but one, at most 8 */
	int64_t log_segment_bytes;
	int64_t log_retain_bytes;
	int64_t state_interval_ms;
	int64_t disk_reserve_bytes; /* 0: follows from log_segment_bytes */
	bool unsafe_no_fsync;
	bool client_tcp_keep_alive;

	/* what is said */
	int log_level;         /* enum run_conf_level */
	int log_format;        /* enum run_conf_format */
	int64_t slow_fsync_ms; /* these four: 0 says nothing */
	int64_t slow_turn_ms;
	int64_t slow_apply_ms;
	int64_t slow_lock_ms;

	char *file; /* the file that was read, or NULL */

	/* Private from here. Where each key was last given ("zoo.cfg:12", "--set"), by its place in
	 * the table. */
	char *set_at[RUN_CONF_KEYS_MAX];
	char *read_from[RUN_CONF_KEYS_MAX]; /* the file that a secret key's value came from */
	unsigned unknown_keys;
	bool in_dynamic_file;
	bool members_incomplete; /* a server line was rejected */
	bool finished;
};

enum run_conf_type {
	RUN_CONF_T_BOOL,  /* true, false, yes, no */
	RUN_CONF_T_INT,   /* decimal, or hexadecimal after 0x */
	RUN_CONF_T_MS,    /* milliseconds; may end in ms, s, m or h */
	RUN_CONF_T_BYTES, /* bytes; may end in k, m or g, as powers of 1024 */
	RUN_CONF_T_WORD,  /* one of the words in `words` */
	RUN_CONF_T_STRING,
	RUN_CONF_T_PATH,
	RUN_CONF_T_LIST,   /* separated by commas */
	RUN_CONF_T_ENTRY,  /* a string for each key that the row stands for; see `entries` */
	RUN_CONF_T_SERVER, /* a server of the ensemble; base/member.h */
};

enum run_conf_class { RUN_CONF_USED, RUN_CONF_ACCEPTED, RUN_CONF_REFUSED };

/* One row of the table. A name may end in ".*" (any rest) or ".N" (a number): then it stands for
 * all of them. */
struct run_conf_key {
	const char *name;
	const char *aliases; /* separated by blanks, or NULL */
	enum run_conf_type type;
	enum run_conf_class class;
	size_t field; /* offset in struct run_conf, of used keys */
	int64_t min;  /* numbers: the range, both ends included */
	int64_t max;
	const char *def;   /* the default as one would write it; "" for none; of used keys */
	const char *words; /* T_WORD: "error|warn"; accepted and refused: the values that ask for
			      nothing */
	const char
		*text; /* NULL if it is used; else why it is ignored or refused, and what to do */
	bool secret;   /* never printed */
};

/* The table, in the order of the manual. Static. */
const struct run_conf_key *run_conf_keys(size_t *ret_n);

/* The row of a key as it stands in a file (a leading "zookeeper." is optional, aliases are known),
 * or NULL. */
const struct run_conf_key *run_conf_find(const char *name);

/* Every key at its default. The conf needs run_conf_done afterwards. */
void run_conf_defaults(struct run_conf *conf);

/* Frees what the conf owns; NULL and a zeroed one are fine. */
void run_conf_done(struct run_conf *conf);

/* Reads the text of a configuration file, any bytes; `name` is what messages call it. 0 or
 * PANDO_EINVAL with *ret_err filled; the good lines have been taken even then. UTF-8, or UTF-16
 * with a byte order mark. */
__attribute__((warn_unused_result)) int run_conf_parse_text(struct run_conf *conf, const char *name,
	const void *text, size_t len, struct rt_buf *notices, struct rt_err *ret_err);

/* The same from a file: also PANDO_ENOENT, PANDO_EACCES, PANDO_EIO, PANDO_ELIMIT (too large). */
__attribute__((warn_unused_result)) int run_conf_load_file(
	struct run_conf *conf, const char *path, struct rt_buf *notices, struct rt_err *ret_err);

/* One "key=value", as after --set. 0 or PANDO_EINVAL. */
__attribute__((warn_unused_result)) int run_conf_set(struct run_conf *conf, const char *assignment,
	struct rt_buf *notices, struct rt_err *ret_err);

/* "ADDR:PORT", "[V6]:PORT", ":PORT" or "*:PORT" (all addresses), as after --listen. 0 or
 * PANDO_EINVAL. */
__attribute__((warn_unused_result)) int run_conf_listen(
	struct run_conf *conf, const char *where, struct rt_err *ret_err);

/* Fills what follows from other keys and checks keys against each other; reads the files
 * dynamicConfigFile and dataDir/myid, if there are any. Once, after the last setting. 0,
 * PANDO_EINVAL, or what run_conf_load_file returns. */
__attribute__((warn_unused_result)) int run_conf_finish(
	struct run_conf *conf, struct rt_buf *notices, struct rt_err *ret_err);

/* The whole command line: the file first, then the options from left to right, then run_conf_finish
 * (not for --version and --help, which win over everything and read no file). 0 or what the parts
 * return. */
__attribute__((warn_unused_result)) int run_conf_args(int argc, char **argv, struct run_conf *conf,
	struct rt_buf *notices, enum run_conf_todo *ret_todo, struct rt_err *ret_err);

/* Iterates over the notices; *inout_at starts at 0. The text points into the buffer. */
bool run_conf_next_notice(const struct rt_buf *notices, size_t *inout_at,
	enum run_conf_level *ret_level, struct rt_slice *ret_text);

/* What --help prints. Static. */
const char *run_conf_help(void);

/* This server among the members; NULL for a server alone. After run_conf_finish. */
const struct run_conf_member *run_conf_self(const struct run_conf *conf);

/* Appends where another server may be reached, as pr_peer takes it. `m` is its line in the ensemble's
 * own list. This configuration's line for that server comes second: it may be newer, when all have
 * moved and nobody is left to agree on it. A line that tells every address of a machine, since
 * whoever wrote it wanted to listen there, does not count. False when there is none. */
bool run_conf_reach(
	const struct run_conf *conf, uint32_t id, const struct member *m, struct rt_buf *out);

/* Appends a member's line for dynamicConfigFile. This server's own line keeps a wildcard host, and
 * its client address if the new one would conflict with clientPort. */
void run_conf_print_dynamic_line(
	const struct run_conf *conf, uint32_t id, struct rt_slice line, struct rt_buf *out);

/* Atomically and durably replaces the contents of dynamicConfigFile, which must be set. Follows a
 * symbolic link and keeps the mode. 0, PANDO_EACCES if it is not writable, or PANDO_EIO. */
__attribute__((warn_unused_result)) int run_conf_save_dynamic(
	const struct run_conf *conf, struct rt_slice text, struct rt_err *ret_err);

/* Whether some login makes a client the super user. */
bool run_conf_has_super_user(const struct run_conf *conf);
/* Whether a superUser key names this id of the sasl scheme. */
bool run_conf_is_sasl_super_user(const struct run_conf *conf, struct rt_slice id);
/* The digest scheme's hash, such as "SHA-1"; NULL if the scheme is off. Static. */
const char *run_conf_digest_algorithm(const struct run_conf *conf);
/* The schemes of which a client must use one, separated by commas; NULL if it need not log in. */
const char *run_conf_required_schemes(const struct run_conf *conf);
/* The names that the scheme `ensemble` accepts, likewise; "" for any, NULL if it is off. */
const char *run_conf_ensemble_names(const struct run_conf *conf);

/* Overwrites the values of secret keys on a command line that run_conf_args has accepted, so that
 * process lists do not show them. Returns a copy of the original, one block for rt_free. */
char **run_conf_hide_secrets(int argc, char **argv);

/* Whether client_port is served. It is not if only secureClientPort was given. */
bool run_conf_has_plain_port(const struct run_conf *conf);
/* Whether every client port admits only clients with a certificate. */
bool run_conf_needs_certificates(const struct run_conf *conf);

/* The folder of the log: dataLogDir if given, else dataDir. */
const char *run_conf_log_dir(const struct run_conf *conf);

/* Whether the whitelist lets this four-letter word be answered. `word` has at least four bytes. */
bool run_conf_allows_word(const struct run_conf *conf, const char *word);
/* Whether the administrator has set the whitelist, and so chosen what strangers may see. */
bool run_conf_has_whitelist(const struct run_conf *conf);

/* Appends the value of a used key as it would be written in a file, unescaped; a secret as "***"
 * (nothing when it is not set); "" for a key that is not used. */
void run_conf_print_value(
	const struct run_conf *conf, const struct run_conf_key *key, struct rt_buf *out);

/* Appends one "key=value" line for each used key, escaped so that run_conf_parse_text reads back
 * the same conf. Secrets only when asked for; keys that have no value are left out. */
void run_conf_print(const struct run_conf *conf, bool with_secrets, struct rt_buf *out);

/* Where the row of this name was given last, or NULL. */
const char *run_conf_given_at(const struct run_conf *conf, const char *name);

#endif
