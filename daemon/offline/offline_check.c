/* pandod --check-data and --dump-data: a data folder looked at, not touched; a copy will do as well. */
#include "daemon/offline/offline.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "daemon/archive/archive.h"
#include "daemon/disk/data/data.h"
#include "daemon/offline/offline_int.h"
#include "daemon/os/os_json.h"
#include "schema/runtime/rt_hex.h"
#include "schema/runtime/rt_mem.h"

/* Exit statuses. */
enum { WELL = 0, DAMAGED = 1, UNREADABLE = 2 };

struct check {
	const struct run_conf *conf;
	char *log_dir;
	struct store_db *db;
	struct store_db_meta meta;
	struct state *state; /* NULL once something contradicts */
	struct node *node;
	struct feed_batch batch;
	struct rt_err err;
	uint64_t entries;
	bool damaged;
	bool pages; /* of the state file are damaged, which lead to its rows or are free */
};

static int say_damage(struct check *c, const char *what)
{
	printf("DAMAGED %s\n", what);
	c->damaged = true;
	return DAMAGED;
}

static void db_damage(void *arg, const struct store_db_damage *damage)
{
	struct check *c = arg;
	bool damaged = c->damaged;
	say_damage(c, damage->text);
	if (damage->table != NULL)
		return;
	c->damaged = damaged; /* the rows may be whole: that is seen by reading them */
	c->pages = true;
}

static int load_list(void *arg, const struct disk_acls *row)
{
	return state_load_list(((struct check *)arg)->state, row) ? 0 : PANDO_ECORRUPT;
}

static int load_session(void *arg, const struct disk_sessions *row, struct rt_slice logins)
{
	return state_load_session(((struct check *)arg)->state, row, logins) ? 0 : PANDO_ECORRUPT;
}

static int load_ended(void *arg, const struct disk_ended *row)
{
	return state_load_ended(((struct check *)arg)->state, row) ? 0 : PANDO_ECORRUPT;
}

static int load_results(void *arg, const struct disk_results *row)
{
	return state_load_results(((struct check *)arg)->state, row) ? 0 : PANDO_ECORRUPT;
}

static int load_members(void *arg, const struct disk_members *row)
{
	return state_load_members(((struct check *)arg)->state, row) ? 0 : PANDO_ECORRUPT;
}

static int load_clock(void *arg, const struct disk_clock *row)
{
	struct check *c = arg;
	return state_load_clock(c->state, row, c->meta.meta.time_ms) ? 0 : PANDO_ECORRUPT;
}

static int load_node(void *arg, const struct disk_nodes *row)
{
	return state_load_node(((struct check *)arg)->state, row) ? 0 : PANDO_ECORRUPT;
}

static int open_state(struct check *c)
{
	char *path = folder_join(c->conf->data_dir, STORE_DB_NAME);
	struct store_db_options o = { .inspect = true, .read_only = true };
	int rc = store_db_open(path, &o, &c->db, &c->meta, &c->err);
	free(path);
	return rc;
}

/* The state file: SQLite's own check, every row's checksum, the digest of the whole. */
static int check_state(struct check *c)
{
	struct store_db_counts counts = { 0 };
	int rc = open_state(c);
	if (rc == PANDO_ECORRUPT || rc == PANDO_EFORMAT)
		return say_damage(c, c->err.text);
	if (rc != 0) {
		printf("%s\n", c->err.text);
		return UNREADABLE;
	}
	if (!c->meta.found) {
		printf("state file: none yet\n");
		c->state = state_new(0);
		return WELL;
	}
	const struct disk_meta *m = &c->meta.meta;
	if (m->format > STORE_DB_FORMAT_STAGED || m->level > DISK_LEVEL)
		return say_damage(c,
			"state.db: written by a newer version of pandod, with an unknown format or "
			"feature version; check it with that version");
	rc = store_db_verify(c->db, db_damage, c, &counts, &c->err);
	if (rc != 0 && rc != PANDO_ECORRUPT) {
		printf("%s\n", c->err.text);
		return UNREADABLE;
	}
	printf("state file: index 0x%llx, %llu nodes, %llu sessions, %llu ACLs, digest %016llx\n",
		(unsigned long long)m->applied_index, (unsigned long long)counts.nodes,
		(unsigned long long)counts.sessions, (unsigned long long)counts.lists,
		(unsigned long long)m->digest);
	if (c->damaged)
		return DAMAGED;
	struct store_db_visitor visitor = { load_list, load_session, load_ended, load_results,
		load_members, load_node, load_clock };
	c->state = state_new_empty(0);
	rc = store_db_load(c->db, &visitor, c, &counts, &c->err);
	if (rc == 0 &&
		state_loaded(c->state, (int64_t)m->applied_index, m->next_node_id, m->digest))
		return c->pages ? DAMAGED : WELL;
	state_free(c->state);
	c->state = NULL;
	return say_damage(c,
		"state.db: rows are missing or unexpected: they contradict each other or the digest");
}

static void log_report(void *arg, const struct store_log_report *r)
{
	struct check *c = arg;
	if (r->kind == STORE_LOG_REPORT_SEGMENT)
		printf("log: %s: entries 0x%llx to 0x%llx, %llu records, %llu bytes of %llu\n",
			r->file, (unsigned long long)r->first_index,
			(unsigned long long)r->last_index, (unsigned long long)r->records,
			(unsigned long long)r->bytes, (unsigned long long)r->file_bytes);
	else if (r->kind == STORE_LOG_REPORT_SPARE)
		printf("log: %s: spare, %llu bytes\n", r->file, (unsigned long long)r->file_bytes);
	else if (r->kind == STORE_LOG_REPORT_TORN)
		printf("log: %s: offset %llu: torn tail of %llu bytes that were never acknowledged; "
		       "the next start truncates it\n",
			r->file, (unsigned long long)r->offset, (unsigned long long)r->torn_bytes);
	else if (r->code == PANDO_EIO || r->code == PANDO_EACCES)
		printf("%s\n",
			r->text); /* the same comes back as the result: it could not be read */
	else
		say_damage(c, r->text);
}

/* Through the same apply as a start's. */
static int apply_record(void *arg, const struct store_log_record *record)
{
	struct check *c = arg;
	if (record->kind != DISK_RECORD_KIND_ENTRY || c->node == NULL || c->damaged)
		return 0;
	int rc = node_recover(
		c->node, record->index, record->term, record->payload, &c->batch, &c->err);
	if (rc != 0)
		say_damage(c, c->err.text);
	if (++c->entries % LIMIT_APPLY_ENTRIES == 0 || feed_is_full(&c->batch)) {
		node_seal(c->node, &c->batch);
		feed_clear(&c->batch);
	}
	return 0;
}

static int apply_rest(struct check *c)
{
	for (bool more = true; more;) {
		if (node_recover_rest(c->node, LIMIT_APPLY_ENTRIES, &more, &c->batch, &c->err) != 0)
			return say_damage(c, c->err.text);
		node_seal(c->node, &c->batch);
		if (more)
			feed_clear(&c->batch);
	}
	return WELL;
}

/* The log that belongs to the state file, and may begin where that ends. */
static struct store_log_options log_options(const struct check *c)
{
	struct store_log_options o = { 0 };
	if (c->meta.found) {
		memcpy(o.ids.ensemble_id, c->meta.meta.ensemble_id, sizeof o.ids.ensemble_id);
		memcpy(o.ids.folder_id, c->meta.meta.folder_id, sizeof o.ids.folder_id);
		o.have_index = c->meta.meta.applied_index;
		o.have_term = c->meta.meta.applied_term;
	}
	return o;
}

/* Terms and indexes can only be compared within one ensemble. */
static void print_ensemble(const struct store_log_ids *ids)
{
	char text[2 * sizeof ids->ensemble_id + 1];
	*rt_hex_encode(ids->ensemble_id, sizeof ids->ensemble_id, text) = '\0';
	printf("ensemble: %s\n", text);
}

static int check_log(struct check *c)
{
	struct store_log_tail tail;
	struct store_log_options o = log_options(c);
	o.visit = apply_record;
	o.arg = c;
	int rc = store_log_verify(&store_fs_posix, c->log_dir, &o, log_report, c, &tail, &c->err);
	if (rc == 0)
		print_ensemble(&tail.ids);
	if (rc != 0 && !c->meta.found)
		printf("state.db is missing or empty in %s\n", c->conf->data_dir);
	if (rc == 0 || c->damaged)
		return c->damaged ? DAMAGED : WELL;
	printf("%s\n", c->err.text);
	return rc == PANDO_ECORRUPT ? DAMAGED : UNREADABLE;
}

static void archive_damage(void *is_intact, const char *name, uint64_t offset)
{
	printf("DAMAGED %s/%s: corrupt or incomplete at byte %llu\n", ARCHIVE_DIR_NAME, name,
		(unsigned long long)offset);
	*(bool *)is_intact = false;
}

static bool check_archive(const struct run_conf *conf)
{
	bool is_intact = true;
	char *dir = folder_join(conf->data_dir, ARCHIVE_DIR_NAME);
	archive_verify(&(struct archive_options){ .fs = &store_fs_posix,
		.dir = dir,
		.on_corrupt = archive_damage,
		.arg = &is_intact });
	if (!is_intact)
		printf("some past revisions of etcd's keys are lost, but the server can start: check the "
		       "disk, and delete %s to clear this finding\n",
			dir);
	free(dir);
	return is_intact;
}

static void check_done(struct check *c)
{
	feed_done(&c->batch);
	if (c->node != NULL)
		node_free(c->node);
	else
		state_free(c->state);
	store_db_close(c->db);
	free(c->log_dir);
}

static void check_init(struct check *c, const struct run_conf *conf)
{
	*c = (struct check){ .conf = conf, .log_dir = folder_join(run_conf_log_dir(conf), "log") };
	feed_init(&c->batch);
}

/* A descriptor that keeps a server from starting on the folder meanwhile; -1 and a word when it cannot be
 * looked at. */
static int look(const struct run_conf *conf, FILE *out)
{
	struct rt_err err;
	if (access(conf->data_dir, R_OK | X_OK) != 0) {
		fprintf(out, "%s: the data directory does not exist or is not readable\n",
			conf->data_dir);
		return -1;
	}
	int fd = folder_look(conf, &err);
	if (fd < 0)
		fprintf(out, "%s\n", err.text);
	return fd;
}

int check_data(const struct run_conf *conf) { return with_checked_state(conf, NULL, NULL); }

int with_checked_state(const struct run_conf *conf, checked_state_fn *use, void *arg)
{
	struct check c;
	int lock_fd = look(conf, stdout);
	if (lock_fd < 0)
		return UNREADABLE;
	if (require_complete_data(conf, &c.err) != 0) {
		printf("%s\n", c.err.text);
		close(lock_fd);
		return UNREADABLE;
	}
	check_init(&c, conf);
	int status = check_state(&c);
	if (c.state != NULL) {
		/* entries of an ensemble may be taken back by later ones */
		bool alone = c.meta.found && c.meta.meta.server_id == 0;
		c.node = node_new(
			&(struct node_config){ .tick_ms = 1000,
				.never_starts = true,
				.applied_term = c.meta.found ? c.meta.meta.applied_term : 0,
				.members = alone ? state_members(c.state, NULL)
						 : rt_slice_str("") },
			c.state);
	}
	int log_status = check_log(&c);
	if (log_status == WELL && c.node != NULL)
		log_status = apply_rest(&c);
	status = log_status > status ? log_status : status;
	uint64_t differs = folder_differs(&store_fs_posix, conf->data_dir);
	if (differs != 0) {
		printf("DAMAGED %s: this server diverged from the majority of its ensemble at entry "
		       "0x%llx\n"
		       "this data directory will not be served: quarantine it with --set-aside, and "
		       "the server will resync from the other members\n",
			FOLDER_DIFFERS_NAME, (unsigned long long)differs);
		status = status == WELL ? DAMAGED : status;
	} else if (status == WELL) {
		struct state_counts n;
		node_seal(c.node, &c.batch);
		state_counts(node_state(c.node), &n);
		status = use != NULL || check_archive(conf) ? WELL : DAMAGED;
		printf("%s: up to index 0x%llx of term %llu, %llu nodes, digest %016llx\n",
			status == WELL ? "all is well" : "the tree is intact",
			(unsigned long long)node_applied_index(c.node),
			(unsigned long long)c.batch.mark.term, (unsigned long long)n.nodes,
			(unsigned long long)c.batch.mark.digest);
		status = use != NULL ? use(arg, node_state(c.node)) : status;
	} else if (c.pages && !c.damaged && log_status == WELL) {
		printf("all rows and the log are intact, and nothing is lost: copy this directory, "
		       "then repair it with 'sqlite3 %s/state.db VACUUM' or, in an ensemble, with "
		       "--set-aside\n",
			conf->data_dir);
	} else {
		printf(status == DAMAGED
				? "this data directory is corrupt: keep a copy, and restore the whole "
				  "directory from one backup\n"
				: "this data directory could not be read\n");
	}
	check_done(&c);
	close(lock_fd);
	return status;
}

static int dump_line(void *arg, struct rt_slice line)
{
	fwrite(line.p, 1, line.len, stdout);
	putchar('\n');
	return ferror(stdout) ? PANDO_EIO : 0;
}

/* The fields behind the header, as the kind has them; false when they cannot be decoded. */
static bool dump_fields(uint8_t kind, struct rt_reader *r, struct rt_buf *out)
{
	union {
		struct disk_entry_session_open open;
		struct disk_entry_session_attach attach;
		struct disk_entry_session_expire expire;
		struct disk_entry_node_expire node;
		struct disk_entry_lease_expire lease;
		struct disk_entry_members members;
		struct disk_entry_request request;
	} q;
	struct wire_write_number number;
	switch (kind) {
	case DISK_ENTRY_KIND_SESSION_OPEN:
		if (disk_entry_session_open_decode(r, &q.open) != 0)
			return false;
		memset(q.open.passwd, 0,
			sizeof q.open.passwd); /* a password is nobody's business */
		disk_entry_session_open_dump(out, &q.open);
		return true;
	case DISK_ENTRY_KIND_SESSION_ATTACH:
		if (disk_entry_session_attach_decode(r, &q.attach) != 0)
			return false;
		q.attach.passwd = (struct rt_slice){ NULL, 0 };
		disk_entry_session_attach_dump(out, &q.attach);
		return true;
	case DISK_ENTRY_KIND_SESSION_EXPIRE:
		if (disk_entry_session_expire_decode(r, &q.expire) != 0)
			return false;
		disk_entry_session_expire_dump(out, &q.expire);
		return true;
	case DISK_ENTRY_KIND_NODE_EXPIRE:
		if (disk_entry_node_expire_decode(r, &q.node) != 0)
			return false;
		disk_entry_node_expire_dump(out, &q.node);
		return true;
	case DISK_ENTRY_KIND_LEASE_EXPIRE:
		if (disk_entry_lease_expire_decode(r, &q.lease) != 0)
			return false;
		disk_entry_lease_expire_dump(out, &q.lease);
		return true;
	case DISK_ENTRY_KIND_MEMBERS:
		if (disk_entry_members_decode(r, &q.members) != 0)
			return false;
		disk_entry_members_dump(out, &q.members);
		return true;
	case DISK_ENTRY_KIND_REQUEST:
	case DISK_ENTRY_KIND_NUMBERED_REQUEST:
		if (disk_entry_request_decode(r, &q.request) != 0)
			return false;
		disk_entry_request_dump(out, &q.request);
		if (kind == DISK_ENTRY_KIND_NUMBERED_REQUEST) {
			if (wire_write_number_decode(r, &number) != 0)
				return false;
			rt_buf_char(out, ' ');
			wire_write_number_dump(out, &number);
		}
		rt_buf_str(out, " body ");
		rt_buf_quoted(out, rt_slice_of(r->p, rt_left(r)));
		return true;
	default:
		return true;
	}
}

/* The entry's own fields as text, from the schema; a request's body as its bytes. */
static void dump_entry(struct rt_slice payload, struct rt_buf *out)
{
	struct rt_reader r = rt_reader_of(payload.p, payload.len);
	struct disk_entry_header h;
	if (disk_entry_header_decode(&r, &h) != 0) {
		rt_buf_str(out, "undecodable");
		return;
	}
	disk_entry_header_dump(out, &h);
	rt_buf_char(out, ' ');
	if (!dump_fields(h.kind, &r, out))
		rt_buf_str(out, "undecodable");
}

static int dump_record(void *arg, const struct store_log_record *record)
{
	struct rt_buf text;
	rt_buf_init(&text, 1u << 30);
	if (record->kind == DISK_RECORD_KIND_ENTRY)
		dump_entry(record->payload, &text);
	else if (record->kind == DISK_RECORD_KIND_HARD_STATE)
		rt_buf_fmt(&text, "term %llu", (unsigned long long)record->term);
	const char *kind = record->kind == DISK_RECORD_KIND_ENTRY   ? "entry"
			   : record->kind == DISK_RECORD_KIND_RESET ? "reset"
								    : "hard_state";
	json_t *row = json_object();
	os_json_set(row, "log", json_string(kind));
	os_json_set(row, "term", json_integer((json_int_t)record->term));
	os_json_set(row, "index", json_integer((json_int_t)record->index));
	os_json_set(row, "record", os_json_latin1(rt_slice_of(text.p, text.len)));
	rt_buf_done(&text);

	struct rt_buf line;
	rt_buf_init(&line, UINT32_MAX);
	os_json_write(row, OS_JSON_ASCII, &line);
	int rc = dump_line(NULL, rt_slice_of(line.p, line.len));
	rt_buf_done(&line);
	return rc;
}

static void dump_report(void *arg, const struct store_log_report *r)
{
	if (r->kind == STORE_LOG_REPORT_DAMAGE)
		fprintf(stderr, "DAMAGED %s\n", r->text);
}

int dump_data(const struct run_conf *conf)
{
	struct check c;
	struct store_log_tail tail;
	int lock_fd = look(conf, stderr);
	if (lock_fd < 0)
		return UNREADABLE;
	check_init(&c, conf);
	int status = WELL;
	int rc = open_state(&c);
	if (rc == 0)
		rc = store_db_dump_rows(c.db, dump_line, NULL, &c.err);
	if (rc != 0) {
		fprintf(stderr, "%s\n", c.err.text);
		status = rc == PANDO_ECORRUPT || rc == PANDO_EFORMAT ? DAMAGED : UNREADABLE;
	}
	struct store_log_options o = log_options(&c);
	o.visit = dump_record;
	rc = require_complete_data(conf, &c.err);
	if (rc == 0)
		rc = store_log_verify(
			&store_fs_posix, c.log_dir, &o, dump_report, NULL, &tail, &c.err);
	if (rc != 0 && status == WELL) {
		fprintf(stderr, "%s\n", c.err.text);
		status = rc == PANDO_ECORRUPT || rc == PANDO_EFORMAT ? DAMAGED : UNREADABLE;
	}
	check_done(&c);
	close(lock_fd);
	return fflush(stdout) == 0 ? status : UNREADABLE;
}
