/* Several operations that are one: building the request, and the places for what comes of it. */
#include <string.h>

#include "libclient/core/cl_int.h"

struct pando_multi {
	const struct cl_config *config;
	int err; /* the first that was met */
	bool reads, writes;
	uint8_t *bytes;
	size_t len, cap;
	int32_t *ops;
	uint32_t count, ops_cap;
};

struct pando_multi *cl_multi_new(const struct cl_config *config)
{
	struct pando_multi *m = cl_alloc0(sizeof *m);
	if (m != NULL)
		m->config = config;
	return m;
}

void pando_multi_free(struct pando_multi *m)
{
	if (m == NULL)
		return;
	cl_release(m->bytes);
	cl_release(m->ops);
	cl_release(m);
}

static int fail(struct pando_multi *m, int err)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	if (err != 0 && m->err == 0)
		m->err = err;
	return err;
}

/* Room for an operation with a record of `len` bytes, and its header before it. */
static int op_add(struct pando_multi *m, int32_t op, size_t len, struct rt_writer *ret_w)
{
	size_t need = m->len + WIRE_MULTI_HEADER_BYTES + len;
	if (need > m->config->request_bytes)
		return PANDO_TOO_LARGE;
	if (need > m->cap) {
		size_t cap = need * 2;
		uint8_t *p = cl_resize(m->bytes, cap);
		if (p == NULL)
			return PANDO_NO_MEMORY;
		m->bytes = p;
		m->cap = cap;
	}
	if (m->count == m->ops_cap) {
		uint32_t cap = m->ops_cap != 0 ? m->ops_cap * 2 : 8;
		int32_t *p = cl_resize(m->ops, cap * sizeof *p);
		if (p == NULL)
			return PANDO_NO_MEMORY;
		m->ops = p;
		m->ops_cap = cap;
	}
	m->ops[m->count++] = op;
	*ret_w = rt_writer_of(m->bytes + m->len, need - m->len);
	m->len = need;
	wire_multi_header_encode(ret_w, &(struct wire_multi_header){ .type = op, .err = -1 });
	return 0;
}

int pando_multi_create(struct pando_multi *m, const char *path, const struct pando_node *node)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct create_body b;
	struct rt_writer w;
	int err = create_get(&b, m->config, path, node);
	if (err != 0)
		return fail(m, err);
	err = op_add(m, b.op, b.size, &w);
	if (err == 0)
		create_encode(&w, &b);
	create_done(&b);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_delete(struct pando_multi *m, const char *path, int version)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_delete_request b = { .version = version };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, WIRE_OP_DELETE, wire_delete_request_size(&b), &w);
	if (err == 0)
		wire_delete_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_set(
	struct pando_multi *m, const char *path, const void *data, size_t data_len, int version)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_set_data_request b = { .version = version };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = data_get(m->config, data, data_len, &b.data);
	if (err == 0)
		err = op_add(m, WIRE_OP_SET_DATA, wire_set_data_request_size(&b), &w);
	if (err == 0)
		wire_set_data_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_check(struct pando_multi *m, const char *path, int version)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_check_version_request b = { .version = version };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, WIRE_OP_CHECK, wire_check_version_request_size(&b), &w);
	if (err == 0)
		wire_check_version_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

int pando_multi_raise(
	struct pando_multi *m, const char *path, int version, int aversion, int sequence)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_raise_request b = {
		.version = version, .aversion = aversion, .sequence = sequence
	};
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, WIRE_OP_PANDO_RAISE, wire_raise_request_size(&b), &w);
	if (err == 0)
		wire_raise_request_encode(&w, &b);
	temp_done(&t);
	m->writes = true;
	return fail(m, err);
}

static int read_add(struct pando_multi *m, int32_t op, const char *path)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	struct temp t;
	struct rt_writer w;
	struct wire_path_watch_request b = { .watch = false };
	int err = path_get(&t, m->config, path, &b.path);
	if (err == 0)
		err = op_add(m, op, wire_path_watch_request_size(&b), &w);
	if (err == 0)
		wire_path_watch_request_encode(&w, &b);
	temp_done(&t);
	m->reads = true;
	return fail(m, err);
}

int pando_multi_get(struct pando_multi *m, const char *path)
{
	return read_add(m, WIRE_OP_GET_DATA, path);
}

int pando_multi_children(struct pando_multi *m, const char *path)
{
	return read_add(m, WIRE_OP_GET_CHILDREN, path);
}

static int parts_new(const struct pando_multi *m, struct cl_parts **ret)
{
	struct cl_parts *p = cl_alloc0(sizeof *p);
	if (p == NULL)
		return PANDO_NO_MEMORY;
	*ret = p; /* the request's from now on, however far this gets */
	p->reads = m->reads;
	p->part = cl_alloc0((m->count + 1) * sizeof *p->part);
	p->reply = cl_alloc0((m->count + 1) * sizeof *p->reply);
	if (p->part == NULL || p->reply == NULL)
		return PANDO_NO_MEMORY;
	p->count = m->count;
	for (uint32_t i = 0; i < m->count; i++)
		p->part[i].op = m->ops[i];
	return 0;
}

int cl_make_multi(
	const struct cl_config *config, const struct pando_multi *m, struct cl_request **ret)
{
	if (m == NULL)
		return PANDO_NO_MEMORY;
	if (m->err != 0)
		return m->err;
	if (m->reads && m->writes)
		return PANDO_INVALID;
	struct rt_writer w;
	struct cl_request *r;
	int err = request_new(config, m->reads ? WIRE_OP_MULTI_READ : WIRE_OP_MULTI,
		m->len + WIRE_MULTI_HEADER_BYTES, &r, &w);
	if (err != 0)
		return err;
	rt_put_bytes(&w, m->bytes, m->len);
	wire_multi_header_encode(
		&w, &(struct wire_multi_header){ .type = -1, .done = true, .err = -1 });
	if (!m->reads)
		r->flags |= REQUEST_WRITE;
	err = parts_new(m, &r->parts);
	if (err != 0)
		cl_request_free(r);
	else
		*ret = r;
	return err;
}
