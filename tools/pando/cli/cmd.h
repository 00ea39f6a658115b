/* What a sub-command is, and how its command line is read.
 *
 * Everything that is known about a sub-command stands in one row of its group's table: name, arguments,
 * options, a line of help, the function, traits and an example. Command line, shell, help and completion read that
 * row, and the tests do through `pando command-table`. To add one:
 *
 *   1. write `static int my_command(struct app *a, const struct call *c)` in the group's file; it returns
 *      an exit status (enum status), after a message by app_fail when that is not 0;
 *   2. give it a row in the group's table (a new group: a line in groups.h, in main.c and in meson.build);
 *   3. describe it in the group's manual page, with an example: the tests run it. */
#ifndef PANDO_CMD_H
#define PANDO_CMD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tools/pando/cli/text.h"

struct app;
struct out;

/* Exit statuses; pando(1) lists them. */
enum status {
	OK = 0,
	FAILED = 1,       /* anything that has no number of its own */
	USAGE = 2,        /* the command line is wrong, and nothing was done */
	NO_NODE = 3,      /* the node does not exist */
	NODE_EXISTS = 4,  /* it exists already */
	BAD_VERSION = 5,  /* somebody else changed it meanwhile */
	NOT_EMPTY = 6,    /* it has children */
	NOT_ALLOWED = 7,  /* its ACL, or an authentication, says no */
	NO_SERVER = 8,    /* no server answers, or the session is gone */
	UNKNOWN = 9,      /* a write may or may not have happened */
	REFUSED = 10,     /* a limit: quota, size, a full disk */
	DEGRADED = 11,    /* the servers serve, but not all is well */
	NO_HISTORY = 12,  /* the history is off, does not reach back so far, or has a gap */
	INTERRUPTED = 130 /* Ctrl-C; main turns it into 128 + N after another signal N */
};

/* One option. Options with a letter have it as their id. */
struct opt {
	int id;            /* a letter, or an OPT_ constant */
	const char *name;  /* without its dashes */
	const char *value; /* what its value is called; NULL: it has none */
	const char *help;
};

enum { OPTS_MAX = 32 };

/* The ids of options without a letter. Those that several families of commands share stand here. A family's own are an
 * enum that begins at OPT_OWN. */
enum {
	OPT_LONG = 256, /* any global one, since those are known by their rows */
	OPT_AT,
	OPT_FROM,
	OPT_TO,
	OPT_ENCRYPT,
	OPT_DECRYPT,
	OPT_PLAINTEXT,
	OPT_FORCE_SET,
	OPT_PLAIN_SOURCE,
	OPT_CONFIG_ROOT,
	OPT_SOURCE, /* plus the row of a global option: the same for the source of an import */
	OPT_OWN = OPT_SOURCE + OPTS_MAX
};
#define POINT "ZXID|TIME" /* the value of an option that is a point in the history */

/* A command's traits. */
enum {
	CMD_OFFLINE = 1 << 0,  /* needs no session; may open one itself */
	CMD_LOCAL = 1 << 1,    /* and never does */
	CMD_SHELL = 1 << 2,    /* makes sense in the shell only */
	CMD_NO_SHELL = 1 << 3, /* makes sense outside of it only */
	CMD_READS = 1 << 4,    /* at the prompt it takes wildcards, and a pipe or a redirection */
	CMD_WRITES = 1 << 5,   /* may change the nodes of its users */
	CMD_BULK = 1 << 6,     /* often many, so on a terminal it says how to undo that */
	CMD_HOLDS = 1 << 7,    /* holds a lock, so its help names --session */
	CMD_VARIES = 1 << 8,   /* what it reads depends on the moment, or on how long it runs */
	CMD_SIZES = 1 << 9,    /* its sizes have units, so -h among other letters means nothing */
	CMD_ZKCLI = 1 << 10,   /* zkCli's options may follow its name too */
	CMD_HERE = 1 << 11,    /* without arguments it works on the shell's current node */
	CMD_RELATIVE = 1 << 12, /* its path may be relative before the shell has a current node */
	CMD_ID = 1 << 13, /* its first argument may be an id from `history` instead of a path */
	CMD_SLASH = 1 << 14, /* a slash at the end of its path means something, and so stays */
	/* Its paths may be spelled as etcd's and Consul's clients do (lib/keyspace/spelling.h), and then mean: */
	CMD_KEY = 1 << 15,     /* a key, except with --recursive */
	CMD_SUBTREE = 1 << 16, /* a directory if there is one, else a key */
	CMD_PAST = 1 << 17     /* also one that only the history knows, as with --at or --from */
};

struct call;

struct cmd {
	const char *name; /* one word or two: "ls", "acl get" */
	/* Its arguments as help shows them; completion reads them: PATH is a node, [X] may be left out, a
	 * last word with ... may come again. */
	const char *args;
	const char *help;       /* one line */
	const struct opt *opts; /* ends with a row of zeros; NULL: none */
	int (*run)(struct app *a, const struct call *c);
	unsigned flags;
	/* For sh, and NULL only without `help`. Its steps are separated by "; ". The last runs the command, and the
	 * others begin with pando or echo. It succeeds once for a super user, in any order with the other examples, if
	 * the node /demo/db was created after the zxid $START. */
	const char *example;
	/* What to say about one argument too many, and about a relative path. NULL: the usual words. */
	const char *surplus_advice, *path_advice;
};

/* Another name: what people who know zkCli type. */
struct alias {
	const char *name;
	const char *means; /* "acl get", or with options: "delete -r" */
};

struct group {
	const char *name;
	const char *page;            /* the manual page that describes it, without its section */
	const struct cmd *cmds;      /* ends with a row of zeros */
	const struct alias *aliases; /* likewise; NULL: none */
};

/* All groups, in the order of the help; ends with NULL. */
extern const struct group *const cmd_groups[];

/* Options that stand before the sub-command; all but the letter -s may also follow it. The rows: */
extern const struct opt cmd_globals[];
enum {
	CMD_GLOBAL_SERVERS,
	CMD_GLOBAL_OUTPUT,
	CMD_GLOBAL_AUTH,
	CMD_GLOBAL_AUTH_FILE,
	CMD_GLOBAL_SASL_USER,
	CMD_GLOBAL_SASL_PASSWORD_FILE,
	CMD_GLOBAL_KERBEROS,
	CMD_GLOBAL_KERBEROS_SERVICE,
	CMD_GLOBAL_TIMEOUT,
	CMD_GLOBAL_SESSION,
	CMD_GLOBAL_LINEARIZABLE,
	CMD_GLOBAL_READ_ONLY,
	CMD_GLOBAL_TLS,
	CMD_GLOBAL_CA,
	CMD_GLOBAL_CERT,
	CMD_GLOBAL_KEY,
	CMD_GLOBAL_KEY_PASSWORD_FILE,
	CMD_GLOBAL_TLS_NAME,
	CMD_GLOBAL_TLS_ANY_NAME,
	CMD_GLOBAL_KEYRING,
	CMD_GLOBAL_HELP,
	CMD_GLOBAL_VERSION
};

/* A command line that has been read. */
struct call {
	const struct cmd *cmd;
	bool shell;  /* it was typed there */
	bool is_pasted; /* there, after the word pando */
	bool zkcli;  /* the servers were named with zkCli's -server */
	char **args; /* without options; ends with NULL */
	int n;
	char **rest; /* another program's command line, behind "--"; NULL: none; ends with NULL */
	int rest_n;
	const char *value
		[OPTS_MAX]; /* by the option's row; "" for one without a value; NULL: not given */
	const char *global[OPTS_MAX]; /* likewise, of cmd_globals */
	char error[400];              /* when reading it fails: what is wrong and what to do */
	char **all;                   /* what args points into, */
	struct words own;             /* and the words of an alias */
	char **resolved;              /* and paths that app_parse has made; NULL, or ends with NULL */
};

/* The command that the words begin with, and how many of them are its name; NULL when there is none. An
 * alias is not resolved. */
const struct cmd *cmd_find(char *const *words, int n, int *ret_used);

/* The alias of this name, or NULL. */
const struct alias *cmd_alias(const char *word);

/* Reads words (which must live as long as the call): the command's name or alias, options and arguments in any
 * order. What call_globals left in *ret, and its `shell`, are kept. 0, or -1 with ret->error set. call_done either
 * way. */
int call_parse(struct call *ret, char *const *words, int n);
void call_done(struct call *c);

/* Reads the global options at the beginning: how many words they are, or -1 with ret->error set. */
int call_globals(struct call *ret, char *const *words, int n);

/* Whether the option was given; its value, or NULL. id as in the row, which exists (asserted). */
bool call_has(const struct call *c, int id);
const char *call_value(const struct call *c, int id);
/* Whether it is about the past: the command has CMD_PAST, or was given --at or --from. */
bool call_looks_back(const struct call *c);
/* Whether the command has an option of this name, and it was given. */
bool call_has_named(const struct call *c, const char *name);
/* Sets it as if it had been given; value must live as long as the call. */
void call_set(struct call *c, int id, const char *value);
/* An argument, or otherwise. */
const char *call_arg(const struct call *c, int i, const char *otherwise);

/* The range of how many arguments the command takes; *ret_max is -1 for any number. */
void cmd_arity(const struct cmd *cmd, int *ret_min, int *ret_max);
/* Whether argument i is a node's path. */
bool cmd_arg_is_path(const struct cmd *cmd, int i);

/* Lists the commands of a group, those of two words that begin with `topic`, "all", or the global "options". False if
 * there are none. shell: those that make sense there. */
bool cmd_help_topic(struct out *o, const char *topic, bool shell);
/* Help: the everyday commands and the groups; one command; and the table for programs. */
void cmd_help_overview(struct out *o, bool shell);
void cmd_help_one(struct out *o, const struct cmd *cmd);
void cmd_table(struct out *o);

#endif
