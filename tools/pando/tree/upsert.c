#include "tools/pando/tree/upsert.h"

#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/keyspace/ports.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/container.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/write_rules.h"

enum { ATTEMPTS_MAX = 16 };

/* Says nothing of a refusal, but sets *ret_result. */
static int write_once(struct app *a, const char *path, const struct pando_node *node, bool creates,
	int *ret_result)
{
	bool is_key = keyspace_of(&a->main, path) != NULL;
	bool is_container = false;
	int r = is_key    ? OK
		: creates ? node_parents(a, &a->main, path)
			  : container_test(a, path, &is_container);
	if (r != OK)
		return r;
	struct pando_multi *m = pando_multi_new(a->main.client);
	if (creates && is_key)
		pando_multi_create_key(m, path, node->data, node->data_len, NULL, NULL);
	else if (creates)
		pando_multi_create(m, path, node);
	else if (is_key)
		pando_multi_set_key(m, path, node->data, node->data_len, PANDO_ANY_VERSION, NULL);
	else
		pando_multi_set(m, path, node->data, node->data_len, PANDO_ANY_VERSION);
	if (is_container)
		container_amend(m, path);
	struct ask *k = ask_new_quiet();
	r = ask_wait(a, k, pando_multi_run_async(a->main.client, m, 0, ask_done, k), path);
	*ret_result = k->result;
	ask_free(k);
	pando_multi_free(m);
	if (is_container && *ret_result != PANDO_OK && *ret_result != PANDO_NO_NODE)
		return container_refused(a, *ret_result, path);
	return *ret_result != PANDO_OK ? OK : r;
}

/* Others may create and delete the node meanwhile, so a set and a create take turns. */
static int upsert(struct app *a, const char *path, const struct pando_node *node)
{
	int r = OK, result = PANDO_NODE_EXISTS;
	bool creates = false;
	for (int i = 0; r == OK && i < ATTEMPTS_MAX &&
			(result == PANDO_NODE_EXISTS || result == PANDO_NO_NODE);
		i++) {
		creates = result == PANDO_NO_NODE;
		r = write_once(a, path, node, creates, &result);
	}
	if (r == OK && result != PANDO_OK)
		return creates ? app_refused_place(a, result, path) : app_refused(a, result, path);
	if (r == OK && a->out.json) {
		js_open(&a->out, '{');
		js_put_str(&a->out, "path", path);
		js_put_bool(&a->out, "created", creates);
		js_close(&a->out, '}');
		js_end(&a->out);
	}
	return r;
}

int upsert_run(struct app *a, const struct call *c)
{
	struct rt_buf file = { 0 };
	struct pando_node node = { 0 };
	char *path = NULL;
	int r = set_read(a, c, &file, &node.data, &node.data_len) ?: keyspaces_load(a, &a->main);
	r = r ?: port_prepare_put(a, c->args[0]) ?: spelling_find_key(a, c->args[0], false, &path);
	if (r == OK && !call_has(c, OPT_FORCE_SET))
		r = write_check_holders(a, path, WRITE_SET);
	r = r ?: upsert(a, path, &node);
	rt_free(path);
	rt_buf_done(&file);
	return r;
}

const struct opt upsert_opts[] = {
	{ 'f', "file", "FILE", "read the data from a file; - is standard input" },
	FORCE_SET_OPTION,
	{ 0 },
};
