/* The files of static/, each with a NUL after it. Only for page.c. */
#ifndef PANDO_PAGE_FILES_H
#define PANDO_PAGE_FILES_H

#include <stdint.h>

/* ccache 4.7 overlooks a change to an embedded file, unless the source mentions __TIME__, as this comment does. */
/* clang-format off */
static const struct {
	const char *name;
	const uint8_t *text;
} page_files[] = {
	{ "acl.js", (const uint8_t[]){
#embed "static/acl.js" suffix(, 0)
	} },
	{ "api.js", (const uint8_t[]){
#embed "static/api.js" suffix(, 0)
	} },
	{ "changelist.js", (const uint8_t[]){
#embed "static/changelist.js" suffix(, 0)
	} },
	{ "changes.js", (const uint8_t[]){
#embed "static/changes.js" suffix(, 0)
	} },
	{ "chart.js", (const uint8_t[]){
#embed "static/chart.js" suffix(, 0)
	} },
	{ "children.js", (const uint8_t[]){
#embed "static/children.js" suffix(, 0)
	} },
	{ "clients.js", (const uint8_t[]){
#embed "static/clients.js" suffix(, 0)
	} },
	{ "copy.js", (const uint8_t[]){
#embed "static/copy.js" suffix(, 0)
	} },
	{ "create.js", (const uint8_t[]){
#embed "static/create.js" suffix(, 0)
	} },
	{ "data.js", (const uint8_t[]){
#embed "static/data.js" suffix(, 0)
	} },
	{ "delete.js", (const uint8_t[]){
#embed "static/delete.js" suffix(, 0)
	} },
	{ "dom.js", (const uint8_t[]){
#embed "static/dom.js" suffix(, 0)
	} },
	{ "dump.js", (const uint8_t[]){
#embed "static/dump.js" suffix(, 0)
	} },
	{ "editor.js", (const uint8_t[]){
#embed "static/editor.js" suffix(, 0)
	} },
	{ "export.js", (const uint8_t[]){
#embed "static/export.js" suffix(, 0)
	} },
	{ "format.js", (const uint8_t[]){
#embed "static/format.js" suffix(, 0)
	} },
	{ "highlight.js", (const uint8_t[]){
#embed "static/highlight.js" suffix(, 0)
	} },
	{ "history.js", (const uint8_t[]){
#embed "static/history.js" suffix(, 0)
	} },
	{ "icon.svg", (const uint8_t[]){
#embed "static/icon.svg" suffix(, 0)
	} },
	{ "index.html", (const uint8_t[]){
#embed "static/index.html" suffix(, 0)
	} },
	{ "jobs.js", (const uint8_t[]){
#embed "static/jobs.js" suffix(, 0)
	} },
	{ "live.js", (const uint8_t[]){
#embed "static/live.js" suffix(, 0)
	} },
	{ "locks.js", (const uint8_t[]){
#embed "static/locks.js" suffix(, 0)
	} },
	{ "login.js", (const uint8_t[]){
#embed "static/login.js" suffix(, 0)
	} },
	{ "main.js", (const uint8_t[]){
#embed "static/main.js" suffix(, 0)
	} },
	{ "members.js", (const uint8_t[]){
#embed "static/members.js" suffix(, 0)
	} },
	{ "metrics.js", (const uint8_t[]){
#embed "static/metrics.js" suffix(, 0)
	} },
	{ "node.js", (const uint8_t[]){
#embed "static/node.js" suffix(, 0)
	} },
	{ "paths.js", (const uint8_t[]){
#embed "static/paths.js" suffix(, 0)
	} },
	{ "revoke.js", (const uint8_t[]){
#embed "static/revoke.js" suffix(, 0)
	} },
	{ "roles.js", (const uint8_t[]){
#embed "static/roles.js" suffix(, 0)
	} },
	{ "scan.js", (const uint8_t[]){
#embed "static/scan.js" suffix(, 0)
	} },
	{ "search.js", (const uint8_t[]){
#embed "static/search.js" suffix(, 0)
	} },
	{ "sessions.js", (const uint8_t[]){
#embed "static/sessions.js" suffix(, 0)
	} },
	{ "style.css", (const uint8_t[]){
#embed "static/style.css" suffix(, 0)
	} },
	{ "tree.js", (const uint8_t[]){
#embed "static/tree.js" suffix(, 0)
	} },
	{ "undo.js", (const uint8_t[]){
#embed "static/undo.js" suffix(, 0)
	} },
};
/* clang-format on */

#endif
