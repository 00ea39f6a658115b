/* A tap on a client's connection: it pairs requests with replies and checks every reply against the model
 * (sim_model.h), whichever kind of client is behind it. All clients connect and send through it. */
#ifndef PANDO_SIM_TAP_H
#define PANDO_SIM_TAP_H

#include "schema/runtime/rt_buf.h"

struct sim_client;
struct sim_conn;

struct sim_tap {
	struct rt_buf sent;     /* frames that await their replies; the last may be incomplete */
	struct rt_buf received; /* an incomplete frame */
	struct rt_buf pending;  /* the xid of each unanswered request, and when it was sent */
	size_t timed_bytes;     /* of `sent`, that are noted there */
	uint32_t server_id; /* a replaced process takes another while its replies are under way */
	uint64_t starts;    /* its server's, when the client connected */
	bool open;          /* the handshake has been answered */
	bool extended;      /* the connection speaks pando's extension */
	bool is_read_only;  /* and so its session is not in the model */
	int64_t session_id;
	int64_t opened_us;   /* when the client connected */
	int64_t opened_zxid; /* the model's when the handshake was answered */
	int64_t zxid;        /* of the latest reply */
};

void tap_done(struct sim_tap *tap);
/* A new connection to that server, or NULL if the server refuses it. */
struct sim_conn *tap_connect(struct sim_client *c, uint32_t server);
void tap_send(struct sim_conn *conn, struct rt_slice bytes);
/* To be called before the client sees the bytes. Fails the run at a wrong reply. */
void tap_received(struct sim_conn *conn, struct rt_slice bytes);

#endif
