/* Hashes a new password on a thread of its own, so that the port's other calls go on meanwhile. */
#ifndef PANDO_ETCD_HASHER_H
#define PANDO_ETCD_HASHER_H

#include "common/policy/accounts.h"

struct etcd_hasher;

/* Starts hashing. It copies the password and the account's current ones; `account` is NULL for a new account. Returns
 * NULL if too many are running: try again later. */
struct etcd_hasher *etcd_hasher_new(const char *password, const struct account_entry *account);
/* Whether the account still has the passwords that the new one was compared with. */
bool etcd_hasher_is_current(const struct etcd_hasher *hasher, const struct account_entry *account);
/* NULL while it runs. Then the accounts' line for the password, which is empty if OpenSSL has failed. */
const struct rt_buf *etcd_hasher_result(const struct etcd_hasher *hasher);
/* Waits for the thread to finish. NULL is fine. */
void etcd_hasher_free(struct etcd_hasher *hasher);

#endif
