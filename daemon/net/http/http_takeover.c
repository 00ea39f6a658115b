/* Connections that a service's HTTP/2 has taken over. */
#include "daemon/net/http/http_int.h"

#define PREFACE "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

static const struct http_protocol *protocol_of(const struct http_conn *conn)
{
	return http_conn_service(conn) != NULL ? http_conn_service(conn)->http2 : NULL;
}

static void take_over(struct http_conn *conn)
{
	struct http_identities identities;
	struct http_caller caller = conn->caller;
	http_identities_init(&identities);
	if (http_conn_is_extra(conn) || !http_identities_read(&identities, conn, &caller)) {
		http_conn_close_later(conn);
	} else {
		conn->state = CONN_TAKEN_OVER;
		http_memory_set_state(conn, conn->state_bytes + HTTP_H2_BYTES);
		conn->request_bytes = 0;
		evtimer_del(&conn->deadline);
		conn->session =
			protocol_of(conn)->open(http_conn_service(conn)->arg, conn, &caller);
	}
	http_identities_done(&identities);
}

void http_takeover_decide(struct http_conn *conn, struct rt_slice input)
{
	size_t len = input.len < strlen(PREFACE) ? input.len : strlen(PREFACE);
	if (protocol_of(conn) == NULL || memcmp(input.p, PREFACE, len) != 0)
		http_request_begin(conn);
	else if (len == strlen(PREFACE) && !http_must_move(conn, NULL))
		take_over(conn);
}

void http_takeover_end(struct http_conn *conn)
{
	void *session = conn->session;
	conn->session = NULL;
	if (session != NULL)
		protocol_of(conn)->closed(session);
}
