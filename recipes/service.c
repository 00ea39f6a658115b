/* Services in Curator's words. Their records are written here, and read by service_record.h. */
#include "recipes/rc_int.h"

#include <pando/cache.h>
#include <pando/service.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/services/service_record.h"

/* --- writing ---------------------------------------------------------------------------------- */

static void put_text(FILE *out, const char *text)
{
	if (text == NULL) {
		fputs("null", out);
		return;
	}
	fputc('"', out);
	for (const unsigned char *at = (const unsigned char *)text; *at != 0; at++)
		if (*at == '"' || *at == '\\')
			fprintf(out, "\\%c", *at);
		else if (*at < 0x20)
			fprintf(out, "\\u%04x", *at);
		else
			fputc(*at, out);
	fputc('"', out);
}

static void put_port(FILE *out, int port)
{
	if (port > 0)
		fprintf(out, "%d", port);
	else
		fputs("null", out);
}

static void put_part(FILE *out, const char *value, bool is_variable, const char *after)
{
	fprintf(out, "{\"value\":\"%s\",\"variable\":%s}%s", value, is_variable ? "true" : "false",
		after);
}

/* Curator and Spring build an instance's URI from this. */
static void put_uri_spec(FILE *out, const struct pando_service *s)
{
	bool needs_brackets = service_needs_brackets(s->address);
	fputs("{\"parts\":[", out);
	put_part(out, "scheme", true, ",");
	put_part(out, needs_brackets ? "://[" : "://", false, ",");
	put_part(out, "address", true, ",");
	put_part(out, needs_brackets ? "]:" : ":", false, ",");
	put_part(out, s->tls_port > 0 ? "ssl-port" : "port", true, "]}");
}

/* For free; NULL: no memory. */
static char *service_write(const struct pando_service *s, size_t *ret_len)
{
	char *text = NULL;
	FILE *out = open_memstream(&text, ret_len);
	if (out == NULL)
		return NULL;
	fputs("{\"name\":", out);
	put_text(out, s->name);
	fputs(",\"id\":", out);
	put_text(out, s->id);
	fputs(",\"address\":", out);
	put_text(out, s->address);
	fputs(",\"port\":", out);
	put_port(out, s->port);
	fputs(",\"sslPort\":", out);
	put_port(out, s->tls_port);
	fputs(",\"payload\":", out);
	if (service_payload_is_typed(s->payload))
		fputs(s->payload, out);
	else
		put_text(out, s->payload);
	fprintf(out, ",\"registrationTimeUTC\":%lld,\"serviceType\":\"DYNAMIC\",\"uriSpec\":",
		(long long)s->since);
	put_uri_spec(out, s);
	fprintf(out, ",\"enabled\":%s}", s->disabled ? "false" : "true");
	if (fclose(out) == 0)
		return text;
	free(text);
	return NULL;
}

static bool is_node_name(const char *name)
{
	return name != NULL && name[0] != 0 && strchr(name, '/') == NULL && strcmp(name, ".") != 0 &&
	       strcmp(name, "..") != 0;
}

/* As rc_new_arguments_ok. */
static bool service_arguments_ok(struct pando *c, const char *base, const char *name)
{
	if (is_node_name(name))
		return rc_new_arguments_ok(c, base);
	pando_set_last_error(PANDO_INVALID, "the service needs a name, without a /");
	return false;
}

/* Why nobody could find or reach the instance; or NULL. */
static const char *flaw_of(const struct pando_service *s)
{
	const char *colon = s->address != NULL ? strrchr(s->address, ':') : NULL;
	if (strpbrk(s->name, " \t\r\n") != NULL)
		return "the service's name must be one word";
	if (s->id != NULL && !is_node_name(s->id))
		return "the id must be a node's name, without a /";
	if (s->port < 0 || s->port > 65535 || s->tls_port < 0 || s->tls_port > 65535)
		return "the port must be from 0 to 65535";
	if (s->address != NULL &&
		(s->address[0] == 0 || strpbrk(s->address, " \t\r\n") != NULL ||
			strstr(s->address, "://") != NULL ||
			(colon != NULL && !service_needs_brackets(s->address) &&
				colon[1 + strspn(colon + 1, "0123456789")] == 0)))
		return "the address must be a host's name or IP address, without a scheme or a port";
	return NULL;
}

static bool is_readable(const char *text)
{
	struct service_record record;
	bool good = service_record_read(text, &record);
	service_record_done(&record);
	return good;
}

struct pando_member *pando_service_register(struct pando *c, const char *base,
	const struct pando_service *service, pando_member_fn *fn, void *arg)
{
	struct pando_service s = *service;
	char id[RC_UUID_TEXT], host[65] = "";
	if (!service_arguments_ok(c, base, s.name))
		return NULL;
	if (flaw_of(&s) != NULL)
		return rc_new_error(PANDO_INVALID, flaw_of(&s));
	if (s.id == NULL) {
		if (!rc_uuid(id))
			return rc_new_error(PANDO_SYSTEM, "the system provides no random bytes");
		s.id = id;
	}
	if (s.address == NULL) {
		rc_host(host, sizeof host);
		s.address = host;
	}
	s.since = rc_wall_ms();
	size_t len;
	char *path = NULL, *text = service_write(&s, &len);
	struct pando_member *m = NULL;
	if (text != NULL && !is_readable(text)) {
		rc_new_error(PANDO_INVALID, "the name, id, address and payload must be UTF-8");
	} else if (text != NULL && asprintf(&path, "%s/%s/%s", base, s.name, s.id) >= 0) {
		m = pando_member_new(c, path, text, len, fn, arg);
		free(path);
	} else {
		rc_new_failed(c);
	}
	free(text);
	return m;
}

/* --- finding ---------------------------------------------------------------------------------- */

struct pando_services {
	struct pando_cache *cache;
	char *path;
	pando_services_fn *fn;
	void *arg;
	struct pando *client;
	bool is_loaded;       /* the cache has been complete */
	bool is_stale;        /* atomic: the cache has changed since the records were read from it */

	pthread_mutex_t mutex;          /* for what follows; taken before the cache's */
	struct service_record *records; /* the enabled instances, in order of id */
	size_t count, capacity;
	size_t next; /* to be picked */
};

static void services_changed(
	struct pando_cache *cache, const struct pando_cache_event *event, void *arg)
{
	struct pando_services *s = arg;
	/* Instances that were read before their directory show only with it. */
	bool of_service = event->node == NULL || strcmp(event->node->path, s->path) != 0 ||
			  (event->type == PANDO_CACHE_ADDED &&
				  pando_cache_children(cache, s->path, NULL, NULL) > 0);
	__atomic_store_n(&s->is_stale, true, __ATOMIC_SEQ_CST);
	s->is_loaded |= event->type == PANDO_CACHE_READY;
	if (s->fn != NULL && s->is_loaded && of_service && event->type != PANDO_CACHE_FAILED)
		s->fn(s, s->arg);
}

struct pando_services *pando_services_new(
	struct pando *c, const char *base, const char *name, pando_services_fn *fn, void *arg)
{
	if (!service_arguments_ok(c, base, name))
		return NULL;
	struct pando_services *s = calloc(1, sizeof *s);
	if (s == NULL)
		return rc_new_failed(c);
	s->fn = fn;
	s->arg = arg;
	s->client = c; /* the cache has a reference */
	pthread_mutex_init(&s->mutex, NULL);
	s->path = rc_join(base, name);
	PANDO_GUARD(c); /* so that no callback finds the services without their cache */
	s->cache = s->path != NULL ? pando_cache_new(c, s->path, services_changed, s) : NULL;
	if (s->cache != NULL)
		return s;
	pando_services_free(s);
	return rc_new_failed(c);
}

static void forget_records(struct pando_services *s)
{
	while (s->count > 0)
		service_record_done(&s->records[--s->count]);
}

void pando_services_free(struct pando_services *s)
{
	if (s == NULL)
		return;
	pando_cache_free(s->cache);
	forget_records(s);
	free(s->records);
	free(s->path);
	free(s);
}

int pando_services_wait(struct pando_services *s, int timeout_ms)
{
	if (s == NULL)
		return PANDO_INVALID;
	return pando_cache_wait(s->cache, timeout_ms);
}

int pando_services_on_failure(struct pando_services *s, pando_failure_fn *fn, void *arg)
{
	if (s == NULL)
		return PANDO_INVALID;
	return pando_cache_on_failure(s->cache, fn, arg);
}

static void add_record(const struct pando_cache_node *node, void *arg)
{
	struct pando_services *s = arg;
	if (s->count == s->capacity) {
		struct service_record *more = reallocarray(s->records, 2 * s->count + 8, sizeof *more);
		if (more == NULL) {
			__atomic_store_n(&s->is_stale, true, __ATOMIC_SEQ_CST); /* the next call tries again */
			return;
		}
		s->records = more;
		s->capacity = 2 * s->count + 8;
	}
	struct service_record *record = &s->records[s->count];
	if (service_record_read(node->data, record) && !record->disabled)
		s->count++;
	else
		service_record_done(record);
}

/* Takes the mutex and brings the records up to date, so that they are parsed once for a change, not for each call. */
static bool lock_records(struct pando_services *s)
{
	if (s == NULL || !rc_lock(s->client, &s->mutex))
		return false;
	if (__atomic_exchange_n(&s->is_stale, false, __ATOMIC_SEQ_CST)) {
		forget_records(s);
		pando_cache_children(s->cache, s->path, add_record, s);
	}
	return true;
}

static void visit_record(const struct service_record *r, pando_service_fn *fn, void *arg)
{
	const struct pando_service service = { .name = r->name, .id = r->id, .address = r->address,
		.port = r->port, .tls_port = r->tls_port, .payload = r->payload, .since = r->since };
	if (fn != NULL)
		RC_VISIT(fn(&service, arg));
}

size_t pando_services_each(struct pando_services *s, pando_service_fn *fn, void *arg)
{
	if (!lock_records(s))
		return 0;
	size_t count = s->count;
	for (size_t i = 0; i < count; i++)
		visit_record(&s->records[i], fn, arg);
	pthread_mutex_unlock(&s->mutex);
	return count;
}

bool pando_services_pick(struct pando_services *s, pando_service_fn *fn, void *arg)
{
	if (!lock_records(s))
		return false;
	bool has_one = s->count > 0;
	if (has_one)
		visit_record(&s->records[s->next++ % s->count], fn, arg);
	pthread_mutex_unlock(&s->mutex);
	return has_one;
}
