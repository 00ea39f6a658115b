#include "tools/pando/admin/mismatch.h"

#include <stdio.h>

enum { ID_MAX = 255 };

/* Uses both the member's own metric and the leader's, which also covers servers that were not asked. */
static bool lines_differ(const struct health *h, int id)
{
	char key[64];
	(void)snprintf(key, sizeof key, "zk_pando_member_%d_lines_differ", id);
	for (int i = 0; i < h->mntr_n; i++) {
		const struct four *f = &h->mntr[i];
		if (four_number(f, key) > 0 ||
			(h->servers[i].id == id && four_number(f, "zk_pando_lines_differ") > 0))
			return true;
	}
	return false;
}

bool mismatch_describe(const struct health *h, struct rt_buf *out)
{
	int count = 0;
	for (int id = 0; id <= ID_MAX; id++)
		if (lines_differ(h, id))
			rt_buf_fmt(out, "%s%d", count++ == 0 ? "the server lines of " : ", ", id);
	if (count == 0)
		return false;
	rt_buf_str(out, " differ from the member list (see `pando members`)");
	char reason[300] = "";
	for (int i = 0; i < h->mntr_n && *reason == '\0'; i++)
		four_field(&h->mntr[i], "zk_pando_lines_wait", reason, sizeof reason);
	if (*reason != '\0')
		rt_buf_fmt(out, ": %s", reason);
	return true;
}
