/* A small state that changes at random, for tests of the state file. Its digest, a sum over its rows, goes into the
 * mark and so into the meta row: a file that is a mixture of two states has a digest that is not that of its rows. */
#ifndef PANDO_TESTS_DB_MODEL_H
#define PANDO_TESTS_DB_MODEL_H

#include "daemon/disk/store/db/store_db.h"
#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_rand.h"

#define DB_MODEL_NODES 40

struct db_model {
	struct rt_rand rnd;
	struct store_fold *fold;
	struct disk_nodes nodes[DB_MODEL_NODES]; /* id 0: none; data and name point into bytes */
	struct disk_sessions sessions[4];
	struct disk_acls lists[3];
	struct disk_ended ended[2];
	struct disk_members members; /* id 0: none yet */
	struct disk_results results[3];
	uint8_t *bytes;
	uint32_t data_max;
	struct feed_mark mark;
};

/* data_max: bytes of a node, at most; names and lists take less. */
void db_model_init(struct db_model *m, uint64_t seed, uint32_t data_max);
void db_model_done(struct db_model *m);
/* Some changes, and their cut: the caller's. */
struct store_cut *db_model_step(struct db_model *m, uint32_t changes);
/* Adds a change of that node to a batch. */
void db_model_tell_node(struct feed_batch *b, enum change_kind kind, const struct disk_nodes *n);
/* Adds every row that is loaded to the digest at arg, a uint64_t. */
extern const struct store_db_visitor db_model_sum;

#endif
