/* The doctor's checks of how the servers are set up. */
#include "tools/pando/admin/doctor.h"

#include <fnmatch.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "schema/runtime/rt_auto.h"
#include "tools/pando/admin/mismatch.h"

enum { VALUE_BYTES = 256, LIST_BYTES = 4096 };
static constexpr int CERTIFICATE_WARN_DAYS = 30;

#define SEE_SECURITY "; see docs/operate/security.md"

struct value {
	bool set;
	char text[VALUE_BYTES];
};

static bool has_conf(const struct doctor *d, int server)
{
	return d->conf[server].answer.len > 0 && !four_not_serving(&d->conf[server]);
}

/* The line after this one among the keys of conf, or NULL. */
static const char *next_line(const char *line)
{
	line = strchr(line, '\n');
	return line != NULL && line[1] != 0 && strncmp(line + 1, "membership:", 11) != 0 ? line + 1
											 : NULL;
}

static struct value value_of(const struct doctor *d, int server, const char *key)
{
	struct value value = { 0 };
	size_t len = strlen(key);
	for (const char *line = (const char *)d->conf[server].answer.p; line != NULL && !value.set;
		line = next_line(line)) {
		value.set = strncmp(line, key, len) == 0 && line[len] == '=';
		if (value.set)
			(void)snprintf(value.text, sizeof value.text, "%.*s",
				(int)strcspn(line + len + 1, "\n"), line + len + 1);
	}
	return value;
}

static bool is(const struct doctor *d, int server, const char *key, const char *text)
{
	return strcmp(value_of(d, server, key).text, text) == 0;
}

/* With the date of the build. */
static struct value build_of(const struct doctor *d, int server)
{
	struct value build;
	four_field(&d->health.srvr[server], "Zookeeper version", build.text, sizeof build.text);
	build.set = *build.text != 0;
	return build;
}

static void add_to_list(struct rt_buf *list, const struct doctor *d, int server, const char *text)
{
	rt_buf_fmt(list, "%s%s on %s", list->len > 0 ? ", " : "", text,
		d->health.servers[server].server);
}

static void check_feature_version(struct doctor *d)
{
	double used, lowest = 0, highest = 0;
	for (int i = 0; i < d->health.n; i++) {
		double allowed = has_conf(d, i) ? strtod(value_of(d, i, "entryLevel").text, NULL)
						: 0;
		highest = allowed > highest ? allowed : highest;
		if (doctor_metric(d, i, "zk_pando_entry_level", &used) && used > lowest)
			lowest = used;
	}
	if (lowest > 0 && lowest < highest)
		doctor_note(d, VERDICT_WARNING, -1,
			"upgrade all members, and give them the same entryLevel; see docs/operate/upgrading.md",
			"the ensemble uses feature version %.0f, although a member supports %.0f",
			lowest, highest);
}

static void check_zookeeper_version(struct doctor *d, int server)
{
	const struct value build = build_of(d, server);
	const char *version = build.text;
	bool freezes = strncmp(version, "3.9.", 4) == 0 && version[4] >= '0' && version[4] <= '3' &&
		       (version[5] < '0' || version[5] > '9');
	if (freezes)
		doctor_note(d, VERDICT_WARNING, server, "upgrade it to ZooKeeper 3.9.4 or later",
			"on ZooKeeper 3.9.0 to 3.9.3, the syncs of libpando and of this command can freeze a "
			"follower while it writes a snapshot (ZOOKEEPER-4858)");
}

void check_versions(struct doctor *d)
{
	struct value first = { 0 };
	AUTO(rt_buf_done) struct rt_buf list = { .max = LIST_BYTES };
	bool differ = false;
	for (int i = 0; i < d->health.n; i++) {
		struct value version = build_of(d, i);
		if (!version.set)
			continue;
		version.text[strcspn(version.text, ",")] = 0;
		first = first.set ? first : version;
		differ |= strcmp(first.text, version.text) != 0;
		add_to_list(&list, d, i, version.text);
		check_zookeeper_version(d, i);
	}
	if (differ)
		doctor_note(d, VERDICT_WARNING, -1,
			"finish the upgrade; see docs/operate/upgrading.md", "they differ: %.*s",
			(int)list.len, (const char *)list.p);
	else if (first.set)
		doctor_note(d, VERDICT_OK, -1, NULL, "%s", first.text);
	else
		doctor_note(d, VERDICT_UNKNOWN, -1, "follow the remedy for the members first",
			"no server reports its version");
	check_feature_version(d);
}

/* Keys that describe one member's machine or place, or whose default follows its memory. */
static bool may_differ(const char *key)
{
	static const char *const patterns[] = { "*Dir", "*DirSize", "*LogSize", "*File",
		"*.location", "*Port", "*Address", "*Host", "*Hosts", "*.config", "*[kK]ey[tT]ab",
		"*rincipal", "server.*", "serverId", "peerType", "leaderPriority", "ioThreads",
		"memoryBudgetBytes", "initialZxid", "diskReserveBytes", "bootstrapWaitMs",
		"ignoreZooKeeperData", "logLevel", "backup*", "httpKeyring", "etcdAdvertise",
		"maxWatchBytesPerConnection" };
	for (size_t i = 0; i < countof(patterns); i++)
		if (fnmatch(patterns[i], key, 0) == 0)
			return true;
	return false;
}

/* Another build may not know the key at all, so only the same build counts as leaving it unset. */
static void compare_key(struct doctor *d, int holder, const char *key)
{
	struct value own = value_of(d, holder, key), build = build_of(d, holder);
	AUTO(rt_buf_done) struct rt_buf list = { .max = LIST_BYTES };
	bool differ = false;
	for (int i = 0; i < d->health.n; i++) {
		struct value other = has_conf(d, i) ? value_of(d, i, key) : (struct value){ 0 };
		if (!has_conf(d, i) || (!other.set && strcmp(build_of(d, i).text, build.text) != 0))
			continue;
		differ |= strcmp(own.text, other.text) != 0;
		add_to_list(&list, d, i, *other.text != 0 ? other.text : "unset");
	}
	if (differ)
		doctor_note(d, VERDICT_WARNING, -1,
			"use one value everywhere, or behaviour depends on the member that a client reaches",
			"%s is %.*s", key, (int)list.len, (const char *)list.p);
}

static void compare_keys(struct doctor *d, int server)
{
	for (const char *line = (const char *)d->conf[server].answer.p; line != NULL;
		line = next_line(line)) {
		char key[VALUE_BYTES];
		size_t len = strcspn(line, "=\n");
		(void)snprintf(key, sizeof key, "%.*s", (int)len, line);
		if (line[len] == '=' && !may_differ(key))
			compare_key(d, server, key);
	}
}

void check_configuration(struct doctor *d)
{
	size_t before = d->count;
	int compared = 0;
	bool shows_all = true; /* ZooKeeper does not report forceSync */
	for (int i = 0; i < d->health.n; i++) {
		if (!has_conf(d, i)) {
			doctor_note_no_reply(d, i, "conf");
			continue;
		}
		compared++;
		shows_all &= !doctor_is_zookeeper(d, i);
		compare_keys(d, i);
		if (is(d, i, "unsafeNoFsync", "yes"))
			doctor_note(d, VERDICT_FAILED, i, "remove unsafeNoFsync",
				"the log is not synced, so a power failure loses acknowledged writes");
	}
	AUTO(rt_buf_done) struct rt_buf text = { .max = LIST_BYTES };
	if (mismatch_describe(&d->health, &text))
		doctor_note(d, VERDICT_WARNING, -1,
			"restart those members with the lines from `pando members`; see docs/operate/membership.md",
			"%.*s", (int)text.len, (const char *)text.p);
	if (d->count == before && compared > (shows_all ? 0 : 1))
		doctor_note(d, VERDICT_OK, -1, NULL, "%s",
			compared > 1 ? "the servers agree" : "nothing unsafe is set");
}

static bool is_loopback(const char *address)
{
	return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0 ||
	       strncmp(address, "[::1]:", 6) == 0 || strcmp(address, "localhost") == 0 ||
	       strncmp(address, "localhost:", 10) == 0;
}

/* The ports of keyspaces, by their keys. */
static const struct keys_port {
	const char *api, *address, *tls, *client_auth, *remedy;
} keys_ports[] = {
	{ "etcd", "etcdAddress", "etcdTls", "etcdClientAuth", "set etcdTls" },
	{ "Consul", "consulAddress", "consulTls", "consulClientAuth", "set consulTls" },
};
enum { KEYS_PORTS = countof(keys_ports) };

static void check_encryption(struct doctor *d, int i)
{
	double voters;
	bool plain = value_of(d, i, "clientPort").set;
	if (plain)
		doctor_note(d, VERDICT_WARNING, i,
			"use secureClientPort instead of clientPort" SEE_SECURITY,
			"clients may connect without TLS%s",
			is_loopback(value_of(d, i, "clientPortAddress").text)
				? ", from this machine only"
				: "");
	if (doctor_metric(d, i, "zk_quorum_size", &voters) &&
		(!is(d, i, "sslQuorum", "yes") || is(d, i, "portUnification", "yes")))
		doctor_note(d, VERDICT_WARNING, i,
			"set portUnification, then sslQuorum, then remove portUnification, "
			"with a rolling restart after each step" SEE_SECURITY,
			"whoever reaches the peer port can act as a member");
	struct value http = value_of(d, i, "httpAddress");
	bool only_monitors = !plain && is(d, i, "ssl.clientAuth", "need");
	if (http.set && !only_monitors && (!plain || !is_loopback(http.text)))
		doctor_note(d, VERDICT_WARNING, i, "use httpsAddress instead of httpAddress",
			"the data API is served without TLS");
	for (const struct keys_port *p = keys_ports; p < keys_ports + KEYS_PORTS; p++) {
		struct value address = value_of(d, i, p->address);
		if (address.set && !is(d, i, p->tls, "yes") &&
			(!plain || !is_loopback(address.text)))
			doctor_note(d, VERDICT_WARNING, i, p->remedy,
				"%s's API is served without TLS", p->api);
	}
}

static bool asks_for_less(const struct doctor *d, int i, const char *client_auth)
{
	return is(d, i, client_auth, "none") || is(d, i, client_auth, "want");
}

/* Whether every port that serves the tree admits only clients with a certificate. */
static bool needs_certificates(const struct doctor *d, int i)
{
	for (const struct keys_port *p = keys_ports; p < keys_ports + KEYS_PORTS; p++)
		if (value_of(d, i, p->address).set &&
			(!is(d, i, p->tls, "yes") || asks_for_less(d, i, p->client_auth)))
			return false;
	bool lax_https = value_of(d, i, "httpsAddress").set &&
			 asks_for_less(d, i, "httpsClientAuth");
	return !value_of(d, i, "clientPort").set && is(d, i, "ssl.clientAuth", "need") &&
	       !lax_https;
}

/* A port that admits only certificates or SASL logins has let the client in before it can show a password. */
static void check_passwords(struct doctor *d, int i)
{
	static const char *const ports[] = { "clientPort", "secureClientPort", "httpAddress",
		"httpsAddress", "etcdAddress", "consulAddress" };
	double required = 0;
	struct value schemes = value_of(d, i, "enforce.auth.schemes");
	bool verified = is(d, i, "enforce.auth.enabled", "yes") &&
			strstr(schemes.text, "digest") == NULL &&
			strstr(schemes.text, "ip") == NULL;
	if ((doctor_metric(d, i, "zk_pando_accounts_required", &required) && required > 0) ||
		verified || needs_certificates(d, i) ||
		is(d, i, "sessionRequireClientSASLAuth", "yes") ||
		is(d, i, "DigestAuthenticationProvider.enabled", "no"))
		return;
	AUTO(rt_buf_done) struct rt_buf list = { .max = LIST_BYTES };
	for (size_t k = 0; k < countof(ports); k++)
		if (value_of(d, i, ports[k]).set && !is(d, i, ports[k], "0"))
			rt_buf_fmt(&list, "%s%s", list.len > 0 ? ", " : "", ports[k]);
	if (list.len > 0)
		doctor_note(d, VERDICT_WARNING, i,
			"add accounts, then run `pando user mode required`",
			"any password is accepted on %.*s", (int)list.len, (const char *)list.p);
}

static void check_access(struct doctor *d, int i)
{
	double mode;
	if (is(d, i, "skipACL", "yes"))
		doctor_note(d, VERDICT_FAILED, i, "remove skipACL", "ACLs are not checked");
	if (!needs_certificates(d, i) && !is(d, i, "enforce.auth.enabled", "yes") &&
		!is(d, i, "sessionRequireClientSASLAuth", "yes"))
		doctor_note(d, VERDICT_WARNING, i, "set enforce.auth.enabled" SEE_SECURITY,
			"clients need not log in");
	bool roles_known = doctor_metric(d, i, "zk_pando_access_mode", &mode);
	struct value commands = value_of(d, i, "4lw.commands.whitelist");
	if (mode < 2 &&
		(strstr(commands.text, "hash") != NULL || strchr(commands.text, '*') != NULL))
		doctor_note(d, VERDICT_WARNING, i,
			"leave hash and * out of 4lw.commands.whitelist, or enforce roles",
			"anybody can run hash, and guess short values in closed nodes with it");
	if (roles_known && mode < 2)
		doctor_note(d, VERDICT_WARNING, i,
			"grant roles, then run `pando access mode enforce`",
			"roles are %s, so only ACLs protect the tree",
			mode < 1 ? "off" : "in a dry run");
}

/* metric is the middle of its name; `whose` completes "the client port's". */
static void check_expiry(struct doctor *d, int i, const char *port, const char *metric,
	const char *whose, const char *remedy)
{
	char name[64];
	double expiry, due, now = (double)time(NULL);
	(void)snprintf(name, sizeof name, "zk_pando_tls_%s_%s_expiry", port, metric);
	if (!doctor_metric(d, i, name, &expiry))
		return;
	(void)snprintf(name, sizeof name, "zk_pando_tls_%s_%s_due", port, metric);
	if (!doctor_metric(d, i, name, &due))
		due = expiry - CERTIFICATE_WARN_DAYS * 86400.0;
	double days = (expiry - now) / 86400;
	/* A CRL is often replaced at the last moment. */
	double fail_at = strcmp(whose, "CRL") == 0 ? expiry : expiry - (expiry - due) / 10;
	if (now > due)
		doctor_note(d, now > fail_at ? VERDICT_FAILED : VERDICT_WARNING, i, remedy,
			days < 0 ? "the %s port's %s expired %.0f days ago"
				 : "the %s port's %s expires in %.0f days",
			port, whose, days < 0 ? -days : days);
}

static void check_certificate(struct doctor *d, int i, const char *port)
{
	char name[64];
	(void)snprintf(name, sizeof name, "zk_pando_tls_%s_last_reload_failed", port);
	if (four_number(&d->health.mntr[i], name) > 0)
		doctor_note(d, VERDICT_WARNING, i, "correct the file that the server's log names",
			"its TLS files have become unusable, so it would not start again");
	check_expiry(d, i, port, "certificate", "certificate",
		"run `pando setup DIR --renew` and DIR/install, or replace its files" SEE_SECURITY);
	check_expiry(d, i, port, "ca", "trusted CA",
		"the server's log names it; renew it, or remove it if it is unused" SEE_SECURITY);
	check_expiry(
		d, i, port, "crl", "CRL", "issue a new one, and replace its file" SEE_SECURITY);
}

void check_security(struct doctor *d)
{
	size_t before = d->count;
	int examined = 0;
	for (int i = 0; i < d->health.n; i++) {
		if (!has_conf(d, i)) {
			doctor_note_no_reply(d, i, "conf");
			continue;
		}
		examined++;
		if (strstr(build_of(d, i).text, "-pando-") == NULL) {
			doctor_note(d, VERDICT_UNKNOWN, i, "check its configuration file",
				"the server does not report its security settings");
			continue;
		}
		check_encryption(d, i);
		check_access(d, i);
		check_passwords(d, i);
		check_certificate(d, i, "client");
		check_certificate(d, i, "peer");
	}
	if (d->count == before && examined > 0)
		doctor_note(d, VERDICT_OK, -1, NULL, "TLS, logins and roles are enforced");
}
