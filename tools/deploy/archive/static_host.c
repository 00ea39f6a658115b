/* Makes statically linked programs independent of the host's distribution. The linker's --wrap sends the libraries'
 * calls here. */
#include <stdcountof.h>
#include <stddef.h>
#include <unistd.h>

void *refuse_plugin(const char *file, int mode) __asm__("__wrap_dlopen");
void *refuse_libc_plugin(const char *file, int mode) __asm__("__wrap___libc_dlopen_mode");
const char *host_ca_file(void) __asm__("__wrap_X509_get_default_cert_file");

/* A plug-in would bring the host's C library into a process that has another, and crash it. These are OpenSSL's
 * providers, and glibc's character sets and name services. glibc goes on with "files" and "dns", which are built in. */
void *refuse_plugin(const char *file, int mode) { return NULL; }
void *refuse_libc_plugin(const char *file, int mode) { return NULL; }

/* The path that was compiled into OpenSSL exists only on Debian. */
const char *host_ca_file(void)
{
	static const char *const files[] = {
		"/etc/ssl/certs/ca-certificates.crt", /* Debian, Alpine, Arch */
		"/etc/pki/tls/certs/ca-bundle.crt",   /* RHEL */
		"/etc/ssl/ca-bundle.pem",             /* SUSE */
	};
	for (size_t i = 0; i < countof(files); i++)
		if (access(files[i], R_OK) == 0)
			return files[i];
	return files[0];
}
