/* An LD_PRELOAD module that stands in for the name server. The file $FAKE_NAMES lists the addresses of every name that
 * ends in .test. If it holds "hang" instead, lookups never end, and if it is empty they fail. With "gone" the
 * name does not exist, and with "once" it is gone after the first lookup. Two words depend on AI_ADDRCONFIG:
 * without it, "drops-aaaa" fails the lookup, and with it, "other-family" hides the addresses that follow. */
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

__attribute__((visibility("default"))) int fake_lookup(const char *host, const char *port,
	const struct addrinfo *hints, struct addrinfo **ret) __asm__("getaddrinfo");

int fake_lookup(
	const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **ret)
{
	__typeof__(getaddrinfo) *real;
	*(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
	struct addrinfo numeric = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST };
	const char *path = getenv("FAKE_NAMES");
	if (path == NULL || strstr(host, ".test") == NULL || hints->ai_flags & AI_NUMERICHOST)
		return real(host, port, &numeric, ret);
	static _Atomic int is_gone;
	if (is_gone)
		return EAI_NONAME;
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return EAI_FAIL;
	struct addrinfo **end = ret;
	int failure = EAI_AGAIN;
	for (char word[64]; fscanf(file, "%63s", word) == 1;) {
		while (strcmp(word, "hang") == 0)
			pause();
		int is_filtered = hints->ai_flags & AI_ADDRCONFIG;
		if (strcmp(word, is_filtered ? "other-family" : "drops-aaaa") == 0) {
			failure = is_filtered ? EAI_NONAME : EAI_AGAIN;
			break;
		}
		if (strcmp(word, "gone") == 0)
			failure = EAI_NONAME;
		is_gone |= strcmp(word, "once") == 0;
		if (real(word, port, &numeric, end) == 0)
			end = &(*end)->ai_next;
	}
	fclose(file);
	return end != ret ? 0 : failure;
}
