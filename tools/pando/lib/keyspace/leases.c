#include "tools/pando/lib/keyspace/leases.h"

#include <jansson.h>
#include <stdlib.h>

#include "common/text/key_spelling.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/history/history_query.h"
#include "tools/pando/lib/tree/walk.h"

/* Reading more leases than this takes too long, only to name one. */
enum { LEASES_READ_MAX = 50000 };
#define ZXID_MASK ((INT64_C(1) << 56) - 1) /* the lease's czxid within an ephemeral owner */

static void take_name(struct rt_slice note, struct lease_name *ret)
{
	json_t *json = json_loadb(note.len > 0 ? (const char *)note.p : "", note.len, 0, NULL);
	const char *name = json_string_value(json_object_get(json, "Name"));
	(void)snprintf(ret->name, sizeof ret->name, "%s", name != NULL ? name : "");
	json_decref(json);
}

/* Decodes a lease's node. The result's owner is 0 if the node is not a lease. */
static struct lease_name decode(
	const struct keyspace *ks, const struct pando_stat *stat, const void *data, size_t len)
{
	struct lease_name lease = { .is_session = ks->dialect == PANDO_DIALECT_CONSUL };
	struct rt_reader r = rt_reader_of(data, len);
	struct keys_stored_lease stored;
	if (len == 0 || keys_stored_lease_decode(&r, &stored) != 0)
		return lease;
	lease.owner = past_lease_owner(stat->czxid);
	lease.ttl_ms = stored.lease.ttl_ms;
	key_spelling_of_lease(stored.lease.id, lease.is_session, lease.id);
	if (lease.is_session)
		take_name(stored.lease.note, &lease);
	return lease;
}

static int by_owner(const void *a, const void *b)
{
	const struct lease_name *x = a, *y = b;
	return (x->owner > y->owner) - (x->owner < y->owner);
}

static void load(
	struct app *a, const struct keyspace *ks, const char *directory, struct leases *ret)
{
	struct walk *w = walk_new(a, &a->main, directory, WALK_DATA, 1);
	const struct walk_node *n;
	while (ret->count < LEASES_READ_MAX && walk_next(w, &n) == OK && n != NULL) {
		ret->all = rt_array_grow(ret->all, ret->count, sizeof *ret->all);
		ret->all[ret->count++] = decode(ks, n->stat, n->data, n->data_len);
	}
	app_forget(a);
	walk_free(w);
	if (ret->count > 1)
		qsort(ret->all, ret->count, sizeof *ret->all, by_owner);
	ret->is_loaded = true;
}

/* Fills *lease if that zxid has granted or ended it. */
static void find_in_history(struct app *a, const struct keyspace *ks, const char *directory,
	int64_t zxid, struct lease_name *lease)
{
	struct history_scan scan = { .query = { .path = directory,
					     .scope = PANDO_SCOPE_CHILDREN,
					     .flags = PANDO_WITH_DATA,
					     .from = position_after(zxid - 1),
					     .to = position_after(zxid) },
		.optional = true };
	const struct pando_change *change;
	while (history_next(a, &scan, &change) == OK && change != NULL) {
		const struct pando_past_node *n = change->after != NULL ? change->after
									: change->before;
		struct lease_name found = decode(ks, n->stat, n->data, n->data_len);
		if (found.owner == lease->owner)
			*lease = found;
	}
	app_forget(a);
	history_scan_done(&scan);
}

static void find(struct app *a, struct leases *leases, const struct keyspace *ks, int64_t zxid,
	struct lease_name *lease)
{
	char directory[sizeof ks->root + sizeof KEY_LEASES_NAME];
	(void)snprintf(directory, sizeof directory, "%s/%s", ks->root, KEY_LEASES_NAME);
	if (!leases->is_loaded)
		load(a, ks, directory, leases);
	const struct lease_name *live =
		leases->count > 0
			? bsearch(lease, leases->all, leases->count, sizeof *lease, by_owner)
			: NULL;
	lease->is_session = ks->dialect == PANDO_DIALECT_CONSUL;
	if (live != NULL)
		*lease = *live;
	if (lease->id[0] == 0 && zxid != 0)
		find_in_history(
			a, ks, directory, (zxid & ~ZXID_MASK) | (lease->owner & ZXID_MASK), lease);
	if (lease->id[0] == 0 && zxid != 0)
		find_in_history(a, ks, directory, zxid, lease);
}

struct lease_name lease_name_of(
	struct app *a, struct leases *leases, const char *path, int64_t owner, int64_t zxid)
{
	struct lease_name lease = { .owner = owner };
	if (a->main.keyspaces == NULL)
		(void)keyspaces_load(a, &a->main);
	app_forget(a);
	const struct keyspace *ks = keyspace_of(&a->main, path);
	if (ks != NULL)
		find(a, leases, ks, zxid, &lease);
	return lease;
}

void leases_done(struct leases *leases) { rt_free(leases->all); }

void leases_warn_of_endless(struct app *a)
{
	size_t shown = 0;
	(void)keyspaces_load(a, &a->main);
	for (size_t i = 0; i < a->main.keyspaces->count; i++) {
		const struct keyspace *ks = &a->main.keyspaces->all[i];
		struct leases leases = { 0 };
		if (ks->dialect == PANDO_DIALECT_CONSUL)
			find(a, &leases, ks, 0, &(struct lease_name){ 0 });
		for (size_t k = 0; k < leases.count; k++) {
			if (leases.all[k].owner == 0 || leases.all[k].ttl_ms > 0)
				continue;
			if (shown++ == 0)
				app_warn(a,
					"these sessions of Consul's have no TTL, and keep their locks; if one is the "
					"revoked client's, end it with PUT /v1/session/destroy/ID");
			out_str(&a->err, "  ");
			lease_show(&a->err, &leases.all[k]);
			out_char(&a->err, '\n');
		}
		leases_done(&leases);
	}
	out_flush(&a->err);
}

void lease_show(struct out *o, const struct lease_name *lease)
{
	const char *kind = lease->is_session ? "session" : "lease";
	if (lease->id[0] == 0) {
		out_fmt(o, "the %s of zxid 0x%llx", kind,
			(unsigned long long)(lease->owner & ZXID_MASK));
		return;
	}
	out_fmt(o, "%s %s", kind, lease->id);
	if (lease->name[0] != 0) {
		out_str(o, " \"");
		out_name(o, lease->name);
		out_char(o, '"');
	}
	/* A session's lease is longer than the TTL that its client knows. */
	if (lease->ttl_ms > 0 && !lease->is_session) {
		out_str(o, " with a TTL of ");
		past_put_duration(&o->buf, lease->ttl_ms);
	}
}

void lease_json(struct out *o, const struct lease_name *lease)
{
	js_put_str(o, "lease", lease->id[0] != 0 ? lease->id : NULL);
	js_put_str(o, "leaseName", lease->name[0] != 0 ? lease->name : NULL);
}

void lease_show_of(struct app *a, const char *path, int64_t owner)
{
	struct leases leases = { 0 };
	struct lease_name lease = lease_name_of(a, &leases, path, owner, 0);
	lease_show(&a->out, &lease);
	leases_done(&leases);
}
