/* What the commands on nodes share. */
#include "tools/pando/lib/tree/node.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/policy/acl_list.h"
#include "common/text/base64.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/cli/lines.h"
#include "tools/pando/lib/tree/keyspaces.h"

/* ---- Stat ---- */

void stat_show(struct out *o, const struct pando_stat *s)
{
	char created[32], changed[32];
	text_time(created, s->ctime, false);
	text_time(changed, s->mtime, false);
	out_fmt(o, "cZxid = 0x%llx\nctime = %s\n", (unsigned long long)s->czxid, created);
	out_fmt(o, "mZxid = 0x%llx\nmtime = %s\n", (unsigned long long)s->mzxid, changed);
	out_fmt(o, "pZxid = 0x%llx\ncversion = %d\n", (unsigned long long)s->pzxid, s->cversion);
	out_fmt(o, "dataVersion = %d\naclVersion = %d\n", s->version, s->aversion);
	out_fmt(o, "ephemeralOwner = 0x%llx\n", (unsigned long long)s->ephemeral_owner);
	out_fmt(o, "dataLength = %d\nnumChildren = %d\n", s->data_length, s->num_children);
}

void stat_json(struct out *o, const struct pando_stat *s)
{
	char owner[24];
	snprintf(owner, sizeof owner, "0x%llx", (unsigned long long)s->ephemeral_owner);
	js_open(o, '{');
	js_put_i64(o, "czxid", s->czxid);
	js_put_i64(o, "mzxid", s->mzxid);
	js_put_i64(o, "ctime", s->ctime);
	js_put_i64(o, "mtime", s->mtime);
	js_put_i64(o, "version", s->version);
	js_put_i64(o, "cversion", s->cversion);
	js_put_i64(o, "aversion", s->aversion);
	js_put_str(o, "ephemeralOwner", owner);
	js_put_i64(o, "dataLength", s->data_length);
	js_put_i64(o, "numChildren", s->num_children);
	js_put_i64(o, "pzxid", s->pzxid);
	js_close(o, '}');
}

/* ---- ACL ---- */

static const struct {
	char letter;
	int perm;
} perms[] = { { 'c', PANDO_CREATE }, { 'd', PANDO_DELETE }, { 'r', PANDO_READ },
	{ 'w', PANDO_WRITE }, { 'a', PANDO_ADMIN } };
enum { PERMS = sizeof perms / sizeof perms[0] };

/* One entry of len characters, copied to *to. */
static bool read_entry(struct pando_acl *ret, const char *text, size_t len, char **to)
{
	const char *id = memchr(text, ':', len), *bits = memrchr(text, ':', len);
	if (id == NULL || bits == id || id == text)
		return false;
	for (const char *p = bits + 1; p < text + len; p++) {
		int i = 0;
		while (i < PERMS && perms[i].letter != *p)
			i++;
		if (i == PERMS)
			return false;
		ret->perms |= perms[i].perm;
	}
	memcpy(*to, text, len);
	(*to)[id - text] = (*to)[bits - text] = 0;
	ret->scheme = *to;
	ret->id = *to + (id - text) + 1;
	*to += len + 1;
	return true;
}

struct pando_acl *acl_of_entries(const struct rt_slice *entries, size_t count)
{
	size_t bytes = 0;
	for (size_t i = 0; i < count; i++)
		bytes += entries[i].len + 1;
	struct pando_acl *acl = rt_calloc(1, (count + 1) * sizeof *acl + bytes);
	char *to = (char *)(acl + count + 1);
	for (size_t i = 0; i < count; i++) {
		if (!read_entry(&acl[i], (const char *)entries[i].p, entries[i].len, &to)) {
			rt_free(acl);
			return NULL;
		}
	}
	return acl;
}

/* The commas of a certificate's subject are followed by NAME=, and those between entries by SCHEME:. */
static size_t entry_len(const char *text)
{
	size_t len = strcspn(text, ",\n");
	while (strncmp(text, "x509:", 5) == 0 && text[len] == ',' &&
		(text[len - 1] == '\\' || text[len + 1 + strcspn(text + len + 1, "=:,\n")] == '='))
		len += 1 + strcspn(text + len + 1, ",\n");
	return len;
}

static struct pando_acl *read_list(const char *text)
{
	struct rt_slice *entries = NULL;
	size_t count = 0, cap = 0;
	do {
		RT_MAKE_ROOM(entries, count, cap, 8);
		entries[count] = rt_slice_of(text, entry_len(text));
		text += entries[count++].len;
	} while (*text++ != 0);
	struct pando_acl *acl = acl_of_entries(entries, count);
	rt_free(entries);
	return acl;
}

struct pando_acl *acl_read(const char *text)
{
	struct pando_acl *acl = read_list(text);
	for (const struct pando_acl *one = acl; one != NULL && one->scheme != NULL; one++) {
		if (one->perms == 0 && !acl_is_retired(one)) {
			rt_free(acl);
			return NULL;
		}
	}
	return acl;
}

/* Of any algorithm that a server may be set to, from MD5 to SHA-512. */
static bool is_hash(const char *text)
{
	struct rt_buf hash;
	rt_buf_init(&hash, SIZE_MAX);
	size_t len = base64_decode(&hash, rt_slice_str(text)) ? hash.len : 0;
	rt_buf_done(&hash);
	return len == 16 || len == 20 || len == 28 || len == 32 || len == 48 || len == 64;
}

int acl_check_digests(struct app *a, const struct pando_acl *acl)
{
	for (; acl->scheme != NULL; acl++) {
		const char *colon = strchr(acl->id, ':');
		if (strcmp(acl->scheme, "digest") == 0 && colon != NULL && !is_hash(colon + 1))
			return app_fail(a, USAGE,
				"digest:%.*s: an ACL needs the hash of the password, and no login matches this one; "
				"`acl id USER:PASSWORD` prints the id to use",
				(int)(colon - acl->id), acl->id);
	}
	return OK;
}

void acl_show(struct out *o, const struct pando_acl *one, bool escaped)
{
	void (*put)(struct out *, const char *) = escaped ? out_name : out_str;
	put(o, one->scheme);
	out_char(o, ':');
	put(o, one->id);
	out_char(o, ':');
	for (int i = 0; i < PERMS; i++) {
		if (one->perms & perms[i].perm)
			out_char(o, perms[i].letter);
	}
}

void acl_json(struct out *o, const struct pando_acl *acl)
{
	js_open(o, '[');
	for (; acl != NULL && acl->scheme != NULL; acl++) {
		struct out one;
		out_init(&one, -1);
		acl_show(&one, acl, false);
		js_text(o, (const char *)one.buf.p, one.buf.len);
		out_done(&one);
	}
	js_close(o, ']');
}

bool acl_is_open(const struct pando_acl *acl)
{
	return acl == NULL || acl_equal(acl, OPEN_TO_ALL, ACL_EXACT);
}

/* ---- What a node is to be ---- */

int read_file(struct app *a, const char *name, struct rt_buf *ret)
{
	enum { CHUNK = 64 << 10, MOST = 64 << 20 };
	int fd = strcmp(name, "-") == 0 ? STDIN_FILENO : open(name, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : 1;
	rt_buf_init(ret, MOST);
	if (fd == STDIN_FILENO)
		lines_ahead(a, ret);
	while (n > 0 || (n < 0 && fd >= 0 && errno == EINTR)) {
		/* whoever writes it may take longer than a session lives */
		int r = app_turn(a, -1, fd);
		if (r != OK) {
			if (fd > STDIN_FILENO)
				close(fd);
			return app_stopped(a, r);
		}
		if (!app_readable(fd))
			continue;
		size_t had = ret->len;
		uint8_t *to = rt_buf_grow(ret, CHUNK);
		if (to == NULL)
			break;
		n = read(fd, to, CHUNK);
		ret->len = had + (n > 0 ? (size_t)n : 0);
	}
	int error = errno;
	if (fd > STDIN_FILENO)
		close(fd);
	if (ret->overflow)
		return app_fail(a, REFUSED, "%s: too large for a node", name);
	if (n < 0)
		return app_fail(a, FAILED, "%s: %s", name, strerror(error));
	return OK;
}

int data_read(struct app *a, const struct call *c, int i, struct rt_buf *file, const void **ret,
	size_t *ret_len)
{
	const char *name = call_value(c, 'f'), *data = call_arg(c, i, NULL);
	*ret = data;
	*ret_len = data != NULL ? strlen(data) : 0;
	if (name == NULL)
		return OK;
	int r = read_file(a, name, file);
	*ret = file->p != NULL ? file->p : (const void *)"";
	*ret_len = file->len;
	return r;
}

int set_read(
	struct app *a, const struct call *c, struct rt_buf *file, const void **ret, size_t *ret_len)
{
	if (c->n > 1 && call_has(c, 'f'))
		return app_fail(a, USAGE, "%s: give DATA or -f FILE, not both", c->args[0]);
	if (c->n < 2 && !call_has(c, 'f'))
		return app_fail(a, USAGE,
			"no data given; use %s %s DATA, or -f FILE (- is standard input)",
			c->cmd->name, c->args[0]);
	return data_read(a, c, 1, file, ret, ret_len);
}

int version_read(struct app *a, const struct call *c, int *ret)
{
	const char *text = call_value(c, 'v');
	int64_t v = PANDO_ANY_VERSION;
	if (text != NULL && !text_number(text, INT32_MIN, INT32_MAX, &v))
		return app_fail(
			a, USAGE, "-v %s: expected a version number, as shown by `stat`", text);
	*ret = (int)v;
	return OK;
}

int limit_read(struct app *a, const struct call *c, unsigned *ret)
{
	const char *text = call_value(c, 'l');
	int64_t v = 0;
	if (text != NULL && !text_number(text, 1, INT32_MAX, &v))
		return app_fail(a, USAGE, "--limit %s: expected a number of nodes, from 1", text);
	if ((text != NULL || call_has(c, 'a')) && !call_has(c, 'r'))
		return app_fail(a, USAGE, "--atomic and --limit need -r");
	*ret = (unsigned)v;
	return OK;
}

int made_read(struct app *a, const struct call *c, struct made *ret)
{
	*ret = (struct made){ .path = c->args[0] };
	struct pando_node *n = &ret->node;
	const char *ttl = call_value(c, 't');
	/* with -f the second argument is the ACL */
	const char *acl = call_arg(c, call_has(c, 'f') ? 1 : 2, NULL);
	n->flags = (call_has(c, 'e') ? PANDO_EPHEMERAL : 0) |
		   (call_has(c, 's') ? PANDO_SEQUENTIAL : 0) |
		   (call_has(c, 'c') ? PANDO_CONTAINER : 0);
	if (c->n > 2 && call_has(c, 'f'))
		return app_fail(a, USAGE, "%s: give DATA or -f FILE, not both", c->args[0]);
	if (ttl != NULL && (!duration_parse(ttl, 1, &n->ttl_ms) || n->ttl_ms < 1))
		return app_fail(a, USAGE,
			"-t %s: expected a duration such as 90s or 24h; a plain number means milliseconds",
			ttl);
	if ((n->flags & PANDO_CONTAINER && (n->flags != PANDO_CONTAINER || ttl != NULL)) ||
		(n->flags & PANDO_EPHEMERAL && ttl != NULL))
		return app_fail(
			a, USAGE, "-c cannot be combined with -e, -s or -t, nor -e with -t");
	if (acl != NULL) {
		ret->acl = acl_read(acl);
		n->acl = ret->acl;
		if (ret->acl == NULL)
			return app_fail(a, USAGE,
				"%s: expected an ACL: comma-separated SCHEME:ID:PERMS entries, such as world:anyone:r",
				acl);
		if (acl_check_digests(a, ret->acl) != OK)
			return USAGE;
	}
	return data_read(a, c, 1, &ret->file, &n->data, &n->data_len);
}

void made_done(struct made *m)
{
	rt_buf_done(&m->file);
	rt_free(m->acl);
}

static bool is_there(struct app *a, struct link *l, const char *path)
{
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k, pando_exists_async(l->client, path, NULL, 0, ask_done, k), path);
	/* Only a node that exists has an ACL to refuse with. */
	bool is_closed = k->result == PANDO_NO_AUTH;
	ask_free(k);
	return r == OK || is_closed;
}

bool link_has_transactions(struct link *l)
{
	return (pando_features(l->client) & PANDO_TRANSACTIONS) != 0;
}

/* Tries it in one request; cuts the last part off `path` for that time. */
static int parents_at_once(struct app *a, struct link *l, char *path, bool *ret_done)
{
	char *slash = strrchr(path, '/');
	if (slash == NULL || slash == path || !link_has_transactions(l))
		return OK;
	*slash = 0;
	struct ask *k = ask_new_quiet();
	int r = ask_wait(a, k,
		pando_create_with_parents_async(l->client, path, NULL, NULL, 0, ask_done, k), path);
	*ret_done = r == OK || k->result == PANDO_NODE_EXISTS;
	if (k->result != PANDO_OK)
		r = OK; /* going node by node will show which one is in the way */
	ask_free(k);
	*slash = '/';
	return r;
}

/* Who may not create a node is told so before it is looked at whether there is one. */
int node_parents(struct app *a, struct link *l, const char *path)
{
	size_t len = strlen(path);
	char *above = rt_alloc(len + 1);
	bool done = false;
	memcpy(above, path, len + 1);
	int r = parents_at_once(a, l, above, &done);
	for (char *p = above + 1; r == OK && !done && (p = strchr(p, '/')) != NULL; p++) {
		*p = 0;
		struct ask *k = ask_new_quiet();
		r = ask_wait(
			a, k, pando_create_async(l->client, above, NULL, 0, ask_done, k), above);
		if (k->result == PANDO_NODE_EXISTS ||
			(k->result == PANDO_NO_AUTH && is_there(a, l, above)))
			r = OK;
		else if (k->result != PANDO_OK) /* what is missing is above all of them */
			app_refused_place(a, k->result, k->result == PANDO_NO_NODE ? "/" : above);
		if (r == NOT_ALLOWED)
			keyspace_warn_if_missing(a, l, above);
		ask_free(k);
		*p = '/';
	}
	rt_free(above);
	return r;
}
