/* Who made a change, and whose changes a restore reverses. */
#include <stdlib.h>
#include <string.h>

#include "common/history/past_undo.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"

enum { SESSION_DIGITS_MAX = 16 };

bool past_parse_who(const char *text, struct past_who *ret)
{
	const char *colon = strchr(text, ':');
	int64_t session_id = 0;
	if (strncmp(text, "0x", 2) == 0) {
		size_t digits = strspn(text + 2, "0123456789abcdefABCDEF");
		if (digits <= SESSION_DIGITS_MAX && text[2 + digits] == 0)
			session_id = (int64_t)strtoull(text, NULL, 16);
	}
	if (session_id == 0 && (colon == NULL || colon == text || colon[1] == 0))
		return false;
	*ret = (struct past_who){ text, session_id, .kind = PAST_WHO_NAMED };
	return true;
}

static char *text_of(void (*put)(struct rt_buf *, const struct pando_change *),
	const struct pando_change *change)
{
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	put(&text, change);
	return rt_buf_text(&text);
}

char *past_author_text(const struct pando_change *change)
{
	return text_of(past_put_author, change);
}

char *past_client_text(const struct pando_change *change)
{
	return change->redacted ? NULL : text_of(past_put_client, change);
}

static enum past_match match_id(const struct past_who *who, const struct pando_change *change)
{
	if (!past_id_covers(who->id, change))
		return PAST_BY_OTHER;
	if (change->zxid == who->zxid ||
		(who->session_id != 0 && change->session_id == who->session_id))
		return PAST_BY_AUTHOR;
	if (!who->id.is_command)
		return PAST_BY_OTHER;
	char *text = who->text != NULL ? past_client_text(change) : NULL;
	if (text == NULL)
		return PAST_BY_REDACTED;
	bool is_same = strcmp(text, who->text) == 0;
	rt_free(text);
	return is_same ? PAST_BY_AUTHOR : PAST_BY_OTHER;
}

enum past_match past_match_who(const struct past_who *who, const struct pando_change *change)
{
	if (change->cause != PANDO_CAUSE_REQUEST && change->cause != PANDO_CAUSE_LEASE_REVOKED)
		return PAST_BY_OTHER;
	if (who->kind == PAST_WHO_ID)
		return match_id(who, change);
	if (who->session_id != 0)
		return change->session_id == who->session_id ? PAST_BY_AUTHOR : PAST_BY_OTHER;
	if (who->kind == PAST_WHO_ANYBODY)
		return PAST_BY_AUTHOR;
	if (change->redacted)
		return PAST_BY_REDACTED;
	if (change->address != NULL && strncmp(who->text, "ip:", 3) == 0 &&
		strcmp(who->text + 3, change->address) == 0)
		return PAST_BY_AUTHOR;
	for (const struct pando_acl *one = change->identities; one->scheme != NULL; one++) {
		size_t len = strlen(one->scheme);
		if (strncmp(who->text, one->scheme, len) == 0 && who->text[len] == ':' &&
			strcmp(who->text + len + 1, one->id) == 0)
			return PAST_BY_AUTHOR;
	}
	return PAST_BY_OTHER;
}

static const char *put_text(char **at, const char *text)
{
	size_t size = strlen(text) + 1;
	const char *copy = memcpy(*at, text, size);
	*at += size;
	return copy;
}

struct pando_acl *past_copy_acl(const struct pando_acl *acl)
{
	if (acl == NULL)
		return NULL;
	size_t count = 0, text_bytes = 0;
	for (; acl[count].scheme != NULL; count++)
		text_bytes += strlen(acl[count].scheme) + strlen(acl[count].id) + 2;
	struct pando_acl *copy = rt_calloc(1, (count + 1) * sizeof *copy + text_bytes);
	char *text = (char *)(copy + count + 1);
	for (size_t i = 0; i < count; i++) {
		copy[i].perms = acl[i].perms;
		copy[i].scheme = put_text(&text, acl[i].scheme);
		copy[i].id = put_text(&text, acl[i].id);
	}
	return copy;
}

static int by_text(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

void past_authors_init(
	struct past_authors *authors, const struct past_plan *plan, const struct past_who *only)
{
	*authors = (struct past_authors){ .all = rt_calloc(PAST_AUTHORS_MAX, sizeof *authors->all),
		.only = only,
		.paths = rt_calloc(plan->write_count + 1, sizeof *authors->paths),
		.path_count = plan->write_count };
	for (size_t i = 0; i < plan->write_count; i++)
		authors->paths[i] = plan->steps[i].path;
	qsort(authors->paths, authors->path_count, sizeof *authors->paths, by_text);
}

/* NULL if the list is full. */
static struct past_author *author_of(
	struct past_authors *authors, const struct pando_change *change)
{
	char *text = past_author_text(change);
	size_t at = 0;
	while (at < authors->count && strcmp(authors->all[at].text, text) != 0)
		at++;
	if (at == authors->count && at < PAST_AUTHORS_MAX)
		authors->all[authors->count++] = (struct past_author){
			.text = text,
			.session_id = change->cause == PANDO_CAUSE_REQUEST ? change->session_id : 0,
			.identities = past_copy_acl(change->identities),
			.redacted = change->redacted && change->cause == PANDO_CAUSE_REQUEST,
		};
	else
		rt_free(text);
	return at < authors->count ? &authors->all[at] : NULL;
}

void past_authors_add(struct past_authors *authors, const struct pando_change *change)
{
	const struct pando_fold *fold = change->fold;
	const struct pando_past_node *node = change->after != NULL ? change->after : change->before;
	bool is_key = node != NULL && node->key_role == PANDO_ROLE_KEY;
	bool is_written =
		(is_key || change->kind == PANDO_CHANGE_ACL || past_interferes(change, false)) &&
		bsearch(&change->path, authors->paths, authors->path_count, sizeof *authors->paths,
			by_text) != NULL;
	/* Which nodes a fold of siblings has changed is unknown. */
	if (fold != NULL)
		authors->incomplete |= is_written ? fold->has_other_authors : fold->of_siblings;
	if (!is_written ||
		(authors->only != NULL && past_match_who(authors->only, change) != PAST_BY_AUTHOR))
		return;
	struct past_author *author = author_of(authors, change);
	if (author != NULL)
		author->change_count += 1 + (fold != NULL ? fold->count : 0);
	else
		authors->incomplete = true;
}

void past_authors_done(struct past_authors *authors)
{
	for (size_t i = 0; i < authors->count; i++) {
		rt_free(authors->all[i].text);
		rt_free(authors->all[i].identities);
	}
	rt_free(authors->all);
	rt_free(authors->paths);
	*authors = (struct past_authors){ 0 };
}
