/* Grants in the world of table.c: random calls and accidents against a model that is a plain queue, and the rules of
 * <pando/grant.h> that a queue does not express. */
#include <limits.h>
#include <pando/grant.h>
#include <stdcountof.h>
#include <stdio.h>

#include "tests/sim/sim_leaks.h"
#include "tests/sim/table.h"

#define PENDING 1 /* no result yet */
#define CONTENDERS 6u
#define STEPS 50
#define ONLOOKER (WORLD_CLIENTS - 1u)

enum kind { LOCK, LEADER, READER, WRITER, SEMAPHORE, COUNTED_SEMAPHORE, SLOT, SET, KINDS };

struct contender {
	struct pando_grant *grant;
	struct pando_grant *part; /* of a set, for its token */
	unsigned client;
	enum kind kind;
	bool again, reentrant, kazoo;
	char id[8];
	/* The first letter of each event since they were last checked, and M for a warning of mixed names. */
	char events[16];
	/* The rest is the model's. */
	char expected[16];
	bool queued, shared;
	unsigned depth;
	int slot, result;
};

static void keep_result(struct pando *c, int result, void *arg) { *(int *)arg = result; }

static void append(char text[16], char letter)
{
	size_t len = strlen(text);
	EXPECT(len < 15);
	text[len] = letter;
	text[len + 1] = '\0';
}

static void on_event(struct pando_grant *g, enum pando_grant_event event, void *arg)
{
	append(((struct contender *)arg)->events, " TDSLAF"[event]);
}

static void on_mixed(const char *name, void *arg)
{
	append(((struct contender *)arg)->events, 'M');
}

static bool has_heard(struct contender *k, const char *events)
{
	world_settle();
	bool same = strcmp(k->events, events) == 0;
	if (!same)
		printf("contender %s has heard \"%s\" instead of \"%s\"\n", k->id, k->events,
			events);
	k->events[0] = '\0';
	return same;
}

static struct pando_grant *new_set(
	struct pando *c, const struct pando_grant_options *options, struct pando_grant **ret_part)
{
	/* The set has to override its parts' options, and to sort them. */
	const struct pando_grant_options ignored = {
		.id = options->id, .again = true, .reentrant = true
	};
	struct pando_grant *parts[2] = { pando_lock_new(c, PATH "2", &ignored) };
	*ret_part = parts[1] = pando_lock_new(c, PATH, &ignored);
	struct pando_grant *all = parts[0] && parts[1] ? pando_all_new(parts, 2, options) : NULL;
	for (size_t i = 0; all == NULL && i < 2; i++)
		pando_grant_free(parts[i]);
	return all;
}

static const struct pando_acl acl[] = { { PANDO_ALL, "world", "anyone" },
	{ PANDO_READ, "ip", "10.0.0.1" }, { 0 } };

static void create(struct contender *k)
{
	struct pando *c = world_client(k->client);
	const struct pando_grant_options options = { on_event, k, k->id, acl, k->reentrant,
		k->again };
	k->grant = k->kind == LOCK     ? pando_lock_new(c, PATH, &options)
		   : k->kind == LEADER ? pando_leader_new(c, PATH, &options)
		   : k->kind == READER ? pando_read_lock_new(c, PATH, &options)
		   : k->kind == WRITER ? pando_write_lock_new(c, PATH, &options)
		   : k->kind == SLOT   ? pando_slot_new(c, PATH, 0, &options)
		   : k->kind == SET
			   ? new_set(c, &options, &k->part)
			   : pando_semaphore_new(c, PATH, k->kind == SEMAPHORE ? 2 : 0, &options);
	if (k->kazoo)
		EXPECT(pando_grant_use_kazoo_names(k->grant) ==
			(k->kind <= WRITER ? PANDO_OK : PANDO_INVALID));
}

static void create_and_ask(struct contender *k)
{
	create(k);
	EXPECT(pando_grant_ask(k->grant) == PANDO_OK);
	world_settle();
}

static void resize(int leases)
{
	EXPECT(RESULT_OF(semaphore_resize, world_client(ONLOOKER), PATH, leases, 0) == PANDO_OK);
}

static size_t nodes_of(unsigned client)
{
	return admin_count_owned(ROOT, pando_session_id(world_client(client)));
}

static void keep_holders(struct pando *c, int result, struct pando_holders *holders, void *arg)
{
	*(struct pando_holders **)arg = holders;
}

static struct pando_holders *read_holders(void)
{
	struct pando_holders *all = NULL;
	EXPECT(pando_grant_holders_async(world_client(ONLOOKER), PATH, 0, keep_holders, &all) ==
		PANDO_OK);
	world_settle();
	EXPECT(all != NULL);
	return all;
}

static int check_fence(int64_t fence)
{
	return RESULT_OF(fence_is_current, world_client(ONLOOKER), PATH, fence, 0);
}

/* --- the model -------------------------------------------------------------------------------- */

static struct queue_model {
	struct contender contenders[CONTENDERS], *queue[CONTENDERS];
	size_t count;
	size_t leases; /* 0 for a lock */
} model;

static size_t place_of(const struct contender *k)
{
	size_t at = 0;
	while (model.queue[at] != k)
		at++;
	return at;
}

static bool is_its_turn(const struct contender *k)
{
	bool all_share = k->shared;
	for (size_t i = 0; i < place_of(k); i++)
		all_share = all_share && model.queue[i]->shared;
	return all_share || place_of(k) < (model.leases ?: 1);
}

/* For a contender that does not hold yet. */
static int lowest_free_slot(void)
{
	unsigned taken = 0;
	for (size_t i = 0; i < model.count; i++)
		if (model.queue[i]->depth > 0 && model.queue[i]->kind == SLOT)
			taken |= 1U << model.queue[i]->slot;
	return __builtin_ctz(~taken);
}

static void enqueue(struct contender *k)
{
	model.queue[model.count++] = k;
	k->queued = true;
	k->shared = k->kind == READER;
	k->result = PANDO_OK;
}

static void dequeue(struct contender *k, int result)
{
	for (size_t i = place_of(k); i + 1 < model.count; i++)
		model.queue[i] = model.queue[i + 1];
	model.count--;
	k->queued = false;
	k->depth = 0;
	k->result = result;
}

static void lose_place(struct contender *k, int result)
{
	bool held = k->depth > 0;
	if (held)
		append(k->expected, 'L');
	dequeue(k, result);
	if (!held || k->again)
		enqueue(k);
}

static void do_ask(struct contender *k)
{
	EXPECT(pando_grant_ask(k->grant) ==
		(k->depth > 0 && !k->reentrant ? PANDO_WRONG_TIME : PANDO_OK));
	k->depth += k->depth > 0 && k->reentrant;
	if (!k->queued)
		enqueue(k);
	EXPECT(pando_grant_use_kazoo_names(k->grant) ==
		(k->kind <= WRITER ? PANDO_WRONG_TIME : PANDO_INVALID));
}

static void do_try(struct contender *k)
{
	if (k->queued)
		return;
	EXPECT(pando_grant_ask_now(k->grant) == PANDO_OK);
	enqueue(k);
	if (is_its_turn(k))
		return;
	dequeue(k, PANDO_TIMED_OUT);
	append(k->expected, 'F');
}

static void do_release(struct contender *k)
{
	EXPECT(RESULT_OF(grant_release, k->grant, 0) == PANDO_OK);
	if (k->depth > 1)
		k->depth--;
	else if (k->queued)
		dequeue(k, PANDO_OK);
}

static void do_replace(struct contender *k)
{
	pando_grant_free(k->grant);
	if (k->queued)
		dequeue(k, PANDO_OK);
	k->result = PANDO_OK;
	create(k);
}

static void do_delete(struct contender *k)
{
	if (!k->queued)
		return;
	struct pando_holders *all = read_holders();
	admin_delete(all->holders[place_of(k)].node);
	pando_holders_free(all);
	lose_place(k, PANDO_NO_NODE);
}

static void do_disconnect(struct contender *k)
{
	if (k->client == ONLOOKER)
		return;
	world_disconnect(k->client);
	world_run(2 * WORLD_TICK_MS);
	if (k->depth > 0)
		strcpy(k->expected, "DS");
}

static void do_expire(struct contender *k)
{
	if (k->client == ONLOOKER || !k->queued)
		return;
	admin_expire(k->client);
	world_run(2 * WORLD_TICK_MS);
	if (k->depth > 0)
		append(k->expected, 'D');
	lose_place(k, PANDO_SESSION_EXPIRED);
}

static void do_revoke(struct contender *k)
{
	if (k->depth == 0)
		return;
	int result = PENDING;
	struct pando_holders *all = read_holders();
	EXPECT(pando_grant_revoke_async(world_client(ONLOOKER), all->holders[place_of(k)].node,
		       2 * WORLD_TICK_MS, keep_result, &result) == PANDO_OK);
	pando_holders_free(all);
	world_run(WORLD_TICK_MS);
	EXPECT(result == PANDO_OK);
	append(k->expected, 'A');
}

static void do_downgrade(struct contender *k)
{
	bool may = k->kind == WRITER && k->depth > 0;
	EXPECT(pando_write_lock_to_read(k->grant) == (may ? PANDO_OK : PANDO_INVALID));
	for (size_t i = 1; i < model.count; i++)
		may = may && model.queue[i]->shared;
	if (!may || k->shared)
		return;
	unsigned depth = k->depth;
	dequeue(k, PANDO_OK);
	enqueue(k);
	k->shared = true;
	k->depth = depth;
}

static void do_write(struct contender *k)
{
	admin_put("/value", "");
	if (k->again)
		admin_delete("/value");
	int64_t token = pando_grant_fence(k->kind == SET ? k->part : k->grant);
	int result = k->again ? RESULT_OF(fenced_set_token, k->grant, token, "/value", k->id, 1, 0)
			      : RESULT_OF(fenced_set, k->grant, "/value", k->id, 1, 0);
	EXPECT(result == (k->depth > 0 ? PANDO_OK : PANDO_NOT_HELD));
	EXPECT(admin_has("/value", k->id) == (k->depth > 0));
	if (k->again && k->depth > 0)
		EXPECT(strcmp(ADMIN_CALL(get_acl, "/value")->acl[1].id, acl[1].id) == 0);
}

static void do_resize(struct contender *k)
{
	if (k->kind != COUNTED_SEMAPHORE)
		return;
	model.leases = k->client;
	resize((int)model.leases);
}

static void check_holder(const struct contender *k, const pando_holder *listed)
{
	static const char *const infixes[][2] = { { "-lock-", "__lock__" },
		{ "-latch-", "__lock__" }, { "__READ__", "__rlock__" },
		{ "__WRIT__", "__lock__" } };
	EXPECT(strcmp(listed->id, k->id) == 0);
	EXPECT(pando_holder_slot(listed) == pando_grant_slot(k->grant));
	EXPECT(listed->session == pando_session_id(world_client(k->client)));
	const struct pando_reply *node = ADMIN_CALL(get_acl, listed->node);
	EXPECT(listed->since == node->stat->ctime && listed->fence == node->stat->czxid);
	EXPECT(k->kind == SET ||
		(node->acl[1].perms == PANDO_READ && strcmp(node->acl[1].id, acl[1].id) == 0));
	const char *universal = k->shared ? "__READ__" : "__WRIT__";
	EXPECT(k->kind > WRITER ||
		strstr(listed->node,
			world.plain ? infixes[k->shared ? READER : k->kind][k->kazoo] : universal));
	if (k->kind == SET)
		EXPECT(pando_grant_fence(k->grant) < 0);
	else if (k->depth > 0)
		EXPECT(pando_grant_fence(k->grant) == listed->fence &&
			strcmp(pando_grant_node(k->grant), listed->node) == 0);
}

static void compare_with_model(struct rt_rand *r)
{
	size_t held = 0;
	for (size_t i = 0; i < model.count; i++) {
		struct contender *k = model.queue[i];
		if (k->depth == 0 && is_its_turn(k)) {
			k->slot = k->kind == SLOT ? lowest_free_slot() : -1;
			k->depth = 1;
			append(k->expected, 'T');
		}
		held += k->depth > 0;
	}
	for (struct contender *k = model.contenders; k < model.contenders + CONTENDERS; k++) {
		EXPECT(has_heard(k, k->expected));
		k->expected[0] = '\0';
		EXPECT(pando_grant_held(k->grant) == (k->depth > 0));
		EXPECT(k->depth > 0 || pando_grant_node(k->grant) == NULL);
		EXPECT(pando_grant_slot(k->grant) == (k->depth > 0 ? k->slot : -1));
		EXPECT(pando_grant_result(k->grant) == k->result);
		world.clients[k->client].requests = 0;
	}
	struct pando_holders *all = read_holders();
	EXPECT(all->count == model.count && all->held == held);
	for (size_t i = 0; i < model.count; i++)
		check_holder(model.queue[i], &all->holders[i]);
	size_t at = rt_rand_below(r, model.count + 1);
	EXPECT(check_fence(at < model.count ? all->holders[at].fence : 1) ==
		(at < held ? PANDO_OK : PANDO_NO_NODE));
	pando_holders_free(all);
}

static void grants_follow_a_queue(unsigned seed)
{
	static void (*const steps[])(struct contender *) = { do_ask, do_ask, do_ask, do_try,
		do_release, do_release, do_replace, do_delete, do_disconnect, do_expire, do_revoke,
		do_downgrade, do_write, do_resize };
	static const enum kind mixes[][3] = { { LOCK, LEADER, SET }, { READER, READER, WRITER },
		{ READER, WRITER, WRITER }, { READER, READER, READER },
		{ SEMAPHORE, SEMAPHORE, SEMAPHORE },
		{ COUNTED_SEMAPHORE, COUNTED_SEMAPHORE, COUNTED_SEMAPHORE }, { SLOT, SLOT, SLOT },
		{ SLOT, COUNTED_SEMAPHORE, SLOT } };
	const enum kind *mix = mixes[seed % countof(mixes)];
	struct rt_rand r;
	rt_rand_seed(&r, 2 * seed + world.plain);
	model = (struct queue_model){ .leases = mix[0] >= SEMAPHORE ? 2 : 0 };
	if (mix[0] >= COUNTED_SEMAPHORE)
		resize(2);
	for (unsigned i = 0; i < CONTENDERS; i++) {
		uint64_t bits = rt_rand_u64(&r);
		model.contenders[i] = (struct contender){
			.client = SUBJECT + i < ONLOOKER ? SUBJECT + i : ONLOOKER,
			.kind = mix[i % 3],
			.again = bits & 1,
			.reentrant = bits & 2,
			.kazoo = bits & 4,
			.id = { (char)('a' + i) }
		};
		create(&model.contenders[i]);
	}
	for (int i = 0; i < STEPS; i++) {
		struct contender *k = &model.contenders[rt_rand_below(&r, CONTENDERS)];
		if (model.count > 0 && rt_rand_below(&r, 3) == 0)
			k = model.queue[0];
		steps[rt_rand_below(&r, countof(steps))](k);
		compare_with_model(&r);
	}
	for (unsigned i = 0; i < CONTENDERS; i++)
		pando_grant_free(model.contenders[i].grant);
}

/* --- other clients' contenders ---------------------------------------------------------------- */

/* Its path is valid until the next call. */
static const char *add_contender(const char *prefix, unsigned flags)
{
	static char path[100];
	const struct pando_node node = {
		.data = "other", .data_len = 5, .flags = flags | PANDO_SEQUENTIAL
	};
	snprintf(path, sizeof path, "%s",
		ADMIN_CALL(create_with_parents, prefix, &node, NULL)->path);
	return path;
}

static void grants_wait_for_unknown_names(unsigned kind)
{
	struct contender k = { .client = SUBJECT, .kind = kind };
	resize(1);
	add_contender(PATH "/data-", 0);
	const char *other = add_contender(PATH "/n_", PANDO_EPHEMERAL);
	create(&k);
	EXPECT(pando_grant_ask_now(k.grant) == PANDO_OK && has_heard(&k, "F"));
	EXPECT(pando_grant_result(k.grant) == PANDO_TIMED_OUT && nodes_of(SUBJECT) == 0);
	EXPECT(pando_grant_ask(k.grant) == PANDO_OK && has_heard(&k, ""));
	pando_grant_drop(k.grant);
	EXPECT(pando_grant_ask(k.grant) == PANDO_OK && has_heard(&k, ""));
	struct pando_holders *all = read_holders();
	EXPECT(all->count == 2 && all->held == 1 && strcmp(all->holders[0].node, other) == 0);
	pando_holders_free(all);
	admin_delete(other);
	EXPECT(has_heard(&k, "T"));
	pando_grant_free(k.grant);
}

/* Every library waits for the names that pandod gives, so there only an unknown kind is a mix. */
static void mixed_names_warn_once_for_each_ask(unsigned variant)
{
	static const char *const prefixes[] = { PATH "/x-lock-", PATH "/x__lock__", PATH "/n_" };
	struct contender k = { .client = SUBJECT, .kazoo = variant / 3 };
	const char *prefix = prefixes[variant % 3],
		   *warning = (world.plain ? variant % 3 == k.kazoo : variant % 3 < 2) ? "" : "M";
	create(&k);
	EXPECT(pando_grant_on_mixed(k.grant, on_mixed, &k) == PANDO_OK);
	const char *other = add_contender(prefix, PANDO_EPHEMERAL);
	EXPECT(pando_grant_ask(k.grant) == PANDO_OK && has_heard(&k, warning));
	admin_put(other, "changed");
	EXPECT(has_heard(&k, ""));
	admin_delete(other);
	EXPECT(has_heard(&k, "T"));
	pando_grant_drop(k.grant);

	EXPECT(pando_grant_ask(k.grant) == PANDO_OK && has_heard(&k, "T"));
	admin_delete(add_contender(prefixes[k.kazoo], PANDO_EPHEMERAL));
	world_settle();
	other = add_contender(prefix, PANDO_EPHEMERAL);
	world_run(1000 - WORLD_TICK_MS);
	EXPECT(has_heard(&k, "")); /* a holder reads at most once a second */
	world_run(WORLD_TICK_MS);
	EXPECT(has_heard(&k, warning));
	admin_delete(other);
	pando_grant_drop(k.grant);

	for (int is_lost = 0; is_lost < 2; is_lost++) {
		EXPECT(pando_grant_ask(k.grant) == PANDO_OK && has_heard(&k, "T"));
		if (is_lost)
			admin_delete(pando_grant_node(k.grant));
		else
			pando_grant_drop(k.grant);
		world_settle();
		other = add_contender(prefix, PANDO_EPHEMERAL);
		world_run(1000);
		EXPECT(has_heard(&k, is_lost ? "L" : ""));
		admin_delete(other);
	}
	pando_grant_free(k.grant);
}

static void only_the_nearest_must_be_readable(unsigned hides_nearest)
{
	struct contender k = { .client = SUBJECT };
	add_contender(PATH "/lock-", 0);
	add_contender(PATH "/lock-", 0);
	admin_allow(hides_nearest ? PATH "/lock-0000000001" : PATH "/lock-0000000000", PANDO_WRITE);
	create_and_ask(&k);
	admin_delete(PATH "/lock-0000000000");
	admin_delete(PATH "/lock-0000000001");
	EXPECT(has_heard(&k, hides_nearest ? "F" : "T"));
	EXPECT(pando_grant_result(k.grant) == (hides_nearest ? PANDO_NO_AUTH : PANDO_OK));
	pando_grant_free(k.grant);
}

static void writer_waits_for_curators_downgrade(unsigned variant)
{
	struct contender k = { .client = SUBJECT, .kind = WRITER };
	const char *writer = add_contender(PATH "/__WRIT__", 0);
	create_and_ask(&k);
	admin_put(PATH "/__READ__0000000000", "");
	admin_delete(writer);
	EXPECT(has_heard(&k, ""));
	admin_delete(PATH "/__READ__0000000000");
	EXPECT(has_heard(&k, "T"));
	pando_grant_free(k.grant);
}

static void creation_orders_the_last_number(unsigned variant)
{
	const char *paths[] = { PATH "/a-lock-2147483647", PATH "/b-lock-2147483647",
		PATH "/c-lock--2147483648" };
	for (unsigned i = 0; i < 3; i++)
		admin_put(paths[(variant + i) % 3], "");
	for (unsigned i = 0; i < 3; i++)
		EXPECT(check_fence(ADMIN_CALL(exists, paths[i], NULL)->stat->czxid) ==
			(i == variant ? PANDO_OK : PANDO_NO_NODE));
}

static void unordered_numbers_are_replaced(unsigned variant)
{
	struct contender k = { .client = SUBJECT };
	admin_put(PATH, "");
	struct pando_multi *m = pando_multi_new(world_client(ADMIN));
	pando_multi_raise(m, PATH, 0, 0, INT32_MAX);
	EXPECT(ADMIN_CALL(multi_run, m)->result == PANDO_OK);
	pando_multi_free(m);
	create_and_ask(&k);
	EXPECT(has_heard(&k, "T") && strstr(pando_grant_node(k.grant), "2147483649") &&
		nodes_of(SUBJECT) == 1);
	pando_grant_free(k.grant);
}

/* --- costs and times -------------------------------------------------------------------------- */

static unsigned take_requests(unsigned client)
{
	world_settle();
	unsigned count = world.clients[client].requests;
	world.clients[client].requests = 0;
	return count;
}

/* To join is to create, read the node and a page, and watch what the page does not. On pandod, a contender that is
 * alone needs only one of the reads. The last two steps are free. */
static void steps_in_a_queue_have_fixed_costs(unsigned ahead)
{
	struct contender k = { .client = SUBJECT };
	char path[100];
	admin_put(PATH, "");
	for (unsigned i = 0; i < ahead; i++)
		add_contender(PATH "/lock-", 0);
	create_and_ask(&k);
	EXPECT(take_requests(SUBJECT) == 2u + world.plain + (ahead > 0) + (ahead > 1));
	for (unsigned i = 0; i < ahead; i++) {
		snprintf(path, sizeof path, PATH "/lock-%010u", i);
		int64_t fence = ADMIN_CALL(exists, path, NULL)->stat->czxid;
		world_client(ONLOOKER);
		take_requests(ONLOOKER);
		EXPECT(check_fence(fence) == PANDO_OK && take_requests(ONLOOKER) == 3);
		admin_delete(path);
		EXPECT(take_requests(SUBJECT) ==
			(ahead > 2 && i == ahead - 2 ? 1u + world.plain : 0));
	}
	EXPECT(has_heard(&k, "T"));
	pando_grant_free(k.grant);
	EXPECT(take_requests(SUBJECT) == 1);
}

static void cut_off(void)
{
	world.clients[SUBJECT].refused = true;
	world_disconnect(SUBJECT);
}

static void holder_hears_of_its_loss_in_time(unsigned variant)
{
	struct contender k = { .client = SUBJECT, .kind = variant / 2 };
	resize(1);
	create_and_ask(&k);
	world_run(12000);
	if (variant % 2)
		cut_off();
	else
		world.clients[SUBJECT].stall_at = 0;
	while (pando_session_left(world_client(SUBJECT)) > 0) {
		EXPECT(pando_grant_held(k.grant) && nodes_of(SUBJECT) > 0);
		world_run(WORLD_TICK_MS);
	}
	EXPECT(has_heard(&k, "TDL") && pando_grant_result(k.grant) == PANDO_SESSION_EXPIRED);
	pando_grant_free(k.grant);
}

/* The program's clock jumps past its lease, though the session lives. With `held`, it has the grant by then. */
static void paused_program_trusts_nothing_old(unsigned held)
{
	struct contender k = { .client = SUBJECT };
	const char *other = add_contender(PATH "/lock-", 0);
	create_and_ask(&k);
	admin_delete(other);
	EXPECT(!held || has_heard(&k, "T"));
	world.sim->clients[SUBJECT].clock_ms += 20000;
	world_client(SUBJECT);
	EXPECT(!pando_grant_held(k.grant));
	if (held)
		EXPECT(has_heard(&k, "L") && nodes_of(SUBJECT) == 0);
	else if (!world.plain) /* where any reply renews the lease */
		EXPECT(has_heard(&k, "T") && strstr(pando_grant_node(k.grant), "0000000002") &&
			nodes_of(SUBJECT) == 1);
	pando_grant_free(k.grant);
}

static void try_gives_up_in_an_outage(unsigned kind)
{
	struct contender k = { .client = SUBJECT, .kind = kind, .again = true };
	create(&k);
	cut_off();
	EXPECT(pando_grant_ask_now(k.grant) == PANDO_OK);
	world_run(pando_session_timeout(world_client(SUBJECT)) - WORLD_TICK_MS);
	EXPECT(has_heard(&k, ""));
	world_run(WORLD_TICK_MS);
	EXPECT(has_heard(&k, "F") && pando_grant_result(k.grant) == PANDO_CONNECTION_LOST);
	world.clients[SUBJECT].refused = false;
	world_run(6000);
	EXPECT(has_heard(&k, "") && nodes_of(SUBJECT) == 0);
	pando_grant_free(k.grant);
}

static void asking_in_an_outage_piles_up_no_nodes(unsigned first_is_sent)
{
	struct contender k = { .client = SUBJECT };
	admin_put(PATH, "");
	create(&k);
	world.clients[SUBJECT].stall_at = 0;
	for (int i = 0; i < 5; i++) {
		pando_grant_drop(k.grant);
		EXPECT(pando_grant_ask(k.grant) == PANDO_OK);
		if (first_is_sent)
			world_settle();
	}
	world.clients[SUBJECT].stall_at = UINT_MAX;
	EXPECT(has_heard(&k, "T") && nodes_of(SUBJECT) == 1 &&
		strstr(pando_grant_node(k.grant), first_is_sent ? "0000000001" : "0000000000"));
	pando_grant_free(k.grant);
}

/* It waits for a tenth of the session timeout, counted in probes of 50 ms; here each takes a tick. */
static void try_waits_at_the_gate_while_leases_change(unsigned variant)
{
	struct contender k = { .client = SUBJECT, .kind = SEMAPHORE };
	const char *gate = PATH "/locks/lock-0000000000";
	admin_put(gate, "");
	admin_put(PATH "/leases", "");
	create(&k);
	for (int changes = 0; changes < 2; changes++) {
		EXPECT(pando_grant_ask_now(k.grant) == PANDO_OK);
		world_run(19 * WORLD_TICK_MS);
		if (changes) {
			admin_delete(add_contender(PATH "/leases/lease-", 0));
			world_run(20 * WORLD_TICK_MS);
		}
		EXPECT(has_heard(&k, ""));
		world_run(WORLD_TICK_MS);
		EXPECT(has_heard(&k, "F") && nodes_of(SUBJECT) == 0);
	}
	EXPECT(pando_grant_ask_now(k.grant) == PANDO_OK && has_heard(&k, ""));
	admin_delete(gate);
	world_run(30 * WORLD_TICK_MS);
	EXPECT(has_heard(&k, "T"));
	pando_grant_free(k.grant);
}

static void semaphore_needs_a_valid_count(unsigned variant)
{
	static const char *const counts[] = { NULL, "123", "12345", "\x80xxx", "\x7fxxx" };
	struct contender k = { .client = SUBJECT, .kind = COUNTED_SEMAPHORE };
	if (variant > 0)
		admin_put(PATH "/count", counts[variant]);
	create_and_ask(&k);
	EXPECT(has_heard(&k, variant == 4 ? "T" : "F") && nodes_of(SUBJECT) == (variant == 4));
	EXPECT(pando_grant_result(k.grant) == (variant == 0         ? PANDO_NO_NODE
						      : variant < 4 ? PANDO_BAD_ANSWER
								    : PANDO_OK));
	pando_grant_free(k.grant);
}

/* Whenever its gate is deleted, and a rival picks before it has heard of that, they end up with different slots. */
static void slot_needs_its_gate(unsigned requests)
{
	struct contender k = { .client = SUBJECT, .kind = SLOT },
			 rival = { .client = PARTNER, .kind = SLOT };
	resize(2);
	world_client(SUBJECT);
	world.clients[SUBJECT].stall_at = world.clients[SUBJECT].requests + requests;
	create_and_ask(&k);
	admin_delete(PATH "/locks");
	create(&rival);
	world.clients[SUBJECT].refused = true;
	world_disconnect(SUBJECT);
	EXPECT(pando_grant_ask(rival.grant) == PANDO_OK && has_heard(&rival, "T"));
	world.clients[SUBJECT].refused = false;
	world.clients[SUBJECT].stall_at = UINT_MAX;
	world_run(3000);
	EXPECT(pando_grant_slot(k.grant) + pando_grant_slot(rival.grant) == 1 &&
		!strchr(k.events, 'L'));
	pando_grant_free(k.grant);
	pando_grant_free(rival.grant);
}

/* --- revocations ------------------------------------------------------------------------------ */

static unsigned moments_left;

static void disconnect_in_time(bool served)
{
	if (moments_left-- == 0)
		world_disconnect(SUBJECT);
}

/* Whichever request or reply is lost, the holder has its id back, and PANDO_OK means that it was asked. */
static void revocation_restores_the_id(unsigned moment)
{
	struct contender k = { .client = PARTNER, .id = "k" };
	int result = PENDING;
	create_and_ask(&k);
	moments_left = moment;
	world.on_request = disconnect_in_time;
	EXPECT(pando_grant_revoke_async(world_client(SUBJECT), pando_grant_node(k.grant),
		       PANDO_FOREVER, keep_result, &result) == PANDO_OK);
	world_run(5000 - WORLD_TICK_MS);
	EXPECT(result == PENDING || (world.plain && result == PANDO_UNKNOWN));
	world_run(1000);
	EXPECT(result == PANDO_OK || result == PANDO_UNKNOWN);
	EXPECT(has_heard(&k, result == PANDO_OK ? "TA" : "T") &&
		admin_has(pando_grant_node(k.grant), "k"));
	pando_grant_free(k.grant);
}

static void revocation_ends_with_the_node(unsigned variant)
{
	struct pando *c = world_client(SUBJECT);
	int first = PENDING, second = PENDING;
	const char *node = add_contender(PATH "/lock-", PANDO_EPHEMERAL);
	EXPECT(pando_grant_revoke_async(c, node, 0, keep_result, &first) == PANDO_OK);
	EXPECT(pando_grant_revoke_async(c, node, 2 * WORLD_TICK_MS, keep_result, &second) ==
		PANDO_OK);
	world_run(WORLD_TICK_MS);
	EXPECT(first == PENDING && second == PANDO_OK && admin_has(node, "__REVOKE__"));
	admin_delete(node);
	EXPECT(RESULT_OF(grant_revoke, c, node, 0) == PANDO_NO_NODE && first == PANDO_OK);
	admin_put(node, "ownerless");
	EXPECT(RESULT_OF(grant_revoke, c, node, 0) == PANDO_OK && admin_has(node, "ownerless"));
	admin_allow(node, PANDO_READ);
	EXPECT(RESULT_OF(grant_revoke, c, node, 0) == PANDO_NO_AUTH);
}

/* It is there from the start, or arrives before the id would be put back. */
static void revocation_spares_a_latchs_watch(unsigned is_late)
{
	static const char latch[] = PATH "/_c_00000000-0000-4000-8000-000000000000-latch-";
	struct contender k = { .client = PARTNER, .kind = LEADER };
	int result = PENDING;
	create_and_ask(&k);
	const char *node = pando_grant_node(k.grant);
	add_contender(PATH "/lock-", PANDO_EPHEMERAL); /* which a latch ignores */
	if (!is_late)
		add_contender(latch, PANDO_EPHEMERAL);
	EXPECT(pando_grant_revoke_async(world_client(SUBJECT), node, 0, keep_result, &result) ==
		PANDO_OK);
	world_settle();
	add_contender(latch, PANDO_EPHEMERAL);
	world_run(6000);
	EXPECT(result == (is_late ? PANDO_OK : PANDO_WRONG_TIME));
	EXPECT(ADMIN_CALL(exists, node, NULL)->stat->version == (int)is_late);
	pando_grant_free(k.grant);
}

static void revoked_waiter_hears_when_it_holds(unsigned variant)
{
	struct contender k = { .client = SUBJECT };
	const char *other = add_contender(PATH "/lock-", 0);
	create_and_ask(&k);
	struct pando_holders *all = read_holders();
	admin_put(all->holders[1].node, "__REVOKE__");
	pando_holders_free(all);
	EXPECT(has_heard(&k, ""));
	admin_delete(other);
	EXPECT(has_heard(&k, "TA"));
	pando_grant_free(k.grant);
}

/* --- failures --------------------------------------------------------------------------------- */

static void closed_client_ends_its_grants(unsigned kind)
{
	struct contender holder = { .client = SUBJECT, .kind = kind, .again = true },
			 waiter = holder;
	resize(1);
	create_and_ask(&holder);
	create(&waiter);
	EXPECT(pando_grant_ask(waiter.grant) == PANDO_OK);
	pando_close(world_client(SUBJECT));
	EXPECT(has_heard(&holder, "TL") && has_heard(&waiter, "F"));
	EXPECT(pando_grant_result(holder.grant) == PANDO_CLOSED &&
		pando_grant_ask(holder.grant) == PANDO_CLOSED);
	EXPECT(RESULT_OF(fenced_set, holder.grant, "/value", "", 0, 0) == PANDO_CLOSED);
	pando_grant_free(holder.grant);
	pando_grant_free(waiter.grant);
}

/* A refusal is retried only after a plain ask with `again`. */
static void refusal_is_final_unless_asked_again(unsigned variant)
{
	struct contender k = { .client = SUBJECT, .again = variant > 0 };
	admin_put(ROOT, "");
	admin_allow(ROOT, PANDO_READ);
	create(&k);
	EXPECT((variant == 1 ? pando_grant_ask_now : pando_grant_ask)(k.grant) == PANDO_OK);
	world_run(1000);
	EXPECT(has_heard(&k, "F") && pando_grant_result(k.grant) == PANDO_NO_AUTH);
	admin_allow(ROOT, PANDO_ALL);
	world.clients[SUBJECT].stall_at = 0;
	world_run(2000);
	if (variant == 3) /* while an attempt is under way */
		EXPECT(pando_grant_ask(k.grant) == PANDO_OK &&
			pando_grant_result(k.grant) == PANDO_OK);
	world.clients[SUBJECT].stall_at = UINT_MAX;
	world_run(5000);
	EXPECT(has_heard(&k, variant >= 2 ? "T" : "") && nodes_of(SUBJECT) == (variant >= 2));
	EXPECT(variant < 2 || pando_grant_ask(k.grant) == PANDO_WRONG_TIME);
	pando_grant_free(k.grant);
}

static void set_is_held_whole_or_not_at_all(unsigned variant)
{
	struct contender k = { .client = SUBJECT, .kind = SET };
	const char *other = add_contender(PATH "2/lock-", 0);
	create(&k);
	EXPECT(pando_grant_ask_now(k.grant) == PANDO_OK && has_heard(&k, "F") &&
		nodes_of(SUBJECT) == 0);
	EXPECT(pando_grant_ask(k.grant) == PANDO_OK && has_heard(&k, ""));
	admin_delete(PATH);
	EXPECT(has_heard(&k, "") && nodes_of(SUBJECT) == 2);
	admin_delete(other);
	EXPECT(has_heard(&k, "T"));
	admin_delete(variant ? PATH "2" : PATH);
	EXPECT(RESULT_OF(fenced_set, k.grant, "/value", "", 0, 0) == PANDO_NOT_HELD);
	EXPECT(has_heard(&k, "L") && nodes_of(SUBJECT) == 0);
	pando_grant_free(k.grant);
}

/* Whichever request or reply is lost, a waiter keeps its one place, and hears nothing until it holds. */
static void waiter_gets_over_a_lost_connection(unsigned variant)
{
	struct contender k = { .client = SUBJECT, .kind = variant % 2 ? COUNTED_SEMAPHORE : LOCK };
	resize(1);
	const char *other =
		add_contender(k.kind == LOCK ? PATH "/lock-" : PATH "/leases/lease-", 0);
	moments_left = variant / 2;
	world.on_request = disconnect_in_time;
	create_and_ask(&k);
	world_run(1000);
	world.on_request = NULL;
	EXPECT(has_heard(&k, ""));
	admin_delete(other);
	EXPECT(has_heard(&k, "T") &&
		strstr(pando_grant_node(k.grant), k.kind == LOCK ? "0000000002" : "0000000001"));
	pando_grant_free(k.grant);
}

static void bad_arguments_are_refused(unsigned variant)
{
	struct pando *c = world_client(SUBJECT);
	struct pando_grant *g[] = { pando_lock_new(c, PATH, NULL), pando_lock_new(c, PATH, NULL),
		pando_lock_new(world_client(PARTNER), ROOT, NULL) };
	EXPECT(!pando_all_new(g, 0, NULL) && !pando_all_new(g, 2, NULL) &&
		!pando_all_new(g + 1, 2, NULL));
	EXPECT(!pando_semaphore_new(c, PATH, -1, NULL) && !pando_semaphore_new(c, "bad", 1, NULL));
	EXPECT(!pando_read_lock_new(c, "bad", NULL) && !pando_write_lock_new(c, "bad", NULL));
	EXPECT(pando_last_error() == PANDO_INVALID);
	const int results[] = { pando_semaphore_resize_async(c, PATH, 0, 0, keep_result, NULL),
		pando_semaphore_resize_async(c, NULL, 1, 0, keep_result, NULL),
		pando_fence_is_current_async(c, NULL, 1, 0, keep_result, NULL),
		pando_grant_holders_async(c, NULL, 0, keep_holders, NULL),
		pando_grant_release_async(g[0], -2, keep_result, NULL),
		pando_grant_release(g[0], -2),
		pando_fenced_set_async(g[0], PATH, "", 0, -2, keep_result, NULL),
		pando_fenced_set(g[0], PATH, "", 0, -2), pando_grant_take(g[0], -2) };
	for (size_t i = 0; i < countof(results); i++)
		EXPECT(results[i] == PANDO_INVALID);
	EXPECT(RESULT_OF(fenced_set, g[0], PATH, "", 0, PANDO_FOREVER) == PANDO_NOT_HELD);
	EXPECT(RESULT_OF(grant_release, g[0], PANDO_FOREVER) == PANDO_OK);
	EXPECT(pando_grant_take(g[0], PANDO_FOREVER) == PANDO_NO_THREAD &&
		pando_grant_ask(g[0]) == PANDO_OK);
	EXPECT(pando_grant_release(g[0], PANDO_FOREVER) == PANDO_NO_THREAD);
	world_settle();
	EXPECT(nodes_of(SUBJECT) == 0);
	for (size_t i = 0; i < 3; i++)
		pando_grant_free(g[i]);
}

static void free_holders(struct pando *c, int result, struct pando_holders *all, void *arg)
{
	EXPECT(result == PANDO_OK ? all->count == 1 && strcmp(all->holders[0].id, "k") == 0
				  : all == NULL);
	pando_holders_free(all);
	*(int *)arg = result;
}

/* Each call on a grant that is held. */
static void use_without_memory(struct pando_grant *g, bool is_set)
{
	struct pando *c = world_client(SUBJECT);
	for (int call = is_set ? 2 : 0; call < 5 && pando_grant_held(g); call++) {
		int result = PENDING;
		leaks_may_refuse = true;
		int accepted =
			call == 0   ? pando_fence_is_current_async(
					      c, PATH, pando_grant_fence(g), 0, keep_result, &result)
			: call == 1 ? pando_grant_revoke_async(c, ROOT, 0, keep_result, &result)
			: call == 2 ? pando_grant_holders_async(c, PATH, 0, free_holders, &result)
			: call == 3 ? pando_fenced_set_async(
					      g, "/value", "", 0, 0, keep_result, &result)
				    : pando_grant_release_async(g, 0, keep_result, &result);
		leaks_may_refuse = false;
		world_settle();
		for (int i = 0; i < 10 && accepted == PANDO_OK && result == PENDING; i++)
			world_run(WORLD_TICK_MS); /* some requests are repeated after a pause */
		EXPECT((accepted == PANDO_OK) == (result != PENDING));
		result = accepted ?: result;
		EXPECT(result == PANDO_OK || (result == PANDO_NO_MEMORY && leaks_refuse_in == 0));
	}
}

static void any_allocation_may_fail(unsigned kind)
{
	struct contender other = { .client = PARTNER, .kind = kind == READER ? WRITER : kind };
	resize(1);
	create(&other);
	world_client(SUBJECT);
	for (unsigned at = 1; leaks_refuse_in == 0; at++) {
		struct contender k = { .client = SUBJECT, .kind = kind, .id = "k" };
		EXPECT(pando_grant_ask(other.grant) == PANDO_OK && has_heard(&other, "T"));
		leaks_refuse_in = at;
		leaks_may_refuse = true;
		create(&k);
		(void)pando_grant_on_mixed(k.grant, on_mixed, &k); /* if its kind has that */
		EXPECT(k.grant != NULL ? pando_grant_ask(k.grant) == PANDO_OK
				       : leaks_refuse_in == 0);
		leaks_may_refuse = false;
		world_settle();
		EXPECT(kind == SEMAPHORE || !pando_grant_held(k.grant));
		pando_grant_drop(other.grant);
		world_settle();
		if (pando_grant_held(k.grant))
			use_without_memory(k.grant, kind == SET);
		else if (k.grant != NULL)
			EXPECT(has_heard(&k, "F") &&
				pando_grant_result(k.grant) == PANDO_NO_MEMORY);
		pando_grant_free(k.grant);
		world_run(WORLD_TICK_MS);
		EXPECT(nodes_of(SUBJECT) == 0);
		take_requests(SUBJECT);
		take_requests(PARTNER);
	}
	leaks_refuse_in = 0;
	pando_grant_free(other.grant);
}

const struct script table_grant_scripts[] = { SCRIPT(grants_follow_a_queue, 64),
	SCRIPT(grants_wait_for_unknown_names, KINDS), SCRIPT(mixed_names_warn_once_for_each_ask, 6),
	SCRIPT(only_the_nearest_must_be_readable, 2),
	SCRIPT(writer_waits_for_curators_downgrade, 1), SCRIPT(creation_orders_the_last_number, 3),
	SCRIPT(unordered_numbers_are_replaced, 1), SCRIPT(steps_in_a_queue_have_fixed_costs, 7),
	SCRIPT(holder_hears_of_its_loss_in_time, 2 * KINDS),
	SCRIPT(try_gives_up_in_an_outage, KINDS), SCRIPT(asking_in_an_outage_piles_up_no_nodes, 2),
	SCRIPT(try_waits_at_the_gate_while_leases_change, 1),
	SCRIPT(semaphore_needs_a_valid_count, 5), SCRIPT(revocation_restores_the_id, 22),
	SCRIPT(revocation_ends_with_the_node, 1), SCRIPT(revoked_waiter_hears_when_it_holds, 1),
	SCRIPT(closed_client_ends_its_grants, KINDS), SCRIPT(paused_program_trusts_nothing_old, 2),
	SCRIPT(refusal_is_final_unless_asked_again, 4), SCRIPT(set_is_held_whole_or_not_at_all, 2),
	SCRIPT(waiter_gets_over_a_lost_connection, 60), SCRIPT(bad_arguments_are_refused, 1),
	SCRIPT(revocation_spares_a_latchs_watch, 2), SCRIPT(slot_needs_its_gate, 26),
	SCRIPT(any_allocation_may_fail, KINDS), { 0 } };
