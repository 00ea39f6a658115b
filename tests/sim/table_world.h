/* The world of the recipes' table (table.c): one server and a few clients of libpando in virtual time, as in the
 * simulator, but on a network that does only what a script says. It passes on one request at a time. */
#ifndef PANDO_TABLE_WORLD_H
#define PANDO_TABLE_WORLD_H

#include "libclient/include/pando/pando.h"
#include "tests/sim/sim.h"

#define WORLD_TICK_MS 200 /* with more, the server thinks that it has been paused */
#define WORLD_NODES 32u

/* All but the subject are the super user. */
enum { ADMIN, SUBJECT, PARTNER, WORLD_CLIENTS = PARTNER + 3 };

struct world {
	char name[200]; /* of the case */
	struct sim *sim;
	struct inproc *server;
	bool plain; /* clients other than ADMIN get none of pandod's extensions, as with ZooKeeper */
	struct world_client {
		struct pando *handle; /* valid until world_end, though it may be closed */
		struct sim_conn conn;
		struct rt_buf out; /* not passed on yet */
		bool greeted;
		bool refused;      /* the network refuses its connections */
		unsigned requests; /* passed on, without pings */
		unsigned stall_at; /* no more requests than this are passed on */
	} clients[WORLD_CLIENTS];
	/* Before a request of the subject reaches the server, and after, when the reply is still to be read. */
	void (*on_request)(bool served);
	int64_t blocks;
};

extern struct world world;

__attribute__((format(printf, 2, 3))) void world_begin(bool plain, const char *name, ...);
/* Closes all clients, and fails if memory leaks. */
void world_end(void);
_Noreturn void world_fail(const char *file, int line, const char *what);
#define EXPECT(condition) ((condition) ? (void)0 : world_fail(__FILE__, __LINE__, #condition))

/* Connects it at the first call. */
struct pando *world_client(unsigned id);
void world_disconnect(unsigned id);
/* Runs until nothing more happens without time passing. */
void world_settle(void);
void world_run(int64_t ms);
static inline int64_t world_now_ms(void) { return world.sim->now_us / MS; }

/* --- what ADMIN does, while the other clients stand still ------------------------------------- */

/* The callback for a request of ADMIN. admin_wait takes what its function returned, and gives the reply, which lives
 * until the next one. */
pando_done_fn admin_done;
const struct pando_reply *admin_wait(int accepted);
#define ADMIN_CALL(call, ...)                                                                      \
	admin_wait(pando_##call##_async(world_client(ADMIN), __VA_ARGS__, 0, admin_done, NULL))

/* Creates the node with its parents, or sets it unless it has this text. */
void admin_put(const char *path, const char *text);
void admin_delete(const char *path);
bool admin_exists(const char *path);
bool admin_has(const char *path, const char *text);
/* Sets the permissions of everybody but the super user. */
void admin_allow(const char *path, int perms);
void admin_expire(unsigned id);

struct world_tree {
	size_t count;
	struct world_node {
		char path[128], data[400];
		size_t data_len;
		int64_t owner;
	} nodes[WORLD_NODES]; /* parents first */
};
void admin_read_tree(const char *root, struct world_tree *ret);
/* How many ephemeral nodes of that session there are below root. */
size_t admin_count_owned(const char *root, int64_t session_id);

#endif
