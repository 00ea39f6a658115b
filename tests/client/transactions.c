/* libpando's transactions against a server: transactions HOST:PORT
 *
 * A ZooKeeper must refuse them all, and keep the session. */
#include "tests/lib/c/client_check.h"

static const struct pando_acl read_only[] = { { PANDO_READ, "world", "anyone" }, { 0 } };

static void count_reply(struct pando *c, const struct pando_reply *reply, void *arg)
{
	count_add(arg, reply->result != PANDO_OK, 0, reply->path);
}

/* Runs and frees it; the reply is for pando_reply_free. */
static struct pando_reply *run(struct pando *c, struct pando_multi *m, int expected)
{
	struct pando_reply *r;
	CHECK_IS(pando_multi_run(c, m, 0, &r), expected);
	pando_multi_free(m);
	return r;
}

static void test_unsupported(struct pando *c)
{
	int64_t session = pando_session_id(c);
	CHECK_IS(pando_create_with_parents(c, "/a/b", NULL, NULL, 0, NULL), PANDO_UNIMPLEMENTED);
	CHECK_IS(pando_delete_recursive(c, "/a", 0, 0), PANDO_UNIMPLEMENTED);
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_if(m, "/a", PANDO_FIELD_EXISTS, PANDO_EQUAL, 0);
	pando_multi_create(m, "/a", NULL);
	pando_reply_free(run(c, m, PANDO_UNIMPLEMENTED));
	CHECK_IS(pando_create(c, "/a", NULL, 0, NULL), PANDO_OK);
	CHECK(pando_session_id(c) == session);
}

static void test_single_calls(struct pando *c)
{
	struct pando_reply *r;
	struct pando_node node = { .flags = PANDO_SEQUENTIAL }, box = { .flags = PANDO_CONTAINER };
	if (CHECK_IS(pando_create_with_parents(c, "/s/a/n-", &node, &box, 0, &r), PANDO_OK)) {
		CHECK_TEXT(r->path, "/s/a/n-0000000000");
		CHECK(r->stat->czxid == r->zxid && r->parts_count == 0);
	}
	pando_reply_free(r);
	CHECK(pando_exists(c, "/s", NULL, 0, &r) == PANDO_OK && r->stat->container);
	pando_reply_free(r);
	CHECK_IS(pando_create_with_parents(c, "/s/a", NULL, NULL, 0, NULL), PANDO_NODE_EXISTS);
	CHECK_IS(pando_create_with_parents(c, "/s/b/c", NULL, &node, 0, NULL), PANDO_INVALID);
	CHECK_IS(pando_delete_recursive(c, "/s", 2, 0), PANDO_NOT_EMPTY);

	struct count done = COUNT_INIT;
	CHECK_IS(pando_delete_recursive_async(c, "/s", 3, 0, count_reply, &done), PANDO_OK);
	CHECK_IS(pando_create_with_parents_async(c, "/s/a", NULL, NULL, 0, count_reply, &done),
		PANDO_OK);
	count_wait(&done, 2);
	CHECK(done.bad == 0);
	CHECK_TEXT(done.last, "/s/a");
}

static struct pando_multi *claim(struct pando *c, const char *name)
{
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_if(m, "/", PANDO_FIELD_EXISTS, PANDO_EQUAL, 1);
	pando_multi_if(m, "/owner", PANDO_FIELD_EXISTS, PANDO_EQUAL, 0);
	pando_multi_create_with_parents(
		m, "/owner", &(struct pando_node){ .data = name, .data_len = strlen(name) }, NULL);
	pando_multi_else(m);
	pando_multi_get(m, "/owner");
	pando_multi_exists(m, "/none");
	pando_multi_children(m, "/");
	pando_multi_exists(m, "/owner");
	return m;
}

static void test_branches(struct pando *c)
{
	struct pando_reply *r = run(c, claim(c, "ann"), PANDO_OK);
	if (CHECK(r->number == 0 && r->parts_count == 1))
		CHECK_TEXT(r->parts[0].path, "/owner");
	int64_t zxid = r->zxid;
	pando_reply_free(r);

	r = run(c, claim(c, "bob"), PANDO_OK);
	if (CHECK(r->number == 2 && r->parts_count == 4)) {
		CHECK_TEXT(r->parts[0].data, "ann");
		CHECK_IS(r->parts[1].result, PANDO_NO_NODE);
		CHECK_TEXT(r->parts[2].names[0], "owner");
		CHECK(r->parts[3].stat->mzxid == zxid);
	}
	pando_reply_free(r);

	struct pando_multi *m = pando_multi_new(c);
	pando_multi_if_data(m, "/owner", PANDO_GREATER, "b", 1);
	pando_multi_else(m);
	pando_multi_delete_recursive(m, "/owner", 0);
	pando_multi_check_absent(m, "/");
	r = run(c, m, PANDO_NODE_EXISTS);
	CHECK(r->number == 1 && r->parts_count == 2 && r->parts[1].result == PANDO_NODE_EXISTS);
	pando_reply_free(r);
	CHECK_IS(pando_exists(c, "/owner", NULL, 0, NULL), PANDO_OK);
}

static void test_acls(struct pando *c)
{
	static const struct pando_acl write_only[] = { { PANDO_WRITE, "world", "anyone" }, { 0 } };
	struct pando_multi *m = pando_multi_new(c);
	pando_multi_create(m, "/secret", NULL);
	pando_multi_set_acl(m, "/secret", write_only, 0);
	struct pando_reply *r = run(c, m, PANDO_OK);
	CHECK(r->parts_count == 2 && r->parts[1].stat->aversion == 1);
	pando_reply_free(r);

	m = pando_multi_new(c);
	pando_multi_if(m, "/secret", PANDO_FIELD_VERSION, PANDO_EQUAL, 0);
	pando_multi_else(m);
	pando_multi_set(m, "/secret", "x", 1, PANDO_ANY_VERSION);
	r = run(c, m, PANDO_NO_AUTH);
	CHECK(r->number == 1 && r->parts_count == 0);
	pando_reply_free(r);
	CHECK_IS(pando_create_with_parents(
			 c, "/p/q", NULL, &(struct pando_node){ .acl = read_only }, 0, NULL),
		PANDO_NO_AUTH);
}

static void test_invalid(struct pando *c)
{
	for (int mistake = 0; mistake < 4; mistake++) {
		struct pando_multi *m = pando_multi_new(c);
		if (mistake == 0)
			pando_multi_if(m, "/", (enum pando_field)1, PANDO_EQUAL, 0);
		else if (mistake == 1)
			pando_multi_if(m, "/", PANDO_FIELD_VERSION, (enum pando_relation)0, 0);
		else if (mistake == 2)
			pando_multi_exists(m, "/");
		else if (CHECK_IS(pando_multi_else(m), PANDO_OK))
			pando_multi_else(m);
		pando_reply_free(run(c, m, PANDO_INVALID));
	}
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: transactions HOST:PORT\n");
		return 2;
	}
	servers = argv[1];
	struct pando *plain = open_client();
	if (!(pando_features(plain) & PANDO_EXACTLY_ONCE)) {
		test_unsupported(plain);
		pando_close(plain);
		return check_sum();
	}
	/* Everything else runs under a chroot. */
	char rooted[300];
	snprintf(rooted, sizeof rooted, "%s/jail/cell", servers);
	servers = rooted;
	struct pando *c = open_client();
	CHECK(pando_features(c) & PANDO_TRANSACTIONS);
	CHECK_IS(pando_create_with_parents(c, "/a/b", NULL, NULL, 0, NULL), PANDO_NO_NODE);
	CHECK_IS(pando_create_with_parents(plain, "/jail/cell", NULL, NULL, 0, NULL), PANDO_OK);
	test_single_calls(c);
	test_branches(c);
	test_acls(c);
	test_invalid(c);
	pando_close(c);
	pando_close(plain);
	return check_sum();
}
