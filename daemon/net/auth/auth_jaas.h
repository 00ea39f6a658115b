/* A reader of Java's login configuration (JAAS) files, which hold a ZooKeeper server's SASL settings:
 *
 *     Server {
 *         org.apache.zookeeper.server.auth.DigestLoginModule required user_ann="secret";
 *         com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true
 *             keyTab="/etc/zookeeper.keytab" principal="zookeeper/host@REALM";
 *     };
 *
 * Any bytes are safe as input. No message quotes the file, because any token may be a password. */
#ifndef PANDO_AUTH_JAAS_H
#define PANDO_AUTH_JAAS_H

#include "schema/runtime/rt_codec.h"
#include "schema/runtime/rt_err.h"

struct jaas_user {
	struct rt_slice name;
	struct rt_slice password; /* not empty */
};

/* One section. The slices point into the text that was parsed, and contain no NUL. */
struct jaas {
	struct jaas_user *users;
	size_t user_count;
	struct rt_slice principal; /* null without Kerberos; "*" is any in the keytab */
	struct rt_slice keytab;    /* null for the system's default */
};

/* Checks the syntax of the whole text, which it unescapes in place, and returns the named section.
 * `file` is for messages. Returns 0, and then the caller owes jaas_done; or PANDO_EINVAL, also if the
 * section is missing or lets nobody log in. */
__attribute__((warn_unused_result)) int jaas_parse(char *text, size_t len, const char *file,
	const char *section, struct jaas *ret, struct rt_err *ret_err);
void jaas_done(struct jaas *jaas);

/* A user's password, or a null slice. The last line for a user wins, as in Java. */
struct rt_slice jaas_password(const struct jaas *jaas, struct rt_slice user);

#endif
