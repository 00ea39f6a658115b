/* Counting and swapping: read, and write what comes of it if nobody else has written meanwhile. */
#include "recipes/rc_int.h"

#include <errno.h>
#include <pando/counter.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_BYTES 24u
/* The longest pause, as a multiple of an attempt's time and within bounds. An unlucky client waits for about ten pauses
 * in a row, so they must be short. But at a slow server, short ones would only add to its load. */
enum { PAUSE_ATTEMPTS = 10, PAUSE_LEAST_MS = 10, PAUSE_MOST_MS = 50 };

/* One change of a node's data. */
struct update {
	struct rc_op op;
	int64_t looked_ms; /* when the latest attempt began */
	char *path;
	bool creates; /* its latest write did */
	/* What to write instead of old, which is NULL when there is no node; it has to stay valid until
	 * it is sent. Else the result that the caller gets. */
	int (*next)(struct update *u, const struct pando_reply *old, struct pando_node *ret);
};

static void update_written(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct update *u = (struct update *)rc_op_answered(arg, reply);
	if (u == NULL)
		return;
	if (reply->result == PANDO_NO_NODE && u->creates) {
		rc_op_make_dir(&u->op, u->path, (size_t)(strrchr(u->path, '/') - u->path), true);
	} else if (reply->result == PANDO_BAD_VERSION || reply->result == PANDO_NO_NODE ||
		   reply->result == PANDO_NODE_EXISTS) {
		int64_t ms = PAUSE_ATTEMPTS * (rc_wall_ms() - u->looked_ms);
		ms = ms < PAUSE_LEAST_MS ? PAUSE_LEAST_MS : ms < PAUSE_MOST_MS ? ms : PAUSE_MOST_MS;
		if (u->op.retry.ceiling_ms < ms / PAUSE_ATTEMPTS)
			u->op.retry.ceiling_ms = ms / PAUSE_ATTEMPTS;
		rc_op_lose_race(&u->op, ms);
	} else {
		rc_op_finish(&u->op, reply->result);
	}
}

static void update_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct update *u = (struct update *)rc_op_answered(arg, reply);
	if (u == NULL)
		return;
	bool there = reply->result == PANDO_OK;
	struct pando_node node = { 0 };
	u->creates = !there;
	int rc = there || reply->result == PANDO_NO_NODE ? u->next(u, there ? reply : NULL, &node)
							 : reply->result;
	if (rc != PANDO_OK)
		rc_op_finish(&u->op, rc);
	else if (there)
		rc_op_sent(&u->op,
			pando_set_async(c, u->path, node.data, node.data_len, reply->stat->version,
				rc_op_left(&u->op), update_written, u));
	else
		rc_op_sent(&u->op, pando_create_async(c, u->path, &node, rc_op_left(&u->op),
					   update_written, u));
}

static void update_look(struct rc_op *op)
{
	struct update *u = (struct update *)op;
	u->looked_ms = rc_wall_ms();
	if (rc_op_take_turn(op, u->path))
		rc_op_sent(op,
			pando_get_async(op->client, u->path, NULL, rc_op_left(op), update_seen, u));
}

static void update_clean(struct rc_op *op) { free(((struct update *)op)->path); }

/* u: from calloc, with next; freed here if need be. */
static int update_start(struct pando *c, struct update *u, const char *path, int timeout_ms,
	pando_result_fn *done, void *arg)
{
	if ((u->path = strdup(path)) == NULL) {
		free(u);
		return PANDO_NO_MEMORY;
	}
	u->op = (struct rc_op){ .client = c,
		.look = update_look,
		.clean = update_clean,
		.pauses = true,
		.done = done,
		.arg = arg };
	return rc_op_start_writing(&u->op, timeout_ms);
}

/* --- counting --------------------------------------------------------------------------------- */

struct adding {
	struct update update;
	enum pando_counter_form form;
	int64_t by;
	int64_t sum;
	char text[TEXT_BYTES];
	pando_counter_fn *done;
	void *arg;
};

/* False when they are no number of that form. */
static bool number_read(enum pando_counter_form form, const void *data, size_t len, int64_t *ret)
{
	const unsigned char *b = data;
	*ret = 0;
	if (len == 0) /* for kazoo too */
		return true;
	if (form == PANDO_COUNTER_TEXT) {
		char *end;
		errno = 0;
		*ret = strtoll(data, &end, 10);
		return errno == 0 && end + strspn(end, " \t\r\n") == (const char *)data + len;
	}
	size_t width = form == PANDO_COUNTER_LONG ? 8 : 4;
	if (len != width)
		return false;
	uint64_t n = b[0] & 0x80 ? UINT64_MAX : 0;
	for (size_t i = 0; i < width; i++)
		n = n << 8 | b[i];
	*ret = (int64_t)n;
	return true;
}

/* Length; 0 when there is no room for the number. */
static size_t number_write(enum pando_counter_form form, int64_t n, char ret[TEXT_BYTES])
{
	if (form == PANDO_COUNTER_TEXT)
		return (size_t)snprintf(ret, TEXT_BYTES, "%lld", (long long)n);
	size_t width = form == PANDO_COUNTER_LONG ? 8 : 4;
	if (width == 4 && (n > INT32_MAX || n < INT32_MIN))
		return 0;
	for (size_t i = 0; i < width; i++)
		ret[i] = (char)((uint64_t)n >> (8 * (width - 1 - i)));
	return width;
}

static int add_next(struct update *u, const struct pando_reply *old, struct pando_node *ret)
{
	struct adding *a = (struct adding *)u;
	int64_t n = 0;
	if (old != NULL && !number_read(a->form, old->data, old->data_len, &n))
		return PANDO_BAD_ANSWER;
	if (__builtin_add_overflow(n, a->by, &a->sum))
		return PANDO_INVALID;
	ret->data = a->text;
	ret->data_len = number_write(a->form, a->sum, a->text);
	return ret->data_len == 0 ? PANDO_INVALID : PANDO_OK;
}

static void add_done(struct pando *c, int result, void *arg)
{
	const struct adding *a = arg;
	if (a->done != NULL)
		a->done(c, result, a->sum, a->arg);
}

int pando_counter_add_async(struct pando *c, const char *path, enum pando_counter_form form,
	int64_t by, int timeout_ms, pando_counter_fn *done, void *arg)
{
	if (!rc_path_ok(path) || (unsigned)form > PANDO_COUNTER_INT)
		return PANDO_INVALID;
	struct adding *a = calloc(1, sizeof *a);
	if (a == NULL)
		return PANDO_NO_MEMORY;
	*a = (struct adding){
		.update.next = add_next, .form = form, .by = by, .done = done, .arg = arg
	};
	return update_start(c, &a->update, path, timeout_ms, add_done, a);
}

struct addition {
	const char *path;
	enum pando_counter_form form;
	int64_t by;
	int timeout_ms;
};

static int start_add(struct pando *c, void *what, rc_number_fn *done, void *arg)
{
	const struct addition *q = what;
	return pando_counter_add_async(c, q->path, q->form, q->by, q->timeout_ms, done, arg);
}

int pando_counter_add(struct pando *c, const char *path, enum pando_counter_form form, int64_t by,
	int timeout_ms, int64_t *ret_sum)
{
	return rc_wait_number(
		c, start_add, &(struct addition){ path, form, by, timeout_ms }, ret_sum);
}

/* --- swapping --------------------------------------------------------------------------------- */

struct swapping {
	struct update update;
	bool makes; /* nothing is expected: there is to be no node */
	bool null;
	size_t expected_len, data_len;
	char bytes[]; /* what is expected, then the data */
};

static int swap_next(struct update *u, const struct pando_reply *old, struct pando_node *ret)
{
	struct swapping *s = (struct swapping *)u;
	if (s->makes && old != NULL)
		return PANDO_NODE_EXISTS;
	if (!s->makes && old == NULL)
		return PANDO_NO_NODE;
	if (!s->makes &&
		(old->data_len != s->expected_len ||
			(s->expected_len > 0 && memcmp(old->data, s->bytes, s->expected_len) != 0)))
		return PANDO_BAD_VERSION;
	ret->data = s->null ? NULL : s->bytes + s->expected_len;
	ret->data_len = s->data_len;
	return PANDO_OK;
}

int pando_value_swap_async(struct pando *c, const char *path, const void *expected,
	size_t expected_len, const void *data, size_t data_len, int timeout_ms,
	pando_result_fn *done, void *arg)
{
	if (!rc_path_ok(path))
		return PANDO_INVALID;
	expected_len = expected == NULL ? 0 : expected_len;
	struct swapping *s = calloc(1, sizeof *s + expected_len + data_len);
	if (s == NULL)
		return PANDO_NO_MEMORY;
	s->update.next = swap_next;
	s->makes = expected == NULL;
	s->null = data == NULL;
	s->expected_len = expected_len;
	s->data_len = data_len;
	if (expected_len > 0)
		memcpy(s->bytes, expected, expected_len);
	if (data_len > 0)
		memcpy(s->bytes + expected_len, data, data_len);
	return update_start(c, &s->update, path, timeout_ms, done, arg);
}

struct swap {
	const char *path;
	const void *expected, *data;
	size_t expected_len, data_len;
	int timeout_ms;
};

static int start_swap(struct pando *c, void *what, pando_result_fn *done, void *arg)
{
	const struct swap *s = what;
	return pando_value_swap_async(c, s->path, s->expected, s->expected_len, s->data,
		s->data_len, s->timeout_ms, done, arg);
}

int pando_value_swap(struct pando *c, const char *path, const void *expected, size_t expected_len,
	const void *data, size_t data_len, int timeout_ms)
{
	return rc_wait(c, start_swap,
		&(struct swap){ path, expected, data, expected_len, data_len, timeout_ms });
}
