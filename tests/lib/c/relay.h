/* A TCP relay on loopback between one client and a server, with which a C test causes outages. */
#ifndef PANDO_TESTS_RELAY_H
#define PANDO_TESTS_RELAY_H

enum relay_mode {
	RELAY_OPEN,
	/* The connection stays, but nothing passes. */
	RELAY_SILENT,
	/* The connection is closed, and the next one is not served. */
	RELAY_CUT
};

struct relay;

/* `server` is 127.0.0.1:PORT. Aborts on failure. */
struct relay *relay_new(const char *server);
void relay_free(struct relay *r);
/* The connection string for the client. */
const char *relay_address(const struct relay *r);
/* The mode is in force when this returns. From any thread. */
void relay_set(struct relay *r, enum relay_mode mode);
/* The bytes that it has passed to the server. */
long relay_sent(const struct relay *r);

#endif
