#include "daemon/core/node/members/node_hello.h"

#include <string.h>

#include "daemon/base/member.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_buf.h"

/* ---- reading ---- */

static bool has_host(const struct admit_config *config, struct rt_slice host)
{
	struct member m;
	for (size_t i = 0; i < config->line_count; i++)
		if (member_parse(config->lines[i].text, &m, NULL) == 0 && rt_slice_eq(m.host, host))
			return true;
	return false;
}

static void read_lines(const struct admit *a, struct hello *h)
{
	h->other_hosts = h->base.members.len > 0;
	struct rt_reader r = rt_reader_of(h->base.members.p, h->base.members.len);
	struct peer_server_line line;
	while (rt_left(&r) > 0 && peer_server_line_decode(&r, &line) == 0) {
		struct member m;
		struct rt_err err;
		bool parsed = member_parse(line.address, &m, &err) == 0;
		bool votes = !parsed || !m.observer;
		h->other_hosts = h->other_hosts && !(parsed && has_host(&a->config, m.host));
		h->voters += votes;
		if (line.server_id != h->base.from)
			continue;
		h->address = line.address;
		h->votes = votes;
	}
}

static void read_more(const struct admit *a, const struct peer_hello_more *more, struct hello *h)
{
	struct peer_hello_member member;
	struct peer_hello_founder founder;
	h->members_index = more->members_index;
	h->may_found = more->may_found;
	if (more->address.len > 0)
		h->address = more->address;
	struct rt_reader r = rt_reader_of_vec(more->members);
	while (rt_left(&r) > 0 && peer_hello_member_decode(&r, &member) == 0) {
		if (member.server_id != a->config.server_id)
			continue;
		h->lists_me = true;
		h->claims_me = member.established && more->quorum;
	}
	r = rt_reader_of_vec(more->founders);
	while (rt_left(&r) > 0 && peer_hello_founder_decode(&r, &founder) == 0)
		h->counts_me = h->counts_me || founder.life == a->config.life;
}

bool hello_read(const struct admit *a, struct rt_slice bytes, struct hello *ret)
{
	struct rt_reader r = rt_reader_of(bytes.p, bytes.len);
	struct peer_hello_more more;
	struct hello h = { .members_index = 0 };
	if (peer_hello_decode(&r, &h.base) != 0 || h.base.protocol != PEER_HELLO_PROTOCOL ||
		h.base.from > MEMBER_ID_MAX)
		return false;
	read_lines(a, &h);
	if (peer_hello_more_decode(&r, &more) != 0)
		return false;
	read_more(a, &more, &h);
	*ret = h;
	return true;
}

/* ---- writing ---- */

static struct rt_writer writer_for(struct rt_buf *out, size_t bytes)
{
	uint8_t *p = rt_buf_grow(out, bytes);
	ASSERT(p != NULL); /* every part is bounded */
	return rt_writer_of(p, bytes);
}

static void put_lines(const struct admit_config *config, struct rt_buf *out)
{
	for (size_t i = 0; i < config->line_count; i++) {
		struct peer_server_line line = { config->lines[i].id, config->lines[i].text };
		size_t bytes = peer_server_line_size(&line);
		if (out->len + bytes > ADMIT_LINES_BYTES)
			break;
		struct rt_writer w = writer_for(out, bytes);
		peer_server_line_encode(&w, &line);
	}
}

static void put_members(const struct admit *a, const struct node_status *st, struct rt_buf *out)
{
	for (uint32_t i = 0; i < st->member_count; i++) {
		uint8_t folder_id[MEET_ID_BYTES];
		const struct node_member *m = &st->members[i];
		struct peer_hello_member member = { .server_id = m->server_id,
			.established = m->votes ||
				       node_folder_of(a->node, m->server_id, folder_id) };
		struct rt_writer w = writer_for(out, peer_hello_member_size(&member));
		peer_hello_member_encode(&w, &member);
	}
}

static struct rt_slice own_address(const struct admit *a)
{
	uint32_t id;
	struct rt_slice line;
	for (uint32_t i = 0; node_member_at(a->node, i, &id, &line); i++)
		if (id == a->config.server_id && line.len > 0 && line.len <= ADMIT_LINE_BYTES)
			return line;
	return rt_slice_str("");
}

static void put_more(const struct admit *a, const struct node_status *st, struct rt_buf *out)
{
	struct peer_hello_more more = { .may_found = a->may_found, .address = rt_slice_str("") };
	AUTO(rt_buf_done) struct rt_buf members = { .max = ADMIT_LINES_BYTES };
	AUTO(rt_buf_done) struct rt_buf founders = { .max = ADMIT_LINES_BYTES };
	if (st != NULL) {
		more.members_index = st->members_index;
		more.quorum = st->role != NODE_LOOKING;
		more.address = own_address(a);
	}
	/* An unconfirmed tree lists no members (K4), or a joiner could move here (B8) and confirm a second tree. */
	if (st != NULL && !a->config.unconfirmed) {
		more.members.count = (int32_t)st->member_count;
		put_members(a, st, &members);
	}
	for (uint32_t i = 0; i < a->founder_count; i++) {
		struct peer_hello_founder founder = { a->founders[i] };
		struct rt_writer w = writer_for(&founders, peer_hello_founder_size(&founder));
		peer_hello_founder_encode(&w, &founder);
	}
	more.founders.count = (int32_t)a->founder_count;
	more.founders.p = founders.p;
	more.founders.bytes = (uint32_t)founders.len;
	more.members.p = members.p;
	more.members.bytes = (uint32_t)members.len;
	struct rt_writer w = writer_for(out, peer_hello_more_size(&more));
	peer_hello_more_encode(&w, &more);
}

/* A wiped server may have its log back, and be restarted, before the members note its new directory. Until they surely
 * have, it must say that it is a replacement, or they would refuse it. */
static bool is_unlisted(const struct admit *a, const struct node_status *st)
{
	uint8_t listed[MEET_ID_BYTES];
	if (st == NULL || !a->config.joined)
		return false;
	return st->members_index > st->applied ||
	       !node_folder_of(a->node, a->config.server_id, listed) ||
	       memcmp(listed, a->folder_id, sizeof listed) != 0;
}

void hello_write(const struct admit *a, const struct node_status *st, struct rt_buf *out)
{
	ASSERT((st != NULL) == (a->node != NULL));
	AUTO(rt_buf_done) struct rt_buf lines = { .max = ADMIT_LINES_BYTES };
	put_lines(&a->config, &lines);
	struct peer_hello h = { .protocol = PEER_HELLO_PROTOCOL,
		.from = a->config.server_id,
		.life = a->config.life,
		.level = a->config.level,
		.formed = a->formed,
		.mending = a->join || is_unlisted(a, st),
		.members = rt_slice_of(lines.p, lines.len) };
	memcpy(h.ensemble_id, a->ensemble_id, sizeof h.ensemble_id);
	memcpy(h.folder_id, a->folder_id, sizeof h.folder_id);
	struct rt_writer w = writer_for(out, peer_hello_size(&h));
	peer_hello_encode(&w, &h);
	put_more(a, st, out);
}
