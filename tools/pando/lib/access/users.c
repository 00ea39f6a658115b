#include "tools/pando/lib/access/users.h"

#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/access/shut_out.h"
#include "tools/pando/lib/keyspace/leases.h"

static const struct super_node_kind kind = { ACCOUNTS_PATH, "accounts", "pando-user(1)",
	ACCOUNTS_EMPTY_TEXT };

static int read_node(struct app *a, struct super_node *ret_node, struct accounts_draft *ret)
{
	struct policy_error error;
	*ret = (struct accounts_draft){ 0 };
	int r = super_node_read(a, &kind, ret_node);
	if (r == OK && !accounts_draft_init(ret, ret_node->text, &error))
		r = super_node_unparsable(a, ret_node, error);
	return r;
}

int users_read(struct app *a, struct accounts_draft *ret)
{
	struct super_node node;
	int r = read_node(a, &node, ret);
	super_node_done(&node);
	return r;
}

static int write_users(
	struct app *a, const struct super_node *node, struct accounts_draft *u, bool *ret_raced)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	const char *wrong = accounts_draft_print(u, &text);
	return wrong != NULL ? app_error(a, REFUSED, "%s", wrong)
			     : super_node_write(a, node, rt_slice_of(text.p, text.len), ret_raced);
}

static void warn_of_effects(struct app *a, const struct accounts_draft *u)
{
	if (accounts_draft_revokes(u))
		leases_warn_of_endless(a);
	bool unmaps = false;
	for (uint32_t i = 0; i < u->count; i++)
		unmaps |= u->dropped[i] && u->entries[i].kind == ACCOUNT_MAP;
	if (unmaps)
		shut_out_by_accounts(a, u->accounts);
}

int users_change(struct app *a, users_edit_fn *edit, void *arg)
{
	for (int attempt = 0; attempt < SUPER_NODE_ATTEMPTS; attempt++) {
		struct super_node node;
		struct accounts_draft users;
		bool raced = false;
		int r = read_node(a, &node, &users);
		if (r == OK)
			r = edit(a, &users, arg);
		if (r == OK)
			r = write_users(a, &node, &users, &raced);
		if (r == OK && !raced)
			warn_of_effects(a, &users);
		accounts_draft_done(&users);
		super_node_done(&node);
		if (!raced)
			return r;
	}
	return app_error(a, BAD_VERSION, "others keep changing the accounts; try again");
}

static int set_mode(struct app *a, struct accounts_draft *u, void *required)
{
	u->required = *(bool *)required;
	return OK;
}

int users_set_mode(struct app *a, bool required) { return users_change(a, set_mode, &required); }

const char *users_identity(const struct account_entry *account, struct rt_buf *ret)
{
	rt_buf_init(ret, SIZE_MAX);
	rt_buf_str(ret, ACCOUNT_SCHEME ":");
	account_put_id(ret, account);
	rt_buf_char(ret, '\0');
	return (const char *)ret->p;
}
