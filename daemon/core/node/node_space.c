#include "daemon/core/node/node_space.h"

#include "daemon/base/minmax.h"
#include "daemon/core/node/node_flow.h"

#define WORKING_SEGMENTS 3u  /* that the log needs anyway: two partly used ones, and a spare */
#define HEADROOM_SEGMENTS 2u /* by which the log may grow between two checks */
#define PLENTY (UINT64_C(1) << 60)

static uint64_t positive(int64_t bytes) { return bytes > 0 ? (uint64_t)bytes : 0; }

struct space_shares space_divide(const struct space_usage *u)
{
	uint64_t data_free = min_u64(u->data_free, PLENTY), log_free = min_u64(u->log_free, PLENTY);
	/* Subvolumes and datasets share their space without sharing a device number. */
	bool is_one_disk = max_u64(data_free, log_free) - min_u64(data_free, log_free) <=
			   u->least_free / 8;
	bool is_patient = u->short_ms < SPACE_PATIENCE_MS;
	int64_t kept = (int64_t)(u->least_free + u->least_free / 2 + u->wanted);
	/* Below half of least_free the disk is full, whatever could be reclaimed. */
	uint64_t lasting = is_patient ? max_u64(u->reserve, u->least_free / 2) : u->least_free;
	int64_t spare = (int64_t)(data_free + (is_patient ? u->wal : 0)) -
			(int64_t)(lasting + lasting / 2 + u->wanted);
	int64_t entries = (int64_t)u->log - (int64_t)(WORKING_SEGMENTS * u->segment);
	uint64_t from_log = is_patient ? positive(entries) : 0;
	uint64_t before_archive = is_one_disk ? from_log : 0;
	uint64_t before_history = before_archive + (is_patient ? u->archive : 0);

	struct space_shares s = { .log_spare = (int64_t)log_free - kept -
					       (int64_t)(HEADROOM_SEGMENTS * u->segment),
		.archive_spare = spare + (int64_t)before_archive,
		.history_spare = spare + (int64_t)before_history,
		.reclaimable = before_history + u->history };
	s.log_entries = positive(entries + s.log_spare);
	s.awaits_log = data_free < u->least_free / 8 && before_archive > 0;
	s.is_low = (int64_t)min_u64(data_free, log_free) < kept;
	s.is_full =
		flow_room_short(
			data_free, u->free_pages + s.reclaimable, u->least_free, u->was_full) ||
		(!is_one_disk && flow_room_short(log_free, from_log, u->least_free, u->was_full));
	return s;
}
