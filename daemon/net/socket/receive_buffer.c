#include "daemon/net/socket/receive_buffer.h"

#include "daemon/base/minmax.h"
#include "daemon/os/os_socket.h"

/* The kernel sizes a buffer by what is read in one round trip. Less than this fits the buffer that it starts with. */
#define MEASURE_BYTES (16u << 10)

/* A client that has only sent a little, such as pings, keeps the chance to grow when the others have gone. */
void receive_buffer_before_read(struct receive_buffer *b, struct pool *pool, int fd)
{
	if (b->is_fixed || b->bytes == 0 || pool_lets_sockets_grow(pool))
		return;
	os_socket_fix_buffer(fd, pool_receive_buffer_bytes(pool));
	b->bytes = os_socket_buffer(fd).bytes;
	b->is_fixed = true;
}

static void measure(struct receive_buffer *b, struct pool *pool, int fd)
{
	struct os_socket_buffer now = os_socket_buffer(fd);
	pool_add_socket_growth(pool, (uint64_t)now.grown_bytes - b->grown_bytes);
	b->grown_bytes = now.grown_bytes;
	b->unmeasured_bytes = 0;
	b->is_fixed = now.is_narrow;
	b->bytes = now.bytes;
}

void receive_buffer_after_read(struct receive_buffer *b, struct pool *pool, int fd, size_t bytes)
{
	if (b->is_fixed)
		return;
	b->unmeasured_bytes += (uint32_t)bytes;
	if (b->unmeasured_bytes >= MEASURE_BYTES)
		measure(b, pool, fd);
}

void receive_buffer_expect(struct receive_buffer *b, struct pool *pool, int fd, size_t bytes)
{
	if (b->is_wide || bytes <= OS_SOCKET_WINDOW_BYTES || b->grown_bytes >= POOL_WINDOW_BYTES)
		return;
	if (!b->is_fixed)
		measure(b, pool, fd);
	receive_buffer_before_read(b, pool, fd);
	b->is_wide = b->is_fixed && pool_take_window(pool);
	if (b->is_wide)
		os_socket_widen(fd, POOL_WINDOW_BYTES);
}

uint64_t receive_buffer_holds(const struct receive_buffer *b, uint64_t bytes)
{
	return min_u64(
		bytes, max_u64(b->bytes, b->is_wide ? POOL_WINDOW_BYTES : OS_SOCKET_WINDOW_BYTES));
}

void receive_buffer_done(const struct receive_buffer *b, struct pool *pool)
{
	pool_add_socket_growth(pool, 0 - (uint64_t)b->grown_bytes);
	if (b->is_wide)
		pool_return_window(pool);
}
