/* Errors of key rings and encrypted values. Their texts never quote a key or a value. */
#ifndef PANDO_LAYERS_CIPHER_ERROR_H
#define PANDO_LAYERS_CIPHER_ERROR_H

#include <stdbool.h>

struct cipher_error {
	char text[512];
	bool no_memory;
};

/* Set the error, and return false. */
__attribute__((format(printf, 2, 3))) bool cipher_fail(
	struct cipher_error *error, const char *format, ...);
bool cipher_fail_memory(struct cipher_error *error);

#endif
