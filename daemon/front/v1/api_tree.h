/* A look at this member's tree that costs no request. */
#ifndef PANDO_API_TREE_H
#define PANDO_API_TREE_H

#include <stdbool.h>
#include <stdint.h>

struct api;

struct api_glance {
	bool exists, is_container, is_key;
	bool has_secret; /* as guard_sees_secret says */
	int32_t version;
	int64_t mzxid;
	/* Why nobody may delete the node, or set it; or NULL. Static, and no secret from a reader of the node. */
	const char *undeletable, *unsettable;
};

/* It checks no permission, so its result may steer a request but must not be shown. */
struct api_tree {
	struct api_glance (*glance)(void *arg, const char *path);
	/* Whether somebody has ended the session, which now waits for its timeout. */
	bool (*is_ending)(void *arg, int64_t session_id);
	/* Whether roles are enforced, and this member has the leader that it takes to check a login without delay. */
	bool (*checks_logins)(void *arg);
	void *arg;
};

/* Call it before the first request. */
void api_set_tree(struct api *api, struct api_tree tree);

#endif
