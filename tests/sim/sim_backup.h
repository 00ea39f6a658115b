/* In one run of four, an administrator keeps taking backups at each server.
 *
 * B1  a backup has every entry that any member had applied when it was asked for
 * B2  its parts make a sound state file, that of the zxid in its header, whatever is flushed between them
 * B3  only the super user gets one */
#ifndef PANDO_SIM_BACKUP_H
#define PANDO_SIM_BACKUP_H

#include "daemon/disk/data/data.h"
#include "tests/sim/sim.h"

/* Called after each turn of a shard. */
void backup_poll(struct sim_server *s);
/* Passes a SRV_BACKUP on. */
void backup_ask(struct sim_server *s, const struct srv_message *m);
/* Takes the store worker's answer. */
void backup_answer(struct sim_server *s, struct backup_message *m);
/* Called before the server's process ends. */
void backup_end(struct sim_server *s);

#endif
