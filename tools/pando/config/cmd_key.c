/* key: key rings, and encrypting stored secrets again. */
#include <stdlib.h>
#include <time.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_hex.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/groups.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/config/key_usage.h"
#include "tools/pando/config/keyring_file.h"
#include "tools/pando/config/reencrypt.h"
#include "tools/pando/lib/keyspace/spelling.h"
#include "tools/pando/lib/secrets/secrets.h"

#define HEADING "# A key ring of pando; see pando-key(1). Keep it secret, and keep a copy.\n"

enum { OPT_NAME = OPT_OWN, OPT_FROM_PATH };

/* --- the file --------------------------------------------------------------------------------- */

static void show_key(struct out *o, const struct keyring_key *key, bool encrypts, int width)
{
	char id[2 * CIPHER_ID_BYTES + 1];
	*rt_hex_encode(key->id, CIPHER_ID_BYTES, id) = '\0';
	if (!o->json) {
		out_fmt(o, "%-*s  id %s  %s\n", width, key->name, id,
			encrypts ? "encrypts and decrypts" : "decrypts");
		return;
	}
	js_open(o, '{');
	js_put_str(o, "name", key->name);
	js_put_str(o, "id", id);
	js_put_bool(o, "encrypts", encrypts);
	js_close(o, '}');
	js_end(o);
}

/* The ring is argument i, or else the selected one. *ret needs keyring_file_close in any case. */
static int open_file(
	struct app *a, const struct call *c, int i, bool may_miss, struct keyring_file *ret)
{
	const char *path = call_arg(c, i, ring_file(a, c));
	*ret = (struct keyring_file){ .directory = -1 };
	if (path == NULL || *path == '\0')
		return app_fail(a, USAGE, "no key ring; name its FILE, or set PANDO_KEYRING");
	return keyring_file_open(a, path, may_miss, ret);
}

/* The default name is the date, and enough of the id that names from different rings hardly ever clash. */
static int name_key(struct app *a, const char *name, struct keyring_key *key)
{
	if (name != NULL && !cipher_name_ok(name, strlen(name)))
		return app_fail(a, USAGE,
			"--name: expected up to 32 letters, digits, dots, dashes and underscores, "
			"beginning with a letter or digit");
	char now[32];
	text_time(now, (int64_t)time(NULL) * 1000, true);
	if (name != NULL)
		snprintf(key->name, sizeof key->name, "%s", name);
	else
		snprintf(key->name, sizeof key->name, "%.10s-%02x%02x%02x", now, key->id[0],
			key->id[1], key->id[2]);
	return OK;
}

static int add_key(struct app *a, const struct keyring_file *f, const struct keyring_key *key)
{
	if (keyring_find(&f->ring, key->name) != NULL)
		return app_fail(a, FAILED, "%s has a key %s already; choose another --name",
			f->path, key->name);
	if (f->ring.count == KEYRING_KEYS_MAX)
		return app_fail(a, REFUSED, "%s has %d keys; remove those that are not needed",
			f->path, (int)KEYRING_KEYS_MAX);
	char lines[sizeof HEADING + 2 * KEYRING_LINE_SIZE];
	int at = f->exists ? 0 : snprintf(lines, sizeof lines, HEADING "encrypt %s\n", key->name);
	keyring_format(key, lines + at);
	int r = keyring_file_replace(a, f, (struct keyring_line){ 0, 0 }, lines);
	explicit_bzero(lines, sizeof lines);
	return r;
}

static int key_new(struct app *a, const struct call *c)
{
	struct keyring_file f;
	struct keyring_key key = { .name = "" };
	struct cipher_error error;
	int r = open_file(a, c, 0, true, &f);
	if (r == OK && !keyring_generate(&key, &error))
		r = app_fail(a, FAILED, "%s", error.text);
	r = r ?: name_key(a, call_value(c, OPT_NAME), &key) ?: add_key(a, &f, &key);
	if (r == OK)
		show_key(&a->out, &key, !f.exists, 0);
	if (r == OK && f.exists && !a->out.json)
		out_fmt(&a->out, "give the ring to all readers, and then run `pando key use %s`\n",
			key.name);
	explicit_bzero(&key, sizeof key);
	keyring_file_close(&f);
	return r;
}

static int key_list(struct app *a, const struct call *c)
{
	struct keyring ring;
	int width = 0, r = ring_open(a, call_arg(c, 0, ring_file(a, c)), RING_TO_DECRYPT, &ring);
	for (size_t i = 0; i < ring.count; i++)
		if ((int)strlen(ring.keys[i].name) > width)
			width = (int)strlen(ring.keys[i].name);
	for (size_t i = 0; i < ring.count; i++)
		show_key(&a->out, &ring.keys[i], &ring.keys[i] == ring.encrypting, width);
	ring_close(a, &ring);
	return r;
}

static int use_key(struct app *a, const struct keyring_file *f, const struct keyring_key *key)
{
	char line[KEYRING_LINE_SIZE];
	snprintf(line, sizeof line, "encrypt %s\n", key->name);
	int r = keyring_file_replace(a, f, f->ring.encrypt_line, line);
	if (r == OK)
		show_key(&a->out, key, true, 0);
	return r;
}

static int remove_key(struct app *a, const struct keyring_file *f, const struct keyring_key *key)
{
	if (key == f->ring.encrypting)
		return app_fail(a, FAILED,
			"%s is the key that encrypts; `pando key use` another first", key->name);
	if (f->ring.count == 1)
		return app_fail(
			a, FAILED, "%s is the only key; delete the file instead", key->name);
	char *retired = NULL;
	int r = keyring_file_retire(a, f, key, &retired)
			?: keyring_file_replace(a, f, key->line, "");
	if (r == OK && !a->out.json) {
		out_str(&a->out, "moved the key to ");
		out_name(&a->out, retired);
		out_str(&a->out, ", a ring for the secrets that may still need it\n");
		layout_wrap(&a->out, LAYOUT_INDENT);
	}
	free(retired);
	return r;
}

static int with_key(struct app *a, const struct call *c,
	int (*change)(struct app *a, const struct keyring_file *f, const struct keyring_key *key))
{
	struct keyring_file f;
	int r = open_file(a, c, 1, false, &f);
	const struct keyring_key *key = keyring_find(&f.ring, c->args[0]);
	if (r == OK)
		r = key != NULL ? change(a, &f, key)
				: app_fail(a, FAILED, "%s has no key %.32s; see `pando key list`",
					  f.path, c->args[0]);
	keyring_file_close(&f);
	return r;
}

static int key_use(struct app *a, const struct call *c) { return with_key(a, c, use_key); }
static int key_remove(struct app *a, const struct call *c) { return with_key(a, c, remove_key); }

/* --- stored secrets --------------------------------------------------------------------------- */

static void show_totals(
	struct out *o, const struct reencryption *job, const struct key_usage *usage)
{
	const char *key = job->ring->encrypting->name;
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "key", key);
		js_put_i64(o, "encrypted", (int64_t)job->changed);
		js_put_i64(o, "failed", (int64_t)job->failed);
	} else {
		out_fmt(o, "%s %zu secret%s with the key %s\n",
			job->dry_run ? "would encrypt" : "encrypted", job->changed,
			job->changed == 1 ? "" : "s", key);
	}
	if (usage != NULL)
		key_usage_show(o, usage, job->ring);
	if (o->json) {
		js_close(o, '}');
		js_end(o);
	}
}

static int run_job(struct app *a, const struct call *c, const char *from)
{
	struct keyring ring;
	struct key_usage usage = { .count = 0 };
	struct reencryption job = { .ring = &ring, .from = from, .dry_run = call_has(c, 'n') };
	int r = ring_open(a, ring_file(a, c), RING_TO_ENCRYPT, &ring);
	if (r == OK && from == NULL && ring.encrypting != &ring.keys[ring.count - 1])
		app_warn(a, "the ring's newest key, %s, does not encrypt yet; see `pando key use`",
			ring.keys[ring.count - 1].name);
	AUTO(rt_freep) char *top = NULL;
	r = r ?: app_open(a, &a->main, a->servers) ?: spelling_find(a, &a->main, c->args[0], CMD_SUBTREE, &top);
	job.top = top;
	r = r ?: reencrypt(a, &job);
	if (r == OK && from == NULL)
		r = key_usage_count(a, job.top, &ring, &usage);
	if (r == OK)
		show_totals(&a->out, &job, from == NULL ? &usage : NULL);
	if (r == OK && job.unreadable == 0 && usage.lacks_history)
		r = app_fail(a, NOT_ALLOWED,
			"the chroot hides the configuration's history, so any key may still be needed; "
			"connect with a chroot above the configuration's root");
	else if (r == OK && (job.unreadable > 0 || usage.is_incomplete))
		r = app_fail(a, NOT_ALLOWED,
			"permission denied for some nodes, so their secrets are left out and any key may still "
			"be needed; log in as their owner or as the super user");
	else if (r == OK && job.failed > 0)
		r = app_fail(
			a, FAILED, "%zu of the secrets could not be encrypted again", job.failed);
	ring_close(a, &ring);
	return r;
}

static int key_rotate(struct app *a, const struct call *c) { return run_job(a, c, NULL); }

static int key_rebind(struct app *a, const struct call *c)
{
	const char *from = call_value(c, OPT_FROM_PATH);
	if (from == NULL || *from != '/')
		return app_fail(a, USAGE,
			"--from: expected the path that %s was copied from, with its chroot",
			c->args[0]);
	return run_job(a, c, from);
}

#define DRY_RUN_OPT { 'n', "dry-run", NULL, "report, and change nothing" }

static const struct opt new_opts[] = {
	{ OPT_NAME, "name", "NAME", "the key's name (the date and part of its id)" },
	{ 0 },
};
static const struct opt rotate_opts[] = { DRY_RUN_OPT, { 0 } };
static const struct opt rebind_opts[] = {
	{ OPT_FROM_PATH, "from", "OLD", "the full path that PATH was copied from" },
	DRY_RUN_OPT,
	{ 0 },
};

static const struct cmd cmds[] = {
	{ "key new", "[FILE]", "create a key ring, or add a key to it", new_opts, key_new,
		CMD_OFFLINE | CMD_LOCAL, .example = "pando key new ring1" },
	{ "key list", "[FILE]", "list a ring's keys", NULL, key_list,
		CMD_OFFLINE | CMD_READS | CMD_LOCAL,
		.example = "pando key new ring2; pando key list ring2" },
	{ "key use", "NAME [FILE]", "make a key the one that encrypts", NULL, key_use,
		CMD_OFFLINE | CMD_LOCAL,
		.example = "pando key new ring3; pando key new --name next ring3; "
			   "pando key use next ring3" },
	{ "key remove", "NAME [FILE]", "move a key from a ring to FILE.retired", NULL, key_remove,
		CMD_OFFLINE | CMD_LOCAL,
		.example = "pando key new ring4; pando key new --name spare ring4; "
			   "pando key remove spare ring4" },
	{ "key rotate", "PATH", "encrypt a subtree's secrets again, and list the keys still needed",
		rotate_opts, key_rotate, CMD_OFFLINE | CMD_SLASH | CMD_WRITES,
		.example = "pando key new ring5; pando key rotate --keyring ring5 /demo" },
	{ "key rebind", "PATH", "make secrets decrypt that were copied here from another path",
		rebind_opts, key_rebind, CMD_OFFLINE | CMD_SLASH | CMD_WRITES,
		.example =
			"pando key new ring6; pando key rebind --keyring ring6 --from /old /demo" },
	{ 0 },
};

const struct group group_key = { "Secrets", "pando-key", cmds, NULL };
