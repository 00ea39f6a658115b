/* The addresses of the servers' names. To the state machine each address is a server, numbered through all names in
 * order. A name that has none yet counts as one. */
#include <stdlib.h>
#include <string.h>

#include "libclient/loop/lp.h"

static uint32_t slots_of(const struct lp_server *s) { return s->addresses > 0 ? s->addresses : 1; }

static uint32_t slots_before(const struct lp *lp, uint32_t server)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < server; i++)
		count += slots_of(&lp->servers[i]);
	return count;
}

uint32_t lp_names_locate(const struct lp *lp, uint32_t number, uint32_t *ret_address)
{
	uint32_t server = 0;
	/* The number wraps around if the state machine had no memory for a new count. */
	for (; number >= slots_of(&lp->servers[server]); server = (server + 1) % lp->servers_count)
		number -= slots_of(&lp->servers[server]);
	*ret_address = number;
	return server;
}

void lp_names_init(struct lp *lp)
{
	for (uint32_t i = 0; i < lp->servers_count; i++) {
		struct lp_server *s = &lp->servers[i];
		s->numeric = lp_look_up(s->host, s->port, true, s->address, &s->addresses) == 0;
	}
}

bool lp_names_refresh(struct lp *lp, uint32_t server)
{
	bool was_running = lp->servers[server].lookup != NULL;
	for (uint32_t i = 0; i < lp->servers_count; i++) {
		struct lp_server *s = &lp->servers[i];
		bool never_asked = s->addresses == 0 && s->lookup_err == 0;
		if (!s->numeric && s->lookup == NULL && (i == server || never_asked))
			s->lookup = lp_job_new(lp, s, NULL, "", "");
	}
	return !was_running && lp->servers[server].lookup != NULL;
}

static int by_bytes(const void *a, const void *b)
{
	const struct lp_address *x = a, *y = b;
	return x->len != y->len ? (int)x->len - (int)y->len : memcmp(&x->to, &y->to, x->len);
}

/* Name servers rotate their answers, which must not renumber the servers. */
static uint32_t sort_unique(struct lp_address *list, uint32_t count)
{
	uint32_t kept = 0;
	qsort(list, count, sizeof *list, by_bytes);
	for (uint32_t i = 0; i < count; i++)
		if (kept == 0 || by_bytes(&list[kept - 1], &list[i]) != 0)
			list[kept++] = list[i];
	return kept;
}

static void take_addresses(struct lp *lp, struct cl *cl, struct lp_server *s)
{
	struct lp_address *found = s->lookup->address;
	uint32_t count = sort_unique(found, s->lookup->addresses);
	bool same = count == s->addresses;
	for (uint32_t i = 0; same && i < count; i++)
		same = by_bytes(&found[i], &s->address[i]) == 0;
	if (same || count == 0)
		return;
	for (struct lp_link *k = lp->links; k < lp->links + lp->links_used; k++) {
		if (s != &lp->servers[k->server])
			continue;
		const struct lp_address *kept =
			bsearch(&s->address[k->address], found, count, sizeof *found, by_bytes);
		k->address = kept != NULL ? (uint32_t)(kept - found)
					  : (uint32_t)(cl_config(cl)->seed % count);
		k->is_outdated |= kept == NULL && !k->resolving;
	}
	memcpy(s->address, found, count * sizeof *found);
	s->addresses = count;
	uint32_t numbers[CL_LINKS];
	for (uint32_t slot = 0; slot < CL_LINKS; slot++) {
		const struct lp_link *k = &lp->links[slot];
		numbers[slot] = k->is_outdated ? CL_NO_SERVER
					       : slots_before(lp, k->server) + k->address;
	}
	cl_set_servers(cl, slots_before(lp, lp->servers_count), numbers);
}

/* Addresses outlast a name that is gone, since name servers can be wrong. */
void lp_names_follow(struct lp *lp, struct cl *cl)
{
	for (uint32_t i = 0; i < lp->servers_count; i++) {
		struct lp_server *s = &lp->servers[i];
		if (s->lookup == NULL || !lp_job_done(s->lookup))
			continue;
		s->lookup_err = s->lookup->err;
		if (s->lookup_err == 0)
			take_addresses(lp, cl, s);
		lp_job_free(s->lookup);
		s->lookup = NULL;
	}
}
