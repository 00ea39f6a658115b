/* Monitoring: four-letter commands and metrics, as text made from a report (admin_report.h). */
#ifndef PANDO_ADMIN_H
#define PANDO_ADMIN_H

#include <jansson.h>

#include "common/text/word_code.h"
#include "daemon/admin/admin_report.h"
#include "daemon/admin/admin_viewer.h"

/* Clients and agents compare versions with ZooKeeper's; what follows the dash says who really answers. */
#define RUN_VERSION_TEXT "3.8.0-pando-" PANDO_VERSION ", built on " PANDO_BUILD_DATE

#define WORDS_NOT_SERVING "This ZooKeeper instance is not currently serving requests"

enum word_kind { WORD_PLAIN, WORD_GATHER };

struct word {
	char name[5];
	enum word_kind kind;
	bool always; /* is also answered by a server that does not serve clients */
	/* Runs on each shard, to append to `lines` or reset statistics. NULL if the shard's counters are enough. */
	void (*part)(struct srv *shard, struct rt_buf *lines);
	void (*print)(const struct admin_report *r, struct rt_buf *out);
};

/* The command with these four letters (static), or NULL. */
const struct word *words_find(const char *name);

/* Whether 4lw.commands.whitelist lets the command run. */
bool words_allowed(const struct word *word, const struct run_conf *conf);

/* What a command shows of paths, sessions or data, which roles reserve for callers with the monitor right. */
enum word_reveals {
	WORD_REVEALS_NOTHING,
	WORD_REVEALS_CLIENTS, /* in the report's lines; others get its reply without them */
	WORD_REVEALS_ALL,     /* others are refused */
};
enum word_reveals words_reveal(const struct word *word);

/* Whether the command lists the connections, which needs a session unless the viewer sees all. */
bool words_list_clients(const struct word *word);
/* Whether a caller without the monitor right is still shown its own sessions. */
bool words_list_own(const struct word *word);

/* Whether the command changes something: it resets statistics. */
bool words_reset(const struct word *word);

/* Whether the command runs on a server with this status. If not, words_print needs nothing from the
 * shards, and `part` must not be called. */
bool words_available(const struct word *word, const struct node_status *status);

/* Appends the reply to the command, or ZooKeeper's one sentence if the command is not available. */
void words_print(const struct word *word, const struct admin_report *r, struct rt_buf *out);

/* The `part` of the commands that list watches. */
void words_part_watches(struct srv *shard, struct rt_buf *lines);
struct watch_line {
	int64_t session_id;
	struct rt_slice path; /* points into the report */
};
/* The watches that words_part_watches has listed, sorted by path or by session and without duplicates; the caller frees
 * the array. */
size_t words_watches(const struct admin_report *r, bool sort_by_path, struct watch_line **ret);

/* Appends what mntr prints. The report is one for a WORD_GATHER command. */
void metrics_print(const struct admin_report *r, struct rt_buf *out);
/* Adds the same metrics to a JSON object, without zk_, as ZooKeeper's /commands/monitor has them. */
void metrics_add_monitor(const struct admin_report *r, json_t *object);
/* Appends the metrics in Prometheus's text format, version 0.0.4. */
void metrics_print_prometheus(const struct admin_report *r, struct rt_buf *out);
/* Appends only the metrics that etcd has too. The report need not have been gathered from the shards. */
void metrics_print_etcd(const struct admin_report *r, struct rt_buf *out);
/* All samples as JSON; a new reference. */
json_t *metrics_json(const struct admin_report *r);

#endif
