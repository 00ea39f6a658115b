#include "tools/pando/tree/followed.h"

#include <string.h>

#include "common/policy/acl_list.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_crc32c.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/tree/tree.h"

/* For rt_free. `top` is empty for the directory of the source. */
static char *record_of(const struct app *a, const char *top)
{
	const char *source = a->other.servers;
	return rt_format(PAST_FOLLOWED "/%08x%s", rt_crc32c(0, source, strlen(source)), top);
}

/* For ask_free. It has no children if it failed. */
static struct ask *list(struct app *a)
{
	AUTO(rt_freep) char *path = record_of(a, "");
	struct ask *k = ask_new_quiet();
	(void)ask_wait(
		a, k, pando_children_async(a->main.client, path, NULL, 0, ask_done, k), path);
	return k;
}

static bool is_as_closed_as_the_root(struct app *a)
{
	AUTO(rt_freep) char *directory = record_of(a, "");
	AUTO(ask_freep) struct ask *root = ask_new_quiet();
	AUTO(ask_freep) struct ask *own = ask_new_quiet();
	return ask_acl(a, root, &a->main, "/") == OK &&
	       ask_acl(a, own, &a->main, directory) == OK &&
	       acl_within(own->reply->acl, root->reply->acl);
}

void followed_read(struct app *a, struct path_set *tops)
{
	AUTO(ask_freep) struct ask *k = list(a);
	if (k->reply->names_count == 0 || !is_as_closed_as_the_root(a))
		return;
	for (size_t i = 0; i < k->reply->names_count; i++) {
		AUTO(rt_freep) char *top = rt_format("/%s", k->reply->names[i]);
		path_set_add(tops, top);
	}
}

static void ignore(struct pando *, const struct pando_reply *, void *) {}

static void create(struct app *a, const char *path, const struct pando_acl *acl)
{
	(void)pando_create_async(
		a->main.client, path, &(struct pando_node){ .acl = acl }, 0, ignore, NULL);
}

void followed_add(struct app *a, const char *top, bool is_first)
{
	AUTO(rt_freep) char *directory = record_of(a, "");
	AUTO(rt_freep) char *path = record_of(a, top);
	if (is_first) {
		AUTO(ask_freep) struct ask *root = ask_new_quiet();
		if (ask_acl(a, root, &a->main, "/") != OK)
			return;
		create(a, PAST_FOLLOWED, root->reply->acl);
		create(a, directory, root->reply->acl);
	}
	create(a, path, NULL);
}

static void remove_node(struct app *a, const char *path)
{
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	(void)ask_wait(a, k,
		pando_delete_async(a->main.client, path, PANDO_ANY_VERSION, 0, ask_done, k), path);
}

void followed_remove(struct app *a, const char *top)
{
	AUTO(rt_freep) char *path = record_of(a, top);
	remove_node(a, path);
}

void followed_forget(struct app *a)
{
	AUTO(ask_freep) struct ask *k = list(a);
	if (k->result != PANDO_OK)
		return;
	AUTO(rt_freep) char *directory = record_of(a, "");
	for (size_t i = 0; i < k->reply->names_count; i++) {
		AUTO(rt_freep) char *path = rt_format("%s/%s", directory, k->reply->names[i]);
		(void)pando_delete_async(a->main.client, path, PANDO_ANY_VERSION, 0, ignore, NULL);
	}
	remove_node(a, directory);
	remove_node(a, PAST_FOLLOWED); /* unless another source has a record */
}
