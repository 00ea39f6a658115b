/* The archive's thread. All functions but the first take NULL, for a server that keeps no archive. */
#ifndef PANDO_ARCHIVE_THREAD_H
#define PANDO_ARCHIVE_THREAD_H

#include "daemon/core/recent/key_page.h"
#include "daemon/disk/data/data.h"

struct archive_thread;

/* Takes an answered page to its shard. */
typedef void archive_answer_fn(void *arg, struct key_page *page);
/* Sends a copy of a peer_sketch to that member, or with MEMBER_ID_NONE to all. */
typedef void archive_tell_fn(void *arg, uint32_t peer, struct rt_slice message);

/* Call it between data_init and start_recover. If no archive is configured, it deletes any old one and returns NULL. */
struct archive_thread *archive_thread_open(
	struct data *data, archive_answer_fn *answer, archive_tell_fn *tell, void *arg);
/* Starts the thread. Until then, the core writes the archive itself. */
void archive_thread_start(struct archive_thread *t);
/* After the core and the shards have ended. */
void archive_thread_stop(struct archive_thread *t);
void archive_thread_free(struct archive_thread *t);

/* Takes the page over until it is answered. t is not NULL. */
void archive_thread_ask(struct archive_thread *t, struct key_page *page);
/* On the core: takes a copy of another member's peer_sketch. */
void archive_thread_hear(struct archive_thread *t, uint32_t peer, struct rt_slice message);

#endif
