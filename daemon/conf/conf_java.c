/* Settings in the form of Java's options, which is how ZooKeeper gets many of its own. With --env, the options in the
 * variables that its image reads are applied. Any other option that would have restricted access stops the start. */
#include "daemon/conf/conf_int.h"

#include <stdcountof.h>
#include <stdlib.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

#define BLANKS " \t\n\r"

/* Each variable overrides those before it. */
static const struct java_variable {
	const char *name;
	enum { BY_JAVA, BY_SCRIPT, BY_OTHERS } reader; /* only Java knows quotes */
} variables[] = {
	{ "JAVA_TOOL_OPTIONS", BY_JAVA },
	{ "JDK_JAVA_OPTIONS", BY_JAVA },
	{ "SERVER_JVMFLAGS", BY_SCRIPT },
	{ "JVMFLAGS", BY_SCRIPT },
	{ "_JAVA_OPTIONS", BY_JAVA },
	{ "JAVA_OPTS", BY_OTHERS },  /* Debian's service */
	{ "KAFKA_OPTS", BY_OTHERS }, /* Kafka's scripts */
	{ "EXTRA_ARGS", BY_OTHERS },
};

/* Beside zoo.cfg, ZooKeeper's scripts run the first two, and Debian's service reads the third. */
static const char *const scripts[] = { "zookeeper-env.sh", "java.env", "environment" };

/* Java's own options that can hide settings or restrict clients, by their beginnings. */
static const char *const refused_options[] = { "-XX:Flags=", "-XX:VMOptionsFile=",
	"-Djava.security.properties=", "-Djdk.tls.server.", "-Dcom.sun.net.ssl.checkRevocation=" };

/* Keys that restrict access, unless they have the value in `open`. Others either cannot be overlooked, or do nothing
 * without a port that only the configuration file can open. */
static const struct {
	const char *name;
	const char *open;
} closing_keys[] = {
	{ "sessionRequireClientSASLAuth", "false" },
	{ "enforce.auth.enabled", "false" },
	{ "DigestAuthenticationProvider.enabled", "true" },
	{ "authProvider.*", NULL },
	{ "ensembleAuthName", NULL },
	{ "4lw.commands.whitelist", "*" },
	{ "audit.enable", "false" },
	{ "admin.enableServer", "true" },
	{ "admin.serverAddress", NULL },
	{ "admin.forceHttps", "false" },
	{ "admin.needClientAuth", "false" },
	{ "ssl.enabledProtocols", NULL },
	{ "ssl.ciphersuites", NULL },
	{ "ssl.crl", "false" },
};

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* KEY=VALUE within the option, or NULL. Java's other properties, such as those for logging, were never the
 * server's settings. */
static const char *setting_of(const char *option)
{
	if (!starts_with(option, "-D") || strchr(option, '=') == NULL)
		return NULL;
	const char *name = option + strlen("-D");
	if (starts_with(name, "zookeeper.log.") || starts_with(name, "zookeeper.root.logger") ||
		starts_with(name, "zookeeper.jmx."))
		return NULL;
	if (starts_with(name, "jute.") || starts_with(name, "readonlymode.") ||
		starts_with(name, "znode.") || starts_with(name, "java.security.auth.") ||
		starts_with(name, "java.security.krb5.conf="))
		return name;
	return starts_with(name, "zookeeper.") ? name + strlen("zookeeper.") : NULL;
}

/* ---- Options that are taken ---- */

/* Moves the next word, with a NUL, from *list to `word`. False if a quote is not closed. */
static bool take_word(const char **list, bool knows_quotes, struct rt_buf *word)
{
	char quote = '\0';
	const char *p = *list;
	rt_buf_clear(word);
	for (; *p != '\0' && (quote != '\0' || strchr(BLANKS, *p) == NULL); p++) {
		if (*p == quote)
			quote = '\0';
		else if (quote == '\0' && knows_quotes && (*p == '"' || *p == '\''))
			quote = *p;
		else
			rt_buf_char(word, *p);
	}
	rt_buf_char(word, '\0');
	*list = p;
	return quote == '\0';
}

static bool is_refused(const char *option)
{
	for (size_t i = 0; i < countof(refused_options); i++)
		if (starts_with(option, refused_options[i]))
			return true;
	return false;
}

/* Messages show no value, since it may be secret. */
static void take_option(struct run_conf *conf, const struct java_variable *from, const char *option,
	struct run_conf_report *report)
{
	const char *setting = setting_of(option);
	size_t len = strcspn(setting != NULL ? setting : option, "=");
	int shown = (int)(len < 200 ? len : 200);
	if (setting != NULL)
		run_conf_env_assign(
			conf, from->name, rt_slice_of(setting, len), setting + len + 1, report);
	else if (*option != '-')
		run_conf_fail(report,
			"%s: a word does not start with a dash; separate options by blanks, without "
			"quotes or @files",
			from->name);
	else if (strstr(option + 1, "-Dzookeeper.") != NULL)
		run_conf_fail(report,
			"%s: a -Dzookeeper option is part of the word before it; put a plain blank between "
			"them",
			from->name);
	else if (is_refused(option))
		run_conf_fail(report,
			"%s: %.*s may restrict who gets in, and pandod cannot follow it; set the keys of "
			"pando.conf(5) that it stands for, and remove it",
			from->name, shown, option);
	else
		run_conf_warn(report->notices, "%s: %.*s has no effect, as there is no JVM",
			from->name, shown, option);
}

void run_conf_java_take(struct run_conf *conf, struct run_conf_report *report)
{
	AUTO(rt_buf_done) struct rt_buf word = { .max = SIZE_MAX };
	for (size_t i = 0; i < countof(variables); i++) {
		const struct java_variable *v = &variables[i];
		const char *list = v->reader != BY_OTHERS ? getenv(v->name) : NULL;
		while (list != NULL && *(list += strspn(list, BLANKS)) != '\0') {
			if (take_word(&list, v->reader == BY_JAVA, &word))
				take_option(conf, v, (const char *)word.p, report);
			else
				run_conf_fail(report, "%s: a quote is not closed", v->name);
		}
	}
}

/* ---- Options that would be overlooked ---- */

static bool closes(const struct run_conf_key *row, const char *value)
{
	for (size_t i = 0; i < countof(closing_keys); i++)
		if (strcmp(row->name, closing_keys[i].name) == 0)
			return !run_conf_is_word(closing_keys[i].open, value, NULL);
	return false;
}

static void check_setting(const struct run_conf *conf, const char *where, const char *setting,
	struct run_conf_report *report)
{
	size_t len = strcspn(setting, "=");
	struct run_conf_match key = run_conf_lookup(setting, len);
	if (key.row == NULL || conf->set_at[key.at] != NULL)
		return;
	if (closes(key.row, setting + len + 1))
		run_conf_fail(report,
			"%.*s sets %.*s for ZooKeeper, but pandod does not read it there; put the key in "
			"the configuration file, with the value that you want",
			CUT(where), (int)(len < 200 ? len : 200), setting);
	else if (strcmp(key.row->name, "java.security.auth.login.config") == 0)
		run_conf_warn(report->notices,
			"%.*s names a JAAS file, but pandod does not read it there; pass its -D options to "
			"pandod, or put them in the configuration file",
			CUT(where));
}

/* The text may be a shell's, so any -D counts, wherever it is. */
static void check_text(const struct run_conf *conf, const char *where, const char *text,
	struct run_conf_report *report)
{
	while (report->errors < RUN_CONF_ERRORS_MAX && (text = strstr(text, "-D")) != NULL) {
		size_t len = strcspn(text, BLANKS "\"';");
		char *option = run_conf_copy(text, len);
		const char *setting = setting_of(option);
		if (setting != NULL)
			check_setting(conf, where, setting, report);
		rt_free(option);
		text += len;
	}
}

static void check_script(
	const struct run_conf *conf, const char *name, struct run_conf_report *report)
{
	const char *slash = strrchr(conf->file, '/');
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	AUTO(rt_freep)
	char *where = rt_format(
		"%.*s%s", slash != NULL ? (int)(slash + 1 - conf->file) : 0, conf->file, name);
	struct rt_err why;
	int result = run_conf_read_file(where, "file", &text, &why);
	/* Anything might be called "environment". */
	if (result != 0 && result != PANDO_ENOENT && strchr(name, '.') != NULL)
		run_conf_fail(report,
			"%s; it may hold settings that closed ZooKeeper, so let pandod read it, or move it away",
			why.text);
	for (char *rest = rt_buf_text(&text), *line; (line = strsep(&rest, "\r\n")) != NULL;)
		if (line[strspn(line, BLANKS)] != '#' && strstr(line, "CLIENT_JVMFLAGS=") == NULL)
			check_text(conf, where, line, report);
}

void run_conf_java_check(const struct run_conf *conf, bool env, struct run_conf_report *report)
{
	for (size_t i = 0; i < countof(variables); i++) {
		const char *text = getenv(variables[i].name);
		if (text != NULL && (!env || variables[i].reader == BY_OTHERS))
			check_text(conf, variables[i].name, text, report);
	}
	/* A container's own command may bypass the image's entry point, which runs these scripts. */
	bool ran = env && getenv("PANDO_ENTRY_POINT") != NULL;
	for (size_t i = 0; !ran && conf->file != NULL && i < countof(scripts); i++)
		check_script(conf, scripts[i], report);
}
