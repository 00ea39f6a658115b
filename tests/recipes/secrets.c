/* Settings with a key ring, and conditional changes.
 *
 *	recipes_secrets HOST:PORT */
#include <errno.h>
#include <stdcountof.h>
#include <unistd.h>

#include <pando/settings.h>

#include "tests/lib/c/client_check.h"

#define KEY "key a 000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n"
#define OTHER_KEY "key b 202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f\n"
/* 5432, for port in /secrets/layers/application. */
#define SECRET                                                                                     \
	"{cipher}pando:1:a:"                                                                       \
	"Eh1esKrLDQo6bEXc7l+yEXFlT0l20yECowfxWeDPTQzQdKG8l6nS+iOAcykQL8GCeMR1ZrptbTirR5N9sMUErw=="

static void add_line(const char *path, const char *line)
{
	FILE *file = fopen(path, "a");
	CHECK(file != NULL && fputs(line, file) >= 0 && fclose(file) == 0);
}

static void check_port(struct pando_settings *s, const char *want)
{
	CHECK_IS(pando_settings_wait(s, PATIENCE), PANDO_OK);
	char *text = pando_settings_text(s, "port");
	CHECK_TEXT(text != NULL ? text : "(none)", want);
	free(text);
	pando_settings_free(s);
}

static void test_key_ring(struct pando *c, const char *ring)
{
	const struct pando_settings_edit edit = { "application", "port", SECRET };
	CHECK_IS(pando_settings_change(c, "/secrets", &edit, 1, NULL, NULL, 0, NULL), PANDO_OK);
	CHECK(pando_settings_new_with_keyring(c, "/secrets", NULL, ring, NULL, NULL) == NULL);
	CHECK(pando_last_error() == PANDO_INVALID &&
		strstr(pando_last_error_text(), "is empty") != NULL);

	add_line(ring, OTHER_KEY);
	struct pando_settings *s = pando_settings_new(c, "/secrets", NULL, NULL, NULL);
	CHECK_IS(pando_settings_wait(s, PATIENCE), PANDO_OK);
	CHECK(pando_settings_text(s, "port") == NULL && errno == EBADMSG);
	CHECK(strstr(pando_last_error_text(),
		      "port in /secrets/layers/application: cannot decrypt with the key a") !=
		NULL);
	CHECK(pando_settings_number(s, "port", -1) == -1 && errno == EBADMSG);
	add_line(ring, KEY);
	CHECK(pando_settings_number(s, "port", -1) == 5432 && errno != EBADMSG);
	check_port(s, "5432");
	check_port(pando_settings_new_with_keyring(c, "/secrets", NULL, NULL, NULL, NULL), SECRET);
}

static void test_conditions(struct pando *c)
{
	const struct pando_settings_edit edits[] = { { "a", "k", "1" }, { "b", "k", "2" } };
	static const struct {
		const char *expected[2];
		int result;
	} steps[] = { { { NULL, "" }, PANDO_BAD_VERSION }, { { NULL, NULL }, PANDO_OK },
		{ { "1", NULL }, PANDO_BAD_VERSION }, { { "1", "3" }, PANDO_BAD_VERSION },
		{ { "1", "2" }, PANDO_OK } };
	int64_t number = 0;
	for (size_t i = 0; i < countof(steps); i++)
		CHECK_IS(pando_settings_change_if(
				 c, "/if", edits, steps[i].expected, 2, NULL, NULL, 0, &number),
			steps[i].result);
	CHECK(number == 2);
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		fprintf(stderr, "usage: recipes_secrets HOST:PORT\n");
		return 2;
	}
	char ring[1000];
	snprintf(ring, sizeof ring, "%s/pando-test-XXXXXX", getenv("TMPDIR") ?: P_tmpdir);
	CHECK(close(mkstemp(ring)) == 0 && setenv("PANDO_KEYRING", ring, 1) == 0);
	servers = argv[1];
	struct pando *c = open_client();
	test_key_ring(c, ring);
	test_conditions(c);
	pando_close(c);
	unlink(ring);
	return check_sum();
}
