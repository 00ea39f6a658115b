/* Where a new ensemble's zxids start, so that fencing tokens never fall.
 *
 * The lost ensemble went on for an unknown number of entries, but for less than one a microsecond. So a restore starts
 * at the wall clock in microseconds, as every earlier restore did. That keeps zxids below 2^53, where JSON readers and
 * monitoring systems still hold them exactly.
 *
 * Zxids that are far ahead of the clock (initialZxid, or a high ZooKeeper epoch) get an offset added to it. The offset
 * is coarse, so that all backups of such a tree and of its restored descendants yield the same one: a later restore
 * then starts higher, whichever of them it uses. */
#ifndef PANDO_BASE_ZXID_H
#define PANDO_BASE_ZXID_H

#include <stdint.h>

#define ZXID_OFFSET_STEP (UINT64_C(1) << 52) /* 142 years */
/* A day. Clocks that disagree by less must not give the backups of one tree different offsets. */
#define ZXID_CLOCK_SLACK (UINT64_C(86400) * 1000000)

/* What is added to the clock for an ensemble that had this zxid at that time. Times are since 1970. */
static inline uint64_t zxid_clock_offset(uint64_t zxid, int64_t time_ms)
{
	uint64_t reach = (uint64_t)time_ms * 1000 + ZXID_CLOCK_SLACK;
	if (zxid <= reach || zxid > INT64_MAX - 2 * ZXID_OFFSET_STEP) /* no need, or no space */
		return 0;
	return (zxid - reach + ZXID_OFFSET_STEP - 1) / ZXID_OFFSET_STEP * ZXID_OFFSET_STEP;
}

/* The last zxid before those of an ensemble that is restored at now_ms from a backup. */
static inline uint64_t zxid_after_restore(
	uint64_t backup_zxid, int64_t backup_ms, int64_t now_ms, uint64_t at_least)
{
	now_ms = now_ms > backup_ms ? now_ms : backup_ms;
	uint64_t by_clock = zxid_clock_offset(backup_zxid, backup_ms) + (uint64_t)now_ms * 1000;
	uint64_t by_age = backup_zxid + 1 + (uint64_t)(now_ms - backup_ms) * 1000;
	uint64_t zxid = by_clock > by_age ? by_clock : by_age;
	return zxid > at_least ? zxid : at_least;
}

/* The same for an ensemble that is forced from one member, whose last entry is `last`: the start of the next epoch, as
 * in ZooKeeper. But it never overtakes the clock, or a restore soon after would start below it. The clock is of no
 * use in the first epoch, where it can only be one that was never set. */
static inline uint64_t zxid_after_new_ensemble(uint64_t last, int64_t now_ms)
{
	uint64_t next_epoch = ((last >> 32) + 1) << 32;
	uint64_t by_clock = zxid_clock_offset(last, now_ms) + (uint64_t)now_ms * 1000;
	return last < by_clock && by_clock < next_epoch && last >> 32 != 0 ? by_clock : next_epoch;
}

#endif
