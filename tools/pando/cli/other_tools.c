#include "tools/pando/cli/other_tools.h"

#include <stdbool.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

/* `names` is a list with commas. A name has one word or two. */
static const struct {
	const char *names, *advice;
} hints[] = {
	/* Nodes and keys */
	{ "cat,less,more,head,json_cat,kv get", "use `get PATH`" },
	{ "json_get,json_valid,json_count_values", "pipe `get PATH` into jq" },
	{ "vi,vim,nano,json_set,json_set_many,json_append,json_remove", "use `edit PATH`" },
	{ "mkdir,touch", "use `create -p PATH`" },
	{ "kv put,write,zero,fill", "use `put PATH DATA`" },
	{ "del,remove,rmdir,unlink,kv delete", "use `delete PATH`, with -r for a subtree" },
	{ "copy", "use `cp`" },
	{ "move,rename", "use `mv`" },
	{ "list,dir,ll,summary", "use `ls -l PATH`" },
	{ "child_count,wc", "use `count PATH`" },
	{ "exists", "use `check PATH` or `stat PATH`" },
	{ "grep,igrep,ifind,child_matches,search",
		"use `find PATH --value REGEX`, or --name PATTERN for names" },
	{ "child_watch,tail,event", "use `watch PATH`" },
	{ "txn", "use `multi`" },
	{ "export,kv export", "use `dump PATH`, which `load` reads" },
	{ "kv import",
		"use `load` for a dump; consul itself imports its exports, through Consul's port" },
	{ "kv", "use `get`, `put`, `ls` or `delete` with the path /consul/KEY" },
	{ "mirror,make-mirror", "use `import --follow` between ensembles, or `cp -r` within one" },
	{ "lease",
		"use `locks` or `holders PATH` to see leases; etcdctl itself manages them, through etcd's port" },
	{ "compact,compaction",
		"etcdctl itself does that, through etcd's port; `keyspace list` shows the revisions" },
	{ "catalog,services", "use `service list` or `service register`" },
	/* Access */
	{ "get_acls", "use `acl get`" },
	{ "set_acls,chmod,chown", "use `acl set`" },
	{ "add_auth,login", "use --auth-file, or `addauth` in the shell" },
	{ "logout,disconnect", "use `close` in the shell" },
	{ "reconnect", "use `connect` in the shell" },
	{ "auth", "use `access close` to require logins, or `access mode` and `user mode`" },
	{ "role,acl role,acl policy",
		"use `access list`, `access grant`, `access revoke` or `access delete`" },
	{ "user get", "use `user list`" },
	{ "user grant-role,user revoke-role", "use `access bind` or `access unbind`" },
	{ "acl token", "use `token new` or `token revoke`" },
	{ "tls", "use `cert init` and `cert issue`" },
	{ "keygen,keyring", "use `key new` or `key list` for the keys that encrypt secrets" },
	/* Servers */
	{ "move-leader", "use `members --leader ID`" },
	{ "member,operator,join,leave,force-leave",
		"use `members`, with --add, --remove or --leader for a change" },
	{ "reconfig", "use `members --add`, `--remove` or `--all` (for -members and -file)" },
	{ "endpoint,info,health,chkzk,mntr,srvr,ruok", "use `status`" },
	{ "alarm,debug", "use `doctor`" },
	{ "monitor", "use `top`" },
	{ "cons,session_info,session_endpoint", "use `sessions`" },
	{ "ephemeral_endpoint", "use `ephemerals`" },
	{ "snapshot restore", "run pandod --restore; see pandod-offline(8)" },
	{ "snapshot", "use `backup FILE`, or `backup --check FILE`" },
	{ "defrag", "not needed, since the servers reuse and release disk space by themselves" },
	{ "agent,validate", "run pandod, with --check to test its configuration; see pandod(8)" },
	{ "man", "use `help`" },
};

static const struct {
	const char *commands, *options, *advice;
} option_hints[] = {
	{ "get", "--prefix,--recurse,-r,-R", "use `ls --data PATH`, or `dump PATH` for a subtree" },
	{ "get", "--keys-only", "use `ls -R PATH`" },
	{ "get", "--rev", "use `get --at POINT`" },
	{ "watch", "--rev", "use `watch --from POINT`" },
	{ "delete,watch", "--prefix,--recurse", "use -r for a subtree" },
};

static bool is_listed(const char *name, const char *list)
{
	for (const char *at = list; at != NULL; at = strchr(at, ',')) {
		at += *at == ',';
		if (strcspn(at, ",") == strlen(name) && strncmp(at, name, strlen(name)) == 0)
			return true;
	}
	return false;
}

static const char *find(const char *name)
{
	for (size_t i = 0; i < countof(hints); i++)
		if (is_listed(name, hints[i].names))
			return hints[i].advice;
	return NULL;
}

const char *other_tools_command(char *const *words, int n)
{
	if (strcmp(words[0], "config") == 0 && (n == 1 || words[1][0] == '-'))
		return "to list the ensemble's members, as zkCli's config does, use `members`";
	char pair[64];
	(void)snprintf(pair, sizeof pair, "%s %s", words[0], n > 1 ? words[1] : "");
	return find(pair) ?: find(words[0]);
}

const char *other_tools_option(const char *command, const char *option)
{
	for (size_t i = 0; i < countof(option_hints); i++)
		if (is_listed(command, option_hints[i].commands) &&
			is_listed(option, option_hints[i].options))
			return option_hints[i].advice;
	return NULL;
}
