/* Walking a subtree with many requests on the way.
 *
 * A dir is a node whose children are known: an array of entries, sorted. Each entry is asked for once, and answered
 * by a `got`. walk_next goes through dirs and entries in order and waits where an answer is missing. What is asked
 * for next is always the first entry, in that same order, that has not been asked for yet: `heap` holds the dirs
 * with such entries, by the path of their next one. So the answers that are missing come first, and what arrives
 * early is bounded by HELD_BYTES: beyond it nothing is asked for while anything is on the way.
 *
 * Each of those answers could be a long listing. So WALK_BOUNDED asks for a node's Stat first. If it has children, its
 * entry becomes a stub, which is not given out and leads to a dir with the same node again. That entry is listed in its
 * turn, and its names count against the window. A page that is not the last ends in a stub too, for the next page.
 *
 * What a request costs a ZooKeeper is the request, not what it asks for, and it takes them one by one from each
 * connection. So a walk that turns out to be long goes on over several (app_lane), and reads the data of BATCH
 * nodes with one request. Those before 3.6 do not know that, and close the connection: the first one goes alone. */
#include "tools/pando/lib/tree/walk.h"

#include <stdlib.h>
#include <string.h>

#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/tree/keyspaces.h"
#include "tools/pando/lib/tree/tree.h"

enum {
	WINDOW = 2000,         /* answers on the way */
	BATCH = 32,            /* nodes whose data are asked for together, from a ZooKeeper */
	LONG_WALK = 2000,      /* nodes, from which on it is worth it */
	HELD_BYTES = 64 << 20, /* answers that wait for their turn */
	GOT_OVERHEAD = 300     /* what a small answer takes beside its data */
};

enum { NAMES_PER_ANSWER = 32 };
/* A wider listing would outweigh the whole window. */
enum { UNPAGED_CHILDREN_MAX = WINDOW * NAMES_PER_ANSWER };

struct entry {
	const char *name;
	struct got *got;
};

struct dir {
	struct dir *up; /* where the walk goes on after it */
	char *path;     /* "" for the tree's root: a name and its slash come behind */
	size_t path_len;
	size_t count;
	size_t asked;   /* entries below this have been asked for, */
	size_t given;   /* and these were given out by walk_next */
	unsigned depth; /* of its entries */
	size_t width;   /* the children that its only entry is known to have, or 0 */
	bool has_cursor; /* in its last entry */
	char *names;
	struct entry entries[];
};

struct got {
	struct walk *walk;
	struct dir *dir;
	size_t at;        /* its entry */
	unsigned missing; /* answers still to come */
	bool again;       /* the session expired: to be asked once more */
	bool is_stub;
	size_t weight;    /* of its listing in on_way, beyond one answer */
	int result;
	struct pando_stat stat;
	uint8_t *data;
	size_t data_len;
	struct pando_acl *acl; /* one block with its strings */
	struct dir *kids;      /* NULL: it has none */
	char **paged;          /* names so far, of a listing that is too long for one reply */
	size_t paged_count;
	bool has_flags;
	uint64_t flags;
};

/* Nodes whose data are asked for with one request. */
struct batch {
	struct walk *walk;
	size_t count;
	struct got *got[BATCH];
};

struct walk {
	struct app *app;
	struct link *link;
	unsigned what;
	unsigned deepest; /* nothing below this depth */
	bool may_miss;
	bool skips_durable;
	bool freed;     /* walk_free was called: the last answer takes the rest away */
	int error;      /* a request was not accepted: nothing more is asked */
	struct dir *at; /* where walk_next is */
	struct dir **heap;
	size_t heap_n, heap_cap;
	size_t on_way;
	size_t held;
	size_t asked;                                                        /* nodes, so far */
	enum { BATCH_NEW, BATCH_TRIED, BATCH_KNOWN, BATCH_UNKNOWN } batches; /* to this server */
	struct walk_node node; /* the last one given out, */
	struct got *last;      /* its answers, */
	char *path;            /* and its path */
	size_t path_cap;
	char *ask_path;
	size_t ask_cap;
};

/* ---- Paths ---- */

/* dir's path, a slash and a name. */
static size_t join(char **buf, size_t *cap, const struct dir *d, const char *name)
{
	size_t name_len = strlen(name), len = d->path_len + 1 + name_len;
	ASSERT(d->path_len <= INT32_MAX); /* it came in a frame */
	if (len + 1 > *cap) {
		*cap = 2 * len + 64;
		*buf = rt_realloc(*buf, *cap);
	}
	memcpy(*buf, d->path, d->path_len);
	(*buf)[d->path_len] = '/';
	memcpy(*buf + d->path_len + 1, name, name_len + 1);
	return len;
}

/* The order of the walk: byte by byte, where the end of a name comes before everything. */
static int compare_bytes(uint8_t a, uint8_t b)
{
	return (a == '/' ? 0 : (int)a) - (b == '/' ? 0 : (int)b);
}

/* Byte i of the path of d's next entry; 0 behind its end. */
static uint8_t next_byte(const struct dir *d, size_t i)
{
	if (i < d->path_len)
		return (uint8_t)d->path[i];
	return i == d->path_len ? '/' : (uint8_t)d->entries[d->asked].name[i - d->path_len - 1];
}

static bool before(const struct dir *a, const struct dir *b)
{
	size_t i = 0, common = a->path_len < b->path_len ? a->path_len : b->path_len;
	while (i < common && a->path[i] == b->path[i])
		i++;
	for (;; i++) {
		uint8_t x = next_byte(a, i), y = next_byte(b, i);
		if (x != y)
			return compare_bytes(x, y) < 0;
		if (x == 0)
			return false;
	}
}

/* ---- The heap of dirs with entries to ask for ---- */

static void sift_down(struct walk *w, size_t i)
{
	for (;;) {
		size_t least = i;
		for (size_t k = 2 * i + 1; k <= 2 * i + 2 && k < w->heap_n; k++)
			least = before(w->heap[k], w->heap[least]) ? k : least;
		if (least == i)
			return;
		struct dir *d = w->heap[i];
		w->heap[i] = w->heap[least];
		w->heap[least] = d;
		i = least;
	}
}

static void heap_add(struct walk *w, struct dir *d)
{
	RT_MAKE_ROOM(w->heap, w->heap_n, w->heap_cap, 64);
	size_t i = w->heap_n++;
	for (; i > 0 && before(d, w->heap[(i - 1) / 2]); i = (i - 1) / 2)
		w->heap[i] = w->heap[(i - 1) / 2];
	w->heap[i] = d;
}

/* The first dir's next entry has been asked for. */
static void heap_moved(struct walk *w)
{
	if (w->heap[0]->asked == w->heap[0]->count)
		w->heap[0] = w->heap[--w->heap_n];
	sift_down(w, 0);
}

/* ---- Answers ---- */

static void forget_pages(struct got *g)
{
	while (g->paged_count > 0)
		rt_free(g->paged[--g->paged_count]);
	rt_free(g->paged);
	g->paged = NULL;
}

static void got_free(struct got *g)
{
	if (g == NULL)
		return;
	forget_pages(g);
	rt_free(g->data);
	rt_free(g->acl);
	rt_free(g);
}

static void dir_free(struct dir *d)
{
	rt_free(d->path);
	rt_free(d->names);
	rt_free(d);
}

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct entry *)a)->name, ((const struct entry *)b)->name);
}

/* Takes over path. */
static struct dir *dir_new(char *path, unsigned depth, const char *const *names, size_t count)
{
	struct dir *d = rt_calloc(1, sizeof *d + count * sizeof d->entries[0]);
	size_t bytes = 0;
	for (size_t i = 0; i < count; i++)
		bytes += strlen(names[i]) + 1;
	d->path = path;
	d->path_len = strlen(path);
	d->depth = depth;
	d->count = count;
	char *to = d->names = rt_alloc(bytes);
	for (size_t i = 0; i < count; i++) {
		size_t len = strlen(names[i]) + 1;
		memcpy(to, names[i], len);
		d->entries[i].name = to;
		to += len;
	}
	qsort(d->entries, count, sizeof d->entries[0], by_name);
	return d;
}

static struct pando_acl *copy_acl(const struct pando_reply *r)
{
	size_t bytes = (r->acl_count + 1) * sizeof *r->acl;
	for (size_t i = 0; i < r->acl_count; i++)
		bytes += strlen(r->acl[i].scheme) + strlen(r->acl[i].id) + 2;
	struct pando_acl *acl = rt_calloc(1, bytes);
	char *to = (char *)(acl + r->acl_count + 1);
	for (size_t i = 0; i < r->acl_count; i++) {
		acl[i].perms = r->acl[i].perms;
		acl[i].scheme = strcpy(to, r->acl[i].scheme);
		to += strlen(to) + 1;
		acl[i].id = strcpy(to, r->acl[i].id);
		to += strlen(to) + 1;
	}
	return acl;
}

static void ask_more(struct walk *w);
static void walk_end(struct walk *w);

static void uncount(struct got *g)
{
	g->walk->on_way--;
	if (--g->missing > 0)
		return;
	g->walk->on_way -= g->weight;
	g->weight = 0;
}

/* Counts an answer; whether there is something in it to take. */
static bool take(struct got *g, const struct pando_reply *r)
{
	struct walk *w = g->walk;
	uncount(g);
	if (w->freed) {
		if (w->on_way == 0)
			walk_end(w);
		return false;
	}
	if (r->result == PANDO_SESSION_EXPIRED)
		g->again = true;
	else if (r->result != PANDO_OK && g->result != PANDO_NO_NODE)
		g->result = r->result;
	if (g->missing == 0 && !g->again)
		w->held += GOT_OVERHEAD + g->data_len;
	return r->result == PANDO_OK;
}

static void count_request(struct got *g, int accepted)
{
	if (accepted != PANDO_OK) {
		g->walk->error = accepted;
		return;
	}
	g->missing++;
	g->walk->on_way++;
}

static const char *path_of_dir(const struct dir *d) { return d->path_len > 0 ? d->path : "/"; }

static const char *path_of(struct got *g)
{
	join(&g->walk->ask_path, &g->walk->ask_cap, g->dir, g->dir->entries[g->at].name);
	return g->walk->ask_path;
}

static bool is_cursor(const struct got *g)
{
	return g->dir->has_cursor && g->at == g->dir->count - 1;
}

/* Makes g a stub for these entries of its own dir's node. */
static void set_siblings(struct got *g, const char *const *names, size_t count)
{
	g->is_stub = true;
	if (count == 0)
		return;
	g->kids = dir_new(rt_strdup(g->dir->path), g->dir->depth, names, count);
	heap_add(g->walk, g->kids);
}

static void keep_stat(struct got *g, const struct pando_stat *stat)
{
	const struct dir *d = g->dir;
	g->stat = *stat;
	/* Roles give zeros for an ancestor of the caller's subtrees. Only a listing tells that from a leaf. */
	bool is_blank = d->depth == 0 && stat->czxid == 0 && stat->num_children == 0;
	if (g->walk->what != WALK_BOUNDED || d->width > 0 || (stat->num_children <= 0 && !is_blank) ||
		d->depth >= g->walk->deepest)
		return;
	set_siblings(g, &d->entries[g->at].name, 1);
	g->kids->width = is_blank ? 1 : (size_t)stat->num_children;
}

static pando_done_fn on_acl;

static void on_stat(struct pando *c, const struct pando_reply *r, void *arg)
{
	struct got *g = arg;
	struct walk *w = g->walk;
	bool freed = w->freed;
	/* Where exists needs READ, the ACL still brings the Stat to those who have ADMIN. */
	if (!freed && r->result == PANDO_NO_AUTH && !(w->what & WALK_ACL))
		count_request(g, pando_get_acl_async(c, path_of(g), 0, on_acl, g));
	if (take(g, r))
		keep_stat(g, r->stat);
	if (!freed)
		ask_more(w);
}

/* Many servers tell everybody how many children a node has, and whose it is. */
static void ask_stat_of_hidden(struct pando *c, const struct pando_reply *r, struct got *g)
{
	if (!g->walk->freed && r->result == PANDO_NO_AUTH)
		count_request(g, pando_exists_async(c, path_of(g), NULL, 0, on_stat, g));
}

static void set_children(struct got *g, const char *const *names, size_t count)
{
	if (count == 0 || g->kids != NULL)
		return;
	char *path = NULL;
	size_t cap = 0;
	join(&path, &cap, g->dir, g->dir->entries[g->at].name);
	if (path[1] == 0)
		path[0] = 0; /* below / */
	g->kids = dir_new(path, g->dir->depth + 1, names, count);
	heap_add(g->walk, g->kids);
}

static pando_done_fn on_page;

static void ask_page(struct pando *c, struct got *g, const char *after)
{
	struct pando_page page = { .after = after };
	const char *path = is_cursor(g) ? path_of_dir(g->dir) : path_of(g);
	count_request(g, pando_children_page_async(c, path, &page, NULL, 0, on_page, g));
}

/* The names so far become a dir. A cursor is not before any name of its page, so it stays the last entry. */
static void end_pages(struct got *g, const char *cursor)
{
	if (cursor != NULL)
		g->paged[g->paged_count++] = rt_strdup(cursor);
	if (is_cursor(g))
		set_siblings(g, (const char *const *)g->paged, g->paged_count);
	else
		set_children(g, (const char *const *)g->paged, g->paged_count);
	if (cursor != NULL)
		g->kids->has_cursor = true;
	forget_pages(g);
}

static void on_page(struct pando *c, const struct pando_reply *r, void *arg)
{
	struct got *g = arg;
	struct walk *w = g->walk;
	bool freed = w->freed;
	bool goes_on = r->result == PANDO_OK && r->path != NULL && w->what != WALK_BOUNDED;
	if (!freed && goes_on)
		ask_page(c, g, r->path);
	if (!is_cursor(g))
		ask_stat_of_hidden(c, r, g);
	if (take(g, r)) {
		g->stat = *r->stat;
		g->paged =
			rt_realloc(g->paged, (g->paged_count + r->names_count + 1) * sizeof *g->paged);
		for (size_t i = 0; i < r->names_count; i++)
			g->paged[g->paged_count++] =
				strcpy(rt_alloc(strlen(r->names[i]) + 1), r->names[i]);
		if (!goes_on)
			end_pages(g, r->path);
	}
	if (!freed)
		ask_more(w);
}

static void on_children(struct pando *c, const struct pando_reply *r, void *arg)
{
	struct got *g = arg;
	struct walk *w = g->walk;
	bool freed = w->freed;
	/* Pages are only a last resort: they would leave an index on every node of the tree. */
	if (!freed && (r->result == PANDO_SYSTEM_ERROR || r->result == PANDO_TOO_LARGE) &&
		pando_features(c) & PANDO_PAGES) {
		forget_pages(g);
		ask_page(c, g, NULL);
		uncount(g);
		return;
	}
	ask_stat_of_hidden(c, r, g);
	if (take(g, r)) {
		g->stat = *r->stat;
		set_children(g, r->names, r->names_count);
	}
	if (!freed)
		ask_more(w);
}

static void on_acl(struct pando *c, const struct pando_reply *r, void *arg)
{
	struct got *g = arg;
	struct walk *w = g->walk;
	bool freed = w->freed;
	if (take(g, r) && g->acl == NULL) {
		g->acl = copy_acl(r);
		if (!walk_has_stat(&g->stat))
			g->stat = *r->stat;
	}
	if (!freed)
		ask_more(w);
}

static void on_flags(struct pando *c, const struct pando_reply *r, void *arg)
{
	struct got *g = arg;
	struct walk *w = g->walk;
	bool freed = w->freed;
	if (take(g, r))
		g->flags = (uint64_t)r->number;
	if (!freed)
		ask_more(w);
}

/* The data of a node; alone, or out of a batch. */
static void data_seen(struct pando *c, const struct pando_reply *r, struct got *g)
{
	struct walk *w = g->walk;
	ask_stat_of_hidden(c, r, g);
	if (!w->freed && r->result == PANDO_OK) {
		g->stat = *r->stat;
		if (r->data != NULL && g->data == NULL) {
			g->data = rt_alloc(r->data_len + 1);
			memcpy(g->data, r->data, r->data_len);
			g->data[r->data_len] = 0;
			g->data_len = r->data_len;
		}
		if (r->stat->num_children > 0 && g->dir->depth < w->deepest)
			count_request(
				g, pando_children_async(c, path_of(g), NULL, 0, on_children, g));
	}
	take(g, r);
}

static void on_data(struct pando *c, const struct pando_reply *r, void *arg)
{
	struct got *g = arg;
	struct walk *w = g->walk;
	bool freed = w->freed;
	data_seen(c, r, g);
	if (!freed)
		ask_more(w);
}

/* ---- Requests ---- */

static void ask_data(struct pando *c, struct got *g)
{
	count_request(g, pando_get_async(c, path_of(g), NULL, 0, on_data, g));
}

static void on_batch(struct pando *c, const struct pando_reply *r, void *arg)
{
	struct batch *b = arg;
	struct walk *w = b->walk;
	bool freed = w->freed;
	bool whole = r->result == PANDO_OK && r->parts_count == b->count;
	/* a server before 3.6, or an answer that is too large: all of them alone */
	bool alone = !freed && !whole && r->result != PANDO_SESSION_EXPIRED;
	if (alone || whole)
		w->batches = alone ? BATCH_UNKNOWN : BATCH_KNOWN;
	else
		w->batches = BATCH_NEW;
	for (size_t i = 0; i < b->count; i++) {
		struct got *g = b->got[i];
		if (alone) {
			ask_data(c, g);
			uncount(g);
		} else {
			data_seen(c, whole ? &r->parts[i] : r, g);
		}
	}
	rt_free(b);
	if (!freed)
		ask_more(w);
}

static void send_batch(struct walk *w, struct pando *c, struct batch *b)
{
	struct pando_multi *m = pando_multi_new(c);
	for (size_t i = 0; i < b->count; i++)
		pando_multi_get(m, path_of(b->got[i]));
	int accepted = pando_multi_run_async(c, m, 0, on_batch, b);
	pando_multi_free(m);
	for (size_t i = 0; i < b->count; i++)
		if (accepted == PANDO_OK)
			count_request(b->got[i], accepted);
		else /* their paths are too long for one request */
			ask_data(c, b->got[i]);
	if (accepted != PANDO_OK)
		rt_free(b);
}

static void ask_bounded(struct pando *c, struct got *g)
{
	size_t width = g->dir->width;
	if (is_cursor(g))
		ask_page(c, g, g->dir->entries[g->at].name);
	else if (width == 0)
		count_request(g, pando_exists_async(c, path_of(g), NULL, 0, on_stat, g));
	else if (width > UNPAGED_CHILDREN_MAX && pando_features(c) & PANDO_PAGES)
		ask_page(c, g, NULL);
	else
		count_request(g, pando_children_async(c, path_of(g), NULL, 0, on_children, g));
	if (g->missing == 0)
		return; /* it was not accepted */
	/* Whatever could be asked for beside the next page may be millions of nodes away. */
	g->weight = is_cursor(g) ? WINDOW : width / NAMES_PER_ANSWER;
	g->walk->on_way += g->weight;
}

/* All that is to be known of a node; its data are left to the batch, if there is one. */
static void ask_for(struct got *g, struct pando *c, struct batch *b)
{
	struct walk *w = g->walk;
	const char *path = path_of(g);
	g->again = false;
	if (b != NULL)
		b->got[b->count++] = g;
	else if (w->what & WALK_DATA)
		ask_data(c, g);
	else if (w->what == WALK_BOUNDED)
		ask_bounded(c, g);
	else if (g->dir->depth < w->deepest)
		count_request(g, pando_children_async(c, path, NULL, 0, on_children, g));
	else
		count_request(g, pando_exists_async(c, path, NULL, 0, on_stat, g));
	if (w->what & WALK_ACL)
		count_request(g, pando_get_acl_async(c, path, 0, on_acl, g));
	g->has_flags = w->what & WALK_FLAGS && keyspace_has_flags(w->link, path);
	if (g->has_flags)
		count_request(g, keyspace_ask_flags(w->link, path, on_flags, g));
}

/* The entry whose turn it is to be asked for. */
static void ask_next(struct walk *w, struct pando *c, struct batch *b)
{
	struct dir *d = w->heap[0];
	struct got *g = rt_calloc(1, sizeof *g);
	*g = (struct got){ .walk = w, .dir = d, .at = d->asked, .stat.num_children = -1 };
	d->entries[d->asked].got = g;
	ask_for(g, c, b);
	d->asked++;
	w->asked++;
	heap_moved(w);
}

static bool may_ask(const struct walk *w, size_t answers)
{
	return w->heap_n > 0 && w->on_way + answers <= WINDOW && w->error == PANDO_OK &&
	       (w->held < HELD_BYTES || w->on_way == 0);
}

static void ask_more(struct walk *w)
{
	struct pando *own = w->link->client;
	bool zookeeper = !link_is_pandod(w->link);
	while (may_ask(w, 1) && !(zookeeper && w->asked >= LONG_WALK))
		ask_next(w, own, NULL);
	/* answers come one by one: this waits until there is room for a whole batch again */
	while (may_ask(w, 2 * BATCH)) {
		struct pando *c = app_lane(w->link);
		struct batch *b = NULL;
		if ((w->what & WALK_DATA) &&
			(w->batches == BATCH_NEW || w->batches == BATCH_KNOWN)) {
			w->batches = w->batches == BATCH_NEW ? BATCH_TRIED : BATCH_KNOWN;
			b = rt_calloc(1, sizeof *b);
			b->walk = w;
		}
		for (int i = 0; i < BATCH && may_ask(w, 1); i++)
			ask_next(w, c, b);
		if (b != NULL)
			send_batch(w, c, b);
	}
}

/* ---- The walk ---- */

struct walk *walk_new(
	struct app *a, struct link *l, const char *path, unsigned what, unsigned deepest)
{
	struct walk *w = rt_calloc(1, sizeof *w);
	const char *name = strrchr(path, '/');
	size_t up = name != NULL ? (size_t)(name - path) : 0;
	char *above = rt_alloc(up + 1);
	memcpy(above, path, up);
	above[up] = 0;
	name = name != NULL ? name + 1 : path;
	*w = (struct walk){ .app = a, .link = l, .what = what, .deepest = deepest };
	w->at = dir_new(above, 0, &name, 1);
	heap_add(w, w->at);
	ask_more(w);
	return w;
}

static int by_path(const void *a, const void *b)
{
	return path_order(((const struct entry *)a)->name, ((const struct entry *)b)->name);
}

/* Walks the ephemeral nodes, and the keyspaces below the path, as if they were the root's children. */
static struct walk *walk_of_owned(struct app *a, const char *path, const struct pando_reply *owned)
{
	const struct keyspaces *spaces = a->main.keyspaces;
	const char **names = rt_calloc(owned->names_count + KEYS_SPACES, sizeof *names);
	size_t count = 0;
	for (size_t i = 0; i < owned->names_count; i++)
		if (keyspace_of(&a->main, owned->names[i]) == NULL)
			names[count++] = owned->names[i] + 1;
	for (size_t i = 0; i < spaces->count; i++)
		if (path_is_within(rt_slice_str(spaces->all[i].root), rt_slice_str(path)))
			names[count++] = spaces->all[i].root + 1;

	struct walk *w = rt_calloc(1, sizeof *w);
	*w = (struct walk){ .app = a, .link = &a->main, .deepest = WALK_ALL_DEPTHS, .skips_durable = true };
	if (count > 0) {
		w->at = dir_new(rt_strdup(""), 1, names, count);
		qsort(w->at->entries, count, sizeof w->at->entries[0], by_path);
		heap_add(w, w->at);
		ask_more(w);
	}
	rt_free(names);
	return w;
}

/* A refusal is no failure: the whole walk meets it again, or does without. */
static int try_asking(struct app *a, struct ask *k, int accepted, const char *path)
{
	int r = ask_wait(a, k, accepted, path);
	return k->result == PANDO_OK || app_interrupted() ? r : OK;
}

int walk_new_owned(struct app *a, const char *path, struct walk **ret)
{
	struct pando *c = a->main.client;
	struct ask *size = NULL, *owned = NULL;
	struct live_node top = tree_live_node(&a->main, path, &(struct pando_stat){ 0 });
	bool is_quick = (pando_features(c) & PANDO_ALL_EPHEMERALS) &&
			live_search_skips_durable(&top, SUBTREE_UNCOUNTED);
	int r = OK;
	if (is_quick) {
		size = ask_new_quiet();
		r = try_asking(a, size, pando_count_async(c, path, 0, ask_done, size), path);
	}
	is_quick = is_quick && r == OK && size->result == PANDO_OK &&
		   live_search_skips_durable(&top, size->reply->number);
	if (is_quick) {
		owned = ask_new_quiet();
		r = try_asking(a, owned,
			pando_all_ephemerals_async(a->main.client, path, 0, ask_done, owned), path);
	}
	*ret = r != OK ? NULL
	       : is_quick && owned->result == PANDO_OK
		       ? walk_of_owned(a, path, owned->reply)
		       : walk_new(a, &a->main, path, 0, WALK_ALL_DEPTHS);
	ask_free(size);
	ask_free(owned);
	return r;
}

bool walk_skips_durable(const struct walk *w) { return w->skips_durable; }

void walk_may_miss(struct walk *w) { w->may_miss = true; }

/* Waits for the answers of the entry whose turn it is. */
static int wait_for(struct walk *w, struct entry *e)
{
	for (;;) {
		if (w->error != PANDO_OK)
			return app_refusal(w->app, w->error, NULL);
		if (e->got != NULL && e->got->missing == 0) {
			if (!e->got->again)
				return OK;
			ask_for(e->got, w->link->client, NULL);
			continue;
		}
		ask_more(w);
		int r = app_turn(w->app, -1, -1);
		if (r != OK)
			return app_stop_error(w->app, r);
	}
}

/* Takes the last node away and goes to where the next one is: into it, or to what is behind it. */
static void step(struct walk *w)
{
	struct got *last = w->last;
	w->last = NULL;
	if (last != NULL) {
		w->held -= GOT_OVERHEAD + last->data_len;
		if (last->kids != NULL) {
			bool turns_page = is_cursor(last);
			last->kids->up = turns_page ? w->at->up : w->at;
			if (turns_page)
				dir_free(w->at);
			w->at = last->kids;
		}
		got_free(last);
	}
	while (w->at != NULL && w->at->given == w->at->count) {
		struct dir *d = w->at;
		w->at = d->up;
		dir_free(d);
	}
}

static void fill_node(struct walk *w, const struct entry *e)
{
	const struct got *g = e->got;
	size_t len = join(&w->path, &w->path_cap, w->at, e->name);
	bool only_stat = w->what == 0 && w->at->depth > 0 && w->at->depth >= w->deepest;
	w->node = (struct walk_node){
		.path = w->path,
		.path_len = len,
		.name = strrchr(w->path, '/') + 1,
		.depth = w->at->depth,
		.last = w->at->given == w->at->count,
		.stat = &g->stat,
		.data = g->data,
		.data_len = g->data_len,
		.acl = g->acl,
		.class = tree_class(w->link, w->path, &g->stat),
		.has_flags = g->has_flags,
		.flags = g->flags,
		.result = only_stat && g->result == PANDO_NO_AUTH ? PANDO_OK : g->result,
	};
}

int walk_next(struct walk *w, const struct walk_node **ret)
{
	app_report(w->app);
	for (;;) {
		step(w);
		if (w->at == NULL) {
			*ret = NULL;
			return OK;
		}
		struct entry *e = &w->at->entries[w->at->given];
		int r = wait_for(w, e);
		if (r != OK)
			return r;
		w->at->given++;
		w->last = e->got;
		fill_node(w, e);
		e->got = NULL;
		int result = w->node.result;
		if (w->last->is_stub)
			continue;
		if (is_cursor(w->last) && result != PANDO_NO_NODE)
			return app_refused_listing(w->app, result, path_of_dir(w->at));
		if (result == PANDO_OK || (result == PANDO_NO_AUTH && w->node.depth > 0)) {
			*ret = &w->node;
			return OK;
		}
		/* deleted meanwhile, or never there */
		if (result != PANDO_NO_NODE || (w->node.depth == 0 && !w->may_miss))
			return app_refused_listing(w->app, result, w->path);
	}
}

/* A dir that walk_next has not come to the end of, and all below it. */
static void free_below(struct dir *d)
{
	for (size_t i = d->given; i < d->count; i++) {
		struct got *g = d->entries[i].got;
		if (g != NULL && g->kids != NULL)
			free_below(g->kids);
		got_free(g);
	}
	dir_free(d);
}

static void walk_end(struct walk *w)
{
	if (w->last != NULL && w->last->kids != NULL)
		free_below(w->last->kids);
	got_free(w->last);
	for (struct dir *d = w->at, *up; d != NULL; d = up) {
		up = d->up;
		free_below(d);
	}
	rt_free(w->heap);
	rt_free(w->path);
	rt_free(w->ask_path);
	rt_free(w);
}

void walk_free(struct walk *w)
{
	if (w == NULL)
		return;
	w->freed = true;
	if (w->on_way == 0)
		walk_end(w);
}

struct walk_node walk_node_of_past(const struct pando_past_node *n)
{
	return (struct walk_node){ .path = n->path,
		.path_len = strlen(n->path),
		.stat = n->stat,
		.data = n->data,
		.data_len = n->data_len,
		.acl = n->acl,
		.class = node_class_of(n),
		.has_flags = n->is_consul && n->key_role == PANDO_ROLE_KEY,
		.flags = n->key_flags };
}
