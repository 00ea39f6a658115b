/* Draws actions, and keeps the objects that they share. */
#include <pando/grant.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/recipes/careless/careless.h"

enum { ACTIONS_MAX = 1024, OFTEN_WEIGHT = 6, SLOTS = 6, DEPTH_MAX = 3, THREADS_MAX = 8 };

atomic_bool is_stepping;
atomic_int open_tickets;

static struct action actions[ACTIONS_MAX];
static unsigned actions_count;
/* By the action in which they were made; the last is for callbacks. */
static atomic_int tickets_of[ACTIONS_MAX + 1];
static const char *doing[THREADS_MAX];
static pthread_mutex_t program_mutex = PTHREAD_MUTEX_INITIALIZER;

static _Thread_local struct {
	uint64_t random;
	const struct action *action;
	unsigned number, depth, callbacks;
	unsigned rank; /* of the innermost object that it has locked; they nest in that order */
	bool has_mutex, is_visiting;
} self;

void fail(const char *what)
{
	printf("seed %u, thread %u: %s\n", seed, self.number, what);
	for (unsigned i = 0; i < THREADS_MAX; i++) {
		const char *name = __atomic_load_n(&doing[i], __ATOMIC_RELAXED);
		if (name != NULL)
			printf("thread %u is in %s\n", i, name);
	}
	for (unsigned i = 0; i < actions_count; i++)
		if (tickets_of[i] > 0)
			printf("%s awaits a callback\n", actions[i].name);
	fflush(stdout);
	abort();
}

/* --- arguments */

void steps_begin(unsigned thread)
{
	self.number = thread;
	self.random = ((uint64_t)seed * THREADS_MAX + thread + 1) * 0x9e3779b97f4a7c15;
}

unsigned draw(unsigned below)
{
	if (self.random == 0)
		steps_begin(0);
	self.random ^= self.random << 13;
	self.random ^= self.random >> 7;
	self.random ^= self.random << 17;
	return (unsigned)(self.random >> 32) % below;
}

int some_ms(void) { return 1 << draw(5); }

const char *some_path(const char *dir, unsigned count)
{
	static _Thread_local char paths[16][64];
	static _Thread_local unsigned next;
	char *path = paths[next++ % 16];
	snprintf(path, sizeof *paths, "/%u/%s/%u", seed, dir, draw(count));
	return draw(50) > 0 ? path : draw(2) ? "relative" : "/empty//name";
}

/* --- objects. Each slot has its own lock, since a common one would hide races from TSan. */

static struct slot {
	pthread_mutex_t lock;
	struct object *object;
	bool is_taken;
} slots[KINDS][SLOTS];

/* NULL if the slot does not suit the rules now. */
static struct object *borrow(enum kind kind, unsigned slot, unsigned rules)
{
	struct slot *s = &slots[kind][slot];
	pthread_mutex_lock(&s->lock);
	struct object *o = s->object;
	if (rules & CREATES) {
		o = s->is_taken || !is_stepping ? NULL : malloc(sizeof *o);
		if (o != NULL)
			*o = (struct object){ .kind = kind, .slot = slot };
		s->is_taken |= o != NULL;
	} else if (o != NULL && rules & FREES) {
		o = o->users == 0 ? o : NULL;
		s->object = o != NULL ? NULL : s->object;
	}
	if (o != NULL)
		o->users++;
	pthread_mutex_unlock(&s->lock);
	return o;
}

static void give_back(struct object *o, unsigned rules)
{
	struct slot *s = &slots[o->kind][o->slot];
	pthread_mutex_lock(&s->lock);
	o->users--;
	s->is_taken = !(rules & FREES) && o->handle != NULL;
	s->object = s->is_taken ? o : NULL;
	if (!s->is_taken) {
		*(volatile enum kind *)&o->kind = NO_OBJECT;
		free(o);
	}
	pthread_mutex_unlock(&s->lock);
}

void interrupt_a_grant(void)
{
	struct object *o = borrow(GRANT, draw(SLOTS), ANYWHERE);
	if (o == NULL)
		return;
	if (draw(4) == 0)
		pando_grant_interrupt(o->handle);
	give_back(o, ANYWHERE);
}

/* --- actions */

void action_register(struct action action)
{
	for (int i = action.rules & OFTEN     ? OFTEN_WEIGHT
		     : action.rules & CREATES ? 2
					      : 1;
		i > 0; i--) {
		REQUIRE(actions_count < ACTIONS_MAX);
		actions[actions_count++] = action;
	}
}

void perhaps_locked(void (*run)(struct object *o), struct object *o)
{
	bool locks = !self.has_mutex && !self.is_visiting && draw(2);
	if (locks) {
		pthread_mutex_lock(&program_mutex);
		self.has_mutex = true;
	}
	run(o);
	if (locks) {
		self.has_mutex = false;
		pthread_mutex_unlock(&program_mutex);
	}
}

static void perform(const struct action *a, unsigned slot)
{
	unsigned outer_rank = self.rank, rank = a->kind * SLOTS + slot;
	if (a->rules & VISITS && rank <= outer_rank)
		return;
	struct object *o = a->kind != NO_OBJECT ? borrow(a->kind, slot, a->rules) : NULL;
	if (a->kind != NO_OBJECT && o == NULL)
		return;
	const char *before = __atomic_exchange_n(&doing[self.number], a->name, __ATOMIC_RELAXED);
	const struct action *outer = self.action;
	self.action = a;
	self.rank = a->rules & VISITS ? rank : outer_rank;
	self.depth++;
	if (a->rules & WAITS)
		a->run(o);
	else
		perhaps_locked(a->run, o);
	self.depth--;
	self.action = outer;
	self.rank = outer_rank;
	__atomic_store_n(&doing[self.number], before, __ATOMIC_RELAXED);
	if (o != NULL)
		give_back(o, a->rules);
}

/* An action on that object, or with NULL any. */
static void step_on(const struct object *o)
{
	if (!atomic_load_explicit(&is_stepping, memory_order_relaxed) || self.depth > DEPTH_MAX)
		return;
	unsigned forbidden = self.is_visiting || self.has_mutex ? WAITS : 0;
	const struct action *a;
	do
		a = &actions[draw(actions_count)];
	while (a->rules & forbidden || (o != NULL && a->kind != o->kind));
	perform(a, o != NULL ? o->slot : draw(a->kind == GRANT ? SLOTS : 2));
}

void step(void) { step_on(NULL); }

static bool is_taken(struct slot *s)
{
	pthread_mutex_lock(&s->lock);
	bool taken = s->is_taken;
	pthread_mutex_unlock(&s->lock);
	return taken;
}

void objects_free(enum kind kind)
{
	const struct action *a = actions;
	while (a->kind != kind || !(a->rules & FREES))
		a++;
	for (unsigned slot = 0; slot < SLOTS; slot++)
		while (is_taken(&slots[kind][slot]))
			perform(a, slot);
}

/* --- callbacks */

void take_mutex_briefly(void)
{
	if (self.has_mutex || self.is_visiting)
		fail("a call that does not block has called back");
	pthread_mutex_lock(&program_mutex);
	pthread_mutex_unlock(&program_mutex);
}

static void act_in_callback(struct object *o)
{
	take_mutex_briefly();
	REQUIRE(o == NULL || (o->kind > NO_OBJECT && o->kind < KINDS));
	self.depth++;
	self.callbacks++;
	if (draw(4) == 0)
		step_on(o);
	while (draw(4) == 0)
		step();
	self.callbacks--;
	self.depth--;
}

bool is_in_callback(void) { return self.callbacks > 0; }

void called_directly(void) { act_in_callback(NULL); }

void called_back(struct object *o)
{
	REQUIRE(!is_closed);
	REQUIRE(pando_may_wait(client) != PANDO_OK);
	act_in_callback(o);
}

void visited(void)
{
	bool was_visiting = self.is_visiting;
	self.is_visiting = true;
	step();
	self.is_visiting = was_visiting;
}

void *ticket_new(void)
{
	atomic_fetch_add_explicit(&open_tickets, 1, memory_order_relaxed);
	atomic_int **ticket = malloc(sizeof *ticket);
	*ticket = &tickets_of[self.action != NULL ? self.action - actions : ACTIONS_MAX];
	atomic_fetch_add_explicit(*ticket, 1, memory_order_relaxed);
	return ticket;
}

static void ticket_free(void *ticket)
{
	REQUIRE(atomic_fetch_sub_explicit(&open_tickets, 1, memory_order_relaxed) > 0);
	atomic_fetch_sub_explicit(*(atomic_int **)ticket, 1, memory_order_relaxed);
	free(ticket);
}

void ticket_sent(void *ticket, int result)
{
	if (result != PANDO_OK)
		ticket_free(ticket);
}

void ticket_done(void *ticket)
{
	ticket_free(ticket);
	called_back(NULL);
}

void on_reply(struct pando *c, const struct pando_reply *reply, void *ticket)
{
	pando_reply_free(pando_reply_copy(reply));
	ticket_done(ticket);
}
