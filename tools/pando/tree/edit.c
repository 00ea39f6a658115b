/* pando edit. The temporary file is removed only if it holds nothing that would be lost. */
#include "tools/pando/tree/edit.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"
#include "tools/config_file/config_file.h"
#include "tools/pando/cli/ask_auto.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/lib/job/run.h"
#include "tools/pando/lib/keyspace/leases.h"
#include "tools/pando/lib/secrets/secrets.h"
#include "tools/pando/lib/tree/guarded_set.h"
#include "tools/pando/lib/tree/node.h"
#include "tools/pando/lib/tree/tree.h"
#include "tools/pando/lib/tree/write_rules.h"

enum { EXTENSION_BYTES_MAX = 12 };

static const char *variable(const char *name)
{
	const char *value = getenv(name);
	return value != NULL && *value != '\0' ? value : NULL;
}

/* The file is private, and has the node's extension, by which editors choose a syntax. */
static int write_draft(struct app *a, const char *path, struct rt_slice text, char ret[PATH_MAX])
{
	const char *directory = variable("TMPDIR") ?: "/tmp";
	const char *dot = strrchr(strrchr(path, '/'), '.') ?: ".";
	size_t letters = strspn(dot + 1, "abcdefghijklmnopqrstuvwxyz");
	int suffix = letters > 0 && letters < EXTENSION_BYTES_MAX ? (int)letters + 1 : 0;
	(void)snprintf(ret, PATH_MAX, "%s/pando-edit-XXXXXX%.*s", directory, suffix, dot);
	int fd = mkostemps(ret, suffix, O_CLOEXEC);
	if (fd < 0)
		return app_fail(a, FAILED, "cannot create a file in %s: %s; set TMPDIR", directory,
			strerror(errno));
	struct out file;
	out_init(&file, fd);
	out_bytes(&file, text.p, text.len);
	out_done(&file);
	int error = close(fd) != 0 ? errno : file.error;
	if (error == 0)
		return OK;
	(void)unlink(ret);
	return app_fail(a, FAILED, "cannot write %s: %s; set TMPDIR", ret, strerror(error));
}

/* The variable is a shell command, as in EDITOR="code --wait". */
static int run_editor(struct app *a, char *file)
{
	const char *editor = variable("VISUAL") ?: variable("EDITOR") ?: "vi";
	char shell[] = "/bin/sh", option[] = "-c";
	/* The trap keeps the shell alive through a Ctrl-C that the editor handles. */
	AUTO(rt_freep) char *command = rt_format("trap : INT QUIT; %s \"$1\"", editor);
	int status = run_program(
		a, (char *[]){ shell, option, command, shell, file, NULL }, NULL, 0, NULL);
	if (app_told_to_end())
		return INTERRUPTED;
	app_calm();
	if (status == 0)
		return OK;
	return app_fail(a, FAILED,
		"the editor (%s) exited with status %d, so the node was not changed; VISUAL or EDITOR chooses it",
		editor, status);
}

/* Most editors add a final newline, which would change a value such as 5432. */
static struct rt_slice without_added_newline(const struct rt_buf *draft, struct rt_slice old)
{
	size_t len = draft->len;
	if (len > 0 && draft->p[len - 1] == '\n' && (old.len == 0 || old.p[old.len - 1] != '\n'))
		len -= len > 1 && draft->p[len - 2] == '\r' ? 2 : 1;
	return rt_slice_of(draft->p, len);
}

static int refuse_conflict(struct app *a, const char *path)
{
	return app_fail(a, BAD_VERSION,
		"%s: not saved: somebody changed or deleted the node while you were editing it",
		path);
}

/* The version does not show that a node was deleted and created again, but the mzxid does. A server without
 * conditions can only be asked for it just before the write. */
static int require_mzxid(struct app *a, struct pando_multi *m, const char *path, int64_t mzxid)
{
	if (link_has_transactions(&a->main)) {
		pando_multi_if(m, path, PANDO_FIELD_MZXID, PANDO_EQUAL, mzxid);
		return OK;
	}
	struct pando_stat stat = { 0 };
	int result, r = tree_stat(a, &a->main, path, &result, &stat);
	if (result != PANDO_OK && result != PANDO_NO_NODE)
		return app_refused(a, result, path);
	return r == OK && (result == PANDO_NO_NODE || stat.mzxid != mzxid)
		       ? refuse_conflict(a, path)
		       : r;
}

static int save(
	struct app *a, const struct call *c, const struct pando_reply *node, struct rt_slice text)
{
	const char *path = c->args[0];
	const struct pando_stat *old = node->stat;
	const struct guarded_set set = { path, text, old->version, call_has(c, OPT_PLAINTEXT) };
	const struct set_verdict verdict = set_verdict_on(a, &set, node);
	if (verdict.exposes_secret)
		return set_objection_fail(a, path, &verdict);
	struct pando_multi *m = pando_multi_new(a->main.client);
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = require_mzxid(a, m, path, old->mzxid);
	if (keyspace_of(&a->main, path) != NULL) /* a key's value may be larger than a znode's */
		pando_multi_set_key(m, path, text.p, text.len, old->version, NULL);
	else
		pando_multi_set(m, path, text.p, text.len, old->version);
	set_add_guard(m, path, &verdict);
	if (r == OK)
		r = ask_wait(a, k, pando_multi_run_async(a->main.client, m, 0, ask_done, k), path);
	if (k->result == PANDO_BAD_VERSION || (r == OK && k->reply->number != 0))
		r = refuse_conflict(a, path);
	else if (k->result != PANDO_OK)
		r = set_refused(a, k->result, path, &verdict);
	pando_multi_free(m);
	return r;
}

static void report(struct out *o, const char *path, bool is_saved)
{
	if (o->json) {
		js_open(o, '{');
		js_put_str(o, "path", path);
		js_put_bool(o, "saved", is_saved);
		js_close(o, '}');
		js_end(o);
		return;
	}
	out_name(o, path);
	out_str(o, is_saved ? " was saved\n"
			    : " was not saved: the text is unchanged. If the editor is still open, "
			      "make it wait, as in EDITOR='code --wait'\n");
	layout_wrap(o, 2);
}

static int edit_node(struct app *a, const struct call *c, const struct pando_reply *node)
{
	const char *path = c->args[0];
	struct rt_slice old = rt_slice_of(node->data ?: "", node->data_len);
	if (memchr(old.p, '\0', old.len) != NULL || !utf8_valid(old.p, old.len))
		return app_fail(
			a, FAILED, "%s: the data are not text; use `get` and `set -f FILE`", path);
	if (cipher_is_secret(node->data, node->data_len))
		return app_fail(a, FAILED,
			"%s: the value is encrypted; replace it with `set --encrypt`", path);
	char file[PATH_MAX];
	int r = write_draft(a, path, old, file);
	if (r != OK)
		return r;
	r = run_editor(a, file);
	AUTO(rt_buf_done) struct rt_buf draft = { 0 };
	int reading = r == INTERRUPTED ? r : read_file(a, file, &draft);
	struct rt_slice text = without_added_newline(&draft, old);
	bool is_unchanged = reading == OK && rt_slice_eq(text, old);
	if (r == OK && !is_unchanged)
		r = reading ?: save(a, c, node, text);
	if (r == OK)
		report(&a->out, path, !is_unchanged);
	if (r == OK || is_unchanged)
		(void)unlink(file);
	else if (access(file, F_OK) == 0)
		app_warn(a, "your text is kept in %s; `set -f` can store it", file);
	return r;
}

int edit_run(struct app *a, const struct call *c)
{
	const char *path = c->args[0];
	AUTO(ask_freep) struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_get_async(a->main.client, path, NULL, 0, ask_done, k), path);
	if (k->result == PANDO_NO_NODE)
		r = keyspace_fail_set(a, path);
	else if (k->result != PANDO_OK)
		r = app_refused(a, k->result, path);
	if (r == OK && names_a_key(path))
		r = keyspaces_load(a, &a->main);
	if (r == OK && !call_has(c, OPT_FORCE_SET))
		r = write_check_holders(a, path, WRITE_SET, NULL);
	if (r == OK)
		r = edit_node(a, c, k->reply);
	return r;
}
