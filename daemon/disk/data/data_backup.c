/* Backups, on the store thread. Each reads a copy of the state file of its own (store_copy.h), as a snapshot for a
 * member does, and hands it out in parts that together are a backup file.
 *
 * B1  a backup begins once the state file has all that was applied when it was asked for
 * B2  a copy costs disk space and checkpoint time, so it goes as soon as its last part is read, its client is gone or
 *     silent, or the disk runs short; a member's snapshot never waits for one
 * B3  every transfer that begins is counted once, as completed or as failed */
#include "common/backup/backup_frame.h"
#include "daemon/disk/data/data_int.h"
#include "daemon/disk/store/db/store_copy.h"
#include "schema/runtime/rt_list.h"
#include "schema/runtime/rt_mem.h"

struct transfer {
	struct rt_list link;
	struct backup_client client;
	struct backup_message *request; /* to be answered; or NULL */
	struct store_copy *copy;        /* NULL before the first part and after the last */
	struct backup_origin origin;
	struct backup_position at;
	int64_t next_part;
	int64_t due_ms; /* when the client is given up; 0 while there is a request */
};

struct data_backups {
	struct data *data;
	struct rt_list transfers;
};

struct backup_message *backup_message_new(const struct backup_client *client, int64_t part)
{
	struct backup_message *m = rt_calloc(1, sizeof *m);
	m->letter.kind = CORE_BACKUP;
	m->client = *client;
	m->part = part;
	return m;
}

struct data_backups *backups_new(struct data *r)
{
	struct data_backups *b = rt_calloc(1, sizeof *b);
	b->data = r;
	rt_list_init(&b->transfers);
	return b;
}

static struct transfer *transfer_of(struct rt_list *link)
{
	return rt_list_entry(link, struct transfer, link);
}

static void transfer_free(struct transfer *t)
{
	rt_list_remove(&t->link);
	store_copy_free(t->copy);
	rt_free(t->request);
	rt_free(t);
}

void backups_free(struct data_backups *b)
{
	rt_list_each (&b->transfers, link, next)
		transfer_free(transfer_of(link));
	rt_free(b);
}

static void reply(struct data *r, struct backup_message *m, int32_t err)
{
	m->err = err;
	m->len = err == ZK_OK ? m->len : 0;
	r->hooks.backup_reply(r->hooks.arg, m);
}

static void fail(struct data *r, struct transfer *t, int32_t err, const char *why)
{
	say(RUN_CONF_WARN, "backup for %s failed: %s", t->client.name, why);
	atomic_fetch_add(&r->gauges.backup_failures, 1);
	struct backup_message *request = t->request;
	t->request = NULL;
	transfer_free(t);
	if (request != NULL)
		reply(r, request, err);
}

static void answer(struct data *r, struct transfer *t)
{
	struct backup_message *request = t->request;
	t->request = NULL;
	t->next_part++;
	t->due_ms = t->copy != NULL ? run_now_ms() + r->conf->backup_idle_timeout_ms : INT64_MAX;
	reply(r, request, ZK_OK);
}

static uint8_t *reserve_reply(struct transfer *t, uint32_t len)
{
	t->request = rt_realloc(t->request, sizeof *t->request + len);
	t->request->len = len;
	return t->request->bytes;
}

static int serve_header(struct data *r, struct transfer *t, struct rt_err *ret_err)
{
	struct store_copy_status st;
	int rc = store_copy_new(r->db, r->fs, r->conf->data_dir, &t->copy, ret_err);
	if (rc != 0)
		return rc;
	store_copy_status(t->copy, &st);
	t->origin = (struct backup_origin){ .server_id = (uint32_t)r->conf->server_id,
		.zxid = st.index,
		.time_ms = run_wall_ms(),
		.max_session_timeout_ms = (int32_t)r->conf->max_session_timeout_ms,
		.state_bytes = st.bytes };
	memcpy(t->origin.ensemble_id, r->tail.ids.ensemble_id, sizeof t->origin.ensemble_id);
	t->at = backup_frame_header(&(struct backup_header){ .origin = t->origin },
		reserve_reply(t, BACKUP_HEADER_BYTES));
	say(RUN_CONF_INFO, "backup for %s started: zxid 0x%llx, %llu bytes", t->client.name,
		(unsigned long long)st.index, (unsigned long long)st.bytes);
	return 0;
}

static int serve_chunk(struct transfer *t, struct rt_err *ret_err)
{
	uint32_t len = backup_next_state_bytes(&t->origin, &t->at);
	uint8_t *chunk = reserve_reply(t, BACKUP_CHUNK_HEADER_BYTES + len);
	int rc = store_copy_read(
		t->copy, t->at.state_bytes, chunk + BACKUP_CHUNK_HEADER_BYTES, len, ret_err);
	if (rc != 0)
		return rc;
	backup_frame_chunk(&t->origin, &t->at, chunk, len);
	if (t->at.state_bytes == t->origin.state_bytes) {
		store_copy_free(t->copy);
		t->copy = NULL;
	}
	return 0;
}

static bool awaits_confirmation(const struct transfer *t)
{
	return t->next_part > 0 && t->copy == NULL;
}

static void complete(struct data *r, struct transfer *t)
{
	say(RUN_CONF_INFO, "backup for %s completed: zxid 0x%llx", t->client.name,
		(unsigned long long)t->origin.zxid);
	atomic_store(&r->gauges.backup_wall_ms, t->origin.time_ms);
	atomic_fetch_add(&r->gauges.backups, 1);
	answer(r, t);
	transfer_free(t);
}

static struct transfer *find(const struct data_backups *b, const struct backup_client *client)
{
	rt_list_each (&b->transfers, link, next) {
		struct transfer *t = transfer_of(link);
		if (t->client.shard == client->shard && t->client.conn == client->conn)
			return t;
	}
	return NULL;
}

static void begin(struct data_backups *b, struct backup_message *m)
{
	uint32_t others = 0;
	rt_list_each (&b->transfers, link, next)
		others += transfer_of(link)->client.shard != BACKUP_PERIODIC &&
			  !awaits_confirmation(transfer_of(link));
	struct transfer *t = rt_alloc(sizeof *t);
	*t = (struct transfer){ .client = m->client, .request = m };
	rt_list_init(&t->link);
	rt_list_append(&b->transfers, &t->link);
	if (m->client.shard != BACKUP_PERIODIC && others >= BACKUP_CLIENTS_MAX)
		fail(b->data, t, ZK_THROTTLED_OP, "too many other backups are in progress");
}

void backups_request(struct data_backups *b, struct backup_message *m)
{
	struct data *r = b->data;
	struct transfer *t = find(b, &m->client);
	if (t != NULL && (m->part != t->next_part || t->request != NULL)) {
		fail(r, t, ZK_BAD_ARGUMENTS,
			m->part == BACKUP_ABANDON ? "abandoned before it was saved"
						  : "the client asked for a part out of order");
		t = NULL;
	}
	if (m->part == BACKUP_ABANDON) {
		rt_free(m);
	} else if (m->part == 0) {
		begin(b, m);
	} else if (t == NULL) {
		reply(r, m, ZK_BAD_ARGUMENTS);
	} else {
		t->request = m;
		t->due_ms = 0;
	}
}

bool backups_are_wanted(const struct data_backups *b) { return !rt_list_empty(&b->transfers); }

uint32_t backups_reading(const struct data_backups *b)
{
	uint32_t count = 0;
	rt_list_each (&b->transfers, link, next)
		count += transfer_of(link)->copy != NULL;
	return count;
}

void backups_release_disk(struct data_backups *b)
{
	rt_list_each (&b->transfers, link, next)
		if (!awaits_confirmation(transfer_of(link)))
			fail(b->data, transfer_of(link), ZK_SYSTEM_ERROR,
				"there is too little free disk space in dataDir");
}

static bool awaits_flush(const struct data *r, const struct transfer *t)
{
	struct store_db_status st;
	if (t->next_part > 0)
		return false;
	ASSERT(t->request != NULL); /* a transfer begins with one */
	if (store_db_is_staged(r->db))
		return true; /* a copy would finish the merge, and no flush could pass it */
	store_db_status(r->db, &st);
	return st.written_index < t->request->index; /* B1 */
}

static void serve(struct data *r, struct transfer *t)
{
	struct rt_err err;
	if (t->request == NULL)
		fail(r, t, ZK_OK, "no request for the next part within backupIdleTimeoutMs");
	else if (awaits_confirmation(t))
		complete(r, t);
	else if ((t->next_part == 0 ? serve_header(r, t, &err) : serve_chunk(t, &err)) == 0)
		answer(r, t);
	else
		fail(r, t, ZK_SYSTEM_ERROR, err.text);
}

static bool can_begin_in_flush(struct data *r, const struct transfer *t)
{
	return !awaits_flush(r, t) && store_copy_is_instant(r->db) && store_has_room(r, 0);
}

bool backups_continue(struct data_backups *b)
{
	bool served = false;
	rt_list_each (&b->transfers, link, next) {
		struct transfer *t = transfer_of(link);
		if (t->request != NULL && (t->next_part > 0 || can_begin_in_flush(b->data, t))) {
			serve(b->data, t);
			served = true;
		}
	}
	return served;
}

int backups_tick(struct data_backups *b, int64_t polled_ms, struct rt_err *ret_err)
{
	struct data *r = b->data;
	if (rt_list_empty(&b->transfers))
		return 0;
	/* At the next checkpoint each copy saves the pages that the WAL overwrites. */
	if (!store_has_room(r, backups_reading(b) * atomic_load(&r->gauges.wal_pending)))
		backups_release_disk(b);
	rt_list_each (&b->transfers, link, next) {
		struct transfer *t = transfer_of(link);
		/* A request may have arrived during a long flush: its client is not the one that stalled. */
		if (polled_ms >= t->due_ms && !awaits_flush(r, t))
			serve(r, t);
	}
	const struct rt_err *fatal = store_db_error(r->db);
	return fatal->code == 0 ? 0
				: rt_err_set(ret_err, fatal->code, "cannot read the state file: %s",
					  fatal->text);
}

int64_t backups_wake_at_ms(const struct data_backups *b)
{
	int64_t ms = INT64_MAX;
	rt_list_each (&b->transfers, link, next) {
		const struct transfer *t = transfer_of(link);
		if (t->next_part > 0 && t->due_ms < ms) /* the first part waits for a flush batch */
			ms = t->due_ms;
	}
	return ms;
}
