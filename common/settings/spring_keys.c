#include "common/settings/spring_keys.h"

#include "common/settings/spring_root.h"

#define NAME_BYTES 2048u /* a longer key has only one spelling */
#define INDEXES_MAX 8u   /* further indexes in a key are ignored */

/* False if the key is too long. */
static bool normalize(const char *key, char ret[NAME_BYTES])
{
	if (strnlen(key, NAME_BYTES) == NAME_BYTES)
		return false;
	for (bool in_brackets = false; *key != '\0'; key++) {
		in_brackets = *key == '[' || (in_brackets && *key != ']');
		if (!in_brackets && *key >= 'A' && *key <= 'Z')
			*ret++ = (char)(*key - 'A' + 'a');
		else if (in_brackets || (*key != '-' && *key != '_'))
			*ret++ = *key;
	}
	*ret = '\0';
	return true;
}

static bool is_canonical(const char *name)
{
	for (bool in_brackets = false, begins = true; *name != '\0'; begins = *name++ == '.') {
		in_brackets = *name == '[' || (in_brackets && *name != ']');
		bool is_plain = (*name >= 'a' && *name <= 'z') || (*name >= '0' && *name <= '9');
		if (!in_brackets && !is_plain && (begins || strchr("-.]", *name) == NULL))
			return false;
	}
	return true;
}

/* Claims map each normalized key to its first spelling, and the name of each list to "". Only [0] shows a list:
 * errors[404] is in a mapping, whose keys may come from several layers. */
static bool claim_name(struct pairs *claims, char *name, const char *key)
{
	if (pairs_get(claims, name) == NULL && !pairs_set(claims, name, key))
		return false;
	char *first = strstr(name, "[0]");
	if (first != NULL)
		*first = '\0';
	return pairs_get(claims, name) != NULL || pairs_set(claims, name, "");
}

static bool claim(struct pairs *claims, const struct table *table, const struct pairs *layer)
{
	char name[NAME_BYTES];
	for (size_t i = 0; i < layer->count; i++)
		if (normalize(layer->v[i].key, name) &&
			!spring_is_shadowed(table, layer->v[i].key) &&
			!claim_name(claims, name, layer->v[i].key))
			return false;
	return true;
}

static bool is_name_claimed(char *name, const struct pairs *claims)
{
	char *at = name;
	for (unsigned i = 0; i < INDEXES_MAX && (at = strchr(at, '[')) != NULL; i++) {
		size_t digits = strspn(at + 1, "0123456789");
		*at = '\0';
		bool is_item = digits > 0 && at[1 + digits] == ']' &&
			       pairs_get(claims, name) != NULL;
		*at++ = '[';
		if (is_item)
			return true;
	}
	return pairs_get(claims, name) != NULL;
}

static bool is_claimed(const char *key, const void *claims)
{
	char name[NAME_BYTES];
	return normalize(key, name) && is_name_claimed(name, claims);
}

/* A key that is overridden under its own name stays, for `config explain`. */
static bool is_replaced(const struct table *nearer, const char *key)
{
	return is_claimed(key, &nearer->spellings) && table_get(nearer, key, NULL) == NULL;
}

static bool is_unseen(const char *key, const void *arg)
{
	const struct table *nearer = arg;
	return spring_is_note(key) ||
	       strncmp(key, SPRING_ON_PROFILE, strlen(SPRING_ON_PROFILE)) == 0 ||
	       (is_canonical(key) && is_replaced(nearer, key));
}

bool spring_merge(struct table *table)
{
	for (size_t i = 0; i < table->count; i++) {
		struct table nearer = *table;
		nearer.count = i;
		pairs_remove_if(&table->layers[i], is_unseen, &nearer);
		for (size_t k = 0; k < table->layers[i].count; k++) {
			const char *key = table->layers[i].v[k].key;
			if (!is_canonical(key) && is_replaced(&nearer, key) &&
				!pairs_set(&table->shadowed, key, ""))
				return false;
		}
		if (!claim(&table->spellings, table, &table->layers[i]))
			return false;
	}
	return true;
}

bool spring_is_shadowed(const struct table *table, const char *key)
{
	return pairs_get(&table->shadowed, key) != NULL;
}

const char *spring_spelling(const struct table *table, const char *key)
{
	char name[NAME_BYTES];
	if (!table->is_spring ||
		(table_get(table, key, NULL) != NULL && !spring_is_shadowed(table, key)) ||
		!normalize(key, name))
		return key;
	const char *spelling = pairs_get(&table->spellings, name);
	return spelling != NULL && *spelling != '\0' ? spelling : key;
}

const char *spring_referent(const struct table *table, const char *name)
{
	return is_canonical(name) ? spring_spelling(table, name) : name;
}

/* ---- Ordinary roots ---- */

static bool has_items(const struct table *table)
{
	for (size_t i = 0; i < table->count; i++)
		for (size_t k = 0; k < table->layers[i].count; k++)
			if (strchr(table->layers[i].v[k].key, '[') != NULL)
				return true;
	return false;
}

static bool copy_name(const char *key, char ret[NAME_BYTES])
{
	return memccpy(ret, key, '\0', NAME_BYTES) != NULL;
}

bool ordinary_merge(struct table *table)
{
	struct pairs claims = { 0 };
	char name[NAME_BYTES];
	bool good = true;
	for (size_t i = 0, count = has_items(table) ? table->count : 0; i < count; i++) {
		const struct pair *first = table->layers[i].v;
		size_t size = table->layers[i].count, layer;
		for (size_t k = 0; good && k < size; k++)
			if (copy_name(first[k].key, name) && is_name_claimed(name, &claims) &&
				table_get(table, name, &layer) != NULL && layer == i)
				good = pairs_set(&table->shadowed, name, "");
		for (size_t k = 0; good && i + 1 < count && k < size; k++)
			if (copy_name(first[k].key, name) && !spring_is_shadowed(table, name))
				good = claim_name(&claims, name, "");
	}
	pairs_done(&claims);
	return good;
}

/* Spring's client ranks every source with a profile above those without, and so `application,prod` above `mail`. That
 * does no harm if a source lacks all that a nearer one overrides.
 *
 * It also keeps its first reply, for the profile `default`, when other profiles turn out to be active. That profile's
 * sources therefore get a condition, on which the client drops them, and the others must be complete without them. */

static bool has_profile(const struct table *table, size_t layer)
{
	return strchr(table->names.v[layer], ',') != NULL;
}

bool spring_separate(const struct layer_view *view, struct table *table)
{
	bool is_first = spring_is_first_request(view), good = true;
	for (size_t i = table->count; i-- > 0;)
		for (size_t nearer = 0; nearer < i; nearer++)
			if (!is_first || has_profile(table, i) || !has_profile(table, nearer))
				pairs_subtract(&table->layers[i], &table->layers[nearer]);
	struct pairs claims = { 0 };
	for (size_t i = 0; good && i + 1 < table->count;
		i++) { /* the last has no profile, and hides nothing */
		struct pairs *layer = &table->layers[i];
		if (!has_profile(table, i)) {
			good = claim(&claims, table, layer);
			continue;
		}
		pairs_remove_if(layer, is_claimed, &claims);
		if (is_first && layer->count > 0)
			good = pairs_set(layer, SPRING_ON_PROFILE, SPRING_DEFAULT_PROFILE);
	}
	pairs_done(&claims);
	return good;
}
