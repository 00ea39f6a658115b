/* The plain and the secure client port. Either may be absent, but not both. */
#include "daemon/run/run_int.h"

#include <fcntl.h>

#include "common/text/host_port.h"

static int bind_port(struct run *r, const char *host, int64_t number, struct run_port *ret,
	struct rt_err *ret_err)
{
	char address[TR_ADDRESS_BYTES];
	ret->host = host;
	int result = names_await(r, "clients", &host, address, ret_err);
	if (result != 0)
		return result;
	return tr_bind(host, (uint16_t)number, (int)r->conf->listen_backlog, &ret->fd, &ret->number,
		ret_err);
}

int ports_bind(struct run *r, struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	int result = 0;
	r->plain_port.fd = r->secure_port.fd = -1;
	if (run_conf_has_plain_port(conf))
		result =
			bind_port(r, conf->client_addr, conf->client_port, &r->plain_port, ret_err);
	if (result == 0 && conf->secure_port != 0)
		result = bind_port(
			r, conf->secure_addr, conf->secure_port, &r->secure_port, ret_err);
	return result;
}

static void listen_on(struct tr_loop *loop, int fd, bool secure, bool duplicate)
{
	if (fd >= 0 && duplicate)
		fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	if (fd >= 0)
		tr_listen(loop, fd, secure);
}

void ports_listen(const struct run *r, struct tr_loop *loop, bool duplicate)
{
	listen_on(loop, r->plain_port.fd, false, duplicate);
	listen_on(loop, r->secure_port.fd, true, duplicate);
}

struct tr_options ports_options(const struct run *r)
{
	const struct run_conf *conf = r->conf;
	return (struct tr_options){ .keep_alive = conf->client_tcp_keep_alive,
		.handshake_timeout_ms = conf->handshake_timeout_ms,
		.close_timeout_ms = conf->close_timeout_ms,
		.tls = conf->secure_port != 0 || conf->client_port_unification ? r->tls.clients
									       : NULL,
		.port_unification = conf->client_port_unification,
		.x509_super_user = conf->x509_super_user };
}

static void describe(const struct run_port *port, const char *remark, struct rt_buf *out)
{
	if (port->fd < 0)
		return;
	rt_buf_str(out, out->len > 0 ? " and " : "");
	host_port_put(out, rt_slice_str(port->host != NULL ? port->host : "*"), port->number);
	rt_buf_str(out, remark);
}

void ports_describe(const struct run *r, struct rt_buf *out)
{
	describe(&r->plain_port, r->conf->client_port_unification ? " (plain or TLS)" : "", out);
	describe(&r->secure_port, " (TLS)", out);
}
