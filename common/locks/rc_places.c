/* Nodes that stand in a line, by their names: Curator's and kazoo's, which ours are too. */
#include "common/locks/rc_places.h"

#include <limits.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/locks/shard_names.h"

enum { DIGITS = 10 }; /* of a sequence number */

/* A page of children takes a minus sign for the end of the infix. */
#define SIGNED(infix) infix, infix "-"
#define MUTEX SIGNED("lock-")
#define LATCH SIGNED("latch-")
#define CURATOR_WRITER SIGNED("__WRIT__")
#define CURATOR_READER SIGNED("__READ__")
#define READ_WRITE CURATOR_WRITER, CURATOR_READER
#define KAZOO_WRITER "__lock__" /* also Lock and Election */
#define KAZOO_READER "__rlock__"
#define KAZOO SIGNED(KAZOO_WRITER), SIGNED(KAZOO_READER)
#define EXCLUSIVE_INFIXES MUTEX, LATCH, CURATOR_WRITER, SIGNED(KAZOO_WRITER)
#define SHARED_INFIXES CURATOR_READER, SIGNED(KAZOO_READER)
#define UNIVERSAL_WRITER "_w" KAZOO_WRITER
#define UNIVERSAL_READER "_r" KAZOO_WRITER
#define UNIVERSAL_KAZOO_READER "_r" KAZOO_READER
#define UNIVERSAL UNIVERSAL_WRITER, UNIVERSAL_READER, UNIVERSAL_KAZOO_READER
#define NOT_UNIVERSAL "/" UNIVERSAL_WRITER, "/" UNIVERSAL_READER, "/" UNIVERSAL_KAZOO_READER
#define NUMBERED(infix) RC_NUMBER_PLACE infix RC_NUMBER_PLACE
#define LIST(...) ((const char *const[]){ __VA_ARGS__, NULL })

static const struct {
	const char *const *own, *const *foreign;
	const char *users;
} families[RC_NO_FAMILY] = {
	[RC_MUTEX] = { LIST(MUTEX), LIST(NOT_UNIVERSAL, LATCH, READ_WRITE, KAZOO),
		"Curator's InterProcessMutex or LeaderSelector" },
	[RC_LATCH] = { LIST(LATCH), LIST(NOT_UNIVERSAL, MUTEX, READ_WRITE, KAZOO),
		"Curator's LeaderLatch" },
	[RC_READ_WRITE] = { LIST(READ_WRITE), LIST(NOT_UNIVERSAL, MUTEX, LATCH, KAZOO),
		"Curator's InterProcessReadWriteLock" },
	[RC_KAZOO] = { LIST(KAZOO), LIST(MUTEX, LATCH, READ_WRITE), "kazoo" },
	[RC_UNIVERSAL] = { LIST(UNIVERSAL), LIST(NOT_UNIVERSAL, KAZOO), "pando" },
};
static const char *const downgrading[] = { CURATOR_WRITER, NULL };
static const char *const exclusive[] = { EXCLUSIVE_INFIXES, NULL };
static const char *const writers[] = { "/" UNIVERSAL_READER, EXCLUSIVE_INFIXES, NULL };
static const char *const shared[] = { UNIVERSAL_READER, SHARED_INFIXES, NULL };
static const char *const any_lock[] = { EXCLUSIVE_INFIXES, SHARED_INFIXES, NULL };
static const char *const leases[] = { SIGNED("lease-"), NULL }; /* InterProcessSemaphoreV2 */
static const char *const negative[] = { "--", "_-", NULL };     /* every infix ends in - or _ */

const char *const *rc_unknown_infixes(void)
{
	static const char *const inverted[] = { SIGNED("/lock-"), SIGNED("/latch-"),
		SIGNED("/__WRIT__"), SIGNED("/__READ__"), SIGNED("/" KAZOO_WRITER),
		SIGNED("/" KAZOO_READER), NULL };
	_Static_assert(sizeof inverted == sizeof any_lock, "the same infixes");
	return inverted;
}

const char *const *rc_any_infix(void)
{
	static const char *const any[] = { "", NULL };
	return any;
}

const char *const *rc_blocking_infixes(enum rc_mark mark)
{
	return mark == RC_LEASE ? leases : mark == RC_SHARED ? writers : any_lock;
}

const char *const *rc_blocking_infixes_of(struct rc_place place)
{
	return place.trusts_seeming ? exclusive : rc_blocking_infixes(place.mark);
}

const char *rc_universal_infix(const char *infix, bool kazoo)
{
	if (rc_family_of(infix) == RC_LATCH)
		return NUMBERED(RC_ELECTION_INFIX) UNIVERSAL_WRITER;
	if (strcmp(infix, "__READ__") != 0)
		return NUMBERED("__WRIT__") UNIVERSAL_WRITER;
	return kazoo ? NUMBERED("__READ__") UNIVERSAL_KAZOO_READER
		     : NUMBERED("__READ__") UNIVERSAL_READER;
}

bool rc_may_ignore(enum rc_family theirs, enum rc_family ours)
{
	return theirs == RC_NO_FAMILY ||
	       (theirs != ours && theirs != RC_UNIVERSAL && ours != RC_UNIVERSAL);
}

bool rc_is_in_latch_queue(enum rc_family family)
{
	return family == RC_LATCH || family == RC_UNIVERSAL;
}

const char *const *rc_latch_queue_infixes(void)
{
	static const char *const infixes[] = { LATCH, UNIVERSAL, NULL };
	return infixes;
}

const char *const *rc_foreign_infixes(enum rc_family family) { return families[family].foreign; }
const char *rc_family_users(enum rc_family family) { return families[family].users; }

const char *rc_kazoo_infix(enum rc_mark mark)
{
	return mark == RC_SHARED ? KAZOO_READER : KAZOO_WRITER;
}

bool rc_is_revoked(const char *data, size_t len)
{
	return len == strlen(RC_REVOKE_TEXT) && memcmp(data, RC_REVOKE_TEXT, len) == 0;
}

bool rc_may_be_curators_latch(const char *name)
{
	return rc_has_uuid(name, RC_UUID_CURATORS) && rc_place_of(name).family == RC_LATCH &&
	       strncmp(name + RC_PREFIX_BYTES, "latch-", strlen("latch-")) == 0;
}

bool rc_has_uuid(const char *name, char version)
{
	size_t at = strlen("_c_") + RC_UUID_VERSION_AT;
	return strlen(name) > RC_PREFIX_BYTES && name[at - 1] == '-' && name[at] == version;
}

int rc_limit_of(const char *name)
{
	size_t len = strlen(RC_LIMIT_PREFIX);
	if (!rc_has_uuid(name, RC_UUID_OURS) ||
		strncmp(name + RC_PREFIX_BYTES, RC_LIMIT_PREFIX, len) != 0)
		return 0;
	long long limit = strtoll(name + RC_PREFIX_BYTES + len, NULL, 10);
	return limit > 0 && limit <= INT_MAX ? (int)limit : 0;
}

int rc_slot_of(const char *name)
{
	const char *at = strstr(name, "-" RC_SLOT_PREFIX);
	if (at == NULL)
		return -1;
	at += strlen("-" RC_SLOT_PREFIX);
	size_t digits = strspn(at, "0123456789");
	long long slot = strtoll(at, NULL, 10);
	bool is_lease = strncmp(at + digits, "-lease-", strlen("-lease-")) == 0;
	return digits > 0 && is_lease && slot <= INT_MAX ? (int)slot : -1;
}

/* The digits of the sequence number that ends a name. */
static const char *number_of(const char *name)
{
	const char *at = name + strlen(name);
	while (at > name && at[-1] >= '0' && at[-1] <= '9')
		at--;
	return strlen(at) >= DIGITS ? at : NULL;
}

static bool has_infix(const char *name, const char *number, const char *const *infixes)
{
	for (; *infixes != NULL; infixes++) {
		size_t len = strlen(*infixes);
		if ((size_t)(number - name) >= len && memcmp(number - len, *infixes, len) == 0)
			return true;
	}
	return false;
}

static enum rc_family family_before(const char *name, const char *number)
{
	if (has_infix(name, number, families[RC_UNIVERSAL].own)) /* which ends like kazoo's */
		return RC_UNIVERSAL;
	enum rc_family family = RC_MUTEX;
	while (family < RC_NO_FAMILY && !has_infix(name, number, families[family].own))
		family++;
	return family;
}

enum rc_family rc_family_of(const char *infix)
{
	return family_before(infix, infix + strlen(infix));
}

struct rc_place rc_place_of(const char *name)
{
	struct rc_place place = { .name = name, .family = RC_NO_FAMILY };
	const char *number = number_of(name);
	if (number == NULL)
		return place;
	place.mark = has_infix(name, number, shared)      ? RC_SHARED
		     : has_infix(name, number, exclusive) ? RC_EXCLUSIVE
		     : has_infix(name, number, leases)    ? RC_LEASE
							  : RC_OTHER;
	place.number = has_infix(name, number, negative) ? RC_LAST_NUMBER
							 : strtoll(number, NULL, 10);
	place.may_downgrade = has_infix(name, number, downgrading);
	place.family = family_before(name, number);
	if (place.mark == RC_SHARED) {
		place.seems_writer = has_infix(name, number, exclusive);
		place.trusts_seeming = place.family == RC_KAZOO;
	}
	struct shard_name claim;
	if (place.mark == RC_OTHER && shard_name_parse(name, &claim)) {
		place.is_worker = claim.number == SHARD_WORKER;
		place.mark = place.is_worker ? RC_OTHER : RC_SHARD;
		place.shard = claim.number;
	}
	return place;
}

struct rc_place rc_contender_of(const char *name, int cversion)
{
	struct rc_place place = rc_place_of(name);
	if (place.mark != RC_OTHER || place.is_worker || number_of(name) == NULL)
		return place;
	/* The prefix may end in a digit too. */
	place.number = strtoll(name + strlen(name) - DIGITS, NULL, 10);
	place.foreign = place.number < (unsigned)cversion;
	place.mark = place.foreign ? RC_EXCLUSIVE : RC_OTHER;
	return place;
}

bool rc_is_kazoos_lease(const char *name)
{
	return strspn(name, "0123456789abcdef") == 32 && name[32] == '\0' && name[12] == '4';
}

struct rc_place rc_listed_place(const char *node)
{
	const char *slash = strrchr(node, '/');
	if (!rc_is_kazoos_lease(slash != NULL ? slash + 1 : node))
		return rc_contender_of(node, -1);
	return (struct rc_place){ .name = node,
		.mark = RC_LEASE,
		.family = RC_NO_FAMILY,
		.number = RC_LAST_NUMBER,
		.foreign = true };
}

/* A page orders negative numbers by their digits, which are at most RC_LAST_NUMBER + 1. */
bool rc_place_is_ordered(struct rc_place place)
{
	return place.number < RC_LAST_NUMBER || place.number > RC_LAST_NUMBER + 1;
}

int rc_place_compare(const void *a, const void *b)
{
	const struct rc_place *x = a, *y = b;
	if (x->number == RC_LAST_NUMBER && y->number == RC_LAST_NUMBER)
		return (x->czxid > y->czxid) - (x->czxid < y->czxid);
	if (x->number == y->number)
		return (y->mark == RC_EXCLUSIVE) - (x->mark == RC_EXCLUSIVE);
	return (x->number > y->number) - (x->number < y->number);
}

struct rc_place *rc_places(const char *const *names, size_t count, int cversion, size_t *ret_count)
{
	*ret_count = 0;
	struct rc_place *places = malloc((count + 1) * sizeof *places);
	if (places == NULL)
		return NULL;
	size_t found = 0;
	for (size_t i = 0; i < count; i++) {
		places[found] = rc_contender_of(names[i], cversion);
		found += places[found].mark != RC_OTHER;
	}
	qsort(places, found, sizeof *places, rc_place_compare);
	*ret_count = found;
	return places;
}
