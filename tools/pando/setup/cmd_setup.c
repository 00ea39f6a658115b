/* pando setup: its options, and what it tells the administrator to do next. */
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/setup/host_conf.h"
#include "tools/pando/lib/setup/setup_backup_key.h"
#include "tools/pando/lib/setup/setup_ca.h"
#include "tools/pando/lib/setup/setup_certs.h"
#include "tools/pando/lib/setup/setup_pull.h"
#include "tools/pando/lib/setup/setup_record.h"
#include "tools/pando/lib/setup/setup_secure.h"
#include "tools/pando/setup/script_commands.h"

/* Those from OPT_PULL on cannot be combined. */
enum {
	OPT_ETCD = OPT_OWN,
	OPT_CONSUL,
	OPT_OBSERVERS,
	OPT_LIFETIME,
	OPT_RENEW,
	OPT_BACKUP_KEY,
	OPT_AUDIT,
	OPT_PULL,
	OPT_SECURE,
	OPT_TLS_ONLY,
	OPT_NEW_CA,
	OPT_DROP_CA
};

static int check_voters(struct app *a, const struct ensemble_conf *conf)
{
	int voters = 0;
	bool added = false;
	for (int i = 0; i < conf->count; i++) {
		voters += !conf->hosts[i].observer;
		added |= conf->hosts[i].added && !conf->hosts[i].observer;
	}
	if (voters == 0)
		return app_fail(a, USAGE,
			"no host votes; name some after the directory, as in `pando setup prod zoo1 zoo2 zoo3`");
	if (added && voters % 2 == 0)
		app_warn(a, "%d voters survive no more failures than %d; use an odd number", voters,
			voters - 1);
	return OK;
}

static int apply_options(struct app *a, const struct call *c, struct ensemble_conf *conf)
{
	int r = OK;
	for (int i = 1; r == OK && i < c->n; i++)
		r = ensemble_conf_add_hosts(a, conf, c->args[i], false);
	if (r == OK)
		r = ensemble_conf_add_hosts(a, conf, call_value(c, OPT_OBSERVERS), true);
	if (call_has(c, OPT_ETCD))
		ensemble_conf_add_api(conf, SETUP_ETCD);
	if (call_has(c, OPT_CONSUL))
		ensemble_conf_add_api(conf, SETUP_CONSUL);
	return r == OK ? check_voters(a, conf) : r;
}

static const char *state_of(const struct setup_dir *dir, int i)
{
	if (dir->conf.hosts[i].added)
		return "new";
	return dir->changed[i] ? "changed" : "unchanged";
}

static void print_json(struct out *o, const struct setup_dir *dir)
{
	js_open(o, '{');
	js_key(o, "hosts");
	js_open(o, '[');
	for (int i = 0; i < dir->conf.count; i++) {
		js_open(o, '{');
		js_put_str(o, "host", dir->conf.hosts[i].name);
		js_put_i64(o, "id", dir->conf.hosts[i].id);
		js_put_bool(o, "observer", dir->conf.hosts[i].observer);
		js_put_str(o, "files", state_of(dir, i));
		js_close(o, '}');
	}
	js_close(o, ']');
	js_close(o, '}');
	js_end(o);
}

static void print_host(struct out *o, const struct setup_dir *dir, int i)
{
	const struct setup_host *host = &dir->conf.hosts[i];
	out_fmt(o, "%s/hosts/%s: %s %d, %s\n", dir->path, host->name,
		host->observer ? "observer" : "server", host->id, state_of(dir, i));
}

static void print_text(struct out *o, const struct setup_dir *dir)
{
	bool changed = false, added = false;
	for (int i = 0; i < dir->conf.count; i++) {
		print_host(o, dir, i);
		changed |= dir->changed[i];
		added |= dir->conf.hosts[i].added;
	}
	if (!changed && !added)
		return;
	if (added)
		out_fmt(o,
			"Install them, with pando's packages in the current directory:\n  %s/install *.deb\n",
			dir->path);
	else
		out_fmt(o, "Install the changes:\n  %s/install\n", dir->path);
	if (!dir->is_new)
		return;
	out_fmt(o,
		"Then start the new ensemble:\n  %s/bootstrap\n  . %s/admin.env\n"
		"  pando doctor\n"
		"Keep a copy of %s: it has the keys of the CA, the super user and the backups.\n",
		dir->path, dir->path, dir->path);
	layout_wrap(o, 0);
}

/* The key is made only here, so that a lost one is never replaced by mistake. */
static int add_audit_log(struct setup_dir *dir)
{
	struct rt_buf *settings = &dir->conf.text;
	conf_text_set(settings, "audit.enable", "true");
	if (conf_text_get(rt_buf_view(settings), "audit.keyFile").is_set)
		return OK;
	conf_text_set(settings, "audit.keyFile", "/etc/pando/audit.key");
	if (setup_dir_has(dir, NULL, "audit.key"))
		return OK;
	return setup_dir_create(dir) ?: setup_dir_create_key(dir, "audit.key");
}

/* The options that are a step of a procedure, which must be complete before anything else changes. */
static int check_steps(struct app *a, const struct call *c, const struct setup_dir *dir)
{
	const char *step = NULL;
	int given = 0;
	for (const struct opt *opt = c->cmd->opts; opt->id != 0; opt++) {
		given += opt->id != OPT_LIFETIME && call_has(c, opt->id);
		if (opt->id >= OPT_PULL && call_has(c, opt->id))
			step = opt->name;
	}
	if (step == NULL)
		return OK;
	if (given > 1 || (c->n > 1 && !call_has(c, OPT_PULL)))
		return app_fail(a, USAGE,
			"--%s is a step of its own; make the other changes separately", step);
	if (dir->is_new && !call_has(c, OPT_PULL))
		return app_fail(a, USAGE,
			"%s is not a setup directory; `pando setup %s --pull HOST` makes one for a running ensemble",
			dir->path, dir->path);
	return OK;
}

static int pull(struct app *a, const struct call *c, struct setup_dir *dir)
{
	struct cert_hosts names = { 0 };
	int r = OK;
	for (int i = 1; r == OK && i < c->n; i++)
		r = cert_add_hosts(a, "HOST", c->args[i], &names);
	if (r == OK)
		r = setup_pull(dir, &names);
	if (r != OK || a->out.json)
		return r;
	for (int i = 0; i < dir->conf.count; i++)
		print_host(&a->out, dir, i);
	out_fmt(&a->out, "%s agrees with the hosts. Let them record that:\n  %s/install\n",
		dir->path, dir->path);
	if (!host_conf_any_sets(dir, "backupDir") && !host_conf_any_sets(dir, "backupKeyFile"))
		out_fmt(&a->out,
			"The members take no backups. To turn them on:\n  pando setup %s --new-backup-key\n",
			dir->path);
	if (setup_dir_has(dir, NULL, "ca.crt") && !setup_dir_has(dir, NULL, "ca.key"))
		out_fmt(&a->out,
			"To issue, renew or revoke certificates, copy the CA's key to %s/ca.key, or replace the CA:\n"
			"  pando setup %s --new-ca\n",
			dir->path, dir->path);
	return OK;
}

static int secure(struct app *a, struct setup_dir *dir)
{
	int r = setup_secure(dir);
	if (r == OK && !a->out.json)
		out_fmt(&a->out,
			"The members use TLS, and accept it from clients. Read %s/admin.env again.\n"
			"When all clients use TLS, close the ports to the rest:\n  pando setup %s --tls-only\n",
			dir->path, dir->path);
	return r;
}

static int write_directory(struct app *a, const struct call *c, struct setup_dir *dir)
{
	int r = apply_options(a, c, &dir->conf) ?: setup_dir_prepare(dir);
	if (r == OK && call_has(c, OPT_BACKUP_KEY))
		r = setup_backup_key_replace(dir);
	if (r == OK && call_has(c, OPT_AUDIT))
		r = add_audit_log(dir);
	if (r == OK && call_has(c, OPT_TLS_ONLY))
		r = setup_secure_close(dir);
	if (r == OK && call_has(c, OPT_NEW_CA))
		r = setup_ca_add(dir);
	if (r == OK && call_has(c, OPT_DROP_CA))
		r = setup_ca_drop_old(dir);
	if (r == OK)
		r = setup_dir_write(dir);
	if (r == OK && call_has(c, OPT_RENEW))
		r = setup_certs_renew(dir);
	if (r == OK && call_has(c, OPT_RENEW))
		r = setup_record_after(dir);
	if (r == OK)
		r = setup_dir_commit(dir);
	if (r == OK && !a->out.json)
		print_text(&a->out, dir);
	return r;
}

static int setup(struct app *a, const struct call *c)
{
	struct setup_dir dir;
	int64_t lifetime_s = CERT_LIFETIME_S;
	if (cert_duration(a, "--lifetime", call_value(c, OPT_LIFETIME), &lifetime_s) != OK)
		return USAGE;
	int r = setup_dir_init(a, &dir, path_trim(c->args[0]), lifetime_s);
	if (r == OK)
		r = check_steps(a, c, &dir);
	if (r == OK && call_has(c, OPT_PULL))
		r = pull(a, c, &dir);
	else if (r == OK && call_has(c, OPT_SECURE))
		r = secure(a, &dir);
	else if (r == OK)
		r = write_directory(a, c, &dir);
	if (r == OK && a->out.json)
		print_json(&a->out, &dir);
	if (r == OK)
		r = setup_certs_check(&dir);
	setup_dir_done(&dir);
	return r;
}

static const struct opt opts[] = {
	{ OPT_ETCD, "etcd", NULL, "serve etcd's API too, on port 2379" },
	{ OPT_CONSUL, "consul", NULL, "serve Consul's KV API too, on port 8500" },
	{ OPT_OBSERVERS, "observers", "HOST[,...]", "add these hosts as members that do not vote" },
	{ OPT_LIFETIME, "lifetime", "TIME", "how long new certificates are valid (365d)" },
	{ OPT_RENEW, "renew", NULL,
		"renew the certificates of the hosts, the super user and clients" },
	{ OPT_BACKUP_KEY, "new-backup-key", NULL,
		"create or replace the backups' key, and keep the old one" },
	{ OPT_AUDIT, "audit", NULL, "turn on the audit log, and create its key" },
	{ OPT_PULL, "pull", NULL,
		"adopt a running ensemble, or update the directory from its hosts" },
	{ OPT_SECURE, "secure", NULL, "add TLS to a running ensemble; its plain ports stay open" },
	{ OPT_TLS_ONLY, "tls-only", NULL, "close the plain ports" },
	{ OPT_NEW_CA, "new-ca", NULL, "begin to replace the CA: trust and use a new one" },
	{ OPT_DROP_CA, "drop-old-ca", NULL, "finish that: trust only the new one" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "setup", "DIR [HOST...]",
		"write the settings and keys of a secure ensemble, or add hosts", opts, setup,
		CMD_OFFLINE | CMD_NO_SHELL | CMD_LOCAL,
		.example = "pando setup ensemble 127.0.0.1 127.0.0.2 127.0.0.3" },
	{ "setup-act", "", NULL, NULL, script_act, CMD_OFFLINE | CMD_NO_SHELL, .example = NULL },
	{ "setup-renew", "DIR FILE", NULL, NULL, script_renew, CMD_OFFLINE | CMD_NO_SHELL,
		.example = NULL },
	{ "setup-look", "", NULL, NULL, script_look, CMD_OFFLINE | CMD_NO_SHELL, .example = NULL },
	{ "setup-plan", "", NULL, NULL, script_plan, CMD_OFFLINE | CMD_NO_SHELL, .example = NULL },
	{ "setup-relay", "TRANSPORT -- COMMAND...", NULL, NULL, script_relay,
		CMD_OFFLINE | CMD_NO_SHELL, .example = NULL },
	{ 0 },
};

const struct group group_setup = { "Deployment", "pando-setup", cmds, NULL };
