/* A server of an ensemble as one line of text, the way ZooKeeper's configuration has it:
 *
 *	host:peerPort[:electionPort][:participant|observer][;[clientAddress:]clientPort]
 *
 * An IPv6 address stands in brackets. */
#ifndef PANDO_BASE_MEMBER_H
#define PANDO_BASE_MEMBER_H

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

#define MEMBER_ID_MAX 255u
#define MEMBER_ID_NONE UINT32_MAX /* 0 is an id like any other */
/* The apply level from which /zookeeper/config shows client addresses only if every participant has one. */
#define MEMBER_CLIENTS_LEVEL 9u

/* Slices point into the text. */
struct member {
	struct rt_slice host; /* without brackets */
	uint16_t peer_port;
	uint16_t election_port; /* 0: not given; ZooKeeper needs one, pando does not use it */
	bool observer;
	struct rt_slice client_host; /* null: not given, which is all addresses */
	int32_t client_port;         /* -1: not given */
};

/* 0 or PANDO_EINVAL; the text then says what is wrong, without the line itself, and what to write. */
__attribute__((warn_unused_result)) int member_parse(
	struct rt_slice text, struct member *ret, struct rt_err *ret_err);

/* Likewise for [clientAddress:]clientPort alone. Sets only the fields that the text has. */
__attribute__((warn_unused_result)) int member_parse_client(
	struct rt_slice text, struct member *m, struct rt_err *ret_err);

/* Parses a decimal server id; false unless it is all digits and fits 31 bits. Does not apply
 * MEMBER_ID_MAX. */
bool member_parse_id(struct rt_slice text, uint32_t *ret);

/* ZooKeeper's Java client rejects a line whose election port is missing or equals the peer port.
 * Gives such a member a placeholder port, and returns whether it did. */
bool member_complete(struct member *m);

/* Whether both lines are valid and have the same host, ignoring case, and the same peer port. */
bool member_same_address(struct rt_slice line, struct rt_slice other_line);

/* Appends the line with all its parts, as ZooKeeper shows it. Apply writes this into the tree, so
 * neither the output nor what member_parse accepts may change without a new apply level. */
void member_print(const struct member *m, struct rt_buf *out);

/* Appends "host:peerPort", where the other servers reach it. */
void member_print_address(const struct member *m, struct rt_buf *out);

/* Whether the host means every address of a machine, so that it says where to listen, but not where to connect to. */
bool member_is_anywhere(const struct member *m);

#endif
