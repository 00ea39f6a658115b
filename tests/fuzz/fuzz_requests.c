/* Client frames, the kind by the first byte: what stands behind it is the body of that operation. It goes through
 * the generated decoders, and as an entry of the log through apply, which must answer whatever it is; twice, since
 * the second one meets what the first has left. */
#include "tests/fuzz/fuzz.h"

#include "schema/wire_gen_random.h"
#include "tests/fuzz/small_tree.h"
#include "schema/disk_gen.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	if (len == 0)
		return 0;
	int32_t op = (int8_t)data[0];
	struct rt_slice body = rt_slice_of(data + 1, (uint32_t)len - 1);
	struct small_tree t;
	small_tree_init(&t);
	struct write_survey weight = state_write_survey(op, body, (struct rt_vec){ 0 }, UINT32_MAX, DISK_LEVEL);
	uint64_t parts = body.len / WIRE_MULTI_HEADER_BYTES;
	ASSERT(weight.memory - body.len <= WIRE_TXN_BYTES_MAX + parts * LIMIT_PART_WEIGHT);
	ASSERT(weight.in_flight - body.len <= WIRE_TXN_BYTES_MAX);
	small_tree_request(&t, op, body);
	small_tree_request(&t, op, body);
	small_tree_done(&t);
	return wire_fuzz_one(data, len);
}
