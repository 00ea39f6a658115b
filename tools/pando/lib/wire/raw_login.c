#include "tools/pando/lib/wire/raw_login.h"

#include <string.h>

#include "libclient/loop/lp_sasl.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/login_options.h"
#include "tools/pando/lib/wire/frame.h"

enum { SASL_XID = 1 };

int raw_credentials_load(struct app *a, struct raw_credentials *ret)
{
	/* Setting up a client, which is never started, applies the same rules as for any command. */
	struct pando *client;
	char scheme[SCHEME_SIZE];
	const char *id;
	int r = app_client(a, a->servers, &client) ?: app_identity(a, scheme, &id);
	pando_close(client);
	const struct login *login = login_options();
	if (r == OK)
		*ret = (struct raw_credentials){ .auth = a->auth,
			.uses_sasl = login->uses_sasl,
			.user = login->sasl_user,
			.password = login->sasl_user != NULL ? login->password.p : NULL,
			.service = login->service };
	return r;
}

static bool fail(char error[RAW_ERROR_BYTES], const char *why)
{
	(void)snprintf(error, RAW_ERROR_BYTES, "authentication failed: %s", why);
	return false;
}

/* Appends nothing if the mechanism has nothing more to send. */
static bool put_sasl(struct raw_login *login, const struct raw_credentials *credentials,
	const char *host, struct rt_slice challenge, struct rt_buf *out,
	char error[RAW_ERROR_BYTES])
{
	char principal[600], why[LP_ERROR_BYTES] = "out of memory";
	struct lp_credentials sasl = { .user = credentials->user,
		.password = credentials->password,
		.service = LP_SERVICE,
		.host = LP_DIGEST_HOST };
	if (credentials->password == NULL) {
		char *rest = principal;
		(void)snprintf(
			principal, sizeof principal, "%s", credentials->service ?: LP_SERVICE);
		sasl.service = strsep(&rest, "/");
		sasl.host = rest ?: host;
	}
	struct lp_outcome step;
	if (!lp_mechanism_step(&login->mechanism, &sasl, challenge, &step, why))
		return fail(error, why);
	if (step.complete && step.token.len == 0)
		return true;
	struct wire_sasl_request request = { step.token.len > 0 ? step.token : rt_slice_str("") };
	frame_begin(out, SASL_XID, WIRE_OP_SASL, wire_sasl_request_size(&request));
	RT_APPEND(out, wire_sasl_request, &request);
	login->awaits = step.complete ? RAW_LAST_SASL : RAW_SASL;
	return true;
}

static void put_auth(struct raw_login *login, const char *auth, struct rt_buf *out)
{
	const char *colon = strchr(auth, ':');
	ASSERT(colon != NULL);
	struct wire_auth_packet request = { .scheme = rt_slice_of(auth, (size_t)(colon - auth)),
		.credential = rt_slice_str(colon + 1) };
	frame_begin(out, WIRE_XID_AUTH, WIRE_OP_AUTH, wire_auth_packet_size(&request));
	RT_APPEND(out, wire_auth_packet, &request);
	login->awaits = RAW_AUTH;
}

bool raw_login_step(struct raw_login *login, const struct raw_credentials *credentials,
	const char *host, struct rt_slice reply, struct rt_buf *out, char error[RAW_ERROR_BYTES])
{
	struct rt_reader r = rt_reader_of(reply.p, reply.len);
	struct wire_reply_header header = { 0 };
	struct wire_sasl_response challenge = { 0 };
	if (login->awaits != RAW_NEW && wire_reply_header_decode(&r, &header) != 0)
		return fail(error, "the server's reply is malformed");
	if (header.err != 0)
		return fail(error, header.err == PANDO_AUTH_FAILED
					   ? "the server refused the login; check the credentials"
					   : pando_text(header.err));
	if (login->awaits == RAW_SASL &&
		(wire_sasl_response_decode(&r, &challenge) != 0 || challenge.token.p == NULL))
		return fail(error, "the server is not set up for SASL, or refused the login");
	size_t before = out->len;
	if (credentials->uses_sasl && login->awaits <= RAW_SASL) {
		/* Cyrus SASL wants a NUL after the challenge. */
		AUTO(rt_freep) char *token = rt_calloc((size_t)challenge.token.len + 1, 1);
		if (challenge.token.len > 0)
			memcpy(token, challenge.token.p, challenge.token.len);
		bool is_good = put_sasl(login, credentials, host,
			rt_slice_of(token, challenge.token.len), out, error);
		if (!is_good)
			return false;
	}
	if (out->len == before && credentials->auth != NULL && login->awaits != RAW_AUTH)
		put_auth(login, credentials->auth, out);
	return true;
}

void raw_login_done(struct raw_login *login)
{
	lp_mechanism_free(login->mechanism);
	*login = (struct raw_login){ 0 };
}
