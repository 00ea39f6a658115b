#include "daemon/admin/admin_health.h"

#include "daemon/admin/admin_commands_int.h"
#include "daemon/admin/admin_standing.h"
#include "schema/runtime/rt_auto.h"

#define REASON_BYTES 4096

struct checks {
	json_t *list;
	bool ok;
};

/* Takes over the reason; NULL for a check that passed. */
static void add(struct checks *checks, const char *name, json_t *reason)
{
	json_t *check = json_object();
	os_json_set(check, "name", json_string(name));
	os_json_set(check, "ok", json_boolean(reason == NULL));
	if (reason != NULL)
		os_json_set(check, "reason", reason);
	os_json_append(checks->list, check);
	checks->ok = checks->ok && reason == NULL;
}

static json_t *overdue(int64_t ms, int64_t limit_ms, const char *what, const char *remedy)
{
	return ms < limit_ms
		       ? NULL
		       : command_text("%s for %lld s; %s", what, (long long)ms / 1000, remedy);
}

static struct checks check_threads(const struct health *health)
{
	struct checks checks = { json_array(), true };
	add(&checks, "core_thread",
		overdue(health->core_iteration_ms, HEALTH_STUCK_MS,
			"the core thread has been stuck", "restart the server"));
	add(&checks, "io_threads",
		overdue(health->io_wait_ms, HEALTH_STUCK_MS, "an I/O thread has not answered",
			"restart the server"));
	return checks;
}

static json_t *verdict(struct checks checks, bool *ret_ok)
{
	*ret_ok = checks.ok;
	return json_pack("{ssso}", "status", checks.ok ? "ok" : "failed", "checks", checks.list);
}

json_t *health_live(const struct health *health, bool *ret_ok)
{
	return verdict(check_threads(health), ret_ok);
}

static json_t *why_not_serving(const struct health *health)
{
	if (health->status->not_serving == NULL)
		return health->started ? NULL : json_string("the server is starting");
	AUTO(rt_buf_done) struct rt_buf text = { .max = REASON_BYTES };
	standing_put_reason(health->status, &text);
	json_t *reason = os_json_text(rt_slice_of(text.p, text.len));
	return reason;
}

json_t *health_ready(const struct health *health, bool *ret_ok)
{
	struct checks checks = check_threads(health);
	add(&checks, "serving", why_not_serving(health));
	add(&checks, "audit",
		health->audit_unavailable
			? json_string(AUDIT_UNAVAILABLE_TEXT
				  ", so writes that grow the tree are refused; see the server's log")
			: NULL);
	return verdict(checks, ret_ok);
}
