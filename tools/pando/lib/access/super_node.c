#include "tools/pando/lib/access/super_node.h"

#include <string.h>

#include "tools/pando/cli/ask_auto.h"

static const struct pando_acl marking_acl[] = { { PANDO_ALL, POLICY_SUPER, "" },
	{ 0, NULL, NULL } };

static int refused(struct app *a, const struct super_node_kind *kind, int result)
{
	if (result == PANDO_NO_AUTH)
		return app_fail(a, NOT_ALLOWED,
			"only the super user and administrators may read or change %s; configure a super user "
			"on the servers and log in as it (see %s)",
			kind->what, kind->page);
	if (result == PANDO_BAD_ARGUMENTS && strcmp(kind->path, POLICY_PATH) == 0)
		return app_fail(a, FAILED,
			"administrators and the right b need feature version 12; upgrade all members, and "
			"remove entryLevel");
	if (result == PANDO_INVALID_ACL)
		return app_fail(a, FAILED, "%s need pandod as the server", kind->what);
	return app_refused(a, result, kind->path);
}

/* Waits for a request about the node, which may be missing. */
static int wait_for(struct app *a, const struct super_node_kind *kind, struct ask *k, int accepted)
{
	int r = ask_wait(a, k, accepted, kind->path);
	if (k->result == PANDO_NO_NODE)
		return OK;
	return k->result != PANDO_OK ? refused(a, kind, k->result) : r;
}

int super_node_read(struct app *a, const struct super_node_kind *kind, struct super_node *ret)
{
	struct pando *c = a->main.client;
	const char *chroot = strchr(a->servers, '/');
	*ret = (struct super_node){ .kind = kind, .text = rt_slice_str(kind->empty_text) };
	if (chroot != NULL && chroot[1] != '\0')
		return app_fail(a, USAGE,
			"%s belong to the whole tree; give the servers without the chroot %s",
			kind->what, chroot);
	AUTO(ask_freep) struct ask *sync = ask_new_quiet();
	AUTO(ask_freep) struct ask *acl = NULL;
	struct ask *data = NULL;
	int r = wait_for(a, kind, sync, pando_sync_async(c, "/", 0, ask_done, sync));
	if (r == OK) {
		data = ret->data = ask_new_quiet();
		r = wait_for(
			a, kind, data, pando_get_async(c, kind->path, NULL, 0, ask_done, data));
	}
	if (r == OK) {
		acl = ask_new_quiet();
		r = wait_for(a, kind, acl, pando_get_acl_async(c, kind->path, 0, ask_done, acl));
	}
	ret->exists = r == OK && data->result == PANDO_OK && acl->result == PANDO_OK;
	if (ret->exists) {
		ret->version = data->reply->stat->version;
		ret->text = rt_slice_of(data->reply->data, data->reply->data_len);
		if (strcmp(acl->reply->acl[0].scheme, POLICY_SUPER) != 0)
			r = app_fail(a, FAILED,
				"%s is an ordinary node, created before the servers knew %s, and has no "
				"effect; delete it first",
				kind->path, kind->what);
		else if (ret->text.len == 0) /* as others see it */
			r = refused(a, kind, PANDO_NO_AUTH);
	}
	return r;
}

void super_node_done(struct super_node *node) { ask_free(node->data); }

int super_node_unparsable(struct app *a, const struct super_node *node, struct policy_error error)
{
	return app_fail(a, FAILED,
		"%s, line %u: %s; upgrade this pando command to the servers' version",
		node->kind->path, error.line, error.what);
}

int super_node_write(
	struct app *a, const struct super_node *old, struct rt_slice text, bool *ret_raced)
{
	const char *path = old->kind->path;
	struct pando_node node = { .data = text.p, .data_len = text.len, .acl = marking_acl };
	*ret_raced = false;
	if (old->exists && rt_slice_eq(text, old->text))
		return OK;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int accepted = old->exists
			       ? pando_set_async(a->main.client, path, text.p, text.len,
					 old->version, 0, ask_done, k)
			       : pando_create_async(a->main.client, path, &node, 0, ask_done, k);
	int r = ask_wait(a, k, accepted, path);
	*ret_raced = k->result == PANDO_BAD_VERSION || k->result == PANDO_NODE_EXISTS ||
		     k->result == PANDO_NO_NODE;
	if (k->result != PANDO_OK && !*ret_raced)
		r = refused(a, old->kind, k->result);
	return r;
}

bool super_user_is_caller(struct app *a, const char *name)
{
	if (!link_is_pandod(&a->main))
		return false;
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_who_am_i_async(a->main.client, 0, ask_done, k), NULL);
	bool is_super = false;
	for (size_t i = 1; r == OK && i < k->reply->acl_count; i++) {
		/* A password's login adds this identity directly after its own. */
		const struct pando_acl *one = &k->reply->acl[i], *login = one - 1;
		is_super |= strcmp(one->scheme, POLICY_SUPER) == 0 &&
			    (name == NULL || (strcmp(login->scheme, "digest") == 0 &&
						     strcmp(login->id, name) == 0));
		is_super |= name == NULL && policy_entry_is_administrator(rt_slice_str(one->scheme),
						    rt_slice_str(one->id));
	}
	return is_super;
}
