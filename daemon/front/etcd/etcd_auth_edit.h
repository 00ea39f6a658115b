/* What the calls of etcd's Auth service do to the accounts and the roles. etcd_auth.c reads and writes those.
 *
 * No edit gives a right outside the root. One that changes both is run again once the roles are written. */
#ifndef PANDO_ETCD_AUTH_EDIT_H
#define PANDO_ETCD_AUTH_EDIT_H

#include "common/accounts/accounts_draft.h"
#include "common/policy/access.h"
#include "common/policy/policy_draft.h"
#include "daemon/front/etcd/etcd.h"
#include "daemon/front/etcd/etcd_codec.h"
#include "daemon/front/etcd/etcd_hasher.h"

struct auth_edit {
	struct arena *arena;
	struct rt_slice root;
	const struct etcd_options *options;
	const struct etcd_access *ensemble;
	/* A hasher that has finished, or NULL until the edit has asked for one. */
	const struct etcd_hasher *hasher;
	Etcdserverpb__ResponseHeader *header;
	struct accounts_draft users;
	struct policy_draft roles;

	/* The results. */
	const char *password;                /* to be hashed before the edit is run again */
	const struct account_entry *account; /* whose password it is; NULL for a new account */
	bool changes_users, changes_roles;
	const ProtobufCMessage *reply; /* of a call that only reads */
};

/* Takes a request of the method's type, which must outlive the edit. */
typedef struct etcd_status auth_edit_fn(struct auth_edit *e, const void *request);

auth_edit_fn auth_enable, auth_user_add, auth_user_change_password, auth_user_delete, auth_user_get,
	auth_user_list, auth_user_grant_role, auth_user_revoke_role, auth_role_add,
	auth_role_delete, auth_role_get, auth_role_list, auth_role_grant, auth_role_revoke;

#endif
