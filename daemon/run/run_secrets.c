#include "daemon/run/run_secrets.h"

#include "common/pki/secret.h"
#include "daemon/core/state/view.h"
#include "daemon/run/run_int.h"

int secrets_open(const struct run_conf *conf, struct run_secrets *ret, struct rt_err *ret_err)
{
	struct cipher_error error;
	*ret = (struct run_secrets){ .mutex = PTHREAD_MUTEX_INITIALIZER };
	if (conf->http.keyring == NULL)
		return 0;
	secret_forbid_core_dumps();
	if (!keyring_read(conf->http.keyring, &ret->ring, &error))
		return rt_err_set(ret_err, PANDO_EINVAL, "httpKeyring: %s", error.text);
	if (ret->ring.world_readable)
		say(RUN_CONF_WARN,
			"httpKeyring: every user can read %s; restrict it with chmod o-r",
			conf->http.keyring);
	return 0;
}

void secrets_close(struct run_secrets *secrets) { keyring_done(&secrets->ring); }

static const struct keyring *lock_ring(void *arg)
{
	struct run_secrets *secrets = arg;
	struct cipher_error error;
	pthread_mutex_lock(&secrets->mutex);
	bool was_stale = secrets->is_stale;
	secrets->is_stale = !keyring_refresh(&secrets->ring, &error);
	if (secrets->is_stale && !was_stale)
		say(RUN_CONF_WARN, "httpKeyring: %s; keeping the keys that were read before",
			error.text);
	return &secrets->ring;
}

static void unlock_ring(void *arg) { pthread_mutex_unlock(&((struct run_secrets *)arg)->mutex); }

static bool may_read(const struct run *r, const struct state *tree, const struct znode *node,
	struct rt_slice path, struct rt_vec identities)
{
	const struct policy *policy = state_policy(tree);
	struct policy_subject subject = { .super = false };
	if (policy != NULL)
		policy_subject_of(policy, identities, &subject);
	return policy_judge(policy, &subject, WIRE_PERM_READ, path) != POLICY_REFUSED &&
	       (r->conf->skip_acl || state_permits(tree, node, WIRE_PERM_READ, identities));
}

static bool is_closed(
	void *arg, const char *address, const char *path, const struct wire_stat *stat)
{
	struct run *r = ((struct run_secrets *)arg)->run;
	uint8_t bytes[128];
	struct rt_writer w = rt_writer_of(bytes, sizeof bytes);
	disk_identity_encode(
		&w, &(struct disk_identity){ rt_slice_str("ip"), rt_slice_str(address) });
	ASSERT(!w.full);
	struct rt_vec stranger = { bytes, (uint32_t)(w.p - bytes), 1 };
	os_rwlock_read(&r->tree);
	const struct state *tree = node_state(r->data.node);
	const struct znode *node = state_find(tree, rt_slice_str(path));
	bool closed = false;
	if (node != NULL) {
		struct wire_stat now = state_marked_stat(tree, node);
		closed = now.czxid == stat->czxid && now.aversion == stat->aversion &&
			 !may_read(r, tree, node, rt_slice_str(path), stranger);
	}
	os_rwlock_unlock(&r->tree);
	return closed;
}

struct api_secrets secrets_for_api(struct run_secrets *secrets)
{
	return (struct api_secrets){ secrets->run->conf->http.decrypt_roots, lock_ring, unlock_ring,
		is_closed, secrets };
}
