/* YAML, with libyaml, which leaves every scalar as text. */
#include "tools/config_file/config_file_int.h"

#include <yaml.h>

/* Nodes are counted each time an alias leads to them. libyaml searches its anchors linearly. */
enum { NODES_MAX = 5 * CONFIG_KEYS_MAX, ANCHORS_MAX = 1000 };

struct walk {
	struct config_reader *r;
	yaml_document_t document;
	size_t nodes;
};

static unsigned line_of(const yaml_node_t *node) { return (unsigned)node->start_mark.line + 1; }

static struct rt_slice text_of(const yaml_node_t *node)
{
	return rt_slice_of(node->data.scalar.value, node->data.scalar.length);
}

static bool is_plain(const yaml_node_t *node)
{
	return node->type == YAML_SCALAR_NODE && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
}

static bool is_one_of(struct rt_slice text, const char *const *words)
{
	while (*words != NULL && !rt_slice_is(text, *words))
		words++;
	return *words != NULL;
}

static bool is_null(const yaml_node_t *node)
{
	static const char *const words[] = { "", "~", "null", "Null", "NULL", NULL };
	return is_plain(node) && is_one_of(text_of(node), words);
}

static bool count_node(struct config_reader *r, unsigned line, size_t *inout_nodes)
{
	return ++*inout_nodes <= NODES_MAX ||
	       config_fail(r, line, "more than %d nodes once aliases are expanded; split the file",
		       NODES_MAX);
}

/* NULL after an error. */
static yaml_node_t *visit(struct walk *w, int id)
{
	static const char prefix[] = "tag:yaml.org,2002:";
	static const char *const tags[] = { "str", "int", "float", "bool", "null", "timestamp",
		"seq", "map", NULL };
	yaml_node_t *node = yaml_document_get_node(&w->document, id);
	const char *tag = (const char *)node->tag;
	if (strncmp(tag, prefix, strlen(prefix)) != 0 ||
		!is_one_of(rt_slice_str(tag + strlen(prefix)), tags)) {
		config_fail(w->r, line_of(node),
			"the tag %.*s cannot be stored; remove it, or quote the value", 200, tag);
		return NULL;
	}
	return count_node(w->r, line_of(node), &w->nodes) ? node : NULL;
}

/* Spring puts a key that is no string in brackets. */
static bool enter_key(struct config_reader *r, const yaml_node_t *key)
{
	struct rt_slice text = text_of(key);
	bool number = text.len > 0 && strspn((const char *)text.p, "0123456789") == text.len;
	if (!is_plain(key) || !(number || rt_slice_is(text, "true") || rt_slice_is(text, "false")))
		return config_enter(r, line_of(key), text);
	struct rt_buf name;
	rt_buf_init(&name, SIZE_MAX);
	rt_buf_fmt(&name, "[%s]", (const char *)text.p);
	bool good = config_enter(r, line_of(key), rt_slice_of(name.p, name.len));
	rt_buf_done(&name);
	return good;
}

static bool is_merge(const yaml_node_t *key)
{
	return is_plain(key) && rt_slice_is(text_of(key), "<<");
}

static bool read_node(struct walk *w, int id, unsigned depth);
static bool read_merge(struct walk *w, int id, struct pairs *seen, unsigned depth);

/* A mapping's own keys win over merged ones, and earlier merges over later ones. */
static bool read_members(
	struct walk *w, const yaml_node_t *node, struct pairs *seen, bool merged, unsigned depth)
{
	const yaml_node_pair_t *first = node->data.mapping.pairs.start,
			       *end = node->data.mapping.pairs.top;
	size_t key_len = w->r->key.len;
	for (const yaml_node_pair_t *pair = first; pair < end; pair++) {
		const yaml_node_t *key = visit(w, pair->key);
		if (key == NULL)
			return false;
		if (key->type != YAML_SCALAR_NODE)
			return config_fail(w->r, line_of(key),
				"a key must be text; if this is a template's {{...}}, quote it");
		const char *name = (const char *)key->data.scalar.value;
		if (is_merge(key))
			continue;
		if (!enter_key(w->r, key))
			return false;
		bool is_new = pairs_get(seen, name) == NULL;
		if (!is_new && !merged)
			return config_fail(w->r, line_of(key),
				"%.*s appears twice in this mapping; join or remove one of them",
				200, name);
		MUST(pairs_set(seen, name, ""));
		if (is_new && !read_node(w, pair->value, depth + 1))
			return false;
		w->r->key.len = key_len;
	}
	for (const yaml_node_pair_t *pair = first; pair < end; pair++)
		if (is_merge(yaml_document_get_node(&w->document, pair->key)) &&
			!read_merge(w, pair->value, seen, depth + 1))
			return false;
	return true;
}

static bool read_merge(struct walk *w, int id, struct pairs *seen, unsigned depth)
{
	const yaml_node_t *node = visit(w, id);
	if (node == NULL || !config_check_depth(w->r, line_of(node), depth))
		return false;
	if (node->type == YAML_MAPPING_NODE)
		return read_members(w, node, seen, true, depth);
	if (node->type != YAML_SEQUENCE_NODE)
		return config_fail(w->r, line_of(node), "<< takes a mapping or a list of mappings");
	bool good = true;
	for (const int *item = node->data.sequence.items.start;
		good && item < node->data.sequence.items.top; item++)
		good = read_merge(w, *item, seen, depth + 1);
	return good;
}

static bool read_node(struct walk *w, int id, unsigned depth)
{
	const yaml_node_t *node = visit(w, id);
	if (node == NULL)
		return false;
	unsigned line = line_of(node);
	if (node->type == YAML_SCALAR_NODE)
		return is_null(node) && text_of(node).len > 0
			       ? config_put_null(w->r, line)
			       : config_put(w->r, line, text_of(node));
	if (!config_check_depth(w->r, line, depth))
		return false;
	if (node->type == YAML_MAPPING_NODE) {
		struct pairs seen = { 0 };
		bool good = read_members(w, node, &seen, false, depth) &&
			    (seen.count > 0 || config_put_empty(w->r, line, false));
		pairs_done(&seen);
		return good;
	}
	size_t key_len = w->r->key.len,
	       count = (size_t)(node->data.sequence.items.top - node->data.sequence.items.start);
	for (size_t i = 0; i < count; i++) {
		config_enter_index(w->r, i);
		if (!read_node(w, node->data.sequence.items.start[i], depth + 1))
			return false;
		w->r->key.len = key_len;
	}
	return count > 0 || config_put_empty(w->r, line, true);
}

/* libyaml's messages do not name these invisible causes. NULL if the line has neither. */
static const char *blank_problem(const char *text, unsigned line)
{
	for (; line > 1 && *text != '\0'; text++)
		line -= *text == '\n';
	if (text[strspn(text, " ")] == '\t')
		return "a tab indents this line; use spaces";
	return memmem(text, strcspn(text, "\n"), ":\xc2\xa0", 3) != NULL
		       ? "a no-break space follows the colon; retype it"
		       : NULL;
}

static bool fail_syntax(struct config_reader *r, const yaml_parser_t *parser, const char *text)
{
	MUST(parser->error != YAML_MEMORY_ERROR);
	unsigned line = (unsigned)parser->problem_mark.line + 1;
	for (size_t i = 0; parser->error == YAML_READER_ERROR && i < parser->problem_offset; i++)
		line += text[i] == '\n';                         /* the reader has no marks */
	for (unsigned at = line; at > 0 && at + 1 >= line; at--) /* it may notice a line late */
		if (blank_problem(text, at) != NULL)
			return config_fail(r, at, "invalid YAML: %s", blank_problem(text, at));
	if (parser->context == NULL)
		return config_fail(r, line, "invalid YAML: %s", parser->problem);
	return config_fail(r, line, "invalid YAML: %s (%s, line %u)", parser->problem,
		parser->context, (unsigned)parser->context_mark.line + 1);
}

static void open_parser(yaml_parser_t *parser, const char *text, size_t len)
{
	MUST(yaml_parser_initialize(parser));
	yaml_parser_set_input_string(parser, (const unsigned char *)text, len);
}

/* libyaml's loader has no limits, and takes quadratic time for deep nesting. */
static bool check_limits(struct config_reader *r, const char *text, size_t len)
{
	yaml_parser_t parser;
	yaml_event_t event;
	size_t nodes = 0, anchors = 0;
	unsigned depth = 0;
	bool good = true;
	open_parser(&parser, text, len);
	for (yaml_event_type_t type = YAML_NO_EVENT; good && type != YAML_STREAM_END_EVENT;) {
		if (!yaml_parser_parse(&parser, &event)) {
			good = fail_syntax(r, &parser, text);
			break;
		}
		type = event.type;
		unsigned line = (unsigned)event.start_mark.line + 1;
		anchors += (type == YAML_SCALAR_EVENT && event.data.scalar.anchor != NULL) ||
			   (type == YAML_SEQUENCE_START_EVENT &&
				   event.data.sequence_start.anchor != NULL) ||
			   (type == YAML_MAPPING_START_EVENT &&
				   event.data.mapping_start.anchor != NULL);
		yaml_event_delete(&event);
		if (type == YAML_SEQUENCE_END_EVENT || type == YAML_MAPPING_END_EVENT)
			depth--;
		else if (anchors > ANCHORS_MAX)
			good = config_fail(
				r, line, "more than %d anchors; split the file", ANCHORS_MAX);
		else
			good = count_node(r, line, &nodes);
		if (good && (type == YAML_SEQUENCE_START_EVENT || type == YAML_MAPPING_START_EVENT))
			good = config_check_depth(r, line, depth++);
	}
	yaml_parser_delete(&parser);
	return good;
}

bool config_read_yaml(struct config_reader *r, const char *text, size_t len)
{
	if (!check_limits(r, text, len))
		return false;
	struct walk w = { .r = r };
	yaml_parser_t parser;
	bool good = true;
	open_parser(&parser, text, len);
	for (bool more = true; good && more;) {
		if (!yaml_parser_load(&parser, &w.document)) {
			good = fail_syntax(r, &parser, text);
			break;
		}
		const yaml_node_t *root = yaml_document_get_root_node(&w.document);
		more = root != NULL;
		if (more && root->type == YAML_MAPPING_NODE)
			good = read_node(&w, 1, 0) && config_end_document(r);
		else if (more && !is_null(root))
			good = config_fail(
				r, line_of(root), "expected lines of KEY: VALUE at the top level");
		yaml_document_delete(&w.document);
	}
	yaml_parser_delete(&parser);
	return good;
}
