/* A principal, a line break, and auth_to_local rules. An id is the whole principal or a simple name. */
#include <string.h>

#include "daemon/net/auth/auth_principal.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	/* Short, and without counted repetition: regcomp takes gigabytes for a{999}{999}. */
	char text[120] = "";
	if (len == 0 || len >= sizeof text || memchr(data, '{', len) != NULL)
		return 0;
	memcpy(text, data, len);
	char *line_break = strchr(text, '\n');
	struct principal_rules *rules;
	if (line_break == NULL || principal_rules_parse(line_break + 1, &rules, NULL) != 0)
		return 0;
	*line_break = '\0';
	struct rt_buf id;
	rt_buf_init(&id, 2 * (size_t)PRINCIPAL_BYTES_MAX);
	principal_to_id(&(struct principal_mapping){ rules, "HOME", true, true }, text, &id);
	rt_buf_char(&id, '\0');
	const char *name = (const char *)id.p;
	ASSERT(!id.overflow);
	ASSERT(strcmp(name, text) == 0 || (*name != '\0' && strpbrk(name, "/@") == NULL));
	rt_buf_done(&id);
	principal_rules_free(rules);
	return 0;
}
