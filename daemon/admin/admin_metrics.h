/* The table of metrics (admin_metrics.c), as the formats in admin_formats.c read it. */
#ifndef PANDO_ADMIN_METRICS_H
#define PANDO_ADMIN_METRICS_H

#include "daemon/admin/admin_report.h"

/* What a metric is computed from. */
struct metric_input {
	const struct admin_report *report;
	const struct node_status *status; /* the report's */
	struct admin_tree tree;
	const struct node_member *member;  /* for METRIC_EACH_MEMBER */
	const struct tenant_usage *tenant; /* for METRIC_OF_ROLE */
	unsigned index;                    /* for a histogram with a label: which one */
};

struct metric_value {
	bool absent;
	int64_t number;
	unsigned decimals;   /* the value is number / 10^decimals */
	struct rt_buf *text; /* for METRIC_TEXT: where to append; for a histogram: its label */
	const struct histogram *histogram;
};

enum metric_flags {
	METRIC_MS = 1,          /* milliseconds, which Prometheus gets as seconds */
	METRIC_ENSEMBLE = 2,    /* not on a standalone server */
	METRIC_LEADER = 4,      /* only on the leader */
	METRIC_EACH_MEMBER = 8, /* on the leader, for each other member; N in `mntr` is its id */
	METRIC_TEXT = 16, /* Prometheus gets 1, with the text in the label that `name` ends with */
	/* One histogram for each index, up to the first that is absent. `name` ends with the label. */
	METRIC_HISTOGRAMS = 32,
	METRIC_CLIENT_TLS = 64,  /* only with a certificate for clients */
	METRIC_PEER_TLS = 128,   /* only if the peer port takes TLS */
	METRIC_ETCD_NAME = 256,  /* only with etcdAddress, and served there too */
	METRIC_PROCESS = 512,    /* also served there */
	METRIC_AUDIT = 1024,     /* only with an audit log */
	METRIC_EACH_LINK = 2048, /* like METRIC_EACH_MEMBER, but on every member */
};

/* METRIC_OF_ROLE: one sample for each role with limits, whose name replaces the N that ends `mntr`. */
enum metric_source { METRIC_OF_REPORT, METRIC_OF_TREE, METRIC_OF_ROLE, METRIC_COMPUTED };

struct metric {
	const char *mntr; /* its name in mntr, or NULL */
	/* Its name for Prometheus, or NULL: "family", or "family{label=value}" for one of several
	 * rows. A family that ends in _total is a counter. */
	const char *name;
	const char *help; /* NULL in a family's further rows */
	unsigned flags;   /* enum metric_flags */
	enum metric_source source;
	size_t offset; /* of a 64-bit field in the report, the tree or a tenant_usage */
	void (*compute)(const struct metric_input *in, struct metric_value *ret);
};

/* All rows, in the order of mntr. Static. */
const struct metric *metrics_table(size_t *ret_count);

#endif
