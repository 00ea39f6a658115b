#include "common/backup/backup_trailer.h"

#include <openssl/evp.h>

#include "schema/runtime/rt_mem.h"

struct backup_trailer {
	EVP_MD_CTX *hash;
	uint64_t file_bytes;
};

static void require(bool succeeded)
{
	if (!succeeded)
		rt_panic(__FILE__, __LINE__, "OpenSSL cannot compute SHA-256");
}

struct backup_trailer *backup_trailer_new(void)
{
	struct backup_trailer *trailer = rt_alloc(sizeof *trailer);
	*trailer = (struct backup_trailer){ .hash = EVP_MD_CTX_new() };
	require(trailer->hash != NULL && EVP_DigestInit_ex(trailer->hash, EVP_sha256(), NULL) == 1);
	return trailer;
}

void backup_trailer_free(struct backup_trailer *trailer)
{
	if (trailer != NULL)
		EVP_MD_CTX_free(trailer->hash);
	rt_free(trailer);
}

void backup_trailer_add(struct backup_trailer *trailer, struct rt_slice bytes)
{
	if (trailer == NULL)
		return;
	require(EVP_DigestUpdate(trailer->hash, bytes.p, bytes.len) == 1);
	trailer->file_bytes += bytes.len;
}

struct rt_slice backup_trailer_finish(
	struct backup_trailer *trailer, uint8_t room[BACKUP_TRAILER_BYTES_MAX])
{
	size_t padding = (size_t)(-trailer->file_bytes % BACKUP_TRAILER_ALIGNMENT);
	unsigned hash_bytes = 0;
	memset(room, 0, padding);
	require(EVP_DigestUpdate(trailer->hash, room, padding) == 1 &&
		EVP_DigestFinal_ex(trailer->hash, room + padding, &hash_bytes) == 1);
	return rt_slice_of(room, padding + hash_bytes);
}
