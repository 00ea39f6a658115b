#include "tools/pando/config/rollback.h"

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"
#include "schema/runtime/rt_text.h"
#include "tools/pando/config/config_import.h"

/* In a Spring root, nothing says where an application's name ends in its file's, so each file counts as one. */
static struct rt_slice application_of(const struct rollback *r, const char *layer)
{
	return rt_slice_of(layer, strcspn(layer, r->is_spring ? "#@" : ",@"));
}

void rollback_done(struct rollback *r)
{
	while (r->count > 0)
		rt_free(r->layers[--r->count]);
	rt_free(r->layers);
	r->layers = NULL;
}

int rollback_choose(const char *const *layers, bool *chosen, size_t count, void *arg)
{
	struct rollback *r = arg;
	bool is_one = true;
	rollback_done(r);
	r->layers = rt_calloc(count + 1, sizeof *r->layers);
	for (size_t i = 0; i < count; i++) {
		struct rt_slice application = application_of(r, layers[i]);
		chosen[i] = r->application == NULL || rt_slice_is(application, r->application);
		if (!chosen[i])
			continue;
		r->layers[r->count++] = rt_strdup(layers[i]);
		is_one &= rt_slice_eq(application, application_of(r, r->layers[0]));
	}
	return is_one || r->takes_all ? PANDO_OK : PANDO_BAD_VERSION;
}

int rollback_fail_several(struct app *a, const struct rollback *r)
{
	enum { NAMED_MAX = 10 };
	AUTO(rt_buf_done) struct rt_buf names = { .max = SIZE_MAX };
	for (size_t i = 0; i < r->count && i < NAMED_MAX; i++)
		rt_buf_fmt(&names, "%s%s", i > 0 ? "; " : "", r->layers[i]);
	rt_buf_str(&names, r->count > NAMED_MAX ? "; ..." : "");
	return app_fail(a, USAGE,
		"that would roll back the layers of several applications (%s), so nothing was changed; "
		"see `config diff`, and %sconfirm with --all",
		rt_buf_text(&names), r->is_spring ? "" : "name one with -a, or ");
}

void rollback_print(struct app *a, const struct rollback *r, int64_t number)
{
	struct out *o = &a->out;
	if (r->count == 0)
		app_warn(a, "no layer%s%s differed from that state",
			r->application != NULL ? " of " : "", r->application ?: "");
	if (o->json) {
		js_open(o, '{');
		js_put_i64(o, "change", number);
		js_key(o, "layers");
		js_open(o, '[');
		for (size_t i = 0; i < r->count; i++)
			js_str(o, r->layers[i]);
		js_close(o, ']');
		js_close(o, '}');
		js_end(o);
		return;
	}
	for (size_t i = 0; i < r->count; i++) {
		out_name(o, r->layers[i]);
		out_str(o, ": rolled back\n");
	}
	config_print_change(o, number);
}
