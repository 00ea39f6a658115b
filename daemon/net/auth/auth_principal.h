/* From a Kerberos principal, NAME[/HOST]@REALM, to the id of the sasl scheme, as ZooKeeper does it.
 *
 * The first auth_to_local rule that applies replaces NAME; then the host and the realm are removed,
 * if that is configured. A principal to which no rule applies stays whole, so that a user of another
 * realm cannot pass for a local one. A rule is DEFAULT, which keeps NAME for the default realm, or
 *
 *     RULE:[COMPONENTS:FORMAT](REGEX)s/REGEX/REPLACEMENT/g
 *
 * where the filter, the substitution and its g are optional. */
#ifndef PANDO_AUTH_PRINCIPAL_H
#define PANDO_AUTH_PRINCIPAL_H

#include "schema/runtime/rt_buf.h"
#include "schema/runtime/rt_err.h"

enum {
	PRINCIPAL_BYTES_MAX = 1024
}; /* no rule applies to a longer principal, or gives a longer name */

struct principal_rules;

struct principal_mapping {
	const struct principal_rules *rules;
	const char *default_realm;
	bool remove_host;
	bool remove_realm;
};

/* Parses rules that are separated by white space. 0 or PANDO_EINVAL, also for regular expressions
 * that mean something else in Java than in POSIX. */
__attribute__((warn_unused_result)) int principal_rules_parse(
	const char *text, struct principal_rules **ret, struct rt_err *ret_err);
/* NULL is fine. */
void principal_rules_free(struct principal_rules *rules);

/* Appends the id of a principal. */
void principal_to_id(
	const struct principal_mapping *mapping, const char *principal, struct rt_buf *out);

#endif
