/* A careless caller of both libraries. A seed draws a program: a client's options, and for each thread and callback a
 * series of actions. An action keeps the rules that the headers state, and no others. Every callback takes the
 * program's mutex, under which half of the calls are made that promise not to wait for one.
 *
 * The seed does not fix the order of the threads, so a failure may need several runs to come back. */
#ifndef PANDO_TESTS_CARELESS_H
#define PANDO_TESTS_CARELESS_H

#include <pando/pando.h>
#include <stdatomic.h>

/* Reports the seed and what each thread is doing, and aborts. */
_Noreturn void fail(const char *what);
#define REQUIRE(condition) ((condition) ? (void)0 : fail("not true: " #condition))

/* --- the running program (main.c) */

extern struct pando *client;
/* Another client, which has no faults and no callbacks. */
extern struct pando *rival;
extern unsigned seed;
/* pando_close has returned, outside of a callback. */
extern atomic_bool is_closed;
/* Writes of a tenure that had certainly ended. */
extern atomic_uint stale_writes;
/* The log's messages about drops that have waited in vain; and whether the log may be off. */
extern atomic_uint overtakings;
extern atomic_bool may_be_unlogged;

/* --- objects (steps.c) */

enum kind {
	NO_OBJECT,
	WATCH,
	TIMER,
	LISTENER,
	GRANT,
	MUTEX,
	OBSERVER,
	BARRIER,
	QUEUE,
	MEMBER,
	SHARDS,
	CACHE,
	SERVICES,
	SETTINGS,
	KINDS
};

/* The argument of an object's callbacks. It is freed as soon as the headers allow. */
struct object {
	enum kind kind;
	unsigned slot, users;
	void *handle;
	/* Of a grant that has one node per tenure; otherwise empty. */
	char path[64];
};

/* Frees all objects of a kind, while callbacks may still run but no other thread does. */
void objects_free(enum kind kind);
/* Ends the wait of a thread for a grant, which another of the program's own may be holding. */
void interrupt_a_grant(void);

/* --- actions (steps.c) */

enum rule {
	ANYWHERE = 0,
	/* It blocks or waits for callbacks, so it is not called under the mutex. */
	WAITS = 1,
	/* It locks a cache or settings, so such calls nest in one order. */
	VISITS = 2,
	CREATES = 4,
	FREES = 8,
	/* It is drawn more often. */
	OFTEN = 16
};

struct action {
	const char *name;
	enum kind kind;
	unsigned rules;
	void (*run)(struct object *o);
};
void action_register(struct action action);

/* Defines an action. Its body has `o`, an object of that kind. */
#define ACTION(name, kind, rules)                                                                  \
	static void act_##name(struct object *o);                                                  \
	__attribute__((constructor)) static void register_##name(void)                             \
	{                                                                                          \
		action_register((struct action){ #name, kind, rules, act_##name });                \
	}                                                                                          \
	static void act_##name(struct object *o)

/* An action that is one call. */
#define CALL(name, kind, rules, ...)                                                               \
	ACTION(name, kind, rules) { (void)name(__VA_ARGS__); }
#define FREE(name, kind) CALL(name, kind, WAITS | FREES, o->handle)
#define NEW(name, kind, ...)                                                                       \
	ACTION(name, kind, CREATES) { o->handle = name(__VA_ARGS__); }
/* The arguments end with the callback, which gets a ticket. */
#define ASYNC(name, kind, ...)                                                                     \
	ACTION(name, kind, ANYWHERE)                                                               \
	{                                                                                          \
		void *ticket = ticket_new();                                                       \
		ticket_sent(ticket, name(__VA_ARGS__, ticket));                                    \
	}
/* Both forms of a request whose blocking form has nothing after the timeout. */
#define BOTH(name, kind, done, ...)                                                                \
	CALL(name, kind, WAITS, __VA_ARGS__, some_ms())                                            \
	ASYNC(name##_async, kind, __VA_ARGS__, some_ms(), done)

/* Seeds the calling thread's draws. Number 0 is the client's thread. */
void steps_begin(unsigned thread);
/* Runs an action that is allowed here. */
void step(void);
/* Whether step does anything. */
extern atomic_bool is_stepping;
/* Runs a function that promises not to wait, perhaps under the program's mutex. */
void perhaps_locked(void (*run)(struct object *o), struct object *o);

bool is_in_callback(void);
/* The body of every callback. o may be NULL, and may be freed when this returns. */
void called_back(struct object *o);
/* The same for a function that may run after the close, and for one that may not use the library. */
void called_directly(void);
void take_mutex_briefly(void);
/* The body of a function that is called with a cache or settings locked. */
void visited(void);

/* A ticket checks that a callback is called once if its request was accepted, and otherwise never. */
void *ticket_new(void);
void ticket_sent(void *ticket, int result);
void ticket_done(void *ticket);
extern atomic_int open_tickets;
pando_done_fn on_reply;

/* --- arguments (steps.c) */

unsigned draw(unsigned below);
int some_ms(void);
/* One of `count` paths in the program's directory `dir`, or rarely an invalid one. The thread's last few stay valid. */
const char *some_path(const char *dir, unsigned count);

#endif
