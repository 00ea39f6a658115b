/* The TLS keys, taken together. The files that they name are read by daemon/net/tls. */
#include "daemon/conf/conf_int.h"

/* The keys of the clients and of the peers differ only in their prefix. */
struct key_group {
	const char *prefix;
	struct tls_settings *settings;
};

static size_t place_in(const struct key_group *group, const char *key)
{
	struct rt_err name;
	rt_err_set(&name, 0, "%s%s", group->prefix, key);
	return run_conf_place(name.text);
}

static void choose_versions(
	const struct run_conf *conf, const struct key_group *group, struct run_conf_report *report)
{
	struct tls_settings *tls = group->settings;
	const char *list = tls->enabled_protocols;
	if (list == NULL) {
		tls->allow_1_2 = tls->protocol == NULL || strcmp(tls->protocol, "TLSv1.3") != 0;
		tls->allow_1_3 = true;
		if (tls->protocol != NULL &&
			!run_conf_is_word("TLS|TLSv1.2|TLSv1.3", tls->protocol, NULL))
			run_conf_fail(report,
				"%s: %sprotocol is not supported; expected TLSv1.2 or TLSv1.3",
				conf->set_at[place_in(group, "protocol")], group->prefix);
		return;
	}
	const char *where = conf->set_at[place_in(group, "enabledProtocols")];
	bool others = false;
	while (*list != '\0') {
		struct rt_slice version = rt_slice_of(list, strcspn(list, ", \t"));
		list += version.len + (list[version.len] != '\0');
		if (rt_slice_is(version, "TLSv1.2"))
			tls->allow_1_2 = true;
		else if (rt_slice_is(version, "TLSv1.3"))
			tls->allow_1_3 = true;
		else
			others = others || version.len > 0;
	}
	if (!tls->allow_1_2 && !tls->allow_1_3)
		run_conf_fail(report, "%s: %senabledProtocols must include TLSv1.2 or TLSv1.3",
			where, group->prefix);
	else if (others)
		run_conf_warn(report->notices,
			"%s: %senabledProtocols: versions other than TLSv1.2 and TLSv1.3 are ignored",
			where, group->prefix);
}

static void finish_group(
	const struct run_conf *conf, const struct key_group *group, struct run_conf_report *report)
{
	struct tls_settings *tls = group->settings;
	choose_versions(conf, group, report);
	tls->key_store.password_path = conf->read_from[place_in(group, "keyStore.password")];
	tls->trust_store.password_path = conf->read_from[place_in(group, "trustStore.password")];
	tls->server_trust_store.password_path =
		conf->read_from[place_in(group, "server.trustStore.password")];
	if (tls == &conf->peer_tls)
		tls->client_key_store.password_path =
			conf->read_from[place_in(group, "client.keyStore.password")];
	if (tls->key_file != NULL && tls->key_store.path == NULL)
		run_conf_fail(report, "%s: %skeyFile needs %scertFile",
			conf->set_at[place_in(group, "keyFile")], group->prefix, group->prefix);
	if (tls->crl_file != NULL && tls_store_for_callers(tls)->path == NULL)
		run_conf_fail(report, "%s: %scrlFile needs %scaFile or %strustStore.location",
			conf->set_at[place_in(group, "crlFile")], group->prefix, group->prefix,
			group->prefix);
}

static void check_clients(const struct run_conf *conf, struct run_conf_report *report)
{
	const struct tls_settings *tls = &conf->client_tls;
	const char *key = conf->secure_port != 0 ? "secureClientPort" : "client.portUnification";
	if (conf->secure_addr != NULL && conf->secure_port == 0)
		run_conf_fail(report, "%s: secureClientPortAddress needs secureClientPort",
			run_conf_given_at(conf, "secureClientPortAddress"));
	if (conf->x509_super_user != NULL && strstr(conf->x509_super_user, ", ") != NULL &&
		strstr(conf->x509_super_user, "\\, ") == NULL)
		run_conf_warn(report->notices,
			"%s: X509AuthenticationProvider.superUser can never match; "
			"write it without spaces after the commas",
			run_conf_given_at(conf, "X509AuthenticationProvider.superUser"));
	if (conf->secure_port == 0 && !conf->client_port_unification)
		return;
	if (tls->key_store.path == NULL)
		run_conf_fail(report,
			"%s: %s needs a certificate; set ssl.certFile and ssl.keyFile, or ssl.keyStore.location",
			run_conf_given_at(conf, key), key);
	else if (tls_store_for_callers(tls)->path == NULL && tls->client_auth != TLS_AUTH_NONE)
		run_conf_fail(report,
			"%s: %s needs a CA for clients' certificates; set ssl.caFile or ssl.trustStore.location, "
			"or ssl.clientAuth=none",
			run_conf_given_at(conf, key), key);
	if (conf->secure_port != 0 && conf->secure_port == conf->client_port &&
		run_conf_has_plain_port(conf) && conf->secure_addr == NULL)
		run_conf_fail(report,
			"%s: secureClientPort is also the plain client port; to serve both there, "
			"use client.portUnification=true instead",
			run_conf_given_at(conf, key));
}

static void check_peers(const struct run_conf *conf, struct run_conf_report *report)
{
	const struct tls_settings *tls = &conf->peer_tls;
	const char *key = conf->ssl_quorum ? "sslQuorum" : "portUnification";
	const char *secret_at = run_conf_given_at(conf, "ssl.quorum.secretFile");
	bool has_store = tls->key_store.path != NULL || tls->trust_store.path != NULL;
	if (tls->secret_file != NULL && has_store)
		run_conf_fail(report,
			"%s: ssl.quorum.secretFile cannot be combined with certificates for peers; use one of them",
			secret_at);
	if (!conf->ssl_quorum && !conf->peer_port_unification) {
		if (tls->secret_file != NULL)
			run_conf_fail(report,
				"%s: ssl.quorum.secretFile needs sslQuorum=true, "
				"or portUnification=true in a rolling move",
				secret_at);
		else if (has_store && conf->peer_port != 0 && run_conf_admin_tls(conf) != tls)
			run_conf_warn(report->notices,
				"the ssl.quorum keys have no effect without sslQuorum=true");
		return;
	}
	if (conf->peer_port == 0 || tls->secret_file != NULL)
		return;
	if (tls->key_store.path == NULL || tls->trust_store.path == NULL)
		run_conf_fail(report,
			"%s: %s needs ssl.quorum.certFile, .keyFile and .caFile; or ssl.quorum.keyStore.location "
			"and .trustStore.location; or ssl.quorum.secretFile",
			run_conf_given_at(conf, key), key);
	if (!tls->verify_names)
		run_conf_warn(report->notices,
			"%s: ssl.quorum.hostnameVerification=false: any server certificate from the trusted CAs "
			"can pass for any member",
			run_conf_given_at(conf, "ssl.quorum.hostnameVerification"));
}

void run_conf_finish_tls(struct run_conf *conf, struct run_conf_report *report)
{
	finish_group(conf, &(struct key_group){ "ssl.", &conf->client_tls }, report);
	finish_group(conf, &(struct key_group){ "ssl.quorum.", &conf->peer_tls }, report);
	check_clients(conf, report);
	check_peers(conf, report);
}

/* To ZooKeeper, clientPort=0 in a file means that there is none. */
bool run_conf_has_plain_port(const struct run_conf *conf)
{
	const char *where = run_conf_given_at(conf, "clientPort");
	return conf->secure_port == 0 ||
	       (where != NULL && (conf->client_port != 0 || strncmp(where, "--", 2) == 0));
}

bool run_conf_needs_certificates(const struct run_conf *conf)
{
	return !run_conf_has_plain_port(conf) && conf->client_tls.client_auth == TLS_AUTH_NEED;
}
