#include "tools/pando/lib/plan/facts.h"

bool id_set_has(const struct id_set *set, int id)
{
	ASSERT(id >= 0 && id < PLAN_IDS);
	return (set->bits[id / 64] >> id % 64 & 1) != 0;
}

void id_set_put(struct id_set *set, int id, bool is_in)
{
	if (id_set_has(set, id) != is_in)
		set->bits[id / 64] ^= UINT64_C(1) << id % 64;
}

int id_set_common(const struct id_set *a, const struct id_set *b)
{
	int count = 0;
	for (int i = 0; i < PLAN_IDS / 64; i++)
		count += __builtin_popcountll(a->bits[i] & b->bits[i]);
	return count;
}

static int lower(int c) { return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c; }
static bool is_digit(char c) { return c >= '0' && c <= '9'; }

bool plan_same_name(struct rt_slice a, struct rt_slice b)
{
	if (a.len != b.len)
		return false;
	for (uint32_t i = 0; i < a.len; i++)
		if (lower(a.p[i]) != lower(b.p[i]))
			return false;
	return true;
}

static bool take_number(const char **at, uint64_t max, uint64_t *ret)
{
	uint64_t number = 0;
	if (!is_digit(**at))
		return false;
	for (; is_digit(**at); ++*at) {
		uint64_t digit = (uint64_t)(**at - '0');
		if (number > (max - digit) / 10)
			return false;
		number = 10 * number + digit;
	}
	*ret = number;
	return true;
}

static bool take_text(const char **at, const char *text)
{
	if (strncmp(*at, text, strlen(text)) != 0)
		return false;
	*at += strlen(text);
	return true;
}

bool plan_line_parse(const char *text, struct plan_line *ret)
{
	uint64_t id, port;
	if (!take_text(&text, "server.") || !take_number(&text, PLAN_IDS - 1, &id) ||
		!take_text(&text, "="))
		return false;
	struct plan_line line = { .value = text, .id = (int)id, .votes = true };
	bool has_brackets = take_text(&text, "[");
	line.host = rt_slice_of(text, strcspn(text, has_brackets ? "]" : ":"));
	text += line.host.len;
	if (!take_text(&text, has_brackets ? "]:" : ":") || !take_number(&text, UINT16_MAX, &port))
		return false;
	line.peer_port = (int)port;
	while (take_text(&text, ":")) {
		struct rt_slice part = rt_slice_of(text, strcspn(text, ":; \t"));
		line.votes &= !plan_same_name(part, rt_slice_str("observer"));
		text += part.len;
	}
	*ret = line;
	return true;
}

enum field_type { FLAG, TEXT, NUMBER, IDS, LINE, CHOICE };

struct field {
	const char *name;
	size_t offset;
	enum field_type type;
	const char *choices; /* in the order of the enum */
};

#define OF_RUN(field) #field, offsetof(struct plan_facts, field)
#define OF_HOST(field) #field, offsetof(struct plan_host, field)

static const struct field run_fields[] = {
	{ OF_RUN(goal), CHOICE,
		"none restore survivors rejoin bootstrap restart install contact lines" },
	{ OF_RUN(pods), FLAG, NULL },
	{ OF_RUN(place), TEXT, NULL },
	{ OF_RUN(dry_run), FLAG, NULL },
	{ OF_RUN(yes), FLAG, NULL },
	{ OF_RUN(again), FLAG, NULL },
	{ OF_RUN(force), FLAG, NULL },
	{ OF_RUN(restart), FLAG, NULL },
	{ OF_RUN(packages), FLAG, NULL },
	{ OF_RUN(begun), FLAG, NULL },
	{ OF_RUN(source), TEXT, NULL },
	{ OF_RUN(after_zxid), NUMBER, NULL },
	{ OF_RUN(phase), CHOICE, "none stop replace start serve done" },
	{ OF_RUN(recorded_source), TEXT, NULL },
	{ OF_RUN(recorded_zxid), NUMBER, NULL },
	{ OF_RUN(reconfig), FLAG, NULL },
	{ OF_RUN(has_list), FLAG, NULL },
	{ OF_RUN(version), TEXT, NULL },
	{ OF_RUN(right), CHOICE, "unknown granted denied" },
	{ OF_RUN(error), TEXT, NULL },
	{ OF_RUN(refused), TEXT, NULL },
	{ OF_RUN(sent), IDS, NULL },
	{ 0 },
};

static const struct field host_fields[] = {
	{ OF_HOST(wanted), LINE, NULL },
	{ OF_HOST(applied), LINE, NULL },
	{ OF_HOST(unreachable), FLAG, NULL },
	{ OF_HOST(bare), FLAG, NULL },
	{ OF_HOST(machine), TEXT, NULL },
	{ OF_HOST(state), CHOICE, "unknown stopped rejects empty waiting serving" },
	{ OF_HOST(reason), TEXT, NULL },
	{ OF_HOST(expendable), FLAG, NULL },
	{ OF_HOST(zxid), NUMBER, NULL },
	{ OF_HOST(tree), TEXT, NULL },
	{ OF_HOST(id), IDS, NULL },
	{ OF_HOST(voters), IDS, NULL },
	{ OF_HOST(synced), IDS, NULL },
	{ OF_HOST(link_down), IDS, NULL },
	{ OF_HOST(connecting), IDS, NULL },
	{ OF_HOST(leads), FLAG, NULL },
	{ OF_HOST(term), NUMBER, NULL },
	{ OF_HOST(index), NUMBER, NULL },
	{ OF_HOST(aside), TEXT, NULL },
	{ OF_HOST(target), FLAG, NULL },
	{ OF_HOST(lost), FLAG, NULL },
	{ OF_HOST(first), FLAG, NULL },
	{ OF_HOST(was_lost), FLAG, NULL },
	{ OF_HOST(install), CHOICE, "pending done postponed unreachable" },
	{ OF_HOST(retired), FLAG, NULL },
	{ 0 },
};

static const struct field *find_field(const struct field *field, struct rt_slice key)
{
	for (; field->name != NULL; field++) {
		uint32_t i = 0;
		while (i < key.len && key.p[i] == (field->name[i] == '_' ? '-' : field->name[i]))
			i++;
		if (i == key.len && field->name[i] == 0)
			return field;
	}
	return NULL;
}

static bool parse_ids(const char *text, struct id_set *set)
{
	for (uint64_t id; *(text += strcspn(text, "0123456789")) != 0;) {
		if (!take_number(&text, PLAN_IDS - 1, &id))
			return false;
		id_set_put(set, (int)id, true);
	}
	return true;
}

static bool parse_choice(const char *text, const char *choices, void *ret)
{
	_Static_assert(sizeof(enum plan_goal) == sizeof(unsigned), "an enum is stored as unsigned");
	for (unsigned number = 0; *choices != 0; number++) {
		size_t len = strcspn(choices, " ");
		if (rt_slice_is(rt_slice_of(choices, len), text)) {
			memcpy(ret, &number, sizeof number);
			return true;
		}
		choices += len + (choices[len] == ' ');
	}
	return false;
}

static bool parse_value(const struct field *field, const char *text, void *owner)
{
	void *to = (char *)owner + field->offset;
	switch (field->type) {
	case FLAG:
		*(bool *)to = true;
		return *text == 0;
	case TEXT:
		*(const char **)to = *text != 0 ? text : NULL;
		return true;
	case NUMBER:
		return take_number(&text, INT64_MAX, to) && *text == 0;
	case IDS:
		return parse_ids(text, to);
	case LINE:
		return plan_line_parse(text, to);
	case CHOICE:
		return parse_choice(text, field->choices, to);
	}
	return false;
}

/* NULL if the name is not one word, or there are too many. */
static struct plan_host *find_or_add_host(struct plan_facts *f, const char *name)
{
	for (int i = 0; i < f->host_count; i++)
		if (plan_same_name(rt_slice_str(f->hosts[i].name), rt_slice_str(name)))
			return &f->hosts[i];
	if (f->host_count == PLAN_HOSTS_MAX || *name == 0 || name[strcspn(name, " \t")] != 0)
		return NULL;
	f->hosts[f->host_count] = (struct plan_host){ .name = name };
	return &f->hosts[f->host_count++];
}

static bool parse_fact(const char *line, struct plan_facts *f, struct plan_host **host)
{
	struct rt_slice key = rt_slice_of(line, strcspn(line, " "));
	const char *value = line + key.len + (line[key.len] == ' ');
	if (rt_slice_is(key, "host")) {
		*host = find_or_add_host(f, value);
		return *host != NULL;
	}
	if (rt_slice_is(key, "listed"))
		return f->listed_count < PLAN_MEMBERS_MAX &&
		       plan_line_parse(value, &f->listed[f->listed_count++]);
	const struct field *field = find_field(run_fields, key);
	if (field != NULL)
		return parse_value(field, value, f);
	field = find_field(host_fields, key);
	return field != NULL && *host != NULL && parse_value(field, value, *host);
}

const char *plan_facts_parse(char *text, struct plan_facts *facts)
{
	struct plan_host *host = NULL;
	memset(facts, 0, offsetof(struct plan_facts, hosts));
	while (*text != 0) {
		const char *line = text;
		text += strcspn(text, "\n");
		if (*text != 0)
			*text++ = 0;
		if (*line != 0 && !parse_fact(line, facts, &host))
			return line;
	}
	facts->place = facts->place ?: "DIR";
	return NULL;
}
