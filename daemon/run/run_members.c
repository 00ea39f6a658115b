#include "daemon/run/run_members.h"

static void copy_host(char to[RUN_HOST_BYTES], struct rt_slice host)
{
	if (host.len == 0 || host.len >= RUN_HOST_BYTES ||
		member_is_anywhere(&(struct member){ .host = host }))
		return;
	memcpy(to, host.p, host.len);
	to[host.len] = '\0';
}

/* Takes the addresses from a server line, in place of any from an earlier line. */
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

size_t run_list_members(struct run *r, struct listed_member ret[NODE_MEMBERS_MAX])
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
