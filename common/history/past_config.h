/* Keeping a configuration's history true (common/settings/settings_record.h). A rollback rebuilds each layer from its
 * newest record. So if a plan takes a layer back to before a record that stays, it must add a record of its own, or the
 * next rollback would bring the undone values back. That happens in the transaction that writes the layer. */
#ifndef PANDO_PAST_CONFIG_H
#define PANDO_PAST_CONFIG_H

#include "common/history/past_survey.h"

/* A sequential node. */
struct past_record {
	char *path; /* without its number */
	char *data;
	size_t data_len;
	struct pando_acl *acl; /* NULL: open to all */
};

/* Starts zeroed. */
struct past_config {
	bool is_concerned;           /* the plan writes a recorded layer, or skips one */
	size_t recorded_count;       /* steps */
	struct past_record *records; /* of one transaction */
	size_t record_count;

	/* Private. */
	struct past_places places;
	size_t next_step;
	char *history; /* the directory that is being read */
	bool has_seen_history, is_history_gone;
};

/* Returns the next directory that may have records of the plan's layers, whose changes since the plan's old state go to
 * past_config_take: newest first, and with data. After the last it sets the steps' is_recorded, and returns NULL. */
const char *past_config_next(struct past_config *config, struct past_plan *plan);
void past_config_take(struct past_config *config, const struct pando_change *change);

/* Who makes a record, and why. */
struct past_record_notes {
	const char *who, *why;
	bool has_login; /* as for common_acl_list */
};

/* Replaces config.records with those for the steps of one transaction: one for each root. */
void past_config_record(struct past_config *config, const struct past_step *steps, size_t count,
	const struct past_record_notes *notes);
/* Leaves it zeroed. */
void past_config_done(struct past_config *config);

#endif
