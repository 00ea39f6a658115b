#include "tools/pando/cli/cwd.h"

#include <string.h>

#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/cli/ask_auto.h"

void cwd_set(struct app *a, const char *path)
{
	char *copy = rt_strdup(path);
	rt_free(a->cwd);
	a->cwd = copy;
}

char *cwd_resolve(const char *cwd, const char *path)
{
	if (path[0] == '/')
		return rt_strdup(path);
	struct rt_buf out;
	rt_buf_init(&out, SIZE_MAX);
	rt_buf_str(&out, cwd);
	for (const char *at = path; *at != '\0'; at += *at == '/') {
		struct rt_slice name = rt_slice_of(at, strcspn(at, "/"));
		at += name.len;
		if (rt_slice_is(name, "..") && out.len > 1) {
			out.len = path_parent(rt_slice_of(out.p, out.len)).len;
		} else if (name.len > 0 && !rt_slice_is(name, ".") && !rt_slice_is(name, "..")) {
			rt_buf_str(&out, out.len > 1 ? "/" : "");
			rt_buf_slice(&out, name);
		}
	}
	rt_buf_str(&out, out.len > 1 && path[strlen(path) - 1] == '/' ? "/" : "");
	return rt_buf_text(&out);
}

int cwd_change(struct app *a, const struct call *c)
{
	const char *path = call_arg(c, 0, "/");
	AUTO(ask_freep) struct ask *k = ask_new();
	int r = ask_wait(
		a, k, pando_exists_async(a->main.client, path, NULL, 0, ask_done, k), path);
	if (r == OK)
		cwd_set(a, path);
	return r;
}

int cwd_print(struct app *a, const struct call *c)
{
	const char *path = a->cwd != NULL ? a->cwd : "/";
	if (a->out.json) {
		js_open(&a->out, '{');
		js_put_str(&a->out, "path", path);
		js_close(&a->out, '}');
		js_end(&a->out);
	} else {
		out_name(&a->out, path);
		out_char(&a->out, '\n');
	}
	return OK;
}
