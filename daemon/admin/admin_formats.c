/* The table of metrics in its four formats: mntr, ZooKeeper's JSON, Prometheus's text, and the same
 * samples as JSON. */
#include "daemon/admin/admin.h"

#include "daemon/admin/admin_metrics.h"
#include "daemon/os/os_json.h"
#include "schema/runtime/rt_auto.h"

#define TEXT_BYTES 4096

struct sample {
	const struct metric *row;
	const struct node_member *member; /* or NULL */
	struct metric_value value;
	const struct tenant_usage *tenant; /* or NULL */
};

typedef void sample_fn(const struct sample *sample, void *arg);

static struct metric_input input_of(const struct admin_report *r)
{
	return (struct metric_input){ .report = r, .status = &r->status, .tree = admin_tree_of(r) };
}

/* False if the metric has no value now. */
static bool visit_one(
	const struct metric *row, const struct metric_input *in, sample_fn *visit, void *arg)
{
	AUTO(rt_buf_done) struct rt_buf text = { .max = TEXT_BYTES };
	struct sample sample = { row, in->member, { .text = &text }, in->tenant };
	const char *fields = row->source == METRIC_OF_TREE   ? (const char *)&in->tree
			     : row->source == METRIC_OF_ROLE ? (const char *)in->tenant
							     : (const char *)in->report;
	if (row->source == METRIC_COMPUTED)
		row->compute(in, &sample.value);
	else
		memcpy(&sample.value.number, fields + row->offset, sizeof sample.value.number);
	if (!sample.value.absent)
		visit(&sample, arg);
	return !sample.value.absent;
}

/* If all the rows are per member, the samples are grouped by member. */
static void visit_rows(const struct metric *rows, size_t count, struct metric_input in,
	sample_fn *visit, void *arg)
{
	const struct node_status *st = in.status;
	const struct admin_counters *counters = &in.report->counters;
	if (((rows->flags & METRIC_ENSEMBLE) && st->role == NODE_ALONE) ||
		((rows->flags & METRIC_CLIENT_TLS) && !counters->client_tls.configured) ||
		((rows->flags & METRIC_ETCD_NAME) &&
			in.report->conf->http.etcd.port.address == NULL) ||
		((rows->flags & METRIC_AUDIT) && !counters->audit.enabled) ||
		((rows->flags & METRIC_PEER_TLS) && !counters->peer_tls.configured) ||
		((rows->flags & (METRIC_LEADER | METRIC_EACH_MEMBER)) && st->role != NODE_LEADER))
		return;
	if (rows->source == METRIC_OF_ROLE) {
		for (size_t i = 0; i < in.report->tenant_count; i++) {
			in.tenant = &in.report->tenants[i];
			if (!in.report->hidden_roles.has[i])
				visit_one(rows, &in, visit, arg);
		}
		return;
	}
	if (!(rows->flags & (METRIC_EACH_MEMBER | METRIC_EACH_LINK))) {
		while (visit_one(rows, &in, visit, arg) && (rows->flags & METRIC_HISTOGRAMS))
			in.index++;
		return;
	}
	uint32_t self = st->role == NODE_LEADER ? st->leader : (uint32_t)in.report->conf->server_id;
	for (in.member = st->members; in.member < st->members + st->member_count; in.member++)
		for (size_t i = 0; i < count && in.member->server_id != self; i++)
			visit_one(&rows[i], &in, visit, arg);
}

static struct rt_slice text_of(const struct sample *sample)
{
	return rt_slice_of(sample->value.text->p, sample->value.text->len);
}

static void put_decimal(struct rt_buf *out, int64_t number, unsigned decimals)
{
	if (number < 0)
		rt_buf_char(out, '-');
	uint64_t magnitude = number < 0 ? -(uint64_t)number : (uint64_t)number;
	if (decimals > 0)
		rt_buf_fixed(out, magnitude, decimals);
	else
		rt_buf_u64(out, magnitude);
}

static json_t *json_decimal(int64_t number, unsigned decimals)
{
	double divisor = 1;
	for (unsigned i = 0; i < decimals; i++)
		divisor *= 10;
	return decimals > 0 ? json_real((double)number / divisor) : json_integer(number);
}

/* ---- Under the names of mntr ---- */

static void each_mntr_sample(const struct admin_report *r, sample_fn *visit, void *arg)
{
	struct metric_input in = input_of(r);
	size_t count;
	const struct metric *rows = metrics_table(&count);
	for (size_t i = 0, n; i < count; i += n) {
		n = 1;
		while (i + n < count && (rows[i].flags & rows[i + n].flags & METRIC_EACH_MEMBER))
			n++;
		if (rows[i].mntr != NULL)
			visit_rows(&rows[i], n, in, visit, arg);
	}
}

static void put_mntr_name(const struct sample *sample, struct rt_buf *out)
{
	const char *name = sample->row->mntr;
	if (sample->tenant != NULL) {
		rt_buf_fmt(out, "%.*s%s", (int)strlen(name) - 1, name, sample->tenant->role);
		return;
	}
	if (sample->member == NULL) {
		rt_buf_str(out, name);
		return;
	}
	const char *id = strchr(name, 'N');
	rt_buf_fmt(out, "%.*s%u%s", (int)(id - name), name, sample->member->server_id, id + 1);
}

static void put_mntr_line(const struct sample *sample, void *out)
{
	put_mntr_name(sample, out);
	rt_buf_char(out, '\t');
	if (sample->row->flags & METRIC_TEXT)
		rt_buf_slice(out, text_of(sample));
	else
		put_decimal(out, sample->value.number, sample->value.decimals);
	rt_buf_char(out, '\n');
}

void metrics_print(const struct admin_report *r, struct rt_buf *out)
{
	each_mntr_sample(r, put_mntr_line, out);
}

static void add_monitor_member(const struct sample *sample, void *object)
{
	AUTO(rt_buf_done) struct rt_buf name = { .max = TEXT_BYTES };
	put_mntr_name(sample, &name);
	rt_buf_char(&name, '\0');
	os_json_set(object, (const char *)name.p + strlen("zk_"),
		sample->row->flags & METRIC_TEXT
			? os_json_text(text_of(sample))
			: json_decimal(sample->value.number, sample->value.decimals));
}

void metrics_add_monitor(const struct admin_report *r, json_t *object)
{
	each_mntr_sample(r, add_monitor_member, object);
}

/* ---- Under the names for Prometheus ---- */

static int family_len(const struct metric *row) { return (int)strcspn(row->name, "{"); }

static const char *type_of(const struct metric *row)
{
	int len = family_len(row);
	if (row->flags & METRIC_HISTOGRAMS)
		return "histogram";
	return len > 6 && memcmp(row->name + len - 6, "_total", 6) == 0 ? "counter" : "gauge";
}

/* A sample has one label at most. */
struct label {
	char name[32];
	struct rt_buf value;
};

static void label_init(struct label *label, const struct sample *sample)
{
	const char *text = sample->row->name + family_len(sample->row);
	*label = (struct label){ .name = "" };
	rt_buf_init(&label->value, TEXT_BYTES);
	if (sample->member != NULL) {
		memcpy(label->name, "member", sizeof "member");
		rt_buf_u64(&label->value, sample->member->server_id);
	} else if (sample->tenant != NULL) {
		memcpy(label->name, "role", sizeof "role");
		rt_buf_str(&label->value, sample->tenant->role);
	} else if (*text++ == '{') {
		size_t len = strcspn(text, "=}");
		ASSERT(len < sizeof label->name);
		memcpy(label->name, text, len);
		if (text[len] == '=')
			rt_buf_put(&label->value, text + len + 1, strcspn(text + len + 1, "}"));
		else
			rt_buf_slice(&label->value, text_of(sample));
	}
}

static struct metric_value base_units(const struct sample *sample)
{
	struct metric_value value = sample->value;
	value.decimals += sample->row->flags & METRIC_MS ? 3 : 0;
	if (sample->row->flags & METRIC_TEXT)
		value.number = 1;
	return value;
}

struct families {
	const struct metric *first; /* the family's first row; NULL after its first sample */
	void *out;
};

/* Visits the samples of the families that have one of the given flags, or of all families if none is given. */
static void each_family_sample(
	const struct admin_report *r, unsigned flags, sample_fn *visit, void *out)
{
	struct metric_input in = input_of(r);
	size_t count;
	const struct metric *rows = metrics_table(&count);
	for (const struct metric *first = rows; first < rows + count; first++) {
		if (first->name == NULL || first->help == NULL ||
			(flags != 0 && !(first->flags & flags)))
			continue;
		struct families families = { first, out };
		size_t len = (size_t)family_len(first);
		visit_rows(first, 1, in, visit, &families);
		for (const struct metric *row = first + 1;
			first->name[len] == '{' && row < rows + count; row++)
			if (row->name != NULL && strncmp(row->name, first->name, len + 1) == 0)
				visit_rows(row, 1, in, visit, &families);
	}
}

/* The name and labels, and the blank after them. le may be NULL. */
static void put_series(struct rt_buf *out, const struct metric *row, const char *suffix,
	const struct label *label, const char *le)
{
	rt_buf_fmt(out, "%.*s%s", family_len(row), row->name, suffix);
	if (label->name[0] == '\0') {
		if (le != NULL)
			rt_buf_fmt(out, "{le=\"%s\"}", le);
		rt_buf_char(out, ' ');
		return;
	}
	rt_buf_fmt(out, "{%s=\"", label->name);
	for (size_t i = 0; i < label->value.len; i++) {
		char c = (char)label->value.p[i];
		if (c == '"' || c == '\\' || c == '\n')
			rt_buf_char(out, '\\');
		rt_buf_char(out, c == '\n' ? 'n' : c);
	}
	if (le != NULL)
		rt_buf_fmt(out, "\",le=\"%s", le);
	rt_buf_str(out, "\"} ");
}

/* Makes `text` the C string of a bucket's bound in seconds, without trailing zeros. */
static const char *bound_text(unsigned bucket, struct rt_buf *text)
{
	if (bucket == HISTOGRAM_BOUNDS)
		return "+Inf";
	int64_t number = histogram_bounds_us[bucket];
	unsigned decimals = 6;
	for (; decimals > 0 && number % 10 == 0; decimals--)
		number /= 10;
	rt_buf_clear(text);
	put_decimal(text, number, decimals);
	rt_buf_char(text, '\0');
	return (const char *)text->p;
}

static void put_histogram(
	struct rt_buf *out, const struct sample *sample, const struct label *label)
{
	const struct histogram *h = sample->value.histogram;
	AUTO(rt_buf_done) struct rt_buf bound = { .max = TEXT_BYTES };
	uint64_t count = 0;
	for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++) {
		count += h->buckets[i];
		put_series(out, sample->row, "_bucket", label, bound_text(i, &bound));
		rt_buf_fmt(out, "%llu\n", (unsigned long long)count);
	}
	put_series(out, sample->row, "_sum", label, NULL);
	rt_buf_fixed(out, h->sum_us, 6);
	rt_buf_char(out, '\n');
	put_series(out, sample->row, "_count", label, NULL);
	rt_buf_u64(out, count);
}

static void put_prometheus(const struct sample *sample, void *arg)
{
	struct families *families = arg;
	const struct metric *first = families->first;
	struct rt_buf *out = families->out;
	if (first != NULL)
		rt_buf_fmt(out, "# HELP %.*s %s\n# TYPE %.*s %s\n", family_len(first), first->name,
			first->help, family_len(first), first->name, type_of(first));
	families->first = NULL;
	struct label label;
	label_init(&label, sample);
	if (sample->value.histogram != NULL) {
		put_histogram(out, sample, &label);
	} else {
		struct metric_value value = base_units(sample);
		put_series(out, sample->row, "", &label, NULL);
		put_decimal(out, value.number, value.decimals);
	}
	rt_buf_char(out, '\n');
	rt_buf_done(&label.value);
}

void metrics_print_prometheus(const struct admin_report *r, struct rt_buf *out)
{
	each_family_sample(r, 0, put_prometheus, out);
}

void metrics_print_etcd(const struct admin_report *r, struct rt_buf *out)
{
	each_family_sample(r, METRIC_ETCD_NAME | METRIC_PROCESS, put_prometheus, out);
}

static void add_histogram(json_t *object, const struct histogram *h)
{
	json_t *buckets = json_array();
	uint64_t count = 0;
	for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++) {
		count += h->buckets[i];
		os_json_append(
			buckets, json_pack("{sosI}", "le", json_decimal(histogram_bounds_us[i], 6),
					 "count", (json_int_t)count));
	}
	os_json_set(object, "count", json_integer((json_int_t)histogram_count(h)));
	os_json_set(object, "sum", json_decimal((int64_t)h->sum_us, 6));
	os_json_set(object, "buckets", buckets);
}

static void add_json(const struct sample *sample, void *arg)
{
	struct families *families = arg;
	const struct metric *first = families->first;
	if (first != NULL)
		os_json_append(families->out,
			json_pack("{ss#sssss[]}", "name", first->name, family_len(first), "type",
				type_of(first), "help", first->help, "samples"));
	families->first = NULL;
	json_t *object = json_object(), *labels = json_object();
	struct label label;
	label_init(&label, sample);
	if (label.name[0] != '\0')
		os_json_set(labels, label.name,
			os_json_text(rt_slice_of(label.value.p, label.value.len)));
	rt_buf_done(&label.value);
	os_json_set(object, "labels", labels);
	struct metric_value value = base_units(sample);
	if (value.histogram != NULL)
		add_histogram(object, value.histogram);
	else
		os_json_set(object, "value", json_decimal(value.number, value.decimals));
	json_t *family = json_array_get(families->out, json_array_size(families->out) - 1);
	os_json_append(json_object_get(family, "samples"), object);
}

json_t *metrics_json(const struct admin_report *r)
{
	json_t *families = json_array(), *object = json_object();
	each_family_sample(r, 0, add_json, families);
	os_json_set(object, "metrics", families);
	return object;
}
