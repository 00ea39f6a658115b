/* The text of the accounts. In what parses, the index must find every line, and every account has a valid identity. */
#include "tests/fuzz/fuzz.h"

#include "common/policy/accounts.h"
#include "schema/runtime/rt_assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	struct policy_error error = { 0 };
	struct accounts *all = accounts_parse(rt_slice_of(data, len), &error);
	ASSERT((all == NULL) == (error.what != NULL));
	if (all == NULL)
		return 0;
	uint32_t count;
	const struct account_entry *entries = accounts_entries(all, &count);
	for (const struct account_entry *e = entries; e < entries + count; e++) {
		struct rt_buf id;
		rt_buf_init(&id, SIZE_MAX);
		account_put_id(&id, e->account);
		ASSERT(account_id_valid(rt_slice_of(id.p, id.len)));
		ASSERT(accounts_find(all, e->kind, e->key) == e);
		ASSERT(e->account <= e && e < e->account->end);
		ASSERT(e->kind != ACCOUNT_MAP || !accounts_admit_unchecked(all, e->key));
		rt_buf_done(&id);
	}
	accounts_free(all);
	return 0;
}
