#include "tools/pando/tree/builtin.h"

#include <string.h>

#include "common/policy/acl_list.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"

static const char *const paths[BUILTIN_COUNT] = { "/", "/zookeeper", "/zookeeper/quota" };

void builtins_keep(struct builtins *b, const struct item *item)
{
	for (int i = 0; i < BUILTIN_COUNT; i++) {
		if (strcmp(item->path, paths[i]) != 0)
			continue;
		rt_free(b->items[i]);
		b->items[i] = item_copy(item);
		b->items[i]->path = paths[i];
	}
}

void builtins_done(struct builtins *b)
{
	for (int i = 0; i < BUILTIN_COUNT; i++)
		rt_free(b->items[i]);
}

/* Under a chroot the node may not exist. That loses nothing if the source's is empty and open to all. */
static int missing(struct app *a, const struct item *item)
{
	if (item->data_len == 0 && item_has_acl(item, OPEN_TO_ALL))
		return OK;
	return app_fail(a, NO_NODE,
		"%s: does not exist under the destination's chroot, so its data and ACL were not "
		"copied; create it, and repeat the command with --replace",
		item->path);
}

/* Sets *ret_data and *ret_acl to whether the node's data and ACL differ from the item's. */
static int compare(struct app *a, const struct item *item, bool *ret_data, bool *ret_acl)
{
	struct pando *client = a->main.client;
	AUTO(ask_freep) struct ask *data = ask_new_quiet();
	int r = ask_wait(
		a, data, pando_get_async(client, item->path, NULL, 0, ask_done, data), item->path);
	if (r == OK) {
		/* Servers differ in whether these nodes start out null or empty. */
		*ret_data = data->reply->data_len != item->data_len ||
			    (item->data_len > 0 &&
				    memcmp(data->reply->data, item->data, item->data_len) != 0);
		AUTO(ask_freep) struct ask *acl = ask_new();
		r = ask_wait(a, acl, pando_get_acl_async(client, item->path, 0, ask_done, acl),
			item->path);
		*ret_acl = r == OK && !item_has_acl(item, acl->reply->acl);
	} else if (data->result == PANDO_NO_NODE) {
		r = missing(a, item);
	} else if (data->result == PANDO_NO_AUTH) {
		*ret_data = *ret_acl = true; /* an unreadable node counts as different */
		r = OK;
	} else if (data->result != PANDO_OK) {
		app_refused(a, data->result, item->path);
	}
	return r;
}

/* The data goes first, because the new ACL may forbid writing it. */
static int overwrite(struct app *a, const struct item *item, bool data, bool acl)
{
	struct pando *client = a->main.client;
	int r = OK;
	if (data) {
		AUTO(ask_freep) struct ask *k = ask_new();
		r = ask_wait(a, k,
			pando_set_async(client, item->path, item->data, item->data_len,
				PANDO_ANY_VERSION, 0, ask_done, k),
			item->path);
	}
	if (r == OK && acl) {
		AUTO(ask_freep) struct ask *k = ask_new();
		r = ask_wait(a, k,
			pando_set_acl_async(
				client, item->path, item->acl, PANDO_ANY_VERSION, 0, ask_done, k),
			item->path);
	}
	return r;
}

int builtins_apply(struct app *a, const struct builtins *b, bool replace, bool *ret_differ)
{
	int r = OK;
	*ret_differ = false;
	for (int i = BUILTIN_COUNT - 1; r == OK && i >= 0; i--) {
		const struct item *item = b->items[i];
		bool data = false, acl = false;
		if (item != NULL)
			r = compare(a, item, &data, &acl);
		if (r != OK || (!data && !acl))
			continue;
		const char *what = data && acl ? "data and ACL" : data ? "data" : "ACL";
		if (!replace) {
			app_warn(a,
				"%s: differs from the source in its %s, which only --replace copies",
				item->path, what);
			*ret_differ = true;
			continue;
		}
		r = overwrite(a, item, data, acl);
		if (r == OK && !a->out.json)
			out_fmt(&a->out, "%s: %s replaced\n", item->path, what);
	}
	return r;
}
