#include "common/secrets/keyring.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/pki/file_task.h"
#include "common/pki/tls_files.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_hex.h"

#define ID_CONTEXT "pando-key-id"

enum { WORDS_MAX = 4, KEY_DIGITS = 2 * KEYRING_KEY_BYTES };

static bool set_id(struct keyring_key *key, struct cipher_error *error)
{
	uint8_t mac[EVP_MAX_MD_SIZE];
	if (EVP_Q_mac(NULL, "HMAC", NULL, "SHA256", NULL, key->bytes, sizeof key->bytes,
		    (const uint8_t *)ID_CONTEXT, strlen(ID_CONTEXT), mac, sizeof mac, NULL) == NULL)
		return cipher_fail(
			error, "OpenSSL cannot compute HMAC-SHA-256; check its configuration");
	memcpy(key->id, mac, sizeof key->id);
	return true;
}

bool keyring_generate(struct keyring_key *ret, struct cipher_error *ret_error)
{
	if (RAND_priv_bytes(ret->bytes, sizeof ret->bytes) != 1)
		return cipher_fail(ret_error, "OpenSSL has no random bytes for a key");
	return set_id(ret, ret_error);
}

void keyring_format(const struct keyring_key *key, char ret[KEYRING_LINE_SIZE])
{
	char *at = ret + snprintf(ret, KEYRING_LINE_SIZE, "key %s ", key->name);
	at = rt_hex_encode(key->bytes, sizeof key->bytes, at);
	memcpy(at, "\n", sizeof "\n");
}

const struct keyring_key *keyring_find(const struct keyring *ring, const char *name)
{
	for (size_t i = 0; i < ring->count; i++)
		if (strcmp(ring->keys[i].name, name) == 0)
			return &ring->keys[i];
	return NULL;
}

void keyring_done(struct keyring *ring)
{
	if (ring->keys != NULL)
		explicit_bzero(ring->keys, KEYRING_KEYS_MAX * sizeof *ring->keys);
	free(ring->keys);
	free(ring->path);
	*ring = (struct keyring){ .keys = NULL };
}

/* --- the text --------------------------------------------------------------------------------- */

struct word {
	const char *p;
	size_t len;
};

struct parser {
	const char *name;
	unsigned number; /* of the line */
	struct keyring_line line;
	struct word words[WORDS_MAX];
	size_t word_count;
	char encrypting[CIPHER_NAME_MAX + 1];
	struct keyring *ring;
	struct cipher_error *error;
};

static bool fail_line(const struct parser *p, const char *what)
{
	return cipher_fail(p->error, "%.200s:%u: %s", p->name, p->number, what);
}

static bool word_is(struct word word, const char *text)
{
	return word.len == strlen(text) && memcmp(word.p, text, word.len) == 0;
}

static void split_line(struct parser *p, const char *at, const char *end)
{
	for (p->word_count = 0; p->word_count < WORDS_MAX;) {
		while (at < end && (*at == ' ' || *at == '\t'))
			at++;
		if (at == end || *at == '#')
			return;
		const char *start = at;
		while (at < end && *at != ' ' && *at != '\t')
			at++;
		p->words[p->word_count++] = (struct word){ start, (size_t)(at - start) };
	}
}

static bool take_digits(struct word word, uint8_t ret[KEYRING_KEY_BYTES])
{
	return word.len == KEY_DIGITS && rt_hex_decode(word.p, KEYRING_KEY_BYTES, ret);
}

static bool take_key(struct parser *p)
{
	if (p->ring->count == KEYRING_KEYS_MAX)
		return fail_line(p, "more than 256 keys; remove those that are not needed");
	struct keyring_key *key = &p->ring->keys[p->ring->count];
	memcpy(key->name, p->words[1].p, p->words[1].len);
	key->line = p->line;
	if (keyring_find(p->ring, key->name) != NULL)
		return fail_line(p, "an earlier key has the same name; keep only one of them");
	if (!take_digits(p->words[2], key->bytes))
		return fail_line(p, "a key must be 64 hexadecimal digits; copy the line again");
	p->ring->count++;
	return set_id(key, p->error);
}

static bool take_line(struct parser *p)
{
	if (p->word_count == 0)
		return true;
	bool is_key = p->word_count == 3 && word_is(p->words[0], "key");
	if (!is_key && !(p->word_count == 2 && word_is(p->words[0], "encrypt")))
		return fail_line(p,
			"expected `key NAME DIGITS` or `encrypt NAME`; `pando key new` creates a key ring");
	if (!cipher_name_ok(p->words[1].p, p->words[1].len))
		return fail_line(p,
			"a key's name has up to 32 letters, digits, dots, dashes and underscores");
	if (is_key)
		return take_key(p);
	if (p->ring->encrypt_line.len > 0)
		return fail_line(p, "only one key can encrypt; remove one of the `encrypt` lines");
	memcpy(p->encrypting, p->words[1].p, p->words[1].len);
	p->ring->encrypt_line = p->line;
	return true;
}

static bool take_lines(struct parser *p, const char *text, size_t len)
{
	for (size_t at = 0; at < len; at += p->line.len) {
		/* Any line may have a byte order mark, because rings get concatenated. */
		at += utf8_bom_len(text + at, len - at);
		size_t end = at;
		while (end < len && text[end] != '\n' && text[end] != '\r')
			end++;
		split_line(p, text + at, text + end);
		end += end + 1 < len && text[end] == '\r' && text[end + 1] == '\n';
		p->line = (struct keyring_line){ at, end + (end < len) - at };
		p->number++;
		if (!take_line(p))
			return false;
	}
	if (p->ring->count == 0)
		return cipher_fail(p->error, "%.200s: has no key; is it the right file?", p->name);
	p->ring->encrypting = keyring_find(p->ring, p->encrypting);
	return p->ring->encrypting != NULL || p->ring->encrypt_line.len == 0 ||
	       cipher_fail(p->error, "%.200s: has no key %s, which its `encrypt` line names",
		       p->name, p->encrypting);
}

bool keyring_parse(const char *name, const char *text, size_t len, struct keyring *ret,
	struct cipher_error *ret_error)
{
	/* Allocate the full size at once: growing the array would leave keys in freed memory. */
	*ret = (struct keyring){ .keys = calloc(KEYRING_KEYS_MAX, sizeof *ret->keys) };
	if (ret->keys == NULL)
		return cipher_fail_memory(ret_error);
	if (take_lines(
		    &(struct parser){ .name = name, .ring = ret, .error = ret_error }, text, len))
		return true;
	keyring_done(ret);
	return false;
}

/* --- the file --------------------------------------------------------------------------------- */

bool keyring_read(const char *path, struct keyring *ret, struct cipher_error *ret_error)
{
	struct tls_file file;
	struct tls_error error;
	struct stat seen = { .st_ino = 0 };
	*ret = (struct keyring){ .keys = NULL };
	/* stat comes first, so that a change during the read causes another read. The read reports any failure. */
	(void)stat(path, &seen);
	bool good = tls_file_read(path, path, &file, &error)
			    ? keyring_parse(path, file.bytes, file.len, ret, ret_error)
			    : cipher_fail(ret_error, "%.400s", error.text);
	if (good && (ret->path = tls_file_anchor(path)) == NULL) {
		keyring_done(ret);
		good = cipher_fail_memory(ret_error);
	}
	ret->seen = seen;
	ret->world_readable = file.world_readable;
	tls_file_done(&file);
	return good;
}

static bool is_same_file(const struct stat *a, const struct stat *b)
{
	return a->st_dev == b->st_dev && a->st_ino == b->st_ino && a->st_size == b->st_size &&
	       a->st_ctim.tv_sec == b->st_ctim.tv_sec && a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

bool keyring_refresh(struct keyring *ring, struct cipher_error *ret_error)
{
	struct stat now;
	struct keyring fresh;
	if (stat(ring->path, &now) == 0 && is_same_file(&now, &ring->seen))
		return true;
	if (!keyring_read(ring->path, &fresh, ret_error))
		return false;
	keyring_done(ring);
	*ring = fresh;
	return true;
}

/* The thread's, which may outlive the ring. */
struct rereading {
	struct keyring ring; /* without keys, unless the file has changed */
	bool has_changed;
};

static void reread(void *arg)
{
	struct rereading *r = arg;
	struct stat before = r->ring.seen;
	struct cipher_error ignored;
	r->has_changed = keyring_refresh(&r->ring, &ignored) &&
			 !is_same_file(&before, &r->ring.seen);
}

static void free_rereading(void *arg)
{
	struct rereading *r = arg;
	keyring_done(&r->ring);
	free(r);
}

static struct file_task *start_rereading(const struct keyring *ring)
{
	struct rereading *r = calloc(1, sizeof *r);
	if (r == NULL || (r->ring.path = strdup(ring->path)) == NULL) {
		free(r);
		return NULL;
	}
	r->ring.seen = ring->seen;
	return file_task_start(reread, free_rereading, r);
}

/* False while the read is under way. */
static bool take_rereading(struct keyring *ring, struct file_task **inout_pending)
{
	struct rereading *r = *inout_pending != NULL ? file_task_await(*inout_pending) : NULL;
	if (r == NULL)
		return *inout_pending == NULL;
	if (r->has_changed) {
		keyring_done(ring);
		*ring = r->ring;
		r->ring = (struct keyring){ .keys = NULL };
	}
	file_task_free(*inout_pending);
	*inout_pending = NULL;
	return true;
}

void keyring_refresh_bounded(struct keyring *ring, struct file_task **inout_pending)
{
	if (!take_rereading(ring, inout_pending))
		return;
	*inout_pending = start_rereading(ring);
	(void)take_rereading(ring, inout_pending);
}
