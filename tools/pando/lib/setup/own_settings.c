#include "tools/pando/lib/setup/own_settings.h"

#include <fnmatch.h>
#include <stdcountof.h>

#include "tools/pando/lib/setup/host_conf.h"

/* In the order of conf.hosts. */
struct owns {
	struct rt_buf of[SETUP_HOSTS_MAX];
	bool is_new[SETUP_HOSTS_MAX];
	int count;
};

/* Call owns_done even after a failure. */
static int owns_init(struct owns *owns, const struct setup_dir *dir)
{
	int r = OK;
	*owns = (struct owns){ .count = dir->conf.count };
	for (int i = 0; i < owns->count; i++) {
		rt_buf_init(&owns->of[i], SIZE_MAX);
		owns->is_new[i] = !setup_dir_has(dir, &dir->conf.hosts[i], "install");
		if (r == OK)
			r = host_conf_own(dir, &dir->conf.hosts[i], &owns->of[i]);
	}
	return r;
}

static void owns_done(struct owns *owns)
{
	for (int i = 0; i < owns->count; i++)
		rt_buf_done(&owns->of[i]);
}

static struct conf_value own_value(const struct owns *owns, int host, const char *key)
{
	return conf_text_get(rt_buf_view(&owns->of[host]), key);
}

/* ---- Edits of ensemble.conf ---- */

static int check_edit(const struct setup_dir *dir, const struct owns *owns, const char *key)
{
	struct rt_slice shared = rt_buf_view(&dir->conf.text);
	int missed = 0;
	for (int i = 0; i < owns->count; i++) {
		const struct setup_host *host = &dir->conf.hosts[i];
		if (owns->is_new[i] || !own_value(owns, i, key).is_set ||
			conf_text_agree(rt_buf_view(&owns->of[i]), shared, key) ||
			!host_conf_is_edited(dir, host, key))
			continue;
		missed++;
		app_warn(dir->app,
			"%s keeps its own %s; for that of ensemble.conf, remove the last such line from %s",
			host->name, key, setup_path_of(dir, host, "pando.conf").text);
	}
	if (missed < owns->count)
		return OK;
	return app_fail(dir->app, FAILED,
		"%s in ensemble.conf would have no effect, so nothing was changed; remove it there, or "
		"from the hosts' files",
		key);
}

int own_settings_check_edits(const struct setup_dir *dir)
{
	struct owns owns;
	struct rt_slice rest = rt_buf_view(&dir->conf.text);
	int r = owns_init(&owns, dir);
	for (struct conf_line line; r == OK && conf_text_next_setting(&rest, &line);)
		r = check_edit(dir, &owns, line.key);
	owns_done(&owns);
	return r;
}

/* ---- New hosts ---- */

static bool is_address(const char *key)
{
	return (fnmatch("*Address", key, 0) == 0 && fnmatch("*PerAddress", key, 0) != 0) ||
	       strcmp(key, "metricsProvider.httpHost") == 0;
}

/* Whether a host without it would listen where the others do not, or could not talk to them. */
static bool is_vital(const struct setup_dir *dir, const char *key)
{
	static const char *const patterns[] = { "clientPort", "secureClientPort", "*PortAddress",
		"admin.serverAddress", "metricsProvider.httpHost", "quorumListenOnAllIPs", "ssl*" };
	for (size_t i = 0; i < countof(patterns); i++)
		if (fnmatch(patterns[i], key, 0) == 0)
			return true;
	return is_address(key) && conf_text_get(rt_buf_view(&dir->conf.text), key).is_set;
}

static bool all_others_set(const struct owns *owns, const char *key)
{
	for (int i = 0; i < owns->count; i++)
		if (!owns->is_new[i] && !own_value(owns, i, key).is_set)
			return false;
	return true;
}

/* Appends the line that follows for the host from each of the others. False unless that is one and the same. */
static bool derive(
	const struct setup_dir *dir, struct owns *owns, int host, const struct conf_line *model)
{
	struct conf_value address = { 0 };
	for (int i = 0; i < owns->count; i++) {
		if (owns->is_new[i])
			continue;
		if (!is_address(model->key)) {
			if (!conf_text_agree(rt_buf_view(&owns->of[i]), model->raw, model->key))
				return false;
			continue;
		}
		struct conf_value next = setup_host_like(&dir->conf.hosts[host],
			&dir->conf.hosts[i], own_value(owns, i, model->key).text);
		if (!next.is_set || (address.is_set && strcmp(address.text, next.text) != 0))
			return false;
		address = next;
	}
	if (address.is_set)
		conf_text_set(&owns->of[host], model->key, address.text);
	else
		conf_text_append(&owns->of[host], model->raw);
	return true;
}

static int complete(struct setup_dir *dir, struct owns *owns, int i, struct rt_slice model)
{
	const struct setup_host *host = &dir->conf.hosts[i];
	struct setup_path path = setup_path_of(dir, host, "pando.conf");
	size_t before = owns->of[i].len;
	int r = OK;
	for (struct conf_line line; conf_text_next_setting(&model, &line);) {
		if (own_value(owns, i, line.key).is_set || !all_others_set(owns, line.key))
			continue;
		if (!is_vital(dir, line.key))
			app_warn(dir->app, "every other host has its own %s; %s has none in %s",
				line.key, host->name, path.text);
		else if (!derive(dir, owns, i, &line))
			r = app_fail(dir->app, FAILED,
				"every other host has its own %s; add that of %s at the end of %s, and run "
				"this again",
				line.key, host->name, path.text);
	}
	if (r == OK && owns->of[i].len == before)
		return OK;
	return host_conf_draft(dir, host, rt_buf_view(&owns->of[i])) ?: r;
}

int own_settings_complete(struct setup_dir *dir)
{
	struct owns owns;
	int r = owns_init(&owns, dir), model = 0;
	while (model < owns.count && owns.is_new[model])
		model++;
	for (int i = 0; r == OK && model < owns.count && i < owns.count; i++)
		if (owns.is_new[i])
			r = complete(dir, &owns, i, rt_buf_view(&owns.of[model]));
	owns_done(&owns);
	return r;
}
