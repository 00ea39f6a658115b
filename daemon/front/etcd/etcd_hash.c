/* HashKV hashes this member's keys at one revision.
 *
 * The tree's digest would not do: it exists only for the present, changes with every session, and lets its reader
 * test guesses of other people's data. This is an ordinary read of all keys, so it shows nothing that the caller
 * may not read. Members of different releases are compared too, so the function must not change. */
#include "daemon/front/etcd/etcd_int.h"

#include <stdcountof.h>

#include "schema/runtime/rt_hash.h"

#define STEP_BYTES (1u << 20) /* that are hashed in one iteration of the event loop */

struct hashing {
	struct key_loan *pairs; /* that are left */
	struct port_part *kept;
	struct keys_header header;
	uint64_t hash;
	struct event step;
};

static uint64_t hash_pair(const struct keys_pair *pair, uint64_t hash)
{
	const int64_t numbers[] = { pair->create_revision, pair->mod_revision, pair->version,
		pair->lease };
	for (size_t i = 0; i < countof(numbers); i++)
		hash = rt_hash_u64((uint64_t)numbers[i], hash);
	return rt_hash(pair->value.p, pair->value.len, rt_hash(pair->key.p, pair->key.len, hash));
}

static void answer(struct rpc *call, const struct hashing *h)
{
	struct arena arena;
	arena_init(&arena);
	Etcdserverpb__HashKVResponse *out = ARENA_NEW(&arena, etcdserverpb__hash_kvresponse);
	out->header = rpc_header(call, &arena, h->header.revision);
	out->hash = (uint32_t)h->hash;
	out->compact_revision = h->header.compacted > 0 ? h->header.compacted : -1;
	out->hash_revision = call->number > 0 ? call->number : h->header.revision;
	rpc_answer(call, &out->base);
	arena_done(&arena);
}

static void on_step(evutil_socket_t fd, short what, void *arg)
{
	struct rpc *call = arg;
	struct hashing *h = call->state;
	for (size_t bytes = 0; h->pairs->count > 0 && bytes < STEP_BYTES;
		key_loan_pop(h->pairs, 1)) {
		struct key_item item = key_loan_at(h->pairs, 0);
		h->hash = hash_pair(&item.pair, h->hash);
		bytes += key_item_bytes(&item);
	}
	if (h->pairs->count > 0)
		MUST(evtimer_add(&h->step, &(struct timeval){ 0 }) == 0);
	else
		answer(call, h);
}

static void clean(struct rpc *call)
{
	struct hashing *h = call->state;
	evtimer_del(&h->step);
	key_loan_free(port_body_release(h->kept));
	rt_free(h);
}

static void on_read(struct rpc *call, struct arena *arena, struct port_reply *reply)
{
	if (!rpc_expect_ok(call, reply))
		return;
	struct hashing *h = call->state = rt_calloc(1, sizeof *h);
	h->header = reply->header;
	/* A long read shows the revision at which it began. */
	h->header.revision = etcd_txn_response(arena, &reply->body)
				     ->responses[0]
				     ->response_range->header->revision;
	h->pairs = key_loans_take(port_loans(call->etcd->port));
	h->kept = port_body_keep(&call->out, h->pairs);
	call->clean = clean;
	MUST(evtimer_assign(&h->step, call->etcd->base, on_step, call) == 0);
	event_active(&h->step, 0, 0);
	call->transport->wake(call);
}

void handle_hash_kv(struct rpc *call, struct arena *arena, const void *request)
{
	Etcdserverpb__RangeRequest *range = ARENA_NEW(arena, etcdserverpb__range_request);
	Etcdserverpb__TxnRequest *txn = kv_txn_new(arena);
	range->key = range->range_end = bytes_of_slice(rt_slice_of("", 1));
	range->revision = call->number =
		((const Etcdserverpb__CompactionRequest *)request)->revision;
	kv_txn_then(arena, txn, range);
	call->borrows = true;
	rpc_ask_txn(call, arena, txn, on_read);
}
