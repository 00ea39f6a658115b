#include "tools/pando/lib/tree/guarded_set.h"

#include "common/text/key_spelling.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/keyspace_list.h"
#include "tools/pando/lib/tree/container.h"

/* A read-only server refuses it, and then refuses the write too. */
void set_sync(struct app *a)
{
	struct ask *k = ask_new_quiet();
	ask_free(ask_sent(k, pando_sync_async(a->main.client, "/", 0, ask_done, k)));
}

struct ask *set_read_target(struct app *a, const char *path)
{
	struct ask *k = ask_new_quiet();
	return ask_sent(k, pando_get_async(a->main.client, path, NULL, 0, ask_done, k));
}

static struct set_target target_of(const struct pando_reply *node)
{
	return (struct set_target){ TARGET_FOUND, rt_slice_of(node->data, node->data_len),
		node->stat->version, node->stat->container };
}

/* What cannot be read here is left for the write itself to report. */
int set_decide(struct app *a, struct ask *target, struct write_guard *guard,
	const struct guarded_set *set, struct set_verdict *ret)
{
	int r = ask_wait(a, target, PANDO_OK, set->path), result = target->result;
	struct set_target found = { .state = result == PANDO_NO_NODE ? TARGET_MISSING
								     : TARGET_UNREADABLE };
	if (r == OK)
		found = target_of(target->reply);
	*ret = guard_set(guard, set, &found);
	ask_free(target);
	if (result == PANDO_OK)
		return r;
	return status_of(result) == NO_SERVER ? app_refused(a, result, set->path) : OK;
}

struct set_verdict set_verdict_on(
	const struct guarded_set *set, const struct pando_reply *node, unsigned attempt)
{
	struct write_guard guard = { .attempt = attempt };
	struct set_target target = target_of(node);
	struct set_verdict verdict = guard_set(&guard, set, &target);
	guard_done(&guard);
	return verdict;
}

char *exposure_text(const char *place, const char *property)
{
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	rt_buf_fmt(&text,
		"%s: %s is encrypted, and the new value is not; use `%sset --encrypt`, "
		"or add --plaintext to store it as plain text%c",
		place, *property != '\0' ? property : "the stored value",
		*property != '\0' ? "config " : "", '\0');
	return (char *)text.p;
}

int exposure_fail(struct app *a, const char *place, const char *property)
{
	AUTO(rt_freep) char *text = exposure_text(place, property);
	return app_fail(a, FAILED, "%s", text);
}

/* Says nothing of a refusal, but sets *ret_result. */
static int send_set(struct app *a, const struct guarded_set *set, const struct set_verdict *verdict,
	bool is_key, int *ret_result, struct pando_stat *ret_stat)
{
	struct pando *client = a->main.client;
	struct pando_multi *m = is_key || verdict->persists ? pando_multi_new(client) : NULL;
	const struct rt_slice data = set->data;
	if (is_key) {
		pando_multi_set_key(m, set->path, data.p, data.len, verdict->version, NULL);
	} else if (verdict->persists) {
		pando_multi_set(m, set->path, data.p, data.len, verdict->version);
		container_amend(m, set->path);
	}
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k,
		m != NULL ? pando_multi_run_async(client, m, 0, ask_done, k)
			  : pando_set_async(client, set->path, data.p, data.len, verdict->version,
				    0, ask_done, k),
		set->path);
	if (r == OK)
		*ret_stat = *(m != NULL ? k->reply->parts : k->reply)->stat;
	*ret_result = k->result;
	pando_multi_free(m);
	return *ret_result != PANDO_OK ? OK : r;
}

/* A key's value may be larger than a znode's. Only the server can tell what is a key, since a chroot or a role may
 * hide the list of keyspaces. */
static int write_once(struct app *a, const struct guarded_set *set,
	const struct set_verdict *verdict, int *ret_result, struct pando_stat *ret_stat)
{
	int r = send_set(a, set, verdict, false, ret_result, ret_stat);
	if (*ret_result != PANDO_TOO_LARGE || !names_a_key(set->path) ||
		!link_has_keyspaces(&a->main))
		return r;
	r = send_set(a, set, verdict, true, ret_result, ret_stat);
	if (*ret_result == PANDO_BAD_ARGUMENTS)
		*ret_result = PANDO_TOO_LARGE;
	return r;
}

int set_guarded(struct app *a, const struct guarded_set *set, bool *ret_is_missing,
	struct pando_stat *ret_stat)
{
	struct write_guard guard = { 0 };
	struct set_verdict verdict;
	int r, result = PANDO_OK;
	do {
		set_sync(a);
		r = set_decide(a, set_read_target(a, set->path), &guard, set, &verdict);
		guard_done(&guard);
		guard.attempt++;
		if (r == OK && verdict.exposes_secret)
			r = exposure_fail(a, set->path, verdict.property);
		r = r ?: write_once(a, set, &verdict, &result, ret_stat);
	} while (r == OK && result == PANDO_BAD_VERSION && verdict.is_retried);
	*ret_is_missing = r == OK && result == PANDO_NO_NODE;
	if (r != OK || result == PANDO_OK || result == PANDO_NO_NODE)
		return r;
	return verdict.persists ? container_refused(a, result, set->path)
				: app_refused(a, result, set->path);
}
