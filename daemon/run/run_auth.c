/* addauth: what a credential proves. */
#include "daemon/run/run_int.h"

#include "daemon/auth/auth.h"

void auth_answer(struct run_io *io, const struct srv_auth *auth)
{
	if (rt_slice_is(auth->scheme, "ip")) {
		srv_auth_answer(io->srv, auth->conn, true); /* its address was known before */
		return;
	}
	if (!rt_slice_is(auth->scheme, "digest")) {
		srv_auth_answer(io->srv, auth->conn, false);
		return;
	}
	struct rt_buf id;
	rt_buf_init(&id, UINT32_MAX / 2);
	digest_identity(auth->credential, &id);
	struct rt_slice slice = rt_slice_of(id.p, id.len);
	const char *super = io->run->conf->super_digest;
	bool fits = true;
	if (super != NULL && rt_slice_is(slice, super))
		fits = srv_auth_add(io->srv, auth->conn, rt_slice_str("super"), rt_slice_str(""));
	fits = fits && srv_auth_add(io->srv, auth->conn, rt_slice_str("digest"), slice);
	srv_auth_answer(io->srv, auth->conn, fits);
	rt_buf_done(&id);
}
