/* The shell scripts of `pando setup`, which are part of the program. */
#ifndef PANDO_SETUP_SCRIPTS_H
#define PANDO_SETUP_SCRIPTS_H

#include "schema/runtime/rt_codec.h"

/* A file of setup/scripts/, which must exist. Static. */
struct rt_slice setup_script(const char *name);

#endif
