#include "daemon/base/member.h"

#include "common/text/host_port.h"
#include "schema/errors_gen.h"

#define FORM "; expected HOST:PORT[:PORT][:participant|observer][;[ADDRESS:]CLIENTPORT]"
#define HOST_BYTES_MAX 255 /* of any name in the DNS */
/* For "%.*s": what was given, cut so that the rest has room. */
#define CUT(s) (int)((s).len < 60 ? (s).len : 60), (const char *)(s).p

/* Takes what stands before the next `stop` (or the end), and that. False when nothing is left. */
static bool next_part(struct rt_slice *rest, char stop, struct rt_slice *ret)
{
	if (rest->p == NULL)
		return false;
	const uint8_t *end = memchr(rest->p, stop, rest->len);
	size_t n = end != NULL ? (size_t)(end - rest->p) : rest->len;
	*ret = rt_slice_of(rest->p, n);
	*rest = end != NULL ? rt_slice_of(end + 1, rest->len - n - 1)
			    : (struct rt_slice){ NULL, 0 };
	return true;
}

static bool is_number(struct rt_slice s)
{
	for (uint32_t i = 0; i < s.len; i++)
		if (s.p[i] < '0' || s.p[i] > '9')
			return false;
	return s.len > 0;
}

static int take_port(
	struct rt_slice s, const char *what, uint32_t least, uint32_t *ret, struct rt_err *ret_err)
{
	uint32_t v = 0;
	for (uint32_t i = 0; is_number(s) && i < s.len && v <= 65535; i++)
		v = v * 10 + (s.p[i] - '0');
	if (!is_number(s) || v < least || v > 65535)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"the %s '%.*s' is not a number from %u to 65535" FORM, what, CUT(s),
			(unsigned)least);
	*ret = v;
	return 0;
}

static bool same_word(struct rt_slice s, const char *word)
{
	uint32_t i = 0;
	while (i < s.len && word[i] != '\0' && (s.p[i] | 0x20) == (uint8_t)word[i])
		i++;
	return i == s.len && word[i] == '\0';
}

/* A name or an address in front of a colon, or the whole rest. */
static int take_host(struct rt_slice *rest, struct rt_slice *ret, struct rt_err *ret_err)
{
	struct host_port parts;
	if (!host_port_split_first(*rest, &parts))
		return rt_err_set(ret_err, PANDO_EINVAL,
			"malformed IPv6 address: [ADDRESS] must be followed by a colon" FORM);
	struct rt_slice host = parts.host;
	*rest = parts.port;
	bool good = host.len > 0 && host.len <= HOST_BYTES_MAX;
	for (uint32_t i = 0; i < host.len; i++)
		good = good && host.p[i] > 0x20 && host.p[i] != 0x7f &&
		       memchr("/[]|,;=\"'\\", host.p[i], 10) == NULL;
	if (!good)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"'%.*s' is not an IP address or host name" FORM, CUT(host));
	*ret = host;
	return 0;
}

int member_parse_client(struct rt_slice text, struct member *m, struct rt_err *ret_err)
{
	struct rt_slice port = text;
	if (memchr(text.p, ':', text.len) != NULL) {
		int r = take_host(&port, &m->client_host, ret_err);
		if (r < 0)
			return r;
	}
	uint32_t v;
	int r = port.p != NULL ? take_port(port, "client port", 0, &v, ret_err)
			       : rt_err_set(ret_err, PANDO_EINVAL, "missing client port" FORM);
	if (r == 0)
		m->client_port = (int32_t)v;
	return r;
}

int member_parse(struct rt_slice text, struct member *ret, struct rt_err *ret_err)
{
	struct member m = { .client_port = -1 };
	struct rt_slice rest = text, server, part;
	if (text.len > 0 && memchr(text.p, '|', text.len) != NULL)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"multiple addresses separated by | are not supported" FORM);
	if (!next_part(&rest, ';', &server) || server.len == 0)
		return rt_err_set(ret_err, PANDO_EINVAL, "missing address" FORM);
	int r = take_host(&server, &m.host, ret_err);
	if (r < 0)
		return r;
	if (!next_part(&server, ':', &part))
		return rt_err_set(ret_err, PANDO_EINVAL, "missing peer port" FORM);
	uint32_t port;
	r = take_port(part, "peer port", 1, &port, ret_err);
	if (r < 0)
		return r;
	m.peer_port = (uint16_t)port;
	bool more = next_part(&server, ':', &part);
	if (more && is_number(part)) {
		r = take_port(part, "election port", 1, &port, ret_err);
		if (r < 0)
			return r;
		m.election_port = (uint16_t)port;
		more = next_part(&server, ':', &part);
	}
	if (more) {
		m.observer = same_word(part, "observer");
		if (!m.observer && !same_word(part, "participant"))
			return rt_err_set(ret_err, PANDO_EINVAL,
				"'%.*s' is not a port, participant or observer%s" FORM, CUT(part),
				m.election_port == 0 ? "; an IPv6 address must be in brackets"
						     : "");
	}
	if (server.p != NULL)
		return rt_err_set(ret_err, PANDO_EINVAL, "unexpected '%.*s' after the role" FORM,
			CUT(server));
	if (rest.p != NULL)
		r = member_parse_client(rest, &m, ret_err);
	if (r == 0)
		*ret = m;
	return r;
}

bool member_parse_id(struct rt_slice text, uint32_t *ret)
{
	uint64_t v = 0;
	if (!is_number(text))
		return false;
	for (uint32_t i = 0; i < text.len && v <= INT32_MAX; i++)
		v = v * 10 + (text.p[i] - '0');
	if (v > INT32_MAX)
		return false;
	*ret = (uint32_t)v;
	return true;
}

bool member_complete(struct member *m)
{
	enum { OFFSET = 1000 }; /* as in the customary 2888:3888 */
	if (m->election_port != 0 && m->election_port != m->peer_port)
		return false;
	m->election_port =
		(uint16_t)(m->peer_port + (m->peer_port <= UINT16_MAX - OFFSET ? OFFSET : -OFFSET));
	return true;
}

static uint8_t lower(uint8_t c) { return c >= 'A' && c <= 'Z' ? (uint8_t)(c | 0x20) : c; }

bool member_same_address(struct rt_slice line, struct rt_slice other_line)
{
	struct member a, b;
	if (member_parse(line, &a, NULL) != 0 || member_parse(other_line, &b, NULL) != 0 ||
		a.peer_port != b.peer_port || a.host.len != b.host.len)
		return false;
	for (uint32_t i = 0; i < a.host.len; i++)
		if (lower(a.host.p[i]) != lower(b.host.p[i]))
			return false;
	return true;
}

void member_print(const struct member *m, struct rt_buf *out)
{
	member_print_address(m, out);
	rt_buf_fmt(out, ":%u:%s",
		(unsigned)(m->election_port != 0 ? m->election_port : m->peer_port),
		m->observer ? "observer" : "participant");
	if (m->client_port < 0)
		return;
	rt_buf_char(out, ';');
	host_port_put(out, m->client_host.p != NULL ? m->client_host : rt_slice_str("0.0.0.0"),
		(uint32_t)m->client_port);
}

void member_print_address(const struct member *m, struct rt_buf *out)
{
	host_port_put(out, m->host, m->peer_port);
}

bool member_is_anywhere(const struct member *m)
{
	return rt_slice_is(m->host, "0.0.0.0") || rt_slice_is(m->host, "::") ||
	       rt_slice_is(m->host, "*");
}
