/* The record of a command (wire.def), as servers and clients find it among the identities of a change. */
#ifndef PANDO_TEXT_COMMAND_RECORD_H
#define PANDO_TEXT_COMMAND_RECORD_H

#include "schema/wire_gen.h"

#define COMMAND_SCHEME "command"
/* In a log entry, a command is an identity whose scheme is this prefix followed by the encoded command. The identity
 * has no id, so it grants nothing. */
#define COMMAND_MARKER "command="
#define COMMAND_BYTES_MAX (20 + WIRE_COMMAND_VERB_BYTES)
#define COMMAND_NONCE_MASK ((1U << WIRE_COMMAND_NONCE_BITS) - 1)

/* A verb has no space for a path or a value, and is safe to print. */
static inline bool command_is_valid(const struct wire_command *command)
{
	if (command->verb.len > WIRE_COMMAND_VERB_BYTES)
		return false;
	for (uint32_t i = 0; i < command->verb.len; i++) {
		uint8_t c = command->verb.p[i];
		if ((c < 'a' || c > 'z') && c != ' ' && c != '-')
			return false;
	}
	return command->after_zxid >= -1 && command->after_zxid < INT64_MAX &&
	       command->nonce <= COMMAND_NONCE_MASK;
}

/* What a query of the scope COMMAND has as its session_id. */
static inline int64_t command_key(int64_t after_zxid, uint32_t nonce)
{
	return (int64_t)((uint64_t)after_zxid << WIRE_COMMAND_NONCE_BITS | nonce);
}

/* If a change's identities begin with a command, removes it from them and returns true. */
static inline bool command_take(struct rt_vec *identities, struct wire_command *ret)
{
	if (identities->count <= 0)
		return false;
	struct rt_reader r = rt_reader_of_vec(*identities);
	struct wire_client_info first;
	if (wire_client_info_decode(&r, &first) != 0 ||
		!rt_slice_is(first.auth_scheme, COMMAND_SCHEME))
		return false;
	struct rt_reader encoded = rt_reader_of(first.user.p, first.user.len);
	if (wire_command_decode(&encoded, ret) != 0 || !command_is_valid(ret))
		return false;
	*identities = (struct rt_vec){ r.p, (uint32_t)rt_left(&r), identities->count - 1 };
	return true;
}

/* Whether the change is part of a command. If so, sets *ret_key, which may be NULL. */
static inline bool command_of_change(const struct wire_history_change *change, int64_t *ret_key)
{
	struct rt_vec identities = change->identities;
	struct wire_command command;
	if (!command_take(&identities, &command))
		return false;
	if (ret_key != NULL)
		*ret_key = command_key(command.after_zxid, command.nonce);
	return true;
}

/* Reduces a change's identities to its command. Empty if it has none. */
static inline struct rt_vec command_alone(struct rt_vec identities)
{
	struct rt_vec rest = identities;
	struct wire_command command;
	return command_take(&rest, &command)
		       ? (struct rt_vec){ identities.p, identities.bytes - rest.bytes, 1 }
		       : (struct rt_vec){ 0 };
}

#endif
