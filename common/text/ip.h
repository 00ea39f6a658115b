/* IP addresses and ranges, as ACLs and roles name them. */
#ifndef PANDO_TEXT_IP_H
#define PANDO_TEXT_IP_H

#include "schema/runtime/rt_buf.h"

struct ip_range {
	uint8_t bytes[16]; /* of an IPv6 address; IPv4 ones are mapped into it */
	uint32_t bits;     /* the prefix length */
	bool v6;           /* it was written as IPv6 */
};
/* Parses ADDRESS or ADDRESS/BITS. */
bool ip_parse(struct rt_slice text, struct ip_range *ret);
bool ip_within(const struct ip_range *range, const struct ip_range *address);
/* The address must be in the form that the server prints. */
bool ip_is_loopback(const char *address);

#endif
