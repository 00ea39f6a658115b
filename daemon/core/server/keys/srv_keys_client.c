/* What a shard, a client and a connection keep for keyspaces, from the first request to their end. */
#include "daemon/core/server/keys/srv_keys_int.h"

#include "schema/runtime/rt_mem.h"

struct shard_keys *shard_keys_of(struct srv *s)
{
	if (s->keys != NULL)
		return s->keys;
	struct shard_keys *keys = rt_calloc(1, sizeof *keys);
	rt_set_init(&keys->clients);
	rt_set_init(&keys->watches);
	rt_list_init(&keys->due_clients);
	rt_list_init(&keys->roots);
	rt_buf_init(&keys->referred, SIZE_MAX);
	rt_buf_init(&keys->path, SIZE_MAX);
	rt_buf_init(&keys->events, SIZE_MAX);
	s->keys = keys;
	return keys;
}

void srv_keys_shard_done(struct srv *s)
{
	struct shard_keys *keys = s->keys;
	ASSERT(keys->clients.count == 0 && rt_list_empty(&keys->roots));
	rt_buf_done(&keys->referred);
	rt_set_done(&keys->clients);
	rt_set_done(&keys->watches);
	rt_buf_done(&keys->path);
	rt_buf_done(&keys->events);
	rt_free(keys);
}

static uint32_t name_hash(const struct srv *s, const char *name)
{
	return (uint32_t)rt_hash(name, strlen(name), s->config.hash_seed);
}

static struct key_client *client_of(struct srv *s, const struct srv_peer *peer)
{
	struct rt_set *clients = &shard_keys_of(s)->clients;
	uint32_t hash = name_hash(s, peer->name), at;
	struct key_client *client = rt_set_first(clients, hash, &at);
	while (client != NULL && strcmp(client->name, peer->name) != 0)
		client = rt_set_next(clients, hash, &at);
	if (client != NULL)
		return client;
	client = rt_calloc(1, sizeof *client);
	memcpy(client->name, peer->name, sizeof client->name);
	rt_list_init(&client->writers);
	rt_list_init(&client->due);
	rt_list_init(&client->due_conns);
	rt_set_add(clients, hash, client);
	return client;
}

void conn_keys_begin(struct srv *s, struct srv_conn *c)
{
	struct conn_keys *keys = rt_calloc(1, sizeof *keys);
	keys->conn = c;
	keys->client = client_of(s, &c->peer);
	keys->client->conn_count++;
	rt_list_init(&keys->watches);
	rt_list_init(&keys->due);
	rt_list_init(&keys->due_watches);
	rt_list_init(&keys->page_watches);
	c->keys = keys;
}

void conn_keys_end_reads(struct conn_keys *keys)
{
	page_slot_clear(&keys->pages[PAGE_OF_READ]);
	key_read_free(keys->read);
	lease_read_free(keys->lease_read);
	keys->read = NULL;
	keys->lease_read = NULL;
}

void srv_keys_conn_done(struct srv *s, struct srv_conn *c)
{
	struct key_client *client = c->keys->client;
	conn_keys_end_reads(c->keys);
	rt_free(c->keys->lease_answers);
	key_watches_drop(s, c);
	if (--client->conn_count == 0) {
		rt_set_remove(&s->keys->clients, name_hash(s, client->name), client);
		rt_free(client);
	}
	rt_free(c->keys);
	c->keys = NULL;
}

bool srv_keys_is_reading(const struct srv_conn *c)
{
	return c->keys->read != NULL || c->keys->lease_read != NULL;
}

struct keys_usage srv_keys_usage(const struct srv_conn *c)
{
	const struct conn_keys *keys = c->keys;
	return (struct keys_usage){ .watch_bytes = keys->watch_bytes,
		.read_bytes = key_read_bytes(keys->read) + lease_read_bytes(keys->lease_read) };
}

void srv_pause(struct srv *s, struct srv_conn *c, bool paused)
{
	c->caller.paused = paused;
	conn_weigh(s, c);
	if (c->keys == NULL || c->phase == CONN_FINISHED)
		return;
	srv_keys_output_sent(s, c);
	if (!paused)
		conn_mark_ready(s, c);
}
