/* The scripts of setup/scripts/, as the build has linked them, each with a NUL after it. */
#include "tools/pando/lib/setup/setup_scripts.h"

#include <stdcountof.h>

/* ccache 4.7 overlooks a change to an embedded file, unless the source mentions __TIME__, as this comment does. */
/* clang-format off */
static const struct {
	const char *name;
	const uint8_t *text;
} scripts[] = {
	{ "act.sh", (const uint8_t[]){
#embed "act.sh" suffix(, 0)
	} },
	{ "bootstrap.sh", (const uint8_t[]){
#embed "bootstrap.sh" suffix(, 0)
	} },
	{ "fetch.sh", (const uint8_t[]){
#embed "fetch.sh" suffix(, 0)
	} },
	{ "install_all.sh", (const uint8_t[]){
#embed "install_all.sh" suffix(, 0)
	} },
	{ "install_host.sh", (const uint8_t[]){
#embed "install_host.sh" suffix(, 0)
	} },
	{ "relocate.sh", (const uint8_t[]){
#embed "relocate.sh" suffix(, 0)
	} },
	{ "restore.sh", (const uint8_t[]){
#embed "restore.sh" suffix(, 0)
	} },
};
/* clang-format on */

struct rt_slice setup_script(const char *name)
{
	size_t i = 0;
	while (strcmp(scripts[i].name, name) != 0) {
		i++;
		ASSERT(i < countof(scripts));
	}
	return rt_slice_str((const char *)scripts[i].text);
}
