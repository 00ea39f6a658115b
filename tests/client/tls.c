/* tls HOST:PORT CA CERT KEY STRANGER ROUNDS: pando_set_tls against a server that requires client
 * certificates. STRANGER is a PEM file with a key and a certificate from another CA; it is replaced by
 * the file STRANGER.next. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <pando/libevent.h>

#include "tests/lib/c/client_check.h"

enum { VALUE_BYTES = 900000 };

static int rounds; /* of writing and reading such a value, all in flight at once */
static struct pando_tls good;
static char value[VALUE_BYTES];

static struct pando *client_with(const struct pando_tls *tls)
{
	struct pando *c = NULL;
	CHECK(pando_new(servers, &c) == PANDO_OK);
	CHECK(pando_set_session_timeout(c, TIMEOUT) == PANDO_OK);
	CHECK(pando_set_tls(c, tls) == PANDO_OK);
	return c;
}

static void on_value(struct pando *c, const struct pando_reply *reply, void *arg)
{
	int *left = arg;
	CHECK(reply->result == PANDO_OK && reply->data_len == sizeof value &&
		memcmp(reply->data, value, sizeof value) == 0);
	--*left;
}

static void send_load(struct pando *c, int *left)
{
	*left = rounds;
	for (int i = 0; i < rounds; i++) {
		CHECK(pando_set_async(c, "/tls", value, sizeof value, -1, 0, NULL, NULL) ==
			PANDO_OK);
		CHECK(pando_get_async(c, "/tls", NULL, 0, on_value, left) == PANDO_OK);
	}
}

static void test_own_thread(void)
{
	int left;
	struct pando *c = client_with(&good);
	CHECK(pando_start_thread(c) == PANDO_OK);
	CHECK(pando_set_tls(c, NULL) == PANDO_WRONG_TIME);
	CHECK(pando_create(c, "/tls", &(struct pando_node){ 0 }, PATIENCE, NULL) == PANDO_OK);
	send_load(c, &left);
	CHECK(pando_sync(c, "/", PATIENCE) == PANDO_OK);
	CHECK(left == 0 && !pando_tls_rejected(c));
	pando_close(c);
}

static void turn(struct pando *c)
{
	(void)poll(&(struct pollfd){ .fd = pando_fd(c), .events = POLLIN }, 1, -1);
	if (pando_process(c) != PANDO_OK)
		abort();
}

static void test_callers_loop(void)
{
	int left;
	struct pando *c = client_with(&good);
	CHECK(pando_start(c) == PANDO_OK);
	send_load(c, &left);
	while (left > 0)
		turn(c);
	pando_close(c);
}

static void test_libevent(void)
{
	int left;
	struct event_base *base = event_base_new();
	struct pando *c = client_with(&good);
	CHECK(pando_start(c) == PANDO_OK);
	struct pando_libevent *in_loop = pando_libevent_attach(c, base);
	if (in_loop == NULL)
		abort();
	send_load(c, &left);
	while (left > 0)
		(void)event_base_loop(base, EVLOOP_ONCE);
	pando_libevent_close(in_loop);
	event_base_free(base);
}

static void test_unusable_settings_never_mean_plain_text(void)
{
	char why[600];
	struct pando *c = client_with(&good);
	CHECK(pando_set_tls(c, &(struct pando_tls){ .ca_file = "no-such-file" }) ==
		PANDO_TLS_FAILED);
	pando_trouble(c, why, sizeof why);
	CHECK(strstr(why, "no-such-file") != NULL);
	CHECK(pando_trouble_reason(c) == PANDO_REASON_SETTINGS);
	CHECK(pando_start(c) == PANDO_TLS_FAILED && pando_start_thread(c) == PANDO_TLS_FAILED);
	pando_close(c);
}

static void test_a_call_overrides_the_environment(void)
{
	struct pando *c;
	CHECK(setenv("PANDO_CA", "no-such-file", 1) == 0);
	CHECK(pando_connect(servers, PATIENCE, &c) == PANDO_TLS_FAILED);
	c = client_with(NULL);
	CHECK(pando_start(c) == PANDO_OK);
	pando_close(c);
	CHECK(unsetenv("PANDO_CA") == 0);
}

static void test_a_renewed_certificate(const char *stranger)
{
	char next[4096];
	struct pando *c =
		client_with(&(struct pando_tls){ .ca_file = good.ca_file, .cert_file = stranger });
	CHECK(pando_start(c) == PANDO_OK);
	while (!pando_tls_rejected(c))
		turn(c);
	CHECK(snprintf(next, sizeof next, "%s.next", stranger) < (int)sizeof next);
	CHECK(rename(next, stranger) == 0);
	while (pando_state(c) != PANDO_STATE_CONNECTED)
		turn(c);
	CHECK(!pando_tls_rejected(c));
	pando_close(c);
}

int main(int argc, char **argv)
{
	if (argc != 7)
		return 2;
	servers = argv[1];
	rounds = (int)strtol(argv[6], NULL, 10);
	good = (struct pando_tls){ .ca_file = argv[2], .cert_file = argv[3], .key_file = argv[4] };
	for (size_t i = 0; i < sizeof value; i++)
		value[i] = (char)(i % 251);
	test_unusable_settings_never_mean_plain_text();
	test_a_call_overrides_the_environment();
	test_own_thread();
	test_callers_loop();
	test_libevent();
	test_a_renewed_certificate(argv[5]);
	return check_sum();
}
