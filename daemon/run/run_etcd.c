#include "daemon/run/run_int.h"

#include <strings.h>
#include <unistd.h>

#include "common/text/host_port.h"
#include "daemon/admin/admin.h"
#include "daemon/admin/admin_health.h"
#include "daemon/base/contact.h"
#include "daemon/net/auth/auth.h"
#include "daemon/run/run_etcd.h"
#include "daemon/run/run_members.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

/* "No leader" ends a client's watches for good. etcd's members need a timeout to miss their leader;
 * ours miss it the moment it dies, which is just when its clients arrive. */
static bool is_cut_off(const struct admin_report *report)
{
	const struct node_status *status = &report->status;
	if (status->contact_ms > 0)
		return !status->in_contact;
	return status->role == NODE_LOOKING && report->uptime_ms > CONTACT_TIMEOUT_MS;
}

static bool is_stuck(int64_t since_us)
{
	return since_us != 0 && (run_now_us() - since_us) / 1000 >= HEALTH_STUCK_MS;
}

static void read_node(void *arg, struct etcd_node *ret)
{
	struct run *r = ((struct run_etcd *)arg)->run;
	if (!http_has_started(r)) {
		*ret = (struct etcd_node){ .not_serving = "the server is starting",
			.joining = true };
		return;
	}
	struct admin_report report;
	run_report(r, NULL, &report);
	const struct node_status *status = &report.status;
	uint32_t own_id = (uint32_t)r->conf->server_id;
	uint64_t cluster_id = rt_load64(status->ensemble_id);
	int64_t iteration_began_us = atomic_load(&r->stages.iteration_began_us);
	*ret = (struct etcd_node){ .cluster_id = cluster_id != 0 ? cluster_id : 1,
		.server_id = own_id,
		.has_leader = status->role != NODE_LOOKING,
		.leader_id = status->role == NODE_ALONE ? own_id : status->leader,
		.not_serving = status->not_serving,
		.fault = report.counters.audit.unavailable ? AUDIT_UNAVAILABLE_TEXT
							   : report.etcd_fault,
		.joining = status->contact_ms == 0,
		/* A member that has diverged stays reachable, for its alarm. */
		.withdrawn = status->contact_ms < 0 && status->differs_index == 0,
		.cut_off = is_cut_off(&report),
		.stuck = is_stuck(iteration_began_us) ||
			 is_stuck(replica_oldest_shard_us(&r->replica)),
		.observer = status->role == NODE_OBSERVER,
		.out_of_space = report.growth_refused != NULL,
		.diverged = status->differs_index != 0,
		.term = status->term,
		.committed = status->committed,
		.applied = status->applied,
		.tree_bytes = status->memory.tree_bytes,
		.tree_limit_bytes = status->memory.limit_bytes };
}

static bool shares_host(const struct listed_member *all, size_t count, size_t at)
{
	for (size_t i = 0; i < count; i++)
		if (i != at && strcasecmp(all[i].client_host, all[at].client_host) == 0)
			return true;
	return false;
}

static void each_member(void *arg, const char *authority, etcd_member_fn *add, void *sink)
{
	const struct run_etcd *source = arg;
	struct listed_member *all = rt_calloc(NODE_MEMBERS_MAX, sizeof *all);
	size_t count = run_list_members(source->run, all);
	char own_name[RUN_HOST_BYTES] = "";
	(void)gethostname(own_name, sizeof own_name - 1);
	for (size_t i = 0; i < count; i++) {
		AUTO(rt_buf_done) struct rt_buf peer = { .max = SIZE_MAX };
		AUTO(rt_buf_done) struct rt_buf client = { .max = SIZE_MAX };
		if (all[i].host[0] != '\0') {
			rt_buf_str(&peer, "tcp://");
			host_port_put(&peer, rt_slice_str(all[i].host), all[i].peer_port);
		}
		run_conf_etcd_url(source->run->conf,
			&(struct conf_etcd_member){ .server_id = all[i].server_id,
				.host = all[i].client_host,
				.shares_host = shares_host(all, count, i),
				.port = source->port,
				.authority = authority,
				.own_name = own_name },
			&client);
		/* A standalone server has no port for peers, but tools take a member's first peer URL for granted. */
		if (peer.len == 0 && count == 1)
			rt_buf_put(&peer, client.p, client.len);
		add(sink,
			&(struct etcd_member){ all[i].server_id, all[i].observer,
				rt_slice_of(peer.p, peer.len), rt_slice_of(client.p, client.len) });
	}
	rt_free(all);
}

static void print_metrics(void *arg, struct rt_buf *out)
{
	struct admin_report report;
	run_report(((struct run_etcd *)arg)->run, NULL, &report);
	metrics_print_etcd(&report, out);
}

static bool is_closed(const struct run_conf *conf, const struct state *tree)
{
	const struct rt_vec stranger = { 0 };
	const struct policy *policy = state_policy(tree);
	struct rt_slice path = rt_slice_str(conf->http.etcd.port.root);
	const struct znode *root = state_find(tree, path);
	if (run_conf_required_schemes(conf) != NULL ||
		(policy_mode(policy) == POLICY_ENFORCE && !access_reaches(policy, stranger, path)))
		return true;
	struct access_caller nobody = caller_of(stranger);
	caller_assign_roles(&nobody, policy);
	struct access access = access_begin(&nobody, POLICY_LOOKUP, path);
	return accounts_text_requires(state_accounts(tree)) && !conf->skip_acl &&
	       (root != NULL ? !access_decide(&access, WIRE_PERM_READ, state_acl(tree, root))
			     : conf->http.etcd.port.owner != NULL || state_is_stub(tree));
}

static uint32_t subtree_size(const struct state *tree, const char *path)
{
	const struct znode *n = state_find(tree, rt_slice_str(path));
	return n != NULL ? 1 + state_descendants(n) : 0;
}

static bool serves_others(const struct run_conf *conf, const struct state *tree)
{
	const char *root = conf->http.etcd.port.root;
	uint32_t own = subtree_size(tree, "/zookeeper") + subtree_size(tree, root);
	for (const char *at = root; *at != '\0'; at++)
		own += *at == '/'; /* an ancestor */
	return conf->http.consul.port.address != NULL || subtree_size(tree, "/") > own ||
	       state_has_client_sessions(tree) || state_is_stub(tree);
}

static void copy_node(
	const struct state *tree, const char *path, bool exists, struct etcd_super_node *ret)
{
	*ret = (struct etcd_super_node){ .exists = exists };
	rt_buf_init(&ret->text, SIZE_MAX);
	if (!exists)
		return;
	const struct znode *n = state_find(tree, rt_slice_str(path));
	rt_buf_slice(&ret->text, state_node_data(n));
	ret->version = state_marked_stat(tree, n).version;
}

static void read_access(void *arg, struct etcd_access *ret)
{
	struct run *r = ((struct run_etcd *)arg)->run;
	os_rwlock_read(&r->tree);
	const struct state *tree = node_state(r->data.node);
	copy_node(tree, ACCOUNTS_PATH, state_accounts(tree).p != NULL, &ret->accounts);
	copy_node(tree, POLICY_PATH, state_policy(tree) != NULL, &ret->policy);
	ret->serves_others = serves_others(r->conf, tree);
	os_rwlock_unlock(&r->tree);
}

static bool read_is_closed(void *arg, uint64_t *ret_revision)
{
	struct run *r = ((struct run_etcd *)arg)->run;
	os_rwlock_read(&r->tree);
	const struct state *tree = node_state(r->data.node);
	struct rt_slice text = state_accounts(tree);
	bool closed = is_closed(r->conf, tree);
	*ret_revision = 1;
	if (text.p != NULL)
		*ret_revision = (uint64_t)state_marked_stat(
			tree, state_find(tree, rt_slice_str(ACCOUNTS_PATH)))
					.mzxid;
	os_rwlock_unlock(&r->tree);
	return closed;
}

static bool read_token_key(void *arg, struct accounts_key *ret)
{
	struct run *r = ((struct run_etcd *)arg)->run;
	os_rwlock_read(&r->tree);
	bool found = accounts_text_key(state_accounts(node_state(r->data.node)), ret);
	os_rwlock_unlock(&r->tree);
	return found;
}

static bool is_super_user(void *arg, const char *name, const char *password)
{
	const struct run_conf *conf = ((struct run_etcd *)arg)->run->conf;
	const struct auth_config config = { .digest_algorithm = run_conf_digest_algorithm(conf),
		.super_digest = conf->super_digest };
	if (password == NULL)
		return auth_names_super_user(&config, rt_slice_str(name));
	struct auth_identity who = { 0 };
	AUTO(rt_buf_done) struct rt_buf credential = { .max = SIZE_MAX };
	rt_buf_init(&who.id, SIZE_MAX);
	rt_buf_fmt(&credential, "%s:%s", name, password);
	(void)auth_check(&config, rt_slice_str("digest"), rt_slice_of(credential.p, credential.len),
		&who, NULL);
	explicit_bzero(credential.p, credential.len);
	rt_buf_done(&who.id);
	return who.is_super;
}

struct etcd_options run_etcd_options(struct run_etcd *source)
{
	const struct run_conf *conf = source->run->conf;
	return (struct etcd_options){ .root = conf->http.etcd.port.root,
		.version = conf->http.etcd.version,
		.requires_login = run_conf_requires_login(conf, &conf->http.etcd.port),
		.shard_checks_login = run_conf_required_schemes(conf) != NULL,
		.max_header_bytes = (uint64_t)conf->http.max_header_bytes,
		.timeout_ms = conf->http.timeout_ms,
		.idle_timeout_ms = conf->http.idle_timeout_ms,
		.progress_interval_ms = conf->http.etcd.progress_interval_ms,
		.arg = source,
		.node = read_node,
		.members = each_member,
		.is_closed = read_is_closed,
		.access = read_access,
		.token_key = read_token_key,
		.is_super_user = is_super_user,
		.metrics = print_metrics };
}
