/* Reading the node of a service instance, as Curator's service discovery writes it. */
#ifndef PANDO_SERVICE_RECORD_H
#define PANDO_SERVICE_RECORD_H

#include <stdbool.h>
#include <stdint.h>

/* As struct pando_service, but it owns its strings. */
struct service_record {
	char *name, *id, *address, *payload;
	int port, tls_port;
	int64_t since;
	bool disabled;
};

/* False if the text, which may be NULL, is no such record. Call service_record_done in any case. */
bool service_record_read(const char *text, struct service_record *ret);
void service_record_done(struct service_record *s);

#endif
