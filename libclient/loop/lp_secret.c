#include "libclient/loop/lp_secret.h"

#include <stdlib.h>

#include "common/pki/secret_line.h"
#include "libclient/loop/lp.h"

/* The thread's, which may outlive the secret. */
struct lp_reading {
	struct lp_secret copy;
	char path[];
};

static bool take_line(struct lp_secret *secret, const char *path, const char *line)
{
	const char *user;
	int user_len = secret_user_of_file(path, &user);
	bool is_whole = secret->form == LP_PASSWORD || strchr(line, ':') != NULL;
	if (is_whole ? secret->form == LP_IDENTITY && *line == ':' : user_len == 0)
		return tls_fail(&secret->stale, "%s: " SECRET_IDENTITY_EXPECTED, path);
	struct rt_writer w = rt_writer_of((uint8_t *)secret->value, sizeof secret->value);
	if (!is_whole) {
		rt_put_bytes(&w, "digest:", strlen("digest:"));
		rt_put_bytes(&w, user, (size_t)user_len);
		rt_put_bytes(&w, ":", 1);
	}
	rt_put_bytes(&w, line, strlen(line) + 1);
	ASSERT(!w.full); /* the file could be opened, so its name is short */
	return true;
}

static bool load(struct lp_secret *secret, const char *path)
{
	char line[TLS_PASSWORD_BYTES];
	secret->stale.text[0] = '\0';
	bool ok = tls_read_password(path, line, &secret->stale) && take_line(secret, path, line);
	explicit_bzero(line, sizeof line);
	return ok;
}

int lp_secret_new(const char *path, enum lp_secret_form form, struct lp_secret **ret,
	struct tls_error *ret_error)
{
	struct lp_secret *secret = cl_alloc0(sizeof *secret);
	if (secret == NULL)
		return PANDO_NO_MEMORY;
	secret->form = form;
	secret->path = tls_file_anchor(path);
	int err = secret->path == NULL ? PANDO_NO_MEMORY : load(secret, path) ? 0 : PANDO_INVALID;
	*ret_error = secret->stale;
	if (err == 0)
		*ret = secret;
	else
		lp_secret_free(secret);
	return err;
}

static void release(void *arg)
{
	struct lp_reading *reading = arg;
	explicit_bzero(&reading->copy, sizeof reading->copy);
	cl_release(reading);
}

void lp_secret_free(struct lp_secret *secret)
{
	if (secret == NULL)
		return;
	file_task_free(secret->reading);
	free(secret->path);
	explicit_bzero(secret, sizeof *secret);
	cl_release(secret);
}

static void read_file(void *arg)
{
	struct lp_reading *reading = arg;
	(void)load(&reading->copy, reading->path);
}

/* Without memory or a thread, the last value stays. */
static void start_reading(struct lp_secret *secret)
{
	size_t size = strlen(secret->path) + 1;
	struct lp_reading *reading = cl_alloc0(sizeof *reading + size);
	if (reading == NULL)
		return;
	reading->copy.form = secret->form;
	memcpy(reading->path, secret->path, size);
	secret->reading = file_task_start(read_file, release, reading);
}

/* False while a read is under way. */
static bool take_reading(struct lp_secret *secret, bool waits)
{
	if (secret->reading == NULL)
		return true;
	const struct lp_reading *reading =
		(waits ? file_task_await : file_task_poll)(secret->reading);
	if (reading == NULL)
		return false;
	secret->stale = reading->copy.stale;
	if (secret->stale.text[0] == '\0')
		memcpy(secret->value, reading->copy.value, sizeof secret->value);
	file_task_free(secret->reading);
	secret->reading = NULL;
	return true;
}

const char *lp_secret_refresh(struct lp_secret *secret)
{
	if (take_reading(secret, true)) {
		start_reading(secret);
		(void)take_reading(secret, true);
	}
	return secret->value;
}

const char *lp_secret_poll(struct lp_secret *secret)
{
	if (take_reading(secret, false))
		start_reading(secret);
	return secret->value;
}
