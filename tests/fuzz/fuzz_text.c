/* What people type, the kind by the first byte: a configuration file; a path; the scheme and the id of an access
 * control list's entry; a quota. The last three go where a client's go, through apply.
 *
 * A configuration that is taken, and that can be printed, reads back as the same one. */
#include "tests/fuzz/fuzz.h"

#include "daemon/conf/conf.h"
#include "tests/fuzz/small_tree.h"
#include "tests/lib/c/make.h"

enum kind { CONFIGURATION, PATH, ACL, QUOTA, KINDS };

static void print_again(const struct run_conf *conf)
{
	struct rt_buf first, second;
	struct rt_err err;
	struct run_conf again;
	rt_buf_init(&first, 1 << 22);
	rt_buf_init(&second, 1 << 22);
	run_conf_print(conf, true, &first);
	run_conf_defaults(&again);
	int r = run_conf_parse_text(&again, "printed", first.p, first.len, NULL, &err);
	ASSERT(r == 0);
	r = run_conf_finish(&again, NULL, &err);
	ASSERT(r == 0);
	run_conf_print(&again, true, &second);
	ASSERT(first.len == second.len);
	ASSERT(memcmp(first.p, second.p, first.len) == 0);
	run_conf_done(&again);
	rt_buf_done(&first);
	rt_buf_done(&second);
}

static void configuration(const uint8_t *data, size_t size)
{
	struct run_conf conf;
	struct rt_buf notices;
	struct rt_err err;
	rt_buf_init(&notices, 1 << 20);
	run_conf_defaults(&conf);
	if (run_conf_parse_text(&conf, "fuzz", data, size, &notices, &err) == 0 &&
		conf.dynamic_file == NULL && /* it might name anything, and be waited for */
		run_conf_finish(&conf, &notices, &err) == 0)
		print_again(&conf);
	run_conf_done(&conf);
	rt_buf_done(&notices);
}

/* "scheme:id"; what has no colon is a scheme. */
static void acl(struct small_tree *t, struct rt_slice text)
{
	const uint8_t *colon = text.len != 0 ? memchr(text.p, ':', text.len) : NULL;
	uint32_t scheme = colon != NULL ? (uint32_t)(colon - text.p) : text.len;
	uint32_t id = colon != NULL ? scheme + 1 : text.len;
	struct make_list list;
	make_list_init(&list);
	make_acl(&list, 31, rt_slice_of(text.p, scheme), rt_slice_of(text.p + id, text.len - id));
	make_acl(&list, 1, rt_slice_str("auth"), rt_slice_str(""));
	small_tree_create(t, rt_slice_str("/a/acl"), rt_slice_str(""), make_vec(&list), 0);
	small_tree_create(t, rt_slice_str("/a/acl/x"), rt_slice_str(""), make_open_acl(), 0);
	rt_buf_done(&list.bytes);
}

/* Limits as the shell writes them, then changes that they bear upon. */
static void quota(struct small_tree *t, struct rt_slice text)
{
	static const char *const above[] = { "/zookeeper/quota/a", "/zookeeper/quota/a/b" };
	for (int i = 0; i < 2; i++)
		small_tree_create(t, rt_slice_str(above[i]), rt_slice_str(""), make_open_acl(), 0);
	small_tree_create(
		t, rt_slice_str("/zookeeper/quota/a/zookeeper_limits"), text, make_open_acl(), 0);
	small_tree_create(
		t, rt_slice_str("/zookeeper/quota/a/zookeeper_stats"), text, make_open_acl(), 0);
	small_tree_create(t, rt_slice_str("/a/b/c"), text, make_open_acl(), 0);
	small_tree_create(
		t, rt_slice_str("/zookeeper/quota/a/b/zookeeper_limits"), text, make_open_acl(), 0);
	small_tree_create(t, rt_slice_str("/a/b/d"), text, make_open_acl(), 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0)
		return 0;
	enum kind kind = data[0] % KINDS;
	if (kind == CONFIGURATION) {
		configuration(data + 1, size - 1);
		return 0;
	}
	struct rt_slice text = rt_slice_of(data + 1, (uint32_t)size - 1);
	struct small_tree t;
	small_tree_init(&t);
	if (kind == ACL)
		acl(&t, text);
	else if (kind == QUOTA)
		quota(&t, text);
	else
		for (int32_t flags = 0; flags < 4; flags++)
			small_tree_create(&t, text, rt_slice_str(""), make_open_acl(), flags);
	small_tree_done(&t);
	return 0;
}
