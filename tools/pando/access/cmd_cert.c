/* The cert commands' table. */
#include "tools/pando/cli/groups.h"
#include "tools/pando/lib/setup/setup_revoked.h"

static const struct opt init_opts[] = {
	{ CERT_LIFETIME, "lifetime", "TIME", "how long the CA is valid (3650d)" },
	{ 0 },
};

static const struct opt issue_opts[] = {
	{ CERT_MEMBER, "member", "HOST[,...]",
		"issue it to a server with these names and addresses, not to a client" },
	{ CERT_LIFETIME, "lifetime", "TIME", "how long it is valid (365d)" },
	{ CERT_NO_CN, "no-cn", NULL, "make the subject O=NAME, as etcd's grpc-proxy needs" },
	{ CERT_OUT, "out", "DIR", "where to write it (the CA's directory)" },
	{ 0 },
};

static const struct opt check_opts[] = {
	{ CERT_HOST, "host", "HOST[,...]", "it must be a server's certificate for these hosts" },
	{ CERT_MEMBER, "member", "HOST[,...]", "likewise, and usable between members" },
	{ CERT_VALID_FOR, "valid-for", "TIME", "it must not expire within this time" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "cert init", "DIR", "create a certificate authority", init_opts, cert_init,
		CMD_OFFLINE | CMD_NO_SHELL | CMD_LOCAL, .example = "pando cert init ca1" },
	{ "cert issue", "DIR NAME", "issue a certificate to a client or a member", issue_opts,
		cert_issue, CMD_OFFLINE | CMD_NO_SHELL | CMD_LOCAL,
		.example = "pando cert init ca2; pando cert issue ca2 web" },
	{ "cert revoke", "DIR NAME", "revoke a certificate and its key", NULL, cert_revoke,
		CMD_OFFLINE | CMD_NO_SHELL | CMD_LOCAL,
		.example =
			"pando cert init ca3; pando cert issue ca3 web; pando cert revoke ca3 web" },
	{ "cert check", "[FILE]", "say what is wrong with a certificate: expiry, name, chain, key",
		check_opts, cert_check, CMD_OFFLINE | CMD_NO_SHELL | CMD_LOCAL,
		.example = "pando cert init ca4; pando cert issue ca4 web; "
			   "pando cert check ca4/web.crt" },
	{ 0 },
};

const struct group group_cert = { "Certificates", "pando-cert", cmds, NULL };
