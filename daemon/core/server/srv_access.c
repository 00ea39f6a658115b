/* Access by prefix in a shard: verdicts on reads, watches and commands, and the report of all refusals.
 *
 * Events are sent without the tree's lock, and the tree may be ahead of them. So a shard keeps its own policy, which
 * follows the feed: a change is checked against the policy as of its zxid, and so is a read. */
#include "daemon/core/server/srv_int.h"
#include "daemon/core/server/srv_withheld.h"

#include "common/policy/policy_warn.h"
#include "daemon/core/server/srv_past_policy.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

/* A client that retries must neither flood the log nor crowd out a dry run's lines about other clients. */
#define REPEAT_AFTER_MS 60000
#define REPEAT_SLOTS 256u
#define LINES_PER_SECOND 10u
#define SHOWN_BYTES 256u /* of a path, and of the identities */

/* Valid until the policy changes, or the connection's identities grow or move. */
struct decoded_caller {
	uint64_t policy_number;
	struct access_caller caller;
};

struct access_log {
	struct {
		uint64_t key;
		int64_t at_ms;
	} said[REPEAT_SLOTS];
	int64_t second;
	uint32_t lines_in_second;
};

static void set_policy(struct srv *s, const struct rt_slice *text)
{
	policy_free(s->policy);
	s->policy = text != NULL ? policy_parse(*text, NULL) : NULL;
	ASSERT(text == NULL || s->policy != NULL); /* apply has parsed the same */
	s->policy_number++;
	s->policy_known = true;
	limits_policy_changed(s);
}

void access_load(struct srv *s, const struct state *view)
{
	struct rt_slice text = { 0 };
	bool exists = state_policy(view) != NULL;
	if (exists)
		text = state_node_data(state_find(view, rt_slice_str(POLICY_PATH)));
	set_policy(s, exists ? &text : NULL);
	accounts_set(s, state_accounts(view));
}

void access_change(struct srv *s, const struct change *ch)
{
	if (state_change_is_accounts(ch))
		accounts_set(s, rt_blob_slice(ch->node.data));
	if (!state_change_is_policy(ch))
		return;
	struct rt_slice text = rt_blob_slice(ch->node.data);
	set_policy(s, ch->kind != CHANGE_DELETED ? &text : NULL);
	withheld_roles_changed(s);
}

void access_done(struct srv *s)
{
	accounts_free(s->accounts);
	policy_free(s->policy);
	past_policy_free(s->past_policy);
	rt_free(s->access_log);
}

/* --- the log */

static void put_clipped(struct rt_buf *out, struct rt_slice text)
{
	bool clipped = text.len > SHOWN_BYTES;
	rt_buf_quoted(out, clipped ? rt_slice_of(text.p, SHOWN_BYTES) : text);
	rt_buf_str(out, clipped ? "..." : "");
}

/* Begins a log line with the client's address and identities. */
static struct rt_buf *begin_line(struct srv *s, const char *peer, struct rt_vec identities)
{
	AUTO(rt_buf_done) struct rt_buf names = { .max = SIZE_MAX };
	struct rt_buf *line = &message_add(s, SRV_ACCESS)->buf;
	struct rt_reader r = rt_reader_of_vec(identities);
	struct disk_identity who;
	while (rt_left(&r) > 0 && disk_identity_decode(&r, &who) == 0) {
		if (rt_slice_is(who.scheme, "ip") || who.id.len == 0)
			continue; /* the peer's name has the address; markers have no id */
		rt_buf_str(&names, names.len > 0 ? " " : "");
		if (rt_slice_is(who.scheme, "digest"))
			who.id = digest_names_user(&s->digest_names, who.id);
		policy_show_identity(&names, who.scheme, who.id);
	}
	rt_buf_fmt(line, "%s: ", peer);
	if (names.len > 0)
		put_clipped(line, rt_slice_of(names.p, names.len));
	else
		rt_buf_str(line, "anonymous");
	return line;
}

/* Whether a refusal with this key is to be logged now. */
static bool log_admits(struct access_log *log, uint64_t key, int64_t now_ms)
{
	uint32_t slot = (uint32_t)(key >> 32) % REPEAT_SLOTS;
	if (log->said[slot].key == key && now_ms - log->said[slot].at_ms < REPEAT_AFTER_MS)
		return false;
	if (log->second != now_ms / 1000) {
		log->second = now_ms / 1000;
		log->lines_in_second = 0;
	}
	if (log->lines_in_second == LINES_PER_SECOND)
		return false;
	log->lines_in_second++;
	log->said[slot].key = key;
	log->said[slot].at_ms = now_ms;
	return true;
}

static void count_refusal(struct srv *s, const struct feed_access *what)
{
	if (what->refused)
		s->stats.access_refused++;
	else
		s->stats.access_would_refuse++;
}

/* command: the one that was asked for, or NULL. */
static void log_refusal(struct srv *s, const char *peer, struct rt_vec identities,
	const struct feed_access *what, const char *command)
{
	if (s->access_log == NULL)
		s->access_log = rt_calloc(1, sizeof *s->access_log);
	uint64_t key = rt_hash_u64(what->right * 2 + what->refused, s->config.hash_seed);
	key = rt_hash(what->path.p, what->path.len, rt_hash(identities.p, identities.bytes, key));
	if (!log_admits(s->access_log, key | 1, s->now_ms))
		return;
	struct rt_buf *line = begin_line(s, peer, identities);
	rt_buf_fmt(line, ": %s: no role grants %s on ",
		what->refused ? "access refused" : "access would be refused (dry run)",
		policy_right_name(what->right));
	put_clipped(line, what->path);
	if (command != NULL)
		rt_buf_fmt(line, ", which the command %s needs", command);
}

static void count_warnings(void *count, const struct policy_warning *warning)
{
	*(uint32_t *)count += !warning->unfinished;
}

void access_result(struct srv *s, const struct srv_conn *c, const struct result *r)
{
	const char *peer = c != NULL ? c->peer.name : "a closed connection";
	struct rt_vec identities = c != NULL ? conn_identities(c) : (struct rt_vec){ 0 };
	if (r->access.right != 0) {
		count_refusal(s, &r->access);
		if (c != NULL)
			log_refusal(s, peer, identities, &r->access, NULL);
	}
	struct rt_buf *line = r->access.changed ? begin_line(s, peer, identities) : NULL;
	if (line != NULL)
		rt_buf_fmt(line, ": changed the access policy at zxid 0x%llx; its mode is %s",
			(unsigned long long)r->zxid, policy_mode_name(policy_mode(s->policy)));
	uint32_t warnings = 0;
	if (line != NULL && s->policy != NULL)
		policy_each_warning(s->policy, count_warnings, &warnings);
	if (warnings > 0)
		rt_buf_fmt(line,
			"; %u of its lines cannot mean what they seem to: see pando access list",
			warnings);
}

/* --- verdicts */

const struct access_caller *conn_caller(const struct srv *s, struct srv_conn *c)
{
	if (c->decoded == NULL)
		c->decoded = rt_calloc(1, sizeof *c->decoded);
	struct access_caller *who = &c->decoded->caller;
	if (c->decoded->policy_number != s->policy_number || who->identities.p != c->ids.p ||
		who->identities.bytes != c->ids.len) {
		c->decoded->policy_number = s->policy_number;
		*who = caller_of(conn_identities(c));
		who->hash_seed = s->config.hash_seed;
		who->number = conn_token(c);
		caller_assign_roles(who, s->policy);
	}
	return who;
}

struct access conn_access(struct srv *s, struct srv_conn *c, uint32_t rights, struct rt_slice path)
{
	struct access request =
		access_begin_read(conn_caller(s, c), s->accounts != NULL, rights, path);
	request.work_bytes = &s->turn_bytes;
	return request;
}

static bool is_masked(const struct srv *s, const struct srv_conn *c, struct rt_slice path)
{
	if (s->accounts == NULL || !rt_slice_is(path, ACCOUNTS_PATH) || srv_conn_is_super(s, c))
		return false;
	uint32_t count;
	(void)accounts_entries(s->accounts, &count);
	return count == 0;
}

struct access read_access(struct srv *s, struct srv_conn *c, uint32_t rights, struct rt_slice path)
{
	return is_masked(s, c, path) ? access_begin(conn_caller(s, c), rights, path)
				     : conn_access(s, c, rights, path);
}

const struct node_image *read_masked(const struct srv *s, const struct srv_conn *c,
	struct rt_slice path, const struct node_image *n, struct node_image *room)
{
	if (n == NULL || !is_masked(s, c, path))
		return n;
	*room = *n;
	room->data = rt_slice_str("");
	room->stat.data_bytes = 0;
	room->acl.world_perms = WIRE_PERM_READ;
	return room;
}

bool conn_may(struct srv *s, struct srv_conn *c, uint32_t rights, struct rt_slice path,
	struct access_acl acl)
{
	struct access request = conn_access(s, c, rights, path);
	return access_decide(&request, rights, acl);
}

int32_t access_put_rights(struct srv *s, struct srv_conn *c, struct rt_buf *out)
{
	int32_t count = 0;
	for (uint32_t right = POLICY_ADMINISTRATOR; right <= POLICY_BACKUP; right *= 2) {
		if ((conn_caller(s, c)->named_rights & right) == 0)
			continue;
		RT_PUT(out, wire_client_info, rt_slice_str(POLICY_OWN_RIGHT),
			rt_slice_str(policy_right_name(right)));
		count++;
	}
	return count;
}

int32_t access_put_limits(struct srv *s, struct srv_conn *c, struct rt_buf *out)
{
	const struct access_caller *who = conn_caller(s, c);
	uint32_t role_count;
	const struct policy_limits *all = policy_limits(s->policy, &role_count);
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	int32_t count = 0;
	for (const struct policy_limits *l = all; !who->is_super && role_count-- > 0; l++) {
		for (unsigned what = 0; what < POLICY_LIMITS && policy_limits_apply(l, &who->roles);
			what++) {
			if (l->most[what] == 0)
				continue;
			rt_buf_clear(&text);
			rt_buf_fmt(&text, "%.*s %s %llu", (int)l->role.len, (const char *)l->role.p,
				policy_limit_name(what), (unsigned long long)l->most[what]);
			RT_PUT(out, wire_client_info, rt_slice_str(POLICY_OWN_LIMIT),
				rt_buf_view(&text));
			count++;
		}
	}
	return count;
}

int32_t access_put_subtrees(
	struct srv *s, struct srv_conn *c, const struct state *view, struct rt_buf *out)
{
	if (conn_access(s, c, WIRE_PERM_READ, rt_slice_str("/")).roles != POLICY_REFUSED)
		return 0;
	const struct policy_subject *who = &conn_caller(s, c)->roles;
	uint32_t rule_count;
	const struct policy_rule *rules = policy_rules(s->policy, &rule_count);
	struct wire_client_info last = { rt_slice_str(POLICY_SUBTREE), rt_slice_str("") };
	int32_t count = 0;
	for (uint32_t i = 0; i < rule_count; i++) {
		const struct policy_rule *rule = &rules[i];
		s->turn_bytes += rule->line.len;
		if ((rule->rights & WIRE_PERM_READ) == 0 || !policy_has_role(who, rule) ||
			policy_is_range(rule) || rt_slice_eq(rule->target, last.user) ||
			policy_find_grant(
				s->policy, who, WIRE_PERM_READ, path_parent(rule->target)) != NULL)
			continue;
		last.user = rule->target;
		last.auth_scheme = rt_slice_str(state_find(view, rule->target) != NULL
							? POLICY_SUBTREE
							: POLICY_MISSING_SUBTREE);
		RT_APPEND(out, wire_client_info, &last);
		count++;
	}
	return count;
}

bool access_report(struct srv *s, struct srv_conn *c, enum policy_verdict verdict, uint32_t rights,
	struct rt_slice path)
{
	if (verdict == POLICY_ALLOWED)
		return true;
	struct feed_access what = {
		.right = rights, .refused = verdict == POLICY_REFUSED, .path = path
	};
	count_refusal(s, &what);
	log_refusal(s, c->peer.name, conn_identities(c), &what, NULL);
	conn_audit_denied(s, c, "role", path, !what.refused);
	return !what.refused;
}

bool srv_may_monitor(struct srv *s, const struct state *view, const char *peer,
	struct rt_vec identities, const char *command)
{
	enum policy_verdict verdict = access_to_monitor(state_policy(view), identities);
	if (verdict == POLICY_ALLOWED)
		return true;
	struct feed_access what = { .right = POLICY_MONITOR,
		.refused = verdict == POLICY_REFUSED,
		.path = rt_slice_str("/") };
	count_refusal(s, &what);
	log_refusal(s, peer, identities, &what, command);
	audit_record(&s->config.audit,
		&(struct audit_event){ .kind = what.refused ? AUDIT_DENIED : AUDIT_DRY_RUN,
			.operation = command,
			.reason = "role",
			.identities = identities });
	return !what.refused;
}

bool srv_word_may_monitor(struct srv *s, const struct state *view, const struct srv_word *word)
{
	const struct srv_conn *c = conn_by_token(s, word->conn);
	return c != NULL && srv_may_monitor(s, view, c->peer.name, conn_identities(c), word->word);
}
