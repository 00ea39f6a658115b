/* Where a new ensemble's zxids start, so that fencing tokens never fall.
 *
 * The lost ensemble went on for an unknown number of entries, but for less than one a microsecond. So a restore counts
 * microseconds: since 1970, which every earlier restore did as well, or since the backup, if its zxids are ahead of
 * that clock (initialZxid, or a high ZooKeeper epoch). Microseconds keep zxids below 2^53, where JSON readers and
 * monitoring systems still hold them exactly. */
#ifndef PANDO_BASE_ZXID_H
#define PANDO_BASE_ZXID_H

#include <stdint.h>

/* The last zxid before those of an ensemble that is restored at now_ms from a backup. Times are since 1970. */
static inline uint64_t zxid_after_restore(
	uint64_t backup_zxid, int64_t backup_ms, int64_t now_ms, uint64_t at_least)
{
	now_ms = now_ms > backup_ms ? now_ms : backup_ms;
	uint64_t by_clock = (uint64_t)now_ms * 1000;
	uint64_t by_age = backup_zxid + 1 + (uint64_t)(now_ms - backup_ms) * 1000;
	uint64_t zxid = by_clock > by_age ? by_clock : by_age;
	return zxid > at_least ? zxid : at_least;
}

/* The same for an ensemble that is forced from one member, whose last entry is `last`: the start of the next epoch, as
 * in ZooKeeper. But it never overtakes the clock, or a restore soon after would start below it. The clock is of no
 * use in the first epoch, where it can only be one that was never set. */
static inline uint64_t zxid_after_new_ensemble(uint64_t last, int64_t now_ms)
{
	uint64_t next_epoch = ((last >> 32) + 1) << 32, by_clock = (uint64_t)now_ms * 1000;
	return last < by_clock && by_clock < next_epoch && last >> 32 != 0 ? by_clock : next_epoch;
}

#endif
