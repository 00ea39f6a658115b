/* A JAAS file. What is accepted lets somebody log in, and lies within the text. */
#include <string.h>

#include "daemon/net/auth/auth_jaas.h"
#include "schema/runtime/rt_mem.h"
#include "tests/fuzz/fuzz.h"

static void check_slice(struct rt_slice slice, const char *text, size_t len)
{
	if (slice.p == NULL)
		return;
	ASSERT((const char *)slice.p >= text && (const char *)slice.p + slice.len <= text + len);
	ASSERT(memchr(slice.p, '\0', slice.len) == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	if (len == 0)
		return 0;
	char *text = memcpy(rt_alloc(len), data, len);
	struct jaas jaas;
	struct rt_err err = { 0 };
	if (jaas_parse(text, len, "jaas.conf", "Server", &jaas, &err) == 0) {
		ASSERT(jaas.user_count > 0 || jaas.principal.len > 0);
		for (size_t i = 0; i < jaas.user_count; i++) {
			check_slice(jaas.users[i].name, text, len);
			check_slice(jaas.users[i].password, text, len);
			ASSERT(jaas_password(&jaas, jaas.users[i].name).len > 0);
		}
		check_slice(jaas.principal, text, len);
		check_slice(jaas.keytab, text, len);
		jaas_done(&jaas);
	} else {
		ASSERT(strncmp(err.text, "jaas.conf:", strlen("jaas.conf:")) == 0);
	}
	rt_free(text);
	return 0;
}
