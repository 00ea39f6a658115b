/* What a member's files say about the ensemble: whether its log is a standalone server's, and the
 * lines that it writes to dynamicConfigFile. */
#include <stdcountof.h>

#include "tests/unit/unit.h"

#include "daemon/disk/data/data.h"
#include "tests/lib/c/make.h"
#include "tests/lib/c/sim_vfs.h"

#define DIRECTORY "/none/data"
#define THREE "serverId=1\nserver.1=a:1\nserver.2=b:1\nserver.3=c:1\ndataDir=" DIRECTORY

/* Records of server 1: v its vote for itself in a new term, f a vote for server 2, n the NOOP that
 * begins the term, w a write, m a member list. A blank is a sync. */
static const struct {
	const char *log;
	bool standalone;
} logs[] = {
	{ "vn w w", true },
	{ "vn w vnw", true },
	{ "vn w v n", true },    /* it stopped when it had just begun to grow */
	{ "v n w", false },      /* the first leader, or a candidate that lost */
	{ "fn w", false },       /* a follower */
	{ "fn w v", false },     /* that has campaigned since */
	{ "fn w v n w", false }, /* and has won */
	{ "vn m w", false },
};

static void make_entry(struct rt_buf *b, char letter)
{
	rt_buf_clear(b);
	if (letter == 'w')
		make_open(b, 0, &(struct disk_entry_session_open){ .timeout_ms = 1000 });
	else
		make_noop(b, 0);
	if (letter != 'm')
		return;
	const struct raft_member two[] = { { .id = 1, .votes = RAFT_VOTER },
		{ .id = 2, .votes = RAFT_VOTER } };
	b->p[0] = DISK_ENTRY_KIND_MEMBERS;
	raft_members_encode(b, two, 2, false);
}

static void write_log(const struct store_fs *fs, const char *letters)
{
	struct store_log_options options = { .create = true,
		.segment_bytes = 1 << 16,
		.ids = { .server_id = 1, .ensemble_id = { 1 }, .folder_id = { 2 } } };
	struct store_log *log;
	struct store_log_tail tail;
	struct rt_err why;
	ck_assert_int_eq(store_log_open(fs, DIRECTORY, &options, &log, &tail, &why), 0);
	struct store_log_record record = { .kind = DISK_RECORD_KIND_ENTRY };
	struct rt_buf entry;
	rt_buf_init(&entry, 1000);
	for (const char *c = letters; *c != '\0'; c++) {
		if (*c == ' ') {
			ck_assert_int_eq(store_log_flush(log), 0);
		} else if (*c == 'v' || *c == 'f') {
			struct disk_hard_state hs = { .term = ++record.term,
				.vote = *c == 'v' ? 2 : 3 };
			ck_assert_int_eq(store_log_hard_state(log, &hs), 0);
		} else {
			make_entry(&entry, *c);
			record.index++;
			record.payload = make_slice(&entry);
			ck_assert_int_eq(store_log_append(log, &record, 1), 0);
		}
	}
	ck_assert_int_eq(store_log_flush(log), 0);
	store_log_close(log);
	rt_buf_done(&entry);
}

TEST(test_only_a_standalone_server_becomes_the_sole_voter, .to = (int)countof(logs))
{
	struct sim_disk disk;
	struct sim_vfs vfs;
	struct run_conf conf;
	struct rt_err why;
	static struct data data;
	sim_disk_init(&disk);
	struct store_fs fs = sim_disk_fs(&disk);
	write_log(&fs, logs[_i].log);
	sim_vfs_init(&vfs, &disk);
	run_conf_defaults(&conf);
	ck_assert_int_eq(
		run_conf_parse_text(&conf, "zoo.cfg", THREE, strlen(THREE), NULL, &why), 0);
	ck_assert_int_eq(run_conf_finish(&conf, NULL, &why), 0);
	data_init(&data, &conf, &fs, NULL);
	data.vfs = vfs.name;
	ck_assert_msg(start_recover(&data, &why) == 0, "%s", why.text);
	struct node_event start = start_event(&data);
	node_step(data.node, &start);
	struct node_status st;
	node_status(data.node, &st);
	ck_assert(st.members[0].votes);
	ck_assert_int_eq(st.members[1].votes, !logs[_i].standalone);
	data_done(&data);
	run_conf_done(&conf);
	sim_vfs_done(&vfs);
	sim_disk_done(&disk);
}

static const struct {
	const char *conf;
	uint32_t id;
	const char *written;
} lines[] = {
	{ "server.1=a:1:2;3", 1, "server.1=b:4:5:observer;0.0.0.0:6\n" },
	{ "server.1=0.0.0.0:1:2;3", 1, "server.1=0.0.0.0:4:5:observer;0.0.0.0:6\n" },
	{ "server.1=a:1:2\nclientPort=3", 1, "server.1=b:4:5:observer\n" },
	{ "server.1=a:1:2\nclientPort=6", 1, "server.1=b:4:5:observer;0.0.0.0:6\n" },
	{ "server.1=0.0.0.0:1:2\nclientPort=3", 2, "server.2=b:4:5:observer;0.0.0.0:6\n" },
};

static void assert_rewritten(const char *text, uint32_t id, const char *listed, const char *written)
{
	struct run_conf conf;
	struct rt_err why;
	struct rt_buf out;
	run_conf_defaults(&conf);
	ck_assert_int_eq(run_conf_parse_text(&conf, "zoo.cfg", text, strlen(text), NULL, &why), 0);
	ck_assert_int_eq(run_conf_set(&conf, "dataDir=/nonexistent", NULL, &why), 0);
	ck_assert_int_eq(run_conf_finish(&conf, NULL, &why), 0);
	rt_buf_init(&out, 1000);
	run_conf_print_dynamic_line(&conf, id, rt_slice_str(listed), &out);
	rt_buf_char(&out, '\0');
	ck_assert_str_eq((const char *)out.p, written);
	rt_buf_done(&out);
	run_conf_done(&conf);
}

TEST(test_rewritten_line_lets_the_server_start_again, .to = (int)countof(lines))
{
	assert_rewritten(lines[_i].conf, lines[_i].id, "b:4:5:observer;6", lines[_i].written);
}

TEST(test_another_members_wildcard_does_not_replace_its_address)
{
	assert_rewritten("serverId=1\nserver.1=a:1:2;3\nserver.2=c:4:5", 2, "0.0.0.0:4:5",
		"server.2=c:4:5:participant\n");
}
