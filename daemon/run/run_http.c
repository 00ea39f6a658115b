#include "common/text/key_spelling.h"
#include "common/write_guard/write_guard.h"
#include "daemon/core/state/keys/keyspace.h"
#include "daemon/run/run_int.h"

#include <errno.h>
#include <event2/event.h>
#include <semaphore.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/text/host_port.h"
#include "daemon/admin/admin_monitor.h"
#include "daemon/base/minmax.h"
#include "daemon/front/page/page.h"
#include "daemon/front/v1/api.h"
#include "daemon/front/v1/api_tree.h"
#include "daemon/net/http/http_server.h"
#include "daemon/run/run_consul.h"
#include "daemon/run/run_etcd.h"
#include "daemon/run/run_secrets.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define HOSTS_BYTES (1u << 20)
#define DRAIN_MS 5000
#define DRAIN_POLL_MS 5

enum http_message_kind { HTTP_MESSAGE_STARTED = 1, HTTP_MESSAGE_GATHERED, HTTP_MESSAGE_STOP };

struct http_thread {
	struct run_http *all;
	struct run_io *io; /* a worker's; NULL for the acceptor */
	pthread_t thread;
	struct run_mail mail;
	struct run_letter started, stop;
	struct event_base *base;
	struct http_server *server;
	struct etcd *etcd;     /* NULL without etcdAddress */
	struct consul *consul; /* NULL without consulAddress */
	struct port_hub *hub;  /* a worker's, once the server has started, as is the next */
	struct api *api;
	int64_t drain_until_ms;
	bool stopped;
};

struct run_http {
	struct run *run;
	struct http_thread threads[1 + LIMIT_IO_THREADS]; /* the acceptor first */
	size_t thread_count;
	sem_t acknowledged; /* a thread has acted on its `started` or `stop` */
	atomic_bool has_started;
	struct rt_buf hosts;
	struct run_secrets secrets;
	struct run_etcd etcd_source;
	struct run_consul consul_source;
	struct monitor *monitor;  /* the acceptor's */
	struct io_gather *gather; /* the monitor's, while one is under way */
};

static void add_refusals(const struct state *state, const char *path, struct api_glance *found)
{
	const struct keyspace *ks;
	if (path_reserved(rt_slice_str(path)) ||
		path_is_within(rt_slice_str(path), rt_slice_str(KEYSPACES_PATH)))
		found->undeletable = "this node is the server's own, and cannot be deleted";
	for (uint32_t id = 0; (ks = keyspace_at(state, id)) != NULL; id++) {
		const struct key_root root = { .path = keyspace_info(ks).root };
		if (!path_is_within(rt_slice_str(path), root.path))
			continue;
		found->undeletable = key_spelling_refusal(root, path, false);
		found->unsettable = key_spelling_refusal(root, path, true);
		found->is_key = found->unsettable == NULL;
	}
}

static bool is_ending(void *run, int64_t session_id)
{
	struct run *r = run;
	struct state_session_info info;
	os_rwlock_read(&r->tree);
	const struct state *state = node_state(r->data.node);
	bool is = state != NULL && state_session_info(state, session_id, &info) && info.terminated;
	os_rwlock_unlock(&r->tree);
	return is;
}

static struct api_glance glance(void *run, const char *path)
{
	struct run *r = run;
	struct api_glance found = { 0 };
	os_rwlock_read(&r->tree);
	const struct state *state = node_state(r->data.node);
	const struct znode *node = state != NULL ? state_find(state, rt_slice_str(path)) : NULL;
	if (node != NULL) {
		struct base_stat stat;
		state_node_stat(state, node, &stat);
		found = (struct api_glance){ .exists = true,
			.is_container = state_node_ttl_ms(node) < 0,
			.has_secret = guard_sees_secret(path, state_node_data(node)),
			.version = stat.version,
			.mzxid = stat.mzxid };
		add_refusals(state, path, &found);
	}
	os_rwlock_unlock(&r->tree);
	return found;
}

static bool checks_logins(void *run)
{
	struct run *r = run;
	os_rwlock_read(&r->tree);
	const struct state *state = node_state(r->data.node);
	bool enforces = state != NULL && policy_mode(state_policy(state)) == POLICY_ENFORCE;
	os_rwlock_unlock(&r->tree);
	return (enforces || run_conf_required_schemes(r->conf) != NULL) &&
	       atomic_load(&r->replica.serves) == SRV_ALL;
}

static unsigned level_of(void *run)
{
	struct node_status status;
	run_standing(run, &status);
	return status.level;
}

static bool defers(void *run, bool stale)
{
	struct node_status status;
	if (atomic_load(&((struct run *)run)->replica.serves) == SRV_ALL)
		return false;
	run_standing(run, &status);
	return node_status_defers(&status, stale);
}

/* The node and the I/O threads run: modules that need them add their routes here. */
static void on_started(struct http_thread *t)
{
	struct run *r = t->all->run;
	http_server_started(t->server);
	if (t->io == NULL) {
		monitor_started(t->all->monitor);
		t->all->has_started = true;
		return;
	}
	t->hub = port_hub_new(t->base, t->io->channel);
	port_hub_set_defers(t->hub, defers, r);
	t->api = api_start(t->server, t->hub, (uint32_t)r->conf->jute_maxbuffer_bytes,
		run_conf_required_schemes(r->conf) != NULL, (struct api_level){ level_of, r });
	api_set_tree(t->api, (struct api_tree){ glance, is_ending, checks_logins, r });
	api_set_secrets(t->api, secrets_for_api(&t->all->secrets));
	etcd_start(t->etcd, t->hub);
	consul_start(t->consul, t->hub);
}

/* The connections are closed first; the modules then finish the requests that they still have. */
static void on_stop(struct http_thread *t)
{
	http_server_close(t->server);
	api_stop(t->api);
	etcd_stop(t->etcd);
	consul_stop(t->consul);
	port_hub_free(t->hub);
	if (t->io == NULL)
		monitor_stop(t->all->monitor);
	t->stopped = true;
}

/* Requests in flight are answered before the stop, for which the shards must still run. */
static void drain(evutil_socket_t fd, short what, void *arg)
{
	struct http_thread *t = arg;
	bool is_drained = http_server_drain(t->server);
	is_drained &= api_drain(t->api);
	is_drained &= etcd_drain(t->etcd);
	is_drained &= consul_drain(t->consul);
	struct timeval after = http_timeval(DRAIN_POLL_MS);
	if (is_drained || run_now_ms() >= t->drain_until_ms)
		on_stop(t);
	else
		MUST(event_base_once(t->base, -1, EV_TIMEOUT, drain, t, &after) == 0);
}

static void read_letters(struct http_thread *t)
{
	for (struct run_letter *letter = mail_take(&t->mail), *next; letter != NULL;
		letter = next) {
		next = letter->next;
		switch ((enum http_message_kind)letter->kind) {
		case HTTP_MESSAGE_STARTED:
			on_started(t);
			sem_post(&t->all->acknowledged);
			break;
		case HTTP_MESSAGE_GATHERED:
			monitor_gathered(t->all->monitor);
			gather_free(t->all->run, t->all->gather);
			t->all->gather = NULL;
			break;
		case HTTP_MESSAGE_STOP:
			t->drain_until_ms = run_now_ms() + DRAIN_MS;
			drain(-1, 0, t);
			sem_post(&t->all->acknowledged);
			break;
		}
	}
}

static void *http_main(void *arg)
{
	struct http_thread *t = arg;
	while (!t->stopped || (t->io == NULL && monitor_busy(t->all->monitor))) {
		int flags = EVLOOP_ONCE | (mail_sleep(&t->mail) ? 0 : EVLOOP_NONBLOCK);
		if (event_base_loop(t->base, flags) < 0)
			run_fatal("the HTTP event loop failed: %s", strerror(errno));
		mail_awake(&t->mail);
		read_letters(t);
	}
	return NULL;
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

/* Takes over the socket. */
static int listen_on(
	struct run_http *h, const struct conf_http_port *port, int fd, struct rt_err *ret_err)
{
	const struct run_conf *conf = h->run->conf;
	struct http_server *acceptor = h->threads[0].server;
	int rc = port->tls ? http_server_start_tls(acceptor, ret_err) : 0;
	if (rc != 0) {
		close(fd);
		return rc;
	}
	unsigned flags = (port->tls ? HTTP_PORT_TLS : 0) |
			 (port->monitoring ? HTTP_PORT_MONITORING : 0);
	http_server_listen(acceptor, fd, flags, port->service,
		port->service != CONF_SERVICE_PANDO ? run_conf_client_auth(conf, port->client_auth)
		: port->monitoring                  ? run_conf_admin_client_auth(conf)
						    : run_conf_https_client_auth(conf));
	return 0;
}

/* A monitoring port that cannot be opened is no error: 8080 is often taken. */
static int open_port(struct run_http *h, const struct conf_http_port *port, struct rt_err *ret_err)
{
	const char *host = port->host[0] != '\0' ? port->host : NULL;
	uint16_t bound = port->port;
	struct rt_err err;
	int fd;
	int rc = tr_bind(host, port->port, (int)h->run->conf->listen_backlog, &fd, &bound, &err);
	AUTO(rt_buf_done) struct rt_buf where = { 0 };
	rt_buf_init(&where, 2 * sizeof port->host);
	host_port_put(&where, rt_slice_str(host != NULL ? host : "*"), bound);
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
	if (port->service == CONF_SERVICE_ETCD)
		h->etcd_source.port = bound;
	if (port->service == CONF_SERVICE_CONSUL)
		h->consul_source.port = bound;
	if (rc == 0)
		return listen_on(h, port, fd, ret_err);
	return port->monitoring ? 0 : rc;
}

static void share_with_helper(void *helper, void (*fn)(void *, size_t), void *fn_arg, size_t count)
{
	helper_share(helper, fn, fn_arg, count);
}

static struct http_server *new_acceptor(struct run_http *h, struct event_base *base)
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
	/* HTTP's own share has to do until the tree is loaded. */
	struct pool *pool = &h->run->replica.pool;
	uint64_t share = max_u64(limits.budget_bytes, limits.work_bytes);
	pool_resize(pool, (struct pool_size){ share, share / 4, share });
	int64_t per_address = conf->http.max_connections_per_address;
	struct http_options options = {
		.max_connections = (uint64_t)conf->http.max_connections,
		.max_connections_per_address = per_address < 0 ? HTTP_PER_ADDRESS_AUTO
							       : (uint64_t)per_address,
		.max_files = files.rlim_cur,
		.max_header_bytes = (uint64_t)conf->http.max_header_bytes,
		.max_body_bytes = limits.body_bytes,
		.max_buffer_bytes = limits.buffer_bytes,
		.max_work_bytes = limits.work_bytes,
		.pool = pool,
		.max_identity_bytes = (uint64_t)conf->max_identity_bytes,
		.timeout_ms = conf->http.timeout_ms,
		.idle_timeout_ms = conf->http.idle_timeout_ms,
		.hosts = (const char *)h->hosts.p,
		.tls = tls->clients,
		.monitoring_tls = tls->admin != NULL ? tls->admin : tls->clients,
		.x509_super_user = conf->x509_super_user,
		.audit = h->run->recorder,
		.share = share_with_helper,
		.share_arg = &h->run->clients.helper,
		.origins = conf->http.allowed_origins != NULL ? conf->http.allowed_origins : "",
	};
	return http_server_new(base, &options);
}

static void monitor_gather(void *arg, monitor_part_fn *part, size_t line_bytes)
{
	struct run_http *h = arg;
	ASSERT(h->gather == NULL);
	h->gather = rt_calloc(1, sizeof *h->gather);
	h->gather->part = part;
	h->gather->reply_to = &h->threads[0].mail;
	h->gather->reply_kind = HTTP_MESSAGE_GATHERED;
	gather_begin(h->run, h->gather, line_bytes);
}

static void monitor_report(void *arg, bool gathered, struct admin_report *ret)
{
	struct run_http *h = arg;
	run_report(h->run, gathered ? h->gather : NULL, ret);
	for (size_t i = 0; i < h->thread_count; i++)
		etcd_add_stats(h->threads[i].etcd, &ret->etcd);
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

static int64_t oldest_shard_us(void *arg)
{
	return replica_oldest_shard_us(&((struct run_http *)arg)->run->replica);
}

static struct rt_vec login_identities(
	void *arg, const struct http_caller *caller, struct rt_buf *out)
{
	return run_full_identities(
		((struct run_http *)arg)->run->conf, caller->login, caller->basic, out);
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
		.iteration_began_us = &r->stages.iteration_began_us,
		.refused = &r->counters.http_access_refused,
		.would_refuse = &r->counters.http_access_would_refuse,
		.arg = h,
		.gather = monitor_gather,
		.report = monitor_report,
		.status = monitor_status,
		.audit_unavailable = audit_unavailable,
		.oldest_shard_us = oldest_shard_us,
		.login_identities = login_identities,
		.lock_tree = lock_tree,
		.unlock_tree = unlock_tree };
	return monitor_new(&source, h->threads[0].server);
}

/* The acceptor has the services too, for their probes. */
static int add_thread(struct run_http *h, struct run_io *io, struct rt_err *ret_err)
{
	const struct run_conf *conf = h->run->conf;
	struct event_config *config = event_config_new();
	MUST(config != NULL && event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK) == 0);
	struct event_base *base = event_base_new_with_config(config);
	event_config_free(config);
	if (base == NULL)
		return rt_err_set(ret_err, PANDO_EIO, "cannot create an HTTP event loop: %s",
			strerror(errno));
	struct http_thread *t = &h->threads[h->thread_count++];
	*t = (struct http_thread){ .all = h,
		.io = io,
		.base = base,
		.started.kind = HTTP_MESSAGE_STARTED,
		.stop.kind = HTTP_MESSAGE_STOP };
	t->server = io != NULL ? http_server_new_worker(base, h->threads[0].server)
			       : new_acceptor(h, base);
	mail_init(&t->mail, http_wake, t->server);
	if (io != NULL)
		page_add_routes(t->server);
	else
		h->monitor = new_monitor(h);
	if (conf->http.consul.port.address != NULL) {
		struct consul_options options = run_consul_options(&h->consul_source);
		t->consul = consul_new(t->server, &options);
		http_server_set_service(t->server, CONF_SERVICE_CONSUL, consul_service(t->consul));
	}
	if (conf->http.etcd.port.address != NULL) {
		struct etcd_options options = run_etcd_options(&h->etcd_source);
		t->etcd = etcd_new(t->server, &options);
		http_server_set_service(t->server, CONF_SERVICE_ETCD, etcd_service(t->etcd));
	}
	return 0;
}

static void http_free(struct run_http *h)
{
	monitor_free(h->monitor);
	secrets_close(&h->secrets);
	while (h->thread_count > 0) {
		struct http_thread *t = &h->threads[--h->thread_count];
		http_server_free(t->server);
		etcd_free(t->etcd);
		consul_free(t->consul);
		event_base_free(t->base);
		mail_done(&t->mail);
	}
	rt_buf_done(&h->hosts);
	sem_destroy(&h->acknowledged);
	rt_free(h);
}

int http_thread_start(struct run *r, struct rt_err *ret_err)
{
	struct conf_http_port ports[CONF_HTTP_PORTS_MAX];
	size_t count = run_conf_http_ports(r->conf, ports);
	if (count == 0)
		return 0;
	bool has_api = false;
	for (size_t i = 0; i < count; i++)
		has_api |= !ports[i].monitoring;
	struct run_http *h = rt_calloc(1, sizeof *h);
	MUST(sem_init(&h->acknowledged, 0, 0) == 0);
	rt_buf_init(&h->hosts, HOSTS_BYTES);
	int rc = secrets_open(r->conf, &h->secrets, ret_err);
	h->run = h->secrets.run = h->etcd_source.run = h->consul_source.run = r;
	if (rc == 0 && r->conf->http.etcd.port.address != NULL)
		rc = etcd_check_built(ret_err);
	if (rc == 0)
		rc = add_thread(h, NULL, ret_err);
	for (size_t i = 0; rc == 0 && has_api && i < r->io_count; i++)
		rc = add_thread(h, &r->ios[i], ret_err);
	for (size_t i = 0; rc == 0 && i < count; i++)
		rc = open_port(h, &ports[i], ret_err);
	if (rc != 0) {
		http_free(h);
		return rc;
	}
	r->http = h;
	for (struct http_thread *t = h->threads; t < h->threads + h->thread_count; t++)
		os_thread_start(http_main, t, t->io != NULL ? "http-worker" : "http", &t->thread);
	return 0;
}

bool http_uses_shards(const struct run *r) { return r->http != NULL && r->http->thread_count > 1; }

static void send_and_wait(struct http_thread *t, struct run_letter *letter)
{
	mail_put(&t->mail, letter);
	while (sem_wait(&t->all->acknowledged) != 0)
		ASSERT(errno == EINTR);
}

/* The acceptor is last, so that no probe succeeds before every worker serves. */
void http_thread_started(struct run *r)
{
	for (size_t i = r->http != NULL ? r->http->thread_count : 0; i-- > 0;)
		send_and_wait(&r->http->threads[i], &r->http->threads[i].started);
}

bool http_has_started(const struct run *r) { return r->http->has_started; }

/* The acceptor is first, so that no connection comes after a worker has found that none is left. */
void http_thread_stop(struct run *r)
{
	struct run_http *h = r->http;
	if (h == NULL)
		return;
	for (size_t i = 0; i < h->thread_count; i++)
		send_and_wait(&h->threads[i], &h->threads[i].stop);
	for (size_t i = 0; i < h->thread_count; i++)
		pthread_join(h->threads[i].thread, NULL);
	http_free(h);
	r->http = NULL;
}
