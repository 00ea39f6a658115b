/* What the tests of a shard begin with: two of them with a node behind, driven in one thread (tests/lib/c/inproc.h).
 * Clients keep what they are told as text. */
#ifndef PANDO_TESTS_ONE_SERVER_H
#define PANDO_TESTS_ONE_SERVER_H

#include "tests/unit/unit.h"

#include <stdio.h>

#include "schema/runtime/rt_mem.h"
#include "tests/lib/c/zk_client.h"

static struct inproc *p;
static struct inproc_config config;

static inline void begin(void)
{
	config = (struct inproc_config){ .seed = 1, .shards = 2 };
	p = inproc_new(&config);
}

static inline void end(void) { inproc_free(p); }

/* With other limits. */
static inline void begin_again(void)
{
	inproc_free(p);
	p = inproc_new(&config);
}

/* A client that has been told exactly this. */
#define ck_told(client, text) ck_assert_str_eq(zk_told(client), text)

static inline void send_text(struct zk_client *c, const char *bytes, size_t n)
{
	inproc_send(c->link, rt_slice_of(bytes, n));
}

static inline const char *big(size_t n)
{
	static char text[1 << 20];
	ck_assert_uint_lt(n, sizeof text);
	memset(text, 'x', n);
	text[n] = '\0';
	return text;
}

static inline void put_paths(struct rt_buf *out, const char *path)
{
	struct rt_writer w = rt_writer_of(rt_buf_grow(out, 8 + strlen(path)), 8 + strlen(path));
	rt_put_i32(&w, 1);
	rt_put_slice(&w, rt_slice_str(path));
}

#endif
