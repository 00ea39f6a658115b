/* The commands below /commands: ZooKeeper's read-only ones in its JSON shapes, and two of pando's.
 *
 * A command runs in three steps, so that no JSON is built under the tree's lock: `part` on every
 * shard, `capture` under the lock, and command_run on what they have copied. */
#ifndef PANDO_ADMIN_COMMANDS_H
#define PANDO_ADMIN_COMMANDS_H

#include "daemon/admin/admin.h"
#include "daemon/admin/admin_layout.h"

/* The page of `sessions` that was asked for. */
struct command_page {
	int64_t from; /* the lowest session id */
	uint32_t limit;
};

#define COMMAND_PAGE_DEFAULT 1000u
#define COMMAND_PAGE_MAX 10000u

struct command_input {
	const struct admin_report *report; /* without `state`; with no shards, lists are left out */
	struct rt_slice captured;
	struct command_page page;
	struct layout *layout; /* gets the long lists, for which the reply has placeholders */
	bool only_own;         /* `captured` has only the caller's own sessions */
};

struct command {
	const char *name;
	const char *aliases; /* separated by blanks */
	/* The four-letter command whose whitelisting and access rules also hold for this one; or NULL. */
	const char *word;
	bool always; /* is also answered by a server that does not serve, or has not started */
	void (*part)(struct srv *shard, struct rt_buf *lines); /* or NULL */
	/* May be NULL. */
	void (*capture)(const struct admin_report *r, struct command_page page, struct rt_buf *out);
	void (*fill)(const struct command_input *in, json_t *reply);
};

/* The command of that name or alias (static), or NULL. */
const struct command *commands_find(const char *name);

/* Whether a caller without the monitor right is still shown its own sessions. */
bool commands_list_own(const struct command *command);

/* Appends the list of commands as HTML, as ZooKeeper has it at /commands. */
void commands_print_index(struct rt_buf *out);

/* The command's reply, or ZooKeeper's error if the server does not serve. A new reference. */
json_t *command_run(const struct command *command, const struct command_input *in);

/* A reply that is only an error. A new reference. */
json_t *command_error(const char *name, const char *error);

/* ZooKeeper's reply to a name that is no command. A new reference. */
json_t *command_unknown(const char *name);

#endif
