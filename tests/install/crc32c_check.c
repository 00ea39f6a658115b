/* Checks rt_crc32c on another architecture, where the check library is not available. Linked with
 * --wrap=getauxval, so that HIDE_CRC in the environment can simulate a CPU without the instructions. */
#include <stdio.h>
#include <stdlib.h>

#include "schema/runtime/rt_crc32c.h"

unsigned long __real_getauxval(unsigned long type);
unsigned long __wrap_getauxval(unsigned long type);

unsigned long __wrap_getauxval(unsigned long type)
{
	return getenv("HIDE_CRC") != NULL ? 0 : __real_getauxval(type);
}

int main(void)
{
	if (rt_crc32c(0, "123456789", 9) != 0xe3069283) {
		puts("wrong CRC for the standard check string");
		return 1;
	}
	uint8_t bytes[300];
	for (size_t i = 0; i < sizeof bytes; i++)
		bytes[i] = (uint8_t)(i * 167 + 13);
	uint32_t crc = 0;
	for (size_t start = 0; start < 9; start++) {
		for (size_t len = 0; start + len <= sizeof bytes; len++) {
			uint32_t wanted = rt_crc32c_portable(crc, bytes + start, len);
			crc = rt_crc32c(crc, bytes + start, len);
			if (crc != wanted) {
				printf("wrong CRC for %zu bytes at offset %zu\n", len, start);
				return 1;
			}
		}
	}
	return 0;
}
