#include "tools/pando/lib/tree/container.h"

#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/tree/tree.h"

int container_test(struct app *a, const char *path, bool *ret)
{
	struct pando_stat stat = { 0 };
	int result,
		r = link_is_pandod(&a->main) ? tree_stat(a, &a->main, path, &result, &stat) : OK;
	*ret = stat.container;
	return r;
}

void container_amend(struct pando_multi *m, const char *path)
{
	pando_multi_amend(m, path, 0, 0, true);
}

int container_refused(struct app *a, int result, const char *path)
{
	if (result != PANDO_NO_AUTH && result != PANDO_UNIMPLEMENTED)
		return app_refused(a, result, path);
	return app_fail(a, status_of(result), "%s" CONTAINER_NEEDS "%s", path,
		result == PANDO_NO_AUTH ? CONTAINER_PERMISSIONS
					: "feature version 8 on all members");
}

int container_persist(struct app *a, const char *path)
{
	struct pando *client = a->main.client;
	AUTO(ask_freep) struct ask *node = ask_new_quiet();
	AUTO(ask_freep) struct ask *k = NULL;
	struct pando_multi *m = pando_multi_new(client);
	int r = ask_wait(a, node, pando_get_async(client, path, NULL, 0, ask_done, node), path);
	if (r == OK) {
		pando_multi_set(m, path, node->reply->data, node->reply->data_len,
			node->reply->stat->version);
		container_amend(m, path);
		k = ask_new_quiet();
		r = ask_wait(a, k, pando_multi_run_async(client, m, 0, ask_done, k), path);
	}
	int result = k != NULL ? k->result : node->result;
	pando_multi_free(m);
	return result != PANDO_OK ? container_refused(a, result, path) : r;
}
