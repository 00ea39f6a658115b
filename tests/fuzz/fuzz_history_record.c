/* The records of a history's block. Whatever the short form accepts comes back from it as the long form has it. */
#include "daemon/history/history_record.h"
#include "schema/disk_gen_random.h"
#include "schema/runtime/rt_mem.h"
#include "schema/wire_gen_random.h"
#include "tests/fuzz/fuzz.h"

/* What is always so in a change that apply has made. */
static void normalise(struct record *record)
{
	struct wire_history_change *c = &record->change;
	record->parent.parent_pzxid &= INT64_MAX;
	if (c->kind == WIRE_HISTORY_KIND_CREATED)
		c->before = MISSING_VERSION;
	if (c->kind == WIRE_HISTORY_KIND_DELETED)
		c->after = MISSING_VERSION;
	if (c->kind == WIRE_HISTORY_KIND_DATA) {
		record->parent = (struct disk_history_record){ 0 };
		c->after.acl = c->before.acl;
	}
}

static void check_round_trip(struct record *record)
{
	normalise(record);
	record->is_short = record_fits_short(&record->change);
	uint8_t *bytes = rt_alloc(record_max_bytes(record));
	struct rt_reader r = rt_reader_of(bytes, record_encode(record, bytes));
	ASSERT(rt_left(&r) >= RECORD_BYTES_MIN);
	struct record copy;
	bool decodes = record_decode(&r, &copy);
	ASSERT(decodes && rt_left(&r) == 0);
	ASSERT(wire_history_change_equal(&copy.change, &record->change));
	ASSERT(memcmp(&copy.parent, &record->parent, sizeof copy.parent) == 0);
	ASSERT(record->fold.count == 0 || wire_history_fold_equal(&copy.fold, &record->fold));
	ASSERT(record_value_bytes(record) == 0 ||
		disk_history_references_equal(&copy.values, &record->values));
	rt_free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct rt_reader r = rt_reader_of(data, size);
	for (struct record record; record_decode(&r, &record);)
		check_round_trip(&record);
	return 0;
}
