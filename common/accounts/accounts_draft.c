#include "common/accounts/accounts_draft.h"

#include "common/accounts/credentials.h"
#include "schema/runtime/rt_mem.h"

bool accounts_draft_init(
	struct accounts_draft *d, struct rt_slice text, struct policy_error *ret_error)
{
	*d = (struct accounts_draft){ .accounts = accounts_parse(text, ret_error) };
	if (d->accounts == NULL)
		return false;
	rt_buf_init(&d->added, SIZE_MAX);
	d->entries = accounts_entries(d->accounts, &d->count);
	d->has_key = accounts_text_key(text, &d->key);
	d->required = accounts_are_required(d->accounts);
	d->dropped = rt_calloc(d->count + 1, sizeof *d->dropped);
	return true;
}

void accounts_draft_done(struct accounts_draft *d)
{
	explicit_bzero(&d->key, sizeof d->key);
	accounts_free(d->accounts);
	rt_free(d->dropped);
	rt_buf_done(&d->added);
}

const char *accounts_draft_print(struct accounts_draft *d, struct rt_buf *out)
{
	ASSERT(out->len == 0);
	if (!d->has_key && !credential_new_key(&d->key))
		return "OpenSSL has no random bytes; check its configuration";
	accounts_put_head(out, d->required, &d->key);
	for (uint32_t i = 0; i < d->count; i++) {
		if (!d->dropped[i])
			rt_buf_slice(out, d->entries[i].line);
		if (d->after == &d->entries[i])
			rt_buf_put(out, d->added.p, d->added.len);
	}
	if (d->after == NULL)
		rt_buf_put(out, d->added.p, d->added.len);
	struct policy_error error = { 0 };
	accounts_free(accounts_parse(rt_slice_of(out->p, out->len), &error));
	return error.what;
}

void accounts_draft_drop(struct accounts_draft *d, const struct account_entry *e)
{
	d->dropped[e - d->entries] = true;
}

void accounts_draft_drop_passwords(
	struct accounts_draft *d, const struct account_entry *account, int kept)
{
	for (const struct account_entry *e = account->end - 1; e > account; e--)
		if (e->kind == ACCOUNT_PASSWORD && kept-- <= 0)
			accounts_draft_drop(d, e);
}

bool accounts_draft_revokes(const struct accounts_draft *d)
{
	for (uint32_t i = 0; i < d->count; i++) {
		const struct account_entry *e = &d->entries[i];
		if (d->dropped[i] && (e->kind == ACCOUNT_PASSWORD || e->kind == ACCOUNT_TOKEN) &&
			!rt_slice_eq(e->line, rt_slice_of(d->added.p, d->added.len)))
			return true;
	}
	return false;
}

void accounts_draft_set_password(struct accounts_draft *d, const struct account_entry *account,
	const struct rt_buf *line, bool keeps_others)
{
	accounts_draft_extend(d, account, line);
	for (const struct account_entry *e = account; e < account->end; e++) {
		if (e->kind != ACCOUNT_PASSWORD)
			continue;
		/* The new line takes the newest one's place, so an unchanged password changes no text. */
		d->after = e;
		if (!keeps_others || rt_slice_eq(e->line, rt_slice_of(line->p, line->len)))
			accounts_draft_drop(d, e);
	}
}

void accounts_draft_add(
	struct accounts_draft *d, const char *name, uint32_t generation, const struct rt_buf *lines)
{
	const struct account_entry *old =
		accounts_find(d->accounts, ACCOUNT_USER, rt_slice_str(name));
	if (old != NULL) {
		ASSERT(old->kind == ACCOUNT_DELETED && old->end == old + 1 &&
			old->number < generation);
		accounts_draft_drop(d, old);
	}
	rt_buf_fmt(&d->added, "user %s %u\n", name, generation);
	rt_buf_put(&d->added, lines->p, lines->len);
}

void accounts_draft_extend(
	struct accounts_draft *d, const struct account_entry *account, const struct rt_buf *lines)
{
	d->after = account->end - 1;
	rt_buf_put(&d->added, lines->p, lines->len);
}

void accounts_draft_delete(struct accounts_draft *d, const struct account_entry *account)
{
	for (const struct account_entry *e = account; e < account->end; e++)
		if (e->kind != ACCOUNT_MAP)
			accounts_draft_drop(d, e);
	d->after = account;
	rt_buf_fmt(&d->added, "deleted %.*s %u\n", (int)account->key.len,
		(const char *)account->key.p, account->number);
}
