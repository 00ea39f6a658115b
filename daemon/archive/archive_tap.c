#include "daemon/archive/archive_tap.h"

#include "daemon/base/minmax.h"
#include "daemon/core/state/keys/keyspace.h"
#include "schema/runtime/rt_mem.h"

#define LOAD_BYTES (256u << 10)
#define BEHIND_BYTES (4u << 20)
#define BORROWED_BYTES (256u << 20) /* at most, of the memory that the tree does not use */

static const struct keyspace *keyspace_of(const struct archive_tap *t, const struct state *view)
{
	const struct keyspace *ks;
	for (uint32_t id = 0; (ks = keyspace_at(view, id)) != NULL; id++)
		if (rt_slice_is(keyspace_info(ks).root, t->options.root))
			break;
	return ks;
}

static struct archive_load *open_load(struct archive_tap *t)
{
	if (t->load == NULL) {
		t->load = rt_calloc(1, sizeof *t->load);
		rt_buf_init(&t->load->changes, SIZE_MAX);
	}
	return t->load;
}

static void send_load(struct archive_tap *t)
{
	struct archive_load *load = open_load(t);
	const struct keyspace *ks = keyspace_of(t, node_state(t->data->node));
	const struct key_restrictions *restrictions =
		ks != NULL ? key_history_restrictions(&t->data->key_history, keyspace_info(ks).id)
			   : NULL;
	if (restrictions != NULL && restrictions->version != t->restrictions_version) {
		t->restrictions_version = restrictions->version;
		load->restrictions =
			rt_blob_new(rt_slice_of(restrictions->list.p, restrictions->list.len));
	}
	load->number = ++t->sent_number;
	load->revision = t->sent_revision = t->revision;
	load->compacted = t->compacted;
	atomic_fetch_add(&t->queued_bytes, load->bytes);
	t->load = NULL;
	t->send(t, load);
}

static void tap_begin(void *arg, const struct state *view, int64_t time_ms)
{
	struct archive_tap *t = arg;
	const struct keyspace *ks = keyspace_of(t, view);
	t->revision = t->sent_revision = keyspace_info(ks).revision;
	t->purge_zxid = archive_newest_purge(state_purges(view));
	t->archive = archive_open(&t->options, t->revision, state_purges(view));
	if (ks != NULL)
		key_history_restore_restrictions(&t->data->key_history, keyspace_info(ks).id,
			archive_restrictions(t->archive));
}

static bool tap_wants_provenance(void *arg, const struct state *view) { return false; }

/* Queued changes up to the size of the key history cost no memory, since it holds the same blocks. */
static bool is_overloaded(struct archive_tap *t, const struct state *view)
{
	uint64_t bytes = atomic_load(&t->queued_bytes), free_bytes = t->data->key_history.max_bytes;
	return bytes > free_bytes &&
	       bytes - free_bytes > min_u64(data_spare_memory_bytes(t->data, view), BORROWED_BYTES);
}

static void gather(struct archive_tap *t, const struct feed_batch *fb, uint32_t id)
{
	struct archive_load *load = open_load(t);
	for (uint32_t i = 0; i < fb->change_count; i++) {
		const struct change *ch = &fb->changes[i];
		if (ch->kind > CHANGE_DATA || ch->node.key == NULL || ch->node.keyspace != 1 + id)
			continue;
		struct key_change copy = key_change_of(&ch->node, i);
		rt_buf_put(&load->changes, &copy, sizeof copy);
		load->bytes += key_change_bytes(&copy);
	}
}

static void tap_consume(void *arg, const struct feed_batch *fb, const struct state *view)
{
	struct archive_tap *t = arg;
	const struct key_history *recent = &t->data->key_history;
	const struct keyspace *ks = keyspace_of(t, view);
	struct keyspace_info info = keyspace_info(ks);
	bool is_replaced = fb->change_count > 0 && fb->changes[0].kind == CHANGE_REPLACED;
	if (ks == NULL)
		return;
	if (is_replaced || (info.revision != t->revision && is_overloaded(t, view))) {
		key_changes_done(&open_load(t)->changes);
		t->load->is_gap = true;
		t->restrictions_version = UINT64_MAX;
	} else if (info.revision != t->revision || info.compacted != t->compacted ||
		   key_history_restrictions(recent, info.id)->version != t->restrictions_version) {
		gather(t, fb, info.id);
	}
	t->revision = info.revision;
	t->compacted = info.compacted;
	struct rt_slice purges = state_purges(view);
	if (archive_newest_purge(purges) != t->purge_zxid) {
		t->purge_zxid = archive_newest_purge(purges);
		open_load(t)->purges = rt_blob_new(purges);
	}
	const struct archive_load *load = t->load;
	if (load != NULL && (load->is_gap || load->purges != NULL || load->bytes >= LOAD_BYTES ||
				    key_history_floor(recent, info.id) > t->sent_revision))
		send_load(t);
}

/* Even an urgent flush waits, or a crash could lose a restriction and keep what it protects. The archive's queue
 * and its wait for space are bounded, and a disk that hangs stops the state file as well. */
static bool tap_allows_flush(void *arg, int64_t zxid, bool urgent)
{
	struct archive_tap *t = arg;
	if (zxid > t->synced_zxid && (t->load != NULL || t->synced_number < t->sent_number)) {
		open_load(t)->syncs = true;
		send_load(t);
		t->synced_number = t->sent_number;
	}
	t->synced_zxid = zxid;
	return atomic_load(&t->written_number) >= t->synced_number;
}

void archive_tap_add(struct archive_tap *tap, struct data *data)
{
	tap->data = data;
	data_add_tap(data, &(struct data_tap){ tap, tap_begin, tap_wants_provenance, tap_consume,
				   tap_allows_flush });
}

void archive_tap_flush(struct archive_tap *tap)
{
	if (tap->load != NULL)
		send_load(tap);
}

void archive_tap_done(struct archive_tap *tap)
{
	if (tap->load != NULL)
		archive_load_free(tap->load);
	archive_close(tap->archive);
}

void archive_tap_write(struct archive_tap *tap, struct archive_load *load, int64_t wall_ms)
{
	archive_write(tap->archive, load, wall_ms, atomic_load(&tap->queued_bytes) > BEHIND_BYTES);
	atomic_fetch_sub(&tap->queued_bytes, load->bytes);
	atomic_store(&tap->written_number, load->number);
	archive_load_free(load);
}
