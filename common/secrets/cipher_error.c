#include "common/secrets/cipher_error.h"

#include <stdarg.h>
#include <stdio.h>

bool cipher_fail(struct cipher_error *error, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	(void)vsnprintf(error->text, sizeof error->text, format, args);
	va_end(args);
	error->no_memory = false;
	return false;
}

bool cipher_fail_memory(struct cipher_error *error)
{
	cipher_fail(error, "out of memory");
	error->no_memory = true;
	return false;
}
