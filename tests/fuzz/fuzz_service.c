/* A service's record. It is accepted exactly if jansson reads it as an object with a name and an id, and gives the same
 * values. */
#include <jansson.h>
#include <string.h>

#include "common/services/service_record.h"
#include "common/text/utf8.h"
#include "schema/runtime/rt_assert.h"
#include "schema/runtime/rt_mem.h"
#include "tests/fuzz/fuzz.h"

#define SHALLOW_BYTES 512 /* too short for the reader's limit on nesting */

static bool has(const json_t *object, const char *name)
{
	const json_t *value = json_object_get(object, name);
	return value != NULL && !json_is_null(value);
}

static void check_text(const json_t *object, const char *name, const char *text)
{
	const json_t *value = json_object_get(object, name);
	ASSERT((text != NULL) == has(object, name));
	if (json_is_string(value)) {
		ASSERT(text != NULL && strcmp(text, json_string_value(value)) == 0);
	} else if (text != NULL) {
		json_t *again = json_loads(text, JSON_DECODE_ANY, NULL);
		ASSERT(json_equal(again, value));
		json_decref(again);
	}
}

static void check_record(const json_t *object, const struct service_record *record)
{
	check_text(object, "name", record->name);
	check_text(object, "id", record->id);
	check_text(object, "address", record->address);
	check_text(object, "payload", record->payload);
	const json_t *enabled = json_object_get(object, "enabled");
	json_int_t port = json_integer_value(json_object_get(object, "port"));
	ASSERT(json_is_string(enabled) || record->disabled == json_is_false(enabled));
	ASSERT(port <= 0 || port > UINT16_MAX || record->port == port);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	char *text = rt_calloc(len + 1, 1);
	if (len > 0)
		memcpy(text, data, len);
	json_error_t error;
	json_t *object = json_loads(text + utf8_bom_len(text, len), 0, &error);
	struct service_record record;
	bool is_read = service_record_read(text, &record);
	/* jansson has limits of its own, on numbers and on NUL in strings. */
	bool is_comparable = object != NULL ||
			     (json_error_code(&error) != json_error_numeric_overflow &&
				     strstr(text, "\\u0000") == NULL);
	if (is_comparable && (is_read || len < SHALLOW_BYTES))
		ASSERT(is_read == (has(object, "name") && has(object, "id")));
	if (is_read && object != NULL)
		check_record(object, &record);
	service_record_done(&record);
	json_decref(object);
	rt_free(text);
	return 0;
}
