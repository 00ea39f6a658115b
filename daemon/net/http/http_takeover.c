/* Connections that a service's HTTP/2 has taken over. evhttp keeps its side and sees no byte. */
#include "daemon/net/http/http_int.h"

#define PREFACE "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

static const struct http_protocol *protocol_of(const struct http_conn *conn)
{
	return conn->port->service != NULL ? conn->port->service->http2 : NULL;
}

static void take_over(struct http_conn *conn)
{
	struct http_identities identities;
	struct http_caller caller = conn->caller;
	http_identities_init(&identities);
	if (http_conn_is_extra(conn) || !http_identities_read(&identities, conn, &caller)) {
		http_conn_doom(conn);
	} else {
		conn->state = CONN_TAKEN_OVER;
		http_charge_state(&conn->charge, conn->charge.state_bytes + HTTP_H2_BYTES);
		http_conn_account(conn, 0, conn->unsent);
		evtimer_del(conn->deadline);
		conn->session = protocol_of(conn)->open(conn->port->service->arg, conn, &caller);
	}
	http_identities_done(&identities);
}

bool http_takeover_decide(struct http_conn *conn, struct rt_slice input)
{
	size_t len = input.len < strlen(PREFACE) ? input.len : strlen(PREFACE);
	if (protocol_of(conn) == NULL || memcmp(input.p, PREFACE, len) != 0)
		return true;
	if (len < strlen(PREFACE))
		return false;
	take_over(conn);
	return true;
}

size_t http_takeover_input(struct http_conn *conn, struct rt_slice bytes)
{
	return protocol_of(conn)->input(conn->session, bytes);
}

void http_takeover_drained(struct http_conn *conn) { protocol_of(conn)->drained(conn->session); }

void http_takeover_end(struct http_conn *conn)
{
	void *session = conn->session;
	conn->session = NULL;
	if (session != NULL)
		protocol_of(conn)->closed(session);
}

bool http_conn_is_closing(const struct http_conn *conn)
{
	return conn->doomed || conn->close_when_sent;
}

void http_conn_write(struct http_conn *conn, struct rt_slice bytes)
{
	if (!http_conn_is_closing(conn))
		http_buffer_add(bufferevent_get_output(conn->bev), bytes);
}

size_t http_conn_backlog(const struct http_conn *conn) { return conn->unsent; }

void http_conn_hold(struct http_conn *conn, size_t bytes)
{
	conn->port->server->stats.buffer_bytes += bytes - conn->held;
	conn->held = bytes;
	http_conn_account(conn, conn->received, conn->unsent);
}

void http_conn_finish(struct http_conn *conn)
{
	conn->close_when_sent = conn->linger = true;
	if (conn->unsent == 0)
		http_conn_doom(conn);
}
