#include "tools/pando/lib/secrets/secrets.h"

#include <stdlib.h>

#include "common/pki/secret.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/lib/secrets/secret_input.h"

/* Output up to this size is never moved by a realloc, which would leave a copy. */
enum { OUTPUT_BYTES = 1 << 20 };

const char *ring_file(const struct app *a, const struct call *c)
{
	const char *file = c->global[CMD_GLOBAL_KEYRING] ?: a->keyring ?: getenv("PANDO_KEYRING");
	return file != NULL && *file != '\0' ? file : NULL;
}

int ring_open(struct app *a, const char *file, enum ring_need need, struct keyring *ret)
{
	struct cipher_error error;
	*ret = (struct keyring){ .keys = NULL };
	if (file == NULL)
		return need == RING_IF_GIVEN
			       ? OK
			       : app_fail(a, USAGE,
					 "no key ring; give --keyring FILE or set PANDO_KEYRING. "
					 "`pando key new FILE` creates one");
	secret_forbid_core_dumps();
	if (!keyring_read(file, ret, &error))
		return app_fail(a, USAGE, "key ring %s", error.text);
	if (ret->world_readable)
		app_warn(
			a, "every user can read the key ring %s; restrict it with chmod o-r", file);
	if (need == RING_TO_ENCRYPT && ret->encrypting == NULL)
		return app_fail(a, USAGE,
			"key ring %s: none of its keys encrypts; choose one with `pando key use`",
			file);
	rt_buf_reserve(&a->out.buf, OUTPUT_BYTES);
	return OK;
}

void ring_close(struct app *a, struct keyring *ring)
{
	if (ring->count > 0 && a->out.buf.p != NULL) {
		out_flush(&a->out); /* the caller of the command sees a failure */
		explicit_bzero(a->out.buf.p + a->out.buf.len, a->out.buf.cap - a->out.buf.len);
	}
	keyring_done(ring);
}

char *full_path(const char *chroot, const char *path)
{
	return rt_format("%s%s", chroot, *chroot != '\0' && strcmp(path, "/") == 0 ? "" : path);
}

/* Returns what is wrong with the text as a property's value, or NULL. */
static const char *narrow_to_value(struct clear_text *text)
{
	size_t bom_len = utf8_bom_len(text->p, text->len);
	text->p += bom_len;
	text->len -= bom_len;
	if (text->len > 0 && text->p[text->len - 1] == '\n')
		text->len -= text->len > 1 && text->p[text->len - 2] == '\r' ? 2 : 1;
	return memchr(text->p, 0, text->len) != NULL || !utf8_valid(text->p, text->len)
		       ? "a property's value must be UTF-8 text without NUL bytes; convert it"
		       : NULL;
}

static int encrypt_input(struct app *a, const struct keyring_key *key, struct cipher_place place,
	struct clear_text text, char **ret_text)
{
	struct cipher_error error;
	const char *wrong = place.property != NULL ? narrow_to_value(&text) : NULL;
	/* An empty or encrypted input usually means that the command before the pipe failed, or had no key ring. */
	if (wrong == NULL && text.len == 0)
		wrong = "the secret is empty";
	if (wrong == NULL && cipher_is_secret(text.p, text.len))
		wrong = "the input is encrypted already; decrypt it first";
	if (wrong != NULL)
		return app_fail(a, FAILED, "%s: %s; nothing was changed",
			place.property ?: place.path, wrong);
	return cipher_encrypt(key, place, &text, ret_text, &error)
		       ? OK
		       : app_fail(a, FAILED, "%s", error.text);
}

int secret_ask(struct app *a, const struct keyring *ring, const char *file,
	struct cipher_place place, char **ret_text)
{
	struct clear_text clear = { NULL, 0 };
	int r = secret_input(a, file, place.property ?: place.path, &clear);
	if (r == OK)
		r = encrypt_input(a, ring->encrypting, place, clear, ret_text);
	clear_text_done(&clear);
	return r;
}

int secret_of_node(struct app *a, const struct keyring *ring, const char *path,
	const struct pando_reply *node, struct clear_text *ret)
{
	struct cipher_error error;
	struct cipher_text value;
	const char *data = node->data;
	AUTO(rt_freep) char *full = full_path(link_chroot(&a->main), path);
	size_t root_len;
	int r = OK;
	*ret = (struct clear_text){ NULL, 0 };
	if (cipher_is_secret(data, node->data_len)) {
		if (!cipher_decrypt(ring, (struct cipher_place){ full, NULL }, data, node->data_len,
			    ret, &error))
			r = app_fail(a, FAILED, "%s", error.text);
	} else if (data != NULL && cipher_path_is_layer(full, strlen(full), &root_len) &&
		   cipher_text_find(data, data + node->data_len, &value)) {
		r = app_fail(a, FAILED,
			"%s is a configuration layer; `config get` and `config render` decrypt its secrets",
			path);
	}
	return r;
}

void out_masked(struct out *o, const char *text, size_t len)
{
	const char *end = text + len;
	for (struct cipher_text value; cipher_text_find(text, end, &value); text = value.end) {
		char label[CIPHER_LABEL_SIZE];
		cipher_text_label(&value, label);
		out_shown(o, text, (size_t)(value.start - text));
		out_str(o, label);
	}
	out_shown(o, text, (size_t)(end - text));
}
