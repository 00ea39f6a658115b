/* Who belongs to the ensemble. Raft knows votes; what else is known of a member stands in its member_extra: the line of
 * the configuration, which says whether it is meant to vote, and the data folder that belongs to it.
 *
 * C1  nobody gets a vote before the log is there: who is meant to vote, and does not yet, gets it from the leader
 *     when it has caught up, whoever leads by then
 * C2  a member's folder is known before that member counts: a wiped one is let in again by an entry, while it has no
 *     vote; another folder of the same number is refused by everybody
 *
 * C3  a client's wish is granted once: the list of members names those that were, lately, so that every later leader
 *     knows it, and says so to whoever has to ask again
 *
 * A client's wish goes to the leader, which makes one change of it; it is answered when that is committed and applied
 * where the client is. Which servers exist, and who may want something else, is for the client's server to look at. */
#include "common/text/properties.h"
#include "daemon/base/member.h"
#include "daemon/core/node/node_int.h"
#include "daemon/core/node/members/node_list.h"
#include "daemon/core/server/srv.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "schema/wire_gen.h"

#define LOOK_MS 50           /* so often the leader looks whether something is to be done */
#define TELL_MS 1000         /* so often it is told what it has not answered: both can be lost */
#define GIVE_UP_MS 3000      /* without a leader: whoever asked should ask somebody else */
#define ANSWERS_KEPT 16u     /* of changes, for servers that ask again in the same term */

static bool list_read(const struct node *n, struct list *ret)
{
	return list_decode(raft_members(n->raft), ret);
}

static bool same_wish(const struct disk_change_made *a, const struct disk_change_made *b)
{
	return a->asker == b->asker && a->number == b->number;
}

static bool is_observer(struct rt_slice address)
{
	struct member m;
	return member_parse(address, &m, NULL) == 0 && m.observer;
}

/* ---- what is known of them ---- */

uint32_t members_place(const struct node *n, uint32_t server_id)
{
	uint32_t i = 0;
	while (i < n->member_count && n->members[i] != server_id)
		i++;
	return i;
}

static bool is_known(const uint8_t folder_id[16])
{
	static const uint8_t none[16];
	return memcmp(folder_id, none, sizeof none) != 0;
}

/* C2: who was met long ago may have been wiped since, and let in again by another leader. A list that names another
 * folder than one before it knows better; one that was made before anybody had met this one does not. */
static void compare_folder(const struct node *n, const struct list *l, struct node_folder *f)
{
	if (!list_has(l, f->server_id))
		return;
	const uint8_t *listed = l->extra[list_place(l, f->server_id)].folder_id;
	if (memcmp(listed, f->folder_id, sizeof f->folder_id) == 0)
		f->listed_index = n->members_index;
	else if (is_known(listed) && f->listed_index != 0 && n->members_index > f->listed_index)
		*f = (struct node_folder){ .server_id = f->server_id, .level = f->level };
	else
		f->listed_index = 0;
}

void members_learn(struct node *n)
{
	struct list l;
	for (uint32_t i = 0; i < n->member_count && list_read(n, &l); i++)
		if (!list_has(&l, n->members[i]))
			n->left_ms = n->now_ms;
	uint32_t before[NODE_MEMBERS_MAX], before_count = n->member_count;
	memcpy(before, n->members, sizeof before);
	n->member_count = 0;
	n->members_index = n->now.members_index;
	n->members_changed = true;
	if (!list_read(n, &l))
		return;
	for (uint32_t i = 0; i < n->changes.met_count; i++)
		compare_folder(n, &l, &n->changes.met[i]);
	files_learn(n, &l);
	n->voters = 0;
	n->votes = false;
	n->leaves = n->members_index != 0 && !list_has(&l, n->config.server_id);
	for (uint32_t i = 0; i < l.count; i++) {
		if (l.v[i].id == n->config.server_id) {
			n->votes = l.v[i].votes != 0;
			n->leaves = l.leaves >> i & 1;
			continue;
		}
		if (l.v[i].votes)
			n->voters |= UINT64_C(1) << n->member_count;
		n->members[n->member_count++] = l.v[i].id;
	}
	/* places among them have other meanings now */
	n->room.others = 0;
	/* A member that returns with an empty disk changes the list too, but not the places. */
	if (n->leads && (n->member_count != before_count ||
				memcmp(before, n->members, before_count * sizeof *before) != 0))
		clock_begin(&n->clock, n->now_ms);
}

bool node_member_at(
	const struct node *n, uint32_t i, uint32_t *ret_server_id, struct rt_slice *ret_address)
{
	struct list l;
	if (!list_read(n, &l) || i >= l.count)
		return false;
	*ret_server_id = l.v[i].id;
	*ret_address = l.extra[i].address;
	return true;
}

bool node_folder_of(const struct node *n, uint32_t server_id, uint8_t ret_folder_id[16])
{
	struct list l;
	if (!list_read(n, &l) || !list_has(&l, server_id))
		return false;
	memcpy(ret_folder_id, l.extra[list_place(&l, server_id)].folder_id, 16);
	return is_known(ret_folder_id);
}

void members_met(struct node *n, uint32_t server_id, const uint8_t folder_id[16], uint32_t level)
{
	struct node_changes *c = &n->changes;
	uint32_t i = 0;
	while (i < c->met_count && c->met[i].server_id != server_id)
		i++;
	if (i ==
		NODE_MEMBERS_MAX) /* in the place of one that is no member; this server has the first */
		for (i = 1; i < NODE_MEMBERS_MAX &&
			    members_place(n, c->met[i].server_id) < n->member_count;)
			i++;
	if (i == NODE_MEMBERS_MAX)
		return;
	c->met[i] = (struct node_folder){ .server_id = server_id, .level = level };
	memcpy(c->met[i].folder_id, folder_id, sizeof c->met[i].folder_id);
	c->met_count += i == c->met_count;
	struct list l;
	if (n->raft != NULL && list_read(n, &l))
		compare_folder(n, &l, &c->met[i]);
}

/* C2: raft must not learn that a wiped member resyncs before the entry with its new directory has
 * been appended. The resync could be committed without that entry, and after a crash everybody would
 * refuse the member. It sends the message again. */
bool members_defer_resync(const struct node *n, const struct peer_header *h, struct rt_reader body)
{
	if (h->kind != PEER_MESSAGE_APPENDED)
		return false;
	for (uint32_t i = 0; i < n->changes.met_count; i++) {
		const struct node_folder *f = &n->changes.met[i];
		if (f->server_id != h->from || f->listed_index != 0)
			continue;
		struct peer_appended m;
		uint8_t listed[sizeof f->folder_id];
		return peer_appended_decode(&body, &m) == 0 && m.mending != 0 &&
		       is_known(f->folder_id) && node_folder_of(n, h->from, listed) &&
		       memcmp(listed, f->folder_id, sizeof listed) != 0;
	}
	return false;
}

/* C2. True when the list has changed. */
static bool put_folders(const struct node *n, struct list *l)
{
	bool changed = false;
	for (uint32_t i = 0; i < n->changes.met_count; i++) {
		const struct node_folder *f = &n->changes.met[i];
		uint32_t at = list_place(l, f->server_id);
		if (!list_has(l, f->server_id) || !is_known(f->folder_id) ||
			memcmp(l->extra[at].folder_id, f->folder_id, sizeof f->folder_id) == 0)
			continue;
		memcpy(l->extra[at].folder_id, f->folder_id, sizeof f->folder_id);
		changed = true;
	}
	return changed;
}

/* What that server's hello said; 0 if it has not been met. */
static uint32_t level_of(const struct node *n, uint32_t server_id)
{
	for (uint32_t i = 0; i < n->changes.met_count; i++)
		if (n->changes.met[i].server_id == server_id)
			return n->changes.met[i].level;
	return 0;
}

/* C2: a member that has no folder yet has never taken part. */
static bool has_taken_part(const struct node *n, uint32_t server_id)
{
	uint8_t folder_id[16];
	return node_folder_of(n, server_id, folder_id);
}

/* Entries use only what every member supports, so that old and new releases can serve side by side. A member that this
 * server has not met since it started may run the oldest release. But a new ensemble does not wait for its last member,
 * or its first nodes would get the oldest rules. */
static uint32_t members_agreed_level(const struct node *n)
{
	uint32_t level = n->config.level_max;
	for (uint32_t i = 0; i < n->member_count; i++) {
		uint32_t of_member = level_of(n, n->members[i]);
		if (of_member == 0 && has_taken_part(n, n->members[i]))
			of_member = DISK_OLDEST_LEVEL;
		level = of_member != 0 && of_member < level ? of_member : level;
	}
	return level > n->level ? level : n->level;
}

/* Shards learn of a raised level from an entry. A new session makes one, but one whose writes are refused for the old
 * level does not. */
static void log_level(struct node *n)
{
	if (n->level == n->applied_level || n->first_members == NULL ||
		n->clock.sessions.count == 0 || raft_last_index(n->raft) > n->applied ||
		!members_accept_clients(n))
		return;
	struct rt_writer w;
	struct own_entry *x = own_begin(DISK_ENTRY_KIND_NOOP, 0, &w);
	own_propose(n, x, &w);
}

bool members_has_caught_up(const struct node *n, uint32_t server_id)
{
	struct raft_peer_status p;
	return raft_peer_status(n->raft, server_id, &p) && !p.mending &&
	       p.progress == RAFT_STREAMING && p.match + MEMBERS_LAG_MAX >= n->now.committed &&
	       n->now_ms - p.heard_ms < n->now.election_ms;
}

/* C1. True when somebody is given a vote: one at a time, so that a majority is never made of newcomers. But the voters
 * that confirm a tree come in one change, since fewer could elect a leader without this server (K4). */
static bool give_vote(const struct node *n, struct list *l)
{
	uint32_t others = (uint32_t)__builtin_popcountll(n->voters);
	for (uint32_t i = 0; i < l->count; i++) {
		if (l->v[i].votes || is_observer(l->extra[i].address) ||
			!members_has_caught_up(n, l->v[i].id))
			continue;
		l->v[i].votes = RAFT_VOTER;
		if (!claims_await_more(n, ++others))
			return true;
	}
	return false;
}

/* ---- what clients want ---- */

void members_done(struct node *n)
{
	for (size_t i = 0; i < n->changes.count; i++)
		rt_blob_unref(n->changes.v[i].request);
	rt_free(n->changes.v);
}

/* "leader=ID", alone in the joining servers, asks for a leadership transfer. To ZooKeeper it is a malformed line. */
static uint32_t requested_leader(const struct peer_reconfig *q)
{
	static const char prefix[] = "leader=";
	const size_t skip = sizeof prefix - 1;
	struct rt_slice text = q->joining_servers;
	uint32_t id;
	bool valid = q->leaving_servers.len == 0 && q->new_members.len == 0 && text.len > skip &&
		     memcmp(text.p, prefix, skip) == 0 &&
		     member_parse_id(rt_slice_of(text.p + skip, text.len - skip), &id);
	return valid ? id : MEMBER_ID_NONE;
}

static struct node_change *change_add(struct node *n, const struct peer_reconfig *q)
{
	struct node_changes *c = &n->changes;
	RT_MAKE_ROOM(c->v, c->count, c->cap, 4);
	size_t bytes = peer_reconfig_size(q);
	uint8_t *p = rt_alloc(bytes);
	struct rt_writer w = rt_writer_of(p, bytes);
	peer_reconfig_encode(&w, q);
	struct node_change *x = &c->v[c->count++];
	*x = (struct node_change){ .name = { q->asker, q->number },
		.leader = requested_leader(q),
		.request = rt_blob_new(rt_slice_of(p, bytes)) };
	rt_free(p);
	return x;
}

static void change_remove(struct node *n, size_t i)
{
	struct node_changes *c = &n->changes;
	rt_blob_unref(c->v[i].request);
	c->count--;
	memmove(&c->v[i], &c->v[i + 1], (c->count - i) * sizeof *c->v);
}

static bool is_own(const struct node *n, const struct node_change *x)
{
	return x->from == n->config.server_id;
}

void members_ask(struct node *n, const struct node_event *ev)
{
	struct wire_reconfig_request q = { 0 };
	struct rt_reader r = rt_reader_of(ev->message.p, ev->message.len);
	int rc = wire_reconfig_request_decode(&r, &q);
	bool denied = ev->write_number == SRV_RECONFIG_DENIED;
	bool numbered = ev->write_number != 0 && !denied;
	struct peer_reconfig wish = {
		.asker = numbered ? (uint64_t)ev->session_id : n->changes.asker,
		.number = numbered ? (uint64_t)ev->write_number : ++n->changes.number,
		.joining_servers = q.joining_servers,
		.leaving_servers = q.leaving_servers,
		.new_members = q.new_members,
		.config_version = q.config_version,
	};
	struct node_change *x = change_add(n, &wish);
	x->denied = denied;
	x->told_ms = n->now_ms;
	x->from = n->config.server_id;
	x->shard = ev->shard;
	x->number = ev->number;
	x->answered = rc != 0;
	x->err = ZK_MARSHALLING_ERROR;
}

/* The next of a list that is separated by commas, without blanks around it. */
static bool next_part(struct rt_slice *rest, struct rt_slice *ret)
{
	if (rest->p == NULL || rest->len == 0)
		return false;
	const uint8_t *comma = memchr(rest->p, ',', rest->len);
	uint32_t len = comma != NULL ? (uint32_t)(comma - rest->p) : rest->len;
	*ret = (struct rt_slice){ rest->p, len };
	uint32_t used = comma != NULL ? len + 1 : len;
	rest->p += used;
	rest->len -= used;
	while (ret->len > 0 && ret->p[0] <= ' ') {
		ret->p++;
		ret->len--;
	}
	while (ret->len > 0 && ret->p[ret->len - 1] <= ' ')
		ret->len--;
	return true;
}

/* server.N=LINE. Who votes goes on to, unless it is to observe from now on; others get their votes later (C1).
 * The line is copied to `lines`, which must not have to grow. */
static bool join(
	struct list *l, const struct list *before, const struct property *p, struct rt_buf *lines)
{
	static const char prefix[] = "server.";
	const size_t skip = sizeof prefix - 1;
	struct member m;
	uint32_t id;
	if (p->key.len <= skip || memcmp(p->key.p, prefix, skip) != 0 ||
		!member_parse_id(rt_slice_of(p->key.p + skip, p->key.len - skip), &id) ||
		member_parse(p->value, &m, NULL) != 0)
		return false;
	ASSERT(p->value.len <= lines->cap - lines->len);
	struct rt_slice line = rt_slice_of(lines->p + lines->len, p->value.len);
	rt_buf_slice(lines, p->value);
	bool votes = list_has(before, id) && before->v[list_place(before, id)].votes && !m.observer;
	return list_put(l, id, votes ? RAFT_VOTER : 0, line);
}

/* As in ZooKeeper, the text is a properties file in which a comma also ends a line. A full list may
 * have the version line of /zookeeper/config, which is ignored. */
static bool join_all(struct list *l, const struct list *before, struct rt_slice text, bool full,
	struct rt_buf *lines)
{
	if (text.len == 0)
		return true;
	uint8_t *copy = rt_alloc(text.len);
	for (uint32_t i = 0; i < text.len; i++)
		copy[i] = text.p[i] == ',' ? '\n' : text.p[i];
	struct properties reader;
	struct property p;
	properties_init(&reader, rt_slice_of(copy, text.len), LIST_LINE_BYTES);
	bool good = rt_buf_reserve(lines, text.len); /* unescaping only shortens */
	while (good && properties_next(&reader, &p))
		good = p.error == PROPERTY_OK &&
		       ((full && rt_slice_is(p.key, "version")) || join(l, before, &p, lines));
	properties_done(&reader);
	rt_free(copy);
	return good && lines->len > 0;
}

static bool hides_client_addresses(const struct node *n, const struct list *l)
{
	struct member m;
	for (uint32_t i = 0; i < l->count; i++)
		if (member_parse(l->extra[i].address, &m, NULL) == 0 && !m.observer && m.client_port < 0)
			return true;
	return false;
}

/* A list that is read from /zookeeper/config and written back must not lose what the node hides. The completed lines
 * point into `lines`. */
static void keep_client_addresses(struct list *l, const struct list *before, struct rt_buf *lines)
{
	size_t starts[NODE_MEMBERS_MAX + 1] = { 0 };
	for (uint32_t i = 0; i < l->count; i++) {
		struct rt_slice line = l->extra[i].address, old = line;
		struct member now, was;
		if (list_has(before, l->v[i].id))
			old = before->extra[list_place(before, l->v[i].id)].address;
		if (member_same_address(line, old) && member_parse(line, &now, NULL) == 0 &&
			member_parse(old, &was, NULL) == 0 && now.client_port < 0 && was.client_port >= 0) {
			now.client_host = was.client_host;
			now.client_port = was.client_port;
			member_print(&now, lines);
		}
		starts[i + 1] = lines->len;
	}
	for (uint32_t i = 0; i < l->count; i++)
		if (starts[i + 1] > starts[i])
			l->extra[i].address = rt_slice_of(lines->p + starts[i], starts[i + 1] - starts[i]);
}

/* Whether the request sets this member's line. Only such lines are validated, so that a bad list
 * that an earlier version accepted can be repaired step by step. */
static bool is_changed(const struct list *l, uint32_t i, const struct list *before)
{
	return !list_has(before, l->v[i].id) ||
	       !rt_slice_eq(
		       l->extra[i].address, before->extra[list_place(before, l->v[i].id)].address);
}

static bool shares_address(const struct list *l, const struct list *before)
{
	for (uint32_t i = 0; i < l->count; i++)
		for (uint32_t k = 0; k < l->count; k++)
			if (k != i && is_changed(l, i, before) &&
				member_same_address(l->extra[i].address, l->extra[k].address))
				return true;
	return false;
}

/* Limits that ZooKeeper does not have. */
static bool ids_are_usable(const struct node *n, const struct list *l, const struct list *before)
{
	for (uint32_t i = 0; i < l->count; i++) {
		uint32_t id = l->v[i].id;
		if (is_changed(l, i, before) && id > MEMBER_ID_MAX)
			return false;
	}
	return true;
}

/* What a request makes of the members; false if it is malformed. New lines point into `lines`. */
static bool wanted(const struct list *before, const struct peer_reconfig *q, struct list *l,
	struct rt_buf *lines)
{
	struct rt_slice part, rest = q->leaving_servers;
	uint32_t id;
	bool whole = q->new_members.len > 0, some = q->joining_servers.len + rest.len > 0;
	if (whole == some)
		return false;
	*l = *before;
	while (next_part(&rest, &part)) {
		if (!member_parse_id(part, &id))
			return false;
		list_remove(l, id);
	}
	if (whole)
		l->count = 0;
	if (!join_all(l, before, whole ? q->new_members : q->joining_servers, whole, lines))
		return false;
	for (uint32_t i = 0; i < l->count; i++) {
		uint32_t was = list_place(before, l->v[i].id);
		if (list_has(before,
			    l->v[i].id)) /* a list that begins anew has forgotten the folders */
			memcpy(l->extra[i].folder_id, before->extra[was].folder_id, 16);
	}
	return !shares_address(l, before);
}

static void answer(struct node_change *x, int32_t err, uint64_t index)
{
	x->answered = true;
	x->err = err;
	x->index = index;
}

/* The checks after version and syntax, in ZooKeeper's order: the new quorum, then the ACL. pando's
 * own limits come last, so that they never replace an error that ZooKeeper would report. */
static void propose_change(
	struct node *n, struct node_change *x, const struct list *before, struct list *after)
{
	switch (raft_check_change(n->raft, after->v, after->count)) {
	case RAFT_DONE:
		break;
	case RAFT_NOT_LEADER:
	case RAFT_BUSY:
		return; /* again in a moment */
	case RAFT_NO_QUORUM:
		answer(x, ZK_NEW_CONFIG_NO_QUORUM, 0);
		return;
	case RAFT_BAD:
		answer(x, ZK_BAD_ARGUMENTS, 0);
		return;
	}
	if (x->denied) {
		answer(x, ZK_NO_AUTH, 0);
	} else if (!ids_are_usable(n, after, before)) {
		answer(x, ZK_BAD_ARGUMENTS, 0);
	} else {
		list_add_record(after, &x->name);
		files_note_reconfig(n, before, after);
		x->told = list_propose(n->raft, after) == RAFT_DONE;
	}
}

/* Success is noticed by answer_transfers, at the server that the client has asked. */
static void begin_transfer(struct node *n, struct node_change *x, const struct list *members)
{
	if (!list_has(members, x->leader) || !members->v[list_place(members, x->leader)].votes)
		answer(x, ZK_BAD_ARGUMENTS, 0);
	else if (x->transferring || !transfer_on_request(n, x->leader))
		answer(x, ZK_NEW_CONFIG_NO_QUORUM, 0); /* or raft has given up on it */
	else
		x->transferring = true;
}

/* A transfer is done once this server knows that the wanted member leads. */
static void answer_transfers(struct node *n)
{
	for (size_t i = 0; i < n->changes.count; i++) {
		struct node_change *x = &n->changes.v[i];
		if (x->answered || x->leader == MEMBER_ID_NONE)
			continue;
		if (x->denied)
			answer(x, ZK_NO_AUTH, 0);
		else if (n->now.has_leader && n->now.leader == x->leader)
			answer(x, ZK_OK, 0);
	}
}

/* The leader takes one at a time. */
static void begin_change(struct node *n, struct node_change *x, const struct list *before)
{
	struct list after;
	struct peer_reconfig q;
	struct rt_reader r = rt_reader_of(x->request->bytes, x->request->len);
	int rc = peer_reconfig_decode(&r, &q);
	ASSERT(rc == 0); /* looked at when it came */
	if (!x->denied && list_has_record(before, &x->name)) {
		answer(x, ZK_OK, n->now.members_index); /* C3 */
		return;
	}
	/* what clients see: raft only knows since when it has them, which may be when another server's state came */
	int64_t version;
	(void)state_members(n->state, &version);
	if (q.config_version != -1 && q.config_version != version) {
		answer(x, ZK_BAD_VERSION, 0);
		return;
	}
	if (x->leader != MEMBER_ID_NONE) {
		begin_transfer(n, x, before);
		return;
	}
	struct rt_buf lines, completed;
	rt_buf_init(&lines, x->request->len);
	rt_buf_init(&completed, SIZE_MAX);
	if (wanted(before, &q, &after, &lines)) {
		if (q.new_members.len > 0 && hides_client_addresses(n, before))
			keep_client_addresses(&after, before, &completed);
		propose_change(n, x, before, &after);
	} else {
		answer(x, ZK_BAD_ARGUMENTS, 0);
	}
	rt_buf_done(&completed);
	rt_buf_done(&lines);
}

static void send_answer(struct node *n, const struct node_change *x)
{
	struct peer_reconfigured m = { x->name.asker, x->name.number, x->err, x->index };
	struct rt_writer w =
		letter_begin(n, x->from, PEER_MESSAGE_RECONFIGURED, peer_reconfigured_size(&m));
	peer_reconfigured_encode(&w, &m);
}

/* At a server that does not lead. */
static void tell_leader(struct node *n)
{
	for (size_t i = 0; i < n->changes.count; i++) {
		struct node_change *x = &n->changes.v[i];
		int64_t waited_ms = n->now_ms - x->told_ms;
		if (x->answered || (x->told && waited_ms < TELL_MS))
			continue;
		if (!n->now.has_leader) {
			/* later it would be a stale wish, whose client has gone: this may be no member for days */
			if (waited_ms >= GIVE_UP_MS)
				answer(x, ZK_CONNECTION_LOSS, 0);
			continue;
		}
		x->told = true;
		x->told_ms = n->now_ms;
		/* A message kind of its own: no leader can mistake it for a permitted request. */
		uint8_t kind = x->denied ? PEER_MESSAGE_RECONFIG_CHECK : PEER_MESSAGE_RECONFIG;
		struct rt_writer w = letter_begin(n, n->now.leader, kind, x->request->len);
		rt_put_bytes(&w, x->request->bytes, x->request->len);
	}
}

/* A client's wish that is not done with: whatever is committed may end it. */
static bool any_open(const struct node *n)
{
	const struct node_changes *c = &n->changes;
	for (size_t i = 0; i < c->count; i++)
		if (!c->v[i].answered || (!is_own(n, &c->v[i]) && !c->v[i].sent))
			return true;
	return false;
}

/* Whoever leads now knows nothing of what was asked for; and others tell it themselves. */
static void look_at_term(struct node *n)
{
	struct node_changes *c = &n->changes;
	if (c->term == n->now.term)
		return;
	c->term = n->now.term;
	for (size_t i = c->count; i-- > 0;)
		if (is_own(n, &c->v[i]))
			c->v[i].told = c->v[i].transferring = false;
		else
			change_remove(n, i);
}

bool members_settled(const struct node *n)
{
	return !n->now.joint && n->now.members_index <= n->now.committed;
}

/* Whether the configuration names members that the log does not have yet. */
static bool is_unlisted(const struct node *n)
{
	struct list l;
	return n->now.members_index == 0 && n->first_members != NULL && list_read(n, &l) &&
	       l.count > 0 && l.extra[0].address.p != NULL;
}

bool members_accept_clients(const struct node *n)
{
	return raft_accepts(n->raft) && !is_unlisted(n) && !n->claims.unconfirmed; /* K4 */
}

void members_tick(struct node *n)
{
	struct list now;
	struct node_changes *c = &n->changes;
	look_at_term(n);
	answer_transfers(n);
	files_tick(n);
	if (n->leads)
		n->level = members_agreed_level(n);
	/* On followers too, since a new leader may complete a joint change before its first tick. */
	raft_set_members_level(n->raft, MEMBER_CLIENTS_LEVEL);
	if (!n->leads) {
		tell_leader(n);
		return;
	}
	if (n->now_ms < c->look_ms && !any_open(n) && !is_unlisted(n))
		return;
	c->look_ms = n->now_ms + LOOK_MS;
	log_level(n);
	bool settled = members_settled(n);
	for (size_t i = c->count; i-- > 0;) {
		struct node_change *x = &c->v[i];
		if (x->told && !x->answered && settled)
			answer(x, ZK_OK, n->now.members_index);
		if (x->answered && !is_own(n, x) && !x->sent) {
			send_answer(n, x);
			x->sent = true;
		}
	}
	while (c->count > ANSWERS_KEPT && c->v[0].sent)
		change_remove(n, 0);
	if (!settled || n->now.members_index > n->applied || !raft_accepts(n->raft) ||
		!list_read(n, &now))
		return;
	for (size_t i = 0; i < c->count; i++) {
		if (c->v[i].answered)
			continue;
		begin_change(n, &c->v[i], &now);
		if (!c->v[i].answered) /* refused requests must not hold up the next */
			return;
	}
	if (now.count == 0 || now.extra[0].address.p == NULL)
		return; /* a server alone, which no configuration names: its log is its own, and needs no list */
	bool first = n->now.members_index == 0;
	if (put_folders(n, &now) || first || list_needs_completion(&now) ||
		state_shows_partial_addresses(n->state) ||
		(!files_follow(n, &now) && give_vote(n, &now)))
		(void)list_propose(n->raft, &now); /* whatever hinders it, the next tick tries again */
}

void members_receive_reconfig(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_reconfig q;
	if (peer_reconfig_decode(r, &q) != 0 || h->term != n->now.term || !n->leads)
		return;
	look_at_term(n);
	struct disk_change_made name = { q.asker, q.number };
	for (size_t i = 0; i < n->changes.count; i++) {
		struct node_change *x = &n->changes.v[i];
		if (x->from == h->from && same_wish(&x->name, &name)) {
			x->sent = false;
			return;
		}
	}
	struct node_change *x = change_add(n, &q);
	x->from = h->from;
	x->denied = h->kind == PEER_MESSAGE_RECONFIG_CHECK;
}

void members_receive_reconfigured(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_reconfigured m;
	if (peer_reconfigured_decode(r, &m) != 0 || h->term != n->now.term)
		return;
	struct disk_change_made name = { m.asker, m.number };
	for (size_t i = 0; i < n->changes.count; i++) {
		struct node_change *x = &n->changes.v[i];
		if (is_own(n, x) && !x->answered && same_wish(&x->name, &name))
			answer(x, m.err, m.index);
	}
}

bool node_next_reconfigured(struct node *n, struct node_reconfigured *ret)
{
	for (size_t i = 0; i < n->changes.count; i++) {
		const struct node_change *x = &n->changes.v[i];
		if (!x->answered || !is_own(n, x) || x->index > n->applied)
			continue;
		*ret = (struct node_reconfigured){ x->shard, x->number, x->err };
		change_remove(n, i);
		return true;
	}
	return false;
}
