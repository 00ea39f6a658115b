/* The addresses of a name, looked up by a thread that lives as long as that takes: getaddrinfo has no bound of its own,
 * and nobody may wait for it. The thread shares nothing but the struct here. */
#ifndef PANDO_PR_NAME_H
#define PANDO_PR_NAME_H

#include <netdb.h>
#include <stdbool.h>

struct pr_name;

/* Begins to look a name up. An address in digits is known when this returns; of any other name, wake_fd (an eventfd) is
 * written to when it is known. NULL when there is no thread to be had. */
struct pr_name *pr_name_new(const char *host, const char *port, int wake_fd);
/* Forgets it, finished or not. NULL is fine. */
void pr_name_free(struct pr_name *n);

/* Whether it is known. Then *ret_found is the addresses, which live as long as n, or NULL, and *ret_why says why. */
bool pr_name_known(
	const struct pr_name *n, const struct addrinfo **ret_found, const char **ret_why);

#endif
