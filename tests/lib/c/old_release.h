/* Simulated networks model a member that runs an older release by dropping, in both directions, the messages that it
 * neither sends nor reads. */
#ifndef PANDO_TESTS_OLD_RELEASE_H
#define PANDO_TESTS_OLD_RELEASE_H

#include "schema/peer_gen.h"

/* Takes a peer message from its first byte, which is its kind. */
static inline bool is_new_message(const uint8_t *message)
{
	return message[0] == PEER_MESSAGE_DURABLE || message[0] == PEER_MESSAGE_FAST_READ ||
	       message[0] == PEER_MESSAGE_SPEED;
}

#endif
