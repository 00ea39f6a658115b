#include "tools/pando/tree/condition.h"

#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "tools/pando/lib/keyspace/spelling.h"

struct name {
	const char *text;
	int value;
};

static const struct name fields[] = {
	{ "version", PANDO_FIELD_VERSION },
	{ "cversion", PANDO_FIELD_CVERSION },
	{ "aversion", PANDO_FIELD_AVERSION },
	{ "czxid", PANDO_FIELD_CZXID },
	{ "mzxid", PANDO_FIELD_MZXID },
	{ "pzxid", PANDO_FIELD_PZXID },
	{ "owner", PANDO_FIELD_OWNER },
	{ "children", PANDO_FIELD_CHILDREN },
	{ 0 },
};

static const struct name relations[] = {
	{ "=", PANDO_EQUAL },
	{ "==", PANDO_EQUAL },
	{ "!=", PANDO_NOT_EQUAL },
	{ "<", PANDO_LESS },
	{ "<=", PANDO_LESS_EQUAL },
	{ ">", PANDO_GREATER },
	{ ">=", PANDO_GREATER_EQUAL },
	{ 0 },
};

static const struct name *find(const struct name *names, const char *text)
{
	for (; names->text != NULL; names++)
		if (strcmp(names->text, text) == 0)
			return names;
	return NULL;
}

/* word: if FIELD PATH OPERATOR VALUE */
static int read_comparison(struct app *a, char *const *word, int line, struct condition *c)
{
	const struct name *field = find(fields, word[1]), *relation = find(relations, word[3]);
	if (field == NULL && strcmp(word[1], "data") != 0)
		return app_fail(a, USAGE,
			"line %d: %s: expected data, version, cversion, aversion, czxid, mzxid, pzxid, "
			"owner or children",
			line, word[1]);
	if (relation == NULL)
		return app_fail(
			a, USAGE, "line %d: %s: expected =, !=, <, <=, > or >=", line, word[3]);
	c->relation = (enum pando_relation)relation->value;
	if (field == NULL)
		c->data = rt_strdup(word[4]);
	else if (text_number(word[4], INT64_MIN, INT64_MAX, &c->number))
		c->field = (enum pando_field)field->value;
	else
		return app_fail(a, USAGE, "line %d: %s: expected a number, as shown by `stat`",
			line, word[4]);
	return OK;
}

int condition_read(struct app *a, const struct words *w, int line, struct condition *ret)
{
	bool exists = w->n == 3 && strcmp(w->word[1], "exists") == 0;
	bool absent = w->n == 3 && strcmp(w->word[1], "absent") == 0;
	if (!exists && !absent && w->n != 5)
		return app_fail(a, USAGE,
			"line %d: expected `if exists PATH`, `if absent PATH` or a comparison such as "
			"`if version PATH = 3`",
			line);
	const char *path = w->word[2];
	if (path[0] != '/')
		return app_fail(a, USAGE, "line %d: %s: paths must begin with /", line, path);
	bool of_children = strcmp(w->word[1], "children") == 0 ||
			   strcmp(w->word[1], "cversion") == 0 || strcmp(w->word[1], "pzxid") == 0;
	struct condition c = { NULL, PANDO_FIELD_EXISTS, PANDO_EQUAL, .number = exists };
	int r = of_children ? spelling_find(a, &a->main, path, CMD_SUBTREE, &c.path)
			    : spelling_find_key(a, path, true, &c.path);
	if (r == OK && !exists && !absent)
		r = read_comparison(a, w->word, line, &c);
	if (r == OK)
		*ret = c;
	else
		condition_done(&c);
	return r;
}

void condition_add(const struct condition *c, struct pando_multi *multi)
{
	if (c->data != NULL)
		pando_multi_if_data(multi, c->path, c->relation, c->data, strlen(c->data));
	else
		pando_multi_if(multi, c->path, c->field, c->relation, c->number);
}

void condition_done(struct condition *c)
{
	rt_free(c->path);
	rt_free(c->data);
}
