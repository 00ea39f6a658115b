/* The web page at /: the files of static/, compiled into the program. The page is a client of the
 * data API and the monitoring routes, and has no rights or routes of its own. */
#ifndef PANDO_PAGE_H
#define PANDO_PAGE_H

#include "daemon/net/http/http.h"

/* Adds / and /page/FILE. The ports that are for monitoring only serve neither. */
void page_add_routes(struct http_server *server);

#endif
