/* pandod --env: settings from the variables of the official ZooKeeper image, and from PANDO_CFG_*. */
#include "daemon/conf/conf_int.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <unistd.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define PREFIX "PANDO_CFG_"
#define BLANKS " \t\n\r"
#define DEFAULT_PLACE "--env"

enum zoo_use {
	ZOO_KEY,     /* sets `text`, unless there is a configuration file */
	ZOO_ID,      /* sets `text` in any case */
	ZOO_ENTRIES, /* holds KEY=VALUE words, unless there is a configuration file */
	ZOO_UNUSED,  /* has no effect, for the reason in `text` */
	ZOO_ENTRY_POINT,
};

/* In the order in which that image writes its zoo.cfg, so that the same one wins. */
static const struct zoo_variable {
	const char *name;
	enum zoo_use use;
	const char *text;
} zoo_variables[] = {
	{ "ZOO_MY_ID", ZOO_ID, "serverId" },
	{ "ZOO_PORT", ZOO_KEY, "clientPort" },
	{ "ZOO_DATA_DIR", ZOO_KEY, "dataDir" },
	{ "ZOO_DATA_LOG_DIR", ZOO_KEY, "dataLogDir" },
	{ "ZOO_TICK_TIME", ZOO_KEY, "tickTime" },
	{ "ZOO_INIT_LIMIT", ZOO_KEY, "initLimit" },
	{ "ZOO_SYNC_LIMIT", ZOO_KEY, "syncLimit" },
	{ "ZOO_AUTOPURGE_SNAPRETAINCOUNT", ZOO_KEY, "autopurge.snapRetainCount" },
	{ "ZOO_AUTOPURGE_PURGEINTERVAL", ZOO_KEY, "autopurge.purgeInterval" },
	{ "ZOO_MAX_CLIENT_CNXNS", ZOO_KEY, "maxClientCnxns" },
	{ "ZOO_STANDALONE_ENABLED", ZOO_KEY, "standaloneEnabled" },
	{ "ZOO_ADMINSERVER_ENABLED", ZOO_KEY, "admin.enableServer" },
	{ "ZOO_SERVERS", ZOO_ENTRIES, NULL },
	{ "ZOO_4LW_COMMANDS_WHITELIST", ZOO_KEY, "4lw.commands.whitelist" },
	{ "ZOO_CFG_EXTRA", ZOO_ENTRIES, NULL },
	{ "ZOO_CONF_DIR", ZOO_ENTRY_POINT, NULL },
	{ "ZOO_LOG_DIR", ZOO_UNUSED, "pandod logs to standard error" },
	{ "ZOO_LOG4J_PROP", ZOO_UNUSED, "use " PREFIX "LOG_LEVEL and " PREFIX "LOG_FORMAT" },
	{ "ZOO_USER", ZOO_UNUSED, "the container's runtime chooses the user" },
};

struct reading {
	struct run_conf *conf;
	struct run_conf_report *report;
};

static const char *skip_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* An empty variable counts as unset, since templates leave a variable empty if they have no value for it. */
static const char *value_of(const char *name)
{
	const char *value = getenv(name);
	return value != NULL && value[strspn(value, BLANKS)] != '\0' ? value : NULL;
}

static bool fits(const struct reading *r, const char *name, size_t len)
{
	if (len > RUN_CONF_LINE_BYTES_MAX)
		run_conf_fail(r->report, "%.*s: a value is longer than %d bytes", CUT(name),
			RUN_CONF_LINE_BYTES_MAX);
	return len <= RUN_CONF_LINE_BYTES_MAX;
}

/* Values are trimmed, as in a file. */
static void assign(
	const struct reading *r, const char *where, struct rt_slice key, const char *value)
{
	value += strspn(value, BLANKS);
	size_t len = strlen(value);
	while (len > 0 && strchr(BLANKS, value[len - 1]) != NULL)
		len--;
	if (fits(r, where, len))
		run_conf_passed(r->report, run_conf_assign(r->conf, key, rt_slice_of(value, len),
						   where, r->report->notices, &r->report->why));
}

void run_conf_env_assign(struct run_conf *conf, const char *where, struct rt_slice key,
	const char *value, struct run_conf_report *report)
{
	assign(&(struct reading){ conf, report }, where, key, value);
}

static void set_default(const struct reading *r, const char *key, const char *value)
{
	assign(r, DEFAULT_PLACE, rt_slice_str(key), value);
}

/* Takes the next word off a list, as the image's shell splits it; for rt_free. NULL at the end. */
static char *next_word(const char **list)
{
	const char *word = *list + strspn(*list, BLANKS);
	size_t len = strcspn(word, BLANKS);
	*list = word + len;
	return len > 0 ? run_conf_copy(word, len) : NULL;
}

/* --- the official image ----------------------------------------------------------------------- */

/* Each word is a line of zoo.cfg, and messages count them as lines. They quote none: it may be secret. */
static void take_entries(const struct reading *r, const char *name, const char *list)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	unsigned number = 1;
	for (char *word; (word = next_word(&list)) != NULL; rt_free(word), number++) {
		if (word[strcspn(word, "=:")] == '=' && strchr("\"'#!", *word) == NULL)
			rt_buf_str(&text, word);
		else
			run_conf_fail(r->report,
				"%s:%u: expected KEY=VALUE words without quotes, separated by blanks, "
				"such as server.1=zoo1:2888:3888;2181",
				name, number);
		rt_buf_char(&text, '\n');
	}
	run_conf_take_text(r->conf, name, rt_slice_of(text.p, text.len), r->report);
}

/* Kubernetes describes a service called zoo or zoo-1 in such variables. */
static bool is_service_link(const char *name, const char *value)
{
	return skip_prefix(value, "tcp://") || strstr(name, "_SERVICE_HOST") ||
	       strstr(name, "_SERVICE_PORT") || (strstr(name, "_PORT_") && strstr(name, "_TCP_"));
}

static void take_zoo_variable(const struct reading *r, const struct zoo_variable *v)
{
	const char *value = value_of(v->name);
	if (value == NULL || v->use == ZOO_ENTRY_POINT || is_service_link(v->name, value))
		return;
	if (v->use == ZOO_UNUSED)
		run_conf_warn(r->report->notices, "%s has no effect: %s", v->name, v->text);
	else if (v->use != ZOO_ID && r->conf->file != NULL)
		run_conf_warn(r->report->notices,
			"%s has no effect beside %.*s, as in the ZooKeeper image; put the setting in that file",
			v->name, CUT(r->conf->file));
	else if (v->use == ZOO_ENTRIES)
		take_entries(r, v->name, value);
	else
		assign(r, v->name, rt_slice_str(v->text), value);
}

/* Other images have variables such as ZOO_ENABLE_AUTH, which must not be skipped. */
static void check_zoo_name(const struct reading *r, const char *name)
{
	for (size_t i = 0; i < countof(zoo_variables); i++)
		if (strcmp(name, zoo_variables[i].name) == 0)
			return;
	run_conf_fail(r->report,
		"%.*s: unknown variable; correct or remove it, or set the key that it stands for with " PREFIX
		"KEY; see pando-environment(5)",
		CUT(name));
}

/* --- PANDO_CFG_* ------------------------------------------------------------------------------ */

/* Whether both have the same letters and digits, in any case. */
static bool spells(struct rt_slice name, struct rt_slice key)
{
	for (size_t i = 0, k = 0;; i++, k++) {
		while (i < name.len && name.p[i] == '_')
			i++;
		while (k < key.len && (key.p[k] == '.' || key.p[k] == '_'))
			k++;
		if (i == name.len || k == key.len)
			return i == name.len && k == key.len;
		if ((name.p[i] | 0x20) != (key.p[k] | 0x20))
			return false;
	}
}

/* The row of the table of keys with this name or alias. Patterns such as server.N have no variable. */
static const struct run_conf_key *row_spelled(struct rt_slice name)
{
	size_t count;
	const struct run_conf_key *rows = run_conf_keys(&count);
	for (const struct run_conf_key *row = rows; row < rows + count; row++) {
		if (strchr("*N", row->name[strlen(row->name) - 1]) != NULL)
			continue;
		if (spells(name, rt_slice_str(row->name)))
			return row;
		for (const char *alias = row->aliases; alias != NULL && *alias != '\0';) {
			size_t len = strcspn(alias, " ");
			if (spells(name, rt_slice_of(alias, len)))
				return row;
			alias += len + (alias[len] != '\0');
		}
	}
	return NULL;
}

static const struct run_conf_key *secret_spelled(struct rt_slice name)
{
	size_t len = strlen("_FILE");
	if (name.len <= len || memcmp(name.p + name.len - len, "_FILE", len) != 0)
		return NULL;
	const struct run_conf_key *row = row_spelled(rt_slice_of(name.p, name.len - len));
	return row != NULL && row->secret ? row : NULL;
}

static void fail_unknown(const struct reading *r, const char *name, struct rt_slice stem)
{
	struct rt_slice near = run_conf_nearest((const char *)stem.p, stem.len);
	if (near.p != NULL)
		run_conf_fail(r->report, "%.*s: no key has this name; did you mean the key %.*s?",
			CUT(name), (int)near.len, (const char *)near.p);
	else
		run_conf_fail(
			r->report, "%.*s: no key has this name; see pando.conf(5)", CUT(name));
}

static void take_own_variable(const struct reading *r, const char *name, const char *value)
{
	struct rt_slice stem = rt_slice_str(name + strlen(PREFIX));
	const struct run_conf_key *direct = row_spelled(stem);
	const struct run_conf_key *row = direct != NULL ? direct : secret_spelled(stem);
	if (row == NULL) {
		fail_unknown(r, name, stem);
		return;
	}
	const char *earlier = run_conf_given_at(r->conf, row->name);
	if (earlier != NULL && skip_prefix(earlier, PREFIX)) {
		run_conf_fail(r->report, "%.*s and %.*s both set %s; remove one of them",
			CUT(earlier), CUT(name), row->name);
		return;
	}
	if (direct != NULL && row->secret)
		run_conf_warn(r->report->notices,
			"%.*s: whoever can inspect the container sees this secret; name a file in %.*s_FILE instead",
			CUT(name), CUT(name));
	AUTO(rt_buf_done) struct rt_buf key = { .max = SIZE_MAX };
	rt_buf_fmt(&key, "%s%s", row->name, direct != NULL ? "" : "Path");
	assign(r, name, rt_slice_of(key.p, key.len), value);
}

/* The pando command has variables of its own, so only one that spells a key is taken for a mistake. */
static void check_own_name(const struct reading *r, const char *name, const char *stem)
{
	const struct run_conf_key *row = row_spelled(rt_slice_str(stem));
	if ((row != NULL && row->class != RUN_CONF_ACCEPTED) ||
		secret_spelled(rt_slice_str(stem)) != NULL)
		run_conf_fail(r->report, "%.*s: unknown variable; did you mean " PREFIX "%.*s?",
			CUT(name), CUT(stem));
}

/* Confluent's image makes keys of such variables. Others, such as ZOOKEEPER_HOME, are no settings. */
static void check_confluent_name(const struct reading *r, const char *name, const char *stem)
{
	const struct run_conf_key *row = row_spelled(rt_slice_str(stem));
	bool guards = row != NULL && (run_conf_guard_near(row->name, strlen(row->name)) == row ||
					     skip_prefix(row->name, "ssl."));
	if (guards || strcmp(stem, "SERVERS") == 0 || skip_prefix(stem, "AUTH_PROVIDER_"))
		run_conf_fail(r->report,
			"%.*s: pandod does not read this variable; set the key that it stands for with " PREFIX
			"KEY or ZOO_SERVERS, and remove it; see pando-environment(5)",
			CUT(name));
}

/* --- the three steps -------------------------------------------------------------------------- */

void run_conf_env_begin(struct run_conf *conf, bool has_file, struct run_conf_report *report)
{
	const struct reading r = { conf, report };
	set_default(&r, "dataDir", "/data");
	if (!has_file)
		set_default(&r, "dataLogDir", "/datalog");
	set_default(&r, "admin.serverPort", "8080");
	run_conf_java_take(conf, report);
}

void run_conf_env_take(struct run_conf *conf, struct run_conf_report *report)
{
	const struct reading r = { conf, report };
	for (size_t i = 0; i < countof(zoo_variables); i++)
		take_zoo_variable(&r, &zoo_variables[i]);
	for (char **entry = environ; *entry != NULL; entry++) {
		size_t len = strcspn(*entry, "=");
		char *name = run_conf_copy(*entry, len);
		const char *value = *entry + len + ((*entry)[len] != '\0');
		if (is_service_link(name, value) && !skip_prefix(name, PREFIX))
			; /* not a setting */
		else if (skip_prefix(name, "ZOO_"))
			check_zoo_name(&r, name);
		else if (skip_prefix(name, "ZOOKEEPER_"))
			check_confluent_name(&r, name, name + strlen("ZOOKEEPER_"));
		else if (skip_prefix(name, PREFIX))
			take_own_variable(&r, name, value);
		else if (skip_prefix(name, "PANDO_"))
			check_own_name(&r, name, name + strlen("PANDO_"));
		rt_free(name);
	}
}

void run_conf_env_end(struct run_conf *conf, struct run_conf_report *report)
{
	const struct reading r = { conf, report };
	if (conf->dynamic_file != NULL)
		return;
	bool has_port = run_conf_given_at(conf, "clientPort") != NULL || conf->secure_port != 0;
	for (size_t i = 0; i < conf->member_count; i++)
		has_port = has_port || strchr(conf->members[i].text, ';') != NULL;
	if (!has_port)
		set_default(&r, "clientPort", "2181");
}
