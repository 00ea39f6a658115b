/* Settings, live. Whatever woke it, all layers are read again, in one request: so what a program
 * sees is always one state of them all, never half a change. */
#include <pando/settings.h>
#include <errno.h>
#include <locale.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/pki/file_task.h"
#include "common/settings/settings_view.h"
#include "common/settings/spring_keys.h"
#include "common/secrets/wiped_text.h"
#include "recipes/rc_int.h"

struct pando_settings {
	struct rc_object object;
	pando_settings_fn *fn;
	void *arg;
	struct layer_view view;
	/* For the layers that it wants; NULL when those have changed. */
	char **paths;
	struct pando_watch **watches; /* ends with NULL */
	struct pando_multi *all;      /* reads them */
	int watch_result;             /* the first refusal of a watch */
	char *failed_path;            /* which must outlast those */

	struct table table;
	struct keyring ring;
	struct file_task *ring_read;
	struct table_secrets secrets; /* its ring is NULL if there is none */
};

static void settings_destroy(struct rc_object *o)
{
	struct pando_settings *s = (struct pando_settings *)o;
	view_done(&s->view);
	free(s->failed_path);
	table_done(&s->table);
	layer_names_free(s->secrets.paths);
	file_task_free(s->ring_read);
	keyring_done(&s->ring);
}

static void settings_stop(struct rc_object *o)
{
	struct pando_settings *s = (struct pando_settings *)o;
	for (size_t i = 0; s->watches != NULL && s->watches[i] != NULL; i++)
		pando_watch_free(s->watches[i]);
	free(s->watches);
	layer_names_free(s->paths);
	pando_multi_free(s->all);
	s->watches = NULL;
	s->paths = NULL;
	s->all = NULL;
}

/* False: no memory. */
static bool prepare_reads(struct pando_settings *s)
{
	const struct name_list *names = &s->view.wanted;
	s->paths = layer_paths("", s->object.path, names->v);
	s->watches = calloc(names->count + 1, sizeof *s->watches);
	s->all = pando_multi_new(s->object.client);
	bool good = s->paths != NULL && s->watches != NULL && s->all != NULL;
	for (size_t i = 0; good && i < names->count; i++) {
		s->watches[i] = pando_watch_new(s->object.client, rc_object_on_event, s);
		good = s->watches[i] != NULL && pando_multi_get(s->all, s->paths[i]) == PANDO_OK;
	}
	if (!good)
		settings_stop(&s->object);
	return good;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Those keys of one state whose values are others in the other, behind what is in *keys. */
static size_t differing(const struct table *from, const struct table *to, bool only_new,
	const char **keys, size_t count)
{
	size_t budget = TABLE_BUDGET_BYTES; /* past it, every key counts as changed */
	for (size_t i = 0; i < from->count; i++)
		for (size_t k = 0; k < from->layers[i].count; k++) {
			const char *key = from->layers[i].v[k].key;
			size_t layer;
			table_get(from, key, &layer);
			if (layer != i || spring_is_shadowed(from, key) ||
				(only_new && table_get(to, key, NULL) != NULL && !spring_is_shadowed(to, key)))
				continue;
			char *a = table_text(from, key, &budget), *b = table_text(to, key, &budget);
			if (a == NULL || b == NULL || strcmp(a, b) != 0)
				keys[count++] = key;
			wiped_free(a);
			wiped_free(b);
		}
	return count;
}

static size_t table_size(const struct table *t)
{
	size_t size = 0;
	for (size_t i = 0; i < t->count; i++)
		size += t->layers[i].count;
	return size;
}

static void tell(struct pando_settings *s, const struct table *before)
{
	if (s->fn == NULL || !s->object.running)
		return;
	const char **keys = malloc((table_size(before) + table_size(&s->table) + 1) * sizeof *keys);
	size_t count = 0;
	if (keys != NULL) {
		pando_guard_lock_mutex(s->object.client, &s->object.mutex); /* for the key ring */
		count = differing(&s->table, before, false, keys, count);
		count = differing(before, &s->table, true, keys, count);
		pthread_mutex_unlock(&s->object.mutex);
	}
	if (count > 0)
		RC_CALLBACK(s->object.client, s->fn(s, keys, count, s->arg));
	free(keys);
}

static enum view_verdict table_read(
	struct pando_settings *s, const struct pando_reply *reply, struct table *ret)
{
	struct table read = { .layers = calloc(reply->parts_count, sizeof(struct pairs)) };
	bool good = read.layers != NULL;
	for (size_t i = 0; good && i < reply->parts_count; i++, read.count++)
		if (reply->parts[i].result == PANDO_OK && reply->parts[i].data != NULL)
			good = pairs_read(
				&read.layers[i], reply->parts[i].data, reply->parts[i].data_len);
	enum view_verdict verdict = good ? view_take(&s->view, read.layers, ret) : VIEW_NO_MEMORY;
	table_done(&read);
	return verdict;
}

static void fail_at(struct pando_settings *s, int result, const char *path)
{
	if (result != s->object.result) { /* or the object keeps its earlier path */
		free(s->failed_path);
		s->failed_path = strdup(path);
	}
	rc_object_fail_at(&s->object, result, s->failed_path ?: s->object.path);
}

/* Fails if a layer cannot be read, though it may be there: without it, others would show through. */
static bool has_all_layers(struct pando_settings *s, const struct pando_reply *reply)
{
	for (size_t i = 0; i < reply->parts_count; i++) {
		if (reply->parts[i].result != PANDO_OK && reply->parts[i].result != PANDO_NO_NODE) {
			fail_at(s, reply->parts[i].result, s->paths[i]);
			return false;
		}
	}
	int result = reply->result ?: s->watch_result;
	if (result != PANDO_OK)
		rc_object_fail(&s->object, result);
	return result == PANDO_OK;
}

/* Under the mutex. If the file has become unusable, the keys that were read before stay. */
static void refresh_keyring(struct pando_settings *s)
{
	int cancel_state;
	pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state); /* it would keep the mutex */
	if (s->secrets.ring != NULL)
		keyring_refresh_bounded(&s->ring, &s->ring_read);
	pthread_setcancelstate(cancel_state, NULL);
}

/* Exchanges the table for the present one. */
static void publish(struct pando_settings *s, struct table *table)
{
	char **paths = layer_paths(pando_chroot(s->object.client), s->object.path, table->names.v);
	if (paths == NULL) {
		rc_object_fail(&s->object, PANDO_NO_MEMORY);
		return;
	}
	pando_guard_lock_mutex(s->object.client, &s->object.mutex);
	struct table before = s->table;
	struct table_secrets old_secrets = s->secrets;
	s->table = *table;
	s->secrets.paths = paths;
	s->table.secrets = s->secrets.ring != NULL ? &s->secrets : NULL;
	refresh_keyring(s);
	pthread_mutex_unlock(&s->object.mutex);
	*table = before;
	before.secrets = before.secrets != NULL ? &old_secrets : NULL;
	rc_object_succeed(&s->object);
	tell(s, &before);
	layer_names_free(old_secrets.paths);
}

/* After a failure, the last values stay. */
static void layers_seen(struct pando *c, const struct pando_reply *reply, void *arg)
{
	static const int failures[] = { [VIEW_NO_BRANCH] = PANDO_NO_NODE,
		[VIEW_NEEDS_SPRING] = PANDO_INVALID,
		[VIEW_TOO_MANY] = PANDO_TOO_LARGE,
		[VIEW_NO_MEMORY] = PANDO_NO_MEMORY };
	struct pando_settings *s = arg;
	struct table table = { 0 };
	RC_HOLD(&s->object.refs);
	if (!rc_object_answered(&s->object, reply))
		return;
	if (reply->parts_count != s->view.wanted.count) {
		rc_object_fail(&s->object, reply->result ?: PANDO_BAD_ANSWER);
		return;
	}
	enum view_verdict verdict = table_read(s, reply, &table);
	if (verdict == VIEW_READ_AGAIN) {
		settings_stop(&s->object);
		rc_object_restart(&s->object);
	} else if (has_all_layers(s, reply)) {
		if (verdict == VIEW_READY)
			publish(s, &table);
		else
			rc_object_fail(&s->object, failures[verdict]);
	}
	table_done(&table);
}

/* A refusal counts only if the layer turns out to be needed. */
static void watch_set(struct pando *c, const struct pando_reply *reply, void *arg)
{
	struct pando_settings *s = arg;
	if (rc_object_answered(arg, reply) && reply->result != PANDO_NO_NODE)
		s->watch_result = s->watch_result ?: reply->result;
}

static void settings_start(struct rc_object *o)
{
	struct pando_settings *s = (struct pando_settings *)o;
	if (s->all == NULL && !prepare_reads(s)) {
		rc_object_fail(o, PANDO_NO_MEMORY);
		return;
	}
	s->watch_result = PANDO_OK;
	for (size_t i = 0; s->paths[i] != NULL; i++)
		if (!rc_object_sent(o, pando_exists_async(o->client, s->paths[i], s->watches[i],
					       PANDO_FOREVER, watch_set, s)))
			return;
	rc_object_sent(o, pando_multi_run_async(o->client, s->all, PANDO_FOREVER, layers_seen, s));
}

/* --- making ----------------------------------------------------------------------------------- */

static const struct rc_class settings_class = {
	.start = settings_start,
	.stop = settings_stop,
	.destroy = settings_destroy,
};

void pando_settings_free(struct pando_settings *s) { rc_object_free((struct rc_object *)s); }

struct pando_settings *pando_settings_new(struct pando *c, const char *root,
	const struct pando_settings_scope *scope, pando_settings_fn *fn, void *arg)
{
	const char *file = secure_getenv("PANDO_KEYRING");
	return pando_settings_new_with_keyring(
		c, root, scope, file != NULL && *file != '\0' ? file : NULL, fn, arg);
}

struct pando_settings *pando_settings_new_with_keyring(struct pando *c, const char *root,
	const struct pando_settings_scope *scope, const char *keyring_file, pando_settings_fn *fn,
	void *arg)
{
	static const struct pando_settings_scope shared = { 0 };
	scope = scope == NULL ? &shared : scope;
	if (!rc_new_arguments_ok(c, root))
		return NULL;
	if (!view_scope_ok(scope->application, scope->profiles, scope->label))
		return rc_new_error(PANDO_INVALID,
			"the scope's application, profiles and label must be layer names without , or @");
	struct pando_settings *s = rc_object_new(&settings_class, sizeof *s, c, root);
	if (s == NULL)
		return NULL;
	if (keyring_file != NULL && !keyring_read(keyring_file, &s->ring, &s->secrets.error)) {
		rc_new_error(s->secrets.error.no_memory ? PANDO_NO_MEMORY : PANDO_INVALID,
			s->secrets.error.text);
		rc_unref(&s->object.refs);
		return NULL;
	}
	PANDO_GUARD(c);
	s->fn = fn;
	s->arg = arg;
	s->secrets.ring = keyring_file != NULL ? &s->ring : NULL;
	bool good = view_init(scope->application, scope->profiles, scope->label, &s->view) &&
		    prepare_reads(s);
	return rc_object_start(&s->object, good);
}

int pando_settings_wait(struct pando_settings *s, int timeout_ms)
{
	if (s == NULL)
		return PANDO_INVALID;
	return rc_object_wait(&s->object, timeout_ms);
}

int pando_settings_on_failure(struct pando_settings *s, pando_failure_fn *fn, void *arg)
{
	if (s == NULL)
		return PANDO_INVALID;
	return rc_object_on_failure(&s->object, fn, arg);
}

/* --- values ----------------------------------------------------------------------------------- */

char *pando_settings_text(struct pando_settings *s, const char *key)
{
	if (s == NULL || key == NULL) {
		errno = EINVAL;
		return NULL;
	}
	size_t budget = TABLE_VALUE_BUDGET_BYTES;
	if (!rc_lock(s->object.client, &s->object.mutex)) {
		errno = EDEADLK;
		return NULL;
	}
	char *text = table_text(&s->table, key, &budget);
	if (text == NULL && errno == EBADMSG) {
		refresh_keyring(s);
		budget = TABLE_VALUE_BUDGET_BYTES;
		text = table_text(&s->table, key, &budget);
	}
	int error = text == NULL ? errno : 0;
	if (error == ENOKEY) {
		cipher_fail(&s->secrets.error, "%.100s: " TABLE_NEEDS_RING, key);
		error = EBADMSG;
	}
	if (error == EBADMSG)
		pando_set_last_error(PANDO_INVALID, s->secrets.error.text);
	pthread_mutex_unlock(&s->object.mutex);
	errno = error;
	return text;
}

/* As pando_settings_text, without the spaces around the value. */
static char *trimmed_text(struct pando_settings *s, const char *key)
{
	static const char spaces[] = " \t\r\n";
	char *text = pando_settings_text(s, key);
	if (text == NULL)
		return NULL;
	size_t size = strlen(text), first = strspn(text, spaces), end = size;
	while (end > first && strchr(spaces, text[end - 1]) != NULL)
		end--;
	memmove(text, text + first, end - first);
	memset(text + end - first, 0, size - (end - first));
	return text;
}

static bool truth(const char *text, bool *ret)
{
	static const char *const yes[] = { "true", "yes", "on", "1" };
	static const char *const no[] = { "false", "no", "off", "0" };
	for (size_t i = 0; i < sizeof yes / sizeof *yes; i++)
		if (strcasecmp(text, yes[i]) == 0 || strcasecmp(text, no[i]) == 0) {
			*ret = strcasecmp(text, yes[i]) == 0;
			return true;
		}
	return false;
}

int64_t pando_settings_number(struct pando_settings *s, const char *key, int64_t otherwise)
{
	char *text = trimmed_text(s, key), *end = text;
	int64_t n = text == NULL ? 0 : strtoll(text, &end, strpbrk(text, "xX") != NULL ? 16 : 10);
	if (end == text || *end != 0 || errno == ERANGE)
		n = otherwise;
	wiped_free(text);
	return n;
}

double pando_settings_real(struct pando_settings *s, const char *key, double otherwise)
{
	char *text = trimmed_text(s, key), *end = text;
	locale_t plain = newlocale(LC_ALL_MASK, "C", NULL); /* the program's may have a decimal comma */
	double n = text == NULL || plain == NULL ? 0 : strtod_l(text, &end, plain);
	if (plain != NULL)
		freelocale(plain);
	if (end == text || *end != 0 || (errno == ERANGE && isinf(n)))
		n = otherwise;
	wiped_free(text);
	return n;
}

bool pando_settings_truth(struct pando_settings *s, const char *key, bool otherwise)
{
	char *text = trimmed_text(s, key);
	bool value = otherwise;
	if (text != NULL && !truth(text, &value))
		value = otherwise;
	wiped_free(text);
	return value;
}

static int by_key(const void *a, const void *b)
{
	const struct pair *x = a, *y = b;
	return strcmp(x->key, y->key);
}

static size_t explain_key(
	const struct pando_settings *s, const char *key, pando_setting_fn *fn, void *arg)
{
	size_t count = 0;
	for (size_t i = 0; i < s->table.count; i++) {
		const char *value = pairs_get(&s->table.layers[i], key);
		if (value == NULL)
			continue;
		const struct pando_setting one = {
			.layer = s->table.names.v[i], .key = key, .value = value,
			.used = count == 0 && !spring_is_shadowed(&s->table, key)
		};
		if (fn != NULL)
			RC_VISIT(fn(&one, arg));
		count++;
	}
	return count;
}

static size_t explain_all(const struct pando_settings *s, pando_setting_fn *fn, void *arg)
{
	const struct table *t = &s->table;
	struct pair *used = calloc(table_size(t) + 1, sizeof *used);
	size_t found = 0, count = 0;
	if (used == NULL)
		return 0;
	for (size_t i = 0; i < t->count; i++) {
		size_t first = found, layer;
		for (size_t k = 0; k < t->layers[i].count; k++)
			if (table_get(t, t->layers[i].v[k].key, &layer) != NULL && layer == i)
				used[found++] = t->layers[i].v[k];
		qsort(used + first, found - first, sizeof *used, pair_position_order);
	}
	if (!t->is_spring)
		qsort(used, found, sizeof *used, by_key);
	for (size_t i = 0; i < found; i++)
		count += explain_key(s, used[i].key, fn, arg);
	free(used);
	return count;
}

size_t pando_settings_explain(
	struct pando_settings *s, const char *key, pando_setting_fn *fn, void *arg)
{
	if (s == NULL)
		return 0;
	size_t count = 0;
	if (!rc_lock(s->object.client, &s->object.mutex))
		return 0;
	if (key != NULL)
		count = explain_key(s, spring_spelling(&s->table, key), fn, arg);
	else
		count = explain_all(s, fn, arg);
	pthread_mutex_unlock(&s->object.mutex);
	return count;
}
