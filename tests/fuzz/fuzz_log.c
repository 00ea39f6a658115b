/* The log's reader on a disk that has rotted: an orderly log of a few segments, some of its bytes changed, its
 * files cut short, removed or renamed. A start takes it or refuses it with a code and a text, and --check-data says
 * the same; with a state file that has everything, what is taken has everything too.
 *
 * The first byte says whether there is a state file, and whether what that has is read all the same; the rest is a
 * list of changes, five bytes each: which file, what to do, where (two bytes), and with what. */
#include "tests/fuzz/fuzz.h"

#include "daemon/disk/store/log/store_log_int.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/sim_disk.h"

#define PATH "log"
#define SEGMENT 20480u
#define ENTRIES 40u

enum change {
	CHANGE_FLIP,
	CHANGE_BYTE,
	CHANGE_WORD, /* to a number that a length or an index could be */
	CHANGE_ZEROS,
	CHANGE_COPY, /* from elsewhere in the file */
	CHANGE_CUT,
	CHANGE_REMOVE,
	CHANGE_RENAME,
	CHANGE_SEAL, /* the checksum of the header is made right again */
	CHANGES
};

static struct store_log_options options_of(void)
{
	return (struct store_log_options){
		.segment_bytes = SEGMENT, .create = true, .seed = 7, .ids = { { 1 }, { 2 }, 3 }
	};
}

static void must(int rc) { ASSERT(rc == 0); }

/* Several segments of both formats, a hard state, an entry taken back, and a spare. */
static void make_log(struct sim_disk *d)
{
	static const uint8_t payload[1000];
	sim_disk_init(d);
	struct store_fs fs = sim_disk_fs(d);
	struct store_log_options o = options_of();
	struct store_log_tail tail;
	struct store_log *log;
	o.format = 1;
	o.segment_bytes = STORE_LOG_SEGMENT_BYTES_MIN;
	must(store_log_open(&fs, PATH, &o, &log, &tail, NULL));
	must(store_log_hard_state(log, &(struct disk_hard_state){ .term = 1, .vote = 4 }));
	for (uint64_t i = 1; i <= ENTRIES; i++) {
		uint64_t term = i > 20 ? 2 : 1;
		struct store_log_record r = { DISK_RECORD_KIND_ENTRY, term, i,
			rt_slice_of(payload, (uint32_t)(i * 97 % sizeof payload)) };
		must(store_log_append(log, &r, 1));
		if (i == 20) { /* and once more in the newer term */
			must(store_log_hard_state(log, &(struct disk_hard_state){ .term = 2 }));
			r.term = 2;
			must(store_log_append(log, &r, 1));
		}
		if (i % 3 == 0)
			must(store_log_flush(log));
		if (i == 27) { /* an upgrade */
			store_log_close(log);
			o = options_of();
			must(store_log_open(&fs, PATH, &o, &log, &tail, NULL));
		}
		if (i % 9 == 0)
			must(store_log_mark(log));
	}
	must(store_log_stop(log));
	store_log_close(log);
	must(store_log_prepare_spare(&fs, PATH, SEGMENT, NULL));
	sim_disk_crash(d, &(struct sim_crash){ .keep = SIM_KEEP_NONE });
}

/* So that what stands behind a header's checksum is read, too. */
static void seal(struct sim_disk *d, const char *name, const uint8_t *p, size_t len, size_t at)
{
	uint8_t header[DISK_BATCH_HEADER_BYTES], crc[4];
	if (len < DISK_SEGMENT_HEADER_BYTES)
		return;
	if (at < DISK_SEGMENT_HEADER_BYTES) {
		rt_store32(crc, rt_crc32c(0, p + 12, DISK_SEGMENT_HEADER_BYTES - 12));
		sim_disk_poke(d, name, 8, crc, sizeof crc);
		return;
	}
	at = at / DISK_BATCH_ALIGN * DISK_BATCH_ALIGN;
	if (at + sizeof header > len)
		return;
	struct disk_segment_header s;
	struct disk_batch_header h;
	disk_segment_header_load(p, &s);
	disk_batch_header_load(p + at, &h);
	store_log_batch_store(s.salt, &h, header);
	sim_disk_poke(d, name, at, header, sizeof header);
}

static void change(struct sim_disk *d, const uint8_t *in)
{
	static const uint32_t words[] = { 0, 1, 24, 25, 4095, 8192, 0x7fffffff, 0x80000000,
		0xffffffff };
	if (d->now.count == 0)
		return;
	char name[SIM_NAME_BYTES], other[SIM_NAME_BYTES];
	memcpy(name, d->now.v[in[0] % d->now.count].name, sizeof name);
	size_t len;
	const uint8_t *p = sim_disk_bytes(d, name, &len);
	size_t at = len == 0 ? 0 : (size_t)(in[2] << 8 | in[3]) % len;
	uint8_t bytes[64] = { 0 };
	size_t n = len - at < sizeof bytes ? len - at : sizeof bytes;
	switch ((enum change)(in[1] % CHANGES)) {
	case CHANGE_FLIP:
		if (len != 0)
			sim_disk_flip(d, name, at, in[4] % 8);
		break;
	case CHANGE_BYTE:
		sim_disk_poke(d, name, at, &in[4], len != 0);
		break;
	case CHANGE_WORD:
		rt_store32(bytes, words[in[4] % (sizeof words / sizeof words[0])]);
		sim_disk_poke(d, name, at, bytes, n < 4 ? n : 4);
		break;
	case CHANGE_ZEROS:
		sim_disk_poke(d, name, at, bytes, n);
		break;
	case CHANGE_COPY:
		if (len >= sizeof bytes)
			memcpy(bytes, p + in[4] * 31u % (len - sizeof bytes + 1), sizeof bytes);
		sim_disk_poke(d, name, at, bytes, n);
		break;
	case CHANGE_CUT:
		sim_disk_cut(d, name, at);
		break;
	case CHANGE_REMOVE:
		sim_disk_remove(d, name);
		break;
	case CHANGE_RENAME:
		store_log_name(in[4], other);
		if (in[4] != 0 && !sim_disk_has(d, other))
			sim_disk_rename(d, name, other);
		break;
	case CHANGE_SEAL:
		seal(d, name, p, len, at);
		break;
	case CHANGES:
		break;
	}
}

static void report(void *arg, const struct store_log_report *r)
{
	ASSERT((r->text != NULL) == (r->kind >= STORE_LOG_REPORT_TORN));
	*(bool *)arg |= r->kind == STORE_LOG_REPORT_DAMAGE;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	static struct sim_disk whole;
	static bool made;
	if (!made)
		make_log(&whole);
	made = true;
	struct sim_disk *d = rt_alloc(sizeof *d);
	sim_disk_copy(d, &whole);
	bool sealed = false;
	for (size_t i = 1; i + 5 <= len && i < 40; i += 5) {
		change(d, data + i);
		/* a checksum that is right for wrong bytes is no accident, and may say anything */
		sealed = sealed || data[i + 1] % CHANGES == CHANGE_SEAL;
	}
	struct store_fs fs = sim_disk_fs(d);
	struct store_log_options o = options_of();
	o.create = false;
	if (len > 0 && data[0] % 2 != 0) {
		o.have_index = ENTRIES;
		o.have_term = 2;
	}
	o.read_all = len == 0 || data[0] / 2 % 2 == 0;
	struct store_log_tail tail;
	struct store_log *log;
	struct rt_err looked, err;
	bool damaged = false;
	int rc = store_log_verify(&fs, PATH, &o, report, &damaged, &tail, &looked);
	ASSERT(rc != 0 || !damaged);
	int opened = store_log_open(&fs, PATH, &o, &log, &tail, &err);
	/* what is not read at a start may be damaged: it finds nothing, or something else that is wrong */
	ASSERT(o.read_all ? opened == rc : opened == 0 || rc != 0);
	if (opened == 0) {
		ASSERT(sealed || tail.last_index <= ENTRIES);
		ASSERT(o.have_index == 0 || sealed || tail.last_index == ENTRIES);
		must(store_log_stop(log));
		store_log_close(log);
	} else {
		ASSERT(err.code == opened);
		ASSERT(!o.read_all || strcmp(err.text, looked.text) == 0);
	}
	sim_disk_done(d);
	rt_free(d);
	return 0;
}
