/* The keys that etcd's and Consul's ports have alike, but for their addresses: those are HTTP ports like the others. */
#include "daemon/conf/conf_int.h"

#include "common/policy/policy.h"
#include "common/text/path.h"
#include "schema/keys_gen.h"

struct port_keys {
	const char *address, *root, *tls, *client_auth, *owner;
	const char *usual_root;
};

bool run_conf_requires_login(const struct run_conf *conf, const struct conf_keyspace_port *port)
{
	return run_conf_required_schemes(conf) != NULL || port->owner != NULL ||
	       (port->tls && run_conf_client_auth(conf, port->client_auth) == TLS_AUTH_NEED);
}

static const char *root_of(const struct conf_keyspace_port *port)
{
	return port->root != NULL ? port->root : "";
}

/* NULL, or what is wrong. */
static const char *check_owner(const char *owner)
{
	if (strcmp(owner, "world:anyone") == 0)
		return "for a keyspace that everybody may use, leave this key out";
	if (strncmp(owner, "x509:", strlen("x509:")) == 0 && strchr(owner, '=') == NULL)
		return "an x509 identity is a certificate's whole subject, such as x509:CN=app";
	return policy_check_identity(rt_slice_str(owner));
}

static void check_port(const struct run_conf *conf, const struct conf_keyspace_port *port,
	const struct port_keys *keys, struct run_conf_report *report)
{
	struct rt_slice root = rt_slice_str(root_of(port));
	if (!state_path_valid(root) || root.len == 1 || root.len > KEYS_ROOT_BYTES ||
		path_is_within(root, rt_slice_str("/zookeeper")))
		run_conf_fail(report,
			"%s: %s=%.*s cannot hold keys; expected a path of at most %u bytes, other "
			"than / and outside /zookeeper, such as %s",
			run_conf_given_at(conf, keys->root), keys->root, CUT(root_of(port)),
			KEYS_ROOT_BYTES, keys->usual_root);
	const char *wrong = port->owner != NULL ? check_owner(port->owner) : NULL;
	if (wrong != NULL)
		run_conf_fail(report, "%s: %s: %s", run_conf_given_at(conf, keys->owner),
			keys->owner, wrong);
	if (port->address == NULL)
		return;
	if (port->tls)
		run_conf_check_certificates(
			conf, keys->tls, keys->client_auth, port->client_auth, report);
	if (!port->tls && !run_conf_has_plain_port(conf))
		run_conf_warn(report->notices,
			"%s: %s serves keys without TLS or a client certificate, although the "
			"client port needs TLS; set %s=true",
			run_conf_given_at(conf, keys->address), keys->address, keys->tls);
	if (!port->tls && port->client_auth == CONF_HTTPS_AUTH_NEED)
		run_conf_fail(report, "%s: %s=need cannot be met without %s=true",
			run_conf_given_at(conf, keys->client_auth), keys->client_auth, keys->tls);
}

void run_conf_finish_keyspaces(const struct run_conf *conf, struct run_conf_report *report)
{
	const struct conf_keyspace_port *etcd = &conf->http.etcd.port;
	const struct conf_keyspace_port *consul = &conf->http.consul.port;
	check_port(conf, etcd,
		&(struct port_keys){ "etcdAddress", "etcdRoot", "etcdTls", "etcdClientAuth",
			"etcdOwner", "/etcd" },
		report);
	check_port(conf, consul,
		&(struct port_keys){ "consulAddress", "consulRoot", "consulTls", "consulClientAuth",
			"consulOwner", "/consul" },
		report);
	struct rt_slice a = rt_slice_str(root_of(etcd)), b = rt_slice_str(root_of(consul));
	if (etcd->address != NULL && consul->address != NULL && a.len > 1 && b.len > 1 &&
		(path_is_within(a, b) || path_is_within(b, a)))
		run_conf_fail(report,
			"%s: consulRoot overlaps etcdRoot; give each a subtree of its own",
			run_conf_given_at(conf, "consulRoot"));
}
