/* Backups and questions about the past, between the shards and the threads that answer them. */
#include "daemon/run/run_int.h"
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
