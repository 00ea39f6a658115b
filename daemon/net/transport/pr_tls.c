/* TLS between servers: lending sockets to the handshake threads, and whether a certificate is that
 * of the member it speaks for. Names are compared with the server lines, never with the DNS. */
#include "daemon/net/transport/pr_int.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "daemon/net/tls/tls_identity.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define SUBJECT_BYTES 100 /* a longer one is left out of messages */

static void wake(void *p) { pr_wake(p); }

int pr_tls_start(struct pr *p, struct rt_err *ret_err)
{
	const struct pr_tls *tls = &p->config.tls;
	int result = 0;
	if (tls->context != NULL)
		result = tls_handshaker_new(tls->context, false, wake, p, &p->accepts, ret_err);
	if (result == 0 && tls->dial)
		result = tls_handshaker_new(tls->context, false, wake, p, &p->dials, ret_err);
	return result;
}

bool conn_begin_tls(struct conn *c)
{
	struct pr *p = c->pr;
	struct tls_handshaker *handshaker = c->peer != NULL ? p->dials : p->accepts;
	if (handshaker == NULL)
		return false;
	epoll_ctl(p->epoll_fd, EPOLL_CTL_DEL, c->fd, NULL);
	c->handshake = rt_calloc(1, sizeof *c->handshake);
	c->handshake->fd = c->fd;
	c->handshake->role = p->config.tls.accept_plain ? TLS_ACCEPT_OR_PLAIN : TLS_ACCEPT;
	if (c->peer != NULL)
		c->handshake->role = TLS_CONNECT;
	c->handshake->deadline_ms = c->by_ms;
	c->handshake->owner = c;
	tls_handshaker_submit(handshaker, c->handshake);
	return true;
}

/* addresses: "host:port", separated by commas; or NULL. */
static bool names_one_of(const struct conn *c, const char *addresses)
{
	for (const char *at = addresses; at != NULL; at = strchr(at, ',')) {
		at += *at == ',';
		if (tls_peer_has_name(tls_stream_ssl(c->tls), peer_host_of(at)))
			return true;
	}
	return false;
}

/* address: where the configuration has that server, or NULL. */
static void refuse_name(
	const struct conn *c, uint32_t id, const char *address, struct rt_err *ret_err)
{
	AUTO(rt_buf_done) struct rt_buf subject = { .max = SUBJECT_BYTES };
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	rt_buf_init(&text, sizeof ret_err->text);
	rt_buf_str(&text, "the certificate ");
	if (tls_peer_subject(tls_stream_ssl(c->tls), &subject) && subject.len > 0) {
		rt_buf_quoted(&text, rt_slice_of(subject.p, subject.len));
		rt_buf_char(&text, ' ');
	}
	if (address != NULL) {
		struct rt_slice host = peer_host_of(address);
		rt_buf_fmt(&text,
			"does not name %.*s, the host of server %u; issue one with that subject alternative name",
			(int)host.len, (const char *)host.p, (unsigned)id);
	} else {
		rt_buf_fmt(&text,
			"is no member's, and server %u is unknown to server %u; "
			"add it with reconfig or a server.%u line",
			(unsigned)id, (unsigned)c->pr->config.server_id, (unsigned)id);
	}
	rt_err_set(ret_err, PANDO_EACCES, "%.*s", (int)text.len, (const char *)text.p);
	tls_context_count_failure(c->pr->config.tls.context, TLS_FAIL_NAME);
}

/* A certificate that names any member could pass for that one anyway, so it may also speak for an unknown server. */
static bool names_any_member(const struct conn *c)
{
	rt_list_each (&c->pr->peers, link, next) {
		const struct peer *e = rt_list_entry(link, struct peer, link);
		if (!e->gone && names_one_of(c, e->where))
			return true;
	}
	return false;
}

bool conn_is_authentic(struct conn *c, struct rt_slice hello, struct rt_err *ret_err)
{
	const struct pr *p = c->pr;
	if (c->tls == NULL || !tls_context_verifies_names(p->config.tls.context))
		return true;
	uint32_t id;
	if (!p->config.tls.sender(hello, &id)) {
		rt_err_set(ret_err, PANDO_EPROTO, "it is not a pandod that this one can talk to");
		return false;
	}
	const struct peer *e = pr_find(p, id);
	const char *address = e != NULL ? e->where
					: p->config.tls.configured(p->config.hooks.arg, id);
	if (address != NULL ? names_one_of(c, address) : names_any_member(c))
		return true;
	refuse_name(c, id, address, ret_err);
	return false;
}

static void dialled_is_secure(struct conn *c)
{
	struct peer *e = c->peer;
	if (tls_context_verifies_names(c->pr->config.tls.context) && !names_one_of(c, e->where)) {
		refuse_name(c, e->id, e->place, &e->reason);
		e->rejects = true;
		pr_tell(c->pr, e->id, "rejected server %u at %s: %s", (unsigned)e->id, c->address,
			e->reason.text);
		peer_broke(e, 0);
	} else if (!conn_greet(c)) {
		conn_failed(c, errno, NULL);
	}
}

static void handshake_refused(struct conn *c, const struct tls_refusal *refusal)
{
	struct pr *p = c->pr;
	if (c->peer == NULL) {
		pr_tell(p, 0, "rejected the peer connection from %s: TLS handshake failed: %s",
			c->address, refusal->text);
		if (refusal->failure == TLS_FAIL_PLAINTEXT)
			conn_refuse(c,
				"it requires TLS; set sslQuorum=true here, or portUnification=true there");
		else
			conn_end(c);
		return;
	}
	struct peer *e = c->peer;
	e->rejects |= refusal->failure != TLS_FAIL_ABORTED;
	/* A server that restarts causes this too, so it is logged only if the server stays unreachable. */
	if (refusal->failure != TLS_FAIL_ABORTED)
		pr_tell(p, e->id, "TLS handshake with server %u at %s failed: %s", (unsigned)e->id,
			c->address, refusal->text);
	rt_err_set(&e->reason, PANDO_EIO, "TLS handshake failed: %s", refusal->text);
	peer_broke(e, refusal->error);
}

/* A connection that is overdue or about to be given up is left to its timer, which does the
 * bookkeeping of such an attempt. */
static void handshake_over(struct conn *c, const struct tls_handshake *job)
{
	struct epoll_event event = { .events = EPOLLIN, .data.ptr = c };
	c->handshake = NULL;
	c->tls = job->stream;
	bool late = job->outcome == TLS_REFUSED && job->refusal.failure == TLS_FAIL_TIMEOUT;
	if (c->peer != NULL && (c->peer->anew || late))
		return;
	if (job->outcome == TLS_REFUSED)
		handshake_refused(c, &job->refusal);
	else if (job->outcome == TLS_ABANDONED)
		conn_failed(c, 0, NULL);
	else if (epoll_ctl(c->pr->epoll_fd, EPOLL_CTL_ADD, c->fd, &event) != 0)
		conn_failed(c, errno, NULL);
	else if (c->peer != NULL)
		dialled_is_secure(c);
	if (tls_stream_buffered(c->tls))
		conn_read(c);
}

static void take_finished(struct tls_handshaker *handshaker)
{
	struct tls_handshake *job;
	while (handshaker != NULL && (job = tls_handshaker_next(handshaker)) != NULL) {
		if (job->owner != NULL) {
			handshake_over(job->owner, job);
		} else {
			tls_stream_free(job->stream);
			close(job->fd);
		}
		rt_free(job);
	}
}

void pr_tls_work(struct pr *p)
{
	take_finished(p->accepts);
	take_finished(p->dials);
}

static void stop_handshaker(struct tls_handshaker *handshaker)
{
	if (handshaker == NULL)
		return;
	tls_handshaker_stop(handshaker);
	take_finished(handshaker);
	tls_handshaker_free(handshaker);
}

void pr_tls_stop(struct pr *p)
{
	stop_handshaker(p->accepts);
	stop_handshaker(p->dials);
}
