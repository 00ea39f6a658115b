/* One request that is waited for, with a copy of its reply. */
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/app.h"
#include "tools/pando/cli/keyspace_list.h"

struct ask *ask_new(void)
{
	static const struct pando_reply nothing;
	struct ask *k = rt_calloc(1, sizeof *k);
	k->reply = &nothing;
	return k;
}

struct ask *ask_new_quiet(void)
{
	struct ask *k = ask_new();
	k->quiet = true;
	return k;
}

void ask_done(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct ask *k = arg;
	k->answered = true;
	if (k->left) {
		ask_free(k);
		return;
	}
	k->copy = pando_reply_copy(reply);
	k->result = k->copy != NULL ? reply->result : PANDO_NO_MEMORY;
	if (k->copy != NULL)
		k->reply = k->copy;
}

struct ask *ask_sent(struct ask *k, int accepted)
{
	if (accepted != PANDO_OK) {
		k->answered = true;
		k->result = accepted;
	}
	return k;
}

int ask_wait(struct app *a, struct ask *k, int accepted, const char *path)
{
	int r = OK;
	app_report(a);
	ask_sent(k, accepted);
	int64_t began_ms = app_now(), give_up_ms = 0;
	while (r == OK && !k->answered) {
		/* A server that lets the client back in, but never answers, must not restart the timeout. */
		if (give_up_ms == 0 && !a->idle && a->main.down_since_ms > began_ms)
			give_up_ms = a->main.down_since_ms + a->timeout_ms;
		int64_t left_ms = give_up_ms - app_now();
		r = give_up_ms == 0 ? app_turn(a, -1, -1)
		    : left_ms > 0   ? app_turn(a, left_ms < INT32_MAX ? (int)left_ms : INT32_MAX, -1)
				    : NO_SERVER;
	}
	if (r != OK)
		return app_stop_error(a, r);
	if (k->result == PANDO_OK)
		return OK;
	/* A keyspace gives no reason for a refusal, so text_of_result works it out from the path. */
	if (k->result == PANDO_BAD_ARGUMENTS && a->main.client != NULL && a->main.keyspaces == NULL)
		(void)keyspaces_load(a, &a->main);
	return k->quiet ? (int)status_of(k->result) : app_refusal(a, k->result, path);
}

int ask_acl(struct app *a, struct ask *k, struct link *l, const char *path)
{
	return ask_wait(a, k, pando_get_acl_async(l->client, path, 0, ask_done, k), path);
}

void ask_free(struct ask *k)
{
	if (k != NULL && !k->answered) {
		k->left = true; /* ask_done frees it */
		return;
	}
	if (k != NULL)
		pando_reply_free(k->copy);
	rt_free(k);
}
