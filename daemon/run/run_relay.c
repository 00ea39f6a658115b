/* Backups and questions about the past, between the shards and the threads that answer them. */
#include "daemon/run/run_int.h"
#include "schema/peer_gen.h"
#include "schema/runtime/rt_mem.h"

enum srv_backup_access backup_access(const struct run_conf *conf)
{
	bool loopback = conf->backup_from_loopback && !run_conf_has_super_user(conf);
	return loopback ? SRV_BACKUP_LOOPBACK : SRV_BACKUP_SUPER;
}

void backup_pass_on(struct run_io *io)
{
	struct srv_backup q;
	while (srv_next_backup(io->srv, &q)) {
		struct backup_client client = { .shard = io->number, .conn = q.conn };
		memcpy(client.name, q.peer, sizeof client.name);
		int64_t part = q.part == SRV_BACKUP_CLOSED ? BACKUP_ABANDON : q.part;
		mail_put(&io->run->core_mail, &backup_message_new(&client, part)->letter);
	}
}

void backup_reply(void *arg, struct backup_message *m)
{
	struct run *r = arg;
	m->letter.kind = IO_BACKUP;
	if (m->client.shard == BACKUP_PERIODIC)
		backup_thread_reply(r->backups, m);
	else
		mail_put(&r->ios[m->client.shard].mail, &m->letter);
}

void backup_answer(struct run_io *io, struct backup_message *m)
{
	srv_backup_answer(io->srv, m->client.conn, m->err, rt_slice_of(m->bytes, m->len));
	rt_free(m);
}

void history_pass_on(struct run_io *io)
{
	for (struct history_query *q; (q = srv_next_history_query(io->srv)) != NULL;)
		history_thread_ask(io->run->history, q);
}

void history_reply(void *arg, uint32_t shard, struct run_letter *letter)
{
	struct run *r = arg;
	letter->kind = IO_HISTORY;
	mail_put(&r->ios[shard].mail, letter);
}

void archive_pass_on(struct run_io *io)
{
	for (struct key_page *page; (page = srv_next_key_page(io->srv)) != NULL;)
		archive_thread_ask(io->run->archive, page);
}

void archive_reply(void *arg, uint32_t shard, struct run_letter *letter)
{
	struct run *r = arg;
	letter->kind = IO_ARCHIVE;
	mail_put(&r->ios[shard].mail, letter);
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
