/* POSIX's dirname. In C23, <libgen.h> of musl before 1.2.5 contradicts its <string.h> about basename. */
#ifndef PANDO_DIRNAME_H
#define PANDO_DIRNAME_H

char *dirname(char *path);

#endif
