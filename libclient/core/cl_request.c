/* Making requests: from arguments to the bytes that will be sent. Nothing here touches the machine, so any
 * thread may. */
#include <string.h>

#include "libclient/core/cl_int.h"
#include "schema/runtime/rt_acl.h"

/* --- arguments */

uint8_t *temp_get(struct temp *t, size_t bytes)
{
	t->p = bytes <= sizeof t->small ? t->small : cl_alloc(bytes);
	return t->p;
}

void temp_done(struct temp *t)
{
	if (t->p != t->small)
		cl_release(t->p);
}

int path_get(struct temp *t, const struct cl_config *config, const char *path, struct rt_slice *ret)
{
	t->p = NULL;
	if (path == NULL || path[0] != '/')
		return PANDO_INVALID;
	size_t len = strlen(path);
	if (len > config->request_bytes)
		return PANDO_TOO_LARGE;
	if (config->chroot_len == 0) {
		*ret = rt_slice_of(path, len);
		return 0;
	}
	if (len == 1)
		len = 0; /* the chroot itself */
	uint8_t *p = temp_get(t, config->chroot_len + len);
	if (p == NULL)
		return PANDO_NO_MEMORY;
	memcpy(p, config->chroot, config->chroot_len);
	memcpy(p + config->chroot_len, path, len);
	*ret = rt_slice_of(p, config->chroot_len + len);
	return 0;
}

int data_get(const struct cl_config *config, const void *data, size_t len, struct rt_slice *ret)
{
	if (data == NULL && len != 0)
		return PANDO_INVALID;
	if (len > config->request_bytes)
		return PANDO_TOO_LARGE;
	*ret = rt_slice_of(data, len);
	return 0;
}

static struct wire_acl acl_entry(const struct pando_acl *a)
{
	return (struct wire_acl){ a->perms,
		{ rt_slice_str(a->scheme), rt_slice_str(a->id != NULL ? a->id : "") } };
}

int acl_get(struct temp *t, const struct pando_acl *acl, struct rt_vec *ret)
{
	size_t bytes = 0;
	int32_t count = 0;
	t->p = NULL;
	*ret = rt_open_acl();
	if (acl == NULL)
		return 0;
	for (const struct pando_acl *a = acl; a->scheme != NULL; a++, count++) {
		if (strnlen(a->scheme, 1 << 20) == 1 << 20 || count == 1 << 20)
			return PANDO_INVALID;
		struct wire_acl e = acl_entry(a);
		bytes += wire_acl_size(&e);
	}
	if (count == 0)
		return PANDO_INVALID;
	if (temp_get(t, bytes) == NULL)
		return PANDO_NO_MEMORY;
	struct rt_writer w = rt_writer_of(t->p, bytes);
	for (const struct pando_acl *a = acl; a->scheme != NULL; a++) {
		struct wire_acl e = acl_entry(a);
		wire_acl_encode(&w, &e);
	}
	ASSERT(!w.full);
	*ret = (struct rt_vec){ t->p, (uint32_t)bytes, count };
	return 0;
}

/* --- requests as such */

static bool reads(int32_t op)
{
	return op == WIRE_OP_EXISTS || op == WIRE_OP_GET_DATA || op == WIRE_OP_GET_CHILDREN2 ||
	       op == WIRE_OP_GET_ACL || op == WIRE_OP_GET_ALL_CHILDREN_NUMBER ||
	       op == WIRE_OP_GET_EPHEMERALS || op == WIRE_OP_MULTI_READ;
}

int request_new(const struct cl_config *config, int32_t op, size_t len, struct cl_request **ret,
	struct rt_writer *ret_w)
{
	return request_with_values(config, op, len, 0, ret, ret_w);
}

int request_with_values(const struct cl_config *config, int32_t op, size_t len, size_t value_bytes,
	struct cl_request **ret, struct rt_writer *ret_w)
{
	if (!keys_frame_fits(WIRE_REQUEST_HEADER_BYTES + len, value_bytes, config->request_bytes))
		return PANDO_TOO_LARGE;
	struct cl_request *r = cl_alloc(sizeof *r + FRAME_ROOM + len);
	if (r == NULL)
		return PANDO_NO_MEMORY;
	*r = (struct cl_request){
		.op = op,
		.timeout_ms = config->request_timeout_ms,
		.body_len = (uint32_t)len,
		.value_bytes = (uint32_t)value_bytes,
		.bytes = (uint32_t)(sizeof *r + FRAME_ROOM + len),
	};
	rt_list_init(&r->in);
	r->due.kind = DUE_REQUEST;
	if (reads(op) && __atomic_load_n(&config->linearizable, __ATOMIC_RELAXED))
		r->flags |= REQUEST_AFTER_SYNC;
	if (reads(op) && !config->has_unordered_reads)
		r->flags |= REQUEST_ORDERED;
	*ret = r;
	*ret_w = rt_writer_of(r->frame + FRAME_ROOM, len);
	return 0;
}

void cl_request_set(struct cl_request *r, int timeout_ms, pando_done_fn *done, void *arg)
{
	if (timeout_ms != 0)
		r->timeout_ms = timeout_ms;
	r->done = done;
	r->arg = arg;
}

struct cl_post *cl_request_post(struct cl_request *r) { return &r->post; }

struct cl_request *cl_request_of_post(struct cl_post *post)
{
	return rt_list_entry(post, struct cl_request, post);
}

void cl_request_free(struct cl_request *r)
{
	if (r->watch != NULL)
		watch_unref(r->watch);
	if (r->parts != NULL) {
		cl_release(r->parts->part);
		cl_release(r->parts->reply);
		cl_release(r->parts);
	}
	cl_release(r->own_spot);
	cl_release(r);
}

void cl_request_refuse(struct cl_request *r, struct pando *handle, int result)
{
	if (r->done != NULL)
		r->done(handle, &(struct pando_reply){ .result = result }, r->arg);
	cl_request_free(r);
}

size_t cl_reply_bound(const struct cl_request *r)
{
	if (!(r->flags & REQUEST_WRITE))
		return 0;
	/* Paths come back with ten digits more, each with a zero, and places are rounded up. */
	size_t parts = r->parts != NULL ? r->parts->count : 0;
	size_t one = sizeof(struct pando_reply) + sizeof(struct pando_stat) + 32;
	return one * (parts + 1) + r->body_len;
}

/* --- writes */

/* The operation and the record that a node asks for. */
static int create_op(const struct pando_node *node, int32_t *ret_op, int32_t *ret_flags)
{
	unsigned f = node->flags;
	if (f == PANDO_TEMPLATE && node->ttl_ms == 0) {
		*ret_op = WIRE_OP_CREATE;
		*ret_flags = WIRE_CREATE_MODE_EPHEMERAL_TEMPLATE;
		return 0;
	}
	if ((f & ~7U) != 0 || node->ttl_ms < 0)
		return PANDO_INVALID;
	if (f & PANDO_CONTAINER) {
		*ret_op = WIRE_OP_CREATE_CONTAINER;
		*ret_flags = WIRE_CREATE_MODE_CONTAINER;
		return f == PANDO_CONTAINER && node->ttl_ms == 0 ? 0 : PANDO_INVALID;
	}
	if (node->ttl_ms > 0) {
		*ret_op = WIRE_OP_CREATE_TTL;
		*ret_flags = f & PANDO_SEQUENTIAL ? WIRE_CREATE_MODE_PERSISTENT_SEQUENTIAL_WITH_TTL
						  : WIRE_CREATE_MODE_PERSISTENT_WITH_TTL;
		return f & PANDO_EPHEMERAL ? PANDO_INVALID : 0;
	}
	*ret_op = WIRE_OP_CREATE;
	*ret_flags = (int32_t)f;
	return 0;
}

int create_get(struct create_body *b, const struct cl_config *config, const char *path,
	const struct pando_node *node)
{
	static const struct pando_node empty;
	if (node == NULL)
		node = &empty;
	struct wire_create_ttl_request *t = &b->with_ttl;
	b->path.p = b->acl.p = NULL;
	int err = create_op(node, &b->op, &t->flags);
	if (err == 0)
		err = data_get(config, node->data, node->data_len, &t->data);
	t->acl = rt_inherited_acl();
	if (err == 0 && node->acl != NULL)
		err = acl_get(&b->acl, node->acl, &t->acl);
	if (err == 0)
		err = path_get(&b->path, config, path, &t->path);
	if (err != 0) {
		create_done(b);
		return err;
	}
	t->ttl_ms = node->ttl_ms;
	b->is_ephemeral = (node->flags & (PANDO_EPHEMERAL | PANDO_TEMPLATE)) != 0;
	b->plain = (struct wire_create_request){ t->path, t->data, t->acl, t->flags };
	b->size = b->op == WIRE_OP_CREATE_TTL ? wire_create_ttl_request_size(t)
					      : wire_create_request_size(&b->plain);
	return 0;
}

void create_encode(struct rt_writer *w, const struct create_body *b)
{
	if (b->op == WIRE_OP_CREATE_TTL)
		wire_create_ttl_request_encode(w, &b->with_ttl);
	else
		wire_create_request_encode(w, &b->plain);
}

void create_done(struct create_body *b)
{
	temp_done(&b->path);
	temp_done(&b->acl);
}

int cl_make_create(const struct cl_config *config, const char *path, const struct pando_node *node,
	struct cl_request **ret)
{
	struct create_body b;
	struct rt_writer w;
	int err = create_get(&b, config, path, node);
	if (err != 0)
		return err;
	err = request_new(config, b.op, b.size, ret, &w);
	if (err == 0) {
		create_encode(&w, &b);
		(*ret)->flags |= REQUEST_WRITE | (b.is_ephemeral ? REQUEST_EPHEMERAL : 0);
	}
	create_done(&b);
	return err;
}

int cl_make_delete(
	const struct cl_config *config, const char *path, int version, struct cl_request **ret)
{
	struct temp t;
	struct rt_writer w;
	struct wire_delete_request b = { .version = version };
	int err = path_get(&t, config, path, &b.path);
	if (err == 0)
		err = request_new(config, WIRE_OP_DELETE, wire_delete_request_size(&b), ret, &w);
	if (err == 0) {
		wire_delete_request_encode(&w, &b);
		(*ret)->flags |= REQUEST_WRITE;
	}
	temp_done(&t);
	return err;
}

int cl_make_set(const struct cl_config *config, const char *path, const void *data, size_t data_len,
	int version, struct cl_request **ret)
{
	struct temp t;
	struct rt_writer w;
	struct wire_set_data_request b = { .version = version };
	int err = path_get(&t, config, path, &b.path);
	if (err == 0)
		err = data_get(config, data, data_len, &b.data);
	if (err == 0)
		err = request_new(
			config, WIRE_OP_SET_DATA, wire_set_data_request_size(&b), ret, &w);
	if (err == 0) {
		wire_set_data_request_encode(&w, &b);
		(*ret)->flags |= REQUEST_WRITE;
	}
	temp_done(&t);
	return err;
}

int cl_make_set_acl(const struct cl_config *config, const char *path, const struct pando_acl *acl,
	int version, struct cl_request **ret)
{
	struct temp t, list;
	struct rt_writer w;
	struct wire_set_acl_request b = { .version = version };
	list.p = NULL;
	int err = path_get(&t, config, path, &b.path);
	if (err == 0)
		err = acl_get(&list, acl, &b.acl);
	if (err == 0)
		err = request_new(config, WIRE_OP_SET_ACL, wire_set_acl_request_size(&b), ret, &w);
	if (err == 0) {
		wire_set_acl_request_encode(&w, &b);
		(*ret)->flags |= REQUEST_WRITE;
	}
	temp_done(&t);
	temp_done(&list);
	return err;
}

int cl_make_reconfig(const struct cl_config *config, const struct pando_members *members,
	struct cl_request **ret)
{
	static const struct pando_members none;
	const struct pando_members *m = members != NULL ? members : &none;
	if ((m->all == NULL) == (m->joining == NULL && m->leaving == NULL))
		return PANDO_INVALID;
	struct wire_reconfig_request b = { .config_version = m->version };
	if (m->joining != NULL)
		b.joining_servers = rt_slice_str(m->joining);
	if (m->leaving != NULL)
		b.leaving_servers = rt_slice_str(m->leaving);
	if (m->all != NULL)
		b.new_members = rt_slice_str(m->all);
	struct rt_writer w;
	int err = request_new(config, WIRE_OP_RECONFIG, wire_reconfig_request_size(&b), ret, &w);
	if (err == 0) {
		wire_reconfig_request_encode(&w, &b);
		(*ret)->flags |= REQUEST_WRITE;
	}
	return err;
}

int cl_make_wait(const struct cl_config *config, struct cl_request **ret)
{
	struct rt_writer w;
	return request_new(config, CL_OP_WAIT, 0, ret, &w);
}

int cl_make_end(const struct cl_config *config, struct cl_request **ret)
{
	struct rt_writer w;
	return request_new(config, WIRE_OP_CLOSE_SESSION, 0, ret, &w);
}

/* --- reads */

int request_add_watch(
	struct cl_request *r, struct pando_watch *watch, enum watch_kind kind, struct rt_slice path)
{
	if (watch == NULL)
		return 0;
	r->own_spot = spot_new(path, r->flags & REQUEST_ABSOLUTE);
	if (r->own_spot == NULL)
		return PANDO_NO_MEMORY;
	watch_ref(watch);
	r->watch = watch;
	r->watch_kind = (uint8_t)kind;
	return 0;
}

int cl_make_read(const struct cl_config *config, enum cl_read what, const char *path,
	struct pando_watch *watch, struct cl_request **ret)
{
	static const struct {
		int32_t op;
		enum watch_kind watch;
	} of[] = {
		[CL_EXISTS] = { WIRE_OP_EXISTS, WATCH_EXISTS },
		[CL_GET] = { WIRE_OP_GET_DATA, WATCH_DATA },
		[CL_CHILDREN] = { WIRE_OP_GET_CHILDREN2, WATCH_CHILDREN },
		[CL_GET_CONFIG] = { WIRE_OP_GET_DATA, WATCH_DATA },
	};
	struct temp t = { .p = NULL };
	struct rt_writer w;
	struct wire_path_watch_request b = { .watch = watch != NULL };
	int err = 0;
	if (what == CL_GET_CONFIG)
		b.path = rt_slice_str("/zookeeper/config");
	else
		err = path_get(&t, config, path, &b.path);
	struct cl_request *r = NULL;
	if (err == 0)
		err = request_new(config, of[what].op, wire_path_watch_request_size(&b), &r, &w);
	if (err == 0) {
		wire_path_watch_request_encode(&w, &b);
		if (what == CL_GET_CONFIG)
			r->flags |= REQUEST_ABSOLUTE;
		err = request_add_watch(r, watch, of[what].watch, b.path);
	}
	temp_done(&t);
	if (err == 0)
		*ret = r;
	else if (r != NULL)
		cl_request_free(r);
	return err;
}

int cl_make_add_watch(const struct cl_config *config, const char *path, bool recursive,
	struct pando_watch *watch, struct cl_request **ret)
{
	struct temp t;
	struct rt_writer w;
	struct wire_add_watch_request b = { .mode = recursive };
	int err = path_get(&t, config, path, &b.path);
	struct cl_request *r = NULL;
	if (err == 0)
		err = request_new(
			config, WIRE_OP_ADD_WATCH, wire_add_watch_request_size(&b), &r, &w);
	if (err == 0) {
		wire_add_watch_request_encode(&w, &b);
		err = request_add_watch(r, watch, recursive ? WATCH_DEEP : WATCH_STAY, b.path);
	}
	temp_done(&t);
	if (err == 0)
		*ret = r;
	else if (r != NULL)
		cl_request_free(r);
	return err;
}

/* The records of these four are a path and nothing else. */
int cl_make_path(const struct cl_config *config, enum cl_path_op what, const char *path,
	struct cl_request **ret)
{
	static const int32_t op[] = {
		[CL_SYNC] = WIRE_OP_SYNC,
		[CL_COUNT] = WIRE_OP_GET_ALL_CHILDREN_NUMBER,
		[CL_EPHEMERALS] = WIRE_OP_GET_EPHEMERALS,
		[CL_GET_ACL] = WIRE_OP_GET_ACL,
	};
	struct temp t;
	struct rt_writer w;
	struct wire_sync_request b;
	/* Ephemeral nodes are found by the text that their paths begin with: "/" has to stay below the
	 * chroot. */
	bool below = what == CL_EPHEMERALS && path != NULL && strcmp(path, "/") == 0;
	int err = path_get(&t, config, below ? "//" : path, &b.path);
	if (err == 0 && below)
		b.path.len--;
	if (err == 0)
		err = request_new(config, op[what], wire_sync_request_size(&b), ret, &w);
	if (err == 0)
		wire_sync_request_encode(&w, &b);
	temp_done(&t);
	return err;
}

int cl_make_all_ephemerals(
	const struct cl_config *config, const char *path, struct cl_request **ret)
{
	struct temp t;
	struct rt_writer w;
	struct wire_get_ephemerals_request b;
	int err = path_get(&t, config, path, &b.prefix_path);
	if (err == 0)
		err = request_new(config, WIRE_OP_GET_EPHEMERALS,
			wire_get_ephemerals_request_size(&b) + WIRE_EPHEMERALS_SCOPE_BYTES, ret, &w);
	if (err == 0) {
		wire_get_ephemerals_request_encode(&w, &b);
		wire_ephemerals_scope_encode(&w, &(struct wire_ephemerals_scope){ true });
		(*ret)->needs = PANDO_ALL_EPHEMERALS;
	}
	temp_done(&t);
	return err;
}

int cl_make_my_subtrees(const struct cl_config *config, struct cl_request **ret)
{
	struct rt_writer w;
	int err = request_new(config, WIRE_OP_WHO_AM_I, WIRE_WHO_AM_I_REQUEST_BYTES, ret, &w);
	if (err == PANDO_OK)
		wire_who_am_i_request_encode(&w, &(struct wire_who_am_i_request){ .with_subtrees = true });
	return err;
}

int cl_make_who_am_i(const struct cl_config *config, struct cl_request **ret)
{
	struct rt_writer w;
	return request_new(config, WIRE_OP_WHO_AM_I, 0, ret, &w);
}

int cl_make_backup(const struct cl_config *config, int64_t part, struct cl_request **ret)
{
	struct rt_writer w;
	if (part < 0)
		return PANDO_INVALID;
	int err = request_new(config, WIRE_OP_PANDO_BACKUP, WIRE_BACKUP_REQUEST_BYTES, ret, &w);
	if (err == 0)
		wire_backup_request_encode(&w, &(struct wire_backup_request){ part });
	return err;
}

int cl_make_terminate(
	const struct cl_config *config, int64_t session_id, bool now, struct cl_request **ret)
{
	struct rt_writer w;
	int err = request_new(
		config, WIRE_OP_PANDO_TERMINATE_SESSION, WIRE_TERMINATE_REQUEST_BYTES, ret, &w);
	if (err == 0)
		wire_terminate_request_encode(&w, &(struct wire_terminate_request){ session_id, now });
	return err;
}

int cl_make_purge(const struct cl_config *config, const char *path, struct cl_request **ret)
{
	struct temp t;
	struct rt_writer w;
	struct wire_history_purge_request b;
	int err = path_get(&t, config, path, &b.path);
	if (err == 0)
		err = request_new(config, WIRE_OP_PANDO_HISTORY_PURGE,
			wire_history_purge_request_size(&b), ret, &w);
	if (err == 0)
		wire_history_purge_request_encode(&w, &b);
	temp_done(&t);
	return err;
}

int cl_make_auth(const struct cl_config *config, const char *scheme, const void *credential,
	size_t len, struct cl_request **ret)
{
	struct wire_auth_packet b = { 0 };
	if (scheme == NULL)
		return PANDO_INVALID;
	b.scheme = rt_slice_str(scheme);
	int err = data_get(config, credential, len, &b.credential);
	struct rt_writer w;
	if (err == 0)
		err = request_new(config, WIRE_OP_AUTH, wire_auth_packet_size(&b), ret, &w);
	if (err == 0)
		wire_auth_packet_encode(&w, &b);
	return err;
}

void cl_request_unorder(struct cl_request *r) { r->flags &= (uint16_t)~REQUEST_ORDERED; }
