/* Tenants: what the holders of each role with limits use of this member, together. One table serves
 * all shards. Pure: the driver supplies the lock, and every function but tenants_new and
 * tenants_free takes it.
 *
 * A rate is a token bucket that holds one second's worth. A request is charged when it is first
 * seen, and waits until the debt before it is paid. So connections are served in the order of their
 * arrival, whichever shards they are on, and a request of any size gets through. */
#ifndef PANDO_SRV_TENANTS_H
#define PANDO_SRV_TENANTS_H

#include "common/policy/policy.h"

struct tenants;
struct tenant;

/* Both functions are NULL where there is only one thread. */
struct tenants_lock {
	void (*lock)(void *arg);
	void (*unlock)(void *arg);
	void *arg;
};

/* For monitoring. Counters start when the role gets its first limit. */
struct tenant_usage {
	char role[POLICY_NAME_MAX + 1];
	uint64_t most[POLICY_LIMITS]; /* 0: no limit */
	uint64_t sessions, watches;
	uint64_t held_connections; /* whose next request waits for a rate now */
	uint64_t requests, write_bytes;
	uint64_t delay_ms;
	/* These three count in a dry run too. */
	uint64_t delayed_requests, refused_sessions, refused_watches;
};

/* The tenants that one connection or session counts against. */
struct tenant_list {
	struct tenant **v;
	uint32_t count;
};

struct tenants *tenants_new(struct tenants_lock lock);
/* Call it after the shards have been freed. NULL is fine. */
void tenants_free(struct tenants *t);

/* Returns a tenant for each of policy_limits(p), in that order, for tenants_release. The limits of
 * the policy with the highest zxid are the ones in force. p may be NULL. */
struct tenant_list tenants_declare(struct tenants *t, const struct policy *p, int64_t zxid);
/* Frees that list. A tenant lasts as long as it is declared or has sessions. */
void tenants_release(struct tenants *t, struct tenant_list list);

/* Adds sessions or watches, or with a negative number takes them away. */
void tenants_add(
	struct tenants *t, struct tenant_list list, enum policy_limit what, int64_t number);
/* Adds one session or watch, unless that exceeds a limit that is enforced. */
bool tenants_try_add(struct tenants *t, struct tenant_list list, enum policy_limit what);

struct tenant_delay {
	int64_t wait_ms;
	struct tenant *by; /* that makes it wait longest; NULL if it need not wait */
};
/* Charges a request that writes write_bytes, and returns how long it has to wait: at most most_ms. `by` counts the
 * connection as delayed until tenants_end_delay. */
struct tenant_delay tenants_charge(struct tenants *t, struct tenant_list list, uint64_t write_bytes,
	int64_t most_ms, int64_t now_ms);
void tenants_end_delay(struct tenants *t, struct tenant *by);

/* The name of its role, which never changes and needs no lock. */
const char *tenant_role(const struct tenant *tenant);
/* Appends a tenant_usage for each role that has limits, in the order of their names. */
void tenants_report(struct tenants *t, struct rt_buf *out);

#endif
