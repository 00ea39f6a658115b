/* Servers of another ensemble that have this one as a member. That happens when this server was
 * wiped, could reach nobody, and began a tree of its own; or when a server line names the wrong host.
 *
 * K1  a server that decides alone stops serving when an ensemble with a quorum claims it: it cannot
 *     know that it was not wiped, and clients of both would hold the same locks
 * K2  an ensemble of several voters never stops for a claim, nor does a server that claims the
 *     other in turn: whoever can connect must not be able to stop it. It reports the claim
 * K3  a stop lasts, also over a start on the same directory, until an administrator ends it
 * K4  a restored or imported tree is unconfirmed, and not served, until a majority of the configured voters
 *     has joined its ensemble: the operator may have done the same on other members. node_admit.c admits
 *     nobody before that. It is confirmed once that many have the tree and vote. Only this server knows, so until
 *     then it neither hands the lead over nor votes for another, and it gives those votes all at once.
 *     Nor does it answer a read, so that no other member becomes ready */
#include "daemon/core/node/node_int.h"

#define REPORT_MS 10000 /* a refused server calls again within a few seconds */

void claims_note(struct node *n, uint32_t server_id, bool with_quorum)
{
	struct node_claims *c = &n->claims;
	c->server_id = server_id;
	c->until_ms = n->now_ms + REPORT_MS;
	bool decides_alone = n->votes && n->voters == 0;
	bool mutual = members_place(n, server_id) < n->member_count;
	/* A joining server may be replaying an old member list, in which it is the only voter. */
	if (with_quorum && decides_alone && !mutual && !n->now.mending)
		c->stopped = true; /* K1 */
}

bool claims_await_more(const struct node *n, uint32_t others)
{
	return n->claims.unconfirmed && (others == 0 || others < n->config.configured_voters / 2);
}

void claims_confirm(struct node *n)
{
	if (!n->claims.unconfirmed ||
		claims_await_more(n, (uint32_t)__builtin_popcountll(n->voters)))
		return;
	n->claims.unconfirmed = false;
	if (n->leads) {
		sessions_lead(n); /* only now can clients come back */
		ttl_lead(n);
	}
}

void claims_status(const struct node *n, struct node_status *st)
{
	memcpy(st->ensemble_id, n->ensemble_id, sizeof st->ensemble_id);
	st->claimed = n->now_ms < n->claims.until_ms;
	st->claimed_by = n->claims.server_id;
	st->displaced = n->claims.stopped;
	st->unconfirmed = n->claims.unconfirmed;
	if (!st->displaced && !st->unconfirmed)
		return;
	st->may_read = false;
	st->contact_ms = -1;
	if (!st->displaced) {
		st->not_serving =
			"the restored or imported tree is served once a majority of the members has joined it: start "
			"the others without pando data; if you restored or imported on several, "
			"run pandod --set-aside on all but one";
		return;
	}
	st->not_serving =
		"another ensemble has this server as a member, so its own tree is a second one: stop it and run "
		"pandod --set-aside to rejoin; if this tree is the right one, remove the server from the other "
		"ensemble and delete the file state.claimed";
}
