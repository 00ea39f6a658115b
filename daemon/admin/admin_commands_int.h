/* The steps of the commands that list clients (admin_clients.c) and members (admin_ensemble.c), for
 * the table in admin_commands.c. */
#ifndef PANDO_ADMIN_COMMANDS_INT_H
#define PANDO_ADMIN_COMMANDS_INT_H

#include "daemon/admin/admin_commands.h"
#include "daemon/os/os_json.h"

/* A JSON string from a format of rt_buf_fmt. */
__attribute__((format(printf, 1, 2))) json_t *command_text(const char *fmt, ...);

static inline void set_number(json_t *object, const char *key, uint64_t number)
{
	os_json_set(object, key, json_integer((json_int_t)number));
}

/* Appends the bytes so that rt_get_slice can read them. */
static inline void put_counted(struct rt_buf *out, struct rt_slice text)
{
	uint8_t length[4];
	rt_store32(length, text.len);
	rt_buf_put(out, length, sizeof length);
	rt_buf_slice(out, text);
}

/* Each is the `part`, `capture` or `fill` of the commands that its name says. */
void part_connections(struct srv *shard, struct rt_buf *lines);
void capture_dump(const struct admin_report *r, struct command_page page, struct rt_buf *out);
void capture_sessions(const struct admin_report *r, struct command_page page, struct rt_buf *out);
void capture_members(const struct admin_report *r, struct command_page page, struct rt_buf *out);
void fill_connections(const struct command_input *in, json_t *reply);
void fill_brief_connections(const struct command_input *in, json_t *reply);
void fill_dump(const struct command_input *in, json_t *reply);
void fill_sessions(const struct command_input *in, json_t *reply);
void fill_watches(const struct command_input *in, json_t *reply);
void fill_watches_by_path(const struct command_input *in, json_t *reply);
void fill_leader(const struct command_input *in, json_t *reply);
void fill_members(const struct command_input *in, json_t *reply);
void fill_observers(const struct command_input *in, json_t *reply);
void fill_voting_view(const struct command_input *in, json_t *reply);
void fill_zabstate(const struct command_input *in, json_t *reply);

#endif
