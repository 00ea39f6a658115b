#include <stdlib.h>

#include "tools/pando/lib/four.h"
#include "tools/pando/lib/plan/facts.h"
#include "tools/pando/setup/script_commands.h"

struct value {
	char text[512];
};

static struct value value_of(const struct four *reply, const char *key)
{
	struct value value;
	four_field(reply, key, value.text, sizeof value.text);
	return value;
}

static bool has_value(const struct four *reply, const char *key, const char *text)
{
	return strcmp(value_of(reply, key).text, text) == 0;
}

static void print_if_known(struct out *o, const char *fact, struct value value)
{
	if (*value.text != 0)
		out_fmt(o, "%s %s\n", fact, value.text);
}

static void print_members(struct out *o, const struct four *reply)
{
	print_if_known(o, "voters", value_of(reply, "zk_pando_voters"));
	print_if_known(o, "synced", value_of(reply, "zk_pando_leader"));
	for (int id = 0; id < PLAN_IDS; id++) {
		int64_t state = four_link(reply, id, "state");
		if (state != LINK_UP)
			out_fmt(o, "%s %d\n", state == LINK_DOWN ? "link-down" : "connecting", id);
	}
	if (!has_value(reply, "zk_server_state", "leader"))
		return;
	out_str(o, "leads\n");
	for (int id = 0; id < PLAN_IDS; id++) {
		char key[sizeof "zk_pando_member_-2147483648_state"];
		(void)snprintf(key, sizeof key, "zk_pando_member_%d_state", id);
		if (has_value(reply, key, "synced"))
			out_fmt(o, "synced %d\n", id);
	}
}

static void print_facts(struct out *o, const struct four *reply)
{
	struct value reason = value_of(reply, "Reason");
	bool is_standalone = has_value(reply, "Mode", "standalone");
	if (four_number(reply, "zk_pando_ensemble_id") > 0)
		print_if_known(o, "tree", value_of(reply, "zk_pando_ensemble_id"));
	if (!is_standalone && !has_value(reply, "zk_pando_voters", ""))
		print_if_known(o, "id", value_of(reply, "zk_pando_server_id"));
	if (*reason.text != 0) {
		bool is_empty = reply->code == WORD_CODE_EMPTY;
		out_fmt(o, "state %s\nreason %s\n", is_empty ? "empty" : "waiting", reason.text);
		return;
	}
	if (has_value(reply, "Mode", "")) {
		out_str(o, "state rejects\nreason what answers at its client port is not pandod\n");
		return;
	}
	out_fmt(o, "state serving\nzxid %llu\n", strtoull(value_of(reply, "Zxid").text, NULL, 16));
	if (is_standalone || has_value(reply, "Mode", "observer"))
		out_str(o, "expendable\n");
	if (!is_standalone)
		print_members(o, reply);
}

int script_look(struct app *a, const struct call *c)
{
	struct four *replies;
	int count, r = four_ask(a, "diag", NULL, &replies, &count);
	const struct four *reply = &replies[0];
	for (int i = 1; i < count && !reply->reached; i++)
		reply = &replies[i];
	if (r == OK && reply->answer.len > 0)
		print_facts(&a->out, reply);
	else if (r == OK && reply->reached && !reply->silent)
		out_fmt(&a->out, "state rejects\nreason %s\n", reply->trouble);
	four_done(replies, count);
	return r;
}
