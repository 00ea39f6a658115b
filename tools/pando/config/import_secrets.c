#include "tools/pando/config/import_secrets.h"

#include <ctype.h>
#include <stdlib.h>

#include "common/pki/secret.h"
#include "common/secrets/spring_cipher.h"
#include "tools/pando/lib/secrets/secrets.h"

struct conversion {
	struct app *app;
	struct keyring ring;
	bool has_spring_key, must_convert, keeps_cipher;
	struct spring_key spring_key;
	size_t unconverted;
};

static int read_spring_key(struct conversion *c, const struct import_secrets *options)
{
	struct secret password;
	struct rt_err unreadable;
	struct cipher_error error;
	if (secret_read(options->spring_key_file, "--spring-key-file", SECRET_LINE, &password,
		    &unreadable) != 0)
		return app_fail(c->app, USAGE, "%s", unreadable.text);
	if (password.world_readable)
		app_warn(c->app,
			"--spring-key-file: every user can read %s; restrict it with chmod o-r",
			options->spring_key_file);
	c->has_spring_key = spring_key_derive(
		password.p, options->spring_salt ?: SPRING_DEFAULT_SALT, &c->spring_key, &error);
	secret_done(&password);
	return c->has_spring_key ? OK : app_fail(c->app, USAGE, "--spring-salt: %s", error.text);
}

static int convert(struct conversion *c, struct config_layer *layer, struct cipher_place place,
	const char *value)
{
	struct clear_text clear;
	struct cipher_error error;
	char *text = NULL;
	bool good = spring_decrypt(&c->spring_key, value, &clear, &error);
	if (good && (strlen(clear.p) != clear.len || !utf8_valid(clear.p, clear.len)))
		good = cipher_fail(&error, SPRING_WRONG_KEY);
	int r = OK;
	if (!good)
		r = app_fail(c->app, FAILED, "%s in %s: cannot decrypt with --spring-key-file: %s",
			place.property, layer->name, error.text);
	else if (!cipher_encrypt(c->ring.encrypting, place, &clear, &text, &error))
		r = app_fail(c->app, FAILED, "%s", error.text);
	else
		MUST(pairs_set(&layer->values, place.property, text));
	free(text);
	clear_text_done(&clear);
	return r;
}

/* Spring ignores the case and the separators of a name, so ENCRYPT_KEY is encrypt.key. */
static bool is_spring_key(const char *name)
{
	const char *wanted = "encryptkey";
	for (; *name != '\0'; name++)
		if (strchr("._-[]", *name) == NULL && tolower((uint8_t)*name) != *wanted++)
			return false;
	return *wanted == '\0';
}

/* A block of YAML ends in a newline, and may wrap a long value. No ciphertext has white space of its own. */
static void remove_spaces(char *text)
{
	char *to = text;
	for (; *text != '\0'; text++)
		if (!isspace((uint8_t)*text))
			*to++ = *text;
	*to = '\0';
}

static int convert_layer(struct conversion *c, struct config_layer *layer, const char *path)
{
	int r = OK;
	for (size_t i = 0; i < layer->values.count; i++) {
		char *value = layer->values.v[i].value;
		struct cipher_place place = { path, layer->values.v[i].key };
		struct clear_text clear = { NULL, 0 };
		struct cipher_error error;
		bool is_ours = cipher_is_secret(value, strlen(value));
		if (is_ours || (c->has_spring_key && spring_is_encrypted(value)))
			remove_spaces(value);
		bool is_clear = !is_ours && !spring_is_encrypted(value) && *value != '\0' &&
				strncmp(value, "${", 2) != 0;
		if (is_spring_key(place.property) && (is_clear || c->has_spring_key))
			r = app_fail(c->app, FAILED,
				"%s in %s: Spring's key would be stored in clear text; remove it from the file, "
				"and use `config set --encrypt` if programs need it",
				place.property, layer->name);
		else if (spring_is_encrypted(value) && c->has_spring_key)
			r = convert(c, layer, place, value) ?: r;
		else if (spring_is_encrypted(value) && c->must_convert)
			r = app_fail(c->app, FAILED,
				"%s in %s: applications would get this value encrypted; add --spring-key-file, "
				"or --keep-cipher if they decrypt it themselves",
				place.property, layer->name);
		else if (spring_is_encrypted(value))
			c->unconverted++;
		else if (is_ours && c->ring.count > 0 &&
			 !cipher_decrypt(&c->ring, place, value, strlen(value), &clear, &error))
			app_warn(c->app, "%s", error.text);
		clear_text_done(&clear);
	}
	return r;
}

static int convert_layers(
	struct conversion *c, const char *root, struct config_layer *layers, size_t count)
{
	int r = OK;
	for (size_t i = 0; i < count; i++) {
		char **path = layer_paths(
			servers_chroot(c->app->servers), root, (char *[]){ layers[i].name, NULL });
		MUST(path != NULL);
		r = convert_layer(c, &layers[i], *path) ?: r;
		layer_names_free(path);
	}
	if (c->unconverted > 0 && c->ring.count > 0 && !c->keeps_cipher)
		app_warn(c->app,
			"{cipher} values that are not pando's stay as they are (%zu here); "
			"--spring-key-file converts Spring's",
			c->unconverted);
	return r != OK ? app_fail(c->app, FAILED, "nothing was changed") : OK;
}

int import_secrets_convert(struct app *a, const struct import_secrets *options,
	struct config_layer *layers, size_t count, struct keyring *ret_ring)
{
	struct conversion c = { .app = a,
		.must_convert = options->is_repository && !options->keeps_cipher,
		.keeps_cipher = options->keeps_cipher };
	bool converts = options->spring_key_file != NULL;
	if (!converts && options->spring_salt != NULL)
		return app_fail(a, USAGE, "--spring-salt needs --spring-key-file");
	if (converts && options->keeps_cipher)
		return app_fail(a, USAGE, "give either --spring-key-file or --keep-cipher");
	int r = ring_open(
		a, options->ring_file, converts ? RING_TO_ENCRYPT : RING_IF_GIVEN, &c.ring);
	if (r == OK && converts)
		r = read_spring_key(&c, options);
	if (r == OK)
		r = convert_layers(&c, options->root, layers, count);
	explicit_bzero(&c.spring_key, sizeof c.spring_key);
	*ret_ring = c.ring;
	return r;
}

static bool is_same_secret(
	const struct keyring *ring, struct cipher_place place, const char *x, const char *y)
{
	struct clear_text first = { NULL, 0 }, second = { NULL, 0 };
	struct cipher_error error;
	bool is_same = cipher_is_secret(x, strlen(x)) && cipher_is_secret(y, strlen(y)) &&
		       cipher_decrypt(ring, place, x, strlen(x), &first, &error) &&
		       cipher_decrypt(ring, place, y, strlen(y), &second, &error) &&
		       first.len == second.len && memcmp(first.p, second.p, first.len) == 0;
	clear_text_done(&first);
	clear_text_done(&second);
	return is_same;
}

void import_secrets_keep_unchanged(const struct app *a, const struct keyring *ring,
	const char *root, const struct config_layer *stored, struct pairs *values)
{
	ASSERT(ring->encrypting != NULL);
	struct keyring current = { .keys = &ring->keys[ring->encrypting - ring->keys], .count = 1 };
	char **path =
		layer_paths(servers_chroot(a->servers), root, (char *[]){ stored->name, NULL });
	MUST(path != NULL);
	for (size_t i = 0; i < stored->values.count; i++) {
		const struct pair *old = &stored->values.v[i];
		const char *value = pairs_get(values, old->key);
		struct cipher_place place = { *path, old->key };
		if (value != NULL && is_same_secret(&current, place, old->value, value))
			MUST(pairs_set(values, old->key, old->value));
	}
	layer_names_free(path);
}
