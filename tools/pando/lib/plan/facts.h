/* What a script has seen, and what it has been asked to do: the input of the planner.
 *
 * As text, each line is a key, and a value unless the field is a bool. The key is the field's name, with dashes for
 * underscores; an enum's value is its last word in lower case. The line "host NAME" says whom the host facts after it
 * are about, and may be repeated. A later line overrides an earlier one. What is left out is unknown, or false. */
#ifndef PANDO_PLAN_FACTS_H
#define PANDO_PLAN_FACTS_H

#include "schema/runtime/rt_buf.h"

/* Each member may be moving from one host to another, and a record may name as many that have left. */
enum { PLAN_IDS = 256, PLAN_MEMBERS_MAX = 64, PLAN_HOSTS_MAX = 3 * PLAN_MEMBERS_MAX };

/* A set of server ids. As text, decimal numbers with anything else between them. */
struct id_set {
	uint64_t bits[PLAN_IDS / 64];
};

/* Whether the id, which must be below PLAN_IDS, is in the set. */
bool id_set_has(const struct id_set *set, int id);
/* Adds or removes it. */
void id_set_put(struct id_set *set, int id, bool is_in);
/* How many ids are in both. */
int id_set_common(const struct id_set *a, const struct id_set *b);

/* "server.ID=VALUE". Without a line, `value` is NULL. */
struct plan_line {
	const char *value;
	struct rt_slice host; /* without brackets */
	int id, peer_port;
	bool votes;
};

/* Those from HOST_REJECTS on mean that a server has answered. */
enum host_state {
	HOST_UNKNOWN, /* it may be serving */
	HOST_STOPPED,
	HOST_REJECTS, /* the administrator's certificate or question, so it may be serving too */
	HOST_EMPTY,   /* it runs, but belongs to no ensemble yet */
	HOST_WAITING, /* it runs, but does not serve */
	HOST_SERVING,
};

/* How this run's step `install` has ended. */
enum host_install { INSTALL_PENDING, INSTALL_DONE, INSTALL_POSTPONED, INSTALL_UNREACHABLE };

/* A host or a pod. */
struct plan_host {
	const char *name;
	struct plan_line wanted;  /* its line in the settings */
	struct plan_line applied; /* the line that was last known to be in effect */

	bool unreachable;    /* no step can run there, but its server may still answer */
	bool bare;           /* pandod is not installed */
	const char *machine; /* the same for two names of one machine */

	/* What its server says. Without mntr, that is only the first four. */
	enum host_state state;
	const char *reason; /* why it does not serve */
	bool expendable;    /* it is an observer or standalone */
	uint64_t zxid;
	const char *tree;                    /* the ensemble's id */
	struct id_set id;                    /* its own, alone */
	struct id_set voters;                /* who votes now */
	struct id_set synced;                /* whom it knows to be serving */
	struct id_set link_down, connecting; /* the members to which its link is in that state */
	bool leads;

	/* The data that the step `stop` has found, with `tree`. A term of 0 means that none are usable. */
	uint64_t term, index;
	const char *aside; /* where they will be quarantined */

	bool target; /* it has the backup, or is the one to restart */
	bool lost;   /* --lost */
	/* From the record of the last restore. */
	bool first, was_lost;
	/* What this run has done. */
	enum host_install install;
	bool retired;
};

enum plan_goal {
	GOAL_NONE,
	GOAL_RESTORE,   /* replace the tree with a backup's */
	GOAL_SURVIVORS, /* force a new ensemble from the newest data */
	GOAL_REJOIN,    /* take back the hosts that a restore has left out */
	GOAL_BOOTSTRAP,
	GOAL_RESTART, /* install the target, which may take a restart */
	GOAL_INSTALL, /* install all hosts, and make the wanted lines the members */
	GOAL_CONTACT, /* only name a member to send requests to, if there is one */
	GOAL_LINES,   /* only say the member list, as settings should have it */
};

/* The phase of a restore that has begun. Each can be repeated. */
enum restore_phase {
	PHASE_NONE,
	PHASE_STOP,    /* members are stopped, and stay so when they boot; no data have moved */
	PHASE_REPLACE, /* the old data are quarantined, and one member gets the new tree */
	PHASE_START,   /* the new tree may have taken writes */
	PHASE_SERVE,   /* the same, but all members have been started; pods skip this */
	PHASE_DONE,    /* it has served */
};

/* Whether the administrator may send a reconfig. */
enum plan_right { RIGHT_UNKNOWN, RIGHT_GRANTED, RIGHT_DENIED };

struct plan_facts {
	enum plan_goal goal;
	bool pods;         /* the members are pods, so lost ones get new volumes */
	const char *place; /* for messages: the setup directory, or the release and its cluster */
	bool dry_run, yes, again, force, restart, packages; /* the command line */
	bool begun;                                         /* this run has passed a step `look` */

	const char *source; /* tells one backup from another */
	uint64_t after_zxid;
	enum restore_phase phase;
	const char *recorded_source;
	uint64_t recorded_zxid;

	bool reconfig;       /* the settings enable it */
	bool has_list;       /* the member list has been read; a standalone server's is empty */
	const char *version; /* of that list */
	enum plan_right right;
	const char *error;   /* why the list could not be read, or a reconfig has failed */
	const char *refused; /* the version at which a reconfig of this run has failed */
	struct id_set sent;  /* the ids whose reconfig has succeeded in this run; lines add up */

	int listed_count, host_count;
	struct plan_line listed[PLAN_MEMBERS_MAX]; /* each line adds one */
	struct plan_host hosts[PLAN_HOSTS_MAX]; /* last, so that the unused ones need no clearing */
};

/* Parses "server.ID=VALUE", into which *ret then points. False if it is no such line. */
bool plan_line_parse(const char *text, struct plan_line *ret);

/* Whether two host names are the same, in any case. */
bool plan_same_name(struct rt_slice a, struct rt_slice b);

/* Fills *facts from the text, which it splits in place and goes on pointing into. Returns NULL, or the first line
 * that it does not understand. */
const char *plan_facts_parse(char *text, struct plan_facts *facts);

#endif
