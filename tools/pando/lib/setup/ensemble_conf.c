#include "tools/pando/lib/setup/ensemble_conf.h"

#include <limits.h>
#include <stdlib.h>
#include <strings.h>

#include "common/text/host_port.h"
#include "common/text/properties.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

#define DIGITS "0123456789"

enum { PEER_PORT = 2888, ELECTION_PORT = 3888, FIELD_BYTES = 512 };

static const struct {
	const char *address_key, *settings;
} apis[SETUP_APIS] = {
	[SETUP_ETCD] = { "etcdAddress", "etcdAddress=*:2379\netcdTls=true\n" },
	[SETUP_CONSUL] = { "consulAddress", "consulAddress=*:8500\nconsulTls=true\n" },
};

struct rt_slice ensemble_conf_template(void)
{
	return rt_slice_str(
		"# The settings of all members; see pando.conf(5).\n"
		"dataDir=/var/lib/pando\n"
		"# Members that lose their disks must never start a second tree.\n"
		"db.autocreate=false\n"
		"\n"
		"# Clients use TLS, and log in with an account or a certificate.\n"
		"secureClientPort=2181\n"
		"httpsAddress=*:8443\n"
		"ssl.caFile=/etc/pando/ca.crt\n"
		"ssl.certFile=/etc/pando/server.crt\n"
		"ssl.keyFile=/etc/pando/server.key\n"
		"ssl.clientAuth=want\n"
		"enforce.auth.enabled=true\n"
		"enforce.auth.schemes=user,x509\n"
		"X509AuthenticationProvider.superUser=CN=admin\n"
		"existsNeedsRead=true\n"
		"\n"
		"# Members admit each other by certificate. They listen on all addresses, because a\n"
		"# host's own name often resolves to loopback.\n"
		"sslQuorum=true\n"
		"ssl.quorum.caFile=/etc/pando/ca.crt\n"
		"ssl.quorum.certFile=/etc/pando/server.crt\n"
		"ssl.quorum.keyFile=/etc/pando/server.key\n"
		"quorumListenOnAllIPs=true\n"
		"\n"
		"# An encrypted backup every hour.\n"
		"backupDir=/var/lib/pando/backups\n"
		"backupKeyFile=/etc/pando/backup.key\n"
		"\n"
		"# `pando members` changes the members without a restart.\n"
		"reconfigEnabled=true\n"
		"standaloneEnabled=false\n");
}

const struct setup_host *ensemble_conf_find_host(const struct ensemble_conf *conf, const char *name)
{
	for (int i = 0; i < conf->count; i++)
		if (strcasecmp(conf->hosts[i].name, name) == 0)
			return &conf->hosts[i];
	return NULL;
}

/* `name` has passed cert_add_hosts. `where` starts a message. */
static int append_host(struct app *a, struct ensemble_conf *conf, const char *where,
	const char *name, struct setup_host host)
{
	if (name[0] == '*' || name[0] == '-' || name[strspn(name, "0.:")] == 0)
		return app_fail(a, USAGE,
			"%s: %s is not one host; give the name by which the others reach it", where,
			name);
	if (conf->count == SETUP_HOSTS_MAX || host.id > SETUP_ID_MAX)
		return app_fail(a, USAGE,
			"%s: no room for %s; an ensemble has up to %d members, with ids up to %d",
			where, name, SETUP_HOSTS_MAX, SETUP_ID_MAX);
	for (int i = 0; i < conf->count; i++)
		if (conf->hosts[i].id == host.id || strcasecmp(conf->hosts[i].name, name) == 0)
			return app_fail(a, USAGE,
				"%s: repeats the id or the host of server.%d; give each host one line",
				where, conf->hosts[i].id);
	(void)snprintf(host.name, sizeof host.name, "%s", name);
	conf->hosts[conf->count++] = host;
	return OK;
}

char *server_line_ports(const char *value)
{
	struct host_port parts;
	(void)host_port_split_first(rt_slice_str(value), &parts);
	return parts.port.p != NULL ? strchr(value + strlen(value) - parts.port.len - 1, ':')
				    : NULL;
}

bool server_line_is_anywhere(const char *value)
{
	const char *ports = server_line_ports(value);
	return ports != NULL && strspn(value, "[]0.:") >= (size_t)(ports - value);
}

/* Cuts the last ;[ADDRESS:]PORT off the line, and returns its port, or 0. */
static int64_t cut_client_port(char *line)
{
	int64_t port = 0;
	char *part = strrchr(line, ';');
	if (part == NULL)
		return 0;
	*part = 0;
	(void)text_number((strrchr(part + 1, ':') ?: part) + 1, 0, UINT16_MAX, &port);
	return port;
}

/* pandod checks what does not matter here. */
static int parse_server(struct app *a, struct ensemble_conf *conf, const char *where,
	const char *id_text, char *value)
{
	struct cert_hosts names = { 0 };
	int64_t id;
	char *ports = server_line_ports(value);
	if (!text_number(id_text, 0, SETUP_ID_MAX, &id) || ports == NULL ||
		strchr(value, ',') != NULL)
		return app_fail(a, USAGE, "%s: expected server.N=HOST:PORT, with N from 0 to %d",
			where, SETUP_ID_MAX);
	struct setup_host host = { .id = (int)id,
		.observer = strcasestr(ports, ":observer") != NULL };
	if (strchr(ports, ';') != strrchr(ports, ';'))
		host.secure_port = cut_client_port(ports);
	host.plain_port = cut_client_port(ports);
	*ports = 0;
	int r = cert_add_hosts(a, where, value, &names);
	return r == OK ? append_host(a, conf, where, names.host[0], host) : r;
}

static void copy_field(struct rt_slice text, char ret[FIELD_BYTES])
{
	(void)snprintf(
		ret, FIELD_BYTES, "%.*s", (int)text.len, text.len > 0 ? (const char *)text.p : "");
}

static int parse_line(
	struct app *a, struct ensemble_conf *conf, const char *path, const struct property *line)
{
	char where[PATH_MAX], key[FIELD_BYTES], value[FIELD_BYTES];
	(void)snprintf(where, sizeof where, "%s:%u", path, line->line);
	if (line->error != PROPERTY_OK)
		return app_fail(a, USAGE,
			"%s: a \\u escape is malformed; write a backslash as \\\\", where);
	copy_field(line->key, key);
	copy_field(line->value, value);
	if (strncmp(key, "server.", strlen("server.")) == 0)
		return parse_server(a, conf, where, key + strlen("server."), value);
	if (strcmp(key, "serverId") == 0)
		return app_fail(a, USAGE, "%s: serverId differs between hosts; remove it", where);
	int64_t port;
	if (strcmp(key, "secureClientPort") == 0 && !text_number(value, 0, UINT16_MAX, &port))
		return app_fail(
			a, USAGE, "%s: secureClientPort must be from 0 to %d", where, UINT16_MAX);
	for (int api = 0; api < SETUP_APIS; api++)
		conf->serves[api] |= strcmp(key, apis[api].address_key) == 0;
	return OK;
}

/* A backslash at the end would join the last line with whatever is appended. */
static void end_last_line(struct rt_buf *text)
{
	if (text->p[text->len - 1] != '\n')
		rt_buf_char(text, '\n');
	size_t end = text->len - 1;
	end -= end > 0 && text->p[end - 1] == '\r';
	if (end > 0 && text->p[end - 1] == '\\')
		rt_buf_char(text, '\n');
}

int ensemble_conf_init(
	struct app *a, struct ensemble_conf *conf, const char *path, struct rt_slice text)
{
	*conf = (struct ensemble_conf){ 0 };
	rt_buf_init(&conf->text, SIZE_MAX);
	if (text.len == 0 || memchr(text.p, 0, text.len) != NULL)
		return app_fail(a, USAGE, "%s is not text; save it as UTF-8", path);
	rt_buf_slice(&conf->text, text);
	end_last_line(&conf->text);
	struct properties reader;
	int r = OK;
	properties_init(&reader, text, text.len);
	for (struct property line; r == OK && properties_next(&reader, &line);)
		r = parse_line(a, conf, path, &line);
	properties_done(&reader);
	return r;
}

void ensemble_conf_done(struct ensemble_conf *conf) { rt_buf_done(&conf->text); }

struct conf_value ensemble_conf_line(
	const struct ensemble_conf *conf, const struct setup_host *host)
{
	char key[sizeof "server.-2147483648"];
	(void)snprintf(key, sizeof key, "server.%d", host->id);
	return conf_text_get(rt_buf_view(&conf->text), key);
}

bool setup_address_is_anywhere(const char *address)
{
	return address[strspn(address, "[]0.:*")] == 0;
}

struct conf_value setup_host_like(
	const struct setup_host *host, const struct setup_host *other, const char *listens)
{
	struct conf_value like = { .is_set = true };
	char address[FIELD_BYTES];
	struct host_port parts;
	(void)host_port_split(rt_slice_str(listens), &parts);
	copy_field(parts.host, address);
	bool is_other = strcasecmp(address, other->name) == 0;
	if (is_other && parts.port.p != NULL)
		host_port_print(like.text, sizeof like.text, rt_slice_str(host->name),
			(uint32_t)strtoul((const char *)parts.port.p, NULL, 10));
	else if (is_other)
		(void)snprintf(like.text, sizeof like.text, "%s", host->name);
	else if (setup_address_is_anywhere(address) || address[strspn(address, DIGITS)] == 0 ||
		 strcmp(address, "127.0.0.1") == 0 || strcmp(address, "::1") == 0 ||
		 strcmp(address, "localhost") == 0)
		(void)snprintf(like.text, sizeof like.text, "%s", listens);
	else
		like.is_set = false;
	return like;
}

/* Appends the value of a line like the other's. False if it has to write the word ADDRESS for a client address. Since
 * the election port is not used, all get that of the first host. */
static bool append_line_like(const struct ensemble_conf *conf, const struct setup_host *host,
	const struct setup_host *other, struct rt_buf *out)
{
	struct conf_value line = ensemble_conf_line(conf, other),
			  first = ensemble_conf_line(conf, &conf->hosts[0]);
	const char *election = (server_line_ports(first.text) ?: ":") + 1;
	char *rest = server_line_ports(line.text);
	bool is_known = rest != NULL;
	election += strspn(election, DIGITS);
	setup_host_address(
		host, is_known ? strtol(strsep(&rest, ";") + 1, NULL, 10) : PEER_PORT, out);
	if (*election == ':' && strspn(election + 1, DIGITS) > 0)
		rt_buf_put(out, election, 1 + strspn(election + 1, DIGITS));
	rt_buf_str(out, host->observer ? ":observer" : "");
	for (const char *part; (part = strsep(&rest, ";")) != NULL;) {
		if (strncmp(part, "0.0.0.0:", strlen("0.0.0.0:")) == 0)
			part += strlen("0.0.0.0:");
		struct conf_value like = setup_host_like(host, other, part);
		is_known &= like.is_set;
		if (like.is_set)
			rt_buf_fmt(out, ";%s", like.text);
		else
			rt_buf_fmt(out, ";ADDRESS%s", strrchr(part, ':') ?: "");
	}
	return is_known;
}

/* For the last host. */
static int append_line(struct app *a, struct ensemble_conf *conf)
{
	const struct setup_host *host = &conf->hosts[conf->count - 1];
	if (conf->count == 1) {
		setup_host_line(host, &conf->text);
		rt_buf_char(&conf->text, '\n');
		return OK;
	}
	AUTO(rt_buf_done) struct rt_buf line = { .max = SIZE_MAX };
	AUTO(rt_buf_done) struct rt_buf next = { .max = SIZE_MAX };
	bool follows = append_line_like(conf, host, &conf->hosts[0], &line);
	for (const struct setup_host *other = conf->hosts + 1; follows && other < host; other++) {
		rt_buf_clear(&next);
		follows = append_line_like(conf, host, other, &next) &&
			  rt_slice_eq(rt_buf_view(&line), rt_buf_view(&next));
	}
	int r = OK;
	if (follows)
		rt_buf_fmt(&conf->text, "server.%d=%s\n", host->id, rt_buf_text(&line));
	else
		r = app_fail(a, USAGE,
			"the members have ports or client addresses of their own, so those of %s are not "
			"known; add its line to ensemble.conf yourself, as in server.%d=%s",
			host->name, host->id, rt_buf_text(&line));
	return r;
}

static int add_host(struct app *a, struct ensemble_conf *conf, const char *name, bool observer)
{
	const struct setup_host *known = ensemble_conf_find_host(conf, name);
	if (known != NULL && known->added)
		return app_fail(
			a, USAGE, "%s is named twice; each member needs a host of its own", name);
	if (known != NULL && known->observer != observer)
		return app_fail(a, USAGE,
			"%s is %s already; to change that, edit server.%d in ensemble.conf, and install",
			name, known->observer ? "an observer" : "a voter", known->id);
	if (known != NULL)
		return OK;
	struct setup_host host = { .id = 1, .observer = observer, .added = true };
	if (conf->count > 0) {
		host.plain_port = conf->hosts[0].plain_port;
		host.secure_port = conf->hosts[0].secure_port;
	}
	for (int i = 0; i < conf->count; i++)
		if (conf->hosts[i].id >= host.id)
			host.id = conf->hosts[i].id + 1;
	return append_host(a, conf, "HOST", name, host) ?: append_line(a, conf);
}

int ensemble_conf_add_hosts(
	struct app *a, struct ensemble_conf *conf, const char *list, bool observer)
{
	struct cert_hosts names = { 0 };
	int r = cert_add_hosts(a, "HOST", list, &names);
	for (int i = 0; r == OK && i < names.n; i++)
		r = add_host(a, conf, names.host[i], observer);
	return r;
}

void ensemble_conf_add_api(struct ensemble_conf *conf, enum setup_api api)
{
	if (!conf->serves[api])
		rt_buf_fmt(&conf->text, "\n%s", apis[api].settings);
	conf->serves[api] = true;
}

void setup_host_address(const struct setup_host *host, int64_t port, struct rt_buf *out)
{
	host_port_put(out, rt_slice_str(host->name), (uint32_t)port);
}

void setup_host_line(const struct setup_host *host, struct rt_buf *out)
{
	rt_buf_fmt(out, "server.%d=", host->id);
	setup_host_address(host, PEER_PORT, out);
	rt_buf_fmt(out, ":%d%s", ELECTION_PORT, host->observer ? ":observer" : "");
}
