#include "daemon/core/server/srv_copies.h"

#include "common/secrets/cipher_text.h"
#include "schema/runtime/rt_auto.h"

/* A reply has about 1 MB of records, whose layers are about as large as their copies. */
#define WORK_BYTES_MAX (16u << 20)

static bool contains(struct rt_slice text, const char *part)
{
	return text.len > 0 && memmem(text.p, text.len, part, strlen(part)) != NULL;
}

bool copies_is_directory(struct rt_slice path)
{
	uint32_t len = sizeof "/history" - 1;
	return path.len >= len && memcmp(path.p + path.len - len, "/history", len) == 0;
}

bool copies_need_view(int32_t op, struct rt_slice body)
{
	return contains(body, op == WIRE_OP_PANDO_CHILDREN_PAGE ? "/history" : "/history/change-");
}

/* ---- The text of a layer; see settings_layers.h ---- */

static bool take_line(struct rt_slice *rest, struct rt_slice *ret)
{
	if (rest->len == 0)
		return false;
	const uint8_t *end = memchr(rest->p, '\n', rest->len);
	*ret = rt_slice_of(rest->p, end != NULL ? (size_t)(end - rest->p) : rest->len);
	size_t taken = ret->len + (end != NULL);
	*rest = rt_slice_of(rest->p + taken, rest->len - taken);
	return true;
}

static struct rt_slice trimmed(const uint8_t *start, const uint8_t *end)
{
	while (start < end && *start <= ' ')
		start++;
	while (end > start && end[-1] <= ' ')
		end--;
	return rt_slice_of(start, (size_t)(end - start));
}

static bool split_pair(struct rt_slice line, struct rt_slice *ret_key, struct rt_slice *ret_value)
{
	size_t at = 0;
	while (at < line.len && line.p[at] != '=')
		at += line.p[at] == '\\' ? 2 : 1;
	if (at >= line.len)
		return false;
	*ret_key = trimmed(line.p, line.p + at);
	*ret_value = trimmed(line.p + at + 1, line.p + line.len);
	return true;
}

static bool is_secret(struct rt_slice value)
{
	return cipher_is_secret((const char *)value.p, value.len);
}

/* Spring's encrypted values have the mark too. */
static bool is_clear(struct rt_slice value)
{
	size_t len = strlen(CIPHER_MARK);
	return value.len > 0 && (value.len < len || memcmp(value.p, CIPHER_MARK, len) != 0);
}

/* Whether a past text of a layer has a clear value for a key that is encrypted in the present one. */
static bool reveals_secret(struct copies *k, struct rt_slice past, struct rt_slice present)
{
	k->work_bytes += present.len;
	if (!contains(present, CIPHER_PREFIX))
		return false;
	AUTO(rt_buf_done) struct rt_buf secrets = { .max = SIZE_MAX };
	struct rt_slice line, key, value;
	while (take_line(&present, &line))
		if (split_pair(line, &key, &value) && is_secret(value))
			rt_buf_put(&secrets, &key, sizeof key);
	const struct rt_slice *keys = (const void *)secrets.p;
	size_t count = secrets.len / sizeof key;
	bool reveals = false;
	while (!reveals && take_line(&past, &line)) {
		if (!split_pair(line, &key, &value) || !is_clear(value))
			continue;
		k->work_bytes += count;
		reveals = k->work_bytes > WORK_BYTES_MAX;
		for (size_t i = 0; !reveals && i < count; i++)
			reveals = rt_slice_eq(keys[i], key);
	}
	return reveals;
}

/* ---- Records; see settings_record.h ---- */

static bool is_heading(struct rt_slice line)
{
	return line.len > 2 && line.p[0] == '[' && line.p[line.len - 1] == ']';
}

/* Takes the next layer's name and text from the rest of a record. */
static bool take_section(
	struct rt_slice *rest, struct rt_slice *ret_name, struct rt_slice *ret_text)
{
	struct rt_slice line;
	do {
		if (!take_line(rest, &line))
			return false;
	} while (!is_heading(line));
	*ret_name = rt_slice_of(line.p + 1, line.len - 2);
	const uint8_t *start = rest->p;
	for (struct rt_slice ahead = *rest; take_line(&ahead, &line) && !is_heading(line);)
		*rest = ahead;
	*ret_text = rt_slice_of(start, (size_t)(rest->p - start));
	return true;
}

static bool hides_record(struct copies *k, struct rt_slice root, struct rt_slice data, bool is_past)
{
	AUTO(rt_buf_done) struct rt_buf path = { .max = SIZE_MAX };
	struct rt_slice name, text;
	bool hides = false;
	k->work_bytes += data.len;
	while (!hides && k->work_bytes <= WORK_BYTES_MAX && take_section(&data, &name, &text)) {
		rt_buf_clear(&path);
		rt_buf_slice(&path, root);
		rt_buf_str(&path, "/layers/");
		rt_buf_slice(&path, name);
		k->work_bytes += path.len;
		const struct znode *layer = state_find(k->view, rt_buf_view(&path));
		if (layer == NULL)
			continue;
		struct access_acl acl = state_acl(k->view, layer);
		k->work_bytes += acl.entries.len;
		hides = !conn_may(k->s, k->c, WIRE_PERM_READ, rt_buf_view(&path), acl) ||
			(is_past && reveals_secret(k, text, state_node_data(layer)));
	}
	return hides || k->work_bytes > WORK_BYTES_MAX;
}

const struct node_image *copies_guard(
	struct copies *k, struct rt_slice path, const struct node_image *n, struct node_image *room)
{
	size_t root_len;
	if (n == NULL || !cipher_path_is_record((const char *)path.p, path.len, &root_len))
		return n;
	ASSERT(k->view != NULL); /* copies_need_view */
	uint64_t work_before = k->work_bytes;
	bool hides = hides_record(k, rt_slice_of(path.p, root_len), n->data, false);
	k->s->turn_bytes += k->work_bytes - work_before;
	if (!hides)
		return n;
	*room = *n;
	room->acl = (struct access_acl){ 0 };
	return room;
}

bool copies_hide_past(struct copies *k, struct rt_slice path, struct rt_slice data)
{
	size_t root_len;
	if (!is_clear(data) || conn_caller(k->s, k->c)->is_super)
		return false;
	if (cipher_path_is_record((const char *)path.p, path.len, &root_len))
		return hides_record(k, rt_slice_of(path.p, root_len), data, true);
	const struct znode *live = state_find(k->view, path);
	if (live == NULL)
		return false;
	if (!cipher_path_is_layer((const char *)path.p, path.len, &root_len))
		return is_secret(state_node_data(live));
	return k->work_bytes > WORK_BYTES_MAX || reveals_secret(k, data, state_node_data(live));
}
