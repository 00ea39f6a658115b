/* A session's timeout never shrinks. A client counts on the timeout that it was last granted, and the answer to a
 * handshake that negotiates a shorter one may never reach it.
 *
 * The leader raises the timeout in the entry before it appends it, so members of any release apply it alike. It knows
 * every earlier handshake of the session: the applied ones from the session's clock, and the others from this table. */
#include "daemon/core/node/node_int.h"

#include "schema/runtime/rt_hash.h"
#include "schema/runtime/rt_mem.h"

/* The password is part of the key, so a handshake that apply will refuse has no effect on others. */
struct handshake {
	int64_t session_index; /* the session's id without its server */
	uint8_t passwd[LIMIT_PASSWD_BYTES];
	int32_t timeout_ms;
	uint64_t index;
};

static struct rt_reader body_of(struct rt_slice payload)
{
	ASSERT(payload.len >= DISK_ENTRY_HEADER_BYTES);
	return rt_reader_of(
		payload.p + DISK_ENTRY_HEADER_BYTES, payload.len - DISK_ENTRY_HEADER_BYTES);
}

static bool decode_attach(struct rt_slice payload, struct disk_entry_session_attach *ret)
{
	if (payload.p[0] != DISK_ENTRY_KIND_SESSION_ATTACH)
		return false;
	struct rt_reader r = body_of(payload);
	return disk_entry_session_attach_decode(&r, ret) == 0 &&
	       ret->passwd.len == LIMIT_PASSWD_BYTES;
}

static struct handshake handshake_of(
	int64_t id, const uint8_t *passwd, int32_t timeout_ms, uint64_t index)
{
	struct handshake h = { .session_index = id & STATE_SESSION_INDEX_MASK,
		.timeout_ms = timeout_ms,
		.index = index };
	memcpy(h.passwd, passwd, sizeof h.passwd);
	return h;
}

static bool decode(uint64_t index, struct rt_slice payload, struct handshake *ret)
{
	struct disk_entry_session_attach attach;
	struct disk_entry_session_open open;
	if (decode_attach(payload, &attach)) {
		*ret = handshake_of(attach.session_id, attach.passwd.p, attach.timeout_ms, index);
		return true;
	}
	if (payload.p[0] != DISK_ENTRY_KIND_SESSION_OPEN)
		return false;
	struct rt_reader r = body_of(payload);
	if (disk_entry_session_open_decode(&r, &open) != 0)
		return false;
	*ret = handshake_of((int64_t)index, open.passwd, open.timeout_ms, index);
	return true;
}

static uint32_t hash_of(const struct node *n, const struct handshake *h)
{
	return (uint32_t)rt_hash(h->passwd, sizeof h->passwd,
		rt_hash_u64((uint64_t)h->session_index, n->config.hash_seed));
}

static struct handshake *find(const struct node *n, const struct handshake *key)
{
	uint32_t hash = hash_of(n, key), at;
	struct handshake *h = rt_set_first(&n->unapplied_handshakes, hash, &at);
	while (h != NULL && (h->session_index != key->session_index ||
				    memcmp(h->passwd, key->passwd, sizeof h->passwd) != 0))
		h = rt_set_next(&n->unapplied_handshakes, hash, &at);
	return h;
}

/* Returns the longest timeout of the session's unapplied handshakes, including this one. */
static int32_t remember(struct node *n, const struct handshake *newest)
{
	struct handshake *h = find(n, newest);
	if (h == NULL) {
		h = rt_alloc(sizeof *h);
		*h = *newest;
		rt_set_add(&n->unapplied_handshakes, hash_of(n, h), h);
	}
	h->index = newest->index;
	if (h->timeout_ms < newest->timeout_ms)
		h->timeout_ms = newest->timeout_ms;
	return h->timeout_ms;
}

void timeouts_propose(struct node *n, uint8_t *payload, uint32_t bytes)
{
	struct handshake h;
	struct disk_entry_session_attach attach;
	if (!decode(raft_last_index(n->raft) + 1, rt_slice_of(payload, bytes), &h))
		return;
	int32_t logged_ms = remember(n, &h);
	if (!decode_attach(rt_slice_of(payload, bytes), &attach))
		return;
	const struct clock_session *s = clock_find(&n->clock, attach.session_id);
	attach.timeout_ms = s != NULL && s->timeout_ms > logged_ms ? s->timeout_ms : logged_ms;
	attach.passwd.p = h.passwd; /* the encoder must not copy from its own output */
	struct rt_writer w =
		rt_writer_of(payload + DISK_ENTRY_HEADER_BYTES, bytes - DISK_ENTRY_HEADER_BYTES);
	disk_entry_session_attach_encode(&w, &attach);
	ASSERT(!w.full);
}

void timeouts_applied(struct node *n, uint64_t index, struct rt_slice payload)
{
	struct handshake key;
	if (n->unapplied_handshakes.count == 0 || !decode(index, payload, &key))
		return;
	struct handshake *h = find(n, &key);
	if (h != NULL && h->index <= index) {
		rt_set_remove(&n->unapplied_handshakes, hash_of(n, h), h);
		rt_free(h);
	}
}

void timeouts_done(struct node *n)
{
	uint32_t at = 0;
	for (void *h; (h = rt_set_each(&n->unapplied_handshakes, &at)) != NULL;)
		rt_free(h);
	rt_set_done(&n->unapplied_handshakes);
}

void timeouts_lead(struct node *n)
{
	struct handshake h;
	timeouts_done(n);
	for (uint64_t i = n->applied + 1; i <= n->now.last_index; i++)
		if (decode(i, raft_entry_at(n->raft, i)->payload, &h))
			(void)remember(n, &h);
}
