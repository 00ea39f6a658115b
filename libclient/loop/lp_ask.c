/* Questions to a server on a connection of their own. They block, and so run in a job's thread. */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "common/policy/accounts.h"
#include "libclient/loop/lp.h"
#include "schema/wire_gen.h"

enum { PATIENCE_MS = 5000, FRAME_BYTES = 16 << 10, SESSION_MS = 10000 };

/* Starts zeroed, which stands for none. */
struct account_name {
	char text[256];
};

struct spare {
	int fd;
	struct tls_stream *tls;
	int64_t until_ms;
};

static bool wait_for(const struct spare *c, short events)
{
	struct pollfd p = { c->fd, events, 0 };
	int64_t left_ms = c->until_ms - lp_now_ms();
	return left_ms > 0 && poll(&p, 1, (int)left_ms) == 1;
}

/* Messages are small enough for an idle socket's buffer. */
static bool send_bytes(const struct spare *c, const void *bytes, size_t len)
{
	return tls_send(c->tls, c->fd, bytes, len) == (ssize_t)len;
}

static bool receive_bytes(const struct spare *c, uint8_t *ret, size_t len)
{
	for (size_t got = 0; got < len;) {
		ssize_t n = tls_recv(c->tls, c->fd, ret + got, len - got);
		if (n > 0)
			got += (size_t)n;
		else if (n == 0 || errno != EAGAIN ||
			 !wait_for(c, tls_has_backlog(c->tls) ? POLLIN | POLLOUT : POLLIN))
			return false;
	}
	return true;
}

/* The four-letter word isro: a server answers rw or ro. */
static bool can_write(const struct spare *c)
{
	uint8_t answer[2];
	return send_bytes(c, "isro", 4) && receive_bytes(c, answer, sizeof answer) &&
	       memcmp(answer, "rw", 2) == 0;
}

/* Sends what `w` has written after the frame's length, and reads the reply into the frame. */
static bool exchange(
	const struct spare *c, uint8_t *frame, const struct rt_writer *w, struct rt_reader *ret)
{
	size_t len = (size_t)(w->p - frame);
	rt_store32(frame, (uint32_t)len - 4);
	if (w->full || !send_bytes(c, frame, len) || !receive_bytes(c, frame, 4))
		return false;
	len = rt_load32(frame);
	*ret = rt_reader_of(frame, len < FRAME_BYTES ? len : 0);
	return len < FRAME_BYTES && receive_bytes(c, frame, len);
}

/* A server takes any password for a name that has no account, so only the identities tell. */
static bool ask_account(const struct spare *c, uint8_t frame[FRAME_BYTES], struct account_name *ret)
{
	struct rt_reader reply;
	struct wire_reply_header h;
	struct wire_who_am_i_response who;
	struct rt_writer w = rt_writer_of(frame + 4, FRAME_BYTES - 4);
	wire_request_header_encode(&w, &(struct wire_request_header){ 1, WIRE_OP_WHO_AM_I });
	if (!exchange(c, frame, &w, &reply) || wire_reply_header_decode(&reply, &h) != 0 ||
		h.err != 0 || wire_who_am_i_response_decode(&reply, &who) != 0)
		return false;
	struct rt_reader list = rt_reader_of_vec(who.client_info);
	for (int32_t i = 0; i < who.client_info.count; i++) {
		struct wire_client_info one;
		if (wire_client_info_decode(&list, &one) == 0 &&
			rt_slice_is(one.auth_scheme, ACCOUNT_SCHEME) &&
			one.user.len < sizeof ret->text)
			memcpy(ret->text, one.user.p, one.user.len);
	}
	return true;
}

/* A session for four-letter words counts towards no limit, so a team that has reached one can still move. */
static bool accepts_login(const struct spare *c, const char *identity, uint8_t frame[FRAME_BYTES],
	struct account_name *ret)
{
	static const uint8_t no_password[16];
	struct rt_reader reply;
	struct rt_writer w = rt_writer_of(frame + 4, FRAME_BYTES - 4);
	wire_connect_request_encode(&w,
		&(struct wire_connect_request){ .protocol_version = (int32_t)WIRE_PANDO_PROTOCOL,
			.timeout_ms = SESSION_MS,
			.passwd = rt_slice_of(no_password, sizeof no_password),
			.has_read_only = true });
	wire_connect_options_encode(
		&w, &(struct wire_connect_options){ .has_only_words = true, .only_words = true });
	if (!exchange(c, frame, &w, &reply))
		return false;

	const char *colon = strchr(identity, ':');
	struct wire_reply_header h;
	w = rt_writer_of(frame + 4, FRAME_BYTES - 4);
	wire_request_header_encode(
		&w, &(struct wire_request_header){ WIRE_XID_AUTH, WIRE_OP_AUTH });
	wire_auth_packet_encode(&w, &(struct wire_auth_packet){ .scheme = rt_slice_of(identity,
									(size_t)(colon - identity)),
					    .credential = rt_slice_str(colon + 1) });
	if (!exchange(c, frame, &w, &reply) || wire_reply_header_decode(&reply, &h) != 0 ||
		h.xid != WIRE_XID_AUTH || h.err != 0 || !ask_account(c, frame, ret))
		return false;

	w = rt_writer_of(frame + 4, FRAME_BYTES - 4);
	wire_request_header_encode(&w, &(struct wire_request_header){ 2, WIRE_OP_CLOSE_SESSION });
	(void)exchange(c, frame, &w, &reply);
	return true;
}

static bool ask(const struct lp_job *job, const char *identity, struct account_name *ret)
{
	const struct lp_address *a = &job->address[0];
	struct spare c = { .until_ms = lp_now_ms() + PATIENCE_MS };
	struct tls_error ignored;
	uint8_t frame[FRAME_BYTES];
	c.fd = lp_fd_adopt(socket(a->to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
	if (c.fd < 0)
		return false;
	tls_config_reload(job->tls_config);
	(void)connect(c.fd, (const struct sockaddr *)&a->to, a->len);
	bool is_yes = wait_for(&c, POLLOUT) &&
		      tls_stream_open(job->tls_config, c.fd, job->host, &c.tls, &ignored) &&
		      (*identity != '\0' ? accepts_login(&c, identity, frame, ret) : can_write(&c));
	explicit_bzero(frame, sizeof frame);
	tls_stream_free(c.tls);
	close(c.fd);
	return is_yes;
}

bool lp_ask(struct lp_job *job)
{
	struct account_name account = { 0 }, earlier = { 0 };
	if (!ask(job, job->identity, &account))
		return false;
	job->is_account = account.text[0] != '\0';
	if (*job->earlier == '\0')
		return true;
	if (!job->is_account || !ask(job, job->earlier, &earlier))
		return false;
	job->is_foreign = strcmp(account.text, earlier.text) != 0;
	return !job->is_foreign;
}
