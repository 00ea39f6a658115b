/* The other servers: ties the connections (transport/pr.h) to what decides about them (node/node_admit.h). All of it
 * in the core's turns, or before there are any. */
#include "daemon/run/run_int.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "common/text/ip.h"
#include "daemon/base/member.h"
#include "daemon/run/run_loopback.h"
#include "daemon/run/run_notify.h"
#include "schema/peer_gen.h"

#define CONNECT_MS 3000
#define FIRST_SAY_MS 4000 /* an ordinary bootstrap is over by then */
#define SAY_MS 10000
_Static_assert(ADMIT_LINES_BYTES <= PR_HELLO_BYTES / 2, "a hello has room for the rest");

/* ---- what the connections tell ---- */

static bool on_hello(void *arg, uint32_t dialled, struct rt_slice hello, uint32_t *ret_from,
	struct rt_err *ret_err)
{
	struct run *r = arg;
	return admit_hello(&r->admit, dialled, hello, run_now_ms(), ret_from, ret_err) == 0;
}

static void on_connected(void *arg, uint32_t to)
{
	struct run *r = arg;
	admit_event(&r->admit, &(struct node_event){ .kind = NODE_CONNECTED, .peer = to });
}

static void on_lost(void *arg, uint32_t to, bool refused)
{
	struct run *r = arg;
	if (refused)
		admit_event(&r->admit, &(struct node_event){ .kind = NODE_LOST, .peer = to });
}

static void on_received(void *arg, uint32_t from, struct rt_slice message)
{
	struct run *r = arg;
	admit_event(&r->admit,
		&(struct node_event){ .kind = NODE_RECEIVED, .peer = from, .message = message });
	if (message.len > 0 && message.p[0] == PEER_MESSAGE_SKETCH)
		sketch_receive(r, from, message);
}

static void on_receiving(void *arg, uint32_t from)
{
	struct run *r = arg;
	admit_event(&r->admit, &(struct node_event){ .kind = NODE_RECEIVING, .peer = from });
}

static void on_trouble(void *arg, uint32_t peer, const char *text)
{
	(void)arg;
	(void)peer; /* the text names it */
	say(RUN_CONF_WARN, "%s", text);
}

static bool sender_of(struct rt_slice hello, uint32_t *ret_id)
{
	struct rt_reader reader = rt_reader_of(hello.p, hello.len);
	struct peer_hello decoded;
	if (peer_hello_decode(&reader, &decoded) != 0)
		return false;
	*ret_id = decoded.from;
	return true;
}

static const char *configured_address(void *arg, uint32_t id)
{
	const struct run_conf *conf = ((struct run *)arg)->conf;
	for (size_t i = 0; i < conf->member_count; i++)
		if (conf->members[i].id == id)
			return conf->members[i].address;
	return NULL;
}

/* address: in digits, or NULL for all. */
static void warn_if_unauthenticated(const struct run_conf *conf, const char *address)
{
	if ((conf->ssl_quorum && !conf->peer_port_unification) ||
		(address != NULL && ip_is_loopback(address)))
		return;
	say(RUN_CONF_WARN,
		"peers are not authenticated: whoever can reach port %u on %s can pass for a member; %s",
		(unsigned)conf->peer_port, address != NULL ? address : "any address",
		conf->peer_port_unification
			? "remove portUnification once all members have sslQuorum=true"
			: "set sslQuorum=true, with certificates or ssl.quorum.secretFile");
}

static void wake_core(void *arg) { pr_wake(arg); }

int peers_open(struct run *r, struct rt_err *ret_err)
{
	const struct run_conf *conf = r->conf;
	if (conf->peer_port == 0)
		return 0; /* a server alone */
	int64_t connect_ms = PEER_PATIENCE_ELECTIONS * r->conf->election_timeout_ms;
	char address[TR_ADDRESS_BYTES];
	const char *host = conf->peer_host;
	int rc = names_await(r, "other servers", &host, address, ret_err);
	if (rc != 0)
		return rc;
	warn_if_unauthenticated(conf, host);
	bool suspect = host != NULL ? ip_is_loopback(host) : loopback_is_own_host(conf);
	if (suspect && loopback_check(conf, &r->peer_fault) != 0) {
		atomic_store(&r->has_peer_fault, true);
		say(RUN_CONF_ERROR, "peer port unusable: %s", r->peer_fault.text);
	}
	struct pr_config config = {
		.server_id = (uint32_t)conf->server_id,
		.host = host,
		.port = conf->peer_port,
		/* the others may let clients send more than this one does */
		.frame_bytes = LIMIT_PEER_MESSAGE_BYTES,
		.queue_bytes = (uint32_t)r->data.budget.queue_bytes,
		.connect_ms = connect_ms > CONNECT_MS ? connect_ms : CONNECT_MS,
		.tls = { .context = r->tls.peers,
			.dial = conf->ssl_quorum,
			.accept_plain = conf->peer_port_unification,
			.sender = sender_of,
			.configured = configured_address },
		.hooks = { r, on_hello, on_connected, on_lost, on_received, on_trouble,
			on_receiving },
	};
	rc = pr_new(&config, &r->pr, ret_err);
	if (rc != 0)
		return rc;
	/* the core waits for other servers and for letters in one place */
	mail_done(&r->core_mail);
	mail_init(&r->core_mail, wake_core, r->pr);
	return 0;
}

/* ---- what admission wants of them ---- */

static void dial(void *arg, uint32_t id, struct rt_slice line)
{
	struct run *r = arg;
	struct member m;
	struct rt_err err;
	if (member_parse(line, &m, &err) != 0) {
		say(RUN_CONF_WARN, "server %u cannot be reached: %s", id, err.text);
		return;
	}
	struct rt_buf address;
	rt_buf_init(&address, UINT32_MAX / 4);
	bool known = run_conf_reach(r->conf, id, &m, &address);
	rt_buf_char(&address, '\0');
	if (known)
		pr_peer(r->pr, id, (const char *)address.p);
	else
		say(RUN_CONF_WARN,
			"server %u cannot be reached: its line says %.*s, which is every address of a machine; "
			"write one that others can connect to",
			id, (int)m.host.len, (const char *)m.host.p);
	rt_buf_done(&address);
}

static void hello(void *arg, struct rt_slice bytes, bool again)
{
	pr_hello(((struct run *)arg)->pr, bytes, again);
}

static void hang_up(void *arg, uint32_t id) { pr_peer(((struct run *)arg)->pr, id, NULL); }

static void redial(void *arg, const struct node_redial *what)
{
	if (what->has_worked)
		say(RUN_CONF_WARN,
			"server %u has stopped answering on an open connection; reconnecting (if it is running, "
			"check the proxies and firewalls on the way)",
			what->peer);
	pr_redial(((struct run *)arg)->pr, what->peer, what->both_ways);
}

static bool connected(void *arg, uint32_t id) { return pr_connected(((struct run *)arg)->pr, id); }

static bool answers(void *arg, uint32_t id)
{
	struct pr_status st;
	return pr_status(((struct run *)arg)->pr, id, &st) && st.answers;
}

static bool rejects(void *arg, uint32_t id)
{
	struct pr_status st;
	return pr_status(((struct run *)arg)->pr, id, &st) && st.rejects;
}

/* As after a kill: the server has neither voted nor served anybody. */
static void restart(void *arg)
{
	struct run *r = arg;
	if (r->admit.join)
		say(RUN_CONF_WARN,
			"this server has no data from the ensemble that it joined, and another one has it as a "
			"member; restarting to join that one");
	else
		say(RUN_CONF_WARN,
			"the servers that this one bootstrapped with have not completed the ensemble; "
			"restarting to bootstrap again");
	execv("/proc/self/exe", r->argv);
	run_fatal("cannot restart: %s; start pandod again", strerror(errno));
}

void peers_compare(struct run *r)
{
	for (size_t i = 0; i < r->conf->member_count; i++) {
		const struct run_conf_member *m = &r->conf->members[i];
		bool belongs = false;
		for (uint32_t k = 0; k < r->admit.dialled_count; k++)
			belongs = belongs || r->admit.dialled[k] == m->id;
		if (!belongs)
			say(RUN_CONF_WARN,
				"%s: server.%u does not belong to the ensemble yet; %s, or remove the line",
				m->at, m->id,
				r->conf->reconfig_enabled ? "add it with reconfig"
							  : "restart all members with it");
	}
	for (uint32_t k = 0; k < r->admit.dialled_count; k++)
		if (configured_address(r, r->admit.dialled[k]) == NULL)
			say(RUN_CONF_INFO,
				"server %u is a member, but the configuration has no line for it",
				r->admit.dialled[k]);
}

/* ---- the beginning ---- */

static void say_who_is_missing(const struct run *r)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	for (uint32_t i = 0; i < r->admit.config.line_count; i++)
		if (!r->admit.meeting[i].heard)
			rt_buf_fmt(&b, "%s%u", b.len > 0 ? ", " : "; not heard from: ",
				r->admit.meeting[i].server_id);
	rt_buf_char(&b, '\0');
	say(r->admit.answer == MEET_SPLIT ? RUN_CONF_ERROR : RUN_CONF_INFO, "not serving: %s%s",
		admit_waits_for(&r->admit), (const char *)b.p);
	rt_buf_done(&b);
}

/* Waits until there is an ensemble to belong to. */
static int meet(struct run *r, struct rt_err *ret_err)
{
	const struct store_log_ids *ids = &r->data.tail.ids;
	uint8_t ensemble_id[MEET_ID_BYTES];
	bool join;
	if (getrandom(ensemble_id, sizeof ensemble_id, 0) != (ssize_t)sizeof ensemble_id)
		return rt_err_set(ret_err, PANDO_EIO, "the kernel gives no random bytes: %s",
			strerror(errno));
	int64_t say_ms = run_now_ms() + FIRST_SAY_MS;
	admit_meet_begin(&r->admit, ids->ensemble_id, ids->folder_id, start_may_found(&r->data),
		run_now_ms());
	notify_ready();
	while (!admit_meet(
		&r->admit, start_may_found(&r->data), run_now_ms(), ensemble_id, &join)) {
		run_starting(r, admit_waits_for(&r->admit), r->admit.answer != MEET_UNFINISHED);
		pr_flush(r->pr);
		pr_wait(r->pr, run_now_ms() + ADMIT_LOOK_MS);
		if (run_now_ms() >= say_ms) {
			say_ms = run_now_ms() + SAY_MS;
			say_who_is_missing(r);
		}
		if (run_told_to_stop(r))
			return rt_err_set(ret_err, PANDO_EAGAIN,
				"stopped during bootstrap; nothing was written");
	}
	return start_begin(&r->data, ensemble_id, join, ret_err);
}

int peers_begin(struct run *r, struct rt_err *ret_err)
{
	if (r->pr == NULL)
		return 0;
	struct admit_hooks hooks = { r, hello, dial, hang_up, connected, answers, restart,
		core_step, redial, rejects };
	start_admit(&r->data, &hooks, &r->admit);
	return r->data.needs_ensemble ? meet(r, ret_err) : 0;
}
