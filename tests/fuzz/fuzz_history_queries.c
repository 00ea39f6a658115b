/* History queries, the operation by the first byte, through a shard to a history with a gap and an unreadable node.
 * Each must be answered, and nothing of that node may be in the answer. */
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>

#include "tests/lib/c/history_rig.h"

#define S rt_slice_str

static struct rig rig;

static void remove_history(void) { rig_done(&rig); }

/* Once: queries change nothing but caches. */
static void make_history(void)
{
	struct make_list acl;
	make_list_init(&acl);
	make_acl(&acl, 31 & ~WIRE_PERM_READ, S("world"), S("anyone"));
	rig_init(&rig);
	rig.options.work_bytes = 1;
	rig.options.query_bytes = 1000;
	rig_start(&rig, 0);
	rig_open_session(&rig);
	rig_create(&rig, "/a", S("1"), make_open_acl(), 0);
	rig_stop(&rig, false);
	rig_start(&rig, rig_set(&rig, "/a", S("2")));
	rig_create(&rig, "/a/b", S("3"), make_open_acl(), 0);
	rig_create(&rig, "/a/b/c", S("4"), make_open_acl(), WIRE_CREATE_MODE_EPHEMERAL);
	rig_create(&rig, "/a/p", S("hidden value"), make_vec(&acl), 0);
	for (int i = 0; i < 4; i++) {
		rig_set(&rig, i % 2 ? "/a/b" : "/a/p", S(i % 2 ? "5" : "hidden value"));
		rig_settle(&rig);
	}
	rig_write(&rig, WIRE_OP_CLOSE_SESSION, S(""));
	rt_buf_done(&acl.bytes);
	int rc = atexit(remove_history);
	ASSERT(rc == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct rt_reader reply;
	if (len == 0 || len > 65536)
		return 0;
	if (rig.history == NULL)
		make_history();
	rig_ask(&rig, WIRE_OP_PANDO_HISTORY_STATUS + data[0] % 3, rt_slice_of(data + 1, len - 1),
		&reply);
	ASSERT(memmem(reply.p, rt_left(&reply), "hidden value", 12) == NULL ||
		memmem(data, len, "hidden value", 12) != NULL); /* a cursor is echoed */
	ASSERT(history_stats(rig.history).bytes > 0); /* no query makes the file look corrupt */
	return 0;
}
