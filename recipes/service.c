/* Services in Curator's words. The JSON is a flat object with one value (the payload) that may be
 * anything: what is written is written here, and what is read is looked through for the few names
 * that matter. */
#include "recipes/rc_int.h"

#include <pando/cache.h>
#include <pando/service.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
	put_text(out, s->payload);
	fprintf(out, ",\"registrationTimeUTC\":%lld,\"serviceType\":\"DYNAMIC\",\"uriSpec\":null",
		(long long)s->since);
	fprintf(out, ",\"enabled\":%s}", s->disabled ? "false" : "true");
	if (fclose(out) == 0)
		return text;
	free(text);
	return NULL;
}

/* As rc_new_arguments_ok. */
static bool service_arguments_ok(struct pando *c, const char *base, const char *name)
{
	if (name != NULL && name[0] != 0 && strchr(name, '/') == NULL)
		return rc_new_arguments_ok(c, base);
	pando_set_last_error(PANDO_INVALID, "the service needs a name, without a /");
	return false;
}

struct pando_member *pando_service_register(struct pando *c, const char *base,
	const struct pando_service *service, pando_member_fn *fn, void *arg)
{
	struct pando_service s = *service;
	char id[RC_UUID_TEXT], host[65] = "";
	if (!service_arguments_ok(c, base, s.name))
		return NULL;
	if (s.port < 0 || s.port > 65535)
		return rc_new_error(PANDO_INVALID, "the port must be from 0 to 65535");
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
	if (text != NULL && asprintf(&path, "%s/%s/%s", base, s.name, s.id) >= 0) {
		m = pando_member_new(c, path, text, len, fn, arg);
		free(path);
	} else {
		rc_new_failed(c);
	}
	free(text);
	return m;
}

/* --- reading ---------------------------------------------------------------------------------- */

static const char *skip_space(const char *at) { return at + strspn(at, " \t\r\n"); }

/* Behind a string that begins at `at`; NULL when it has no end. */
static const char *string_end(const char *at)
{
	for (at++; *at != 0 && *at != '"'; at++)
		if (*at == '\\' && at[1] != 0)
			at++;
	return *at == '"' ? at + 1 : NULL;
}

/* Behind any value; NULL when it has no end. */
static const char *value_end(const char *at)
{
	if (*at == '"')
		return string_end(at);
	for (int depth = 0; at != NULL && *at != 0;) {
		if (*at == '"') {
			at = string_end(at);
			continue;
		}
		if (depth == 0 && (*at == ',' || *at == '}' || *at == ']'))
			return at;
		depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
		at++;
		if (depth == 0 && (at[-1] == '}' || at[-1] == ']'))
			return at;
	}
	return NULL;
}

static char *put_utf8(char *to, unsigned code)
{
	if (code < 0x80) {
		*to++ = (char)code;
	} else if (code < 0x800) {
		*to++ = (char)(0xc0 | code >> 6);
		*to++ = (char)(0x80 | (code & 0x3f));
	} else {
		*to++ = (char)(0xe0 | code >> 12);
		*to++ = (char)(0x80 | (code >> 6 & 0x3f));
		*to++ = (char)(0x80 | (code & 0x3f));
	}
	return to;
}

/* A value as text, for free: a string without its quotes, anything else as it stands, null as NULL. */
static char *value_text(const char *from, const char *end)
{
	size_t len = (size_t)(end - from);
	if (len == 4 && memcmp(from, "null", 4) == 0)
		return NULL;
	if (*from != '"')
		return strndup(from, len);
	char *text = malloc(len), *to = text;
	for (const char *at = from + 1; text != NULL && at < end - 1; at++) {
		static const char names[] = "nrtbf", codes[] = "\n\r\t\b\f";
		const char *known;
		unsigned code;
		if (*at != '\\')
			*to++ = *at;
		else if (*++at == 'u' && end - at > 5 &&
			 sscanf((char[]){ at[1], at[2], at[3], at[4], 0 }, "%4x", &code) == 1)
			to = put_utf8(to, code), at += 4;
		else if ((known = strchr(names, *at)) != NULL && *at != 0)
			*to++ = codes[known - names];
		else
			*to++ = *at;
	}
	if (text != NULL)
		*to = 0;
	return text;
}

struct read_service {
	struct pando_service face;
	char *texts[4]; /* name, id, address, payload */
};

static void read_done(struct read_service *s)
{
	for (size_t i = 0; i < sizeof s->texts / sizeof *s->texts; i++)
		free(s->texts[i]);
}

static void take_field(struct read_service *s, const char *name, char *value)
{
	static const char *const texts[] = { "name", "id", "address", "payload" };
	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
		if (strcmp(name, texts[i]) == 0) {
			free(s->texts[i]);
			s->texts[i] = value;
			return;
		}
	if (value != NULL && strcmp(name, "port") == 0)
		s->face.port = (int)strtol(value, NULL, 10);
	else if (value != NULL && strcmp(name, "sslPort") == 0)
		s->face.tls_port = (int)strtol(value, NULL, 10);
	else if (value != NULL && strcmp(name, "registrationTimeUTC") == 0)
		s->face.since = strtoll(value, NULL, 10);
	else if (value != NULL && strcmp(name, "enabled") == 0)
		s->face.disabled = strcmp(value, "false") == 0;
	free(value);
}

/* False when it is no service; read_done in any case. */
static bool service_read(const char *text, struct read_service *ret)
{
	*ret = (struct read_service){ 0 };
	const char *at = text == NULL ? "" : skip_space(text);
	if (*at != '{')
		return false;
	for (at = skip_space(at + 1); *at == '"'; at = skip_space(at + 1)) {
		const char *name_end = string_end(at);
		const char *colon = name_end == NULL ? NULL : skip_space(name_end);
		if (colon == NULL || *colon != ':')
			return false;
		const char *value = skip_space(colon + 1), *end = value_end(value);
		char *name = end == NULL ? NULL : value_text(at, name_end);
		if (name == NULL)
			return false;
		take_field(ret, name, value_text(value, end));
		free(name);
		at = skip_space(end);
		if (*at != ',')
			break;
	}
	ret->face.name = ret->texts[0];
	ret->face.id = ret->texts[1];
	ret->face.address = ret->texts[2];
	ret->face.payload = ret->texts[3];
	return *at == '}' && ret->face.name != NULL && ret->face.id != NULL;
}

/* --- finding ---------------------------------------------------------------------------------- */

struct pando_services {
	struct pando_cache *cache;
	char *path;
	pando_services_fn *fn;
	void *arg;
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
	if (s->fn != NULL && of_service && event->type != PANDO_CACHE_FAILED)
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
	s->path = rc_join(base, name);
	PANDO_GUARD(c); /* so that no callback finds the services without their cache */
	s->cache = s->path != NULL ? pando_cache_new(c, s->path, services_changed, s) : NULL;
	if (s->cache != NULL)
		return s;
	pando_services_free(s);
	return rc_new_failed(c);
}

void pando_services_free(struct pando_services *s)
{
	if (s == NULL)
		return;
	pando_cache_free(s->cache);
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

struct visiting {
	pando_service_fn *fn;
	void *arg;
	size_t count;
	size_t only; /* the one of this number; SIZE_MAX: all */
};

static void visit_service(const struct pando_cache_node *node, void *arg)
{
	struct visiting *v = arg;
	struct read_service s;
	if (service_read(node->data, &s) && !s.face.disabled) {
		if (v->fn != NULL && (v->only == SIZE_MAX || v->only == v->count))
			v->fn(&s.face, v->arg);
		v->count++;
	}
	read_done(&s);
}

size_t pando_services_each(struct pando_services *s, pando_service_fn *fn, void *arg)
{
	if (s == NULL)
		return 0;
	struct visiting v = { .fn = fn, .arg = arg, .only = SIZE_MAX };
	pando_cache_children(s->cache, s->path, visit_service, &v);
	return v.count;
}

bool pando_services_pick(struct pando_services *s, pando_service_fn *fn, void *arg)
{
	if (s == NULL)
		return false;
	size_t count = pando_services_each(s, NULL, NULL);
	if (count == 0)
		return false;
	size_t next = __atomic_fetch_add(&s->next, 1, __ATOMIC_RELAXED) % count;
	/* One that went in between shortens the list: then the first will do. */
	struct visiting v = { .fn = fn, .arg = arg, .only = next };
	pando_cache_children(s->cache, s->path, visit_service, &v);
	if (v.count > next)
		return true;
	v = (struct visiting){ .fn = fn, .arg = arg, .only = 0 };
	pando_cache_children(s->cache, s->path, visit_service, &v);
	return v.count > 0;
}
