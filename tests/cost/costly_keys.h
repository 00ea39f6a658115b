/* Costly requests about keyspaces, for test_amplification.c. They depend on what a keyspace holds far more than on
 * their own fields, so they are written out instead of drawn from the schema. */
#ifndef PANDO_TESTS_COSTLY_KEYS_H
#define PANDO_TESTS_COSTLY_KEYS_H

#include "tests/lib/c/keys_client.h"

struct key_case {
	const char *name;
	/* Sends the requests; NULL for costly_keys_multi. */
	void (*send)(struct keys_client *c, int32_t op);
	int32_t op;     /* the row of the table of operations that it is for */
	uint8_t status; /* of the first answer */
	bool is_consul;
	bool is_small;
};

/* Ends with one that has no name. */
extern const struct key_case key_cases[];

/* Fills the keyspaces that the cases are aimed at. */
void costly_keys_build(struct inproc *p);
/* A caller for the case. */
struct keys_client *costly_keys_client(struct inproc *p, const struct key_case *one);
/* Appends a multi that attaches many new keys to a large lease. */
void costly_keys_multi(const struct inproc *p, struct rt_buf *body);

#endif
