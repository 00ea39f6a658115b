/* The servers of the ensemble, and which of them this one is.
 *
 * M1: members are in rising order of their ids, without doubles. */
#include "daemon/conf/conf_int.h"

#include "common/text/utf8.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"

static void member_done(struct run_conf_member *m)
{
	rt_free(m->host);
	rt_free(m->address);
	rt_free(m->text);
	rt_free(m->secure);
	rt_free(m->at);
}

void run_conf_members_done(struct run_conf *conf)
{
	for (size_t i = 0; i < conf->member_count; i++)
		member_done(&conf->members[i]);
	rt_free(conf->members);
	rt_free(conf->peer_host);
	conf->members = NULL;
	conf->member_count = 0;
	conf->peer_host = NULL;
}

/* What a print function appends, as a string that the caller owns. */
static char *printed(void (*print)(const struct member *, struct rt_buf *), const struct member *m)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	print(m, &b);
	char *s = run_conf_copy((const char *)b.p, b.len);
	rt_buf_done(&b);
	return s;
}

/* The place of an id, or where it belongs. */
static size_t place_of(const struct run_conf *conf, uint32_t id)
{
	size_t i = 0;
	while (i < conf->member_count && conf->members[i].id < id)
		i++;
	return i;
}

static bool is_member(const struct run_conf *conf, size_t at, uint32_t id)
{
	return at < conf->member_count && conf->members[at].id == id;
}

/* ZooKeeper 3.10 adds a part for TLS, before which the plain one may be empty: HOST:2888:3888;;2281. That part stays
 * out of the replicated membership, since older members and ZooKeeper's older clients cannot parse it. */
static int parse_line(
	const char *line, struct member *ret, const char **ret_secure, struct rt_err *ret_err)
{
	const char *plain = strchr(line, ';'), *secure = plain != NULL ? strchr(plain + 1, ';') : NULL;
	if (secure == NULL)
		return member_parse(rt_slice_str(line), ret, ret_err);
	const char *end = secure == plain + 1 ? plain : secure;
	struct member tls;
	*ret_secure = secure + 1;
	return member_parse(rt_slice_of(line, (size_t)(end - line)), ret, ret_err)
		       ?: member_parse_client(rt_slice_str(secure + 1), &tls, ret_err);
}

int run_conf_take_member(struct run_conf *conf, const char *key, const char *value,
	const char *where, struct rt_buf *notices, struct rt_err *ret_err)
{
	uint32_t id;
	if (!member_parse_id(rt_slice_str(strrchr(key, '.') + 1), &id) || id > MEMBER_ID_MAX)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: %.*s: the server id must be from 0 to 255", where, CUT(key));
	struct member m;
	struct rt_err why;
	const char *secure = NULL;
	int r = parse_line(value, &m, &secure, &why);
	if (r < 0) {
		struct rt_buf b;
		rt_buf_init(&b, 4096);
		run_conf_say(&b, rt_slice_str(value));
		r = rt_err_set(ret_err, r, "%s: %.*s=%.*s: %s", where, CUT(key), (int)b.len,
			(const char *)b.p, why.text);
		rt_buf_done(&b);
		return r;
	}
	member_complete(&m);
	size_t at = place_of(conf, id);
	if (is_member(conf, at, id)) {
		run_conf_notice(notices, "%s: duplicate key server.%u; this line overrides %s",
			where, (unsigned)id, conf->members[at].at);
		member_done(&conf->members[at]);
	} else {
		conf->members = rt_realloc(
			conf->members, (conf->member_count + 1) * sizeof conf->members[0]);
		memmove(&conf->members[at + 1], &conf->members[at],
			(conf->member_count - at) * sizeof conf->members[0]); /* M1 */
		conf->member_count++;
	}
	conf->members[at] = (struct run_conf_member){
		.id = id,
		.observer = m.observer,
		.host = run_conf_copy((const char *)m.host.p, m.host.len),
		.peer_port = m.peer_port,
		.address = printed(member_print_address, &m),
		.text = printed(member_print, &m),
		.secure = secure != NULL ? run_conf_copy(secure, strlen(secure)) : NULL,
		.at = run_conf_copy(where, strlen(where)),
	};
	return 0;
}

const struct run_conf_member *run_conf_self(const struct run_conf *conf)
{
	size_t at = place_of(conf, (uint32_t)conf->server_id);
	return is_member(conf, at, (uint32_t)conf->server_id) ? &conf->members[at] : NULL;
}

bool run_conf_reach(
	const struct run_conf *conf, uint32_t id, const struct member *m, struct rt_buf *out)
{
	size_t begin = out->len, at = place_of(conf, id);
	if (!member_is_anywhere(m))
		member_print_address(m, out);
	bool known = out->len > begin;
	if (!is_member(conf, at, id))
		return known;
	const char *address = conf->members[at].address;
	struct member own = { .host = rt_slice_str(conf->members[at].host) };
	if (member_is_anywhere(&own) ||
		(known && rt_slice_is(rt_slice_of(out->p + begin, out->len - begin), address)))
		return known;
	if (known)
		rt_buf_char(out, ',');
	rt_buf_str(out, address);
	return true;
}

static void read_dynamic_file(struct run_conf *conf, struct run_conf_report *report)
{
	if (conf->dynamic_file == NULL)
		return;
	if (conf->member_count > 0) {
		run_conf_fail(report,
			"%s: server.%u cannot be combined with dynamicConfigFile (%s); keep all "
			"server lines in one of the two files",
			conf->members[0].at, (unsigned)conf->members[0].id,
			run_conf_given_at(conf, "dynamicConfigFile"));
		conf->members_incomplete = true;
		return;
	}
	conf->in_dynamic_file = true;
	if (!run_conf_take_file(conf, conf->dynamic_file, report))
		conf->members_incomplete = true;
	conf->in_dynamic_file = false;
	if (!conf->members_incomplete && conf->member_count == 0)
		run_conf_fail(report, "%.*s: the dynamic configuration file has no server.N lines",
			CUT(conf->dynamic_file));
}

static bool is_space(uint8_t c) { return c == ' ' || (c >= '\t' && c <= '\r'); }

static bool parse_myid(struct rt_slice text, uint32_t *ret_id)
{
	size_t begin = utf8_bom_len(text.p, text.len);
	size_t end = text.len;
	while (begin < end && is_space(text.p[begin]))
		begin++;
	while (begin < end && is_space(text.p[end - 1]))
		end--;
	return begin < end && member_parse_id(rt_slice_of(text.p + begin, end - begin), ret_id) &&
	       *ret_id <= MEMBER_ID_MAX;
}

/* The number in dataDir/myid: *ret_id stays when there is no such file. */
static int read_myid(const struct run_conf *conf, int64_t *ret_id, struct rt_err *ret_err)
{
	struct rt_buf path, raw, text;
	rt_buf_init(&path, strlen(conf->data_dir) + sizeof "/myid");
	rt_buf_str(&path, conf->data_dir);
	rt_buf_put(&path, "/myid", sizeof "/myid");
	rt_buf_init(&raw, RUN_CONF_FILE_BYTES_MAX + 2 * 4096);
	rt_buf_init(&text, 2 * raw.max);
	const char *name = (const char *)path.p;
	uint32_t id;
	int r = run_conf_read_file(name, "server id file", &raw, ret_err);
	if (r == 0)
		r = run_conf_decode(name, rt_slice_of(raw.p, raw.len), &text, ret_err);
	if (r == PANDO_ENOENT) {
		r = 0;
	} else if (r == 0 && parse_myid(rt_slice_of(text.p, text.len), &id)) {
		*ret_id = id;
	} else if (r == 0) {
		rt_buf_clear(&raw);
		run_conf_say(&raw, rt_slice_of(text.p, text.len));
		rt_buf_char(&raw, '\0');
		r = rt_err_set(ret_err, PANDO_EINVAL,
			"%.*s: expected only a server id from 0 to 255, found '%s'", CUT(name),
			(const char *)raw.p);
	}
	rt_buf_done(&raw);
	rt_buf_done(&path);
	rt_buf_done(&text);
	return r;
}

/* Who this server is: what was given, the file myid, the only server line. */
static int finish_id(struct run_conf *conf, struct rt_buf *notices, struct rt_err *ret_err)
{
	const char *at = run_conf_given_at(conf, "serverId");
	if (conf->server_id == 0 && run_conf_self(conf) == NULL)
		at = NULL; /* the default, written out: only a line server.0 makes it an id */
	int64_t in_file = -1;
	struct rt_err why;
	int r = read_myid(conf, &in_file, &why);
	if (r < 0 && conf->member_count > 0)
		return rt_err_set(ret_err, r, "%s", why.text);
	if (r < 0) /* a packet's placeholder, perhaps; a server alone needs no number */
		run_conf_notice(
			notices, "%s; ignored, because there are no server.N lines", why.text);
	if (at != NULL && in_file >= 0 && in_file != conf->server_id)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: the server id is %ld, but %.*s/myid says %ld; correct one of them, "
			"and check that this is not another member's data directory",
			at, (long)conf->server_id, CUT(conf->data_dir), (long)in_file);
	if (at == NULL && in_file >= 0)
		conf->server_id = in_file;
	else if (at == NULL && conf->member_count == 1)
		conf->server_id = conf->members[0].id;
	else if (at == NULL && conf->member_count > 1)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%zu servers are configured, but this one has no server id; put it in "
			"%.*s/myid, or use --id N or serverId",
			conf->member_count, CUT(conf->data_dir));
	if (conf->member_count > 0 && run_conf_self(conf) == NULL)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"the server id is %ld (%s), but there is no server.%ld line (%s has "
			"server.%u); add one or correct the id",
			(long)conf->server_id, at != NULL ? at : "myid", (long)conf->server_id,
			conf->members[0].at, (unsigned)conf->members[0].id);
	return 0;
}

static void check_members(const struct run_conf *conf, struct run_conf_report *report)
{
	size_t voters = 0;
	if (conf->member_count > RUN_CONF_MEMBERS_MAX)
		run_conf_fail(report, "%s: %zu servers are configured, but the limit is %u",
			conf->members[RUN_CONF_MEMBERS_MAX].at, conf->member_count,
			RUN_CONF_MEMBERS_MAX);
	for (size_t i = 0; i < conf->member_count; i++) {
		const struct run_conf_member *m = &conf->members[i];
		voters += !m->observer;
		size_t j = 0;
		while (j < i && !member_same_address(
					rt_slice_str(m->text), rt_slice_str(conf->members[j].text)))
			j++;
		if (j < i)
			run_conf_fail(report,
				"%s: server.%u has the same peer address as server.%u (%s): %.*s",
				m->at, (unsigned)m->id, (unsigned)conf->members[j].id,
				conf->members[j].at, CUT(m->address));
	}
	if (conf->members_incomplete)
		return;
	if (conf->member_count > 0 && voters == 0)
		run_conf_fail(report,
			"%s: all members are observers; at least one must be a participant",
			conf->members[0].at);
	if (voters == 2)
		run_conf_notice(report->notices,
			"an ensemble of 2 voting members loses its quorum if either fails; add a third");
	else if (voters > 2 && voters % 2 == 0)
		run_conf_notice(report->notices,
			"%zu voting members tolerate no more failures (%zu) than %zu would", voters,
			(voters - 1) / 2, voters - 1);
}

/* Clients are served where the own line says, unless other keys say it. */
static int take_listener(struct run_conf *conf, const struct member *m, bool is_secure,
	struct rt_buf *notices, struct rt_err *ret_err)
{
	const struct run_conf_member *self = run_conf_self(conf);
	const char *port_key = is_secure ? "secureClientPort" : "clientPort";
	const char *addr_key = is_secure ? "secureClientPortAddress" : "clientPortAddress";
	int64_t *port = is_secure ? &conf->secure_port : &conf->client_port;
	struct run_conf_match addr = run_conf_lookup(addr_key, strlen(addr_key));
	char **port_at = &conf->set_at[run_conf_place(port_key)];
	if (*port_at == NULL) {
		*port = m->client_port;
		run_conf_replace(port_at, self->at);
	} else if (*port != m->client_port && strncmp(*port_at, "--", 2) != 0) {
		/* an option may well ask for another port than the file does */
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: %s=%ld conflicts with client port %ld of server.%u (%s); "
			"remove one of them",
			*port_at, port_key, (long)*port, (long)m->client_port, (unsigned)self->id,
			self->at);
	}
	if (conf->set_at[addr.at] != NULL || rt_slice_is(m->client_host, "0.0.0.0"))
		return 0; /* the latter is all addresses, IPv6 included, as clientPort alone is */
	char *text = run_conf_copy((const char *)m->client_host.p, m->client_host.len);
	int r = run_conf_set_used(conf, addr.row, text, self->at, ret_err);
	rt_free(text);
	if (r == 0)
		run_conf_replace(&conf->set_at[addr.at], self->at);
	run_conf_notice(notices, "%s: listening on the %sclient address of server.%u", self->at,
		is_secure ? "secure " : "", (unsigned)self->id);
	return r;
}

static int finish_client(struct run_conf *conf, struct rt_buf *notices, struct rt_err *ret_err)
{
	const struct run_conf_member *self = run_conf_self(conf);
	struct member m, tls = { .client_host = rt_slice_str("0.0.0.0") };
	int r = member_parse(rt_slice_str(self->text), &m, ret_err);
	ASSERT(r == 0);
	if (self->secure != NULL)
		r = member_parse_client(rt_slice_str(self->secure), &tls, ret_err)
			    ?: take_listener(conf, &tls, true, notices, ret_err);
	if (m.client_port >= 0)
		return r ?: take_listener(conf, &m, false, notices, ret_err);
	if (run_conf_given_at(conf, "clientPort") == NULL && conf->peer_port != 0 &&
		conf->secure_port == 0)
		run_conf_notice(notices,
			"%s: no client port configured: listening on 127.0.0.1:%ld "
			"only; set clientPort=%ld to listen on all addresses",
			self->at, (long)conf->client_port, (long)conf->client_port);
	return r;
}

void run_conf_finish_members(struct run_conf *conf, struct run_conf_report *report)
{
	read_dynamic_file(conf, report);
	/* With a line missing, errors about this server's own line would only mislead. */
	bool identified = !conf->members_incomplete &&
			  run_conf_passed(report, finish_id(conf, report->notices, &report->why));
	check_members(conf, report);
	if (!identified || conf->member_count == 0)
		return;
	const struct run_conf_member *self = run_conf_self(conf);
	if (conf->member_count > 1 || !conf->standalone) {
		struct member m = { .host = rt_slice_str(self->host) };
		bool everywhere = conf->peers_everywhere || member_is_anywhere(&m);
		conf->peer_port = self->peer_port;
		run_conf_replace(&conf->peer_host, everywhere ? NULL : self->host);
	}
	run_conf_passed(report, finish_client(conf, report->notices, &report->why));
}
