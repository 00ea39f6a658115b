/* pando doctor: verdicts and remedies from what the servers say about themselves. It sends only
 * srvr, mntr, conf and cons, so it changes no data. */
#ifndef PANDO_DOCTOR_H
#define PANDO_DOCTOR_H

#include "tools/pando/admin/health.h"

#define SEE_INCIDENT(title) "see \"" title "\" in docs/operate/incidents.md"
/* The steps depend on whether most members have the wrong tree, or only one. */
#define TWO_TREES_REMEDY                                                                           \
	"stop the writers, and " SEE_INCIDENT(                                                     \
		"A wiped server started its own tree\" or \"Empty members started a new ensemble")

enum verdict { VERDICT_OK, VERDICT_UNKNOWN, VERDICT_WARNING, VERDICT_FAILED };

struct doctor {
	struct app *app;
	bool is_strict;
	struct health health;
	const struct four *conf, *cons; /* one for each server */
	const char *check;              /* the one that is running */
	struct finding *findings;
	size_t count;
};

/* Records a finding about the server at that index, or with -1 about all. remedy is static text,
 * and NULL only for VERDICT_OK. Findings that differ only in their server are merged. */
__attribute__((format(printf, 5, 6))) void doctor_note(struct doctor *d, enum verdict verdict,
	int server, const char *remedy, const char *fmt, ...);

/* Records that a check lacks a server's reply to `command`, with the cause. A server that is down or not serving
 * gets no finding: the check of the members has reported it. */
void doctor_note_no_reply(struct doctor *d, int server, const char *command);

/* Whether the server has reported a version, and that is not pandod's. */
bool doctor_is_zookeeper(const struct doctor *d, int server);

/* Finds a number in a server's mntr; false if it is not there. */
bool doctor_metric(const struct doctor *d, int server, const char *name, double *ret);

/* doctor_health.c: each runs the check that its name says. */
void check_members(struct doctor *d);
void check_log_sync(struct doctor *d);
void check_round_trips(struct doctor *d);
void check_clocks(struct doctor *d);
void check_budgets(struct doctor *d);
void check_clients(struct doctor *d);
void check_backups(struct doctor *d);
void check_history(struct doctor *d);

/* doctor_links.c: likewise. */
void check_links(struct doctor *d);
void check_stalls(struct doctor *d);

/* doctor_config.c: likewise. */
void check_versions(struct doctor *d);
void check_configuration(struct doctor *d);
void check_security(struct doctor *d);

/* doctor_setup.c. It finds the setup directory beside the file in PANDO_CA. */
void check_setup(struct doctor *d);

extern const struct opt doctor_opts[];
/* The command. */
[[nodiscard]] int doctor(struct app *a, const struct call *c);

#endif
