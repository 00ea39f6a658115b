#include "daemon/net/auth/auth_queue.h"

#include "schema/runtime/rt_mem.h"

struct auth_queue {
	const struct auth_queue_hooks *hooks;
	int64_t now_ms;
	struct throttle throttle;
	struct password_cache *passwords;
	struct guesses *guesses;
	struct rt_list hashing, refused;
	uint32_t free_cpus;
};

struct source {
	char text[64];
};

/* Each SASL exchange has a new nonce, so a repeat looks like a guess. Those must not pause the other logins. */
static struct source source_of(const struct queued_login *login)
{
	struct source source = { { login->is_sasl ? 's' : 'p' } };
	memcpy(source.text + 1, login->address, strnlen(login->address, sizeof source.text - 2));
	return source;
}

static struct queued_login *login_of(struct rt_list *link)
{
	return rt_list_entry(link, struct queued_login, link);
}

static int64_t earlier(int64_t a, int64_t b) { return a < b ? a : b; }

/* Q1: a wrong password counts against its address, once */
static void count_guess(
	struct auth_queue *q, const struct queued_login *login, enum guess_state state)
{
	if (guesses_put(q->guesses, &login->guess, state) == GUESS_NEW)
		throttle_failed(&q->throttle, source_of(login).text, q->now_ms);
}

static void conclude(struct auth_queue *q, struct queued_login *login, const struct rt_err *why)
{
	if (auth_is_failure(login->outcome)) {
		count_guess(q, login, login->outcome == AUTH_BROKEN ? GUESS_COUNTED : GUESS_WRONG);
		q->hooks->log_failure(login, why->text);
	}
	if (login->outcome == AUTH_REFUSED && login->refusal_delay_ms > 0) {
		login->due_ms = q->now_ms + login->refusal_delay_ms;
		rt_list_append(&q->refused, &login->link);
	} else {
		q->hooks->finish(login);
	}
}

static void conclude_account(struct auth_queue *q, struct queued_login *login)
{
	struct rt_err why;
	login->outcome = account_login_outcome(&login->account, &why);
	conclude(q, login, &why);
}

/* False if the login needs a hash of its own. */
static bool settle_without_hash(struct auth_queue *q, struct queued_login *login)
{
	bool compared = account_login_try_cache(&login->account, login->credential, q->passwords);
	if (guesses_find(q->guesses, &login->guess) == GUESS_WRONG)
		login->account.password_count = 0;
	if (login->account.password_count == 0) {
		conclude_account(q, login);
		return true;
	}
	/* Count it now (Q1): the lack of a quick answer tells a guesser enough, and it could hang up early. */
	if (compared || login->names_super_user)
		count_guess(q, login, GUESS_COUNTED);
	rt_list_each (&q->hashing, link, next) {
		/* Q2: hashed only once */
		if (guess_is_same(&login_of(link)->guess, &login->guess)) {
			rt_list_append(&login_of(link)->repeats, &login->link);
			return true;
		}
	}
	return false;
}

static void check(struct auth_queue *q, struct queued_login *login)
{
	struct rt_err why;
	struct credential_hash stored[ACCOUNT_PASSWORDS_MAX] = { 0 };
	for (uint32_t i = 0; i < login->account.password_count; i++)
		stored[i] = login->account.passwords[i].hash;
	login->outcome = q->hooks->check(login, &why);
	login->guess = (struct guess){ 0 };
	if (!login->is_sasl && (login->account.is_checked || auth_is_failure(login->outcome)))
		login->guess =
			guess_of(q->guesses, login->credential, rt_slice_of(stored, sizeof stored));
	if (!login->account.is_checked)
		conclude(q, login, &why);
	else if (!settle_without_hash(q, login)) /* Q3: it waits for no hash */
		throttle_submit_slow(
			&q->throttle, &login->attempt, source_of(login).text, q->now_ms);
}

void auth_queue_hashed(struct auth_queue *q, struct queued_login *login, int64_t now_ms)
{
	q->now_ms = now_ms;
	q->free_cpus++;
	rt_list_remove(&login->link);
	const struct account_login *account = &login->account;
	password_cache_add(q->passwords, account);
	rt_list_each (&login->repeats, link, next) {
		rt_list_remove(link);
		login_of(link)->account = *account;
		conclude_account(q, login_of(link));
	}
	conclude_account(q, login);
}

static void begin_hash(struct auth_queue *q, struct queued_login *login)
{
	rt_list_init(&login->repeats);
	rt_list_append(&q->hashing, &login->link);
	q->free_cpus--;
	q->hooks->begin_hash(login);
}

int64_t auth_queue_work(struct auth_queue *q, int64_t now_ms)
{
	struct throttle_attempt *attempt;
	q->now_ms = now_ms;
	/* Slow attempts go first, or a guesser would begin the next pause before their turn, every time. */
	while (q->free_cpus > 0 &&
		(attempt = throttle_next_slow(&q->throttle, q->now_ms)) != NULL) {
		struct queued_login *login = rt_list_entry(attempt, struct queued_login, attempt);
		if (!settle_without_hash(q, login))
			begin_hash(q, login);
	}
	while ((attempt = throttle_next(&q->throttle, q->now_ms)) != NULL)
		check(q, rt_list_entry(attempt, struct queued_login, attempt));
	int64_t due_ms = throttle_due_ms(&q->throttle);
	if (q->free_cpus > 0)
		due_ms = earlier(due_ms, throttle_slow_due_ms(&q->throttle));
	rt_list_each (&q->refused, link, next) {
		if (login_of(link)->due_ms > q->now_ms)
			return earlier(due_ms, login_of(link)->due_ms);
		rt_list_remove(link);
		q->hooks->finish(login_of(link));
	}
	return due_ms;
}

void auth_queue_submit(struct auth_queue *q, struct queued_login *login, int64_t now_ms)
{
	q->now_ms = now_ms;
	login->due_ms = 0;
	rt_list_init(&login->link);
	throttle_submit(&q->throttle, &login->attempt, source_of(login).text, q->now_ms);
}

bool auth_queue_cancel(struct auth_queue *q, struct queued_login *login)
{
	if (rt_list_empty(&login->link))
		return throttle_cancel(&q->throttle, &login->attempt);
	if (login->due_ms != 0)
		return false; /* its refusal is still to be counted and audited */
	rt_list_each (&q->hashing, link, next)
		if (link == &login->link)
			return false; /* its client's next attempt will find the result */
	rt_list_remove(&login->link);
	return true;
}

struct auth_queue *auth_queue_new(const struct auth_queue_hooks *hooks, uint32_t cpus,
	int64_t longest_pause_ms, uint64_t hash_seed)
{
	struct auth_queue *q = rt_alloc(sizeof *q);
	*q = (struct auth_queue){ .hooks = hooks,
		.passwords = password_cache_new(),
		.guesses = guesses_new(),
		.free_cpus = cpus };
	throttle_init(&q->throttle, longest_pause_ms, hash_seed);
	rt_list_init(&q->hashing);
	rt_list_init(&q->refused);
	return q;
}

void auth_queue_free(struct auth_queue *q)
{
	throttle_done(&q->throttle);
	password_cache_free(q->passwords);
	guesses_free(q->guesses);
	rt_free(q);
}
