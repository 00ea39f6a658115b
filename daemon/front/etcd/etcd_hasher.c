#include "daemon/front/etcd/etcd_hasher.h"

#include <pthread.h>
#include <stdatomic.h>

#include "common/accounts/credentials.h"
#include "schema/runtime/rt_mem.h"

#define RUNNING_MAX 2u

static atomic_uint running;

struct etcd_hasher {
	pthread_t thread;
	bool has_thread;
	atomic_bool is_done;
	struct rt_buf line;
	struct account_password current[ACCOUNT_PASSWORDS_MAX];
	char password[];
};

static void *hash(void *arg)
{
	struct etcd_hasher *hasher = arg;
	(void)credential_put_password(
		rt_slice_str(hasher->password), hasher->current, &hasher->line);
	explicit_bzero(hasher->password, strlen(hasher->password));
	running--;
	hasher->is_done = true;
	return NULL;
}

struct etcd_hasher *etcd_hasher_new(const char *password, const struct account_entry *account)
{
	if (running++ >= RUNNING_MAX) {
		running--;
		return NULL;
	}
	size_t bytes = strlen(password) + 1;
	struct etcd_hasher *hasher = rt_calloc(1, sizeof *hasher + bytes);
	memcpy(hasher->password, password, bytes);
	(void)credential_copy_passwords(account, hasher->current);
	rt_buf_init(&hasher->line, SIZE_MAX);
	hasher->has_thread = pthread_create(&hasher->thread, NULL, hash, hasher) == 0;
	if (!hasher->has_thread)
		hash(hasher);
	return hasher;
}

bool etcd_hasher_is_current(const struct etcd_hasher *hasher, const struct account_entry *account)
{
	return credential_copy_is_current(account, hasher->current);
}

const struct rt_buf *etcd_hasher_result(const struct etcd_hasher *hasher)
{
	return hasher->is_done ? &hasher->line : NULL;
}

void etcd_hasher_free(struct etcd_hasher *hasher)
{
	if (hasher == NULL)
		return;
	if (hasher->has_thread)
		pthread_join(hasher->thread, NULL);
	rt_buf_done(&hasher->line);
	rt_free(hasher);
}
