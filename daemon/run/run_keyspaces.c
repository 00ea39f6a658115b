#include "daemon/run/run_int.h"

#include "daemon/core/state/keys/keyspace.h"
#include "daemon/net/auth/auth_digest.h"
#include "schema/disk_gen.h"
#include "schema/runtime/rt_auto.h"

#define OWNERS_BYTES 512u
#define SETTLE_MS 2000 /* members that start together have met by then */

#define PORT_KIND(name, dialect, key, page)                                                        \
	{ name, dialect,                                                                           \
		key " is an ordinary znode, overlaps another keyspace, or has no parent; "         \
		    "set another " key ", or move the znode away",                                 \
		"a login is required, but everybody may read " key "; restrict its ACL as " page   \
		" describes" }

struct port_kind {
	const char *name;
	uint8_t dialect;
	const char *root_taken, *root_open;
};

static const char *find_fault(const struct run *r, const struct node_status *status,
	const struct port_kind *kind, const struct conf_keyspace_port *port)
{
	struct keys_space space = { .root = rt_slice_str(port->root),
		.dialect = kind->dialect,
		.flags = run_conf_requires_login(r->conf, port) ? KEYS_SPACE_FLAG_CLOSED : 0 };
	const struct keyspace *keyspace;
	uint8_t found = keyspace_find(node_state(r->data.node), &space, &keyspace);
	return found == KEYS_STATUS_OK          ? NULL
	       : found == KEYS_STATUS_ROOT_OPEN ? kind->root_open
						: kind->root_taken;
}

/* Logs whom the root admits, which refusals in etcd's or Consul's words do not say. False if there is no root. */
static bool log_owners(const struct run *r, const char *path)
{
	const struct state *tree = node_state(r->data.node);
	const struct znode *root = state_find(tree, rt_slice_str(path));
	if (root == NULL)
		return false;
	struct rt_reader entries = rt_reader_of_vec(state_node_acl(tree, root));
	AUTO(rt_buf_done) struct rt_buf names = { .max = OWNERS_BYTES };
	AUTO(rt_buf_done) struct rt_buf quoted = { .max = SIZE_MAX };
	for (struct wire_acl a; rt_left(&entries) > 0 && wire_acl_decode(&entries, &a) == 0;) {
		if (rt_slice_is(a.id.scheme, "digest") && digest_is_nameless(a.id.id))
			a.id.id.len = 0;
		rt_buf_str(&names, names.len > 0 ? " " : "");
		policy_show_identity(&names, a.id.scheme, a.id.id);
	}
	rt_buf_quoted(&quoted, rt_slice_of(names.p, names.len));
	say(RUN_CONF_INFO, "the keyspace %s admits %.*s", path, (int)quoted.len,
		(const char *)quoted.p);
	return true;
}

static void check(const struct run *r, const struct node_status *status,
	const struct port_kind *kind, const struct conf_keyspace_port *port,
	struct keyspace_health *health)
{
	if (port->address == NULL)
		return;
	const char *fault = find_fault(r, status, kind, port);
	if (fault == NULL && !health->has_logged_owners && run_conf_requires_login(r->conf, port))
		health->has_logged_owners = log_owners(r, port->root);
	if (fault != atomic_load(&health->fault)) {
		atomic_store(&health->fault, fault);
		health->since_ms = run_now_ms();
	}
	if (fault == health->logged ||
		(status->role != NODE_ALONE && run_now_ms() - health->since_ms < SETTLE_MS))
		return;
	health->logged = fault;
	if (fault != NULL)
		say(RUN_CONF_WARN, "the %s port is unusable: %s", kind->name, fault);
	else
		say(RUN_CONF_INFO, "the %s port is usable again", kind->name);
}

void run_check_keyspaces(struct run *r, const struct node_status *status)
{
	static const struct port_kind etcd =
		PORT_KIND("etcd", KEYS_DIALECT_ETCD, "etcdRoot", "pando-etcd(7)");
	static const struct port_kind consul =
		PORT_KIND("Consul", KEYS_DIALECT_CONSUL, "consulRoot", "pando-consul(7)");
	if (status->not_serving != NULL)
		return; /* this member's tree may be far out of date */
	check(r, status, &etcd, &r->conf->http.etcd.port, &r->standing.etcd);
	check(r, status, &consul, &r->conf->http.consul.port, &r->standing.consul);
}
