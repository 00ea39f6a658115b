#include "tools/pando/config/layer_checks.h"

#include <stdlib.h>
#include <string.h>

#include "common/settings/settings_record.h"
#include "common/settings/settings_view.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "tools/config_file/config_file.h"

/* APPLICATION[,PROFILE][@LABEL]. Free `application`, which holds the others too. */
struct layer_name {
	char *application, *profile, *label;
};

static char *split_at(char *text, char mark)
{
	char *at = strchr(text, mark);
	if (at != NULL)
		*at++ = '\0';
	return at;
}

static struct layer_name layer_name_of(const char *layer)
{
	struct layer_name name = { .application = rt_strdup(layer) };
	name.label = split_at(name.application, '@');
	name.profile = split_at(name.application, ',');
	return name;
}

static bool is_padded(const char *text)
{
	return text != NULL && *text != '\0' &&
	       (strchr(" \t\r", text[0]) != NULL ||
		       strchr(" \t\r", text[strlen(text) - 1]) != NULL);
}

int layer_check_edits(
	struct app *a, const struct pando_settings_edit *edits, size_t count, bool is_spring_root)
{
	struct layer_name name = layer_name_of(edits->layer);
	bool is_read = is_spring_root || !layer_name_ok(edits->layer) ||
		       (view_scope_ok(name.application, (const char *[]){ name.profile, NULL },
				name.label) &&
			       !is_padded(name.application) && !is_padded(name.profile) &&
			       !is_padded(name.label));
	rt_free(name.application);
	if (!is_read)
		return app_fail(a, USAGE,
			"%s: no program would read this layer; name it APPLICATION or APPLICATION,PROFILE, "
			"with one profile, no spaces, and optionally @LABEL",
			edits->layer);
	for (size_t i = 0; i < count; i++)
		if (is_padded(edits[i].key))
			return app_fail(a, USAGE,
				"\"%s\": a key cannot begin or end with a space; write KEY=VALUE",
				edits[i].key);
	return OK;
}

size_t layer_count_missing(struct app *a, struct pando *client, const char *root,
	const struct pando_settings_edit *edits, size_t count, const char **ret_key)
{
	char *path = layer_path(root, edits->layer);
	struct pando_reply *reply = NULL;
	AUTO(pairs_done) struct pairs pairs = { 0 };
	MUST(path != NULL);
	int rc = pando_get(client, path, NULL, (int)a->timeout_ms, &reply);
	MUST(rc != PANDO_OK || pairs_read(&pairs, reply->data, reply->data_len));
	size_t missing = 0;
	for (size_t i = 0; (rc == PANDO_OK || rc == PANDO_NO_NODE) && i < count; i++)
		if (pairs_get(&pairs, edits[i].key) == NULL && missing++ == 0)
			*ret_key = edits[i].key;
	pando_reply_free(reply);
	free(path);
	return missing;
}

struct hidden_items {
	const struct pando_settings_edit *edits;
	size_t edit_count;
	char *key;   /* that was seen last */
	char *first; /* hidden key */
	size_t count;
};

static bool begins_list_of(const char *edited, const char *key)
{
	const char *index = strstr(edited, "[0]");
	return index != NULL && strncmp(edited, key, (size_t)(index - edited) + 1) == 0;
}

/* A key's layers come in a row, so it is hidden if the first of them is not used. */
static void note_setting(const struct pando_setting *setting, void *arg)
{
	struct hidden_items *h = arg;
	if (h->key != NULL && strcmp(h->key, setting->key) == 0)
		return;
	rt_free(h->key);
	h->key = rt_strdup(setting->key);
	for (size_t i = 0; !setting->used && i < h->edit_count; i++) {
		if (begins_list_of(h->edits[i].key, setting->key)) {
			h->first = h->first ?: rt_strdup(setting->key);
			h->count++;
			return;
		}
	}
}

void layer_warn_of_hidden_items(struct app *a, struct pando *client, const char *root,
	const struct pando_settings_edit *edits, size_t count)
{
	bool begins_list = false;
	for (size_t i = 0; i < count; i++)
		begins_list |= strstr(edits[i].key, "[0]") != NULL;
	if (!begins_list)
		return;
	struct layer_name name = layer_name_of(edits->layer);
	const struct pando_settings_scope scope = { .application = name.application,
		.profiles = (const char *[]){ name.profile, NULL },
		.label = name.label };
	struct pando_settings *settings =
		pando_settings_new_with_keyring(client, root, &scope, NULL, NULL, NULL);
	struct hidden_items h = { .edits = edits, .edit_count = count };
	if (pando_settings_wait(settings, (int)a->timeout_ms) == PANDO_OK)
		pando_settings_explain(settings, NULL, note_setting, &h);
	if (h.count > 0)
		app_warn(a,
			"a list comes whole from one layer, so %s hides %s%s; to keep an item, repeat it in "
			"this layer; `config explain` shows them",
			edits->layer, h.first, h.count > 1 ? " and further items" : "");
	pando_settings_free(settings);
	rt_free(h.key);
	rt_free(h.first);
	rt_free(name.application);
}
