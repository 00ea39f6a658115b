/* Snapshot streams a backup, followed by the trailer without which etcdctl discards the file.
 *
 * The shard decides who may have a backup, and ties it to a connection. The call's watcher is that connection: it is
 * paused while the client lags, and closing it abandons the backup. */
#include "daemon/front/etcd/etcd_int.h"

#include "common/backup/backup_trailer.h"

static struct etcd_status status_of(struct rpc *call, const struct port_reply *reply)
{
	if (reply->err == ZK_SYSTEM_ERROR || reply->err == ZK_BAD_ARGUMENTS)
		return ETCD_STATUS(
			INTERNAL, "pando: the backup has failed; the member's log says why");
	return rpc_status_of(call, reply);
}

static void ask_for_part(struct rpc *call, struct arena *arena);

static void take_part(struct rpc *call, struct arena *arena, struct rt_slice part)
{
	uint8_t end[BACKUP_TRAILER_BYTES_MAX];
	Etcdserverpb__SnapshotResponse *out = ARENA_NEW(arena, etcdserverpb__snapshot_response);
	if (part.len == 0) {
		out->blob = bytes_of_slice(backup_trailer_finish(call->state, end));
		rpc_answer(call, &out->base);
		return;
	}
	backup_trailer_add(call->state, part);
	out->blob = bytes_of_slice(part);
	if (rpc_send(call, &out->base))
		ask_for_part(call, arena);
}

static void on_part(struct port_request *request, struct port_reply *reply)
{
	struct rpc *call = rt_list_entry(request, struct rpc, request);
	if (reply->err != ZK_OK) {
		rpc_finish(call, status_of(call, reply));
		return;
	}
	struct wire_backup_response response;
	struct arena arena;
	PORT_DECODE(&reply->body, wire_backup_response, &response);
	arena_init(&arena);
	take_part(call, &arena, response.part);
	arena_done(&arena);
}

static void ask_for_part(struct rpc *call, struct arena *arena)
{
	call->request.defer_ms = call->number == 0 ? PORT_DEFER_MS : 0;
	port_watcher_send(call->watcher, WIRE_OP_PANDO_BACKUP,
		ARENA_ENCODE(arena, wire_backup_request, call->number++), &call->request, on_part);
}

/* A request is always under way, and reports the loss. */
static void on_lost(void *call, int32_t err) {}

static void clean(struct rpc *call) { backup_trailer_free(call->state); }

void handle_snapshot(struct rpc *call, struct arena *arena, const void *request)
{
	static const struct port_watcher_hooks hooks = { .on_lost = on_lost };
	call->state = backup_trailer_new();
	call->clean = clean;
	call->watcher = port_watcher_new(call->login, &hooks, call);
	ask_for_part(call, arena);
}
