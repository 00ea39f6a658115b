/* What the data API decodes, the kind by the first byte: a header or parameter, a node, a transaction, and a
 * delegated write as apply gets it.
 *
 * Whatever the API accepts must become a request that the server can decode. */
#include "tests/fuzz/fuzz.h"

#include "common/text/duration.h"
#include "daemon/front/v1/api_int.h"
#include "schema/disk_gen.h"
#include "tests/fuzz/small_tree.h"

static bool decodes(int32_t op, const struct rt_buf *body)
{
	struct rt_slice bytes = rt_slice_of(body->p, body->len);
	return state_write_survey(op, bytes, (struct rt_vec){ 0 }, 0, DISK_LEVEL).decodes;
}

enum kind { VALUE, NODE, TXN, DELEGATED, KINDS };

static void value(struct rt_slice input)
{
	char *text = rt_calloc((size_t)input.len + 1, 1);
	memcpy(text, input.p, input.len);
	int64_t n;
	struct api_event_id id;
	struct api_token token;
	ASSERT(!api_parse_number(text, 1000, &n) || (n >= 0 && n <= 1000));
	ASSERT(!duration_parse(text, 0, &n) || n >= 0);
	ASSERT(!api_parse_etag(text, &n) || n >= 0);
	int32_t aversion;
	ASSERT(!api_parse_acl_etag(text, &n, &aversion) || (n >= 0 && aversion != -1));
	ASSERT(!api_parse_event_id(text, &id) || id.zxid - (id.count > 0) >= 0);
	n = 1;
	ASSERT(!api_parse_session(input, &n, NULL) || n > 0);
	if (api_parse_token(text, &token)) {
		struct rt_buf again;
		rt_buf_init(&again, SIZE_MAX);
		api_format_token(&again, &token);
		rt_buf_char(&again, '\0');
		ASSERT(strcasecmp(text, (const char *)again.p) == 0);
		rt_buf_done(&again);
	}
	struct api_lock_token lock_token;
	if (api_parse_lock_token(text, &lock_token)) {
		struct rt_buf again = { .max = SIZE_MAX };
		api_format_lock_token(&again, &lock_token);
		rt_buf_char(&again, '\0');
		ASSERT(strcasecmp(text, (const char *)again.p) == 0 &&
			!api_parse_token(text, &token));
		rt_buf_done(&again);
	}
	struct rt_buf cursor;
	rt_buf_init(&cursor, SIZE_MAX);
	ASSERT(!api_parse_cursor(text, &n, &cursor) || (n >= 0 && cursor.len > 0));
	rt_buf_done(&cursor);
	rt_free(text);
}

static void node(struct rt_slice input)
{
	struct api_node node;
	struct rt_buf body;
	struct rt_err err;
	api_node_init(&node);
	rt_buf_init(&body, SIZE_MAX);
	if (api_parse_node(input, false, &node, &err)) {
		int32_t op = api_node_encode(&body, rt_slice_str("/n"), &node);
		ASSERT(decodes(op, &body));
	}
	rt_buf_done(&body);
	api_node_done(&node);
}

static void count_values(json_t *value, struct os_json_size *inout)
{
	const char *key;
	json_t *member;
	inout->values++;
	inout->containers += json_is_object(value) || json_is_array(value);
	for (size_t i = 0; i < json_array_size(value); i++)
		count_values(json_array_get(value, i), inout);
	json_object_foreach(value, key, member) count_values(member, inout);
}

/* The measure is no less than what jansson makes. */
static void measure(struct rt_slice input)
{
	struct os_json_size measured = os_json_measure(input), made = { 0 };
	json_t *value = json_loadb((const char *)input.p, input.len, JSON_DECODE_ANY, NULL);
	if (value != NULL)
		count_values(value, &made);
	ASSERT(made.values <= measured.values && made.containers <= measured.containers);
	json_decref(value);
}

static void txn(struct rt_slice input)
{
	measure(input);
	struct api_txn txn;
	struct rt_err err;
	if (api_parse_txn(input, (struct api_txn_paths){ 0 }, &txn, &err) &&
		txn.op == WIRE_OP_MULTI)
		ASSERT(decodes(txn.op, &txn.body));
	api_txn_done(&txn);
}

/* Twice, so that a key is found again. */
static void delegated(struct rt_slice input)
{
	struct small_tree tree;
	small_tree_init(&tree);
	small_tree_request(&tree, WIRE_OP_PANDO_DELEGATED, input);
	small_tree_request(&tree, WIRE_OP_PANDO_DELEGATED, input);
	small_tree_done(&tree);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static void (*const kinds[KINDS])(struct rt_slice) = { value, node, txn, delegated };
	if (size > 0)
		kinds[data[0] % KINDS](rt_slice_of(data + 1, size - 1));
	return 0;
}
