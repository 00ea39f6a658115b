/* YAML, with libyaml, which leaves every scalar as text. */
#include "tools/config_file/config_file_int.h"

#include <yaml.h>

#include "common/settings/spring_scalar.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_auto.h"

/* Nodes are counted each time an alias leads to them. Anchors are searched linearly. */
enum { NODES_MAX = 5 * CONFIG_KEYS_MAX, ANCHORS_MAX = 1000 };

struct walk {
	struct config_reader *r;
	yaml_document_t document;
	size_t nodes;

	/* For composing the document. */
	yaml_parser_t parser;
	const char *text;
	size_t composed, all_anchors; /* of the whole file */
	size_t anchor_count;
	struct anchor {
		char *name;
		int node;
	} anchors[ANCHORS_MAX];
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
		"merge", "seq", "map", NULL };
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

/* Whether the text is a number such as 404, -1 or 0.95. */
static bool is_decimal(struct rt_slice text)
{
	static const char digits[] = "0123456789";
	const char *start = (const char *)text.p, *first = start + (*start == '-' || *start == '+');
	const char *end = first + strspn(first, digits);
	if (end > first && *end == '.')
		end += 1 + strspn(end + 1, digits);
	return end > first && end == start + text.len;
}

/* Whether Spring takes the scalar for a number or a boolean. If so, writes its text. */
static bool is_typed(const yaml_node_t *node, char ret[SPRING_SCALAR_BYTES])
{
	const char *text = (const char *)node->data.scalar.value;
	return (is_plain(node) || strcmp((const char *)node->tag, YAML_FLOAT_TAG) == 0) &&
	       strlen(text) == node->data.scalar.length &&
	       spring_scalar_read(text, ret) != SPRING_STRING;
}

static bool put_scalar(struct config_reader *r, const yaml_node_t *node)
{
	char typed[SPRING_SCALAR_BYTES];
	if (is_null(node) && text_of(node).len > 0)
		return config_put_null(r, line_of(node));
	if (!r->as_spring || !is_typed(node, typed))
		return config_put(r, line_of(node), text_of(node));
	if (!config_put(r, line_of(node), rt_slice_str(typed)))
		return false;
	r->entries[r->entry_count - 1].is_typed = true;
	return true;
}

/* Spring puts a key that is no string in brackets. */
static bool enter_key(struct config_reader *r, const yaml_node_t *key)
{
	struct rt_slice text = text_of(key);
	char typed[SPRING_SCALAR_BYTES];
	bool looks_typed = is_decimal(text) || rt_slice_is(text, "true") ||
			   rt_slice_is(text, "false");
	if (r->as_spring ? !is_typed(key, typed) : !is_plain(key) || !looks_typed)
		return config_enter(r, line_of(key), text);
	AUTO(rt_buf_done) struct rt_buf name = { .max = SIZE_MAX };
	rt_buf_fmt(&name, "[%s]", r->as_spring ? typed : (const char *)text.p + (text.p[0] == '+'));
	return config_enter(r, line_of(key), rt_slice_of(name.p, name.len));
}

static bool is_merge(const yaml_node_t *key)
{
	return is_plain(key) && rt_slice_is(text_of(key), "<<");
}

/* The keys of a mapping and of those that it merges, each where it first appears. */
struct members {
	struct pairs names; /* their positions are indexes of v */
	struct member {
		const yaml_node_t *key;
		int value;
		unsigned depth; /* of the mapping that it comes from */
	} *v;
	unsigned depth; /* of the outermost one */
};

/* A mapping's own keys win over those that it merges, which begin at `first`, and earlier merges over later ones. */
static bool add_member(struct walk *w, struct members *all, size_t first, struct member member)
{
	size_t key_len = w->r->key.len;
	if (!enter_key(w->r, member.key)) /* checks that the key is short, and has no NUL */
		return false;
	w->r->key.len = key_len;
	const char *name = (const char *)member.key->data.scalar.value;
	const struct pair *earlier = pairs_find(&all->names, name);
	if (earlier == NULL) {
		all->v = rt_array_grow(all->v, all->names.count, sizeof *all->v);
		all->v[all->names.count] = member;
		MUST(pairs_set(&all->names, name, ""));
		return true;
	}
	ASSERT(all->v != NULL);
	if (earlier->position >= first && all->v[earlier->position].depth > member.depth)
		all->v[earlier->position] = member;
	else if (member.depth == all->depth)
		return config_fail(w->r, line_of(member.key),
			"%.*s appears twice in this mapping; join or remove one of them", 200,
			name);
	return true;
}

static bool add_merged(struct walk *w, int id, struct members *all, unsigned depth);

static bool add_members(
	struct walk *w, const yaml_node_t *node, struct members *all, unsigned depth)
{
	size_t first = all->names.count;
	for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start;
		pair < node->data.mapping.pairs.top; pair++) {
		const yaml_node_t *key = visit(w, pair->key);
		if (key == NULL)
			return false;
		if (key->type != YAML_SCALAR_NODE)
			return config_fail(w->r, line_of(key),
				"a key must be text; if this is a template's {{...}}, quote it");
		if (is_merge(key) ? !add_merged(w, pair->value, all, depth + 1)
				  : !add_member(w, all, first,
					    (struct member){ key, pair->value, depth }))
			return false;
	}
	return true;
}

static bool add_merged(struct walk *w, int id, struct members *all, unsigned depth)
{
	const yaml_node_t *node = visit(w, id);
	if (node == NULL || !config_check_depth(w->r, line_of(node), depth))
		return false;
	if (node->type == YAML_MAPPING_NODE)
		return add_members(w, node, all, depth);
	if (node->type != YAML_SEQUENCE_NODE)
		return config_fail(w->r, line_of(node), "<< takes a mapping or a list of mappings");
	bool good = true;
	for (const int *item = node->data.sequence.items.start;
		good && item < node->data.sequence.items.top; item++)
		good = add_merged(w, *item, all, depth + 1);
	return good;
}

static bool read_node(struct walk *w, int id, unsigned depth);

static bool read_mapping(struct walk *w, const yaml_node_t *node, unsigned depth)
{
	struct members all = { .depth = depth };
	size_t key_len = w->r->key.len;
	bool good = add_members(w, node, &all, depth) &&
		    (all.v != NULL || config_put_empty(w->r, line_of(node), false));
	for (size_t i = 0; good && all.v != NULL && i < all.names.count; i++) {
		good = enter_key(w->r, all.v[i].key) &&
		       read_node(w, all.v[i].value, all.v[i].depth + 1);
		w->r->key.len = key_len;
	}
	pairs_done(&all.names);
	rt_free(all.v);
	return good;
}

static bool read_node(struct walk *w, int id, unsigned depth)
{
	const yaml_node_t *node = visit(w, id);
	if (node == NULL)
		return false;
	unsigned line = line_of(node);
	if (node->type == YAML_SCALAR_NODE)
		return put_scalar(w->r, node);
	if (!config_check_depth(w->r, line, depth))
		return false;
	if (node->type == YAML_MAPPING_NODE)
		return read_mapping(w, node, depth);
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

/* ---- Composing ----
 *
 * libyaml's own loader has no limits, refuses an anchor's name the second time, and forgets whether a tag was given. */

static bool next_event(struct walk *w, yaml_event_t *ret)
{
	return yaml_parser_parse(&w->parser, ret) || fail_syntax(w->r, &w->parser, w->text);
}

/* NULL for none, and for the tag "!". */
static const yaml_char_t *given_tag(const yaml_char_t *tag)
{
	return tag != NULL && strcmp((const char *)tag, "!") != 0 ? tag : NULL;
}

/* Only a plain scalar gets its type from its text, so an explicit tag is turned into the matching style. */
static int add_scalar(yaml_document_t *document, const yaml_event_t *event)
{
	static const char *const unquoting[] = { YAML_INT_TAG, YAML_BOOL_TAG, YAML_NULL_TAG,
		"tag:yaml.org,2002:merge", NULL };
	const char *tag = (const char *)given_tag(event->data.scalar.tag);
	yaml_scalar_style_t style = event->data.scalar.style;
	if (tag != NULL)
		style = is_one_of(rt_slice_str(tag), unquoting) ? YAML_PLAIN_SCALAR_STYLE
								: YAML_DOUBLE_QUOTED_SCALAR_STYLE;
	return yaml_document_add_scalar(document, (const yaml_char_t *)tag,
		event->data.scalar.value, (int)event->data.scalar.length, style);
}

/* Adds the node that the event begins, and its anchor. 0 after an error. */
static int add_node(struct walk *w, const yaml_event_t *event, unsigned line)
{
	const yaml_char_t *anchor;
	int id;
	if (event->type == YAML_SCALAR_EVENT) {
		anchor = event->data.scalar.anchor;
		id = add_scalar(&w->document, event);
	} else if (event->type == YAML_SEQUENCE_START_EVENT) {
		anchor = event->data.sequence_start.anchor;
		id = yaml_document_add_sequence(&w->document,
			given_tag(event->data.sequence_start.tag), YAML_ANY_SEQUENCE_STYLE);
	} else {
		anchor = event->data.mapping_start.anchor;
		id = yaml_document_add_mapping(&w->document,
			given_tag(event->data.mapping_start.tag), YAML_ANY_MAPPING_STYLE);
	}
	if (id == 0)
		return config_fail(w->r, line, "invalid YAML: a tag or a value is not UTF-8");
	yaml_document_get_node(&w->document, id)->start_mark = event->start_mark;
	if (anchor == NULL)
		return id;
	if (++w->all_anchors > ANCHORS_MAX)
		return config_fail(w->r, line, "more than %d anchors; split the file", ANCHORS_MAX);
	char *name = strdup((const char *)anchor);
	MUST(name != NULL);
	w->anchors[w->anchor_count++] = (struct anchor){ name, id };
	return id;
}

/* The latest node with that anchor. 0 after an error. */
static int find_anchor(struct walk *w, const char *name, unsigned line)
{
	for (size_t i = w->anchor_count; i > 0; i--)
		if (strcmp(w->anchors[i - 1].name, name) == 0)
			return w->anchors[i - 1].node;
	return config_fail(w->r, line,
		"invalid YAML: *%.*s has no anchor before it in this document; quote it if it is text",
		200, name);
}

static int compose(struct walk *w, const yaml_event_t *event, unsigned depth);

/* Adds children up to the end of a sequence or a mapping. */
static bool compose_children(struct walk *w, int parent, bool is_mapping, unsigned depth)
{
	int key = 0;
	for (yaml_event_t event; next_event(w, &event);) {
		bool ends = event.type == YAML_SEQUENCE_END_EVENT ||
			    event.type == YAML_MAPPING_END_EVENT;
		int child = ends ? 0 : compose(w, &event, depth + 1);
		yaml_event_delete(&event);
		if (child == 0)
			return ends;
		if (!is_mapping)
			MUST(yaml_document_append_sequence_item(&w->document, parent, child));
		else if (key != 0)
			MUST(yaml_document_append_mapping_pair(&w->document, parent, key, child));
		key = key == 0 ? child : 0;
	}
	return false;
}

/* The node that begins with the event, with all that is in it. 0 after an error. */
static int compose(struct walk *w, const yaml_event_t *event, unsigned depth)
{
	unsigned line = (unsigned)event->start_mark.line + 1;
	if (!count_node(w->r, line, &w->composed))
		return 0;
	if (event->type == YAML_ALIAS_EVENT)
		return find_anchor(w, (const char *)event->data.alias.anchor, line);
	int id = add_node(w, event, line);
	if (id == 0 || event->type == YAML_SCALAR_EVENT)
		return id;
	bool good = config_check_depth(w->r, line, depth) &&
		    compose_children(w, id, event->type == YAML_MAPPING_START_EVENT, depth);
	return good ? id : 0;
}

static bool read_document(struct walk *w, const yaml_event_t *first)
{
	MUST(yaml_document_initialize(&w->document, NULL, NULL, NULL, 1, 1));
	int id = compose(w, first, 0);
	const yaml_node_t *root = id != 0 ? yaml_document_get_node(&w->document, id) : NULL;
	bool good = root != NULL;
	if (good && root->type == YAML_MAPPING_NODE)
		good = read_node(w, id, 0) && config_end_document(w->r);
	else if (good && !is_null(root))
		good = config_fail(
			w->r, line_of(root), "expected lines of KEY: VALUE at the top level");
	yaml_document_delete(&w->document);
	while (w->anchor_count > 0)
		free(w->anchors[--w->anchor_count].name);
	return good;
}

bool config_read_yaml(struct config_reader *r, const char *text, size_t len)
{
	struct walk w = { .r = r, .text = text };
	MUST(yaml_parser_initialize(&w.parser));
	yaml_parser_set_input_string(&w.parser, (const unsigned char *)text, len);
	bool good = true;
	yaml_event_t event;
	for (yaml_event_type_t last = YAML_NO_EVENT; good && last != YAML_STREAM_END_EVENT;) {
		good = next_event(&w, &event);
		if (!good)
			break;
		if (last == YAML_DOCUMENT_START_EVENT)
			good = read_document(&w, &event);
		last = event.type;
		yaml_event_delete(&event);
	}
	yaml_parser_delete(&w.parser);
	return good;
}
