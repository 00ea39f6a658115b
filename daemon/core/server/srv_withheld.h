/* Watches whose client may not read what they are about. */
#ifndef PANDO_SRV_WITHHELD_H
#define PANDO_SRV_WITHHELD_H

#include "daemon/core/server/srv_int.h"

/* An event of that type and path is withheld from the watch. */
void withheld_note(struct srv *s, struct watch *w, int32_t type, struct rt_slice path);
/* The watch has come from another connection, of which nothing is known but whether it may read its own node. */
void withheld_renewed(struct srv *s, struct watch *w, bool is_readable);
void withheld_identity_added(struct srv *s, struct srv_conn *c);
void withheld_roles_changed(struct srv *s);
/* The watch is on that node, or is recursive and above it. */
void withheld_acl_changed(struct srv *s, struct watch *w, const struct change_node *node);
/* Call it whenever a node is created or deleted, or gets another ACL. */
void withheld_node_changed(struct srv *s, uint32_t path_hash);
/* Due while `reviews_watches` is set. It may remove watches. */
void withheld_review(struct srv *s, const struct state *view);

#endif
