/* A server's archive of revisions, in the runs with etcd's keys. It has a disk of its own, which loses power with the
 * server's and has the pace of its data directory, but never fails. So only a snapshot or a queue that has outgrown
 * the memory excuses a missing revision. */
#ifndef PANDO_SIM_ARCHIVE_H
#define PANDO_SIM_ARCHIVE_H

#include "daemon/disk/data/data.h"
#include "tests/sim/sim.h"

/* Called when the process starts, before start_recover. */
void sim_archive_open(struct sim_server *s, struct data *data);
void sim_archive_close(struct sim_server *s);
void sim_archive_power_fails(struct sim_server *s);
/* Called when the simulated machine is freed. */
void sim_archive_free(struct sim_server *s);
/* Does the work that has waited for a slow or stalled directory, once that is due. */
void sim_archive_poll(struct sim_server *s);
/* Finishes all waiting work, before an orderly shutdown. */
void sim_archive_drain(struct sim_server *s);
/* Answers a SRV_KEY_PAGE, now or in a later poll. */
void sim_archive_ask(struct sim_server *s, struct srv_message *question);

#endif
