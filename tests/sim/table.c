/* Every recipe against every trouble:
 *
 *     sim_table [TEXT]      only the cases whose "RECIPE, TROUBLE" or "script NAME" contains TEXT
 *     sim_table --list      prints a TEXT for each recipe, and one for the scripts
 *
 * A trouble begins at each request of the recipe in turn and at each pause, and is repaired some seconds later. The
 * recipe must then agree with the tree again, answer each call once and within its timeout, never retry without a
 * pause, and leave neither a node nor memory behind. Further cases free it or close its client in each callback. */
#include "tests/sim/table.h"

#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>

#define TROUBLE_MS 2000
#define RECOVERY_MS 30000

struct table_case table;

/* --- the troubles ----------------------------------------------------------------------------- */

static struct world_tree saved;

static void allow(int perms)
{
	admin_read_tree(ROOT, &saved);
	for (size_t i = 0; i < saved.count; i++)
		admin_allow(saved.nodes[i].path, perms);
}

static void forbid_writes(void) { allow(PANDO_READ); }
static void forbid_reads(void) { allow(PANDO_ALL & ~PANDO_READ); }
static void allow_all(void) { allow(PANDO_ALL); }
static void fill_disk(void) { world.server->given.refuse_growth = true; }
static void empty_disk(void) { world.server->given.refuse_growth = false; }
static void stall(void) { world.clients[SUBJECT].stall_at = 0; }
static void resume(void) { world.clients[SUBJECT].stall_at = UINT_MAX; }
static void expire(void) { admin_expire(SUBJECT); }
static void reconnect(void) { world.clients[SUBJECT].refused = false; }

static void disconnect(void)
{
	world.clients[SUBJECT].refused = true;
	world_disconnect(SUBJECT);
}

static void reconnect_after_expiry(void)
{
	EXPECT(admin_count_owned(ROOT, pando_session_id(world_client(SUBJECT))) == 0);
	reconnect();
}

static void expire_and_forbid(void)
{
	allow(PANDO_ADMIN);
	expire();
}

static void delete_all(void)
{
	table.damaged = true;
	admin_delete(PATH);
}

/* As from a dump that has lost the owners. The subject is away, and may not hear of the deletions. */
static void restore(void)
{
	world_disconnect(SUBJECT);
	admin_read_tree(PATH, &saved);
	delete_all();
	for (const struct world_node *n = saved.nodes; n < saved.nodes + saved.count; n++) {
		const struct pando_node copy = { .data = n->data, .data_len = n->data_len };
		EXPECT(ADMIN_CALL(create, n->path, &copy)->result == PANDO_OK);
	}
	for (const struct world_node *n = saved.nodes; n < saved.nodes + saved.count; n++) {
		struct pando_multi *m = pando_multi_new(world_client(ADMIN));
		pando_multi_raise(m, n->path, 0, 0, 100);
		EXPECT(ADMIN_CALL(multi_run, m)->result == PANDO_OK);
		pando_multi_free(m);
	}
}

static void delete_copies(void)
{
	for (const struct world_node *n = saved.nodes; n < saved.nodes + saved.count; n++) {
		const struct pando_stat *now = ADMIN_CALL(exists, n->path, NULL)->stat;
		if (n->owner != 0 && now != NULL && now->ephemeral_owner == 0)
			admin_delete(n->path);
	}
}

static void overwrite(bool truncates, const char *data, size_t len)
{
	table.damaged = true;
	admin_read_tree(PATH, &saved);
	for (const struct world_node *n = saved.nodes; n < saved.nodes + saved.count; n++)
		ADMIN_CALL(set, n->path, truncates ? n->data : data,
			truncates && n->data_len > 0 ? n->data_len - 1 : len, PANDO_ANY_VERSION);
}

static void truncate_data(void) { overwrite(true, NULL, 0); }
static void erase_data(void) { overwrite(false, NULL, 0); }

static void garble_data(void)
{
	static const char garbage[] = "round\n[\n#\n${\\\xff{\"\0\n";
	overwrite(false, garbage, sizeof garbage - 1);
}

static void write_back(void)
{
	for (const struct world_node *n = saved.nodes; n < saved.nodes + saved.count; n++)
		if (strstr(n->path, "/ready") == NULL) /* by now it may be another round's */
			ADMIN_CALL(set, n->path, n->data, n->data_len, PANDO_ANY_VERSION);
}

static const struct trouble {
	const char *name;
	void (*begin)(void);
	void (*repair)(void); /* may be NULL */
	bool loses_replies;   /* so it also begins between a request and its reply */
	int lasts_ms;         /* beyond TROUBLE_MS */
	int timeout_ms;       /* of single calls */
} troubles[] = {
	{ "refused writes", forbid_writes, .repair = allow_all },
	{ "refused reads", forbid_reads, .repair = allow_all },
	{ "a full disk", fill_disk, .repair = empty_disk },
	{ "a stall", stall, resume, .timeout_ms = 2 * WORLD_TICK_MS },
	{ "a short outage", disconnect, reconnect, .loses_replies = true },
	{ "a long outage", disconnect, reconnect_after_expiry, .lasts_ms = 10000 },
	{ "an expiry", expire, .loses_replies = true },
	{ "an expiry and refusals", expire_and_forbid, .repair = allow_all },
	{ "deleted nodes", .begin = delete_all },
	{ "restored nodes", restore, .repair = delete_copies },
	{ "truncated data", truncate_data, .repair = write_back },
	{ "null data", erase_data, .repair = write_back },
	{ "garbled data", garble_data, .repair = write_back },
};

/* --- one case --------------------------------------------------------------------------------- */

enum ending { FREE, CLOSE, FREE_AND_CLOSE, CLOSE_AND_FREE, ENDINGS };

static struct run {
	const struct row *row;
	const struct trouble *trouble;
	unsigned trouble_at, end_at; /* the moment and the callback, from 1; end_at may be 0 */
	enum ending ending;

	unsigned moments, callbacks;
	unsigned callbacks_before; /* the trouble */
	bool began_in_pause;
	int64_t repair_ms; /* 0 unless the trouble is on */
	bool ended, calling, succeeded;
	int64_t called_ms, session_id;
} run;

static void free_object(void)
{
	void *object = table.object;
	table.object = NULL;
	run.ended = true;
	if (object != NULL)
		run.row->close(object);
}

void table_callback(void)
{
	if (++run.callbacks != run.end_at || run.ended)
		return;
	run.ended = true;
	if (run.ending == FREE || run.ending == FREE_AND_CLOSE)
		free_object();
	if (run.ending != FREE)
		pando_close(world.clients[SUBJECT].handle);
	if (run.ending == CLOSE_AND_FREE)
		free_object();
}

void table_result(struct pando *c, int result, void *arg)
{
	EXPECT(run.calling);
	EXPECT(table.timeout_ms == 0 || world_now_ms() <= run.called_ms + table.timeout_ms);
	EXPECT(result != PANDO_OK || !run.row->waits || table.stage == 1 || table.damaged);
	run.calling = false;
	run.succeeded = result == PANDO_OK;
	table_callback();
}

static void moment(bool is_pause)
{
	if (++run.moments != run.trouble_at)
		return;
	run.began_in_pause = is_pause;
	run.callbacks_before = run.callbacks;
	run.repair_ms = world_now_ms() + TROUBLE_MS + run.trouble->lasts_ms;
	run.trouble->begin();
}

static void on_request(bool served)
{
	if (!served || run.trouble->loses_replies)
		moment(false);
}

static void arrange(void)
{
	bool is_full = run.repair_ms != 0 && run.trouble->begin == fill_disk;
	empty_disk();
	if (run.row->arrange != NULL)
		run.row->arrange();
	if (is_full)
		fill_disk();
}

static void tick(void)
{
	struct pando *c = world_client(SUBJECT);
	if (pando_session_id(c) != 0)
		run.session_id = pando_session_id(c);
	if (run.row->call != NULL && !run.calling && !run.succeeded && !run.ended) {
		run.calling = true;
		run.called_ms = world_now_ms();
		if (run.row->call(c) != PANDO_OK)
			run.calling = false;
	}
	if (run.row->tick != NULL && !run.ended)
		run.row->tick();
	world_run(WORLD_TICK_MS);
	if (run.repair_ms == 0 || world_now_ms() < run.repair_ms)
		return;
	run.repair_ms = 0;
	if (run.trouble->repair != NULL)
		run.trouble->repair();
	if (table.damaged)
		arrange();
	world_settle();
}

static bool is_served(void)
{
	const struct row *row = run.row;
	bool needs_call = row->call != NULL && !(row->waits && table.stage == 0);
	return run.ended ||
	       ((run.succeeded || !needs_call) && (row->is_right == NULL || row->is_right()));
}

static bool is_clean(void) { return !run.calling && admin_count_owned(ROOT, run.session_id) == 0; }

static bool comes_true(bool (*condition)(void))
{
	for (int left_ms = RECOVERY_MS; left_ms > 0;
		left_ms -= run.repair_ms == 0 ? WORLD_TICK_MS : 0) {
		tick();
		if (run.repair_ms == 0 && condition())
			return true;
	}
	return false;
}

static void run_case(struct run plan, bool plain)
{
	run = plan;
	table = (struct table_case){ .timeout_ms = run.trouble->timeout_ms };
	world_begin(plain, "%s, %s at moment %u, ending %d in callback %u", run.row->name,
		run.trouble->name, run.trouble_at, (int)run.ending, run.end_at);
	admin_put(ROOT, "");
	struct pando *c = world_client(SUBJECT);
	world.on_request = on_request;
	for (int stage = 0; stage < 2; stage++) {
		table.stage = stage;
		run.succeeded = false;
		arrange();
		if (stage == 0 && run.row->open != NULL)
			EXPECT((table.object = run.row->open(c)) != NULL);
		EXPECT(comes_true(is_served));
		moment(true); /* the trouble is all that happens */
		EXPECT(comes_true(is_served));
		if (!run.row->watches_recursively || run.trouble->begin != forbid_reads)
			moment(true); /* it covers the next step */
	}
	free_object();
	EXPECT(comes_true(is_clean));
	table_rows_reset();
	world_end();
}

/* --- the table -------------------------------------------------------------------------------- */

/* These three return their number of cases. */
static unsigned run_endings(struct run plan, unsigned first_callback, unsigned last_callback)
{
	unsigned cases = 0;
	for (plan.end_at = first_callback; plan.end_at <= last_callback; plan.end_at++) {
		for (plan.ending = FREE; plan.ending < ENDINGS; plan.ending++) {
			if (plan.row->open == NULL && plan.ending != CLOSE)
				continue;
			run_case(plan, false);
			cases++;
		}
	}
	return cases;
}

static unsigned run_cell(const struct row *row, const struct trouble *trouble, bool plain)
{
	unsigned cases = 0;
	struct run plan = { .row = row, .trouble = trouble };
	for (unsigned moments = 1; ++plan.trouble_at <= moments; cases++) {
		run_case(plan, plain);
		moments = run.moments;
		if (!plain && (run.began_in_pause || plan.trouble_at == 1))
			cases += run_endings(plan, run.callbacks_before + 1, run.callbacks);
	}
	return cases;
}

static unsigned run_scripts(const struct script *script, const char *only, bool plain)
{
	unsigned cases = 0;
	for (; script->name != NULL; script++) {
		if (strstr(script->name, only) == NULL)
			continue;
		for (unsigned variant = 0; variant < script->variants; variant++, cases++) {
			world_begin(plain, "%s, variant %u", script->name, variant);
			script->run(variant);
			world_end();
		}
	}
	return cases;
}

int main(int argc, char **argv)
{
	const char *only = argc > 1 ? argv[1] : "";
	if (strcmp(only, "--list") == 0) {
		for (const struct row *row = table_rows; row->name != NULL; row++)
			printf("%s,\n", row->name);
		puts("script");
		return 0;
	}
	unsigned cases = 0;
	rt_set_panic_hook(world_fail);
	for (int plain = 0; plain < 2; plain++) {
		for (const struct row *row = table_rows; row->name != NULL; row++) {
			for (size_t i = 0; i < countof(troubles); i++) {
				char name[100];
				snprintf(name, sizeof name, "%s, %s", row->name, troubles[i].name);
				if (strstr(name, only) != NULL)
					cases += run_cell(row, &troubles[i], plain);
			}
		}
		cases += run_scripts(table_grant_scripts, only, plain);
		cases += run_scripts(table_scripts, only, plain);
	}
	printf("%u cases passed\n", cases);
	return cases == 0;
}
