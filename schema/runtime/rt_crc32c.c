#include "schema/runtime/rt_crc32c.h"

#include <string.h>

/* Eight bits at a time through one table of 16 entries for half bytes: small, and only used where the
 * processor has no instruction for it. */
static const uint32_t half_byte[16] = {
	0x00000000,
	0x105ec76f,
	0x20bd8ede,
	0x30e349b1,
	0x417b1dbc,
	0x5125dad3,
	0x61c69362,
	0x7198540d,
	0x82f63b78,
	0x92a8fc17,
	0xa24bb5a6,
	0xb21572c9,
	0xc38d26c4,
	0xd3d3e1ab,
	0xe330a81a,
	0xf36e6f75,
};

uint32_t rt_crc32c_portable(uint32_t crc, const void *bytes, size_t len)
{
	const uint8_t *p = bytes;
	crc = ~crc;
	for (; len > 0; len--) {
		crc ^= *p++;
		crc = crc >> 4 ^ half_byte[crc & 15];
		crc = crc >> 4 ^ half_byte[crc & 15];
	}
	return ~crc;
}

#if defined(__x86_64__) || defined(__AARCH64EL__)
static uint64_t load64(const uint8_t *p)
{
	uint64_t v;
	memcpy(&v, p, sizeof v);
	return v;
}
#endif

#if defined(__x86_64__)
__attribute__((target("sse4.2"))) static uint32_t crc_sse42(
	uint32_t crc, const uint8_t *p, size_t len)
{
	uint64_t c = (uint32_t)~crc;
	for (; len >= 8; len -= 8, p += 8)
		c = __builtin_ia32_crc32di(c, load64(p));
	uint32_t r = (uint32_t)c;
	for (; len > 0; len--)
		r = __builtin_ia32_crc32qi(r, *p++);
	return ~r;
}

/* The instruction gives its result after three cycles, and can begin anew in each: so three parts are read side by
 * side. A kibibyte, and a page, are hardly more than some threes of them. */
#define PART_BYTES ((size_t)336)
/* x^(8n - 33) modulo the polynomial, for n of one part and of two */
#define PAST_ONE 0xa60ce07b
#define PAST_TWO 0xcec3662e

/* The CRC that c becomes by as many zeros as `past` stands for. */
__attribute__((target("sse4.2,pclmul"))) static uint64_t crc_past(uint64_t c, uint32_t past)
{
	typedef long long pair __attribute__((vector_size(16)));
	pair product = __builtin_ia32_pclmulqdq128((pair){ (long long)c }, (pair){ past }, 0);
	return __builtin_ia32_crc32di(0, (uint64_t)product[0]);
}

__attribute__((target("sse4.2,pclmul"))) static uint32_t crc_threes(
	uint32_t crc, const uint8_t *p, size_t len)
{
	uint64_t a = (uint32_t)~crc;
	for (; len >= 3 * PART_BYTES; len -= 3 * PART_BYTES, p += 3 * PART_BYTES) {
		uint64_t b = 0, c = 0;
		for (size_t i = 0; i < PART_BYTES; i += 8) {
			a = __builtin_ia32_crc32di(a, load64(p + i));
			b = __builtin_ia32_crc32di(b, load64(p + PART_BYTES + i));
			c = __builtin_ia32_crc32di(c, load64(p + 2 * PART_BYTES + i));
		}
		a = crc_past(a, PAST_TWO) ^ crc_past(b, PAST_ONE) ^ c;
	}
	return crc_sse42(~(uint32_t)a, p, len);
}

uint32_t rt_crc32c(uint32_t crc, const void *bytes, size_t len)
{
	if (len >= 3 * PART_BYTES && __builtin_cpu_supports("pclmul") &&
		__builtin_cpu_supports("sse4.2"))
		return crc_threes(crc, bytes, len);
	if (__builtin_cpu_supports("sse4.2"))
		return crc_sse42(crc, bytes, len);
	return rt_crc32c_portable(crc, bytes, len);
}
#elif defined(__AARCH64EL__)
#include <sys/auxv.h>

/* Older compilers declare the <arm_acle.h> intrinsics only if the whole file targets them. */
#if defined(__clang__)
#define TARGET_CRC __attribute__((target("crc")))
#define CRC_8_BYTES __builtin_arm_crc32cd
#define CRC_1_BYTE __builtin_arm_crc32cb
#else
#define TARGET_CRC __attribute__((target("+crc")))
#define CRC_8_BYTES __builtin_aarch64_crc32cx
#define CRC_1_BYTE __builtin_aarch64_crc32cb
#endif

TARGET_CRC static uint32_t crc_armv8(uint32_t crc, const uint8_t *p, size_t len)
{
	crc = ~crc;
	for (; len >= 8; len -= 8, p += 8)
		crc = CRC_8_BYTES(crc, load64(p));
	for (; len > 0; len--)
		crc = CRC_1_BYTE(crc, *p++);
	return ~crc;
}

/* The instructions are optional in ARMv8.0. Looked up once, since musl's getauxval is a search. */
static int has_crc;

__attribute__((constructor)) static void detect_crc(void)
{
	has_crc = (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
}

uint32_t rt_crc32c(uint32_t crc, const void *bytes, size_t len)
{
	return has_crc ? crc_armv8(crc, bytes, len) : rt_crc32c_portable(crc, bytes, len);
}
#else
uint32_t rt_crc32c(uint32_t crc, const void *bytes, size_t len)
{
	return rt_crc32c_portable(crc, bytes, len);
}
#endif
