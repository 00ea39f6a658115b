#include "tools/pando/admin/top_roles.h"

#include <stdio.h>
#include <string.h>

#include "common/policy/policy.h"
#include "tools/pando/cli/layout.h"

#define FIRST_KEY "\nzk_pando_role_sessions_"

struct role {
	char name[POLICY_NAME_MAX + 1];
	double used[POLICY_LIMITS], most[POLICY_LIMITS];
	double held, delayed_rate, refused;
};

static double figure(const struct four *f, const char *what, const char *role)
{
	char key[64 + POLICY_NAME_MAX];
	snprintf(key, sizeof key, "zk_pando_role_%s_%s", what, role);
	return four_number(f, key);
}

/* 0 if the server did not answer before, or has restarted. */
static double growth(
	const struct four *old, const struct four *now, const char *what, const char *role)
{
	double grown = figure(now, what, role) - figure(old, what, role);
	return old->answer.len > 0 && grown > 0 ? grown : 0;
}

/* *at is NULL at first. False after the last role. */
static bool next_role(const struct four *old, const struct four *now, double seconds,
	const char **at, struct role *ret)
{
	if (now->answer.len == 0)
		return false;
	*at = strstr(*at != NULL ? *at : (const char *)now->answer.p, FIRST_KEY);
	if (*at == NULL)
		return false;
	*at += strlen(FIRST_KEY);
	const char *name = ret->name;
	snprintf(ret->name, sizeof ret->name, "%.*s", (int)strcspn(*at, "\t\n"), *at);
	ret->used[POLICY_SESSIONS] = figure(now, "sessions", name);
	ret->used[POLICY_WATCHES] = figure(now, "watches", name);
	ret->used[POLICY_REQUESTS] = growth(old, now, "requests", name) / seconds;
	ret->used[POLICY_WRITE_BYTES] = growth(old, now, "write_bytes", name) / seconds;
	ret->most[POLICY_SESSIONS] = figure(now, "max_sessions", name);
	ret->most[POLICY_WATCHES] = figure(now, "max_watches", name);
	ret->most[POLICY_REQUESTS] = figure(now, "max_requests", name);
	ret->most[POLICY_WRITE_BYTES] = figure(now, "max_write_bytes", name);
	ret->held = figure(now, "held_connections", name);
	ret->delayed_rate = growth(old, now, "delayed_requests", name) / seconds;
	ret->refused = figure(now, "refused_sessions", name) + figure(now, "refused_watches", name);
	return true;
}

static void show_usage(struct out *o, const struct role *r, enum policy_limit what, int width)
{
	void (*format)(char *, uint64_t) = what == POLICY_WRITE_BYTES ? text_bytes : text_count;
	char used[32], most[32], both[72];
	format(used, (uint64_t)(r->used[what] + 0.5));
	format(most, (uint64_t)r->most[what]);
	snprintf(both, sizeof both, "%s%s%s", used, r->most[what] > 0 ? "/" : "",
		r->most[what] > 0 ? most : "");
	out_fmt(o, "\t %*s", width, both);
}

static void show_role(struct out *o, const struct role *r, const char *server)
{
	if (r->held > 0 || r->delayed_rate > 0)
		out_colour(o, YELLOW);
	out_shown(o, r->name, strlen(r->name));
	out_fmt(o, "%*s", strlen(r->name) < 14 ? 14 - (int)strlen(r->name) : 0, "");
	show_usage(o, r, POLICY_SESSIONS, 11);
	show_usage(o, r, POLICY_WATCHES, 15);
	show_usage(o, r, POLICY_REQUESTS, 15);
	show_usage(o, r, POLICY_WRITE_BYTES, 19);
	out_fmt(o, "\t %5.0f\t %9.0f\t %7.0f\t  %s", r->held, r->delayed_rate, r->refused, server);
	out_colour(o, PLAIN);
	out_char(o, '\n');
}

int top_roles_show(
	struct out *o, const struct four *old, const struct four *now, int servers, double seconds)
{
	struct out table = layout_table_begin(o);
	int lines = 0;
	for (int i = 0; i < servers; i++) {
		struct role r;
		for (const char *at = NULL; next_role(&old[i], &now[i], seconds, &at, &r);
			lines++) {
			if (lines == 0) {
				out_char(o, '\n');
				out_colour(&table, BOLD);
				out_fmt(&table,
					"%-14s\t %11s\t %15s\t %15s\t %19s\t %5s\t %9s\t %7s\t  %s\n",
					"ROLE", "SESSIONS", "WATCHES", "IN/s", "WRITTEN/s", "HELD",
					"DELAYED/s", "REFUSED", "SERVER");
				out_colour(&table, PLAIN);
				lines = 2;
			}
			show_role(&table, &r, now[i].server);
		}
	}
	layout_table_end(o, &table, "l0 r6 r3 r7 r2 r5 r1 r4 l0", false);
	return lines;
}

static void role_json(struct out *o, const struct role *r)
{
	js_open(o, '{');
	js_put_str(o, "name", r->name);
	js_put_i64(o, "sessions", (int64_t)r->used[POLICY_SESSIONS]);
	js_put_i64(o, "watches", (int64_t)r->used[POLICY_WATCHES]);
	js_key(o, "requestsPerSecond");
	js_real(o, r->used[POLICY_REQUESTS], 1);
	js_key(o, "writeBytesPerSecond");
	js_real(o, r->used[POLICY_WRITE_BYTES], 1);
	js_key(o, "delayedPerSecond");
	js_real(o, r->delayed_rate, 1);
	js_put_i64(o, "held", (int64_t)r->held);
	js_put_i64(o, "refused", (int64_t)r->refused);
	js_key(o, "limits");
	js_open(o, '{');
	for (unsigned what = 0; what < POLICY_LIMITS; what++)
		if (r->most[what] > 0)
			js_put_i64(o, policy_limit_name(what), (int64_t)r->most[what]);
	js_close(o, '}');
	js_close(o, '}');
}

void top_roles_json(struct out *o, const struct four *old, const struct four *now, double seconds)
{
	struct role r;
	const char *at = NULL;
	if (!next_role(old, now, seconds, &at, &r))
		return;
	js_key(o, "roles");
	js_open(o, '[');
	do
		role_json(o, &r);
	while (next_role(old, now, seconds, &at, &r));
	js_close(o, ']');
}
