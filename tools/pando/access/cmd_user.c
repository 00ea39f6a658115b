/* pando user, team and token. Secrets are hashed here, so none of them reaches the servers' logs. */
#include <ctype.h>

#include "common/accounts/credentials.h"
#include "common/pki/secret_line.h"
#include "schema/runtime/rt_auto.h"
#include "tools/pando/access/cmd_admin.h"
#include "tools/pando/access/old_password.h"
#include "tools/pando/access/own_digests.h"
#include "tools/pando/access/team.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/lib/access/cross_check.h"
#include "tools/pando/lib/access/users.h"
#include "tools/pando/lib/secrets/secret_input.h"

#define DIGEST "digest:"
#define SUPER_PASSWORD_STAYS                                                                       \
	"%s is the super user, whose password stays valid until you change "                       \
	"DigestAuthenticationProvider.superDigest on every member; pando acl id prints its value"

enum { OPT_NO_PASSWORD = OPT_OWN, OPT_KEEP_OLD, OPT_DROP_OLD, OPT_GENERATION, OPT_FORCE, OPT_WAIT };
enum { TOKEN_BYTES_MIN = 20, GENERATION_MAX = 1000000 };

/* A change of the account that the first argument names. */
struct edit {
	const struct call *call;
	struct rt_buf lines;                   /* to add to it */
	uint32_t asked_generation, generation; /* of one that is added */
	struct credential_password generated;  /* or empty */
	/* A supplied password, the text that holds it, and the account's passwords when it was hashed. */
	struct rt_slice password;
	struct clear_text input;
	struct account_password compared[ACCOUNT_PASSWORDS_MAX];
	/* ACLs and roles have been searched for the digests of its old passwords. */
	bool has_searched;
};

/* --- arguments and secrets */

static int check_name(struct app *a, const char *name)
{
	return account_name_valid(rt_slice_str(name))
		       ? OK
		       : app_fail(a, USAGE,
				 "a name has 1 to %d letters, digits and characters of . _ - @",
				 POLICY_NAME_MAX);
}

static int edit_begin(struct app *a, const struct call *c, struct edit *ret)
{
	*ret = (struct edit){ .call = c };
	rt_buf_init(&ret->lines, SIZE_MAX);
	return check_name(a, c->args[0]);
}

/* Makes the change if the status so far is OK. */
static int edit_finish(struct app *a, struct edit *edit, int status, users_edit_fn *apply)
{
	int r = status == OK ? users_change(a, apply, edit) : status;
	rt_buf_done(&edit->lines);
	clear_text_done(&edit->input);
	if (r == OK && super_user_is_caller(a, edit->call->args[0]))
		app_warn(a,
			"the account is separate from the login of that name: " SUPER_PASSWORD_STAYS,
			edit->call->args[0]);
	return r;
}

static int openssl_failed(struct app *a)
{
	return app_fail(
		a, FAILED, "OpenSSL cannot make or hash the secret; check its configuration");
}

/* *ret is the line in *ret_text, which needs clear_text_done in any case. */
static int read_secret(
	struct app *a, const struct call *c, struct clear_text *ret_text, struct rt_slice *ret)
{
	int r = secret_input(a, call_value(c, 'f'), c->args[0], ret_text);
	if (r != OK)
		return r;
	const char *text = (const char *)ret_text->p;
	size_t len = ret_text->len;
	const char *wrong = secret_narrow_to_line(&text, &len);
	*ret = rt_slice_of(text, len);
	if (wrong != NULL)
		return app_fail(a, USAGE, "the input %s", wrong);
	if (len == 0 || len > ACCOUNT_SECRET_BYTES_MAX)
		return app_fail(a, USAGE, "a password or token is one line of 1 to %d bytes",
			ACCOUNT_SECRET_BYTES_MAX);
	return OK;
}

static bool has_outer_blank(struct rt_slice secret)
{
	return secret.len > 0 && (isblank(secret.p[0]) || isblank(secret.p[secret.len - 1]));
}

static int read_password(struct app *a, struct edit *edit)
{
	int r = read_secret(a, edit->call, &edit->input, &edit->password);
	if (r == OK && has_outer_blank(edit->password))
		app_warn(a,
			"the password begins or ends with a blank, which clients have to send too");
	return r;
}

static int take_password(struct app *a, struct edit *edit)
{
	if (call_has(edit->call, 'g') && call_has(edit->call, 'f'))
		return app_fail(a, USAGE, "give either --generate or --file");
	if (call_has(edit->call, 'g'))
		return credential_generate_password(&edit->lines, &edit->generated)
			       ? OK
			       : openssl_failed(a);
	return read_password(a, edit);
}

/* Adds the line of a supplied password, if there is one. The account is NULL if it is new. */
static int hash_password(struct app *a, struct edit *edit, const struct account_entry *account)
{
	(void)credential_copy_passwords(account, edit->compared);
	return edit->password.len == 0 ||
			       credential_put_password(edit->password, edit->compared, &edit->lines)
		       ? OK
		       : openssl_failed(a);
}

static int put_token(struct app *a, struct edit *edit, struct rt_slice token)
{
	struct credential_hash hash;
	if (!credential_hash(token, &hash))
		return openssl_failed(a);
	rt_buf_fmt(&edit->lines, "token %s %s\n", hash.text, edit->call->args[1]);
	return check_name(a, edit->call->args[1]);
}

static int put_map(struct app *a, struct edit *edit, const char *identity)
{
	if (identity == NULL)
		return OK;
	const char *wrong = strncmp(identity, DIGEST, strlen(DIGEST)) == 0
				    ? policy_check_identity(rt_slice_str(identity))
				    : "only a digest identity can be mapped: digest:USER:HASH";
	if (wrong != NULL)
		return app_fail(a, USAGE, "%s", wrong);
	rt_buf_fmt(&edit->lines, "map %s\n", identity + strlen(DIGEST));
	return OK;
}

/* --- edits */

static const struct account_entry *named(const struct accounts_draft *u, const struct edit *edit)
{
	return accounts_find(u->accounts, ACCOUNT_USER, rt_slice_str(edit->call->args[0]));
}

/* NULL, after a message, if there is no such account. */
static const struct account_entry *existing(
	struct app *a, const struct accounts_draft *u, const struct edit *edit)
{
	const struct account_entry *account = named(u, edit);
	if (account != NULL && account->kind == ACCOUNT_USER)
		return account;
	(void)app_fail(
		a, NO_NODE, "there is no account %s; see pando user list", edit->call->args[0]);
	return NULL;
}

/* The same, and adds the edit's lines to the account. */
static const struct account_entry *extend(
	struct app *a, struct accounts_draft *u, const struct edit *edit)
{
	const struct account_entry *account = existing(a, u, edit);
	if (account != NULL)
		accounts_draft_extend(u, account, &edit->lines);
	return account;
}

static int add_account(struct app *a, struct accounts_draft *u, void *arg)
{
	struct edit *edit = arg;
	const char *name = edit->call->args[0];
	const struct account_entry *old = named(u, edit);
	if (old != NULL && old->kind == ACCOUNT_USER)
		return app_fail(a, NODE_EXISTS,
			"the account %s exists; pando user passwd changes its password", name);
	/* Keeping its digests would give their rights to the new account; dropping them, to the old password. */
	if (old != NULL && old->end > old + 1)
		return app_fail(a, NOT_EMPTY,
			"the deleted account %s still has digest identities; take them out of ACLs and roles, and "
			"run pando user unmap",
			name);
	uint32_t next = old != NULL ? old->number + 1 : 1;
	edit->generation = edit->asked_generation != 0 ? edit->asked_generation : next;
	if (edit->generation < next)
		return app_fail(a, NODE_EXISTS,
			"--generation: %s has been deleted here, so the lowest is %u", name, next);
	accounts_draft_add(u, name, edit->generation, &edit->lines);
	return OK;
}

static int delete_account(struct app *a, struct accounts_draft *u, void *arg)
{
	struct edit *edit = arg;
	const struct account_entry *account = extend(a, u, edit);
	if (account == NULL)
		return NO_NODE;
	accounts_draft_delete(u, account);
	return OK;
}

static bool replaces_password(const struct edit *edit, const struct account_entry *account)
{
	bool has_any = false;
	for (const struct account_entry *e = account; e < account->end; e++) {
		if (rt_slice_eq(e->line, rt_slice_of(edit->lines.p, edit->lines.len)))
			return false;
		has_any |= e->kind == ACCOUNT_PASSWORD;
	}
	return has_any;
}

/* Old digests in ACLs stop a rotation, which must keep clients working. A revocation may be urgent, and only warns. */
static int check_digests(struct app *a, const struct accounts_draft *u, struct edit *edit)
{
	if (edit->has_searched || call_has(edit->call, OPT_FORCE))
		return OK;
	edit->has_searched = true;
	size_t count;
	int r = own_digests_warn(a, u->accounts, edit->call->args[0],
		edit->password.len > 0 ? edit->password : rt_slice_str(edit->generated.text),
		&count);
	if (!call_has(edit->call, OPT_KEEP_OLD))
		return app_interrupted() ? r : OK;
	if (r == OK && count > 0)
		r = app_fail(a, FAILED,
			"nothing was changed, since the new password could be denied the account's "
			"own nodes; map those identities, or use --force");
	return r;
}

static int change_passwords(struct app *a, struct accounts_draft *u, void *arg)
{
	struct edit *edit = arg;
	const struct account_entry *account = existing(a, u, edit);
	if (account == NULL)
		return NO_NODE;
	if (call_has(edit->call, OPT_DROP_OLD)) {
		accounts_draft_drop_passwords(u, account, 1);
		return OK;
	}
	/* After a race, the slow hash is repeated only if the other change was to this account's passwords. */
	if (edit->password.len > 0 && !credential_copy_is_current(account, edit->compared))
		rt_buf_clear(&edit->lines);
	int r = edit->lines.len == 0 ? hash_password(a, edit, account) : OK;
	if (r == OK && replaces_password(edit, account))
		r = check_digests(a, u, edit);
	if (r == OK)
		accounts_draft_set_password(
			u, account, &edit->lines, call_has(edit->call, OPT_KEEP_OLD));
	return r;
}

static int add_map(struct app *a, struct accounts_draft *u, void *arg)
{
	return extend(a, u, arg) != NULL ? OK : NO_NODE;
}

static int remove_maps(struct app *a, struct accounts_draft *u, void *arg)
{
	const struct edit *edit = arg;
	const struct account_entry *account = named(u, edit);
	bool found = false;
	AUTO(rt_buf_done) struct rt_buf identity = { .max = SIZE_MAX };
	for (const struct account_entry *e = account; e != NULL && e < account->end; e++) {
		rt_buf_clear(&identity);
		rt_buf_str(&identity, DIGEST);
		rt_buf_slice(&identity, e->key);
		struct policy_rule binding = { .target = rt_slice_of(identity.p, identity.len) };
		if (e->kind == ACCOUNT_MAP && roles_binding_is(&binding, edit->call->args[1])) {
			accounts_draft_drop(u, e);
			found = true;
		}
	}
	return found ? OK
		     : app_fail(a, NO_NODE, "%s does not have that identity; see pando user list",
			       edit->call->args[0]);
}

/* Adds the token that the second argument names, or revokes it if the edit has no lines. */
static int change_token(struct app *a, struct accounts_draft *u, void *arg)
{
	struct edit *edit = arg;
	const char *name = edit->call->args[0], *label = edit->call->args[1];
	const struct account_entry *account = extend(a, u, edit);
	if (account == NULL)
		return NO_NODE;
	bool adds = edit->lines.len > 0;
	for (const struct account_entry *e = account; e < account->end; e++) {
		if (e->kind != ACCOUNT_TOKEN || !rt_slice_is(e->detail, label))
			continue;
		if (adds)
			return app_fail(a, NODE_EXISTS,
				"%s has a token %s; revoke it, or choose another label", name,
				label);
		accounts_draft_drop(u, e);
		return OK;
	}
	return adds ? OK
		    : app_fail(a, NO_NODE, "%s has no token with that label; see pando user list",
			      name);
}

/* --- output */

static void print_result(struct out *o, const char *key, const char *text)
{
	if (!o->json) {
		out_fmt(o, "%s\n", text);
		return;
	}
	js_open(o, '{');
	js_put_str(o, key, text);
	js_close(o, '}');
	js_end(o);
}

/* Prints a new account's identity, or the generated password alone, so that a script can take that. */
static void print_added(struct app *a, struct edit *edit, const char *identity)
{
	struct out *o = &a->out;
	if (edit->generated.text[0] == '\0') {
		print_result(o, "identity", identity);
	} else if (o->json) {
		js_open(o, '{');
		js_put_str(o, "identity", identity);
		js_put_str(o, "password", edit->generated.text);
		js_close(o, '}');
		js_end(o);
	} else {
		out_fmt(o, "%s\n", edit->generated.text);
		if (edit->generation > 1)
			app_warn(a, "the account's identity is %s", identity);
	}
	explicit_bzero(&edit->generated, sizeof edit->generated);
}

/* Lists an account's tokens or digest identities. */
static void list_entries(
	struct out *o, const struct account_entry *account, enum account_kind kind, const char *key)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	if (o->json) {
		js_key(o, key);
		js_open(o, '[');
	}
	for (const struct account_entry *e = account; e < account->end; e++) {
		if (e->kind != kind)
			continue;
		rt_buf_clear(&text);
		if (kind == ACCOUNT_MAP)
			policy_show_identity(&text, rt_slice_str("digest"), e->key);
		else
			rt_buf_slice(&text, e->detail);
		if (o->json) {
			js_text(o, (const char *)text.p, text.len);
		} else {
			out_str(o, kind == ACCOUNT_MAP ? ", also " : ", token ");
			out_shown(o, (const char *)text.p, text.len);
		}
	}
	if (o->json)
		js_close(o, ']');
}

static void list_account(struct out *o, const struct account_entry *account)
{
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	const char *identity = users_identity(account, &text);
	bool deleted = account->kind == ACCOUNT_DELETED;
	bool by_certificate = false;
	int passwords = 0;
	for (const struct account_entry *e = account; e < account->end; e++) {
		passwords += e->kind == ACCOUNT_PASSWORD;
		by_certificate |= e->kind == ACCOUNT_CERTIFICATE;
	}
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "identity", identity);
		js_put_bool(o, "deleted", deleted);
		js_put_i64(o, "passwords", passwords);
	} else {
		out_fmt(o, "%s  %s", identity,
			deleted          ? "deleted"
			: passwords == 0 ? "no password"
			: passwords == 1 ? "password"
					 : "two passwords");
	}
	if (by_certificate && o->json)
		js_put_bool(o, "etcdCertificate", true);
	else if (by_certificate)
		out_str(o, ", certificate on etcd's port");
	list_entries(o, account, ACCOUNT_TOKEN, "tokens");
	list_entries(o, account, ACCOUNT_MAP, "mapped");
	if (o->json) {
		js_close(o, '}');
		js_end(o);
	} else {
		out_char(o, '\n');
	}
}

/* --- commands */

static int user_list(struct app *a, const struct call *c)
{
	struct accounts_draft users;
	int r = users_read(a, &users);
	for (uint32_t i = 0; i < users.count; i++)
		if (users.entries[i].account == &users.entries[i])
			list_account(&a->out, &users.entries[i]);
	if (users.count > 0)
		cross_check_accounts(a, &users);
	accounts_draft_done(&users);
	return r;
}

static int user_add(struct app *a, const struct call *c)
{
	if (call_has(c, OPT_NO_PASSWORD) && (call_has(c, 'f') || call_has(c, 'g')))
		return app_fail(a, USAGE, "give only one of --no-password, --generate and --file");
	int64_t generation = 0;
	if (call_has(c, OPT_GENERATION) &&
		!text_number(call_value(c, OPT_GENERATION), 1, GENERATION_MAX, &generation))
		return app_fail(
			a, USAGE, "--generation: expected a number from 1 to %d", GENERATION_MAX);
	struct edit edit;
	int r = edit_begin(a, c, &edit);
	edit.asked_generation = (uint32_t)generation;
	if (r == OK)
		r = put_map(a, &edit, call_value(c, 'm'));
	if (r == OK && !call_has(c, OPT_NO_PASSWORD))
		r = take_password(a, &edit) ?: hash_password(a, &edit, NULL);
	r = edit_finish(a, &edit, r, add_account);
	if (r != OK)
		return r;
	AUTO(rt_buf_done) struct rt_buf text = { 0 };
	struct account_entry added = { .key = rt_slice_str(c->args[0]), .number = edit.generation };
	print_added(a, &edit, users_identity(&added, &text));
	return OK;
}

static int team_add(struct app *a, const struct call *c)
{
	struct team team;
	struct edit edit;
	int r = team_plan(a, c->args[0], call_arg(c, 1, NULL), &team);
	if (r == OK) {
		r = edit_begin(a, c, &edit);
		if (r == OK && call_has(c, 'f'))
			r = read_password(a, &edit) ?: hash_password(a, &edit, NULL);
		else if (r == OK && !credential_generate_password(&edit.lines, &edit.generated))
			r = openssl_failed(a);
		r = edit_finish(a, &edit, r, add_account);
	}
	if (r == OK) {
		AUTO(rt_buf_done) struct rt_buf text = { 0 };
		struct account_entry added = { .key = rt_slice_str(c->args[0]),
			.number = edit.generation };
		r = team_establish(a, &team, users_identity(&added, &text));
		if (r == OK)
			print_added(a, &edit, team.identity);
	}
	team_done(&team);
	return r;
}

static int user_passwd(struct app *a, const struct call *c)
{
	bool drops = call_has(c, OPT_DROP_OLD);
	if (drops && (call_has(c, OPT_KEEP_OLD) || call_has(c, 'f') || call_has(c, 'g')))
		return app_fail(
			a, USAGE, "--drop-old sets no password, and takes no option but --wait");
	int64_t wait_ms = 0;
	if (call_has(c, OPT_WAIT) &&
		(!drops || !duration_parse(call_value(c, OPT_WAIT), 1000, &wait_ms)))
		return app_fail(
			a, USAGE, "--wait goes with --drop-old, and takes a time such as 5m");
	if (super_user_is_caller(a, c->args[0]))
		return app_fail(a, FAILED, SUPER_PASSWORD_STAYS, c->args[0]);
	struct edit edit;
	int r = edit_begin(a, c, &edit);
	AUTO(path_list_done) struct path_list ended = { 0 };
	if (r == OK)
		r = drops ? old_password_await(a, c->args[0], wait_ms, &ended)
			  : take_password(a, &edit);
	r = edit_finish(a, &edit, r, change_passwords);
	if (r == OK)
		old_password_show_ended(a, &ended);
	if (r == OK && call_has(c, 'g'))
		print_result(&a->out, "password", edit.generated.text);
	explicit_bzero(&edit.generated, sizeof edit.generated);
	return r;
}

static int user_delete(struct app *a, const struct call *c)
{
	struct edit edit;
	return edit_finish(a, &edit, edit_begin(a, c, &edit), delete_account);
}

static int user_map(struct app *a, const struct call *c)
{
	struct edit edit;
	int r = edit_begin(a, c, &edit);
	return edit_finish(a, &edit, r == OK ? put_map(a, &edit, c->args[1]) : r, add_map);
}

static int user_unmap(struct app *a, const struct call *c)
{
	struct edit edit;
	int r = edit_begin(a, c, &edit);
	return edit_finish(a, &edit, r == OK ? roles_check_pattern(a, c->args[1]) : r, remove_maps);
}

static int user_mode(struct app *a, const struct call *c)
{
	if (c->n > 0) {
		bool required = strcmp(c->args[0], "required") == 0;
		if (!required && strcmp(c->args[0], "optional") != 0)
			return app_fail(a, USAGE, "the mode is optional or required");
		return users_set_mode(a, required);
	}
	struct accounts_draft users;
	int r = users_read(a, &users);
	if (r == OK)
		print_result(&a->out, "mode", users.required ? "required" : "optional");
	accounts_draft_done(&users);
	return r;
}

static int token_new(struct app *a, const struct call *c)
{
	struct edit edit;
	struct credential_token token;
	if (!credential_new_token(&token))
		return openssl_failed(a);
	int r = edit_begin(a, c, &edit);
	r = edit_finish(a, &edit, r == OK ? put_token(a, &edit, rt_slice_str(token.text)) : r,
		change_token);
	if (r == OK)
		print_result(&a->out, "token", token.text);
	explicit_bzero(&token, sizeof token);
	return r;
}

static bool fits_header(struct rt_slice token)
{
	for (uint32_t i = 0; i < token.len; i++)
		if (token.p[i] < ' ' || token.p[i] > '~')
			return false;
	return !has_outer_blank(token);
}

static int token_import(struct app *a, const struct call *c)
{
	struct edit edit;
	struct clear_text text = { NULL, 0 };
	struct rt_slice token = { 0 };
	int r = edit_begin(a, c, &edit);
	if (r == OK)
		r = put_map(a, &edit, call_value(c, 'm'));
	if (r == OK)
		r = read_secret(a, c, &text, &token);
	if (r == OK && (token.len < TOKEN_BYTES_MIN || memchr(token.p, ':', token.len) != NULL))
		r = app_fail(a, USAGE,
			"a token has at least %d random characters, and no colon; pando token new makes one",
			TOKEN_BYTES_MIN);
	if (r == OK && !fits_header(token))
		r = app_fail(a, USAGE,
			"the token begins or ends with a blank, or has a character that is not "
			"printable ASCII; HTTP clients could not send it, so remove that");
	if (r == OK)
		r = put_token(a, &edit, token);
	clear_text_done(&text);
	return edit_finish(a, &edit, r, change_token);
}

static int token_revoke(struct app *a, const struct call *c)
{
	struct edit edit;
	return edit_finish(a, &edit, edit_begin(a, c, &edit), change_token);
}

static const struct opt team_opts[] = {
	{ 'f', "file", "FILE", "read the password from a file" },
	{ 0 },
};

static const struct opt add_opts[] = {
	{ 'f', "file", "FILE", "read the password from a file" },
	{ 'g', "generate", NULL, "make a random password, and print it" },
	{ OPT_GENERATION, "generation", "N", "make it user:NAME#N, as in another ensemble" },
	{ 'm', "map", "ID", "give it this digest identity as well" },
	{ OPT_NO_PASSWORD, "no-password", NULL, "it logs in with tokens only" },
	{ 0 },
};

static const struct opt passwd_opts[] = {
	{ 'f', "file", "FILE", "read the password from a file" },
	{ 'g', "generate", NULL, "make a random password, and print it" },
	{ OPT_KEEP_OLD, "keep-old", NULL, "keep the old password valid too" },
	{ OPT_DROP_OLD, "drop-old", NULL, "only revoke the older of two passwords" },
	{ OPT_WAIT, "wait", "TIME", "with --drop-old: first wait this long for clients to move" },
	{ OPT_FORCE, "force", NULL, "do not look for ACLs with the old password's digest" },
	{ 0 },
};

static const struct opt import_opts[] = {
	{ 'f', "file", "FILE", "read the token from a file" },
	{ 'm', "map", "ID", "give the account this digest identity as well" },
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "team add", "NAME [PREFIX]", "add an account that owns a prefix; print its password",
		team_opts, team_add, CMD_WRITES, .example = "pando team add added" },
	{ "team list", "", "print the teams and the paths that they own", NULL, team_list,
		CMD_READS, .example = "pando team list" },
	{ "team delete", "NAME", "delete a team's account and role, but not its data", NULL,
		team_delete, CMD_WRITES,
		.example = "pando team add former; pando team delete former" },
	{ "admin add", "ID", "make an account or a certificate an administrator", NULL, admin_add,
		CMD_WRITES, .example = "pando user add -g boss; pando admin add boss" },
	{ "admin list", "", "print the administrators", NULL, admin_list, CMD_READS,
		.example = "pando admin list" },
	{ "admin remove", "ID", "take an administrator's rights away", NULL, admin_remove,
		CMD_WRITES,
		.example = "pando user add -g retired; pando admin add retired; "
			   "pando admin remove retired" },
	{ "user list", "", "print the accounts and their tokens' labels", NULL, user_list,
		CMD_READS, .example = "pando user list" },
	{ "user add", "NAME", "add an account, and print its identity", add_opts, user_add,
		CMD_WRITES, .example = "pando user add -g amy" },
	{ "user passwd", "NAME", "change an account's password", passwd_opts, user_passwd,
		CMD_WRITES, .example = "pando user add -g ben; pando user passwd -g ben" },
	{ "user delete", "NAME", "delete an account, and end its sessions", NULL, user_delete,
		CMD_WRITES, .example = "pando user add -g cat; pando user delete cat" },
	{ "user map", "NAME ID", "give an account a digest identity", NULL, user_map, CMD_WRITES,
		.example = "pando user add -g dan; "
			   "pando user map dan digest:dan:V28q/NynI4JI3Rk54h0r8O5kMug=" },
	{ "user unmap", "NAME ID", "take a digest identity from an account", NULL, user_unmap,
		CMD_WRITES,
		.example = "pando user add -g eve; "
			   "pando user map eve digest:eve:V28q/NynI4JI3Rk54h0r8O5kMug=; "
			   "pando user unmap eve digest:eve:V28q/NynI4JI3Rk54h0r8O5kMug=" },
	{ "user mode", "[MODE]", "print the mode, or set it: optional or required", NULL, user_mode,
		CMD_WRITES, .example = "pando user mode" },
	{ "token new", "NAME LABEL", "make a token for an account, and print it", NULL, token_new,
		CMD_WRITES, .example = "pando user add -g fay; pando token new fay ci" },
	{ "token import", "NAME LABEL", "give an account an existing token", import_opts,
		token_import, CMD_WRITES,
		.example = "pando user add -g gus; echo 0123456789abcdefghijklm >token; "
			   "pando token import gus ci <token" },
	{ "token revoke", "NAME LABEL", "revoke a token, and end its sessions", NULL, token_revoke,
		CMD_WRITES,
		.example =
			"pando user add -g hal; pando token new hal ci; pando token revoke hal ci" },
	{ 0 },
};

const struct group group_user = { "Accounts", "pando-user", cmds, NULL };
