/* Takes the shards' questions to the threads that answer them, and the answers back. */
#include "daemon/run/run_int.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_mem.h"

enum srv_backup_access backup_access(const struct run_conf *conf)
{
	bool loopback = conf->backup_from_loopback && !run_conf_has_super_user(conf);
	return loopback ? SRV_BACKUP_LOOPBACK : SRV_BACKUP_SUPER;
}

void relay_question(struct replica_shard *shard, struct srv_message *m)
{
	struct run_io *io = (struct run_io *)shard;
	if (m->kind == SRV_BACKUP) {
		struct backup_client client = { .shard = m->shard, .conn = m->conn };
		memcpy(client.name, m->peer, sizeof client.name);
		int64_t part = m->number == SRV_BACKUP_CLOSED ? BACKUP_ABANDON : m->number;
		mail_put(&io->run->core_mail, &backup_message_new(&client, part)->letter);
	} else if (m->kind == SRV_HISTORY) {
		history_thread_ask(io->run->history, m->history);
		m->history = NULL;
	} else if (m->kind == SRV_KEY_PAGE) {
		archive_thread_ask(io->run->archive, m->page);
		m->page = NULL;
	} else if (m->kind == SRV_LOGIN) {
		login_ask(io->logins, &m->auth);
	} else if (m->kind == SRV_WORD) {
		words_begin(io, &m->word, rt_buf_view(&m->buf));
	} else if (m->kind == SRV_ACCESS) {
		say(RUN_CONF_WARN, "%.*s", (int)m->buf.len, (const char *)m->buf.p);
	} else {
		ASSERT(m->kind == SRV_NOTICE);
		say_limited(&io->refused, run_now_ms(),
			m->is_warning ? RUN_CONF_WARN : RUN_CONF_INFO, "%.*s", (int)m->buf.len,
			(const char *)m->buf.p);
	}
}

void relay_answer(void *arg, struct srv_message *m)
{
	m->letter.kind = IO_MESSAGE;
	mail_put(&((struct run *)arg)->ios[m->shard].mail, &m->letter);
}

void backup_reply(void *arg, struct backup_message *answer)
{
	if (answer->client.shard == BACKUP_PERIODIC) {
		backup_thread_reply(((struct run *)arg)->backups, answer);
		return;
	}
	struct srv_message *m = srv_message_new(SRV_BACKUP, answer->client.shard);
	m->conn = answer->client.conn;
	m->err = answer->err;
	rt_buf_put(&m->buf, answer->bytes, answer->len);
	rt_free(answer);
	relay_answer(arg, m);
}

void history_reply(void *arg, struct history_query *q)
{
	struct srv_message *m = srv_message_new(SRV_HISTORY, q->shard);
	m->history = q;
	relay_answer(arg, m);
}

void archive_reply(void *arg, struct key_page *page)
{
	struct srv_message *m = srv_message_new(SRV_KEY_PAGE, page->shard);
	m->page = page;
	relay_answer(arg, m);
}

void archive_tell(void *arg, uint32_t peer, struct rt_slice message)
{
	struct run *r = arg;
	if (r->pr == NULL)
		return;
	uint32_t bytes = PEER_HEADER_BYTES + message.len;
	struct core_sketch *letter = rt_alloc(sizeof *letter + bytes);
	*letter = (struct core_sketch){ .letter.kind = CORE_SKETCH, .peer = peer, .bytes = bytes };
	memcpy(letter->message + PEER_HEADER_BYTES, message.p, message.len);
	mail_put(&r->core_mail, &letter->letter);
}

void sketch_send(struct run *r, struct core_sketch *letter)
{
	struct peer_header h = { .kind = PEER_MESSAGE_SKETCH,
		.from = (uint32_t)r->conf->server_id };
	memcpy(h.ensemble_id, r->admit.ensemble_id, sizeof h.ensemble_id);
	for (uint32_t i = 0; i < r->admit.dialled_count; i++) {
		h.to = r->admit.dialled[i];
		if (h.to == h.from || (letter->peer != MEMBER_ID_NONE && letter->peer != h.to))
			continue;
		struct rt_writer w = rt_writer_of(letter->message, PEER_HEADER_BYTES);
		peer_header_encode(&w, &h);
		pr_send(r->pr, h.to, rt_slice_of(letter->message, letter->bytes));
	}
}

void sketch_receive(struct run *r, uint32_t from, struct rt_slice message)
{
	struct rt_reader body = rt_reader_of(message.p, message.len);
	struct peer_header h;
	if (peer_header_decode(&body, &h) == 0 &&
		memcmp(h.ensemble_id, r->admit.ensemble_id, sizeof h.ensemble_id) == 0)
		archive_thread_hear(r->archive, from, rt_slice_of(body.p, rt_left(&body)));
}
