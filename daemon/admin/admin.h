/* Monitoring: four-letter commands and metrics, as text made from a report (admin_report.h). */
#ifndef PANDO_ADMIN_H
#define PANDO_ADMIN_H

#include "daemon/admin/admin_report.h"

/* Clients and agents compare versions with ZooKeeper's; what follows the dash says who really answers. */
#define RUN_VERSION_TEXT "3.8.0-pando-" PANDO_VERSION ", built from source"

enum word_kind { WORD_PLAIN, WORD_GATHER };

struct word {
	char name[5];
	enum word_kind kind;
	/* what each shard does for it: adds to lines, or begins something anew; NULL when its numbers are enough */
	void (*part)(struct srv *shard, struct rt_buf *lines);
	void (*print)(const struct admin_report *r, struct rt_buf *out);
};

/* The command with these four letters (static), or NULL. */
const struct word *words_find(const char *name);

/* Appends what mntr prints. The report is one for a WORD_GATHER command. */
void metrics_print(const struct admin_report *r, struct rt_buf *out);

#endif
