#include "tools/pando/tree/upsert.h"

#include <string.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/lib/keyspace/ports.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/tree/guarded_set.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/write_rules.h"

enum { ATTEMPTS_MAX = 100 }; /* each is lost only to another's create or delete */

/* Says nothing of a refusal, but sets *ret_result. */
static int create_once(struct app *a, const struct guarded_set *set, int *ret_result)
{
	const struct pando_node node = { .data = set->data.p, .data_len = set->data.len };
	bool is_key = keyspace_of(&a->main, set->path) != NULL;
	int r = is_key ? OK : node_parents(a, &a->main, set->path);
	if (r != OK)
		return r;
	struct pando_multi *m = pando_multi_new(a->main.client);
	if (is_key)
		pando_multi_create_key(m, set->path, node.data, node.data_len, NULL, NULL);
	else
		pando_multi_create(m, set->path, &node);
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	r = ask_wait(a, k, pando_multi_run_async(a->main.client, m, 0, ask_done, k), set->path);
	*ret_result = k->result;
	pando_multi_free(m);
	return *ret_result != PANDO_OK ? OK : r;
}

/* Others may create and delete the node meanwhile, so a set and a create take turns. */
static int upsert(struct app *a, const struct guarded_set *set)
{
	const char *path = set->path;
	int r = OK, result = PANDO_NODE_EXISTS;
	bool creates = false;
	for (int i = 0; r == OK && i < ATTEMPTS_MAX &&
			(result == PANDO_NODE_EXISTS || result == PANDO_NO_NODE);
		i++) {
		struct pando_stat stat;
		result = PANDO_OK;
		r = set_guarded(a, set, &creates, &stat);
		if (creates)
			r = create_once(a, set, &result);
	}
	if (r == OK && result != PANDO_OK)
		return app_refused_place(a, result, path);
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
	AUTO(rt_buf_done) struct rt_buf file = { 0 };
	struct pando_node node = { 0 };
	AUTO(rt_freep) char *path = NULL;
	/* Consul's put reads standard input for it. */
	if (strcmp(call_arg(c, 1, ""), "-") == 0)
		return app_fail(a, USAGE,
			"%s: to read standard input, use `put -f - %s`; to store a dash, pipe it into that",
			c->args[0], c->args[0]);
	int r = set_read(a, c, &file, &node.data, &node.data_len) ?: keyspaces_load(a, &a->main);
	r = r ?: port_prepare_put(a, c->args[0]) ?: spelling_find_key(a, c->args[0], false, &path);
	if (r == OK && !call_has(c, OPT_FORCE_SET))
		r = write_check_holders(a, path, WRITE_SET, NULL);
	const struct guarded_set set = { path, rt_slice_of(node.data, node.data_len),
		PANDO_ANY_VERSION, call_has(c, OPT_PLAINTEXT) };
	r = r ?: upsert(a, &set);
	return r;
}

const struct opt upsert_opts[] = {
	{ 'f', "file", "FILE", "read the data from a file; - is standard input" },
	FORCE_SET_OPTION,
	PLAINTEXT_OPTION,
	{ 0 },
};
