#include "tests/cost/costly_tree.h"

#include "daemon/core/state/state_import.h"
#include "tests/lib/c/make.h"

#define MEGABYTE 1000000u
#define WIDE_CHILDREN 20000u
#define QUOTAS "/zookeeper/quota"

static const struct {
	const char *name;
	uint32_t nodes;
} families[FAMILIES] = {
	[FAMILY_PLAIN] = { "plain", 1 },
	[FAMILY_HUGE_ACLS] = { "huge", 2 },
	[FAMILY_MANY_ACLS] = { "many", 63 },
	[FAMILY_DENIED] = { "denied", 1 },
	[FAMILY_DATA] = { "data", 8 },
	[FAMILY_WIDE] = { "wide", 1 },
	[FAMILY_DEEP] = { "deep", 1 },
	[FAMILY_QUOTA] = { "quota", 1 },
};

const char *family_name(enum family family) { return families[family].name; }

void family_path(enum family family, uint32_t number, struct rt_buf *out)
{
	if (family == FAMILY_QUOTA) {
		rt_buf_str(out, QUOTAS "/q/zookeeper_stats");
	} else if (family == FAMILY_DEEP) {
		for (uint32_t i = 0; i < COSTLY_DEPTH; i++)
			rt_buf_str(out, "/d");
	} else {
		rt_buf_fmt(out, "/%s%u", families[family].name, number % families[family].nodes);
	}
}

static struct rt_slice filler(size_t bytes)
{
	static uint8_t text[MEGABYTE];
	if (text[0] == 0)
		memset(text, 'x', sizeof text);
	return rt_slice_of(text, bytes);
}

static void add(struct state *s, struct rt_slice path, struct rt_vec acl, struct state_node node)
{
	node.acl = state_import_acl(s, acl);
	bool created = state_import_create(s, path, &node);
	ASSERT(created);
	state_import_acl_release(s, node.acl);
}

static void add_open(struct state *s, struct rt_slice path, struct rt_slice data)
{
	add(s, path, make_open_acl(), (struct state_node){ .data = data });
}

static void add_with_acl(struct state *s, enum family family, uint32_t number, size_t id_bytes)
{
	struct make_list acl;
	struct rt_buf text;
	make_list_init(&acl);
	rt_buf_init(&text, SIZE_MAX);
	for (uint32_t i = 1; i < DISK_ACL_ENTRIES; i++) {
		rt_buf_fmt(&text, "%u-%u-%u:", (unsigned)family, number, i);
		rt_buf_slice(&text, filler(id_bytes));
		make_acl(&acl, 31, rt_slice_str("digest"), make_slice(&text));
		rt_buf_clear(&text);
	}
	if (family == FAMILY_DENIED)
		make_acl(&acl, 31 & ~WIRE_PERM_READ, rt_slice_str("world"), rt_slice_str("anyone"));
	else
		make_acl(&acl, 31, rt_slice_str("digest"), rt_slice_str(COSTLY_USER));
	family_path(family, number, &text);
	add(s, make_slice(&text), make_vec(&acl), (struct state_node){ 0 });
	rt_buf_done(&text);
	rt_buf_done(&acl.bytes);
}

/* `path` is below QUOTAS, and comes back unchanged. */
static void add_quota(struct state *s, struct rt_buf *path, struct rt_slice limits)
{
	size_t len = path->len;
	add_open(s, make_slice(path), filler(0));
	rt_buf_str(path, "/zookeeper_limits");
	add_open(s, make_slice(path), limits);
	path->len = len;
	rt_buf_str(path, "/zookeeper_stats");
	add_open(s, make_slice(path), filler(0));
	path->len = len;
}

static void add_quotas(struct state *s, struct rt_buf *path)
{
	rt_buf_clear(path);
	rt_buf_str(path, QUOTAS "/q");
	add_quota(s, path, filler(MEGABYTE));
	path->len = strlen(QUOTAS);
	for (uint32_t i = 0; i < COSTLY_DEPTH; i++) {
		rt_buf_str(path, "/d");
		add_open(s, rt_slice_of(path->p + strlen(QUOTAS), path->len - strlen(QUOTAS)),
			filler(0));
		add_quota(s, path, rt_slice_str("count=0,bytes=0"));
	}
}

void costly_tree_build(struct state *s, int64_t session_id)
{
	struct rt_buf path;
	rt_buf_init(&path, SIZE_MAX);
	add_with_acl(s, FAMILY_HUGE_ACLS, 0, 4000);
	for (uint32_t i = 0; i < families[FAMILY_MANY_ACLS].nodes; i++)
		add_with_acl(s, FAMILY_MANY_ACLS, i, 100);
	add_with_acl(s, FAMILY_HUGE_ACLS, 1, 4000);
	add_with_acl(s, FAMILY_DENIED, 0, 4000);
	add_open(s, rt_slice_str("/plain0"), filler(0));
	for (uint32_t i = 0; i < families[FAMILY_DATA].nodes; i++) {
		rt_buf_clear(&path);
		family_path(FAMILY_DATA, i, &path);
		add_open(s, make_slice(&path), filler(MEGABYTE));
	}
	add_open(s, rt_slice_str("/wide0"), filler(0));
	for (uint32_t i = 0; i < WIDE_CHILDREN; i++) {
		rt_buf_clear(&path);
		rt_buf_fmt(&path, "/wide0/%u", i);
		add(s, make_slice(&path), make_open_acl(),
			(struct state_node){ .stat.owner = session_id });
	}
	add_quotas(s, &path);
	state_import_finish(s, state_zxid(s));
	rt_buf_done(&path);
}
