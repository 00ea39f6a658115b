/* Splits a transaction log into records, and tells a torn tail from corruption.
 *
 * A crash leaves a prefix of the last record, followed by zeros or the end of the file. That record was never synced,
 * so this server did not acknowledge it. A corrupt length can look the same, but it hides intact records. */
#include <zlib.h>

#include "daemon/offline/zookeeper/zk_int.h"

#define HEADER_BYTES ZOOKEEPER_RECORD_HEADER_BYTES
#define SEARCH_TRIES 64u /* bounds the checksums that data which resembles records can cause */

static bool length_plausible(int32_t bytes)
{
	return bytes >= (int32_t)ZOOKEEPER_TXN_HEADER_BYTES &&
	       bytes <= (int32_t)ZK_RECORD_BYTES_MAX;
}

static bool checksum_matches(const struct zookeeper_record_header *h, const uint8_t *txn)
{
	return h->checksum == adler32(adler32(0, NULL, 0), txn, (uInt)h->bytes);
}

/* Whether the record at the start of `bytes` is complete under another length than its header says. */
static bool has_other_length(struct rt_slice bytes, uint64_t checksum)
{
	uLong sum = adler32(0, NULL, 0);
	for (uint32_t from = HEADER_BYTES, at = from; at < bytes.len; at++) {
		if (bytes.p[at] != ZOOKEEPER_END_OF_RECORD)
			continue;
		sum = adler32(sum, bytes.p + from, at - from);
		from = at;
		if (sum == checksum)
			return true;
	}
	return false;
}

/* Whether an intact record begins anywhere after the start of `bytes`. */
static bool hides_record(struct rt_slice bytes)
{
	uint32_t tries = 0;
	for (uint32_t at = 1; at + HEADER_BYTES < bytes.len && tries < SEARCH_TRIES; at++) {
		struct zookeeper_record_header h;
		struct rt_reader r = rt_reader_of(bytes.p + at, bytes.len - at);
		if (zookeeper_record_header_decode(&r, &h) != 0 || h.checksum > UINT32_MAX ||
			!length_plausible(h.bytes) || (size_t)h.bytes >= rt_left(&r) ||
			r.p[h.bytes] != ZOOKEEPER_END_OF_RECORD)
			continue;
		if (checksum_matches(&h, r.p))
			return true;
		tries++;
	}
	return false;
}

/* Moves past zeros. PANDO_ECORRUPT, without a text, if anything else follows. */
static int skip_zeros(struct zk_stream *z)
{
	for (;;) {
		struct rt_reader r;
		int rc = zk_stream_peek(z, 1, &r);
		size_t bytes = rt_left(&r);
		if (rc != 0 || bytes == 0)
			return rc;
		if (r.p[0] != 0 || memcmp(r.p, r.p + 1, bytes - 1) != 0)
			return PANDO_ECORRUPT;
		zk_stream_skip(z, bytes);
	}
}

/* The record at the position is incomplete: `bytes` is what the file has of it. */
static int read_tail(
	struct zk_stream *z, struct rt_slice bytes, uint64_t checksum, struct rt_buf *notes)
{
	/* Describe the error now, while the stream is at the record. It is used only if it is returned. */
	int damage = zk_stream_corrupt(z, "the record is damaged, and is not a torn last one");
	if (checksum > UINT32_MAX || has_other_length(bytes, checksum) || hides_record(bytes))
		return damage;
	bool blank = bytes.len == 0 ||
		     (bytes.p[0] == 0 && memcmp(bytes.p, bytes.p + 1, bytes.len - 1) == 0);
	if (!blank) {
		zk_stream_place(z, notes);
		rt_buf_str(notes, ": ignored a torn last record, which this server never "
				  "acknowledged\n");
	}
	zk_stream_skip(z, bytes.len);
	return skip_zeros(z);
}

/* Sets *ret_more if there may be another record. */
static int read_record(
	struct zk_stream *z, zk_txn_fn *visit, void *arg, struct rt_buf *notes, bool *ret_more)
{
	struct zookeeper_record_header h = { 0 };
	struct rt_reader r;
	*ret_more = false;
	int rc = zk_stream_peek(z, HEADER_BYTES, &r);
	if (rc != 0)
		return rc;
	if (rt_left(&r) < HEADER_BYTES)
		return read_tail(z, rt_slice_of(r.p, rt_left(&r)), 0, notes);
	struct rt_slice header = rt_slice_of(r.p, HEADER_BYTES);
	rc = zookeeper_record_header_decode(&r, &h);
	ASSERT(rc == 0);
	if (h.bytes == 0)
		return read_tail(z, header, h.checksum, notes);
	if (!length_plausible(h.bytes))
		return zk_stream_corrupt(z, "the record has an invalid length, %d", h.bytes);
	size_t whole = HEADER_BYTES + (size_t)h.bytes + 1;
	rc = zk_stream_peek(z, whole, &r);
	if (rc != 0)
		return rc;
	if (rt_left(&r) < whole || r.p[whole - 1] == 0)
		return read_tail(z, rt_slice_of(r.p, rt_left(&r) < whole ? rt_left(&r) : whole),
			h.checksum, notes);
	if (r.p[whole - 1] != ZOOKEEPER_END_OF_RECORD || !checksum_matches(&h, r.p + HEADER_BYTES))
		return zk_stream_corrupt(z, "the record's checksum does not match");
	rc = visit(arg, z, rt_slice_of(r.p + HEADER_BYTES, (size_t)h.bytes));
	zk_stream_skip(z, whole);
	*ret_more = true;
	return rc;
}

int zk_read_log(struct zk_stream *z, zk_txn_fn *visit, void *arg, struct rt_buf *notes)
{
	struct zookeeper_file_header h;
	struct rt_reader r;
	int rc = zk_stream_peek(z, ZOOKEEPER_FILE_HEADER_BYTES, &r);
	/* ZooKeeper may have been killed between creating the file and writing to it. */
	if (rc != 0 || rt_left(&r) == 0)
		return rc;
	if (zookeeper_file_header_decode(&r, &h) != 0 || h.magic != ZOOKEEPER_LOG_MAGIC ||
		h.version != ZOOKEEPER_FORMAT)
		return zk_stream_corrupt(z, "not a transaction log of ZooKeeper 3.4 to 3.9");
	zk_stream_skip(z, ZOOKEEPER_FILE_HEADER_BYTES);
	for (bool more = true; rc == 0 && more;)
		rc = read_record(z, visit, arg, notes, &more);
	return rc;
}
