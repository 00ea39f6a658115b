/* ZooKeeper itself logs wrong digests, until its leader has no write pending, after a write to the root's data or
 * ACL, and after a create whose flags contradict its opcode about being a container. The first gets only a note, if
 * the digest before it is in the replayed logs and matches. An export has no digest, so it suits any
 * digest.enabled. After an import, zxids start above the low 56 bits of the old session ids. */
#include "daemon/offline/offline_zookeeper.h"

#include <stdio.h>

#include "schema/runtime/rt_auto.h"

#define SCHEME_NAME_BYTES 64u

void print_census(const struct zk_census *census)
{
	printf("tree: %llu nodes (%llu ephemeral, %llu containers, %llu with a TTL), %llu quotas, "
	       "%llu sessions\n",
		(unsigned long long)census->nodes, (unsigned long long)census->ephemerals,
		(unsigned long long)census->containers, (unsigned long long)census->ttl_nodes,
		(unsigned long long)census->quotas, (unsigned long long)census->sessions);
}

void print_schemes(const struct zk_census *census, const char *consequence)
{
	for (uint32_t i = 0; i < census->scheme_count; i++) {
		struct rt_slice name = census->schemes[i].name;
		AUTO(rt_buf_done) struct rt_buf quoted = { .max = SIZE_MAX };
		rt_buf_quoted(&quoted,
			rt_slice_of(name.p,
				name.len < SCHEME_NAME_BYTES ? name.len : SCHEME_NAME_BYTES));
		printf("note: the ACLs of %llu nodes name the scheme %.*s; %s\n",
			(unsigned long long)census->schemes[i].nodes, (int)quoted.len,
			(const char *)quoted.p, consequence);
	}
}
