/* DIGEST-MD5 and GSSAPI from Cyrus SASL. The library is not thread-safe unless the application
 * installs mutexes, which is not a library's to do; so one lock covers all of libpando's calls. */
#include <dlfcn.h>
#include <gssapi/gssapi.h>
#include <gssapi/gssapi_krb5.h>
#include <pthread.h>
#include <sasl/sasl.h>
#include <string.h>
#include <time.h>

#include "libclient/loop/lp_sasl.h"

enum { CALLBACKS = 5, EXIT_WAIT_S = 1 };

struct lp_mechanism {
	sasl_conn_t *conn;
	const char *user;
	sasl_secret_t *password; /* NULL with Kerberos */
	gss_cred_id_t tickets;   /* GSS_C_NO_CREDENTIAL with a password */
	sasl_callback_t callbacks[CALLBACKS];
};

static pthread_mutex_t library_lock = PTHREAD_MUTEX_INITIALIZER;

/* The thread that held the lock at a fork does not exist in the child, which may make clients of its own. */
static void reset_lock(void) { pthread_mutex_init(&library_lock, NULL); }
static void watch_forks(void) { (void)pthread_atfork(NULL, NULL, reset_lock); }

/* A login's thread may outlive its client, and Kerberos aborts if it is called after its destructors. This one runs
 * before those, and keeps the lock for good. A thread that holds the lock for longer is asleep on a KDC that does not
 * answer, which must not keep the program from ending. */
__attribute__((destructor)) static void stop_logins(void)
{
	struct timespec until;
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += EXIT_WAIT_S;
	(void)pthread_mutex_timedlock(&library_lock, &until);
}

bool lp_sasl_is_built(void) { return true; }

/* Gives the authentication name, and an empty authorization name. */
static int get_name(void *context, int id, const char **ret_name, unsigned *ret_len)
{
	const struct lp_mechanism *mechanism = context;
	*ret_name = id == SASL_CB_AUTHNAME && mechanism->user != NULL ? mechanism->user : "";
	if (ret_len != NULL)
		*ret_len = (unsigned)strlen(*ret_name);
	return SASL_OK;
}

static int get_password(sasl_conn_t *conn, void *context, int id, sasl_secret_t **ret_password)
{
	*ret_password = ((struct lp_mechanism *)context)->password;
	return *ret_password != NULL ? SASL_OK : SASL_FAIL;
}

/* The default would write to syslog. */
static int discard_log(void *context, int level, const char *message) { return SASL_OK; }

static struct lp_mechanism *mechanism_new(const struct lp_credentials *credentials)
{
	struct lp_mechanism *m = cl_alloc0(sizeof *m);
	if (m == NULL)
		return NULL;
#define CALLBACK(id, function) { id, (int (*)(void))(void (*)(void))(function), m }
	*m = (struct lp_mechanism){ .user = credentials->user,
		.callbacks = { CALLBACK(SASL_CB_AUTHNAME, get_name),
			CALLBACK(SASL_CB_USER, get_name), CALLBACK(SASL_CB_PASS, get_password),
			CALLBACK(SASL_CB_LOG, discard_log), { SASL_CB_LIST_END, NULL, NULL } } };
	if (credentials->password == NULL)
		return m;
	size_t len = strlen(credentials->password);
	m->password = cl_alloc0(sizeof *m->password + len);
	if (m->password == NULL) {
		cl_release(m);
		return NULL;
	}
	m->password->len = len;
	memcpy((char *)m->password + offsetof(sasl_secret_t, data), credentials->password, len);
	return m;
}

void lp_mechanism_free(struct lp_mechanism *mechanism)
{
	if (mechanism == NULL)
		return;
	pthread_mutex_lock(&library_lock);
	sasl_dispose(&mechanism->conn);
	OM_uint32 ignored;
	if (mechanism->tickets != GSS_C_NO_CREDENTIAL)
		gss_release_cred(&ignored, &mechanism->tickets);
	pthread_mutex_unlock(&library_lock);
	if (mechanism->password != NULL)
		explicit_bzero(mechanism->password,
			sizeof *mechanism->password + mechanism->password->len);
	cl_release(mechanism->password);
	cl_release(mechanism);
}

/* Left to find the default credentials itself, Cyrus SASL 2.1.28 leaks 17 KB at every login. If there
 * are none, it is left to fail, for the sake of its message. */
static int lend_tickets(struct lp_mechanism *m)
{
	OM_uint32 minor;
	if (gss_acquire_cred(&minor, GSS_C_NO_NAME, GSS_C_INDEFINITE, gss_mech_set_krb5,
		    GSS_C_INITIATE, &m->tickets, NULL, NULL) != GSS_S_COMPLETE)
		return SASL_OK;
	return sasl_setprop(m->conn, SASL_GSS_CREDS, m->tickets);
}

static int start(struct lp_mechanism *m, const struct lp_credentials *credentials,
	const char **ret_token, unsigned *ret_len)
{
	static const sasl_security_properties_t no_layer = { .security_flags =
								     SASL_SEC_NOANONYMOUS };
	static bool initialized;
	int status = initialized ? SASL_OK : sasl_client_init(NULL);
	initialized = status == SASL_OK;
	if (status == SASL_OK)
		status = sasl_client_new(credentials->service, credentials->host, NULL, NULL,
			m->callbacks, 0, &m->conn);
	if (status == SASL_OK)
		status = sasl_setprop(m->conn, SASL_SEC_PROPS, &no_layer);
	if (status == SASL_OK && m->password == NULL)
		status = lend_tickets(m);
	/* DIGEST-MD5 is given no space for a first token. It would fill that with a shortcut from an
	 * earlier login in this process, which a server takes for the start of GSSAPI. */
	if (status == SASL_OK && m->password != NULL)
		status = sasl_client_start(m->conn, "DIGEST-MD5", NULL, NULL, NULL, NULL);
	else if (status == SASL_OK)
		status = sasl_client_start(m->conn, "GSSAPI", NULL, ret_token, ret_len, NULL);
	return status;
}

/* The text may quote the server, so control characters are replaced. */
static void explain(const struct lp_mechanism *m, int status, char error[LP_ERROR_BYTES])
{
	const char *text = m->conn != NULL ? sasl_errdetail(m->conn)
					   : sasl_errstring(status, NULL, NULL);
	if (status == SASL_NOMECH)
		text = m->password != NULL
			       ? "Cyrus SASL's DIGEST-MD5 plugin is not installed (libsasl2-modules)"
			       : "Cyrus SASL's GSSAPI plugin is not installed (libsasl2-modules-gssapi-mit)";
	/* Kerberos's own reason comes last, in parentheses, after a long and general one. */
	const char *general = strstr(text, "GSSAPI Error: ");
	const char *reason = general != NULL ? strchr(general, '(') : NULL;
	size_t len = strlen(text);
	if (reason != NULL && text[len - 1] == ')') {
		text = reason + 1;
		len = strlen(text) - 1;
	}
	len = len < LP_ERROR_BYTES ? len : LP_ERROR_BYTES - 1;
	for (size_t i = 0; i < len; i++)
		error[i] = text[i] >= ' ' && text[i] <= '~' ? text[i] : '?';
	error[len] = '\0';
}

bool lp_mechanism_step(struct lp_mechanism **inout, const struct lp_credentials *credentials,
	struct rt_slice challenge, struct lp_outcome *ret, char error[LP_ERROR_BYTES])
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, watch_forks);
	bool first = *inout == NULL;
	if (first && (*inout = mechanism_new(credentials)) == NULL)
		return false;
	const char *token = NULL;
	unsigned len = 0;
	pthread_mutex_lock(&library_lock);
	int status = first ? start(*inout, credentials, &token, &len)
			   : sasl_client_step((*inout)->conn, (const char *)challenge.p,
				     challenge.len, NULL, &token, &len);
	bool good = status == SASL_OK || status == SASL_CONTINUE;
	if (!good)
		explain(*inout, status, error);
	pthread_mutex_unlock(&library_lock);
	/* Looking for plugins leaves a loader error on this thread. glibc frees it late in the thread's
	 * exit, so a leak checker reports it if the program ends just then. */
	while (dlerror() != NULL)
		continue;
	*ret = (struct lp_outcome){ .token = rt_slice_of(token, len),
		.complete = status == SASL_OK };
	return good;
}
