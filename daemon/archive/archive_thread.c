#include "daemon/archive/archive_thread.h"

#include <stdlib.h>

#include "daemon/archive/archive_tap.h"
#include "daemon/base/member.h"
#include "daemon/base/minmax.h"
#include "daemon/os/os_clock.h"
#include "daemon/os/os_say.h"
#include "daemon/os/os_thread.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define SEGMENT_BYTES (2u << 20)
#define MAX_BYTES_MIN (1u << 20)
#define MAINTAIN_EVERY_MS 1000

/* A message with no load, page or message tells the thread to stop. */
struct archive_message {
	struct run_letter letter;
	struct archive_load *load;
	struct key_page *page;
	struct rt_blob *message;
	uint32_t peer; /* that sent it */
};

struct archive_thread {
	struct archive_tap tap; /* must be the first member */
	archive_answer_fn *answer;
	archive_tell_fn *tell;
	void *answer_arg;
	char *dir;
	bool is_started;
	pthread_t thread;
	struct run_mail mail;
	int64_t maintain_ms;
	struct rt_list pages; /* that wait */
	struct say_limiter failures, gaps, corruptions;
};

static struct run_letter *message_new(struct archive_load *load, struct key_page *page)
{
	struct archive_message *letter = rt_alloc(sizeof *letter);
	*letter = (struct archive_message){ .load = load, .page = page };
	return &letter->letter;
}

static void publish(struct archive_thread *t)
{
	atomic_store(&t->tap.data->gauges.archive_bytes, archive_prunable_bytes(t->tap.archive));
}

static void write_load(struct archive_thread *t, struct archive_load *load)
{
	if (load->is_gap) {
		t->maintain_ms = 0; /* asks the peers at once */
		say_limited(&t->gaps, run_now_ms(), RUN_CONF_WARN,
			"the archive of revisions starts over after revision %lld: this server has "
			"installed a snapshot, or its disk could not keep up",
			(long long)load->revision);
	}
	if (t->is_started)
		data_await_space(t->tap.data);
	archive_tap_write(&t->tap, load, run_wall_ms());
	publish(t);
}

static void send_load(struct archive_tap *tap, struct archive_load *load)
{
	struct archive_thread *t = (struct archive_thread *)tap;
	if (t->is_started)
		mail_put(&t->mail, message_new(load, NULL));
	else
		write_load(t, load);
}

/* Answers a peer's message, or without one asks them all. */
static void exchange_with_peers(
	struct archive_thread *t, uint32_t peer, const struct rt_blob *message)
{
	AUTO(rt_buf_done) struct rt_buf out = { .max = SIZE_MAX };
	if (message != NULL)
		archive_hear_peer(t->tap.archive, rt_blob_slice(message), &out);
	else
		archive_ask_peers(t->tap.archive, &out);
	if (out.len > 0)
		t->tell(t->answer_arg, peer, rt_slice_of(out.p, out.len));
}

/* Returns false once it has read the message that stops the thread. */
static bool read_letters(struct archive_thread *t, struct run_letter *letters)
{
	bool goes_on = true;
	for (struct run_letter *next; letters != NULL; letters = next) {
		struct archive_message *letter = (struct archive_message *)letters;
		next = letters->next;
		if (letter->load != NULL)
			write_load(t, letter->load);
		else if (letter->page != NULL)
			rt_list_append(&t->pages, &letter->page->link);
		else if (letter->message != NULL)
			exchange_with_peers(t, letter->peer, letter->message);
		else
			goes_on = false;
		rt_blob_unref(letter->message);
		rt_free(letter);
	}
	return goes_on;
}

static void maintain(struct archive_thread *t)
{
	data_await_space(t->tap.data);
	archive_maintain(t->tap.archive, run_wall_ms());
	publish(t);
	exchange_with_peers(t, MEMBER_ID_NONE, NULL);
	int error = archive_take_error(t->tap.archive);
	if (error != 0)
		say_limited(&t->failures, run_now_ms(), RUN_CONF_WARN,
			"cannot write the archive of revisions in %s, so it starts over: %s",
			t->dir, store_file_text(error));
}

/* Answers only one page between looks at the queue, since the state file waits for the loads there. */
static void *archive_main(void *arg)
{
	struct archive_thread *t = arg;
	while (read_letters(
		t, mail_wait(&t->mail, rt_list_empty(&t->pages) ? t->maintain_ms : 0))) {
		if (!rt_list_empty(&t->pages)) {
			struct key_page *page = rt_list_entry(t->pages.next, struct key_page, link);
			rt_list_remove(&page->link);
			archive_read(t->tap.archive, page);
			t->answer(t->answer_arg, page);
		}
		if (run_now_ms() >= t->maintain_ms) {
			maintain(t);
			t->maintain_ms = run_now_ms() + MAINTAIN_EVERY_MS;
		}
	}
	return NULL;
}

static int64_t spare_bytes(void *arg)
{
	const struct archive_thread *t = arg;
	return data_space_shares(t->tap.data).archive_spare;
}

static void on_corrupt(void *arg, const char *name, uint64_t offset)
{
	struct archive_thread *t = arg;
	say_limited(&t->corruptions, run_now_ms(), RUN_CONF_WARN,
		"%s/%s is corrupt or incomplete at byte %llu, so this server lacks some past revisions; "
		"the tree is not affected; unless the machine has crashed, check the disk",
		t->dir, name, (unsigned long long)offset);
}

struct archive_thread *archive_thread_open(
	struct data *data, archive_answer_fn *answer, archive_tell_fn *tell, void *arg)
{
	const struct run_conf *conf = data->conf;
	uint64_t max_bytes = (uint64_t)conf->key_archive_bytes;
	char *dir = folder_join(conf->data_dir, ARCHIVE_DIR_NAME);
	if (conf->http.etcd.port.address == NULL || max_bytes == 0) {
		archive_remove(data->fs, dir); /* no purge would reach it */
		free(dir);
		return NULL;
	}
	max_bytes = max_u64(max_bytes, MAX_BYTES_MIN);
	struct archive_thread *t = rt_alloc(sizeof *t);
	*t = (struct archive_thread){
		.tap.send = send_load, .answer = answer, .tell = tell, .answer_arg = arg, .dir = dir
	};
	t->tap.options = (struct archive_options){ .fs = data->fs,
		.dir = dir,
		.root = conf->http.etcd.port.root,
		.exclude = conf->history_exclude,
		.max_bytes = max_bytes,
		/* On a full disk the archive keeps two segments, out of a reserve of over two log segments. */
		.segment_bytes =
			min_u64(SEGMENT_BYTES, min_u64(max_bytes, data->limits.segment_bytes) / 16),
		.max_age_ms = conf->history_max_age_ms,
		.unsafe_no_sync = conf->unsafe_no_fsync,
		.spare_bytes = spare_bytes,
		.on_corrupt = on_corrupt,
		.arg = t };
	mail_init(&t->mail, NULL, NULL);
	rt_list_init(&t->pages);
	archive_tap_add(&t->tap, data);
	return t;
}

void archive_thread_start(struct archive_thread *t)
{
	if (t == NULL)
		return;
	t->is_started = true;
	publish(t);
	os_thread_start(archive_main, t, "archive", &t->thread);
}

void archive_thread_stop(struct archive_thread *t)
{
	if (t == NULL || !t->is_started)
		return;
	mail_put(&t->mail, message_new(NULL, NULL));
	pthread_join(t->thread, NULL);
}

void archive_thread_free(struct archive_thread *t)
{
	if (t == NULL)
		return;
	rt_list_each (&t->pages, link, next)
		key_page_free(rt_list_entry(link, struct key_page, link));
	archive_tap_done(&t->tap);
	mail_done(&t->mail);
	free(t->dir);
	rt_free(t);
}

void archive_thread_ask(struct archive_thread *t, struct key_page *page)
{
	mail_put(&t->mail, message_new(NULL, page));
}

void archive_thread_hear(struct archive_thread *t, uint32_t peer, struct rt_slice message)
{
	if (t == NULL || !t->is_started || message.len == 0)
		return;
	archive_tap_flush(&t->tap); /* the answer needs the latest changes */
	struct archive_message *letter = rt_alloc(sizeof *letter);
	*letter = (struct archive_message){ .message = rt_blob_new(message), .peer = peer };
	mail_put(&t->mail, &letter->letter);
}
