/* The key that encrypts tokens is kept with the accounts, where members of older releases find it too. If the ensemble
 * has none, the first login that needs it stores one.
 *
 * Only the super user may write there, and a caller whose token cannot be read yet has no login at all. So the server
 * makes these requests in its own name. Nothing in them comes from the caller. */
#include "daemon/front/etcd/etcd_int.h"

#include "schema/runtime/rt_auto.h"

struct token_key_wait {
	struct port_login *login; /* the server's */
	bool creates, has_written;
	rpc_step_fn *next;
};

static port_reply_fn on_reply;

bool token_key_is_known(const struct etcd *etcd)
{
	struct accounts_key key;
	bool is_known = etcd->options.token_key(etcd->options.arg, &key);
	explicit_bzero(&key, sizeof key);
	return is_known;
}

void token_key_cancel(struct rpc *call)
{
	if (call->key_wait == NULL)
		return;
	port_cancel(&call->request);
	port_login_put(call->key_wait->login);
	rt_free(call->key_wait);
	call->key_wait = NULL;
}

static void go_on(struct rpc *call)
{
	rpc_step_fn *next = call->key_wait->next;
	token_key_cancel(call);
	next(call);
}

/* A draft gets a key when it is printed. False if that fails. */
static bool write_key(struct rpc *call, const struct etcd_super_node *old)
{
	struct accounts_draft draft = { 0 };
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	struct rt_slice old_text = old->exists ? rt_slice_of(old->text.p, old->text.len)
					       : rt_slice_str(ACCOUNTS_EMPTY_TEXT);
	bool good = accounts_draft_init(&draft, old_text, NULL) &&
		    accounts_draft_print(&draft, &text) == NULL;
	call->key_wait->has_written = true;
	if (good)
		port_send_frame(call->key_wait->login, WIRE_OP_PANDO_DELEGATED,
			auth_write_frame(ACCOUNTS_PATH, old, rt_slice_of(text.p, text.len)),
			&call->request, on_reply);
	accounts_draft_done(&draft);
	return good;
}

static void create_key(struct rpc *call)
{
	struct etcd_access old;
	call->etcd->options.access(call->etcd->options.arg, &old);
	if (call->key_wait->has_written || !write_key(call, &old.accounts))
		rpc_finish(call,
			ETCD_STATUS(FAILED_PRECONDITION,
				"pando: the key for tokens cannot be stored in " ACCOUNTS_PATH
				"; `pando user mode optional` creates it, or says why it cannot"));
	rt_buf_done(&old.accounts.text);
	rt_buf_done(&old.policy.text);
}

/* If another writer of the accounts came first, this member has applied that write, which has stored a key too. */
static void on_reply(struct port_request *request, struct port_reply *reply)
{
	struct rpc *call = rt_list_entry(request, struct rpc, request);
	if (reply->err == ZK_CONNECTION_LOSS && !rpc_expect_ok(call, reply))
		return;
	if (call->key_wait->creates && !token_key_is_known(call->etcd))
		create_key(call);
	else
		go_on(call);
}

void token_key_await(struct rpc *call, bool creates, rpc_step_fn *next)
{
	ASSERT(call->key_wait == NULL);
	const struct http_identity super = { rt_slice_str(POLICY_SUPER), rt_slice_str("") };
	const struct http_caller server = { "127.0.0.1", "pandod", .identities = &super,
		.identity_count = 1 };
	struct port_client *client = port_client_new(call->etcd->port, &server, NULL, NULL);
	call->key_wait = rt_alloc(sizeof *call->key_wait);
	*call->key_wait = (struct token_key_wait){ port_login_get(client, (struct rt_slice){ 0 }),
		creates, .next = next };
	port_client_free(client);
	struct port_frame frame = port_frame_new(0);
	RT_PUT(&frame.bytes, wire_sync_request, rt_slice_str("/"));
	call->request.defer_ms = PORT_DEFER_MS;
	port_send_frame(call->key_wait->login, WIRE_OP_SYNC, frame, &call->request, on_reply);
}
