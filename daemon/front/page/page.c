#include "daemon/front/page/page.h"

#include <stdcountof.h>
#include <string.h>

#include "daemon/front/page/page_files.h"

/* Nodes are of this origin too, but no browser runs them: they are served as JSON or as bytes, with
 * nosniff. Trusted Types without a policy make every use of a string as markup an error. */
static const char policy[] =
	"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
	"require-trusted-types-for 'script'; trusted-types 'none'";

static const char *type_of(const char *name)
{
	static const struct {
		const char *suffix, *type;
	} types[] = {
		{ ".html", "text/html; charset=utf-8" },
		{ ".css", "text/css; charset=utf-8" },
		{ ".js", "text/javascript; charset=utf-8" },
		{ ".svg", "image/svg+xml" },
	};
	const char *suffix = strrchr(name, '.');
	for (size_t i = 0; suffix != NULL && i < countof(types); i++)
		if (strcmp(suffix, types[i].suffix) == 0)
			return types[i].type;
	return "application/octet-stream";
}

static void reply_with(struct http_request *req, const char *name)
{
	for (size_t i = 0; i < countof(page_files); i++) {
		if (strcmp(page_files[i].name, name) == 0) {
			http_reply(req, 200, type_of(name),
				rt_slice_str((const char *)page_files[i].text));
			return;
		}
	}
	http_reply_error(req, &(struct http_error){ .status = 404,
				      .code = "no_route",
				      .message = "the web page has no such file",
				      .remedy = "open / again" });
}

static void serve_index(struct http_request *req, void *arg)
{
	http_set_header(req, "Content-Security-Policy", policy);
	http_set_header(req, "Cross-Origin-Opener-Policy", "same-origin");
	reply_with(req, "index.html");
}

static void serve_file(struct http_request *req, void *arg)
{
	const char *name = http_subpath(req);
	reply_with(req, name + (*name == '/'));
}

void page_add_routes(struct http_server *server)
{
	static const struct http_route routes[] = {
		{ .prefix = "/", .methods = HTTP_GET, .handler = serve_index, .exact = true },
		{ .prefix = "/page", .methods = HTTP_GET, .handler = serve_file },
	};
	for (size_t i = 0; i < countof(routes); i++)
		http_add_route(server, &routes[i]);
}
