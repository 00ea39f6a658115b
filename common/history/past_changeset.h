/* Listing what was done in part of the tree, as changesets that can each be undone by an id.
 *
 * A changeset is a recorded command, or else a run of one session's transactions. Those of a run make one kind of
 * change to different nodes without a pause, or delete one subtree. Clients without a session cannot be told apart, so
 * each of their transactions is a changeset. */
#ifndef PANDO_PAST_CHANGESET_H
#define PANDO_PAST_CHANGESET_H

#include "common/history/past_rule.h"
#include "common/history/past_survey.h"
#include "common/history/past_undo.h"

/* The lasting changes of one changeset, as far as they were seen. Starts zeroed. */
struct past_changeset {
	struct past_who who; /* with its id */
	char *author;        /* from past_author_text */
	char *client;        /* who.text */
	char *verb;          /* NULL without a record */
	uint32_t origin;
	char *address; /* NULL if it is redacted */
	struct pando_acl *identities;
	/* The common ancestor of its nodes; NULL while it has none. The server's own count only without others. */
	char *top;
	int64_t first_zxid, last_zxid, first_ms, last_ms;
	size_t created, deleted, changed; /* outside /zookeeper */
	unsigned system;                  /* bits of enum past_system */
	char *roles;                      /* from past_changeset_explain_roles, or NULL */
	bool has_several_nodes;
	/* False if it only prepared for the newest changeset, for example by creating the nodes changed there. */
	bool stands_apart;
	/* In a listing: how many earlier changesets like it its line stands for, and when the oldest was. */
	size_t repeat_count;
	int64_t repeated_since_ms;
	struct past_places paths; /* private: by whether it deleted them */
};

/* Begins the changeset of this id and of the change's author. It does not count the change. */
void past_changeset_init(
	struct past_changeset *changeset, struct past_id id, const struct pando_change *change);
/* Counts one of the changeset's lasting changes. They may come in any order. */
void past_changeset_count(struct past_changeset *changeset, const struct pando_change *change);
/* Likewise for any change in /zookeeper. */
void past_changeset_count_system(
	struct past_changeset *changeset, const struct pando_change *change);
/* A listing reads no data, so it takes another query to learn how a changeset has changed the roles. Give this each
 * change of POLICY_PATH in its range of zxids, with the data. */
void past_changeset_explain_roles(
	struct past_changeset *changeset, const struct pando_change *change);
/* Adds the changes of another, which has some. A range grows to cover them. */
void past_changeset_merge(struct past_changeset *changeset, const struct past_changeset *other);
static inline size_t past_changeset_size(const struct past_changeset *changeset)
{
	return changeset->created + changeset->deleted + changeset->changed;
}
/* A number that is the same for changesets with the same kinds of change. */
unsigned past_changeset_kinds(const struct past_changeset *changeset);
/* For past_changeset_done. */
struct past_changeset past_changeset_copy(const struct past_changeset *changeset);
/* Appends "mv: created 2 and deleted 2 nodes in /app" or "changed /app/rate", unescaped. */
void past_changeset_describe(struct rt_buf *out, const struct past_changeset *changeset);
void past_changeset_done(struct past_changeset *changeset);

/* Starts zeroed. */
struct past_changesets {
	bool has_chroot;             /* set by the caller: /zookeeper is an ordinary node */
	struct past_changeset **all; /* by their last changes, newest first */
	size_t count;

	/* Private. */
	void *latest; /* the changeset that was last met of each command and session */
	struct past_changeset pending; /* the current transaction */
	bool pending_is_foreign;       /* it has the id of a later command, but another author */
	struct rt_buf paths;           /* its changes: a byte for the kind, the path, and a zero */
	size_t path_bytes;             /* of all changesets' paths */
	struct past_places parents;    /* of ephemeral nodes, by their sessions */
};

/* Whether the change would begin the newest changeset, but might only be a client creating a parent node that it needs.
 * The caller then leaves it out if past_recreates_parent says so. */
bool past_changesets_needs_parent_check(
	const struct past_changesets *changesets, const struct pando_change *change);
/* Given two successive changes of one node: whether the later only puts back a parent that another had deleted. */
bool past_recreates_parent(const struct pando_change *earlier, const struct pando_change *later);

/* Takes the changes newest first. After the last one, past_changesets_end completes the list. */
void past_changesets_add(struct past_changesets *changesets, const struct pando_change *change);
void past_changesets_end(struct past_changesets *changesets);
/* The newest changeset, as far as it has been taken; NULL if there is none yet. */
static inline const struct past_changeset *past_changesets_newest(
	const struct past_changesets *changesets)
{
	return changesets->count > 0             ? changesets->all[0]
	       : changesets->pending.top != NULL ? &changesets->pending
						 : NULL;
}
/* Removes the changesets that can no longer grow at this change, except the newest, and shows each to `take`. */
void past_changesets_retire(struct past_changesets *changesets, const struct pando_change *change,
	void (*take)(void *arg, const struct past_changeset *changeset), void *arg);
void past_changesets_done(struct past_changesets *changesets);

/* Whether somebody who asks for an undo may mean this earlier changeset instead of the newest. */
bool past_changeset_is_candidate(
	const struct past_changeset *changeset, const struct past_changeset *newest);

#endif
