/* The commands that describe the members. Their addresses come from /zookeeper/config. */
#include "daemon/admin/admin_commands_int.h"

#include "common/text/host_port.h"
#include "daemon/admin/admin_standing.h"
#include "schema/runtime/rt_auto.h"

void capture_members(const struct admin_report *r, struct command_page page, struct rt_buf *out)
{
	const struct znode *config = state_find(r->state, rt_slice_str("/zookeeper/config"));
	if (config != NULL)
		rt_buf_slice(out, state_node_data(config));
}

/* A member's line in the captured list, or else in this server's configuration. */
static bool find_line(const struct command_input *in, uint32_t id, struct member *ret)
{
	static const char prefix[] = "server.";
	for (uint32_t at = 0, len; at < in->captured.len; at += len + 1) {
		const uint8_t *line = in->captured.p + at;
		const uint8_t *end = memchr(line, '\n', in->captured.len - at);
		len = end != NULL ? (uint32_t)(end - line) : in->captured.len - at;
		const uint8_t *equals = memchr(line, '=', len), *digits = line + strlen(prefix);
		uint32_t found;
		if (equals != NULL && equals > digits &&
			memcmp(line, prefix, strlen(prefix)) == 0 &&
			member_parse_id(rt_slice_of(digits, equals - digits), &found) &&
			found == id)
			return member_parse(rt_slice_of(equals + 1, line + len - equals - 1), ret,
				       NULL) == 0;
	}
	const struct run_conf *conf = in->report->conf;
	for (size_t i = 0; i < conf->member_count; i++)
		if (conf->members[i].id == id)
			return member_parse(rt_slice_str(conf->members[i].text), ret, NULL) == 0;
	return false;
}

static json_t *address(struct rt_slice host, int32_t port)
{
	if (host.len == 0)
		host = rt_slice_str("0.0.0.0");
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	host_port_put(&text, host, (uint32_t)port);
	json_t *value = command_text("%.*s", (int)text.len, (const char *)text.p);
	return value;
}

static json_t *client_address(const struct member *line)
{
	return line->client_port >= 0 ? address(line->client_host, line->client_port) : json_null();
}

/* ZooKeeper's answer to these commands on a standalone server is an error. */
static bool needs_ensemble(const struct command_input *in, json_t *reply)
{
	bool alone = in->report->status.role == NODE_ALONE;
	if (alone)
		os_json_set(reply, "error", json_string("server is not initialized"));
	return alone;
}

void fill_leader(const struct command_input *in, json_t *reply)
{
	const struct node_status *st = &in->report->status;
	struct member line;
	if (needs_ensemble(in, reply))
		return;
	bool known = st->role != NODE_LOOKING;
	os_json_set(reply, "is_leader", json_boolean(st->role == NODE_LEADER));
	os_json_set(reply, "leader_id", json_integer(known ? (json_int_t)st->leader : -1));
	os_json_set(reply, "leader_ip",
		known && find_line(in, st->leader, &line) ? os_json_text(line.host)
							  : json_string(""));
}

void fill_voting_view(const struct command_input *in, json_t *reply)
{
	const struct node_status *st = &in->report->status;
	json_t *view = json_object();
	for (const struct node_member *m = st->members; m < st->members + st->member_count; m++) {
		struct member line;
		if (st->role == NODE_ALONE || !m->votes || !find_line(in, m->server_id, &line))
			continue;
		json_t *id = command_text("%u", m->server_id);
		os_json_set(view, json_string_value(id),
			json_pack("{s[o]s[o]soss}", "server_addresses",
				address(line.host, line.peer_port), "election_addresses",
				address(line.host, line.election_port), "client_address",
				client_address(&line), "learner_type", "participant"));
		json_decref(id);
	}
	os_json_set(reply, "current_config", view);
}

void fill_observers(const struct command_input *in, json_t *reply)
{
	const struct node_status *st = &in->report->status;
	json_t *observers = json_array();
	for (const struct node_member *m = st->members; m < st->members + st->member_count; m++) {
		struct member line;
		if (st->role == NODE_LEADER && !m->votes && m->there && !m->behind &&
			find_line(in, m->server_id, &line))
			os_json_append(observers, json_pack("{sosIsI}", "remote_socket_address",
							  address(line.host, line.peer_port), "sid",
							  (json_int_t)m->server_id, "last_zxid",
							  (json_int_t)m->match));
	}
	set_number(reply, "synced_observers", json_array_size(observers));
	os_json_set(reply, "observers", observers);
}

static bool votes(const struct admin_report *r)
{
	for (uint32_t i = 0; i < r->status.member_count; i++)
		if (r->status.members[i].server_id == r->conf->server_id)
			return r->status.members[i].votes;
	return false;
}

/* The term stands for the epoch, and the log index for the counter. */
void fill_zabstate(const struct command_input *in, json_t *reply)
{
	const struct admin_report *r = in->report;
	const struct node_status *st = &r->status;
	if (st->role == NODE_ALONE) {
		os_json_set(reply, "voting", json_false());
		os_json_set(reply, "zabstate", json_string(""));
		return;
	}
	set_number(reply, "myid", r->conf->server_id);
	os_json_set(reply, "is_leader", json_boolean(st->role == NODE_LEADER));
	os_json_set(reply, "voting", json_boolean(votes(r)));
	os_json_set(reply, "last_zxid", command_text("0x%llx", (unsigned long long)st->applied));
	set_number(reply, "zab_epoch", st->term);
	set_number(reply, "zab_counter", st->applied);
	os_json_set(reply, "zabstate",
		json_string(st->role == NODE_LOOKING  ? "election"
			    : st->not_serving != NULL ? "synchronization"
						      : "broadcast"));
}

static json_t *number_if(bool known, int64_t number)
{
	return known ? json_integer(number) : json_null();
}

static json_t *member_json(const struct command_input *in, const struct node_member *m)
{
	const struct node_status *st = &in->report->status;
	bool self = m->server_id == in->report->conf->server_id;
	bool leads = st->role != NODE_LOOKING && m->server_id == st->leader;
	bool tracked = st->role == NODE_LEADER && !self;
	struct member line;
	bool listed = find_line(in, m->server_id, &line);
	json_t *object = json_object();
	set_number(object, "id", m->server_id);
	os_json_set(object, "role",
		json_string(self       ? standing_mode(st)
			    : leads    ? "leader"
			    : m->votes ? "follower"
				       : "observer"));
	os_json_set(
		object, "peer_address", listed ? address(line.host, line.peer_port) : json_null());
	os_json_set(object, "client_address", listed ? client_address(&line) : json_null());
	os_json_set(object, "reachable", json_boolean(self || (tracked ? m->there : m->measured)));
	os_json_set(object, "state", tracked ? json_string(standing_member_state(m)) : json_null());
	/* only the leader knows how far the others are; a follower knows what it has yet to apply */
	os_json_set(object, "lag",
		tracked ? number_if(m->match > 0, (int64_t)standing_member_lag(st, m))
		: leads ? json_integer(0)
			: number_if(self && st->committed >= st->applied,
				  (int64_t)(st->committed - st->applied)));
	os_json_set(object, "round_trip_ms", number_if(!self && m->measured, m->round_trip_ms));
	os_json_set(object, "clock_skew_ms", number_if(!self && m->measured, m->skew_ms));
	return object;
}

void fill_members(const struct command_input *in, json_t *reply)
{
	const struct node_status *st = &in->report->status;
	uint32_t self = (uint32_t)in->report->conf->server_id;
	json_t *members = json_array();
	for (uint32_t i = 0; i < st->member_count; i++)
		os_json_append(members, member_json(in, &st->members[i]));
	if (st->member_count == 0)
		os_json_append(
			members, member_json(in, &(struct node_member){ .server_id = self }));
	set_number(reply, "server_id", self);
	os_json_set(reply, "leader_id",
		number_if(st->role != NODE_LOOKING, st->role == NODE_ALONE ? self : st->leader));
	set_number(reply, "term", st->term);
	os_json_set(reply, "members", members);
}
