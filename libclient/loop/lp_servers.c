/* "HOST:PORT,HOST:PORT/CHROOT", taken apart. */
#include <stdlib.h>
#include <string.h>

#include "libclient/loop/lp.h"

#include "common/text/host_port.h"

#define BLANKS " \t\r\n"

/* One server, in place: [ADDRESS]:PORT, HOST:PORT, or either without a port. */
static int server_parse(char *text, struct lp_server *ret)
{
	struct host_port given;
	text += strspn(text, BLANKS);
	char *blank = text + strcspn(text, BLANKS);
	if (blank[strspn(blank, BLANKS)] != '\0')
		return PANDO_INVALID;
	*blank = '\0';
	if (!host_port_split(rt_slice_str(text), &given))
		return PANDO_INVALID;
	*ret = (struct lp_server){ .host = text + given.has_brackets, .port = "2181" };
	text[given.has_brackets + given.host.len] = '\0';
	if (given.port.p != NULL) {
		ret->port = blank - given.port.len;
		size_t digits = strspn(ret->port, "0123456789");
		if (digits == 0 || digits > 5 || ret->port[digits] != '\0')
			return PANDO_INVALID;
		long port = strtol(ret->port, NULL, 10);
		if (port < 1 || port > UINT16_MAX)
			return PANDO_INVALID;
	}
	return ret->host[0] != '\0' ? 0 : PANDO_INVALID;
}

int lp_servers_parse(struct lp *lp, const char *text, const char **ret_chroot)
{
	if (text == NULL)
		return PANDO_INVALID;
	size_t len = strlen(text);
	size_t servers = strcspn(text, "/");
	size_t chroot = len - servers;
	if (chroot == 1)
		chroot = 0; /* the root itself */
	if (chroot > 0 && (text[len - 1] == '/' || strstr(text + servers, "//") != NULL))
		return PANDO_INVALID;
	size_t count = 1;
	for (size_t i = 0; i < servers; i++)
		count += text[i] == ',';
	lp->names = cl_alloc0(servers + 1 + chroot + 1);
	lp->servers = cl_alloc0(count * sizeof *lp->servers);
	if (lp->names == NULL || lp->servers == NULL)
		return PANDO_NO_MEMORY;
	memcpy(lp->names, text, servers);
	memcpy(lp->names + servers + 1, text + servers, chroot);
	*ret_chroot = lp->names + servers + 1;
	for (char *at = lp->names; at != NULL;) {
		char *comma = strchr(at, ',');
		if (comma != NULL)
			*comma++ = '\0';
		int err = server_parse(at, &lp->servers[lp->servers_count++]);
		if (err != 0)
			return err;
		at = comma;
	}
	return 0;
}
