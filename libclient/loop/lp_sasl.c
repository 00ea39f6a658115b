#include "libclient/loop/lp_sasl.h"

#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "libclient/loop/lp.h"

static size_t text_bytes(const char *text) { return text != NULL ? strlen(text) + 1 : 0; }

static const char *append_text(char **at, const char *text)
{
	if (text == NULL)
		return NULL;
	const char *copy = memcpy(*at, text, text_bytes(text));
	*at += text_bytes(text);
	return copy;
}

struct lp_credentials *lp_credentials_new(
	const char *user, const char *password, const char *service, const char *host)
{
	size_t bytes = sizeof(struct lp_credentials) + text_bytes(user) + text_bytes(password) +
		       text_bytes(service) + text_bytes(host);
	struct lp_credentials *credentials = cl_alloc(bytes);
	if (credentials == NULL)
		return NULL;
	char *at = credentials->text;
	credentials->bytes = bytes;
	credentials->user = append_text(&at, user);
	credentials->password = append_text(&at, password);
	credentials->service = append_text(&at, service);
	credentials->host = append_text(&at, host);
	return credentials;
}

void lp_credentials_free(struct lp_credentials *credentials)
{
	if (credentials != NULL)
		explicit_bzero(credentials, credentials->bytes);
	cl_release(credentials);
}

enum exchange_state {
	EXCHANGE_WORKING, /* the thread owns the token and the outcome */
	EXCHANGE_READY,   /* in this and later states the client owns them */
	EXCHANGE_TAKEN,
};

struct lp_exchange {
	struct lp_credentials *credentials;
	int wake_fd; /* a copy, since the client may be gone */
	pthread_mutex_t lock;
	pthread_cond_t changed;
	enum exchange_state state;
	int refs; /* the client's and the thread's */

	uint8_t *token; /* the challenge while working, then the response; a NUL follows it */
	uint32_t token_len;
	bool complete, failed;
	char error[LP_ERROR_BYTES];
};

static bool set_token(struct lp_exchange *exchange, struct rt_slice token)
{
	uint8_t *copy = cl_alloc0((size_t)token.len + 1);
	if (copy == NULL)
		return false;
	if (token.len > 0)
		memcpy(copy, token.p, token.len);
	cl_release(exchange->token);
	exchange->token = copy;
	exchange->token_len = token.len;
	return true;
}

static void set_state(struct lp_exchange *exchange, enum exchange_state state)
{
	pthread_mutex_lock(&exchange->lock);
	exchange->state = state;
	pthread_cond_signal(&exchange->changed);
	pthread_mutex_unlock(&exchange->lock);
}

/* False if the client has dropped the exchange instead. */
static bool await_challenge(struct lp_exchange *exchange)
{
	pthread_mutex_lock(&exchange->lock);
	while (exchange->state != EXCHANGE_WORKING && exchange->refs > 1)
		pthread_cond_wait(&exchange->changed, &exchange->lock);
	bool wanted = exchange->refs > 1;
	pthread_mutex_unlock(&exchange->lock);
	return wanted;
}

static void *exchange_main(void *arg)
{
	static const char no_memory[] = "out of memory";
	struct lp_exchange *exchange = arg;
	struct lp_mechanism *mechanism = NULL;
	for (bool over = false; !over && await_challenge(exchange);) {
		struct lp_outcome step = { 0 };
		memcpy(exchange->error, no_memory, sizeof no_memory);
		exchange->failed = !lp_mechanism_step(&mechanism, exchange->credentials,
					   rt_slice_of(exchange->token, exchange->token_len), &step,
					   exchange->error) ||
				   !set_token(exchange, step.token);
		exchange->complete = step.complete;
		over = exchange->failed || exchange->complete;
		if (over) { /* clean up now: the program may exit as soon as it knows */
			lp_mechanism_free(mechanism);
			mechanism = NULL;
		}
		set_state(exchange, EXCHANGE_READY);
		(void)eventfd_write(exchange->wake_fd, 1);
	}
	lp_mechanism_free(mechanism);
	lp_exchange_free(exchange);
	return NULL;
}

struct lp_exchange *lp_exchange_new(
	const struct lp_credentials *credentials, const char *server, int wake_fd)
{
	struct lp_exchange *exchange = cl_alloc0(sizeof *exchange);
	if (exchange == NULL)
		return NULL;
	pthread_mutex_init(&exchange->lock, NULL);
	pthread_cond_init(&exchange->changed, NULL);
	exchange->credentials = lp_credentials_new(credentials->user, credentials->password,
		credentials->service, credentials->host != NULL ? credentials->host : server);
	exchange->wake_fd = lp_fd_copy(wake_fd);
	exchange->refs = 2;
	if (exchange->credentials != NULL && exchange->wake_fd >= 0 &&
		thread_start_detached(exchange_main, exchange))
		return exchange;
	exchange->refs = 1;
	lp_exchange_free(exchange);
	return NULL;
}

void lp_exchange_free(struct lp_exchange *exchange)
{
	if (exchange == NULL)
		return;
	pthread_mutex_lock(&exchange->lock);
	bool last = --exchange->refs == 0;
	pthread_cond_signal(&exchange->changed);
	pthread_mutex_unlock(&exchange->lock);
	if (!last)
		return;
	if (exchange->wake_fd >= 0)
		close(exchange->wake_fd);
	pthread_cond_destroy(&exchange->changed);
	pthread_mutex_destroy(&exchange->lock);
	lp_credentials_free(exchange->credentials);
	cl_release(exchange->token);
	cl_release(exchange);
}

bool lp_exchange_continue(struct lp_exchange *exchange, struct rt_slice challenge)
{
	if (!set_token(exchange, challenge))
		return false;
	set_state(exchange, EXCHANGE_WORKING);
	return true;
}

bool lp_exchange_take(struct lp_exchange *exchange, struct lp_outcome *ret)
{
	pthread_mutex_lock(&exchange->lock);
	bool ready = exchange->state == EXCHANGE_READY;
	if (ready)
		exchange->state = EXCHANGE_TAKEN;
	pthread_mutex_unlock(&exchange->lock);
	if (ready)
		*ret = (struct lp_outcome){ .error = exchange->failed ? exchange->error : NULL,
			.token = rt_slice_of(exchange->token, exchange->token_len),
			.complete = exchange->complete };
	return ready;
}
