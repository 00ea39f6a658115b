#include "tools/pando/lib/tree/losses.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/tree/tree.h"

static const struct {
	const char *key;
	const char *before; /* the text before the count */
	const char *noun;
} kinds[LOSS_KINDS] = {
	[LOSS_EPHEMERAL] = { "ephemerals", "", "ephemeral node" },
	[LOSS_VERSION] = { "versions", "the versions of ", "node" },
	[LOSS_SEQUENCE] = { "sequenceCounters", "the sequence counters of ", "node" },
	[LOSS_MODE] = { "modes", "the create modes of ", "existing node" },
	[LOSS_ROLES] = { "roles", "the roles in ", "node" },
	[LOSS_HELD] = { "held", "the source's state of ", "locked or leased node" },
	[LOSS_FLAGS] = { "flags", "the flags of ", "key" },
	[LOSS_OPEN_ACL] = { "openAcls", "in a closed keyspace, the open ACLs of ", "node" },
	[LOSS_ACCOUNTS] = { "accounts", "the accounts in ", "node" },
};

void losses_add(struct losses *l, enum loss_kind kind, const char *path)
{
	if (l->count[kind]++ == 0)
		l->example[kind] = rt_strdup(path);
}

void losses_see_stat(struct losses *l, const struct pando_stat *stat)
{
	int64_t zxid = stat->mzxid > stat->pzxid ? stat->mzxid : stat->pzxid;
	l->had_stats = true;
	if (zxid > l->source_zxid)
		l->source_zxid = zxid;
}

static void report_json(const struct losses *l, struct out *o)
{
	js_key(o, "notKept");
	js_open(o, '{');
	js_put_bool(o, "timestampsAndZxids", l->had_stats);
	js_put_bool(o, "hiddenModes", l->modes_hidden);
	for (int i = 0; i < LOSS_KINDS; i++)
		js_put_i64(o, kinds[i].key, (int64_t)l->count[i]);
	js_close(o, '}');
}

bool losses_list(const struct losses *l, struct out *o)
{
	bool any = l->had_stats || l->modes_hidden;
	if (l->had_stats)
		out_fmt(o, "not kept: timestamps, zxids and sessions\n");
	if (l->modes_hidden) {
		out_fmt(o,
			"not kept: containers and TTLs, if the source is ZooKeeper, which hides them; "
			"such nodes are now persistent\n");
		layout_wrap(o, LAYOUT_INDENT);
	}
	for (int i = 0; i < LOSS_KINDS; i++) {
		if (l->count[i] == 0)
			continue;
		char count[32];
		text_count(count, l->count[i]);
		out_fmt(o, "not kept: %s%s %s%s ", kinds[i].before, count, kinds[i].noun,
			l->count[i] == 1 ? "," : "s, such as");
		out_name(o, l->example[i]);
		out_char(o, '\n');
		any = true;
	}
	return any;
}

void losses_report(const struct losses *l, struct out *o)
{
	if (o->json)
		report_json(l, o);
	else if (losses_list(l, o))
		out_fmt(o,
			"to copy a whole tree exactly, use pandod --import-zookeeper, or pando backup\n");
}

int losses_check_fencing(const struct losses *l, struct app *a)
{
	if (l->source_zxid == 0)
		return OK;
	int64_t zxid;
	int r = tree_zxid(a, &a->main, &zxid);
	if (r == OK && zxid < l->source_zxid)
		app_warn(a,
			"fencing tokens will fall: the destination's zxid is 0x%llx, and the source has "
			"reached 0x%llx. If anything is fenced by zxids, start an empty destination with "
			"initialZxid well above that, and copy again",
			(unsigned long long)zxid, (unsigned long long)l->source_zxid);
	return r;
}

void losses_done(struct losses *l)
{
	for (int i = 0; i < LOSS_KINDS; i++)
		rt_free(l->example[i]);
}
