/* Changes, old nodes and gaps as JSON: the keys of `pando -o json`, with the API's forms of values. */
#include "daemon/front/v1/api_history_int.h"

static json_t *text_of(struct rt_buf *text)
{
	json_t *value = os_json_text(rt_slice_of(text->p, text->len));
	rt_buf_done(text);
	return value;
}

static json_t *stat_json(const char *path, const struct pando_stat *s)
{
	uint64_t owner = s->container    ? WIRE_OWNER_CONTAINER
			 : s->ttl_ms > 0 ? WIRE_OWNER_TTL + (uint64_t)s->ttl_ms
					 : (uint64_t)s->ephemeral_owner;
	return api_json_stat(
		rt_slice_str(path), &(struct wire_stat){ s->czxid, s->mzxid, s->ctime, s->mtime,
					    s->version, s->cversion, s->aversion, (int64_t)owner,
					    s->data_length, s->num_children, s->pzxid });
}

static json_t *acl_json(const struct pando_acl *acl)
{
	json_t *list = json_array();
	for (; acl->scheme != NULL; acl++) {
		struct rt_buf text;
		rt_buf_init(&text, SIZE_MAX);
		api_format_acl(
			&text, &(struct wire_acl){ acl->perms,
				       { rt_slice_str(acl->scheme), rt_slice_str(acl->id) } });
		os_json_append(list, text_of(&text));
	}
	return list;
}

static json_t *unknown_json(unsigned unknown)
{
	json_t *list = json_array();
	if (unknown & PANDO_UNKNOWN_DATA)
		os_json_append(list, json_string("data"));
	if (unknown & PANDO_UNKNOWN_CHILDREN)
		os_json_append(list, json_string("children"));
	if (unknown & PANDO_UNKNOWN_SUBTREE)
		os_json_append(list, json_string("subtree"));
	return list;
}

void history_json_set_node(json_t *object, const struct pando_past_node *node, bool with_data)
{
	if (node->unreadable) {
		os_json_set(object, "error", json_string("forbidden"));
		return;
	}
	if (node->unknown != 0)
		os_json_set(object, "unknown", unknown_json(node->unknown));
	if (node->unknown & (PANDO_UNKNOWN_DATA | PANDO_UNKNOWN_SUBTREE)) {
		os_json_set(object, "error", json_string("unknown"));
		return;
	}
	if (with_data)
		api_json_set_data(
			object, (struct rt_slice){ node->data, (uint32_t)node->data_len });
	if (node->acl != NULL)
		os_json_set(object, "acl", acl_json(node->acl));
	os_json_set(object, "stat", stat_json(node->path, node->stat));
}

void history_json_set_version(
	json_t *object, const char *key, const struct pando_past_node *node, bool with_data)
{
	if (node == NULL)
		return;
	json_t *version = json_object();
	history_json_set_node(version, node, with_data);
	os_json_set(object, key, version);
}

static json_t *identities_json(const struct pando_acl *identities)
{
	json_t *list = json_array();
	for (const struct pando_acl *who = identities; who->scheme != NULL; who++)
		os_json_append(
			list, api_json_identity(rt_slice_str(who->scheme), rt_slice_str(who->id)));
	return list;
}

static json_t *fold_json(const struct pando_fold *fold)
{
	json_t *object = json_object();
	os_json_set(object, "count", json_integer(fold->count));
	os_json_set(object, "lastZxid", json_integer(fold->last_zxid));
	os_json_set(object, "lastTime", json_integer(fold->last_time_ms));
	os_json_set(object, "ofSiblings", json_boolean(fold->of_siblings));
	os_json_set(object, "otherAuthors", json_boolean(fold->has_other_authors));
	return object;
}

static void set_author(json_t *object, const struct pando_change *change)
{
	if (change->session_id != 0)
		os_json_set(object, "session", api_json_session(change->session_id));
	if (change->address != NULL)
		os_json_set(object, "address", os_json_text(rt_slice_str(change->address)));
	os_json_set(object, "identities", identities_json(change->identities));
	os_json_set(object, "redacted", json_boolean(change->redacted));
	os_json_set(object, "http", json_boolean(change->http));
}

json_t *history_json_summary(const struct pando_change *change)
{
	json_t *object = json_object();
	os_json_set(object, "zxid", json_integer(change->zxid));
	os_json_set(object, "index", json_integer(change->index));
	os_json_set(object, "time", json_integer(change->time_ms));
	os_json_set(object, "event", json_string(past_kind_name(change->kind)));
	os_json_set(object, "cause", json_string(past_cause_name(change->cause)));
	if (change->kind == PANDO_CHANGE_DELETED)
		os_json_set(
			object, "ending", json_string(past_ending_name(past_ending_of(change))));
	if (change->path != NULL)
		os_json_set(object, "path", os_json_text(rt_slice_str(change->path)));
	set_author(object, change);
	if (change->command != NULL) {
		json_t *command = json_object();
		os_json_set(command, "id", json_string(past_id_format(past_id_of(change)).text));
		os_json_set(command, "verb", json_string(change->command->verb));
		os_json_set(object, "command", command);
	}
	if (change->member >= 0)
		os_json_set(object, "member", json_integer(change->member));
	if (change->timeout_ms > 0)
		os_json_set(object, "timeoutMs", json_integer(change->timeout_ms));
	if (change->silence_ms >= 0)
		os_json_set(object, "silenceMs", json_integer(change->silence_ms));
	if (change->fold != NULL)
		os_json_set(object, "fold", fold_json(change->fold));
	struct rt_buf text;
	rt_buf_init(&text, SIZE_MAX);
	past_describe(&text, change);
	os_json_set(object, "text", text_of(&text));
	return object;
}

json_t *history_json_change(const struct pando_change *change, bool with_data)
{
	json_t *object = history_json_summary(change);
	history_json_set_version(object, "before", change->before, with_data);
	history_json_set_version(object, "after", change->after, with_data);
	return object;
}

json_t *history_json_gap(const struct pando_gap *gap)
{
	json_t *object = json_object();
	if (gap->path != NULL && gap->path[0] != 0)
		os_json_set(object, "path", os_json_text(rt_slice_str(gap->path)));
	os_json_set(object, "afterZxid", json_integer(gap->after_zxid));
	os_json_set(object, "afterTime", json_integer(gap->after_time_ms));
	if (!gap->is_open) {
		os_json_set(object, "lastZxid", json_integer(gap->last_zxid));
		os_json_set(object, "lastTime", json_integer(gap->last_time_ms));
	}
	os_json_set(object, "reason", json_string(past_gap_name(gap->reason)));
	os_json_set(object, "text", json_string(past_gap_text(gap->reason)));
	return object;
}

void history_json_set_authors(json_t *object, const struct past_authors *authors)
{
	json_t *list = json_array();
	for (size_t i = 0; i < authors->count; i++) {
		const struct past_author *author = &authors->all[i];
		json_t *one = json_object();
		os_json_set(one, "text", os_json_text(rt_slice_str(author->text)));
		if (author->session_id != 0)
			os_json_set(one, "session", api_json_session(author->session_id));
		os_json_set(one, "identities", identities_json(author->identities));
		os_json_set(one, "redacted", json_boolean(author->redacted));
		os_json_set(one, "changes", json_integer(author->change_count));
		os_json_append(list, one);
	}
	os_json_set(object, "authors", list);
	os_json_set(object, "authorsComplete", json_boolean(!authors->incomplete));
}
