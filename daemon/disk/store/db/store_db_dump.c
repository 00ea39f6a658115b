/* The state file's rows as lines of JSON. What a column holds is taken from SQLite, so that damaged
 * rows show as they are. */
#include "daemon/disk/store/db/store_db_int.h"

#include "common/text/base64.h"
#include "daemon/os/os_json.h"

/* A line: a row of SQLite's greatest size in base64, and some. */
#define LINE_BYTES (1u << 31)

static void put_hex(struct rt_buf *out, struct rt_slice s)
{
	for (uint32_t i = 0; i < s.len; i++)
		rt_buf_fmt(out, "%02x", (unsigned)s.p[i]);
}

static json_t *encoded(struct rt_slice s, void (*put)(struct rt_buf *, struct rt_slice))
{
	struct rt_buf text;
	rt_buf_init(&text, LINE_BYTES);
	put(&text, s);
	json_t *string = json_stringn(text.len > 0 ? (const char *)text.p : "", text.len);
	rt_buf_done(&text);
	return string;
}

static void set_column(json_t *row, struct rt_slice name, const char *end, json_t *value)
{
	struct rt_buf key;
	rt_buf_init(&key, 256);
	rt_buf_fmt(&key, "%.*s%s%c", (int)name.len, (const char *)name.p, end, '\0');
	os_json_set(row, (const char *)key.p, value);
	rt_buf_done(&key);
}

static void put_bytes(json_t *row, struct rt_slice name, struct rt_slice s)
{
	if (rt_slice_is(name, "passwd") || rt_slice_is(name, "ensemble_id") ||
		rt_slice_is(name, "folder_id")) {
		set_column(row, name, "", encoded(s, put_hex));
	} else if (rt_slice_is(name, "entries") || rt_slice_is(name, "results") ||
		   rt_slice_is(name, "members")) {
		set_column(row, name, "", encoded(s, base64_encode));
	} else {
		/* jansson makes no string of bytes that are not UTF-8 */
		json_t *text = json_stringn(s.len > 0 ? (const char *)s.p : "", s.len);
		if (text != NULL)
			set_column(row, name, "", text);
		else
			set_column(row, name, "_base64", encoded(s, base64_encode));
	}
}

static void put_column(json_t *row, struct rt_slice name, sqlite3_value *v)
{
	switch (sqlite3_value_type(v)) {
	case SQLITE_NULL:
		set_column(row, name, "", json_null());
		break;
	case SQLITE_TEXT:
	case SQLITE_BLOB:
		put_bytes(row, name, store_db_slice(v));
		break;
	default:
		set_column(row, name, "", json_integer(sqlite3_value_int64(v)));
	}
}

struct dump {
	struct store_db *db;
	store_db_line_fn *line;
	void *arg;
	int table;
	struct rt_buf out;
};

static int dump_row(void *arg, sqlite3_value **columns, int count)
{
	struct dump *d = arg;
	const struct store_db_table *t = &store_db_tables[d->table];
	json_t *row = json_object();
	os_json_set(row, "table", json_string(t->name));
	const char *p = t->columns;
	for (int i = 0; i < count; i++) {
		size_t len = strcspn(p, ",");
		put_column(row, rt_slice_of(p, len), columns[i]);
		p += len;
		p += strspn(p, ", ");
	}
	if (store_db_read_any(d->db, d->table, columns) != NULL)
		os_json_set(row, "damaged", json_true());
	rt_buf_clear(&d->out);
	os_json_write(row, OS_JSON_UTF8, &d->out);
	return d->line(d->arg, rt_slice_of(d->out.p, d->out.len));
}

int store_db_dump_rows(
	struct store_db *db, store_db_line_fn *line, void *arg, struct rt_err *ret_err)
{
	static const int order[] = { STORE_DB_META, STORE_TABLE_LISTS, STORE_TABLE_SESSIONS,
		STORE_TABLE_ENDED, STORE_TABLE_RESULTS, STORE_TABLE_MEMBERS, STORE_TABLE_CLOCK,
		STORE_TABLE_NODES };
	struct dump d = { .db = db, .line = line, .arg = arg };
	rt_buf_init(&d.out, LINE_BYTES);
	int failed = 0;
	db->vfs->failed_what = NULL;
	for (size_t i = 0; db->sql != NULL && failed == 0 && i < STORE_DB_TABLES; i++) {
		d.table = order[i];
		int rc = store_db_scan(db, d.table, INT64_MIN, dump_row, &d, &failed);
		if (rc != SQLITE_OK && failed == 0)
			failed = store_db_fail(db, rc, store_db_tables[d.table].name, ret_err);
	}
	rt_buf_done(&d.out);
	return failed;
}
