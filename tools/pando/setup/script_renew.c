#include "schema/runtime/rt_auto.h"
#include "tools/pando/lib/setup/cert.h"
#include "tools/pando/setup/script_commands.h"

int script_renew(struct app *a, const struct call *c)
{
	AUTO(rt_buf_done) struct rt_buf pem = { .max = SIZE_MAX };
	int r = cert_renew(a, c->args[0], c->args[1], CERT_LIFETIME_S, &pem);
	if (r == OK && pem.len == 0)
		r = app_fail(a, FAILED, "%s: move it and its key away to get new ones", c->args[1]);
	if (r == OK)
		out_bytes(&a->out, pem.p, pem.len);
	return r;
}
