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
	bool disabled; /* by Curator's flag, or by Spring's status */
};

/* False if the text, which may be NULL, is no such record. Call service_record_done in any case. */
bool service_record_read(const char *text, struct service_record *ret);
void service_record_done(struct service_record *s);

/* Whether the address is IPv6 and lacks the brackets that must enclose it before a port. */
bool service_needs_brackets(const char *address);

/* Whether the payload, which may be NULL, is a JSON object that names its Java class. Curator needs that to read it as
 * anything but a string. */
bool service_payload_is_typed(const char *payload);

/* Whether it names the only class that Spring Cloud ZooKeeper can read. */
#define SERVICE_SPRING_CLASS "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance"
bool service_payload_is_springs(const char *payload);

#endif
