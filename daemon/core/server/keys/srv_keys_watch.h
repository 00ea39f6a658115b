/* A watch of a keyspace: what srv_keys_watch.c, which keeps them, shares with srv_keys_notice.c,
 * which reads the key history for them.
 *
 * A watch that has caught up is in an interval tree. The feed finds it there and notes the places of
 * its next few events. When there is no space for another, it leaves the tree and reads the key history
 * from that place on, until it has caught up again. So a watch costs a write nothing unless the write
 * concerns it, a slow one costs nothing at all, and one that is rarely concerned does not walk
 * through everybody else's changes.
 *
 * K1  its events to come are hits[hits_taken .. hit_count), and then, unless it is indexed, those
 *     in the archive and the key history from `next` on
 * K2  a watch that has events to come, or owes a progress notice, is in its connection's due_watches; or in
 *     page_watches while it waits for the archive, whose disk must not hold up the others */
#ifndef PANDO_SRV_KEYS_WATCH_H
#define PANDO_SRV_KEYS_WATCH_H

#include "daemon/core/server/keys/srv_keys_int.h"
#include "daemon/core/server/keys/srv_spans.h"

#define KEY_WATCH_HITS 8u

/* A keyspace that has watches, and need not exist yet. */
struct watched_root {
	struct rt_list link;
	uint64_t refs;
	struct keys_space space; /* its root is `path` */
	uint32_t keyspace;       /* as in change_node */
	struct span_node *index;
	uint8_t path[];
};

struct key_watch {
	struct span_node node; /* its span is in `bytes` */
	struct rt_list on_conn;
	struct rt_list due;
	struct key_watch *next_full; /* while the feed is at a change */
	struct srv_conn *conn;
	struct watched_root *root;
	int64_t id;
	int64_t start_revision;
	int64_t created_revision; /* the keyspace's revision when the watch was made */
	struct key_place hits[KEY_WATCH_HITS];
	struct key_place next;
	uint8_t hits_taken, hit_count;
	uint8_t idle_visits; /* of the feed, since it last left the index */
	uint8_t flags;       /* bits of enum keys_watch_flag */
	bool is_indexed;
	bool owes_progress;
	uint8_t bytes[];
};

/* Whether its filters let such an event through. */
static inline bool key_watch_wants(const struct key_watch *w, bool deleted)
{
	return (w->flags & (deleted ? KEYS_WATCH_FLAG_NO_DELETES : KEYS_WATCH_FLAG_NO_PUTS)) == 0;
}

/* srv_keys_watch.c */
/* Notes that the watch has no more events to send, so that the feed finds it again. */
void key_watch_caught_up(struct key_watch *w);
/* Drops the watch's hits, and makes it read the key history from `place` on. */
void key_watch_rewind(struct key_watch *w, struct key_place place);

/* srv_keys_notice.c */
enum watch_state { WATCH_IDLE, WATCH_BEHIND, WATCH_NEEDS_PAGE, WATCH_ENDED };
/* Sends the watch's next notice, as far as the pass's steps allow. The caller frees one that has ended. */
enum watch_state key_watch_run(struct key_watch *w, struct key_pass *pass);
/* Sends a notice without events: PROGRESS, COMPACTED, ELSEWHERE or DENIED. */
void key_notice_send(const struct key_pass *pass, int64_t id, uint8_t kind);

/* Whether a watch only says when to repeat a listing, which checks access itself. As in Consul, it also wakes for a key
 * that the listing leaves out. */
static inline bool key_watch_awaits_listing(
	const struct key_pass *pass, uint8_t flags, struct keys_span span)
{
	return (flags & KEYS_WATCH_FLAG_SIGNAL) && pass_is_listing(pass, span);
}

#endif
