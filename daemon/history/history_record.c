#include "daemon/history/history_record.h"

/* Differences wrap around, so that every number survives, such as the time of a clock that was set back. */
static uint64_t distance(int64_t from, int64_t to) { return (uint64_t)to - (uint64_t)from; }
static int64_t back(int64_t from, uint64_t by) { return (int64_t)((uint64_t)from - by); }
static int32_t next_version(int32_t version) { return (int32_t)((uint32_t)version + 1); }

/* Whether `after` is what expand makes of `before`. */
static bool is_plain_set(const struct wire_history_change *c)
{
	const struct wire_history_version *x = &c->before, *y = &c->after;
	const struct wire_stat *a = &x->stat, *b = &y->stat;
	return b->mzxid == c->zxid && b->mtime == c->time_ms &&
	       b->version == next_version(a->version) && b->czxid == a->czxid &&
	       b->ctime == a->ctime && b->cversion == a->cversion && b->aversion == a->aversion &&
	       b->ephemeral_owner == a->ephemeral_owner && b->num_children == a->num_children &&
	       b->pzxid == a->pzxid && y->exists == x->exists && y->ttl_ms == x->ttl_ms &&
	       y->acl.p == x->acl.p && y->acl.count == x->acl.count;
}

bool record_fits_short(const struct wire_history_change *c)
{
	if (c->member != -1 || c->timeout_ms != 0 || c->silence_ms != -1)
		return false;
	return c->kind == WIRE_HISTORY_KIND_CREATED || c->kind == WIRE_HISTORY_KIND_DELETED ||
	       (c->kind == WIRE_HISTORY_KIND_DATA && is_plain_set(c));
}

static struct disk_history_short shorten(const struct wire_history_change *c)
{
	const struct wire_history_version *v = c->kind == WIRE_HISTORY_KIND_CREATED ? &c->after
										    : &c->before;
	const struct wire_stat *stat = &v->stat;
	return (struct disk_history_short){
		.head = { .form = DISK_HISTORY_FORM_SHORT,
			.kind = c->kind,
			.cause = c->cause,
			.marks = c->marks,
			.exists = v->exists,
			.op = c->op,
			.session_id = c->session_id,
			.time_ms = c->time_ms },
		.address = c->address,
		.identities = c->identities,
		.acl = v->acl,
		.path = c->path,
		.zxid = (uint64_t)c->zxid,
		.mzxid_age = distance(stat->mzxid, c->zxid),
		.mtime_age = distance(stat->mtime, c->time_ms),
		.czxid_age = distance(stat->czxid, stat->mzxid),
		.ctime_age = distance(stat->ctime, stat->mtime),
		.version = (uint32_t)stat->version,
		.index = (uint32_t)c->index,
		.pzxid_lead = distance(stat->czxid, stat->pzxid),
		.cversion = (uint32_t)stat->cversion,
		.aversion = (uint32_t)stat->aversion,
		.children = (uint32_t)stat->num_children,
		.owner = (uint64_t)stat->ephemeral_owner,
		.ttl_ms = (uint64_t)v->ttl_ms,
		.old_length = (uint32_t)c->before.stat.data_length,
		.new_length = (uint32_t)c->after.stat.data_length,
		.old_data = c->before.data,
		.new_data = c->after.data,
	};
}

static void expand_version(const struct disk_history_short *s, struct wire_history_version *v)
{
	struct wire_stat *stat = &v->stat;
	v->exists = s->head.exists;
	v->acl = s->acl;
	v->ttl_ms = (int64_t)s->ttl_ms;
	stat->mzxid = back((int64_t)s->zxid, s->mzxid_age);
	stat->mtime = back(s->head.time_ms, s->mtime_age);
	stat->czxid = back(stat->mzxid, s->czxid_age);
	stat->ctime = back(stat->mtime, s->ctime_age);
	stat->pzxid = back(stat->czxid, -s->pzxid_lead);
	stat->version = (int32_t)s->version;
	stat->cversion = (int32_t)s->cversion;
	stat->aversion = (int32_t)s->aversion;
	stat->num_children = (int32_t)s->children;
	stat->ephemeral_owner = (int64_t)s->owner;
}

static void expand(const struct disk_history_short *s, struct wire_history_change *c)
{
	c->zxid = (int64_t)s->zxid;
	c->index = (int32_t)s->index;
	c->time_ms = s->head.time_ms;
	c->kind = s->head.kind;
	c->cause = s->head.cause;
	c->marks = s->head.marks;
	c->op = s->head.op;
	c->session_id = s->head.session_id;
	c->member = -1;
	c->timeout_ms = 0;
	c->silence_ms = -1;
	c->address = s->address;
	c->identities = s->identities;
	c->path = s->path;
	expand_version(s, &c->before);
	expand_version(s, &c->after);
	if (c->kind == WIRE_HISTORY_KIND_CREATED) {
		c->before = MISSING_VERSION;
	} else if (c->kind == WIRE_HISTORY_KIND_DELETED) {
		c->after = MISSING_VERSION;
	} else {
		c->after.stat.mzxid = c->zxid;
		c->after.stat.mtime = c->time_ms;
		c->after.stat.version = next_version(c->before.stat.version);
	}
	c->before.data = s->old_data;
	c->before.stat.data_length = (int32_t)s->old_length;
	c->after.data = s->new_data;
	c->after.stat.data_length = (int32_t)s->new_length;
}

/* This and decode_short run for every write. Flattened, they keep their position in a register. */
__attribute__((flatten)) size_t record_encode(const struct record *record, uint8_t *out)
{
	const struct wire_history_change *c = &record->change;
	struct rt_writer w = rt_writer_of(out, record_max_bytes(record));
	if (record_value_bytes(record) > 0) {
		rt_put_u8(&w, DISK_HISTORY_FORM_REFERENCES);
		disk_history_references_encode(&w, &record->values);
	}
	if (record->is_short) {
		const struct disk_history_short s = shorten(c);
		disk_history_short_encode(&w, &s);
		if (c->kind != WIRE_HISTORY_KIND_DATA)
			disk_history_record_encode(&w, &record->parent);
	} else {
		disk_history_record_encode(&w, &record->parent);
		wire_history_change_encode(&w, c);
	}
	if ((c->marks & WIRE_HISTORY_MARK_FOLDED) != 0)
		wire_history_fold_encode(&w, &record->fold);
	ASSERT(!w.full);
	return (size_t)(w.p - out);
}

__attribute__((flatten)) static void decode_short(struct rt_reader *inout, struct record *ret)
{
	struct rt_reader r = *inout;
	struct disk_history_short s = { 0 };
	ret->parent = (struct disk_history_record){ 0 };
	if (disk_history_short_decode(&r, &s) == 0 && s.head.kind != WIRE_HISTORY_KIND_DATA)
		(void)disk_history_record_decode(&r, &ret->parent);
	expand(&s, &ret->change);
	*inout = r;
}

bool record_decode(struct rt_reader *r, struct record *ret)
{
	if (rt_left(r) == 0)
		return false;
	ret->values = (struct disk_history_references){ 0 };
	if (*r->p == DISK_HISTORY_FORM_REFERENCES) {
		(void)rt_get_u8(r);
		if (disk_history_references_decode(r, &ret->values) != 0)
			return false;
	}
	ret->is_short = rt_left(r) > 0 && *r->p == DISK_HISTORY_FORM_SHORT;
	if (ret->is_short)
		decode_short(r, ret);
	else if (disk_history_record_decode(r, &ret->parent) == 0)
		(void)wire_history_change_decode(r, &ret->change);
	ret->fold.count = 0;
	if (r->bad || ((ret->change.marks & WIRE_HISTORY_MARK_FOLDED) != 0 &&
			      wire_history_fold_decode(r, &ret->fold) != 0))
		return false;
	ret->has_empty_fold = (ret->change.marks & WIRE_HISTORY_MARK_FOLDED) != 0 &&
			      ret->fold.count == 0;
	if (ret->has_empty_fold)
		ret->change.marks &= (uint8_t)~WIRE_HISTORY_MARK_FOLDED;
	return true;
}
