/* The in-process channel: connections to one shard, for a thread of this process that acts for
 * callers (the HTTP API). They carry the client protocol through memory, and they are the only ones
 * whose address and identities can be asserted; see daemon/core/server/srv_internal.c.
 *
 * The client's end belongs to one thread and the shard's end to another. Each collects messages and
 * hands them over in batches. What the shard has handed over and the client has not taken is
 * bounded; beyond that, replies wait in the shard, where the limits of any connection apply. */
#ifndef PANDO_CHANNEL_H
#define PANDO_CHANNEL_H

#include "daemon/core/server/srv.h"
#include "schema/runtime/rt_err.h"

struct channel;

/* A channel to one of shard_count shards. wake is called on the client's thread when the shard's end has something to
 * receive. 0 or PANDO_EIO. */
int channel_new(struct srv *shard, uint32_t shard_count, void (*wake)(void *arg), void *wake_arg,
	struct channel **ret, struct rt_err *ret_err);
/* Call it once both threads have ended. The shard keeps its connections. NULL is fine. */
void channel_free(struct channel *ch);

/* ---- The client's end. Connections have numbers, which are never used twice. ---- */

/* Opens a caller's connection, as srv_accept_caller does, and returns its number. */
uint64_t channel_open_caller(
	struct channel *ch, const struct srv_peer *peer, struct rt_slice identities);
/* As srv_input_frame. */
void channel_send(struct channel *ch, uint64_t conn, struct rt_blob *frame);
/* Stops or resumes the delivery of a connection's frames. Some may be on their way already. */
void channel_pause(struct channel *ch, uint64_t conn, bool paused);
/* As srv_set_caller_bytes. */
void channel_set_caller_bytes(struct channel *ch, uint64_t conn, uint64_t bytes);
/* As srv_withdraw. It overtakes the requests that wait. */
void channel_withdraw(struct channel *ch, uint64_t conn, int32_t xid);
/* Closes a connection; one that has ended is fine. Frames for it may still arrive. */
void channel_close(struct channel *ch, uint64_t conn);
/* Hands the shard what the calls above have collected. */
void channel_submit(struct channel *ch);

/* A descriptor that is readable when there is something for channel_deliver. */
int channel_fd(const struct channel *ch);
/* Takes a frame without its length, valid for the call; a null one when the shard has ended the
 * connection. It may call any function of this end but channel_deliver. */
typedef void channel_frame_fn(void *arg, uint64_t conn, struct rt_slice frame);
/* Calls fn for everything that has arrived, in order. */
void channel_deliver(struct channel *ch, channel_frame_fn *fn, void *arg);
/* During such a call, the frame's loans (key_loan.h). Those that fn leaves in the list are freed. */
struct rt_list *channel_loans(struct channel *ch);
/* During the call with a null frame, srv_has_written of that connection. */
bool channel_has_written(const struct channel *ch);
/* Submits for the last time. The shard still serves what it has, and its replies are dropped. */
void channel_leave(struct channel *ch);

/* ---- The shard's end. A NULL channel does nothing. ---- */

/* Gives the shard what the client has submitted: once a turn, before srv_work. */
void channel_receive(struct channel *ch);
/* Hands the client the shard's output and closes finished connections: wherever tr_flush is due. Unless
 * `is_complete`, it leaves most of a crowd's events, and the client wakes the shard when it is ready for more.
 * Returns whether output is left. */
bool channel_flush(struct channel *ch, bool is_complete);

#endif
