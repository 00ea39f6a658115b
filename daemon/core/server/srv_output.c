/* A connection's output: the bytes in its buffer, and loans (key_loan.h) of the tree's blocks.
 *
 * A caller's port takes the loans with their frames. A socket's loans are large values, which are sent from their
 * blocks, each at its offset in the buffer.
 *
 * O1  the loans are in the order of their offsets, none of which is before out_at
 * O2  some bytes of the buffer follow each loan, so a connection with an empty buffer has none
 * O3  srv.borrowers has the connections that have loans */
#include "daemon/core/server/srv_int.h"

#include "daemon/base/minmax.h"
#include "daemon/core/state/keys/key_loan.h"

#define WEIGH_LOANS_MS 50

static struct key_loan *loan_of(const struct rt_list *link)
{
	return rt_list_entry((uintptr_t)link, struct key_loan, link);
}

/* ---- Lending ---- */

void out_add_loan(struct srv *s, struct srv_conn *c, struct key_loan *loan, size_t offset)
{
	if (rt_list_empty(&s->borrowers))
		s->weigh_loans_ms = s->now_ms + WEIGH_LOANS_MS;
	if (rt_list_empty(&c->loans.all))
		rt_list_append(&s->borrowers, &c->loans.link); /* O3 */
	loan->offset = offset;
	c->loans.bytes += loan->bytes;
	c->loans.refs_bytes += loan->refs.cap;
	rt_list_append(&c->loans.all, &loan->link);
}

void reply_lend(struct srv *s, struct srv_conn *c, uint8_t *place, const struct rt_blob *block)
{
	struct key_loan *loan = key_loan_new(KEY_LOAN_VALUE);
	key_loan_add(loan, (struct key_ref){ .block = block });
	s->turn_bytes += block->len;
	if (c->internal) {
		out_add_loan(s, c, loan, c->out_frame_at - c->out_at);
		return;
	}

	uint8_t *frame = c->out.p + c->out_frame_at;
	ASSERT(frame < place && place < c->out.p + c->out.len); /* O2 */
	rt_store32(frame, rt_load32(frame) + block->len);
	rt_store32(place - 4, block->len);
	out_add_loan(s, c, loan, (size_t)(place - c->out.p));
}

static void forget_loans(struct srv_conn *c)
{
	ASSERT(rt_list_empty(&c->loans.all));
	rt_list_remove(&c->loans.link); /* O3 */
	c->loans.bytes = c->loans.sent_bytes = c->loans.refs_bytes = c->loans.pinned_bytes = 0;
}

void out_discard(struct srv_conn *c)
{
	c->out_at = c->out.len;
	key_loans_free(&c->loans.all);
	forget_loans(c);
}

void srv_take_loans(struct srv_conn *c, struct rt_list *ret_loans)
{
	if (rt_list_empty(&c->loans.all))
		return;
	if (conn_output_bytes(c) == 0) /* the connection has been aborted */
		key_loans_free(&c->loans.all);
	rt_list_move(ret_loans, &c->loans.all);
	forget_loans(c);
}

void out_weigh_loans(struct srv *s)
{
	s->weigh_loans_ms = s->now_ms + WEIGH_LOANS_MS;
	rt_list_each (&s->borrowers, link, next) {
		struct srv_conn *c = rt_list_entry(link, struct srv_conn, loans.link);
		size_t steps = LIMIT_KEY_STEPS;
		c->loans.pinned_bytes = 0;
		rt_list_each (&c->loans.all, each, later) {
			(void)key_loan_weigh(loan_of(each), &steps);
			c->loans.pinned_bytes += loan_of(each)->kept_bytes;
		}
		conn_weigh(s, c);
	}
}

/* ---- Sending ---- */

size_t srv_output_pieces(const struct srv_conn *c, struct rt_slice *ret, size_t room)
{
	size_t count = 0, at = c->out_at, sent = c->loans.sent_bytes;
	for (const struct rt_list *link = c->loans.all.next;
		link != &c->loans.all && !c->internal && count < room; link = link->next) {
		const struct key_loan *loan = loan_of(link);
		struct rt_slice value = key_loan_at(loan, 0).pair.value;
		ASSERT(at <= loan->offset); /* O1 */
		if (at < loan->offset)
			ret[count++] = rt_slice_of(c->out.p + at, loan->offset - at);
		if (count < room)
			ret[count++] = rt_slice_of(value.p + sent, value.len - sent);
		at = loan->offset;
		sent = 0;
	}
	if (count < room && at < c->out.len)
		ret[count++] = rt_slice_of(c->out.p + at, c->out.len - at);
	return count;
}

struct rt_slice srv_output(const struct srv_conn *c)
{
	struct rt_slice first = { 0 };
	(void)srv_output_pieces(c, &first, 1);
	return first;
}

/* Returns how many of the bytes lie beyond the last loan that they reach. */
static size_t consume_loans(struct srv_conn *c, size_t bytes)
{
	rt_list_each (&c->loans.all, link, next) {
		struct key_loan *loan = loan_of(link);
		if (c->out_at + bytes <= loan->offset)
			return bytes;
		bytes -= loan->offset - c->out_at;
		c->out_at = loan->offset;

		size_t taken = min_u64(bytes, loan->bytes - c->loans.sent_bytes);
		bytes -= taken;
		c->loans.bytes -= taken;
		c->loans.sent_bytes += taken;
		if (c->loans.sent_bytes < loan->bytes)
			return 0;
		c->loans.sent_bytes = 0;
		c->loans.refs_bytes -= loan->refs.cap;
		c->loans.pinned_bytes -= loan->kept_bytes;
		key_loan_free(loan);
	}
	forget_loans(c);
	return bytes;
}

void out_consume(struct srv *s, struct srv_conn *c, size_t bytes)
{
	ASSERT(bytes <= conn_output_bytes(c));
	bool sends_loans = !c->internal && c->loans.bytes > 0;
	if (sends_loans)
		bytes = consume_loans(c, bytes);
	c->out_at += bytes;
	if (c->out_at == c->out.len) {
		c->out_at = c->out.len = 0;
		out_release_buffer(s, &c->out);
		c->out.max = out_max_bytes(s);
	} else if (c->out_at > c->out.len / 2) {
		rt_list_each (&c->loans.all, link, next)
			loan_of(link)->offset -= sends_loans ? c->out_at : 0;
		rt_buf_drop(&c->out, c->out_at);
		c->out_at = 0;
	}
}
