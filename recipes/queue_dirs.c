/* Creating a queue's directories: Q7 and Q8 of queue.c. */
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "recipes/queue_int.h"

static void dir_created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_queue *q = arg;
	int result = reply->result;
	if (q->dirs_result == PANDO_OK && result != PANDO_NODE_EXISTS && result != PANDO_UNKNOWN &&
		result != PANDO_CONNECTION_LOST && result != PANDO_SESSION_EXPIRED)
		q->dirs_result = result;
	rc_unref(&q->refs);
}

static void first_dir_created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	((struct pando_queue *)arg)->dirs_result = PANDO_OK;
	dir_created(c, reply, arg);
}

static int create_dirs(struct pando_queue *q);

/* If any of these requests was lost, so was the last. Whatever was lost after it is then repeated behind them. */
static void last_dir_created(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_queue *q = arg;
	if (reply->result == PANDO_UNKNOWN && !q->freed)
		create_dirs(q);
	dir_created(c, reply, arg);
}

/* They stay: an empty queue is one too. */
static int create_dirs(struct pando_queue *q)
{
	PANDO_GUARD(q->client);
	const char *const dirs[] = { q->entries, q->taken, q->takers, q->later };
	int rc = guard.result;
	if (rc == PANDO_OK)
		q->is_unseen = false;
	for (size_t i = 0; rc == PANDO_OK && i < countof(dirs); i++) {
		pando_done_fn *done = dirs[i] == q->later ? last_dir_created : dir_created;
		rc = i == 0 ? rc_make_dir(q->client, dirs[i], NULL, true, first_dir_created, q)
			    : pando_create_async(q->client, dirs[i], NULL, PANDO_FOREVER, done, q);
		if (rc == PANDO_OK)
			rc_ref(&q->refs);
	}
	return rc;
}

static const struct pando_page first_children = { .limit = 16 };

/* Q8. The items are those of kazoo's Queue, of Curator's queues and of ZooKeeper's own recipe. */
static bool is_other_queue(const struct pando_reply *children)
{
	static const char *const prefixes[] = { "entry-", "queue-", "qn-" };
	bool has_item = false;
	for (size_t i = 0; i < children->names_count; i++) {
		const char *name = children->names[i];
		if (strcmp(name, "entries") == 0)
			return false;
		for (size_t k = 0; k < countof(prefixes); k++)
			has_item |= strncmp(name, prefixes[k], strlen(prefixes[k])) == 0 &&
				    rc_contender_of(name, children->stat->cversion).foreign;
	}
	return has_item;
}

static void path_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_queue *q = arg;
	bool is_lost = reply->result == PANDO_CONNECTION_LOST ||
		       reply->result == PANDO_SESSION_EXPIRED;
	bool is_wanted = q->is_unseen;
	q->is_unseen = false;
	if (is_wanted && is_other_queue(reply))
		q->dirs_result = PANDO_NODE_EXISTS;
	else if (is_wanted && !is_lost)
		create_dirs(q);
	else if (is_wanted && !q->freed)
		queue_prepare_dirs(q);
	queue_resume_taking(q);
	rc_unref(&q->refs);
}

void queue_create_if_new(struct pando_queue *q)
{
	PANDO_GUARD(q->client);
	const char *const nodes[] = { q->path, q->entries, q->taken, q->takers, q->later };
	char *parent = strndup(q->path, (size_t)(strrchr(q->path, '/') - q->path));
	struct pando_multi *m = guard.result == PANDO_OK ? pando_multi_new(q->client) : NULL;
	int rc = m != NULL && parent != NULL ? PANDO_OK : PANDO_NO_MEMORY;
	if (rc == PANDO_OK && *parent != '\0')
		rc = rc_make_dir(q->client, parent, NULL, true, NULL, NULL);
	for (size_t i = 0; rc == PANDO_OK && i < countof(nodes); i++)
		rc = pando_multi_create(m, nodes[i], NULL);
	if (rc == PANDO_OK)
		(void)pando_multi_run_async(q->client, m, PANDO_FOREVER, NULL, NULL);
	pando_multi_free(m);
	free(parent);
}

int queue_prepare_dirs(struct pando_queue *q)
{
	PANDO_GUARD(q->client);
	int rc = guard.result
			 ?: pando_children_page_async(q->client, q->path, &first_children, NULL,
				    PANDO_FOREVER, path_seen, q);
	if (rc == PANDO_OK) {
		q->is_unseen = true;
		rc_ref(&q->refs);
	}
	return rc;
}

void queue_create_dirs_unseen(struct pando_queue *q)
{
	PANDO_GUARD(q->client);
	if (guard.result == PANDO_OK && q->is_unseen && q->dirs_result != PANDO_NODE_EXISTS)
		create_dirs(q);
}
