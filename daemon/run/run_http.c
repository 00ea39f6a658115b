#include "daemon/run/run_int.h"

#include <errno.h>
#include <event2/event.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include "daemon/admin/admin_monitor.h"
#include "daemon/base/minmax.h"
#include "daemon/front/page/page.h"
#include "daemon/front/v1/api.h"
#include "daemon/net/http/http_server.h"
#include "daemon/run/run_consul.h"
#include "daemon/run/run_etcd.h"
#include "daemon/run/run_secrets.h"
#include "schema/runtime/rt_mem.h"

#define HOSTS_BYTES (1u << 20)
#define DRAIN_MS 5000
#define DRAIN_POLL_MS 5

enum http_letter_kind { HTTP_LETTER_STARTED = 1, HTTP_LETTER_GATHERED, HTTP_LETTER_STOP };

struct run_http {
	struct run *run;
	pthread_t thread;
	struct run_mail mail;
	struct run_letter started, stop;
	int wake_fd;
	struct event_base *base;
	struct event *wake;
	struct rt_buf hosts;
	struct http_account account;
	struct http_server *server;
	struct port_hub *hub; /* NULL until the server has started, as is the next */
	struct api *api;
	struct run_secrets secrets;
	struct etcd *etcd; /* NULL without etcdAddress */
	struct run_etcd etcd_source;
	struct consul *consul; /* NULL without consulAddress */
	struct run_consul consul_source;
	struct monitor *monitor;
	struct io_gather *gather;     /* the monitor's, while one is under way */
	int fds[CONF_HTTP_PORTS_MAX]; /* until the thread takes them over; -1 for none */
	struct conf_http_port ports[CONF_HTTP_PORTS_MAX];
	int64_t drain_until_ms;
	bool stopping;
};

static bool has_acl_tags(void *run)
{
	struct node_status status;
	run_standing(run, &status);
	return status.level >= DISK_ACL_TAG_LEVEL;
}

static bool defers(void *run, bool stale)
{
	struct node_status status;
	if (atomic_load(&((struct run *)run)->standing.serves) == SRV_ALL)
		return false;
	run_standing(run, &status);
	return node_status_defers(&status, stale);
}

/* The node and the I/O threads run: modules that need them add their routes here. */
static void on_started(struct run_http *h)
{
	const struct run *r = h->run;
	h->hub = port_hub_new(h->base, r->ios[r->io_count - 1].channel);
	port_hub_set_defers(h->hub, defers, h->run);
	h->api = api_start(h->server, h->hub, (uint32_t)r->conf->jute_maxbuffer_bytes,
		run_conf_required_schemes(r->conf) != NULL,
		(struct api_level){ has_acl_tags, h->run });
	api_set_secrets(h->api, secrets_for_api(&h->secrets, h->run));
	etcd_start(h->etcd, h->hub);
	consul_start(h->consul, h->hub);
	monitor_started(h->monitor);
	http_server_started(h->server);
}

/* The connections are closed first; the modules then finish the requests that they still have. */
static void on_stop(struct run_http *h)
{
	http_server_close(h->server);
	api_stop(h->api);
	etcd_stop(h->etcd);
	consul_stop(h->consul);
	port_hub_free(h->hub);
	monitor_stop(h->monitor);
	h->stopping = true;
}

/* Requests in flight are answered before the stop, for which the shards must still run. */
static void drain(evutil_socket_t fd, short what, void *arg)
{
	struct run_http *h = arg;
	bool is_drained = api_drain(h->api);
	is_drained &= etcd_drain(h->etcd);
	is_drained &= consul_drain(h->consul);
	struct timeval after = http_timeval(DRAIN_POLL_MS);
	if (is_drained || run_now_ms() >= h->drain_until_ms)
		on_stop(h);
	else
		MUST(event_base_once(h->base, -1, EV_TIMEOUT, drain, h, &after) == 0);
}

static void read_letters(struct run_http *h)
{
	for (struct run_letter *letter = mail_take(&h->mail), *next; letter != NULL;
		letter = next) {
		next = letter->next;
		switch ((enum http_letter_kind)letter->kind) {
		case HTTP_LETTER_STARTED:
			on_started(h);
			break;
		case HTTP_LETTER_GATHERED:
			monitor_gathered(h->monitor);
			gather_free(h->run, h->gather);
			h->gather = NULL;
			break;
		case HTTP_LETTER_STOP:
			h->drain_until_ms = run_now_ms() + DRAIN_MS;
			drain(-1, 0, h);
			break;
		}
	}
}

static void listen_on(struct run_http *h, const struct conf_http_port *port, int fd)
{
	unsigned flags = (port->tls ? HTTP_PORT_TLS : 0) |
			 (port->monitoring ? HTTP_PORT_MONITORING : 0);
	if (port->service != CONF_SERVICE_PANDO)
		http_server_listen_for(h->server, fd, flags,
			port->service == CONF_SERVICE_ETCD ? etcd_service(h->etcd)
							   : consul_service(h->consul),
			run_conf_client_auth(h->run->conf, port->client_auth));
	else
		http_server_listen(h->server, fd, flags);
}

static void *http_main(void *arg)
{
	struct run_http *h = arg;
	for (size_t i = 0; i < CONF_HTTP_PORTS_MAX; i++)
		if (h->fds[i] >= 0)
			listen_on(h, &h->ports[i], h->fds[i]);
	while (!h->stopping || monitor_busy(h->monitor)) {
		int flags = EVLOOP_ONCE | (mail_sleep(&h->mail) ? 0 : EVLOOP_NONBLOCK);
		if (event_base_loop(h->base, flags) < 0)
			run_fatal("the HTTP event loop failed: %s", strerror(errno));
		mail_awake(&h->mail);
		read_letters(h);
	}
	return NULL;
}

static void wake(void *arg) { (void)eventfd_write(((struct run_http *)arg)->wake_fd, 1); }

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
	eventfd_t count;
	(void)eventfd_read(fd, &count);
}

static const char *bind_problem(int code, const struct rt_err *err)
{
	return code == PANDO_EBUSY ? "the port is in use by another program"
	       : code == PANDO_EACCES
		       ? "permission denied; ports below 1024 need CAP_NET_BIND_SERVICE"
	       : code == PANDO_EINVAL ? "that is not an address of this host"
				      : err->text;
}

static const char *protocol_of(const struct conf_http_port *port)
{
	if (port->service == CONF_SERVICE_ETCD)
		return port->tls ? "etcd's API with TLS" : "etcd's API";
	if (port->service == CONF_SERVICE_CONSUL)
		return port->tls ? "Consul's API with TLS" : "Consul's API";
	return port->tls ? "HTTPS" : "HTTP";
}

/* A port of ZooKeeper's that cannot be opened is no error: 8080 is often taken. */
static int open_port(
	struct run_http *h, const struct conf_http_port *port, size_t i, struct rt_err *ret_err)
{
	const char *host = port->host[0] != '\0' ? port->host : NULL;
	bool v6 = strchr(port->host, ':') != NULL;
	uint16_t bound = port->port;
	struct rt_err err;
	int rc = tr_bind(
		host, port->port, (int)h->run->conf->listen_backlog, &h->fds[i], &bound, &err);
	struct rt_buf where;
	rt_buf_init(&where, 2 * sizeof port->host);
	rt_buf_fmt(&where, v6 ? "[%s]:%u" : "%s:%u", host != NULL ? host : "*", bound);
	rt_buf_char(&where, '\0');
	if (rc == 0)
		say(RUN_CONF_INFO, "listening for %s on %s%s", protocol_of(port), where.p,
			port->monitoring ? ", for monitoring only" : "");
	else if (port->monitoring)
		say(RUN_CONF_WARN, "%s: cannot listen on %s: %s; continuing without it", port->key,
			where.p, bind_problem(rc, &err));
	else
		rt_err_set(ret_err, rc, "cannot listen on %s: %s; correct %s", where.p,
			bind_problem(rc, &err), port->key);
	rt_buf_done(&where);
	if (port->service == CONF_SERVICE_ETCD)
		h->etcd_source.port = bound;
	if (port->service == CONF_SERVICE_CONSUL)
		h->consul_source.port = bound;
	if (rc == 0 && port->tls)
		return http_server_start_tls(h->server, ret_err);
	return port->monitoring ? 0 : rc;
}

static uint64_t spare_bytes(void *arg)
{
	const struct run_http *h = arg;
	const struct run *r = h->run;
	if (h->hub == NULL) /* the tree is being loaded */
		return 0;
	uint64_t client_bytes = 0;
	for (uint32_t i = 0; i < r->io_count; i++)
		client_bytes += atomic_load(&r->ios[i].client_bytes);
	return budget_spare_bytes(&r->data.budget, atomic_load(&r->data.gauges.tree_bytes),
		client_bytes, tls_context_streams(r->tls.clients));
}

static struct http_server *new_server(struct run_http *h)
{
	const struct run_conf *conf = h->run->conf;
	const struct run_tls *tls = &h->run->tls;
	char name[256] = "";
	struct rlimit files = { .rlim_cur = RLIM_INFINITY };
	(void)gethostname(name, sizeof name - 1);
	(void)getrlimit(RLIMIT_NOFILE, &files);
	rt_buf_str(&h->hosts, name);
	run_conf_http_hosts(conf, &h->hosts);
	rt_buf_char(&h->hosts, '\0');
	ASSERT(!h->hosts.overflow);
	struct conf_http_limits limits = run_conf_http_limits(conf);
	if (limits.reduced)
		say(RUN_CONF_INFO,
			"the memory budget limits HTTP to %llu bytes of buffers and "
			"bodies of %llu bytes",
			(unsigned long long)limits.buffer_bytes,
			(unsigned long long)limits.body_bytes);
	h->account = (struct http_account){ .share_bytes =
						    max_u64(limits.budget_bytes, limits.work_bytes),
		.max_work_bytes = limits.work_bytes,
		.spare = spare_bytes,
		.arg = h };
	int64_t per_address = conf->http.max_connections_per_address;
	struct http_options options = {
		.max_connections = (uint64_t)conf->http.max_connections,
		.max_connections_per_address = per_address < 0 ? HTTP_PER_ADDRESS_AUTO
							       : (uint64_t)per_address,
		.max_files = files.rlim_cur,
		.max_header_bytes = (uint64_t)conf->http.max_header_bytes,
		.max_body_bytes = limits.body_bytes,
		.max_buffer_bytes = limits.buffer_bytes,
		.account = &h->account,
		.max_identity_bytes = (uint64_t)conf->max_identity_bytes,
		.timeout_ms = conf->http.timeout_ms,
		.idle_timeout_ms = conf->http.idle_timeout_ms,
		.hosts = (const char *)h->hosts.p,
		.tls = { tls->clients, run_conf_https_client_auth(conf) },
		.monitoring_tls = { tls->admin != NULL ? tls->admin : tls->clients,
			run_conf_admin_client_auth(conf) },
		.x509_super_user = conf->x509_super_user,
		.audit = h->run->recorder,
		.origins = conf->http.allowed_origins != NULL ? conf->http.allowed_origins : "",
	};
	return http_server_new(h->base, &options);
}

static void monitor_gather(void *arg, monitor_part_fn *part, size_t line_bytes)
{
	struct run_http *h = arg;
	ASSERT(h->gather == NULL);
	h->gather = rt_calloc(1, sizeof *h->gather);
	h->gather->part = part;
	h->gather->reply_to = &h->mail;
	h->gather->reply_kind = HTTP_LETTER_GATHERED;
	gather_begin(h->run, h->gather, line_bytes);
}

static void monitor_report(void *arg, bool gathered, struct admin_report *ret)
{
	struct run_http *h = arg;
	run_report(h->run, gathered ? h->gather : NULL, ret);
	ret->etcd = etcd_stats(h->etcd);
}

static void monitor_status(void *arg, struct node_status *ret)
{
	run_standing(((struct run_http *)arg)->run, ret);
}

static bool audit_unavailable(void *arg)
{
	const struct run_http *h = arg;
	return audit_thread_pressure(h->run->audit) == AUDIT_UNAVAILABLE;
}

static const struct state *lock_tree(void *arg)
{
	struct run *r = ((struct run_http *)arg)->run;
	os_rwlock_read(&r->tree);
	return node_state(r->data.node);
}

static void unlock_tree(void *arg) { os_rwlock_unlock(&((struct run_http *)arg)->run->tree); }

static struct monitor *new_monitor(struct run_http *h)
{
	struct run *r = h->run;
	const struct monitor_source source = { .conf = r->conf,
		.audit = r->recorder,
		.turn_began_us = &r->stages.turn_began_us,
		.uncommitted_us = &r->stages.uncommitted_us,
		.refused = &r->counters.http_access_refused,
		.would_refuse = &r->counters.http_access_would_refuse,
		.arg = h,
		.gather = monitor_gather,
		.report = monitor_report,
		.status = monitor_status,
		.audit_unavailable = audit_unavailable,
		.lock_tree = lock_tree,
		.unlock_tree = unlock_tree };
	return monitor_new(&source, h->server);
}

static int open_etcd(struct run_http *h, struct rt_err *ret_err)
{
	if (h->run->conf->http.etcd.port.address == NULL)
		return 0;
	int rc = etcd_check_built(ret_err);
	if (rc != 0)
		return rc;
	h->etcd_source.run = h->run;
	struct etcd_options options = run_etcd_options(&h->etcd_source);
	h->etcd = etcd_new(h->server, &options);
	return 0;
}

static void open_consul(struct run_http *h)
{
	if (h->run->conf->http.consul.port.address == NULL)
		return;
	h->consul_source.run = h->run;
	struct consul_options options = run_consul_options(&h->consul_source);
	h->consul = consul_new(h->server, &options);
}

static int open_loop(struct run_http *h, struct rt_err *ret_err)
{
	h->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	h->base = h->wake_fd >= 0 ? event_base_new() : NULL;
	if (h->base != NULL)
		h->wake = event_new(h->base, h->wake_fd, EV_READ | EV_PERSIST, on_wake, h);
	if (h->wake == NULL || event_add(h->wake, NULL) != 0)
		return rt_err_set(ret_err, PANDO_EIO, "cannot create the HTTP event loop: %s",
			strerror(errno));
	h->server = new_server(h);
	h->monitor = new_monitor(h);
	page_add_routes(h->server);
	open_consul(h);
	return open_etcd(h, ret_err);
}

static void http_free(struct run_http *h)
{
	monitor_free(h->monitor);
	secrets_close(&h->secrets);
	if (h->server != NULL)
		http_server_free(h->server);
	etcd_free(h->etcd);
	consul_free(h->consul);
	if (h->wake != NULL)
		event_free(h->wake);
	if (h->base != NULL)
		event_base_free(h->base);
	if (h->wake_fd >= 0)
		close(h->wake_fd);
	rt_buf_done(&h->hosts);
	mail_done(&h->mail);
	rt_free(h);
}

int http_thread_start(struct run *r, struct rt_err *ret_err)
{
	struct conf_http_port ports[CONF_HTTP_PORTS_MAX];
	size_t count = run_conf_http_ports(r->conf, ports);
	if (count == 0)
		return 0;
	struct run_http *h = rt_alloc(sizeof *h);
	*h = (struct run_http){
		.run = r, .started.kind = HTTP_LETTER_STARTED, .stop.kind = HTTP_LETTER_STOP
	};
	for (size_t i = 0; i < CONF_HTTP_PORTS_MAX; i++)
		h->fds[i] = -1;
	memcpy(h->ports, ports, count * sizeof ports[0]);
	mail_init(&h->mail, wake, h);
	rt_buf_init(&h->hosts, HOSTS_BYTES);
	int rc = secrets_open(r->conf, &h->secrets, ret_err);
	if (rc == 0)
		rc = open_loop(h, ret_err);
	for (size_t i = 0; rc == 0 && i < count; i++)
		rc = open_port(h, &ports[i], i, ret_err);
	int error = rc == 0 ? pthread_create(&h->thread, NULL, http_main, h) : 0;
	if (error != 0)
		rc = rt_err_set(
			ret_err, PANDO_ELIMIT, "cannot start a thread: %s", strerror(error));
	if (rc == 0) {
		pthread_setname_np(h->thread, "http");
		r->http = h;
		return 0;
	}
	for (size_t i = 0; i < count; i++)
		if (h->fds[i] >= 0)
			close(h->fds[i]);
	http_free(h);
	return rc;
}

void http_thread_started(struct run *r)
{
	if (r->http != NULL)
		mail_put(&r->http->mail, &r->http->started);
}

void http_thread_stop(struct run *r)
{
	if (r->http == NULL)
		return;
	mail_put(&r->http->mail, &r->http->stop);
	pthread_join(r->http->thread, NULL);
	http_free(r->http);
	r->http = NULL;
}
