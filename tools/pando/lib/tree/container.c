#include "tools/pando/lib/tree/container.h"

struct ask *container_ask(struct app *a, const char *path)
{
	struct ask *k = ask_new_quiet();
	if (!link_is_pandod(&a->main) ||
		pando_exists_async(a->main.client, path, NULL, 0, ask_done, k) != PANDO_OK) {
		ask_free(k);
		return NULL;
	}
	return k;
}

int container_wait(struct app *a, struct ask *k, bool *ret)
{
	*ret = false;
	if (k == NULL)
		return OK;
	int r = ask_wait(a, k, PANDO_OK, NULL), result = k->result;
	*ret = r == OK && k->reply->stat->container;
	ask_free(k);
	return result != PANDO_OK ? OK : r;
}

int container_test(struct app *a, const char *path, bool *ret)
{
	return container_wait(a, container_ask(a, path), ret);
}

void container_amend(struct pando_multi *m, const char *path)
{
	pando_multi_amend(m, path, 0, 0, true);
}

int container_refused(struct app *a, int result, const char *path)
{
	if (result != PANDO_NO_AUTH && result != PANDO_UNIMPLEMENTED)
		return app_refused(a, result, path);
	return app_fail(a, status_of(result),
		"%s is a container, which is deleted with its data and ACL once it is empty; "
		"making it persistent needs %s",
		path,
		result == PANDO_NO_AUTH ? "the read, write and admin permissions on it"
					: "feature version 8 on all members");
}

int container_persist(struct app *a, const char *path)
{
	struct pando *client = a->main.client;
	struct ask *node = ask_new_quiet(), *k = NULL;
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
	ask_free(node);
	ask_free(k);
	return result != PANDO_OK ? container_refused(a, result, path) : r;
}
