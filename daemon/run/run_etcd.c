#include "daemon/run/run_int.h"

#include <strings.h>
#include <unistd.h>

#include "daemon/admin/admin_report.h"
#include "daemon/run/run_etcd.h"
#include "schema/runtime/rt_mem.h"

#define HOST_BYTES 256
#define CONTACT_MS 4000 /* as long as a shard serves its callers without a leader (srv_internal.c) */

struct listed_member {
	uint32_t server_id;
	bool observer;
	char host[HOST_BYTES];        /* for peers; "" if it is unknown */
	char client_host[HOST_BYTES]; /* the same, unless its line names another */
	uint16_t peer_port;
};

/* A member that has just found its leader refuses callers until that has confirmed the contact. */
static const char *why_not_serving(struct run *r, const struct node_status *status)
{
	if (status->not_serving == NULL &&
		atomic_load(&r->standing.contact_ms) < run_now_ms() - CONTACT_MS)
		return "no leader has confirmed its contact with this server yet";
	return status->not_serving;
}

static void read_node(void *arg, struct etcd_node *ret)
{
	struct run *r = ((struct run_etcd *)arg)->run;
	struct admin_report report;
	run_report(r, NULL, &report);
	const struct node_status *status = &report.status;
	uint32_t own_id = (uint32_t)r->conf->server_id;
	uint64_t cluster_id = rt_load64(status->ensemble_id);
	*ret = (struct etcd_node){ .cluster_id = cluster_id != 0 ? cluster_id : 1,
		.server_id = own_id,
		.has_leader = status->role != NODE_LOOKING,
		.leader_id = status->role == NODE_ALONE ? own_id : status->leader,
		.not_serving = why_not_serving(r, status),
		.observer = status->role == NODE_OBSERVER,
		.out_of_space = report.growth_refused != NULL,
		.diverged = status->differs_index != 0,
		.term = status->term,
		.committed = status->committed,
		.applied = status->applied,
		.data_bytes = report.counters.state_bytes + report.counters.wal_bytes };
}

static void copy_host(char to[HOST_BYTES], struct rt_slice host)
{
	if (host.len == 0 || host.len >= HOST_BYTES ||
		member_is_anywhere(&(struct member){ .host = host }))
		return;
	memcpy(to, host.p, host.len);
	to[host.len] = '\0';
}

/* A later line overrides what it knows. */
static void take_line(struct listed_member *member, struct rt_slice text)
{
	struct member line;
	if (member_parse(text, &line, NULL) != 0)
		return;
	copy_host(member->host, line.host);
	copy_host(member->client_host, line.host);
	copy_host(member->client_host, line.client_host);
	member->peer_port = line.peer_port;
}

static struct listed_member *find(struct listed_member *all, size_t count, uint32_t server_id)
{
	for (size_t i = 0; i < count; i++)
		if (all[i].server_id == server_id)
			return &all[i];
	return NULL;
}

static void take_replicated_lines(struct run *r, struct listed_member *all, size_t count)
{
	os_rwlock_read(&r->tree);
	struct rt_slice encoded = state_members(node_state(r->data.node), NULL);
	struct rt_reader reader = rt_reader_of(encoded.p, encoded.len);
	struct disk_entry_members entry;
	struct disk_member one;
	struct rt_reader each = disk_entry_members_decode(&reader, &entry) == 0
					? rt_reader_of_vec(entry.members)
					: rt_reader_of(NULL, 0);
	while (rt_left(&each) > 0 && disk_member_decode(&each, &one) == 0) {
		struct listed_member *member = find(all, count, one.server_id);
		struct rt_reader bytes = rt_reader_of(one.extra.p, one.extra.len);
		struct disk_member_extra extra;
		if (member != NULL && disk_member_extra_decode(&bytes, &extra) == 0)
			take_line(member, extra.address);
	}
	os_rwlock_unlock(&r->tree);
}

/* Returns how many there are. */
static size_t list_members(struct run *r, struct listed_member ret[NODE_MEMBERS_MAX])
{
	const struct run_conf *conf = r->conf;
	struct node_status status;
	run_standing(r, &status);
	size_t count = status.member_count > 0 ? status.member_count : 1;
	ret[0].server_id = (uint32_t)conf->server_id;
	for (size_t i = 0; i < status.member_count; i++) {
		ret[i].server_id = status.members[i].server_id;
		ret[i].observer = !status.members[i].votes;
	}
	for (size_t i = 0; i < conf->member_count; i++) {
		struct listed_member *member = find(ret, count, conf->members[i].id);
		if (member != NULL)
			take_line(member, rt_slice_str(conf->members[i].text));
	}
	take_replicated_lines(r, ret, count);
	return count;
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
	size_t count = list_members(source->run, all);
	char own_name[HOST_BYTES] = "";
	(void)gethostname(own_name, sizeof own_name - 1);
	for (size_t i = 0; i < count; i++) {
		struct rt_buf peer, client;
		rt_buf_init(&peer, SIZE_MAX);
		rt_buf_init(&client, SIZE_MAX);
		if (all[i].host[0] != '\0')
			rt_buf_fmt(&peer,
				strchr(all[i].host, ':') != NULL ? "tcp://[%s]:%u" : "tcp://%s:%u",
				all[i].host, all[i].peer_port);
		run_conf_etcd_url(source->run->conf,
			&(struct conf_etcd_member){ .server_id = all[i].server_id,
				.host = all[i].client_host,
				.shares_host = shares_host(all, count, i),
				.port = source->port,
				.authority = authority,
				.own_name = own_name },
			&client);
		add(sink,
			&(struct etcd_member){ all[i].server_id, all[i].observer,
				rt_slice_of(peer.p, peer.len), rt_slice_of(client.p, client.len) });
		rt_buf_done(&peer);
		rt_buf_done(&client);
	}
	rt_free(all);
}

struct etcd_options run_etcd_options(struct run_etcd *source)
{
	const struct run_conf *conf = source->run->conf;
	return (struct etcd_options){ .root = conf->http.etcd.root,
		.requires_login = run_conf_etcd_requires_login(conf),
		.shard_checks_login = run_conf_required_schemes(conf) != NULL,
		.max_header_bytes = (uint64_t)conf->http.max_header_bytes,
		.timeout_ms = conf->http.timeout_ms,
		.idle_timeout_ms = conf->http.idle_timeout_ms,
		.progress_interval_ms = conf->http.etcd.progress_interval_ms,
		.arg = source,
		.node = read_node,
		.members = each_member };
}
