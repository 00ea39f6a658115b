/* Lines of a policy that are valid, but cannot mean what they seem to. Apply never looks at these, so a release may add
 * to them freely. */
#ifndef PANDO_FORMATS_POLICY_WARN_H
#define PANDO_FORMATS_POLICY_WARN_H

#include "common/policy/policy.h"

struct policy_warning {
	const struct policy_rule *rule; /* valid during the call; that of a limit has no target */
	uint32_t line;                  /* from 1 */
	const char *what;               /* with the remedy; static, so it shows no hash */
	bool unfinished; /* the role lacks a line, as it does while somebody is building it */
};

typedef void policy_warning_fn(void *arg, const struct policy_warning *warning);

/* Calls `each` once for each such line, in the order of the text. */
void policy_each_warning(const struct policy *p, policy_warning_fn *each, void *arg);

/* Why no certificate can match this subject, given how servers spell subjects; or NULL. Static. */
const char *policy_subject_warning(struct rt_slice subject);

#endif
