#include "tools/pando/lib/tree/guarded_set.h"

#include "common/text/key_spelling.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/keyspace_list.h"
#include "tools/pando/lib/tree/container.h"

struct write_guard guard_begin(const struct app *a)
{
	return (struct write_guard){ .is_in_server = pando_features(a->main.client) &
						     PANDO_GUARDS };
}

bool guard_may_retry(const struct app *a, int64_t *deadline_ms)
{
	if (*deadline_ms == 0)
		*deadline_ms = app_now() + a->timeout_ms;
	return app_now() <= *deadline_ms;
}

int guard_fail_contended(struct app *a, const char *place, const char *option)
{
	return app_fail(a, BAD_VERSION,
		"%s: others changed it after every check, until --timeout; "
		"try again, or add %s to write without the check",
		place, option);
}

/* A read-only server refuses it, and then refuses the write too. */
struct ask *set_sync(struct app *a)
{
	struct ask *k = ask_new_quiet();
	return ask_sent(k, pando_sync_async(a->main.client, "/", 0, ask_done, k));
}

struct ask *set_read_target(struct app *a, const char *path)
{
	struct ask *k = ask_new_quiet();
	return ask_sent(k, pando_get_async(a->main.client, path, NULL, 0, ask_done, k));
}

static struct set_target target_of(const struct pando_reply *node)
{
	return (struct set_target){ TARGET_FOUND, rt_slice_of(node->data, node->data_len),
		node->stat->version, node->stat->mzxid, node->stat->container };
}

/* What cannot be read here is left for the write itself to report. */
int set_decide(struct app *a, struct ask *target, struct write_guard *guard,
	const struct guarded_set *set, struct set_verdict *ret)
{
	if (target == NULL) {
		*ret = guard_set(guard, set, &(struct set_target){ .state = TARGET_UNREAD });
		return OK;
	}
	int r = ask_wait(a, target, PANDO_OK, set->path), result = target->result;
	struct set_target found = { .state = result == PANDO_NO_NODE ? TARGET_MISSING
								     : TARGET_UNREAD };
	if (r == OK)
		found = target_of(target->reply);
	*ret = guard_set(guard, set, &found);
	ask_free(target);
	if (result == PANDO_OK)
		return r;
	return status_of(result) == NO_SERVER ? app_refused(a, result, set->path) : OK;
}

struct set_verdict set_verdict_on(
	const struct app *a, const struct guarded_set *set, const struct pando_reply *node)
{
	struct write_guard guard = guard_begin(a);
	struct set_target target = target_of(node);
	struct set_verdict verdict = guard_set(&guard, set, &target);
	guard_done(&guard);
	return verdict;
}

void set_add_guard(struct pando_multi *m, const char *path, const struct set_verdict *verdict)
{
	if (verdict->is_in_server)
		pando_multi_guard_set(m,
			(verdict->spares_secret ? PANDO_SPARE_SECRET : 0u) |
				(verdict->persists ? PANDO_PERSIST_CONTAINER : 0u),
			verdict->mzxid);
	else if (verdict->persists)
		container_amend(m, path);
}

bool set_is_refused_container(int result, const struct set_verdict *verdict)
{
	return verdict->is_in_server ? result == PANDO_IS_CONTAINER
				     : result == PANDO_NO_AUTH && verdict->persists;
}

int set_refused(struct app *a, int result, const char *path, const struct set_verdict *verdict)
{
	if (result == PANDO_IS_SECRET)
		return exposure_fail(a, path, "");
	return set_is_refused_container(result, verdict) ? container_refused(a, PANDO_NO_AUTH, path)
							 : app_refused(a, result, path);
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

char *set_objection_text(const char *path, const struct set_verdict *verdict)
{
	if (!verdict->moves_secret)
		return exposure_text(path, verdict->property);
	return rt_format(
		"%s: the secret of %s would get another name, but decrypts only under the one that "
		"it was encrypted for; use `config set --encrypt`, or if the new name is that one, "
		"--plaintext",
		path, verdict->property);
}

int set_objection_fail(struct app *a, const char *path, const struct set_verdict *verdict)
{
	AUTO(rt_freep) char *text = set_objection_text(path, verdict);
	return app_fail(a, FAILED, "%s", text);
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
	bool is_multi = is_key || verdict->persists || verdict->is_in_server;
	struct pando_multi *m = is_multi ? pando_multi_new(client) : NULL;
	const struct rt_slice data = set->data;
	if (is_key)
		pando_multi_set_key(m, set->path, data.p, data.len, verdict->version, NULL);
	else if (is_multi)
		pando_multi_set(m, set->path, data.p, data.len, verdict->version);
	if (is_multi)
		set_add_guard(m, set->path, verdict);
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
	struct set_verdict verdict;
	int r, result = PANDO_OK;
	int64_t deadline_ms = 0;
	bool has_lost;
	do {
		struct write_guard guard = guard_begin(a);
		bool reads = guard_needs_read(&guard, set);
		if (reads)
			ask_free(set_sync(a));
		r = set_decide(
			a, reads ? set_read_target(a, set->path) : NULL, &guard, set, &verdict);
		guard_done(&guard);
		if (r == OK && verdict.exposes_secret)
			r = set_objection_fail(a, set->path, &verdict);
		r = r ?: write_once(a, set, &verdict, &result, ret_stat);
		has_lost = r == OK && result == PANDO_BAD_VERSION && verdict.is_retried;
	} while (has_lost && guard_may_retry(a, &deadline_ms));
	*ret_is_missing = r == OK && result == PANDO_NO_NODE;
	if (r != OK || result == PANDO_OK || result == PANDO_NO_NODE)
		return r;
	return has_lost ? guard_fail_contended(a, set->path, "--plaintext")
			: set_refused(a, result, set->path, &verdict);
}
