/* Trees whose nodes come and go, for tests/bench/cloud_volume.py:
 *
 *     churn clickhouse|pulsar UNITS SECONDS PORT
 *
 * With 0 seconds it creates the tree. Otherwise 64 sessions change a tree that is as it was created, each with one
 * write in flight. It prints one line of JSON, and fails at any error.
 *
 * clickhouse  A unit is a table of 1,540 small nodes. An insert is four writes that add a part, a block and a log
 *             entry, and every eighth also removes the oldest.
 * pulsar      A unit is a topic of four nodes. A rollover is six writes that replace its ledger and update it. */
#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_rand.h"
#include "tests/bench/session.h"

#define WRITERS 64u
#define FILL_BYTES 50000
#define BUCKET_US 100
#define BUCKETS 100000u
#define KEPT_ITEMS 512u /* of each of a table's directories */
#define CLEANED_ITEMS 8u
#define FAN_OUT 1000u

struct writer {
	int fd;
	uint32_t unit, step;
	int64_t sent_us;
};

struct shape {
	void (*create)(uint32_t unit);
	/* Adds one write of a change. False after the last. */
	bool (*change)(uint32_t unit, uint32_t generation, uint32_t step);
};

static uint8_t noise[1 << 16];
static struct rt_rand generator;
static char path[100];

/* ---- Requests ---- */

#define PATH(...) rt_slice_of(path, (size_t)snprintf(path, sizeof path, __VA_ARGS__))

static void begin_multi(void)
{
	begin_frame();
	wire_request_header_encode(&out, &(struct wire_request_header){ 1, WIRE_OP_MULTI });
}

static void send_multi(int fd)
{
	wire_multi_header_encode(&out, &(struct wire_multi_header){ -1, true, -1 });
	send_frame(fd);
}

static void receive_multi(int fd)
{
	struct rt_reader reply = receive_frame(fd);
	struct wire_reply_header header;
	struct wire_multi_header first;
	if (wire_reply_header_decode(&reply, &header) != 0 || header.err != 0 ||
		wire_multi_header_decode(&reply, &first) != 0 || first.type == WIRE_OP_ERROR)
		errx(1, "a write has failed");
}

static struct rt_slice value_of(size_t bytes)
{
	return rt_slice_of(noise + rt_rand_below(&generator, sizeof noise - bytes), bytes);
}

static void add_create(struct rt_slice node, size_t bytes)
{
	wire_multi_header_encode(&out, &(struct wire_multi_header){ WIRE_OP_CREATE, false, -1 });
	wire_create_request_encode(
		&out, &(struct wire_create_request){ node, value_of(bytes), OPEN_ACL, 0 });
}

static void add_set(struct rt_slice node, size_t bytes)
{
	wire_multi_header_encode(&out, &(struct wire_multi_header){ WIRE_OP_SET_DATA, false, -1 });
	wire_set_data_request_encode(
		&out, &(struct wire_set_data_request){ node, value_of(bytes), -1 });
}

static void add_delete(struct rt_slice node)
{
	wire_multi_header_encode(&out, &(struct wire_multi_header){ WIRE_OP_DELETE, false, -1 });
	wire_delete_request_encode(&out, &(struct wire_delete_request){ node, -1 });
}

/* ---- Like ClickHouse ---- */

static const struct directory {
	const char *name;
	size_t value_bytes;
} directories[] = { { "parts", 60 }, { "blocks", 20 }, { "log", 150 }, { NULL, 0 } };

static void add_item(uint32_t table, uint32_t item, bool exists)
{
	for (const struct directory *d = directories; d->name != NULL; d++) {
		struct rt_slice node = PATH("/table%u/%s/all_%010u", table, d->name, item);
		if (exists)
			add_create(node, d->value_bytes);
		else
			add_delete(node);
	}
}

static void create_table(uint32_t table)
{
	add_create(PATH("/table%u", table), 8);
	for (const struct directory *d = directories; d->name != NULL; d++)
		add_create(PATH("/table%u/%s", table, d->name), 0);
	for (uint32_t item = 0; item < KEPT_ITEMS; item++)
		add_item(table, item, true);
}

static bool insert(uint32_t table, uint32_t generation, uint32_t step)
{
	if (step == 0)
		add_create(PATH("/table%u/block-%u", table, generation), 20);
	else if (step == 1)
		add_item(table, KEPT_ITEMS + generation, true);
	else if (step == 2)
		add_delete(PATH("/table%u/block-%u", table, generation));
	else if (step == 3)
		add_set(PATH("/table%u", table), 8);
	else
		for (uint32_t i = 0; i < CLEANED_ITEMS; i++)
			add_item(table, generation - i, false);
	return step < ((generation + 1) % CLEANED_ITEMS == 0 ? 4 : 3);
}

/* ---- Like Pulsar ---- */

#define TOPIC "/namespace%u/topic%u"
#define LEDGER "/ledgers%u/L%u-%u"

static void create_topic(uint32_t topic)
{
	uint32_t group = topic / FAN_OUT;
	if (topic % FAN_OUT == 0) {
		add_create(PATH("/namespace%u", group), 0);
		add_create(PATH("/ledgers%u", group), 0);
	}
	add_create(PATH(TOPIC, group, topic), 150);
	add_create(PATH(TOPIC "/cursor", group, topic), 50);
	add_create(PATH(LEDGER "-cursor", group, topic, 0u), 330);
	add_create(PATH(LEDGER, group, topic, 0u), 330);
}

static bool roll_over(uint32_t topic, uint32_t generation, uint32_t step)
{
	uint32_t group = topic / FAN_OUT;
	if (step == 0)
		add_set(PATH(LEDGER, group, topic, generation), 330);
	else if (step == 1)
		add_create(PATH(LEDGER, group, topic, generation + 1), 330);
	else if (step == 3)
		add_set(PATH(TOPIC "/cursor", group, topic), 50);
	else if (step == 5)
		add_delete(PATH(LEDGER, group, topic, generation));
	else
		add_set(PATH(TOPIC, group, topic), 150);
	return step < 5;
}

/* ---- Running ---- */

static void fill(struct shape shape, uint32_t units, int fd)
{
	for (uint32_t unit = 0; unit < units;) {
		begin_multi();
		while (unit < units && out.p - frame < FILL_BYTES)
			shape.create(unit++);
		send_multi(fd);
		receive_multi(fd);
	}
}

/* Each writer has its own units, so no write conflicts. */
static void send_next(struct shape shape, uint32_t units, uint32_t *generations, struct writer *w)
{
	if (w->step == 0)
		w->unit = (uint32_t)rt_rand_below(&generator, units / WRITERS) * WRITERS +
			  w->unit % WRITERS;
	begin_multi();
	w->step = shape.change(w->unit, generations[w->unit], w->step) ? w->step + 1 : 0;
	generations[w->unit] += w->step == 0;
	w->sent_us = now_us();
	send_multi(w->fd);
}

static void run(struct shape shape, uint32_t units, double seconds, uint16_t port)
{
	static uint32_t buckets[BUCKETS];
	uint32_t *generations = rt_calloc(units, sizeof *generations);
	struct writer writers[WRITERS];
	struct pollfd polled[WRITERS];
	for (uint32_t i = 0; i < WRITERS; i++) {
		writers[i] = (struct writer){ .fd = open_session(port), .unit = i };
		polled[i] = (struct pollfd){ .fd = writers[i].fd, .events = POLLIN };
	}
	for (uint32_t i = 0; i < WRITERS; i++)
		send_next(shape, units, generations, &writers[i]);

	int64_t writes = 0, longest_us = 0;
	for (int64_t end_us = now_us() + (int64_t)(seconds * 1e6); now_us() < end_us;) {
		if (poll(polled, WRITERS, PATIENCE_MS) <= 0)
			errx(1, "no reply");
		for (uint32_t i = 0; i < WRITERS; i++) {
			if (polled[i].revents == 0)
				continue;
			receive_multi(writers[i].fd);
			int64_t us = now_us() - writers[i].sent_us;
			buckets[us / BUCKET_US < BUCKETS ? us / BUCKET_US : BUCKETS - 1]++;
			longest_us = us > longest_us ? us : longest_us;
			writes++;
			send_next(shape, units, generations, &writers[i]);
		}
	}

	int bucket = 0;
	for (int64_t seen = 0; seen < writes - writes / 100; bucket++)
		seen += buckets[bucket];
	printf("{\"per_second\": %.0f, \"latency_us\": {\"p99\": %d, \"max\": %lld}}\n",
		(double)writes / seconds, bucket * BUCKET_US, (long long)longest_us);
	rt_free(generations);
}

int main(int argc, char **argv)
{
	uint32_t units = argc == 5 ? (uint32_t)strtoul(argv[2], NULL, 10) : 0;
	if (units < WRITERS ||
		(strcmp(argv[1], "clickhouse") != 0 && strcmp(argv[1], "pulsar") != 0))
		errx(2, "usage: churn clickhouse|pulsar UNITS SECONDS PORT, with at least %u units",
			WRITERS);
	struct shape shape = strcmp(argv[1], "pulsar") == 0
				     ? (struct shape){ create_topic, roll_over }
				     : (struct shape){ create_table, insert };
	double seconds = strtod(argv[3], NULL);
	uint16_t port = (uint16_t)strtoul(argv[4], NULL, 10);
	rt_rand_seed(&generator, 1);
	for (size_t i = 0; i < sizeof noise; i++)
		noise[i] = (uint8_t)rt_rand_below(&generator, 256);

	if (seconds > 0)
		run(shape, units, seconds, port);
	else
		fill(shape, units, open_session(port));
	return 0;
}
