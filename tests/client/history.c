/* history SERVERS: the calls of <pando/history.h>, as a program has them. The rest is tested through the command. */
#include <pando/history.h>

#include "tests/lib/c/client_check.h"

/* Three nodes; the zxid of the last. */
static int64_t make_nodes(struct pando *c)
{
	struct pando_reply *reply;
	CHECK_IS(pando_create(c, "/lib", NULL, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(c, "/lib/a", &(struct pando_node){ .data = "" }, 0, NULL), PANDO_OK);
	CHECK_IS(pando_create(c, "/lib/b", NULL, 0, &reply), PANDO_OK);
	int64_t zxid = reply->zxid;
	pando_reply_free(reply);
	return zxid;
}

static void nodes_come_in_pages(struct pando *c, int64_t zxid)
{
	static const char *const paths[] = { "/lib", "/lib/a", "/lib/b" };
	struct pando_history *page = NULL, *next;
	struct pando_history_query query = { .size = sizeof query,
		.scope = PANDO_SCOPE_SUBTREE,
		.flags = PANDO_WITH_DATA,
		.path = "/lib",
		.zxid = zxid,
		.limit = 1 };
	size_t seen = 0;
	CHECK_IS(pando_delete(c, "/lib/a", PANDO_ANY_VERSION, 0), PANDO_OK);
	while ((page == NULL || page->stop == PANDO_STOP_MORE) &&
		CHECK_IS(pando_history_nodes(c, &query, 0, &next), PANDO_OK)) {
		pando_history_free(page);
		query.previous = page = next;
		if (CHECK(page->node_count <= 1) && page->node_count == 1 && CHECK(seen < 3)) {
			CHECK_TEXT(page->nodes[0]->path, paths[seen]);
			CHECK((page->nodes[0]->data != NULL) == (seen++ == 1));
			CHECK(page->nodes[0]->acl == NULL);
		}
	}
	CHECK(seen == 3);
	CHECK_IS(pando_history_nodes(c, &query, 0, &next), PANDO_INVALID); /* after the last page */
	pando_history_free(page);
	query = (struct pando_history_query){
		.size = sizeof query, .path = "/", .zxid = INT64_MAX - 1
	};
	CHECK_IS(pando_history_nodes(c, &query, 0, &page), PANDO_HISTORY_AHEAD);
	CHECK(page == NULL);
}

static void a_later_header_works_unless_it_asks_for_more(struct pando *c)
{
	struct {
		struct pando_history_query query;
		int64_t added;
	} later = { { .size = sizeof later, .path = "/lib" }, 0 };
	struct pando_history *page;
	if (CHECK_IS(pando_history_changes(c, &later.query, 0, &page), PANDO_OK))
		CHECK(page->change_count == 1 &&
			page->changes[0]->session_id == pando_session_id(c));
	pando_history_free(page);
	later.added = 1;
	CHECK_IS(pando_history_changes(c, &later.query, 0, &page), PANDO_INVALID);
	later.query.size = 0;
	CHECK_IS(pando_history_changes(c, &later.query, 0, &page), PANDO_INVALID);
}

static void on_changes(struct pando *c, int result, struct pando_history *history, void *arg)
{
	count_add(arg, result != PANDO_OK, 0,
		history != NULL && history->change_count > 0 ? history->changes[0]->path : NULL);
	pando_history_free(history);
}

static void a_query_waits_for_a_change(struct pando *c, int64_t zxid)
{
	struct pando *follower = open_client();
	struct pando_history *status;
	struct count count = COUNT_INIT;
	if (!CHECK_IS(pando_history_status(follower, -1, 0, &status), PANDO_OK))
		exit(1);
	CHECK(status->newest_zxid > zxid && status->zxid_at == -1 && status->gap_count == 0);
	const struct pando_history_query query = { .size = sizeof query,
		.path = "/lib/b",
		.from = { status->newest_zxid + 1, 0 },
		.wait_ms = TIMEOUT };
	pando_history_free(status);
	CHECK_IS(pando_history_changes_async(follower, &query, 0, on_changes, &count), PANDO_OK);
	CHECK_IS(pando_delete(c, "/lib/b", PANDO_ANY_VERSION, 0), PANDO_OK);
	count_wait(&count, 1);
	CHECK_TEXT(count.last, "/lib/b");
	CHECK_IS(pando_history_changes_async(follower, &query, 0, on_changes, &count), PANDO_OK);
	pando_close(follower);
	CHECK(count.n == 2); /* answered or not, it has been called */
}

int main(int argc, char **argv)
{
	if (argc != 2)
		return 2;
	servers = argv[1];
	struct pando *c = open_client();
	int64_t zxid = make_nodes(c);
	nodes_come_in_pages(c, zxid);
	a_later_header_works_unless_it_asks_for_more(c);
	a_query_waits_for_a_change(c, zxid);
	pando_close(c);
	return check_sum();
}
