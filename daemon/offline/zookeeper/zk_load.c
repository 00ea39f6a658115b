/* Chooses the files of a ZooKeeper data directory, and sees to it that they tell one history without a gap. */
#include <stdlib.h>

#include "common/policy/policy.h"
#include "common/text/key_path.h"
#include "daemon/offline/zookeeper/zk_int.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

#define NAME_BYTES sizeof "snapshot.0123456789abcdef.snappy"

struct file {
	int64_t zxid;
	char name[NAME_BYTES];
};

/* The snapshots or the logs of a directory, oldest first. */
struct files {
	const char *prefix;
	struct file *v;
	size_t count;
};

static void add_file(void *arg, const char *name)
{
	struct files *files = arg;
	size_t prefix = strlen(files->prefix);
	if (strncmp(name, files->prefix, prefix) != 0)
		return;
	size_t digits = strspn(name + prefix, "0123456789abcdef");
	const char *suffix = name + prefix + digits;
	if (digits == 0 || digits > 16 ||
		(*suffix != '\0' && strcmp(suffix, ".gz") != 0 && strcmp(suffix, ".snappy") != 0))
		return;
	files->v = rt_array_grow(files->v, files->count, sizeof *files->v);
	struct file *f = &files->v[files->count++];
	f->zxid = (int64_t)strtoull(name + prefix, NULL, 16);
	memcpy(f->name, name, strlen(name) + 1);
}

static int by_zxid(const void *a, const void *b)
{
	const struct file *x = a, *y = b;
	return x->zxid != y->zxid ? (x->zxid > y->zxid) - (x->zxid < y->zxid)
				  : strcmp(x->name, y->name);
}

/* The caller frees files->v, also after an error. */
static int list_files(
	const struct store_fs *fs, const char *dir, struct files *files, struct rt_err *ret_err)
{
	int handle = fs->ops->dir_open(fs->ctx, dir, false);
	int rc = handle < 0 ? handle : fs->ops->dir_list(fs->ctx, handle, add_file, files);
	if (handle >= 0)
		fs->ops->close(fs->ctx, handle);
	if (rc != 0)
		return rt_err_set(ret_err, store_file_code(rc), "%s: cannot list the directory: %s",
			dir, store_file_text(rc));
	if (files->count > 0)
		qsort(files->v, files->count, sizeof *files->v, by_zxid);
	return 0;
}

static bool has_files(const struct store_fs *fs, const char *dir, const char *prefix)
{
	struct files files = { .prefix = prefix };
	bool any = list_files(fs, dir, &files, NULL) == 0 && files.count > 0;
	rt_free(files.v);
	return any;
}

bool zk_has_snapshots(const struct store_fs *fs, const char *dir)
{
	return has_files(fs, dir, "snapshot.");
}

bool zk_has_logs(const struct store_fs *fs, const char *dir) { return has_files(fs, dir, "log."); }

struct load {
	struct zk_loader l;
	struct files snapshots;
	struct files logs;
	const struct file *snapshot;   /* the one that was read, or NULL */
	const struct file *unfinished; /* a newer one, until the logs have reached its zxid */
	struct rt_err unfinished_err;
	int64_t logged_zxid; /* the highest in the logs that were read */
};

static void begin_state(struct zk_loader *l)
{
	static const uint8_t grants_nothing[] = { 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
		0xff, 0xff };
	l->state = state_new(l->source->hash_seed);
	l->open_acl = zk_acl(l->state, (struct rt_vec){ 0 });
	l->missing_acl =
		zk_acl(l->state, (struct rt_vec){ grants_nothing, sizeof grants_nothing, 1 });
	l->session_floor = l->fuzzy_zxid = l->snapshot_digest.zxid = 0;
	zk_map_init(&l->old_owners, l->source->hash_seed);
	zk_map_init(&l->missing_acls, l->source->hash_seed);
	rt_buf_clear(&l->snapshot_digest.place);
}

static void drop_state(struct zk_loader *l)
{
	state_free(l->state);
	zk_map_done(&l->old_owners);
	zk_map_done(&l->missing_acls);
}

/* The buffer may double, and what it holds is then copied into the tree. */
static bool fits(const void *arg, size_t buffer_bytes)
{
	const struct zk_loader *l = arg;
	struct state_counts counts;
	state_counts(l->state, &counts);
	return l->source->tree_bytes(&counts) + 3 * (uint64_t)buffer_bytes <= l->source->max_bytes;
}

static int open_data(
	struct zk_loader *l, const struct file *f, bool is_snapshot, struct zk_stream **ret)
{
	const struct zk_source *from = l->source;
	int rc = zk_stream_open(from->fs, is_snapshot ? from->snapshot_dir : from->log_dir, f->name,
		is_snapshot, ret, l->err);
	if (rc == 0 && from->tree_bytes != NULL)
		zk_stream_limit(*ret, fits, l);
	return rc;
}

static int read_snapshot(struct zk_loader *l, const struct file *f)
{
	struct zk_stream *z = NULL;
	int rc = open_data(l, f, true, &z);
	if (rc == 0 && (f->zxid < 0 || f->zxid > ZK_ZXID_MAX))
		rc = zk_stream_corrupt(z, "the zxid in the file's name is out of range");
	if (rc == 0)
		rc = zk_read_snapshot(l, z);
	zk_stream_close(z);
	return rc;
}

/* A ZooKeeper that is stopped while it writes a snapshot leaves it unfinished. That is not corruption. */
static int read_newest_snapshot(struct load *load)
{
	struct zk_loader *l = &load->l;
	for (size_t i = load->snapshots.count; i-- > 0;) {
		const struct file *f = &load->snapshots.v[i];
		int rc = read_snapshot(l, f);
		if (rc != PANDO_EAGAIN) {
			load->snapshot = f;
			l->history->has_snapshot = true;
			l->history->snapshot_zxid = l->history->last_zxid = f->zxid;
			return rc;
		}
		rt_buf_fmt(l->notes, "%s; skipped this unfinished snapshot\n", l->err->text);
		if (load->unfinished == NULL) {
			load->unfinished = f;
			load->unfinished_err = *l->err;
		}
		drop_state(l);
		begin_state(l);
	}
	return 0;
}

static void note_progress(struct load *load)
{
	if (load->unfinished != NULL && load->unfinished->zxid == load->l.history->last_zxid)
		load->unfinished = NULL;
}

static int take_txn(void *arg, const struct zk_stream *z, struct rt_slice txn)
{
	struct load *load = arg;
	struct zk_loader *l = &load->l;
	struct zookeeper_txn_header h;
	struct rt_reader r = rt_reader_of(txn.p, txn.len);
	int64_t last = l->history->last_zxid;
	if (zookeeper_txn_header_decode(&r, &h) != 0 || h.zxid <= 0 || h.zxid > ZK_ZXID_MAX)
		return zk_stream_corrupt(z, "the transaction has an invalid zxid");
	if (h.zxid > load->logged_zxid)
		load->logged_zxid = h.zxid;
	/* Followers of some releases log a transaction again when they resync. */
	if (h.zxid <= l->history->snapshot_zxid ||
		(h.zxid <= last && zk_epoch(h.zxid) == zk_epoch(last)))
		return 0;
	if (h.zxid != last + 1) {
		if (zk_epoch(h.zxid) <= zk_epoch(last) || zk_counter(h.zxid) != 1)
			return zk_stream_corrupt(z, "%s: transaction 0x%llx follows 0x%llx%s",
				h.zxid > last ? "transactions are missing" : "wrong order",
				(unsigned long long)h.zxid, (unsigned long long)last,
				load->snapshot == NULL ? ", and there is no complete snapshot"
						       : "");
		l->new_epoch = true;
	}
	int rc = zk_replay(l, z, &h, &r);
	note_progress(load);
	return rc;
}

static int read_logs(struct load *load)
{
	struct zk_loader *l = &load->l;
	size_t first = 0;
	for (size_t i = 0; i < load->logs.count; i++)
		if (load->logs.v[i].zxid <= l->history->snapshot_zxid + 1)
			first = i;
	int rc = 0;
	for (size_t i = first; rc == 0 && i < load->logs.count; i++) {
		struct zk_stream *z = NULL;
		rc = open_data(l, &load->logs.v[i], false, &z);
		if (rc == 0)
			rc = zk_read_log(z, take_txn, load, l->notes);
		zk_stream_close(z);
		l->history->logs++;
	}
	return rc;
}

static int check_complete(const struct load *load)
{
	const struct zk_loader *l = &load->l;
	unsigned long long last = (unsigned long long)l->history->last_zxid;
	if (load->unfinished != NULL)
		return rt_err_set(l->err, PANDO_ECORRUPT,
			"%s, and the older files do not contain its transaction 0x%llx; they end at 0x%llx",
			load->unfinished_err.text, (unsigned long long)load->unfinished->zxid,
			last);
	if (load->snapshot != NULL && l->fuzzy_zxid > l->history->last_zxid)
		return rt_err_set(l->err, PANDO_ECORRUPT,
			"%s/%s: offset %llu%s: transactions are missing: the snapshot was written while "
			"0x%llx was applied, but the logs in %s end at 0x%llx",
			l->source->snapshot_dir, load->snapshot->name,
			(unsigned long long)l->fuzzy_offset, l->compressed ? ZK_DECOMPRESSED : "",
			(unsigned long long)l->fuzzy_zxid, l->source->log_dir, last);
	if (load->snapshot == NULL && l->history->transactions == 0)
		return rt_err_set(l->err, PANDO_ENOENT,
			"%s holds no snapshot or transaction of ZooKeeper; name the dataDir of its zoo.cfg",
			l->source->snapshot_dir);
	/* This is normal for a member that has just received a snapshot, but outdated logs look the same. */
	if (load->logged_zxid != 0 && load->logged_zxid < l->history->snapshot_zxid)
		rt_buf_fmt(l->notes,
			"the logs end at 0x%llx, before the snapshot; make sure that ZooKeeper has no "
			"other dataLogDir\n",
			(unsigned long long)load->logged_zxid);
	if (load->snapshot == NULL)
		rt_buf_str(l->notes,
			"there is no snapshot; replayed the logs onto an empty tree, as "
			"ZooKeeper 3.4 does\n");
	return 0;
}

static int check_acl(void *arg, struct rt_slice path, const struct znode *n)
{
	const struct load *load = arg;
	const struct zk_loader *l = &load->l;
	struct state_node node;
	struct zookeeper_acl a;
	int64_t offset = 0;
	state_node_describe(l->state, n, &node);
	if (node.acl == l->missing_acl && zk_map_get(&l->missing_acls, state_node_id(n), &offset))
		return rt_err_set(l->err, PANDO_ECORRUPT,
			"%s/%s: offset %lld%s: node %s refers to an ACL that neither the snapshot nor the "
			"logs contain",
			l->source->snapshot_dir, load->snapshot->name, (long long)offset,
			l->compressed ? ZK_DECOMPRESSED : "", zk_quote(path).text);
	const char *meaning = rt_slice_is(path, POLICY_PATH)      ? "role policy"
			      : rt_slice_is(path, ACCOUNTS_PATH)  ? "accounts"
			      : rt_slice_is(path, PURGES_PATH)    ? "list of purges"
			      : rt_slice_is(path, KEYSPACES_PATH) ? "list of keyspaces"
								  : NULL;
	if (meaning == NULL)
		return 0;
	struct rt_reader r = rt_reader_of_vec(state_node_acl(l->state, n));
	while (rt_left(&r) > 0 && zookeeper_acl_decode(&r, &a) == 0)
		if (rt_slice_is(a.scheme, POLICY_SUPER))
			return rt_err_set(l->err, PANDO_EINVAL,
				"%s: the ACL of %.*s names the scheme super, which would make it pando's "
				"%s; delete that node in ZooKeeper, or change its ACL",
				l->source->snapshot_dir, (int)path.len, (const char *)path.p,
				meaning);
	return 0;
}

/* Ends a session that the files do not know, as ZooKeeper does when it starts. */
static void end_if_unknown(void *arg, int64_t id, uint32_t generation, int32_t timeout_ms)
{
	struct zk_loader *l = arg;
	struct state_counts before, after;
	if (timeout_ms > 0)
		return;
	state_counts(l->state, &before);
	state_import_end_session(l->state, id, l->history->last_zxid);
	state_counts(l->state, &after);
	if (after.nodes != before.nodes)
		rt_buf_fmt(l->notes,
			"deleted %llu ephemeral nodes of session 0x%llx, which has ended\n",
			(unsigned long long)(before.nodes - after.nodes), (unsigned long long)id);
}

/* Curator replaces its connection string with the servers listed there. pando lists its own members. */
static void clear_config(struct state *s)
{
	struct state_node node;
	state_node_describe(s, state_find(s, rt_slice_str(ZK_CONFIG_PATH)), &node);
	node.data = rt_slice_str("");
	state_import_update(s, rt_slice_str(ZK_CONFIG_PATH), &node);
}

/* Raises *epoch to the number in the file, if there is such a file. */
static int read_epoch(const struct zk_loader *l, const char *name, int64_t *epoch)
{
	char text[16] = { 0 };
	struct zk_stream *z = NULL;
	struct rt_reader r;
	int rc = zk_stream_open(l->source->fs, l->source->snapshot_dir, name, false, &z, l->err);
	if (rc != 0)
		return rc == PANDO_ENOENT ? 0 : rc;
	rc = zk_stream_peek(z, sizeof text, &r);
	if (rc == 0 && rt_left(&r) < sizeof text)
		rt_get_bytes(&r, (uint8_t *)text, rt_left(&r));
	size_t digits = strspn(text, "0123456789");
	int64_t value = strtoll(text, NULL, 10);
	if (rc == 0 && (digits == 0 || text[digits + strspn(text + digits, " \r\n")] != '\0' ||
			       value > zk_epoch(ZK_ZXID_MAX)))
		rc = zk_stream_corrupt(z, "expected an epoch as one decimal number");
	if (rc == 0 && value > *epoch)
		*epoch = value;
	zk_stream_close(z);
	return rc;
}

/* pando derives a session id from the index of the entry that opens it, so the indexes must start above the low bits
 * of ZooKeeper's ids as well as above its zxids. */
static int64_t first_zxid(const struct zk_loader *l, int64_t epoch)
{
	int64_t zxid = (epoch + 1) << 32;
	if ((zxid & STATE_SESSION_INDEX_MASK) > l->session_floor)
		return zxid;
	return (zxid & ~STATE_SESSION_INDEX_MASK) + ((zk_epoch(l->session_floor) + 1) << 32);
}

static int finish(struct zk_loader *l)
{
	struct zk_history *h = l->history;
	h->epoch = zk_epoch(h->last_zxid);
	int rc = read_epoch(l, "currentEpoch", &h->epoch);
	int64_t promised = h->epoch;
	if (rc == 0)
		rc = read_epoch(l, "acceptedEpoch", &promised);
	if (rc != 0)
		return rc;
	state_each_session(l->state, end_if_unknown, l);
	clear_config(l->state);
	state_import_acl_release(l->state, l->open_acl);
	state_import_acl_release(l->state, l->missing_acl);
	state_import_finish(l->state, first_zxid(l, promised));
	return 0;
}

static int read_all(struct load *load)
{
	struct zk_loader *l = &load->l;
	int rc = list_files(l->source->fs, l->source->snapshot_dir, &load->snapshots, l->err);
	if (rc == 0)
		rc = list_files(l->source->fs, l->source->log_dir, &load->logs, l->err);
	if (rc == 0)
		rc = read_newest_snapshot(load);
	if (rc != 0)
		return rc;
	note_progress(load);
	zk_adopt_snapshot_digest(l);
	rc = read_logs(load);
	if (rc == 0)
		rc = check_complete(load);
	if (rc == 0)
		rc = zk_verify_digest(l);
	if (rc == 0)
		rc = zk_walk(l->state, check_acl, load);
	return rc != 0 ? rc : finish(l);
}

int zk_load(const struct zk_source *source, struct state **ret_state, struct zk_history *ret,
	struct rt_buf *notes, struct rt_err *ret_err)
{
	struct load load = {
		.l = { .source = source, .history = ret, .notes = notes, .err = ret_err },
		.snapshots.prefix = "snapshot.",
		.logs.prefix = "log."
	};
	struct zk_loader *l = &load.l;
	*ret = (struct zk_history){ 0 };
	rt_buf_init(&l->digest.place, SIZE_MAX);
	rt_buf_init(&l->snapshot_digest.place, SIZE_MAX);
	begin_state(l);
	int rc = read_all(&load);
	*ret_state = rc == 0 ? l->state : NULL;
	if (rc == 0)
		l->state = NULL;
	drop_state(l);
	rt_buf_done(&l->digest.place);
	rt_buf_done(&l->snapshot_digest.place);
	rt_free(load.snapshots.v);
	rt_free(load.logs.v);
	return rc;
}
