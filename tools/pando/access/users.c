#include "tools/pando/access/users.h"

#include "common/accounts/credentials.h"
#include "schema/runtime/rt_mem.h"

static const struct super_node_kind kind = { ACCOUNTS_PATH, "accounts", "pando-user(1)",
	ACCOUNTS_LEVEL, "mode optional\n" };

int users_read(struct app *a, struct users *ret)
{
	struct policy_error error;
	*ret = (struct users){ 0 };
	rt_buf_init(&ret->added, SIZE_MAX);
	int r = super_node_read(a, &kind, &ret->node);
	if (r != OK)
		return r;
	ret->accounts = accounts_parse(ret->node.text, &error);
	if (ret->accounts == NULL)
		return super_node_unparsable(a, &ret->node, error);
	ret->entries = accounts_entries(ret->accounts, &ret->count);
	ret->required = accounts_are_required(ret->accounts);
	ret->dropped = rt_calloc(ret->count + 1, sizeof *ret->dropped);
	return OK;
}

void users_done(struct users *u)
{
	super_node_done(&u->node);
	accounts_free(u->accounts);
	rt_free(u->dropped);
	rt_buf_done(&u->added);
}

void users_drop(struct users *u, const struct account_entry *e)
{
	u->dropped[e - u->entries] = true;
}

static int write_users(struct app *a, const struct users *u, bool *ret_raced)
{
	struct accounts_key key;
	if (!accounts_text_key(u->node.text, &key) && !credential_new_key(&key))
		return app_fail(a, FAILED, "OpenSSL has no random bytes; check its configuration");
	struct rt_buf out;
	rt_buf_init(&out, SIZE_MAX);
	accounts_put_head(&out, u->required, &key);
	explicit_bzero(&key, sizeof key);
	for (uint32_t i = 0; i < u->count; i++) {
		if (!u->dropped[i])
			rt_buf_slice(&out, u->entries[i].line);
		if (u->after == &u->entries[i])
			rt_buf_put(&out, u->added.p, u->added.len);
	}
	if (u->after == NULL)
		rt_buf_put(&out, u->added.p, u->added.len);
	struct policy_error error;
	struct rt_slice text = rt_slice_of(out.p, out.len);
	struct accounts *checked = accounts_parse(text, &error);
	int r = checked != NULL ? super_node_write(a, &u->node, text, ACCOUNTS_LEVEL, ret_raced)
				: app_fail(a, REFUSED, "%s", error.what);
	accounts_free(checked);
	rt_buf_done(&out);
	return r;
}

int users_change(struct app *a, users_edit_fn *edit, void *arg)
{
	for (int attempt = 0; attempt < SUPER_NODE_ATTEMPTS; attempt++) {
		struct users users;
		bool raced = false;
		int r = users_read(a, &users);
		if (r == OK)
			r = edit(a, &users, arg);
		if (r == OK)
			r = write_users(a, &users, &raced);
		users_done(&users);
		if (!raced)
			return r;
	}
	return app_fail(a, BAD_VERSION, "others keep changing the accounts; try again");
}
