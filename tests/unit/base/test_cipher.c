/* Key rings, encrypted values, and who /v1/config decrypts for. */
#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>

#include "common/settings/settings_layers.h"
#include "daemon/front/v1/api_decrypt.h"
#include "tests/unit/unit.h"

#define DIGITS "000102030405060708090a0b0c0d0e0f101112131415161718191A1B1C1D1E1F"
#define RING "encrypt a\nkey a " DIGITS "\nkey b " DIGITS "\n"

static struct keyring ring;
static struct cipher_error error;
static const struct cipher_place place = { "/config/layers/mail", "pw" };

static void set_up(void) { ck_assert(keyring_parse("ring", RING, strlen(RING), &ring, &error)); }
static void tear_down(void) { keyring_done(&ring); }

static char *encrypted(struct cipher_place at, size_t len)
{
	static char clear[] = "0123456789 0123456789 0123456789 0123456789 0123456789 0123456789 ";
	char *text = NULL;
	ck_assert(cipher_encrypt(
		ring.encrypting, at, &(struct clear_text){ clear, len }, &text, &error));
	return text;
}

static bool decrypts(struct cipher_place at, const char *text, size_t len)
{
	struct clear_text clear;
	bool good = cipher_decrypt(&ring, at, text, len, &clear, &error);
	if (good != (clear.p != NULL))
		ck_abort_msg("a failure has a clear text, or a success has none");
	clear_text_done(&clear);
	return good;
}

TEST_CASE("cipher", .setup = set_up, .teardown = tear_down);

/* The sizes give each kind of base64 padding. The key b has a's bytes, so only the name tells them apart. */
TEST(test_no_change_goes_unnoticed, .to = 3)
{
	char *text = encrypted(place, (size_t)_i * 32);
	size_t len = strlen(text);
	ck_assert(decrypts(place, text, len));
	for (size_t at = 0; at < len; at++) {
		ck_assert(!decrypts(place, text, at));
		char was = text[at];
		for (int c = ' '; c <= 'z'; c++) {
			text[at] = (char)c;
			if (c != was && decrypts(place, text, len))
				ck_abort_msg("%s decrypts", text);
		}
		text[at] = was;
	}
	free(text);
}

TEST(test_places_do_not_run_together)
{
	static const struct cipher_place places[] = { { "/a", "bc" }, { "/ab", "c" },
		{ "/abc", NULL }, { "/a", NULL }, { "/a/bc", NULL } };
	for (size_t i = 0; i < countof(places); i++) {
		char *text = encrypted(places[i], 5);
		for (size_t k = 0; k < countof(places); k++)
			ck_assert(decrypts(places[k], text, strlen(text)) == (i == k));
		free(text);
	}
}

TEST(test_a_value_shows_neither_length_nor_equality)
{
	char *a = encrypted(place, 1), *b = encrypted(place, 31), *c = encrypted(place, 31);
	ck_assert_uint_eq(strlen(a), strlen(b));
	ck_assert(cipher_same_secrets(b, strlen(b), b, strlen(b)));
	ck_assert(!cipher_same_secrets(b, strlen(b), c, strlen(c)));
	ck_assert(!cipher_same_secrets(b, strlen(b), NULL, 0));
	free(a);
	free(b);
	free(c);
}

TEST(test_decrypting_counts_against_the_budget)
{
	char *text = encrypted(place, 1), path[] = "/config/layers/mail", *paths[] = { path, NULL };
	struct pairs layer = { 0 };
	ck_assert(pairs_set(&layer, "pw", text) && pairs_set(&layer, "x", "${pw}${pw}${pw}${pw}"));
	struct table table = { .layers = &layer,
		.count = 1,
		.secrets = &(struct table_secrets){ .ring = &ring, .paths = paths } };
	size_t budget = 1000;
	ck_assert(table_text(&table, "x", &budget) == NULL && errno == E2BIG);
	budget = 2000;
	char *expanded = table_text(&table, "x", &budget);
	ck_assert_str_eq(expanded, "0000");
	free(expanded);
	free(text);
	pairs_done(&layer);
}

static const struct {
	const char *text, *error;
} rings[] = {
	{ "\xef\xbb\xbf# c\r\n\r\n\tkey  a\t" DIGITS " # c\rencrypt a", NULL },
	{ "key a " DIGITS "\n\xef\xbb\xbfkey b " DIGITS, NULL },
	{ "# nothing\n", "ring: has no key;" },
	{ "\r\nkey a " DIGITS "0\r\n", "ring:2: a key must be 64" },
	{ "key " DIGITS " a\n", "ring:1: a key's name" },
	{ "encrypt " DIGITS "\n", "ring:1: a key's name" },
	{ DIGITS "\n", "ring:1: expected" },
	{ "key a " DIGITS " more\n", "ring:1: expected" },
	{ RING "key b " DIGITS, "ring:4: an earlier key" },
	{ RING "encrypt b", "ring:4: only one key" },
	{ "encrypt c\nkey a " DIGITS, "ring: has no key c" },
};

TEST(test_rings, .to = countof(rings))
{
	struct keyring other;
	bool good = keyring_parse("ring", rings[_i].text, strlen(rings[_i].text), &other, &error);
	if (rings[_i].error == NULL) {
		ck_assert_msg(good, "%s", error.text);
		ck_assert_mem_eq(other.keys[0].bytes, ring.keys[0].bytes, KEYRING_KEY_BYTES);
	} else {
		ck_assert(!good && other.keys == NULL);
		ck_assert_ptr_eq(strstr(error.text, rings[_i].error), error.text);
		ck_assert_ptr_null(strstr(error.text, "0001"));
	}
	keyring_done(&other);
}

TEST(test_plain_http_from_another_host_gets_no_secret)
{
	struct http_caller caller = { .address = "192.0.2.1", .basic = rt_slice_str("ann:pw") };
	ck_assert_int_eq(decrypt_authorize(&caller), DECRYPT_NEEDS_HTTPS);
	ck_assert_int_eq(decrypt_refusal(DECRYPT_NEEDS_HTTPS).status, 403);
	caller.secure = true;
	ck_assert_int_eq(decrypt_authorize(&caller), DECRYPT_IF_GRANTED);
	ck_assert_int_eq(
		decrypt_authorize(&(struct http_caller){ .address = "::1" }), DECRYPT_NEEDS_LOGIN);
	ck_assert_int_eq(
		decrypt_authorize(&(struct http_caller){ .address = "::12" }), DECRYPT_NEEDS_HTTPS);
}
