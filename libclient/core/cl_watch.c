/* Watches: which are set on which paths, whom an event concerns, and setting them again on a new connection.
 *
 * A watch belongs to its owner and to each request that is to set it; whoever lets go last frees it. So one
 * may be cancelled while the answer that would set it is on its way.
 * A spot is a path with watches, or with requests on their way that would set some; it goes when it has
 * neither.
 *
 * With pandod each event is told once. Its events have zxids, and it replays what happened since the zxid
 * that the client names. That is one below the newest event, for others of the same zxid may not have
 * arrived; those that had come are remembered (seen) and passed over. */
#include <string.h>

#include "libclient/core/cl_int.h"
#include "schema/runtime/rt_hash.h"

/* --- the watch itself */

struct pando_watch *cl_watch_new(struct pando *handle, pando_watch_fn *fn, void *arg)
{
	struct pando_watch *w = cl_alloc0(sizeof *w);
	if (w == NULL)
		return NULL;
	w->handle = handle;
	w->fn = fn;
	w->arg = arg;
	w->refs = 1;
	rt_list_init(&w->all);
	rt_list_init(&w->spot_in);
	rt_list_init(&w->fire);
	return w;
}

void cl_watch_on_refusal(struct pando_watch *w, pando_watch_fn *fn) { w->on_refusal = fn; }
struct pando *cl_watch_handle(const struct pando_watch *w) { return w->handle; }
struct cl_post *cl_watch_post(struct pando_watch *w) { return &w->post; }

struct pando_watch *cl_watch_of_post(struct cl_post *post)
{
	return rt_list_entry(post, struct pando_watch, post);
}

void cl_watch_join(struct cl *cl, struct pando_watch *w)
{
	rt_list_remove(&w->all);
	rt_list_append(&cl->watch.all, &w->all);
}

/* Requests are made and freed in any thread. */
void watch_ref(struct pando_watch *w) { __atomic_fetch_add(&w->refs, 1, __ATOMIC_RELAXED); }

void watch_unref(struct pando_watch *w)
{
	if (__atomic_sub_fetch(&w->refs, 1, __ATOMIC_ACQ_REL) == 0)
		cl_release(w);
}

/* --- spots */

struct cl_spot *spot_new(struct rt_slice path, bool absolute)
{
	struct cl_spot *s = cl_alloc0(sizeof *s + path.len + 1);
	if (s == NULL)
		return NULL;
	rt_list_init(&s->all);
	for (int i = 0; i < WATCH_LISTS; i++)
		rt_list_init(&s->watches[i]);
	s->len = path.len;
	s->absolute = absolute;
	memcpy(s->path, path.p, path.len);
	return s;
}

static struct cl_spot *spot_find(const struct cl *cl, const uint8_t *path, uint32_t len)
{
	const struct cl_watches *t = &cl->watch;
	if (t->count == 0)
		return NULL;
	uint64_t hash = rt_hash(path, len, cl->config.seed);
	struct cl_spot *s = t->slots[hash & t->mask];
	while (s != NULL && !(s->hash == hash && s->len == len && memcmp(s->path, path, len) == 0))
		s = s->next_hash;
	return s;
}

/* Without memory the chains get longer: slower, and right. Only the very first table has to be had. */
static bool table_grow(struct cl_watches *t)
{
	uint32_t size = t->slots != NULL ? (t->mask + 1) * 2 : 16;
	struct cl_spot **slots = cl_alloc0(size * sizeof *slots);
	if (slots == NULL)
		return t->slots != NULL;
	cl_release(t->slots);
	t->slots = slots;
	t->mask = size - 1;
	rt_list_each (&t->spots, l, next) {
		struct cl_spot *s = rt_list_entry(l, struct cl_spot, all);
		s->next_hash = slots[s->hash & t->mask];
		slots[s->hash & t->mask] = s;
	}
	return true;
}

bool watch_begin(struct cl *cl, struct cl_request *r)
{
	struct cl_watches *t = &cl->watch;
	struct cl_spot *s = r->own_spot;
	if (s == NULL)
		return true;
	struct cl_spot *there = spot_find(cl, (const uint8_t *)s->path, s->len);
	if (there == NULL) {
		if ((t->slots == NULL || t->count > t->mask) && !table_grow(t))
			return false;
		s->hash = rt_hash(s->path, s->len, cl->config.seed);
		s->next_hash = t->slots[s->hash & t->mask];
		t->slots[s->hash & t->mask] = s;
		rt_list_append(&t->spots, &s->all);
		t->count++;
		there = s;
	} else {
		cl_release(s);
	}
	r->own_spot = NULL;
	r->spot = there;
	there->pending++;
	return true;
}

static bool spot_used(const struct cl_spot *s)
{
	for (int i = 0; i < WATCH_LISTS; i++)
		if (!rt_list_empty(&s->watches[i]))
			return true;
	return s->pending > 0;
}

static void spot_drop_unused(struct cl *cl, struct cl_spot *s)
{
	if (spot_used(s))
		return;
	struct cl_spot **at = &cl->watch.slots[s->hash & cl->watch.mask];
	while (*at != s)
		at = &(*at)->next_hash;
	*at = s->next_hash;
	rt_list_remove(&s->all);
	cl->watch.count--;
	cl_release(s);
}

/* --- setting and cancelling */

static int list_of(enum watch_kind kind)
{
	return kind == WATCH_CHILDREN ? 1 : kind == WATCH_STAY ? 2 : kind == WATCH_DEEP ? 3 : 0;
}

static struct cl_spot *watch_off(struct cl *cl, struct pando_watch *w)
{
	struct cl_spot *s = w->spot;
	if (s == NULL)
		return NULL;
	rt_list_remove(&w->spot_in);
	w->spot = NULL;
	if (w->kind == WATCH_DEEP)
		cl->watch.deep--;
	return s;
}

bool watch_is_covered(const struct cl_request *r)
{
	return r->spot != NULL && r->watch_kind < WATCH_STAY &&
	       !rt_list_empty(&r->spot->watches[2]);
}

void watch_end(struct cl *cl, struct cl_request *r, int result)
{
	struct cl_spot *s = r->spot;
	struct pando_watch *w = r->watch;
	if (s == NULL)
		return;
	r->spot = NULL;
	s->pending--;
	bool set = result == PANDO_OK || (result == PANDO_NO_NODE && r->watch_kind == WATCH_EXISTS);
	if (set && !w->cancelled && !cl->over) {
		struct cl_spot *before = watch_off(cl, w);
		w->spot = s;
		w->kind = r->watch_kind;
		rt_list_append(&s->watches[list_of(w->kind)], &w->spot_in);
		if (w->kind == WATCH_DEEP)
			cl->watch.deep++;
		if (w->kind == WATCH_DATA || w->kind == WATCH_EXISTS)
			s->missing = result == PANDO_NO_NODE;
		if (before != NULL && before != s)
			spot_drop_unused(cl, before);
	}
	spot_drop_unused(cl, s);
}

/* The server is told when the last watch on a path was one that stays. Any other is left to fire once more,
 * for nobody. */
static void tell_removed(struct cl *cl, const struct cl_spot *s, enum watch_kind kind)
{
	if (kind < WATCH_STAY || cl->phase != CL_LIVE || cl->over)
		return;
	struct wire_check_watches_request b = { rt_slice_of(s->path, s->len), 3 };
	struct cl_request *r;
	struct rt_writer w;
	if (request_new(&cl->config, WIRE_OP_REMOVE_WATCHES, wire_check_watches_request_size(&b),
		    &r, &w) != 0)
		return; /* events come that nobody wants */
	wire_check_watches_request_encode(&w, &b);
	r->timeout_ms = PANDO_FOREVER;
	(void)cl_submit(cl, r, true, cl->now_ms);
}

void cl_watch_free(struct cl *cl, struct pando_watch *w)
{
	w->cancelled = true;
	rt_list_remove(&w->all);
	rt_list_remove(&w->fire);
	struct cl_spot *s = w->spot != NULL ? watch_off(cl, w) : NULL;
	if (s != NULL) {
		if (!spot_used(s))
			tell_removed(cl, s, w->kind);
		spot_drop_unused(cl, s);
	}
	watch_unref(w);
}

/* --- events */

/* Calls the watches of a list, which callbacks may shorten. */
static void call_all(struct cl *cl, struct rt_list *list, struct pando_event *event, bool is_refusal)
{
	while (!rt_list_empty(list)) {
		struct pando_watch *w = rt_list_entry(list->next, struct pando_watch, fire);
		rt_list_remove(&w->fire);
		const struct cl_config *c = &cl->config;
		bool gated = is_gated(cl, &w->post);
		pando_watch_fn *fn = is_refusal ? w->on_refusal : w->fn;
		if ((cl->over && event->type != PANDO_EVENT_ENDED) || fn == NULL ||
			(gated && !c->enter(c->gate, &w->post)))
			continue;
		event->watch = w;
		fn(w->handle, event, w->arg);
		if (gated)
			c->leave(c->gate, true); /* w may be gone */
	}
}

static void fire_all(struct cl *cl, struct rt_list *list, struct pando_event *event)
{
	call_all(cl, list, event, false);
}

static void gather(struct cl *cl, struct cl_spot *s, enum watch_kind kind, struct rt_list *fire)
{
	rt_list_each (&s->watches[list_of(kind)], l, next) {
		struct pando_watch *w = rt_list_entry(l, struct pando_watch, spot_in);
		if (kind < WATCH_STAY)
			(void)watch_off(cl, w);
		rt_list_remove(&w->fire);
		rt_list_append(fire, &w->fire);
	}
}

/* Those on the path itself, and the recursive ones above it. */
static void match(
	struct cl *cl, int32_t type, const uint8_t *path, uint32_t len, struct rt_list *fire)
{
	struct cl_spot *s = spot_find(cl, path, len);
	if (s != NULL) {
		if (type != WIRE_EVENT_CHILDREN_CHANGED)
			gather(cl, s, WATCH_DATA, fire);
		if (type == WIRE_EVENT_CHILDREN_CHANGED || type == WIRE_EVENT_DELETED)
			gather(cl, s, WATCH_CHILDREN, fire);
		gather(cl, s, WATCH_STAY, fire);
		if (type != WIRE_EVENT_CHILDREN_CHANGED)
			gather(cl, s, WATCH_DEEP, fire);
		spot_drop_unused(cl, s);
	}
	while (type != WIRE_EVENT_CHILDREN_CHANGED && cl->watch.deep > 0 && len > 1) {
		while (path[len - 1] != '/' && len > 1)
			len--;
		if (len > 1)
			len--; /* the root keeps its / */
		s = spot_find(cl, path, len);
		if (s != NULL)
			gather(cl, s, WATCH_DEEP, fire);
	}
}

/* One event that was told. */
struct seen {
	int64_t zxid;
	int32_t type;
	uint32_t len;
	uint32_t again; /* passed over on this connection */
	uint32_t bytes; /* of all this */
	uint8_t path[];
};

static void seen_add(struct cl_watches *t, int64_t zxid, int32_t type, struct rt_slice path)
{
	if (!t->replaying && zxid > t->event_zxid)
		t->seen_len = 0;
	if (zxid > t->event_zxid)
		t->event_zxid = zxid;
	size_t bytes = (sizeof(struct seen) + path.len + 7) & ~(size_t)7;
	if (bytes > t->seen_cap - t->seen_len) {
		size_t cap = (t->seen_cap + bytes) * 2;
		uint8_t *p = cl_resize(t->seen, cap);
		if (p == NULL)
			return; /* then it may come a second time */
		t->seen = p;
		t->seen_cap = cap;
	}
	struct seen *s = (struct seen *)(void *)(t->seen + t->seen_len);
	*s = (struct seen){ zxid, type, path.len, 0, (uint32_t)bytes };
	memcpy(s->path, path.p, path.len);
	t->seen_len += bytes;
}

/* Whether an event that is replayed was told before. They come in the order of then, so the search goes on
 * where the last one was found. */
static bool seen_before(struct cl_watches *t, int64_t zxid, int32_t type, struct rt_slice path)
{
	size_t at = t->seen_at;
	for (size_t looked = 0; looked < t->seen_old;) {
		if (at >= t->seen_old)
			at = 0;
		struct seen *s = (struct seen *)(void *)(t->seen + at);
		at += s->bytes;
		looked += s->bytes;
		if (s->zxid == zxid && s->type == type && !s->again && s->len == path.len &&
			memcmp(s->path, path.p, path.len) == 0) {
			s->again = 1;
			t->seen_at = at;
			return true;
		}
	}
	return false;
}

/* An event that stands for all that the server has forgotten tells of its own path alone. To a recursive watch of that
 * path it says that anything below may have changed; one above has an event of its own. */
static void take_deep(struct rt_list *fire, uint32_t len, struct rt_list *ret_missed)
{
	rt_list_each (fire, l, next) {
		struct pando_watch *w = rt_list_entry(l, struct pando_watch, fire);
		if (w->kind != WATCH_DEEP)
			continue;
		rt_list_remove(&w->fire);
		if (w->spot->len == len)
			rt_list_append(ret_missed, &w->fire);
	}
}

static void tell_refusal(struct cl *cl, struct rt_slice path)
{
	struct cl_spot *s = spot_find(cl, path.p, path.len);
	if (s == NULL)
		return;
	struct rt_list fire;
	rt_list_init(&fire);
	gather(cl, s, WATCH_STAY, &fire);
	gather(cl, s, WATCH_DEEP, &fire);
	s->pending++; /* its path is still needed */
	uint32_t cut = s->absolute ? 0 : cl->config.chroot_len;
	struct pando_event event = { PANDO_EVENT_MISSED, s->len == cut ? "/" : s->path + cut, -1, NULL };
	call_all(cl, &fire, &event, true);
	s->pending--;
	spot_drop_unused(cl, s);
}

void watch_event(struct cl *cl, const struct wire_reply_header *h, struct rt_reader *r)
{
	struct wire_watcher_event e;
	if (wire_watcher_event_decode(r, &e) != 0 || e.path.len == 0 || e.path.p[0] != '/') {
		r->bad = true;
		return;
	}
	if (h->zxid > cl->last_zxid)
		cl->last_zxid = h->zxid;
	if (e.type == WIRE_EVENT_REFUSED)
		tell_refusal(cl, e.path);
	if (e.type < WIRE_EVENT_CREATED || e.type > WIRE_EVENT_CHILDREN_CHANGED)
		return;
	/* one without a zxid stands for all that the server has forgotten: there may be more behind it each
	 * time */
	if (cl->extended && h->zxid > 0) {
		if (cl->watch.replaying && seen_before(&cl->watch, h->zxid, e.type, e.path))
			return;
		seen_add(&cl->watch, h->zxid, e.type, e.path);
	}
	struct rt_list fire, missed;
	rt_list_init(&fire);
	rt_list_init(&missed);
	match(cl, e.type, e.path.p, e.path.len, &fire);
	if (cl->extended && h->zxid <= 0)
		take_deep(&fire, e.path.len, &missed);
	if (rt_list_empty(&fire) && rt_list_empty(&missed))
		return;
	/* the byte behind the path belongs to the next frame */
	uint8_t *path = cl->in.p + (e.path.p - cl->in.p);
	uint8_t behind = path[e.path.len];
	path[e.path.len] = 0;
	uint32_t cut = cl->config.chroot_len;
	if (cut > e.path.len || memcmp(path, cl->config.chroot, cut) != 0)
		cut = 0; /* what is watched outside of the chroot has its whole path */
	struct pando_event event = {
		.type = (enum pando_event_type)e.type,
		.path = e.path.len == cut ? "/" : (const char *)path + cut,
		.zxid = h->zxid > 0 ? h->zxid : -1,
	};
	fire_all(cl, &fire, &event);
	event.type = PANDO_EVENT_MISSED;
	fire_all(cl, &missed, &event);
	path[e.path.len] = behind;
}

/* Tells all watches of some kinds what concerns their own paths. */
static void tell_spots(struct cl *cl, enum pando_event_type type, enum watch_kind first)
{
	struct rt_list spots;
	rt_list_init(&spots);
	rt_list_move(&spots, &cl->watch.spots);
	while (!rt_list_empty(&spots)) {
		struct cl_spot *s = rt_list_entry(spots.next, struct cl_spot, all);
		rt_list_remove(&s->all);
		rt_list_append(&cl->watch.spots, &s->all);
		struct rt_list fire;
		rt_list_init(&fire);
		for (int kind = (int)first; kind <= WATCH_DEEP; kind++)
			if (kind != WATCH_EXISTS)
				gather(cl, s, (enum watch_kind)kind, &fire);
		if (type == PANDO_EVENT_ENDED)
			rt_list_each (&fire, l, next)
				(void)watch_off(cl, rt_list_entry(l, struct pando_watch, fire));
		s->pending++; /* its path is still needed */
		uint32_t cut = s->absolute ? 0 : cl->config.chroot_len;
		struct pando_event event = { type, s->len == cut ? "/" : s->path + cut, -1, NULL };
		fire_all(cl, &fire, &event);
		s->pending--;
		spot_drop_unused(cl, s);
	}
}

void watch_end_all(struct cl *cl)
{
	tell_spots(cl, PANDO_EVENT_ENDED, WATCH_DATA);
	cl->watch.seen_len = cl->watch.seen_old = 0;
	cl->watch.event_zxid = 0;
	cl->watch.replaying = false;
}

void watch_end_lasting(struct cl *cl) { tell_spots(cl, PANDO_EVENT_ENDED, WATCH_STAY); }

void watch_missed(struct cl *cl) { tell_spots(cl, PANDO_EVENT_MISSED, WATCH_STAY); }

/* --- again, on a new connection */

/* The lists of a set_watches2, in its order. */
static bool belongs(const struct cl_spot *s, int list)
{
	if (list < 2)
		return !rt_list_empty(&s->watches[0]) && s->missing == (list == 1);
	return !rt_list_empty(&s->watches[list - 1]);
}

static size_t spot_bytes(const struct cl_spot *s)
{
	size_t bytes = 0;
	for (int i = 0; i < WATCH_LISTS; i++)
		if (!rt_list_empty(&s->watches[i]))
			bytes += 4 + s->len;
	return bytes;
}

/* One packet, for the spots from *at on, which is moved behind the last that fitted. */
static int resume_packet(
	struct cl *cl, struct rt_list **at, uint8_t *bytes, size_t room, struct cl_request **ret)
{
	struct rt_list *end = *at;
	for (size_t need = 0; end != &cl->watch.spots; end = end->next) {
		need += spot_bytes(rt_list_entry(end, struct cl_spot, all));
		if (need > room)
			break;
	}
	struct rt_vec lists[5];
	struct rt_writer w = rt_writer_of(bytes, room);
	for (int i = 0; i < 5; i++) {
		lists[i] = (struct rt_vec){ .p = w.p };
		for (struct rt_list *l = *at; l != end; l = l->next) {
			const struct cl_spot *s = rt_list_entry(l, struct cl_spot, all);
			if (!belongs(s, i))
				continue;
			rt_put_slice(&w, rt_slice_of(s->path, s->len));
			lists[i].count++;
		}
		lists[i].bytes = (uint32_t)(w.p - lists[i].p);
	}
	ASSERT(!w.full);
	*at = end;
	struct wire_set_watches one = { cl->watch.since_zxid, lists[0], lists[1], lists[2] };
	struct wire_set_watches2 two = { cl->watch.since_zxid, lists[0], lists[1], lists[2],
		lists[3], lists[4] };
	bool stay = lists[3].count > 0 || lists[4].count > 0;
	struct cl_config any = cl->config;
	any.request_bytes = SIZE_MAX; /* what was set once can be set again */
	int err = request_new(&any, stay ? WIRE_OP_SET_WATCHES2 : WIRE_OP_SET_WATCHES,
		stay ? wire_set_watches2_size(&two) : wire_set_watches_size(&one), ret, &w);
	if (err == 0 && stay)
		wire_set_watches2_encode(&w, &two);
	else if (err == 0)
		wire_set_watches_encode(&w, &one);
	return err;
}

int watch_resume(struct cl *cl, struct rt_list *list)
{
	struct cl_watches *t = &cl->watch;
	size_t room = WATCH_PACKET_BYTES;
	bool any = false;
	rt_list_each (&t->spots, l, next) {
		size_t bytes = spot_bytes(rt_list_entry(l, struct cl_spot, all));
		any = any || bytes > 0;
		room = bytes > room ? bytes : room;
	}
	if (!any)
		return 0;
	uint8_t *bytes = cl_alloc(room);
	if (bytes == NULL)
		return PANDO_NO_MEMORY;
	int err = 0;
	for (struct rt_list *at = t->spots.next; at != &t->spots && err == 0;) {
		struct cl_request *r;
		err = resume_packet(cl, &at, bytes, room, &r);
		if (err == 0)
			rt_list_append(list, &r->in);
	}
	cl_release(bytes);
	t->replaying = cl->extended;
	return err;
}

void watch_link_lost(struct cl *cl)
{
	struct cl_watches *t = &cl->watch;
	/* While a replay is not over, what it began with holds on: some watches have seen more, others have
	 * not. */
	if (!t->replaying) {
		t->since_zxid = cl->reply_zxid;
		if (cl->extended && t->event_zxid - 1 > t->since_zxid)
			t->since_zxid = t->event_zxid - 1;
	}
	t->seen_old = t->seen_len;
	t->seen_at = 0;
	for (size_t at = 0; at < t->seen_len;) {
		struct seen *s = (struct seen *)(void *)(t->seen + at);
		s->again = 0;
		at += s->bytes;
	}
}

void watch_replayed(struct cl *cl)
{
	struct cl_watches *t = &cl->watch;
	if (!t->replaying)
		return;
	t->replaying = false;
	/* from here on only events of the newest zxid can come again */
	size_t kept = 0;
	for (size_t at = 0, bytes; at < t->seen_len; at += bytes) {
		const struct seen *s = (const struct seen *)(const void *)(t->seen + at);
		bytes = s->bytes;
		if (s->zxid == t->event_zxid) {
			memmove(t->seen + kept, t->seen + at, bytes);
			kept += bytes;
		}
	}
	t->seen_len = kept;
	t->seen_old = 0;
}

void watches_init(struct cl *cl)
{
	rt_list_init(&cl->watch.spots);
	rt_list_init(&cl->watch.all);
}

void watches_done(struct cl *cl)
{
	struct cl_watches *t = &cl->watch;
	rt_list_each (&t->all, l, next)
		watch_unref(rt_list_entry(l, struct pando_watch, all));
	rt_list_each (&t->spots, m, next2)
		cl_release(rt_list_entry(m, struct cl_spot, all));
	cl_release(t->slots);
	cl_release(t->seen);
}
