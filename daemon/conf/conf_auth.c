/* The keys that say how clients log in: those that can be given several times, and what they mean together. */
#include "daemon/conf/conf_int.h"

#include <stdcountof.h>

#include "common/policy/policy_warn.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

#define PROVIDER(kind) "org.apache.zookeeper.server.auth." kind "AuthenticationProvider"
#define JAAS_KEY "java.security.auth.login.config"

enum { ENTRIES_MAX = 1000 };

/* In the order of RUN_CONF_DIGEST_ALGORITHMS. */
static const struct digest_algorithm {
	const char *name;
	size_t bytes;
} digest_algorithms[] = {
	{ "SHA-1", 20 },
	{ "SHA-1", 20 },
	{ "SHA-1", 20 },
	{ "SHA-224", 28 },
	{ "SHA-256", 32 },
	{ "SHA-256", 32 },
	{ "SHA-384", 48 },
	{ "SHA-512", 64 },
	{ "SHA-512", 64 },
	{ "SHA3-224", 28 },
	{ "SHA3-256", 32 },
	{ "SHA3-384", 48 },
	{ "SHA3-512", 64 },
};

/* --- authProvider.* and superUser.* */

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_built_in_provider(const char *class)
{
	static const char *const classes[] = { PROVIDER("SASL"), PROVIDER("X509"),
		PROVIDER("Digest"), PROVIDER("IP"), PROVIDER("Ensemble") };
	for (size_t i = 0; i < countof(classes); i++)
		if (strcmp(class, classes[i]) == 0)
			return true;
	return false;
}

int run_conf_take_entry(struct run_conf *conf, const char *key, const char *value,
	const char *where, struct rt_err *ret_err)
{
	if (starts_with(key, "zookeeper."))
		key += strlen("zookeeper.");
	if (*value == '\0')
		return rt_err_set(ret_err, PANDO_EINVAL, "%s: %.*s has no value", where, CUT(key));
	if (starts_with(key, "authProvider.") && !is_built_in_provider(value))
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: %.*s is not supported: pandod cannot run the Java class %.*s; built in are "
			"ZooKeeper's own providers for SASL, X509, Digest, IP and Ensemble, such as " PROVIDER(
				"SASL"),
			where, CUT(key), CUT(value));
	size_t at = 0;
	while (at < conf->entry_count && strcmp(conf->entries[at].key, key) != 0)
		at++;
	if (at == ENTRIES_MAX)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: more than %d authProvider and superUser keys", where, ENTRIES_MAX);
	if (at == conf->entry_count) {
		conf->entries =
			rt_array_grow(conf->entries, conf->entry_count++, sizeof *conf->entries);
		conf->entries[at] =
			(struct run_conf_entry){ .key = run_conf_copy(key, strlen(key)) };
	}
	run_conf_replace(&conf->entries[at].value, value);
	return 0;
}

void run_conf_entries_done(struct run_conf *conf)
{
	for (size_t i = 0; i < conf->entry_count; i++) {
		rt_free(conf->entries[i].key);
		rt_free(conf->entries[i].value);
	}
	rt_free(conf->entries);
}

/* Whether a key with this prefix has the value; any value if that is null. */
static bool has_entry(const struct run_conf *conf, const char *prefix, struct rt_slice value)
{
	for (size_t i = 0; i < conf->entry_count; i++)
		if (starts_with(conf->entries[i].key, prefix) &&
			(value.p == NULL || rt_slice_is(value, conf->entries[i].value)))
			return true;
	return false;
}

static bool has_provider(const struct run_conf *conf, const char *class)
{
	return has_entry(conf, "authProvider.", rt_slice_str(class));
}

/* --- questions */

bool run_conf_is_sasl_super_user(const struct run_conf *conf, struct rt_slice id)
{
	return id.len > 0 && has_entry(conf, "superUser", id);
}

bool run_conf_has_super_user(const struct run_conf *conf)
{
	return (conf->super_digest != NULL && conf->auth.digest_enabled) ||
	       conf->x509_super_user != NULL ||
	       (conf->auth.jaas_path != NULL &&
		       has_entry(conf, "superUser", (struct rt_slice){ 0 }));
}

const char *run_conf_digest_algorithm(const struct run_conf *conf)
{
	return conf->auth.digest_enabled ? digest_algorithms[conf->auth.digest_algorithm].name
					 : NULL;
}

const char *run_conf_required_schemes(const struct run_conf *conf)
{
	if (conf->auth.require_sasl)
		return "sasl";
	return conf->auth.enforce ? conf->auth.enforced_schemes : NULL;
}

const char *run_conf_ensemble_names(const struct run_conf *conf)
{
	if (conf->auth.ensemble_names != NULL)
		return conf->auth.ensemble_names;
	return has_provider(conf, PROVIDER("Ensemble")) ? "" : NULL;
}

/* --- checks */

size_t run_conf_digest_bytes(const char *digest_id)
{
	const char *colon = strchr(digest_id, ':');
	if (colon == NULL || colon == digest_id)
		return 0;
	const char *hash = colon + 1;
	size_t digits =
		strspn(hash, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");
	size_t padding = strspn(hash + digits, "=");
	if (hash[digits + padding] != '\0' || padding > 2 || (digits + padding) % 4 != 0)
		return 0;
	for (size_t i = 0; i < countof(digest_algorithms); i++)
		if (digest_algorithms[i].bytes == digits * 3 / 4)
			return digest_algorithms[i].bytes;
	return 0;
}

static void check_digest(const struct run_conf *conf, struct run_conf_report *report)
{
	const struct digest_algorithm *algorithm = &digest_algorithms[conf->auth.digest_algorithm];
	const char *at = run_conf_given_at(conf, "DigestAuthenticationProvider.superDigest");
	if (conf->super_digest == NULL)
		return;
	if (!conf->auth.digest_enabled)
		run_conf_warn(report->notices,
			"%s: superDigest has no effect with DigestAuthenticationProvider.enabled=false",
			at);
	else if (run_conf_digest_bytes(conf->super_digest) != algorithm->bytes)
		run_conf_fail(report,
			"%s: superDigest is not a %s hash; compute it again, or correct "
			"DigestAuthenticationProvider.digestAlg",
			at, algorithm->name);
}

/* Returns whether the scheme is sasl. */
static bool check_enforced_scheme(
	const struct run_conf *conf, struct rt_slice scheme, struct run_conf_report *report)
{
	const char *at = run_conf_given_at(conf, "enforce.auth.schemes");
	if ((rt_slice_is(scheme, "digest") || rt_slice_is(scheme, "user")) &&
		!conf->auth.digest_enabled)
		run_conf_fail(report,
			"%s: enforce.auth.schemes has %.*s, but DigestAuthenticationProvider.enabled "
			"is false; change one of them",
			at, (int)scheme.len, (const char *)scheme.p);
	else if (rt_slice_is(scheme, "digest") || rt_slice_is(scheme, "ip"))
		run_conf_warn(report->notices,
			"%s: enforce.auth.schemes has %.*s, which keeps nobody out: any client can "
			"have such an identity%s",
			at, (int)scheme.len, (const char *)scheme.p,
			rt_slice_is(scheme, "digest")
				? " unless accounts are required; use the scheme user"
				: "");
	else if (!rt_slice_is(scheme, "sasl") && !rt_slice_is(scheme, "x509") &&
		 !rt_slice_is(scheme, "user"))
		run_conf_fail(report,
			"%s: enforce.auth.schemes has the unknown scheme \"%.*s\"; expected sasl, x509, "
			"user, digest or ip, separated by commas",
			at, (int)(scheme.len < 40 ? scheme.len : 40), (const char *)scheme.p);
	return rt_slice_is(scheme, "sasl");
}

/* Returns whether a SASL login is among those that are required. */
static bool check_enforcement(const struct run_conf *conf, struct run_conf_report *report)
{
	const char *list = conf->auth.enforced_schemes;
	if (conf->auth.require_sasl || !conf->auth.enforce) {
		if (list != NULL)
			run_conf_warn(report->notices, "%s: enforce.auth.schemes has no effect %s",
				run_conf_given_at(conf, "enforce.auth.schemes"),
				conf->auth.require_sasl ? "with sessionRequireClientSASLAuth=true"
							: "without enforce.auth.enabled=true");
		return conf->auth.require_sasl;
	}
	if (list == NULL) {
		run_conf_fail(report,
			"%s: enforce.auth.enabled needs the schemes to require, such as "
			"enforce.auth.schemes=sasl,x509",
			run_conf_given_at(conf, "enforce.auth.enabled"));
		return false;
	}
	bool sasl = false;
	do {
		list += strspn(list, " \t");
		size_t span = strcspn(list, ","), len = span;
		while (len > 0 && (list[len - 1] == ' ' || list[len - 1] == '\t'))
			len--;
		sasl |= check_enforced_scheme(conf, rt_slice_of(list, len), report);
		list += span + (list[span] == ',');
	} while (*list != '\0');
	return sasl;
}

/* Java takes a URL too, and after a second = ignores its other login files. */
static void normalize_jaas_path(struct run_conf *conf)
{
	char *path = conf->auth.jaas_path;
	const char *plain = path + (*path == '=');
	if (starts_with(plain, "file:"))
		plain += strlen(starts_with(plain, "file:///") ? "file://" : "file:");
	memmove(path, plain, strlen(plain) + 1);
}

static void check_sasl(struct run_conf *conf, bool required, struct run_conf_report *report)
{
	if (conf->auth.jaas_path != NULL) {
		normalize_jaas_path(conf);
		return;
	}
	const char *key = NULL;
	if (required)
		key = conf->auth.require_sasl ? "sessionRequireClientSASLAuth"
					      : "enforce.auth.schemes";
	else if (has_provider(conf, PROVIDER("SASL")))
		key = "authProvider.*";
	else if (has_entry(conf, "superUser", (struct rt_slice){ 0 }))
		key = run_conf_given_at(conf, "superUser") != NULL ? "superUser" : "superUser.*";
	else if (conf->auth.super_password != NULL)
		key = "SASLAuthenticationProvider.superPassword";
	if (key != NULL)
		run_conf_fail(report,
			"%s: %s needs SASL, but no JAAS file is named; add " JAAS_KEY
			"=FILE, with the file that ZooKeeper's Java options name",
			run_conf_given_at(conf, key), key);
}

/* pando's members do not speak SASL to each other. TLS gives more: it also protects their messages. */
static void check_quorum_sasl(const struct run_conf *conf, struct run_conf_report *report)
{
	const char *key = conf->auth.quorum_server_sasl    ? "quorum.auth.serverRequireSasl"
			  : conf->auth.quorum_learner_sasl ? "quorum.auth.learnerRequireSasl"
			  : conf->auth.quorum_sasl         ? "quorum.auth.enableSasl"
							   : NULL;
	if (key != NULL && (!conf->ssl_quorum || conf->peer_port_unification))
		run_conf_fail(report,
			"%s: %s=true asks for authenticated members, which pando does with TLS, not "
			"SASL; on every member set sslQuorum=true and ssl.quorum.secretFile=FILE (the same "
			"output of `openssl rand -hex 32` on each) or certificates, without portUnification",
			run_conf_given_at(conf, key), key);
}

static void check_x509_super_user(const struct run_conf *conf, struct run_conf_report *report)
{
	const char *subject = conf->x509_super_user;
	const char *why = subject != NULL ? policy_subject_warning(rt_slice_str(subject)) : NULL;
	if (why != NULL)
		run_conf_warn(report->notices,
			"%s: X509AuthenticationProvider.superUser can never match: %s",
			run_conf_given_at(conf, "X509AuthenticationProvider.superUser"), why);
}

void run_conf_finish_auth(struct run_conf *conf, struct run_conf_report *report)
{
	check_digest(conf, report);
	check_x509_super_user(conf, report);
	check_sasl(conf, check_enforcement(conf, report), report);
	check_quorum_sasl(conf, report);
}
