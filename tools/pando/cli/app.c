/* What all commands share: reading one, failing, connecting, waiting. */
#include "tools/pando/cli/app.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/history/past_changeset.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/cwd.h"
#include "tools/pando/cli/default_servers.h"
#include "tools/pando/cli/keyspace_list.h"
#include "tools/pando/cli/layout.h"
#include "tools/pando/cli/login_options.h"
#include "tools/pando/cli/origin.h"
#include "tools/pando/cli/shell.h"
#include "tools/pando/cli/source_options.h"
#include "tools/pando/cli/tls_options.h"

/* For so long nobody wonders whether it hangs. */
enum { QUIET_MS = 1000 };
/* A script stays silent through a restart, or cron would send mail each time. */
enum { SCRIPT_QUIET_MS = 10000 };
enum { ATTEMPT_MS = 500 };

/* ---- Reading a command ---- */

int app_globals(struct app *a, const struct call *c)
{
	const char *servers = c->global[CMD_GLOBAL_SERVERS], *output = c->global[CMD_GLOBAL_OUTPUT];
	const char *auth = c->global[CMD_GLOBAL_AUTH], *timeout = c->global[CMD_GLOBAL_TIMEOUT];
	const char *session = c->global[CMD_GLOBAL_SESSION];
	if (output != NULL && strcmp(output, "json") != 0 && strcmp(output, "text") != 0)
		return app_fail(a, USAGE, "-o %s: expected text or json", output);
	if (timeout != NULL && (!duration_parse(timeout, 1000, &a->timeout_ms) || a->timeout_ms < 1))
		return app_fail(
			a, USAGE, "--timeout %s: expected a duration such as 10s or 2m", timeout);
	if (session != NULL && (!duration_parse(session, 1000, &a->session_ms) ||
				       a->session_ms < 1 || a->session_ms > INT32_MAX))
		return app_fail(
			a, USAGE, "--session %s: expected a duration such as 10s or 2m", session);
	bool read_only = c->global[CMD_GLOBAL_READ_ONLY] != NULL;
	if (a->shell != NULL && (servers != NULL || auth != NULL || session != NULL || read_only))
		return app_fail(a, USAGE,
			"in the shell, use `connect` to change servers and `addauth` to authenticate; "
			"--session and --read-only go before `shell`");
	if (tls_options_export(a, c) != OK || login_options_take(a, c) != OK)
		return USAGE;
	const char *keyring = c->global[CMD_GLOBAL_KEYRING];
	if (keyring != NULL && *keyring == 0)
		return app_fail(a, USAGE, "--keyring needs a value: --keyring FILE");
	if (keyring != NULL && a->shell == NULL)
		a->keyring = keyring;
	a->read_only = a->read_only || read_only;
	a->check_session = a->check_session || session != NULL;
	if (output != NULL)
		a->out.json = strcmp(output, "json") == 0;
	if (servers != NULL)
		a->servers = servers;
	if (a->shell == NULL && c->global[CMD_GLOBAL_LINEARIZABLE] != NULL)
		a->linearizable = true;
	if (auth != NULL)
		a->auth = auth;
	return OK;
}

static bool is_path(const struct call *c, int i)
{
	return cmd_arg_is_path(c->cmd, i) && !(i == 0 && c->cmd->flags & CMD_ID && past_id_parse(c->args[0], NULL));
}

/* An empty path stays an error: it is more often a variable that was not set than the current node. */
static void resolve_paths(struct call *c, const char *cwd)
{
	c->resolved = rt_calloc((size_t)c->n + 2, sizeof *c->resolved);
	char **next = c->resolved;
	for (int i = 0; i < c->n; i++)
		if (is_path(c, i) && c->args[i][0] != 0)
			c->args[i] = *next++ = cwd_resolve(cwd, c->args[i]);
	if (c->n == 0 && (c->cmd->flags & CMD_HERE))
		c->args[c->n++] = *next = cwd_resolve(cwd, ".");
}

int app_parse(struct call *c, const char *cwd, char *const *words, int n)
{
	int r = call_parse(c, words, n);
	if (r == 0 && (cwd != NULL || c->cmd->flags & CMD_RELATIVE))
		resolve_paths(c, cwd != NULL ? cwd : "/");
	for (int i = 0; r == 0 && i < c->n; i++) {
		char *path = c->args[i];
		if (!is_path(c, i))
			continue;
		if (*path != '/' && c->cmd->flags & CMD_ID) {
			snprintf(c->error, sizeof c->error,
				"%.200s: paths must begin with /, and only the first argument can be an id, "
				"as `history` lists them", path);
			r = -1;
		} else if (*path != '/' && c->cmd->path_advice != NULL) {
			snprintf(c->error, sizeof c->error,
				"%.200s: paths must begin with /; %s", path, c->cmd->path_advice);
			r = -1;
		} else if (*path != '/') {
			snprintf(c->error, sizeof c->error,
				"%.200s: paths must begin with /; try /%.100s%s", path, path,
				strchr(path, ':') != NULL
					? ", or put servers before the command: pando -s HOST:PORT ..."
					: "");
			r = -1;
		}
		/* It may be part of a key, so spelling_resolve takes it away. */
		if (!(c->cmd->flags & (CMD_SLASH | CMD_KEY | CMD_SUBTREE)))
			path_trim(path);
	}
	return r;
}

int64_t app_wait_left(const struct app *a, int64_t wait_ms)
{
	int64_t left_ms = a->began_ms + wait_ms - app_now();
	int64_t least_ms = wait_ms < ATTEMPT_MS ? wait_ms : ATTEMPT_MS;
	return left_ms > least_ms ? left_ms : least_ms;
}

/* ---- Failing ---- */

/* One line on standard error; with status OK it is a warning, or a note. */
static void print_line(struct app *a, enum status status, bool is_note, const char *text)
{
	struct out *e = &a->err;
	if (a->progress)
		out_control(e, "\r\033[K");
	a->progress = false;
	if (a->out.json) {
		js_open(e, '{');
		js_put_str(e, status == OK ? "warning" : "error", text);
		if (status != OK)
			js_put_i64(e, "status", status);
		js_close(e, '}');
		js_end(e);
	} else {
		out_colour(e, is_note ? DIM : status == OK ? YELLOW : RED);
		if (a->shell == NULL)
			out_str(e, a->doing != NULL ? "pando " : "pando");
		out_str(e, a->doing != NULL ? a->doing : "");
		out_str(e, a->doing != NULL || a->shell == NULL ? ": " : "");
		out_str(e, status == OK && !is_note ? "warning: " : "");
		out_colour(e, PLAIN);
		out_shown(e, text, strlen(text));
		out_char(e, '\n');
		layout_wrap(e, 2);
	}
	out_flush(e);
}

void app_forget(struct app *a) { a->error.status = OK; }

void app_report(struct app *a)
{
	if (a->error.status != OK)
		print_line(a, a->error.status, false, a->error.text);
	app_forget(a);
}

int app_optional(struct app *a, int status)
{
	if (status == INTERRUPTED || status == NO_SERVER)
		return status;
	app_forget(a);
	return OK;
}

/* What was said or printed before comes first. */
__attribute__((format(printf, 3, 0))) static void compose(
	struct app *a, enum status status, const char *fmt, va_list ap)
{
	char *text = a->error.text;
	app_report(a);
	out_flush(&a->out);
	a->error.status = status;
	vsnprintf(text, sizeof a->error.text, fmt, ap);
	if (status == NOT_ALLOWED && a->source != NULL)
		snprintf(text + strlen(text), sizeof a->error.text - strlen(text),
			" (for the source, use the --source-* options)");
}

int app_error(struct app *a, enum status status, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	compose(a, status, fmt, ap);
	va_end(ap);
	return status;
}

__attribute__((format(printf, 4, 0))) static void report(
	struct app *a, enum status status, bool is_note, const char *fmt, va_list ap)
{
	compose(a, status, fmt, ap);
	app_forget(a);
	print_line(a, status, is_note, a->error.text);
}

int app_fail(struct app *a, enum status status, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	report(a, status, false, fmt, ap);
	va_end(ap);
	return status;
}

void app_warn(struct app *a, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	report(a, OK, false, fmt, ap);
	va_end(ap);
}

void app_note(struct app *a, const char *fmt, ...)
{
	va_list ap;
	va_start(ap, fmt);
	report(a, OK, true, fmt, ap);
	va_end(ap);
}

static const struct meaning {
	int result;
	enum status status;
	const char *text; /* behind "PATH: " */
} meanings[] = {
	{ PANDO_NO_NODE, NO_NODE, "no such node" },
	{ PANDO_NODE_EXISTS, NODE_EXISTS, "node already exists; use `set` to change its data" },
	{ PANDO_BAD_VERSION, BAD_VERSION,
		"version mismatch: the node has changed; read it again before writing" },
	{ PANDO_NOT_EMPTY, NOT_EMPTY, "node has children; use `delete -r` to delete them too" },
	{ PANDO_NO_CHILDREN_FOR_EPHEMERALS, FAILED,
		"the parent is ephemeral and cannot have children" },
	{ PANDO_INVALID_ACL, FAILED,
		"invalid ACL: expected SCHEME:ID:PERMS, such as world:anyone:r; "
		"the auth scheme needs an authenticated session; "
		"an ACL has at most 256 entries and 128 KiB" },
	{ PANDO_BAD_ARGUMENTS, FAILED,
		"bad arguments: /zookeeper cannot be deleted, "
		"and a name cannot be . or .. or contain control characters; "
		"a node below /zookeeper/quota has at most 64 levels and 4 KiB" },
	{ PANDO_INVALID, FAILED, "invalid path: expected /NAME/NAME, with no trailing /" },
	{ PANDO_UNUSABLE_ACL, NOT_ALLOWED,
		"a new node gets its parent's ACL, which would not let you change or delete it; "
		"get those permissions on the parent, or first create the topmost missing node with an ACL, "
		"as in `create PATH '' auth::cdrwa`" },
	{ PANDO_AUTH_FAILED, NOT_ALLOWED, "authentication failed" },
	{ PANDO_SESSION_CLOSED_REQUIRE_SASL_AUTH, NOT_ALLOWED,
		"the server requires a login; use --sasl-user, --kerberos, --cert or --auth" },
	{ PANDO_UNIMPLEMENTED, FAILED,
		"the server does not support this operation, or has it disabled" },
	{ PANDO_NOT_READ_ONLY, NO_SERVER, "the server is read-only: it has no quorum, or serves a copy" },
	{ PANDO_QUOTA_EXCEEDED, REFUSED, "hard quota exceeded; see `quota get`" },
	{ PANDO_OVER_LIMIT, REFUSED,
		"the transaction would touch more than 10,000 nodes or 4 MiB, or is over "
		"another limit that the server's log names; split it" },
	{ PANDO_THROTTLED_OP, REFUSED, "the server is overloaded; try again" },
	{ PANDO_TOO_LARGE, REFUSED,
		"request too large; the default limit (jute.maxbuffer) is about 1 MB, "
		"and a key's value can have 1.5 MiB" },
	{ PANDO_SYSTEM_ERROR, REFUSED,
		"the server refused the request because it reached a limit; its log says which" },
	{ PANDO_SESSION_EXPIRED, NO_SERVER,
		"not applied: the session has expired; try again, "
		"and if it repeats, see `pando top` for a role at its limit of sessions" },
	{ PANDO_CONNECTION_LOST, NO_SERVER,
		"the connection is lost every time this request is sent" },
	{ PANDO_TIMED_OUT, NO_SERVER, "timed out waiting for the server" },
	{ PANDO_UNKNOWN, UNKNOWN,
		"outcome unknown: the connection was lost before the reply; "
		"check whether it was applied before retrying" },
	{ 0 },
};

static const struct meaning *meaning_of(int result)
{
	const struct meaning *m = meanings;
	while (m->text != NULL && m->result != result)
		m++;
	return m;
}

enum status status_of(int result)
{
	const struct meaning *m = meaning_of(result);
	if (result == PANDO_NO_AUTH)
		return NOT_ALLOWED;
	return result == PANDO_OK ? OK : m->text != NULL ? m->status : FAILED;
}

static const char *denial_text(const struct app *a)
{
#define DENIED "permission denied by its ACL or by roles; "
	const char *cert = getenv("PANDO_CERT");
	if (a->auth != NULL || login_options()->uses_sasl || (cert != NULL && *cert != '\0'))
		return DENIED "the super user can see which with `pando access test`";
	return a->shell != NULL ? DENIED "authenticate with `addauth digest USER:PASSWORD`"
				: DENIED "authenticate with --auth digest:USER:PASSWORD";
#undef DENIED
}

void text_of_result(const struct app *a, int result, const char *path, char *ret, size_t size)
{
	const struct meaning *m = meaning_of(result);
	const char *text = m->text != NULL ? m->text : pando_text(result);
	char refusal[600];
	if (result == PANDO_BAD_ARGUMENTS && path != NULL &&
		keyspace_refusal(&a->main, path, refusal, sizeof refusal))
		text = refusal;
	if (result == PANDO_NO_AUTH)
		text = denial_text(a);
	if (result == PANDO_NO_NODE && path != NULL && strcmp(path, "/") == 0)
		text = "the chroot does not exist; create it first, using -s without the chroot";
	snprintf(ret, size, "%s%s%s", path != NULL ? path : "", path != NULL ? ": " : "", text);
}

int app_refusal(struct app *a, int result, const char *path)
{
	char text[1000];
	text_of_result(a, result, path, text, sizeof text);
	return app_error(a, status_of(result), "%s", text);
}

int app_refused(struct app *a, int result, const char *path)
{
	int status = app_refusal(a, result, path);
	app_report(a);
	return status;
}

int app_refused_listing(struct app *a, int result, const char *path)
{
	if (result != PANDO_SYSTEM_ERROR && result != PANDO_TOO_LARGE)
		return app_refusal(a, result, path);
	return app_error(a, REFUSED, "%s: the list of children is too large for one reply; %s", path,
		result == PANDO_SYSTEM_ERROR ? "raise maxReplyBytes on the servers"
					     : "it exceeds the client's limit");
}

int app_refused_place(struct app *a, int result, const char *path)
{
	if (result != PANDO_NO_AUTH)
		return app_refused(a, result, path);
	char *above = strcpy(rt_alloc(strlen(path) + 1), path);
	path_up(above);
	int r = app_refused(a, result, above);
	rt_free(above);
	return r;
}

/* ---- Ctrl-C and SIGTERM ---- */

static volatile sig_atomic_t interrupts, told_to_end, passes_interrupt_on;
static bool ignored_at_start[NSIG];

void app_note_signals(void)
{
	struct sigaction act;
	for (int sig = 1; sig < NSIG; sig++)
		ignored_at_start[sig] = sigaction(sig, NULL, &act) == 0 && act.sa_handler == SIG_IGN;
}

bool app_ignored_at_start(int sig) { return ignored_at_start[sig]; }
void app_pass_interrupt_on(void) { passes_interrupt_on = 1; }

int app_exit_status(int status)
{
	if (status == INTERRUPTED && told_to_end != 0)
		status = 128 + told_to_end;
	if (status == INTERRUPTED && passes_interrupt_on) {
		(void)signal(SIGINT, SIG_DFL);
		(void)raise(SIGINT);
	}
	return status;
}

void app_request_stop(int sig)
{
	interrupts = 1;
	if (told_to_end == 0)
		told_to_end = sig;
}

static void on_interrupt(int sig, siginfo_t *info, void *context)
{
	bool ctrl_c = sig == SIGINT && info->si_code == SI_KERNEL;
	if (ctrl_c && ignored_at_start[SIGINT]) /* in the background of a script */
		return;
	if (ctrl_c)
		app_pass_interrupt_on();
	interrupts = 1;
	if (sig != SIGINT)
		app_request_stop(sig);
}

bool app_interrupted(void) { return interrupts != 0; }
void app_calm(void) { interrupts = 0; }
bool app_told_to_end(void) { return told_to_end != 0; }

void app_catch(void)
{
	struct sigaction act = { .sa_sigaction = on_interrupt, .sa_flags = SA_SIGINFO };
	sigaction(SIGINT, &act, NULL);
	sigaction(SIGTERM, &act, NULL);
	struct sigaction hangup;
	if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) /* nohup */
		sigaction(SIGHUP, &act, NULL);
}

/* ---- Clients ---- */

static int64_t clock_ms(clockid_t clock)
{
	struct timespec t;
	clock_gettime(clock, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

int64_t app_now(void) { return clock_ms(CLOCK_MONOTONIC); }

int64_t app_wall_ms(void) { return clock_ms(CLOCK_REALTIME); }

static void on_state(struct pando *c, enum pando_state state, void *arg)
{
	struct link *l = arg;
	bool up = state == PANDO_STATE_CONNECTED || state == PANDO_STATE_RECONNECTED;
	if (l->up && !up)
		l->down_since_ms = app_now();
	if (l->spare &&
		up) /* behind this it sees what others have seen; not accepted: it stays unused */
		l->spare = pando_sync_async(c, "/", 0, NULL, NULL) != PANDO_OK;
	l->up = up;
	l->has_expired |= state == PANDO_STATE_EXPIRED;
	if (l == &l->app->main)
		shell_state(l->app, state);
}

static const char *auth_option(const struct source *source)
{
	return source != NULL ? "--source-auth" : "--auth";
}

static int split_identity(struct app *a, const struct source *source, char ret_scheme[SCHEME_SIZE],
	const char **ret_id)
{
	const char *auth = source != NULL ? source->auth : a->auth;
	*ret_id = NULL;
	if (auth == NULL || (source != NULL ? &source->login : login_options())->client_reads_auth)
		return OK;
	const char *colon = strchr(auth, ':');
	if (colon == NULL || colon == auth || colon - auth >= SCHEME_SIZE)
		return app_fail(a, USAGE, "%s: expected SCHEME:ID, such as digest:USER:PASSWORD",
			auth_option(source));
	snprintf(ret_scheme, SCHEME_SIZE, "%.*s", (int)(colon - auth), auth);
	*ret_id = colon + 1;
	return OK;
}

int app_identity(struct app *a, char ret_scheme[SCHEME_SIZE], const char **ret_id)
{
	return split_identity(a, NULL, ret_scheme, ret_id);
}

static int new_client(struct app *a, const char *servers, struct source *source, struct pando **ret)
{
	struct tls_config
		*tls; /* libpando loads its own; this reports bad files before anything else */
	*ret = NULL;
	if (tls_options_load(a, &tls) != OK)
		return USAGE;
	int e = pando_new(servers, ret);
	if (e == PANDO_INVALID)
		return app_fail(
			a, USAGE, "%s: expected HOST:PORT[,HOST:PORT...][/chroot]", servers);
	if (e != PANDO_OK)
		return app_refused(a, e, NULL);
	(void)pando_set_connect_timeout(*ret, a->timeout_ms < INT32_MAX ? (int)a->timeout_ms : INT32_MAX);
	int r = source != NULL ? source_apply(a, source, *ret)
			       : login_apply(a, login_options(), &a->auth, *ret);
	if (r != OK) {
		pando_close(*ret);
		*ret = NULL;
	}
	return r;
}

int app_client(struct app *a, const char *servers, struct pando **ret)
{
	return new_client(a, servers, NULL, ret);
}

/* identity: hears whether the server takes it. */
static int start(struct app *a, struct link *l, struct ask *identity)
{
	char scheme[SCHEME_SIZE];
	const char *id;
	identity->answered = true; /* unless there is a question */
	int r = new_client(a, l->servers, l->source, &l->client);
	if (r != OK)
		return r;
	int e = pando_set_session_timeout(l->client, (int)a->session_ms);
	if (e == PANDO_OK)
		e = pando_set_linearizable(l->client, a->linearizable);
	if (e == PANDO_OK)
		e = pando_set_read_only(l->client, a->read_only);
	if (e == PANDO_OK) /* a walk reads ahead of the writes, and has to outlast a failover */
		e = pando_set_ordered_reads(l->client, false);
	if (e == PANDO_OK)
		e = pando_set_state_callback(l->client, on_state, l);
	if (e != PANDO_OK)
		return app_refused(a, e, NULL);
	r = split_identity(a, l->source, scheme, &id);
	if (r != OK)
		return r;
	if (id != NULL) {
		e = pando_add_auth_async(l->client, scheme, id, strlen(id), 0, ask_done, identity);
		if (e != PANDO_OK)
			return app_refused(a, e, NULL);
		identity->answered = false;
	}
	e = pando_start(l->client);
	if (e == PANDO_OK && l == &a->main)
		origin_mark(a, l->client);
	return e == PANDO_OK ? OK : app_refused(a, e, NULL);
}

int app_report_wait(struct app *a, struct pando *client, int64_t since_ms)
{
	int64_t quiet_ms = a->err.terminal ? QUIET_MS : SCRIPT_QUIET_MS;
	if (a->has_reported_wait || a->out.json || (a->is_quiet && !a->err.terminal) ||
		a->timeout_ms <= quiet_ms || a->is_probing)
		return -1;
	int64_t left_ms = since_ms + quiet_ms - app_now();
	if (left_ms > 0)
		return (int)left_ms;
	char why[600];
	pando_trouble(client, why, sizeof why);
	a->has_reported_wait = true;
	if (a->err.terminal)
		app_note(a, "waiting for a server%s%s; press Ctrl-C to give up", *why != 0 ? ": " : "", why);
	else
		app_note(a, "no server has answered yet%s%s; still trying, for %lld s in all", *why != 0 ? ": " : "",
			why, (long long)(a->timeout_ms / 1000));
	return -1;
}

/* Waits until a server answers. A person who waits for long is told for what. */
static int wait_up(struct app *a, struct link *l)
{
	int r = OK;
	while (r == OK && !l->up) {
		if (pando_tls_rejected(l->client))
			return tls_options_rejected(a, l->client);
		if (login_failed(
			    l->source != NULL ? &l->source->login : login_options(), l->client))
			return login_options_explain(a, l->client);
		r = app_turn(a, app_report_wait(a, l->client, l->down_since_ms), -1);
	}
	return r == OK ? OK : app_stop_error(a, r);
}

void app_check_session(struct app *a, struct pando *client)
{
	int granted_ms = pando_session_timeout(client);
	if (a->check_session && granted_ms != a->session_ms)
		app_warn(a,
			"--session: the server granted a timeout of %g s instead of %g s; the limit is its %s",
			granted_ms / 1000.0, (double)a->session_ms / 1000,
			granted_ms > a->session_ms ? "minSessionTimeout" : "maxSessionTimeout");
	a->check_session = false;
}

int app_open(struct app *a, struct link *l, const char *servers)
{
	if (l->client != NULL)
		return OK;
	app_catch();
	size_t len = strlen(servers) + 1;
	*l = (struct link){ .app = a, .servers = rt_alloc(len), .down_since_ms = app_now() };
	memcpy(l->servers, servers, len);
	l->source = l == &a->other ? a->source : NULL;
	struct ask *identity = ask_new();
	int64_t timeout_ms = a->timeout_ms;
	if (a->connect_ms > 0 && a->connect_ms < timeout_ms)
		a->timeout_ms = a->connect_ms;
	int r = start(a, l, identity);
	if (r == OK)
		r = wait_up(a, l);
	if (r == OK)
		r = ask_wait(a, identity, PANDO_OK, auth_option(l->source));
	a->timeout_ms = timeout_ms;
	ask_free(identity);
	if (r == OK)
		app_check_session(a, l->client);
	else
		app_close(l);
	return r;
}

const char *link_chroot(const struct link *l) { return servers_chroot(l->servers); }

const char *servers_chroot(const char *servers)
{
	const char *chroot = strchr(servers, '/');
	return chroot != NULL && chroot[1] != 0 ? chroot : "";
}

bool link_is_pandod(struct link *l)
{
	return (pando_features(l->client) & PANDO_EXACTLY_ONCE) != 0;
}

struct pando *app_lane(struct link *l)
{
	if (link_is_pandod(l))
		return l->client;
	if (l->lanes == NULL) {
		l->lanes = rt_calloc(LINK_LANES, sizeof *l->lanes);
		for (int i = 0; i < LINK_LANES; i++) {
			struct link *lane = &l->lanes[i];
			*lane = (struct link){ .app = l->app,
				.servers = l->servers,
				.source = l->source,
				.spare = true };
			struct ask *identity = ask_new();
			if (start(l->app, lane, identity) != OK) {
				pando_close(lane->client);
				lane->client = NULL;
			}
			ask_free(identity); /* the link's own was taken */
		}
	}
	for (;;) {
		l->turn = (l->turn + 1) % (LINK_LANES + 1);
		if (l->turn == LINK_LANES)
			return l->client;
		const struct link *lane = &l->lanes[l->turn];
		if (lane->up && !lane->spare)
			return lane->client;
	}
}

void app_close_lanes(struct link *l)
{
	for (int i = 0; l->lanes != NULL && i < LINK_LANES; i++)
		pando_close(l->lanes[i].client);
	rt_free(l->lanes);
	l->lanes = NULL;
}

void app_close(struct link *l)
{
	app_close_lanes(l);
	pando_close(l->client);
	rt_free(l->servers);
	rt_free(l->keyspaces);
	*l = (struct link){ 0 };
}

/* ---- Waiting ---- */

/* Milliseconds until the link has been away for too long; -1 when it is there. */
static int64_t patience(const struct app *a, const struct link *l)
{
	if (l->client == NULL || l->up || l->spare || a->idle)
		return -1;
	int64_t left = l->down_since_ms + a->timeout_ms - app_now();
	return left > 0 ? left : 0;
}

enum { LINKS_MAX = 2 * (1 + LINK_LANES) };

/* All that have a client; how many. */
static int links_of(struct app *a, struct link *ret[LINKS_MAX])
{
	struct link *own[] = { &a->main, &a->other };
	int n = 0;
	for (int i = 0; i < 2; i++) {
		if (own[i]->client != NULL)
			ret[n++] = own[i];
		for (int k = 0; own[i]->lanes != NULL && k < LINK_LANES; k++)
			if (own[i]->lanes[k].client != NULL)
				ret[n++] = &own[i]->lanes[k];
	}
	return n;
}

/* The client whose credentials the servers refuse, or NULL. */
static struct pando *refused_client(const struct app *a)
{
	if (pando_login_refused(a->main.client))
		return a->main.client;
	return pando_login_refused(a->other.client) ? a->other.client : NULL;
}

/* A command only learns that its session has ended. A new one will not help if the reason was the login. */
static void process(struct app *a, struct link *l)
{
	char why[600];
	l->has_expired = false;
	pando_process(l->client);
	if (!l->has_expired || pando_trouble_reason(l->client) != PANDO_REASON_LOGIN)
		return;
	pando_trouble(l->client, why, sizeof why);
	app_warn(a, "%s; check the credentials", why);
}

int app_turn(struct app *a, int timeout_ms, int fd)
{
	struct link *links[LINKS_MAX];
	struct pollfd fds[LINKS_MAX + 1];
	int count = links_of(a, links);
	nfds_t n = 0;
	int64_t wait = timeout_ms;
	app_report(a);
	if (a->out.terminal || a->out.may_lag)
		out_flush(&a->out); /* somebody may be waiting for it */
	for (int i = 0; i < count; i++) {
		int64_t left = patience(a, links[i]);
		if (left == 0)
			return NO_SERVER;
		if (left > 0 && (wait < 0 || left < wait))
			wait = left;
		fds[n++] = (struct pollfd){ .fd = pando_fd(links[i]->client), .events = POLLIN };
	}
	if (fd >= 0)
		fds[n++] = (struct pollfd){ .fd = fd, .events = POLLIN };
	/* what arrives between the look at `interrupts` and the wait must end the wait */
	sigset_t block, old;
	sigemptyset(&block);
	sigaddset(&block, SIGINT);
	sigaddset(&block, SIGTERM);
	sigaddset(&block, SIGHUP);
	sigprocmask(SIG_BLOCK, &block, &old);
	if (!app_interrupted()) {
		struct timespec t = { (time_t)(wait / 1000), (long)(wait % 1000) * 1000000 };
		ppoll(fds, n, wait < 0 ? NULL : &t, &old);
	}
	sigprocmask(SIG_SETMASK, &old, NULL);
	if (app_interrupted())
		return INTERRUPTED;
	for (int i = 0; i < count; i++)
		if (fds[i].revents != 0)
			process(a, links[i]);
	return refused_client(a) != NULL ? NOT_ALLOWED : OK;
}

bool app_readable(int fd)
{
	struct pollfd in = { .fd = fd, .events = POLLIN };
	return poll(&in, 1, 0) > 0;
}

int app_stopped(struct app *a, int status)
{
	status = app_stop_error(a, status);
	app_report(a);
	return status;
}

int app_stop_error(struct app *a, int status)
{
	if (status == INTERRUPTED)
		return app_error(a, status, "%s%s%s",
			app_told_to_end() ? "terminated" : "interrupted",
			a->hint != NULL ? "; " : "", a->hint != NULL ? a->hint : "");
	if (status == NOT_ALLOWED)
		return login_options_explain(a, refused_client(a));
	struct link *links[LINKS_MAX];
	const struct link *l = &a->main;
	for (int i = links_of(a, links) - 1; i >= 0; i--)
		if (patience(a, links[i]) == 0)
			l = links[i];
	char why[600] = "";
	if (l->client != NULL)
		pando_trouble(l->client, why, sizeof why);
	return app_error(a, status, "no response from %s for %lld s%s%s; %s", l->servers,
		(long long)(a->timeout_ms / 1000), *why != 0 ? ": " : "", why,
		a->hint != NULL ? a->hint : tls_options_advice(l->client));
}
