#include "daemon/front/v1/api_config_json.h"

#include <float.h>
#include <stdlib.h>

#include "common/settings/spring_root.h"
#include "common/settings/spring_scalar.h"
#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

/* A literal is sent as a number or a boolean, if it is one in JSON too. */
static void put_record(struct rt_buf *records, const char *key, const char *value, bool is_literal)
{
	struct rt_slice name = rt_slice_str(key), text = rt_slice_str(value);
	struct rt_writer out =
		rt_buf_writer(records, 2 * sizeof(uint32_t) + name.len + text.len + 1);
	rt_put_slice(&out, name);
	rt_put_slice(&out, text);
	rt_put_bool(&out, is_literal);
}

static void format_member(void *arg, struct rt_reader *records, struct port_body *out)
{
	os_json_write(os_json_text(rt_get_slice(records)), OS_JSON_UTF8, &out->text);
	rt_buf_char(&out->text, ':');

	struct rt_slice text = rt_get_slice(records);
	json_t *value = NULL;
	if (rt_get_bool(records))
		value = json_loadb((const char *)text.p, text.len, JSON_DECODE_ANY, NULL);
	os_json_write(value ?: os_json_text(text), OS_JSON_UTF8, &out->text);
}

/* Frees the records. */
static void put_object(struct port_body *body, struct rt_buf *records)
{
	rt_buf_char(&body->text, '{');
	port_body_add_records(body, rt_buf_view(records), format_member, ",");
	rt_buf_char(&body->text, '}');
	rt_buf_done(records);
}

void config_put_values(struct port_body *body, const struct pairs *values)
{
	struct rt_buf records;
	rt_buf_init(&records, SIZE_MAX);
	struct pair *all = pairs_in_order(values);
	MUST(all != NULL);
	for (size_t i = 0; i < values->count; i++)
		put_record(&records, all[i].key, all[i].value, false);
	free(all);
	put_object(body, &records);
}

static enum spring_type type_of(const struct pairs *layer, const struct pair *pair)
{
	if (pairs_get(layer, SPRING_TYPED) == NULL)
		return SPRING_STRING;
	AUTO(rt_freep) char *note = rt_format(SPRING_TEXT "%s", pair->key);
	return pairs_get(layer, note) != NULL ? SPRING_STRING : spring_scalar_type(pair->value);
}

/* Types matter: Spring binds the number 1000.0 to an int, but not that text. A number that would lose digits
 * stays text. */
static bool put_pair(
	struct rt_buf *records, const struct table *table, size_t layer, const struct pair *pair)
{
	struct table_secrets *secrets = table->secrets;
	size_t len = strlen(pair->value);
	if (secrets != NULL && cipher_is_secret(pair->value, len)) {
		struct clear_text clear;
		bool good = cipher_decrypt(secrets->ring,
			(struct cipher_place){ secrets->paths[layer], pair->key }, pair->value, len,
			&clear, &secrets->error);
		if (good)
			put_record(records, pair->key, clear.p, false);
		clear_text_done(&clear);
		return good;
	}
	enum spring_type type = type_of(&table->layers[layer], pair);
	put_record(records, pair->key, pair->value,
		type != SPRING_STRING && (type != SPRING_REAL || len <= DBL_DIG + 1));
	return true;
}

static bool put_layer(struct port_body *body, const struct table *table, size_t layer)
{
	struct rt_buf records;
	rt_buf_init(&records, SIZE_MAX);
	struct pair *all = pairs_in_order(&table->layers[layer]);
	MUST(all != NULL);
	bool good = true;
	for (size_t i = 0; good && i < table->layers[layer].count; i++)
		good = spring_is_note(all[i].key) || put_pair(&records, table, layer, &all[i]);
	free(all);
	put_object(body, &records);
	return good;
}

/* Empty layers are listed too, since a refresh keeps the old values of a source that has vanished. For the same reason
 * a source has the same name on every branch. */
bool config_put_sources(struct port_body *body, const struct table *table)
{
	for (size_t i = 0; i < table->count; i++) {
		const char *name = table->names.v[i];
		size_t len = strcspn(name, table->is_spring ? "@" : "");
		rt_buf_fmt(&body->text, "%s{\"name\":", i > 0 ? "," : "");
		os_json_write(os_json_text(rt_slice_of(name, len)), OS_JSON_UTF8, &body->text);
		rt_buf_str(&body->text, ",\"source\":");
		if (!put_layer(body, table, i))
			return false;
		rt_buf_char(&body->text, '}');
	}
	return true;
}
