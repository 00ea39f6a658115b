/* What this server's clients wait for, while another server leads, or none.
 *
 * F1  the list is in the order in which the entries have to reach the log; so each session's writes are
 * F2  a leader takes a stream's messages without gaps; so of what one server sent, it has a beginning
 * F3  a new stream begins with the oldest entry that was not applied here. What the leader had of it already it
 *     gets twice: apply knows a session's writes by their numbers; a handshake, by its nonce, the leader leaves out
 * F4  what another server has sent here, only that server sends to the next leader: it alone knows all that has to come
 *     before it
 *
 * An entry is known again, when it is applied, by what makes it the only one of its kind: that number, or nonce. */
#include "daemon/base/member.h"
#include "daemon/core/node/node_int.h"

#include "daemon/core/state/state_capture.h"
#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"
#include "schema/wire_gen.h"

struct key {
	int64_t session_id;
	uint32_t generation; /* 0 for a handshake */
	uint64_t number;     /* of the write; or the nonce */
};

struct waiting {
	struct rt_list link;
	uint32_t hash;
	struct key key;
	bool sent;   /* in this stream; or, by a leader, to its own log */
	bool logged; /* while forward_capture looks */
	struct rt_slice payload;
	struct raft_chunk *chunk;
	struct feed_origin origin;
};

/* False for an entry that no client waits for, or that apply could not decode. */
static bool key_of(struct rt_slice payload, struct key *ret)
{
	struct rt_reader r = rt_reader_of(payload.p, payload.len);
	struct disk_entry_header h;
	struct disk_entry_session_open open;
	struct disk_entry_session_attach attach;
	struct disk_entry_request request;
	struct wire_write_number number;
	if (disk_entry_header_decode(&r, &h) != 0)
		return false;
	switch (h.kind) {
	case DISK_ENTRY_KIND_SESSION_OPEN:
		if (disk_entry_session_open_decode(&r, &open) != 0)
			return false;
		*ret = (struct key){ .number = open.nonce };
		return true;
	case DISK_ENTRY_KIND_SESSION_ATTACH:
		if (disk_entry_session_attach_decode(&r, &attach) != 0)
			return false;
		*ret = (struct key){ .session_id = attach.session_id, .number = attach.nonce };
		return true;
	case DISK_ENTRY_KIND_REQUEST:
	case DISK_ENTRY_KIND_NUMBERED_REQUEST:
		if (disk_entry_request_decode(&r, &request) != 0 ||
			(h.kind == DISK_ENTRY_KIND_NUMBERED_REQUEST &&
				wire_write_number_decode(&r, &number) != 0))
			return false;
		*ret = (struct key){ request.session_id, request.generation, request.number };
		return true;
	default:
		return false;
	}
}

static uint32_t hash_of(const struct node *n, const struct key *k)
{
	uint64_t h = rt_hash_u64((uint64_t)k->session_id, n->config.hash_seed);
	return (uint32_t)rt_hash_u64(h ^ k->number, k->generation);
}

static struct waiting *find(const struct node *n, const struct key *k, uint32_t hash)
{
	uint32_t at;
	struct waiting *w = rt_set_first(&n->forward.by_key, hash, &at);
	while (w != NULL && (w->key.session_id != k->session_id || w->key.number != k->number ||
				    w->key.generation != k->generation))
		w = rt_set_next(&n->forward.by_key, hash, &at);
	return w;
}

void forward_init(struct node *n, uint64_t stream)
{
	struct node_forward *f = &n->forward;
	*f = (struct node_forward){ .stream = stream };
	rt_list_init(&f->all);
	rt_set_init(&f->by_key);
	f->next = &f->all;
}

static void waiting_free(struct waiting *w)
{
	raft_chunk_unref(w->chunk);
	rt_free(w);
}

void forward_clear(struct node *n)
{
	struct node_forward *f = &n->forward;
	rt_list_each (&f->all, link, next)
		waiting_free(rt_list_entry(link, struct waiting, link));
	rt_set_done(&f->by_key);
	rt_list_init(&f->all);
	f->next = &f->all;
	f->bytes = f->flight_bytes = 0;
}

void forward_done(struct node *n)
{
	forward_clear(n);
	rt_free(n->forward.handshakes);
}

static struct waiting *waiting_new(struct node *n, const struct key *key, uint32_t hash,
	struct rt_slice payload, struct raft_chunk *chunk, struct feed_origin origin)
{
	struct waiting *w = rt_alloc(sizeof *w);
	*w = (struct waiting){
		.hash = hash, .key = *key, .payload = payload, .chunk = chunk, .origin = origin
	};
	rt_list_init(&w->link);
	chunk->refs++;
	n->forward.bytes += payload.len;
	rt_set_add(&n->forward.by_key, hash, w);
	return w;
}

void forward_add(struct node *n, struct rt_slice payload, struct raft_chunk *chunk,
	struct feed_origin origin)
{
	struct node_forward *f = &n->forward;
	struct key key;
	if (!key_of(payload, &key))
		return;
	uint32_t hash = hash_of(n, &key);
	if (find(n, &key, hash) != NULL)
		return;
	struct waiting *w = waiting_new(n, &key, hash, payload, chunk, origin);
	rt_list_append(&f->all, &w->link); /* F1 */
	if (f->next == &f->all)
		f->next = &w->link;
}

/* F1: what is in the log is older than what waits to get there, and stands in the order in which it is there for the
 * first time. */
void forward_capture(struct node *n)
{
	struct node_forward *f = &n->forward;
	struct rt_list logged;
	struct key key;
	rt_list_init(&logged);
	for (uint64_t i = n->applied + 1; i <= n->now.last_index; i++) {
		const struct raft_entry *e = raft_entry_at(n->raft, i);
		if (!key_of(e->payload, &key))
			continue;
		uint32_t hash = hash_of(n, &key);
		struct waiting *w = find(n, &key, hash);
		if (w == NULL && e->origin.shard != FEED_NO_SHARD)
			w = waiting_new(n, &key, hash, e->payload, e->chunk, e->origin);
		if (w == NULL || w->logged)
			continue;
		if (!w->sent)
			f->flight_bytes += w->payload.len;
		w->sent = w->logged = true;
		rt_list_remove(&w->link);
		rt_list_append(&logged, &w->link);
	}
	rt_list_each (&logged, it, next)
		rt_list_entry(it, struct waiting, link)->logged = false;
	rt_list_move(&logged, &f->all);
	rt_list_move(&f->all, &logged);
	f->next = f->all.next;
	while (f->next != &f->all && rt_list_entry(f->next, struct waiting, link)->sent)
		f->next = f->next->next;
}

/* It waits no more. */
static void let_go(struct node *n, struct waiting *w)
{
	struct node_forward *f = &n->forward;
	f->bytes -= w->payload.len;
	if (w->sent)
		f->flight_bytes -= w->payload.len;
	if (f->next == &w->link)
		f->next = w->link.next;
	rt_list_remove(&w->link);
	rt_set_remove(&f->by_key, w->hash, w);
	waiting_free(w);
}

void forward_deposed(struct node *n)
{
	forward_capture(n);
	rt_list_each (&n->forward.all, link, next) {
		struct waiting *w = rt_list_entry(link, struct waiting, link);
		if (w->origin.shard == FEED_NO_SHARD)
			let_go(n, w); /* F4 */
	}
}

void forward_drop_handshakes(struct node *n)
{
	rt_list_each (&n->forward.all, link, next) {
		struct waiting *w = rt_list_entry(link, struct waiting, link);
		if (w->key.generation != 0 || w->origin.shard == FEED_NO_SHARD)
			continue;
		n->own_bytes -= n->own_bytes < w->payload.len ? n->own_bytes : w->payload.len;
		let_go(n, w);
	}
}

/* ---- handshakes that are in the log ---- */

static struct forward_handshake *handshake_place(struct node_forward *f, uint64_t nonce)
{
	return &f->handshakes[nonce % HANDSHAKES_KEPT];
}

static bool is_logged(struct node *n, const struct key *k)
{
	struct node_forward *f = &n->forward;
	if (k->generation != 0 || f->handshakes == NULL)
		return false;
	const struct forward_handshake *at = handshake_place(f, k->number);
	return at->index != 0 && at->nonce == k->number;
}

void forward_note(struct node *n, uint64_t index, struct rt_slice payload)
{
	struct node_forward *f = &n->forward;
	struct key key;
	if ((payload.p[0] != DISK_ENTRY_KIND_SESSION_OPEN &&
		    payload.p[0] != DISK_ENTRY_KIND_SESSION_ATTACH) ||
		n->member_count == 0 || !key_of(payload, &key))
		return;
	if (f->handshakes == NULL)
		f->handshakes = rt_calloc(HANDSHAKES_KEPT, sizeof *f->handshakes);
	*handshake_place(f, key.number) =
		(struct forward_handshake){ .nonce = key.number, .index = index };
}

void forward_lead(struct node *n)
{
	struct node_forward *f = &n->forward;
	/* what an earlier leadership appended may be gone */
	for (uint32_t i = 0; f->handshakes != NULL && i < HANDSHAKES_KEPT; i++)
		if (f->handshakes[i].index > n->applied)
			f->handshakes[i].index = 0;
	for (uint64_t i = n->applied + 1; i <= n->now.last_index; i++)
		forward_note(n, i, raft_entry_at(n->raft, i)->payload);
}

/* ---- on the way ---- */

void forward_again(struct node *n)
{
	struct node_forward *f = &n->forward;
	f->next = f->all.next; /* F3 */
	f->flight_bytes = 0;
	f->stream++;
	f->number = 0;
	rt_list_each (&f->all, link, next)
		rt_list_entry(link, struct waiting, link)->sent = false;
}

static void step_next(struct node *n, struct waiting *w)
{
	w->sent = true;
	n->forward.flight_bytes += w->payload.len;
	n->forward.next = w->link.next;
}

/* This server leads itself. The payload is copied: the log may be writing what was proposed once before. */
static void propose_all(struct node *n)
{
	while (forward_has_unsent(n)) {
		struct waiting *w = rt_list_entry(n->forward.next, struct waiting, link);
		step_next(n, w);
		if (is_logged(n, &w->key))
			continue;
		struct own_entry *x = own_new(w->payload.len);
		memcpy(x->payload, w->payload.p, w->payload.len);
		node_propose(n, x->payload, x->bytes, &x->chunk,
			(struct feed_origin){ .shard = FEED_NO_SHARD });
		raft_chunk_unref(&x->chunk);
	}
}

static void send_some(struct node *n)
{
	struct node_forward *f = &n->forward;
	struct peer_forward m = { .stream = f->stream, .number = ++f->number };
	struct rt_writer w =
		letter_begin(n, f->leader, PEER_MESSAGE_FORWARD, peer_forward_size(&m));
	peer_forward_encode(&w, &m);
	size_t bytes = 0;
	while (forward_has_unsent(n) && bytes < LIMIT_APPEND_BYTES) {
		struct waiting *x = rt_list_entry(f->next, struct waiting, link);
		w = letter_more(n, rt_slice_size(x->payload));
		rt_put_slice(&w, x->payload);
		raft_forwarding(n->raft, x->payload.len);
		bytes += x->payload.len;
		step_next(n, x);
	}
}

void forward_go_on(struct node *n)
{
	struct node_forward *f = &n->forward;
	uint32_t leader = n->now.has_leader ? n->now.leader : MEMBER_ID_NONE;
	if (f->leader != leader || f->term != n->now.term) {
		f->leader = leader;
		f->term = n->now.term;
		forward_again(n);
	}
	if (!forward_has_unsent(n))
		return;
	if (members_accept_clients(n))
		propose_all(n);
	else if (n->now.has_leader && leader != n->config.server_id)
		while (forward_has_unsent(n) && f->flight_bytes < n->config.budget.window_bytes)
			send_some(n);
}

struct feed_origin forward_applied(struct node *n, const struct raft_entry *e, struct feed_batch *fb)
{
	struct key key;
	struct waiting *w = n->forward.by_key.count > 0 && key_of(e->payload, &key)
				    ? find(n, &key, hash_of(n, &key))
				    : NULL;
	/* An origin stays with the payload as its shard proposed it, and never goes with a copy. */
	struct feed_origin origin = w != NULL ? w->origin : e->origin;
	struct rt_slice proposed = w != NULL ? w->payload : e->payload;
	if (origin.reads_bytes > 0)
		state_capture(n->state, rt_slice_of(proposed.p + proposed.len, origin.reads_bytes), origin, fb);
	if (w != NULL)
		let_go(n, w);
	return origin;
}

bool forward_has_attach(const struct node *n, int64_t session_id)
{
	rt_list_each (&n->forward.all, it, next) {
		const struct key *k = &rt_list_entry(it, struct waiting, link)->key;
		if (k->generation == 0 && (k->session_id == 0 || k->session_id == session_id))
			return true;
	}
	return false;
}

/* ---- at the leader ---- */

/* F2: whether the message is the next of its stream. */
static bool in_order(struct node *n, uint32_t from, const struct peer_forward *m)
{
	struct node_forward *f = &n->forward;
	uint32_t i = 0;
	while (i < f->source_count && f->sources[i].from != from)
		i++;
	if (i == NODE_MEMBERS_MAX) /* in the place of one that has left */
		for (i = 0; i < NODE_MEMBERS_MAX &&
			    members_place(n, f->sources[i].from) < n->member_count;)
			i++;
	if (i == NODE_MEMBERS_MAX)
		return false;
	struct forward_source *s = &f->sources[i];
	f->source_count += i == f->source_count;
	if (s->from != from)
		*s = (struct forward_source){ .from = from };
	if (m->number != 1 && (m->stream != s->stream || m->number != s->number + 1))
		return false;
	s->stream = m->stream;
	s->number = m->number;
	return true;
}

void forward_receive(struct node *n, const struct peer_header *h, struct rt_reader *r)
{
	struct peer_forward m;
	if (peer_forward_decode(r, &m) != 0 || h->term != n->now.term || !n->leads ||
		!in_order(n, h->from, &m) || rt_left(r) == 0)
		return;
	struct own_entry *x = own_new(rt_left(r));
	memcpy(x->payload, r->p, x->bytes);
	struct rt_reader each = rt_reader_of(x->payload, x->bytes);
	while (rt_left(&each) > 0) {
		struct rt_slice payload = rt_get_slice(&each);
		struct key key;
		/* what is no client's entry, or no entry, is not for a server to send */
		if (each.bad || payload.p == NULL || !key_of(payload, &key))
			break;
		if (is_logged(n, &key))
			continue;
		uint8_t *p = x->payload + (payload.p - x->payload);
		/* while leadership is handed over, it waits here as well: it may remain */
		if (members_accept_clients(n) && !forward_has_unsent(n))
			node_propose(n, p, payload.len, &x->chunk,
				(struct feed_origin){ .shard = FEED_NO_SHARD });
		else
			forward_add(n, payload, &x->chunk,
				(struct feed_origin){ .shard = FEED_NO_SHARD });
	}
	raft_chunk_unref(&x->chunk);
	raft_forwarded(n->raft, h->from);
}
