/* Values of the configuration: setting them one by one, checking them together, printing them.
 *
 * I1: a field is only ever written by the parser of its row's type, so it is always within its
 * range.
 *
 * I2: set_at[i] is not NULL exactly when row i was given by somebody (or has been derived from
 * such).
 *
 * I3: strings from outside hold no NUL byte and no line break, so that what is printed can be read
 * back. */
#include "daemon/conf/conf_int.h"

#include <ctype.h>
#include <strings.h>

#include "common/pki/secret.h"
#include "common/text/duration.h"
#include "common/text/host_port.h"
#include "common/text/path.h"
#include "daemon/base/limits.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_mem.h"

enum { SAY_BYTES_MAX = 60 };

char *run_conf_copy(const char *p, size_t len)
{
	char *s = rt_alloc(len + 1);
	if (len != 0)
		memcpy(s, p, len);
	s[len] = '\0';
	return s;
}

void run_conf_replace(char **where, const char *text)
{
	rt_free(*where);
	*where = text == NULL ? NULL : run_conf_copy(text, strlen(text));
}

void run_conf_say(struct rt_buf *out, struct rt_slice bytes)
{
	size_t n = bytes.len < SAY_BYTES_MAX ? bytes.len : SAY_BYTES_MAX;
	for (size_t i = 0; i < n; i++) {
		uint8_t c = bytes.p[i];
		if (c < 0x20 || c >= 0x7f)
			rt_buf_fmt(out, "\\x%02x", (unsigned)c);
		else
			rt_buf_char(out, (char)c);
	}
	if (bytes.len > n)
		rt_buf_str(out, "...");
}

static void *field_of(struct run_conf *conf, const struct run_conf_key *row)
{
	return (char *)conf + row->field;
}

static const void *field_in(const struct run_conf *conf, const struct run_conf_key *row)
{
	return (const char *)conf + row->field;
}

/* The rest of an error: "key=value" cut and escaped, then what is wrong with it. */
__attribute__((format(printf, 5, 6))) static int bad_value(const struct run_conf_key *row,
	const char *where, const char *value, struct rt_err *ret_err, const char *fmt, ...)
{
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	rt_buf_fmt(&b, "%s: %s=", where, row->name);
	run_conf_say(&b, row->secret ? rt_slice_str("***") : rt_slice_str(value));
	rt_buf_char(&b, ' ');
	va_list ap;
	va_start(ap, fmt);
	rt_buf_vfmt(&b, fmt, ap);
	va_end(ap);
	int r = rt_err_set(ret_err, PANDO_EINVAL, "%.*s", (int)b.len, (const char *)b.p);
	rt_buf_done(&b);
	return r;
}

bool run_conf_is_word(const char *words, const char *text, int *ret_at)
{
	size_t len = strlen(text);
	int at = 0;
	for (const char *p = words; p != NULL && len != 0; at++) {
		size_t n = strcspn(p, "|");
		if (n == len && strncasecmp(p, text, n) == 0) {
			if (ret_at != NULL)
				*ret_at = at;
			return true;
		}
		p = p[n] == '|' ? p + n + 1 : NULL;
	}
	return false;
}

/* A suffix's factor, or 0 for one that the type does not have. */
static int64_t unit_of(enum run_conf_type type, const char *suffix)
{
	static const struct {
		enum run_conf_type type;
		const char *name;
		int64_t factor;
	} units[] = {
		{ RUN_CONF_T_BYTES, "k", 1 << 10 },
		{ RUN_CONF_T_BYTES, "m", 1 << 20 },
		{ RUN_CONF_T_BYTES, "g", 1 << 30 },
	};
	if (*suffix == '\0')
		return 1;
	for (size_t i = 0; i < sizeof units / sizeof units[0]; i++)
		if (units[i].type == type && strcasecmp(units[i].name, suffix) == 0)
			return units[i].factor;
	return 0;
}

/* A duration with units, which like other fixed words may be in capitals. */
static bool duration_of(const char *text, int64_t *ret_ms)
{
	char lower[64] = "";
	for (size_t i = 0; text[i] != '\0'; i++) {
		if (i + 1 == sizeof lower)
			return false;
		lower[i] = (char)tolower((unsigned char)text[i]);
	}
	return duration_parse(lower, 0, ret_ms);
}

/* False when the text is no number of this type; one that is too large becomes INT64_MAX. */
static bool number_of(enum run_conf_type type, const char *text, int64_t *ret)
{
	bool minus = *text == '-';
	const char *p = minus || *text == '+' ? text + 1 : text;
	if (type == RUN_CONF_T_MS && duration_of(p, ret)) {
		*ret = minus ? -*ret : *ret;
		return true;
	}
	unsigned base = 10;
	if (p[0] == '0' && (p[1] == 'x' || p[1] == 'X')) {
		base = 16;
		p += 2;
	}
	const char *first = p;
	int64_t v = 0;
	bool huge = false;
	for (;; p++) {
		unsigned d;
		if (*p >= '0' && *p <= '9')
			d = (unsigned)(*p - '0');
		else if (base == 16 && *p != '\0' && strchr("abcdefABCDEF", *p) != NULL)
			d = (unsigned)((*p | 0x20) - 'a') + 10;
		else
			break;
		huge = huge || __builtin_mul_overflow(v, (int64_t)base, &v) ||
		       __builtin_add_overflow(v, (int64_t)d, &v);
	}
	int64_t factor = unit_of(type, p);
	if (p == first || factor == 0)
		return false;
	huge = huge || __builtin_mul_overflow(v, factor, &v);
	if (huge)
		v = INT64_MAX;
	*ret = minus ? -v : v;
	return true;
}

static int set_number(struct run_conf *conf, const struct run_conf_key *row, const char *value,
	const char *where, struct rt_err *ret_err)
{
	static const char *const nouns[] = {
		[RUN_CONF_T_INT] = "number",
		[RUN_CONF_T_MS] = "number of milliseconds",
		[RUN_CONF_T_BYTES] = "number of bytes",
	};
	const char *noun = nouns[row->type];
	int64_t v;
	int64_t def = 0;
	bool has_def = number_of(row->type, row->def, &def);
	ASSERT(has_def);
	if (!number_of(row->type, value, &v))
		return bad_value(row, where, value, ret_err,
			"is not a %s; expected %ld to %ld (default %s)", noun, (long)row->min,
			(long)row->max, row->def);
	if (strcmp(row->name, "entryLevel") == 0 && v < row->min)
		return bad_value(row, where, value, ret_err,
			"is below %ld; remove the key, and see docs/operate/upgrading.md if members still run a "
			"release before 0.12.0",
			(long)row->min);
	/* The default may lie outside: a -1 that stands for something else. */
	if (v != def && (v < row->min || v > row->max))
		return bad_value(row, where, value, ret_err,
			"is out of range; expected a %s from %ld to %ld (default %s)", noun,
			(long)row->min, (long)row->max, row->def);
	*(int64_t *)field_of(conf, row) = v;
	return 0;
}

static int set_text(struct run_conf *conf, const struct run_conf_key *row, const char *value,
	const char *where, struct rt_err *ret_err)
{
	char **field = field_of(conf, row);
	if (row->secret)
		secret_forbid_core_dumps();
	if (field == &conf->secure_addr || field == &conf->client_addr) {
		size_t len = strlen(value);
		if (strcmp(value, "*") == 0) {
			run_conf_replace(field, NULL);
			return 0;
		}
		if (len > 2 && value[0] == '[' && value[len - 1] == ']') {
			char *inner = run_conf_copy(value + 1, len - 2);
			run_conf_replace(field, inner);
			rt_free(inner);
			return 0;
		}
		if (strpbrk(value, " \t[]/") != NULL)
			return bad_value(row, where, value, ret_err,
				"is not an IP address or host name; use * for all addresses");
	}
	/* ZooKeeper compares the digest as a whole, so a password in its place would just never match. */
	if (field == &conf->super_digest && run_conf_digest_bytes(value) == 0)
		return bad_value(row, where, value, ret_err,
			"is not a digest; expected super: followed by the base64-encoded SHA-1 "
			"of super:PASSWORD");
	run_conf_replace(field, value);
	return 0;
}

int run_conf_set_used(struct run_conf *conf, const struct run_conf_key *row, const char *value,
	const char *where, struct rt_err *ret_err)
{
	/* ZooKeeper reads an empty value of these as none; PEM stores often come with an empty password. */
	if (*value == '\0' && strncmp(row->name, "ssl.", 4) == 0 &&
		strstr(row->name, "Store.") != NULL) {
		run_conf_replace(field_of(conf, row), NULL);
		return 0;
	}
	if (*value == '\0' && row->type != RUN_CONF_T_LIST)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: %s has no value; expected %s=VALUE%s%s%s", where, row->name, row->name,
			*row->def != '\0' ? " (default " : "", row->def,
			*row->def != '\0' ? ")" : "");
	int at;
	switch (row->type) {
	case RUN_CONF_T_BOOL:
		if (!run_conf_is_word("no|yes|false|true", value, &at))
			return bad_value(row, where, value, ret_err,
				"is not a boolean; expected yes, no, true or false (default %s)",
				row->def);
		*(bool *)field_of(conf, row) = at % 2 == 1;
		return 0;
	case RUN_CONF_T_WORD:
		if (!run_conf_is_word(row->words, value, &at))
			return bad_value(row, where, value, ret_err,
				"is not valid; expected one of %s (default %s)", row->words,
				row->def);
		*(int *)field_of(conf, row) = at;
		return 0;
	case RUN_CONF_T_INT:
	case RUN_CONF_T_MS:
	case RUN_CONF_T_BYTES:
		return set_number(conf, row, value, where, ret_err);
	case RUN_CONF_T_STRING:
	case RUN_CONF_T_PATH:
	case RUN_CONF_T_LIST:
		return set_text(conf, row, value, where, ret_err);
	case RUN_CONF_T_ENTRY:
	case RUN_CONF_T_SERVER: /* which have no value of their own */
		break;
	}
	UNREACHABLE("type of key");
}

static bool is_ascii(const char *text)
{
	while (*text != '\0' && (uint8_t)*text < 0x7f)
		text++;
	return *text == '\0';
}

/* ZooKeeper ignores unknown keys, so real files have them. That is only safe to copy where the key
 * that was meant protects nothing. */
static int unknown_key(struct run_conf *conf, const char *key, const char *where,
	struct rt_buf *notices, struct rt_err *ret_err)
{
	if (++conf->unknown_keys > RUN_CONF_UNKNOWN_MAX)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: more than %d unknown keys; is this a configuration file?", where,
			RUN_CONF_UNKNOWN_MAX);
	const struct run_conf_key *guard = run_conf_guard_near(key, strlen(key));
	struct rt_slice near = run_conf_nearest(key, strlen(key));
	bool fatal = guard != NULL || conf->in_dynamic_file || !is_ascii(key);
	struct rt_buf b;
	rt_buf_init(&b, 4096);
	rt_buf_fmt(&b, "%s: unknown key ", where);
	run_conf_say(&b, rt_slice_str(key));
	if (!fatal)
		rt_buf_str(&b, " (ignored)");
	if (!is_ascii(key))
		rt_buf_str(&b,
			"; it contains a non-ASCII character, such as a no-break space: retype the line");
	else if (guard != NULL)
		rt_buf_fmt(&b,
			"; did you mean %s? That key affects access, durability or where the data "
			"is, so correct or remove this line",
			guard->name);
	else if (near.p != NULL)
		rt_buf_fmt(&b, "; did you mean %.*s?", (int)near.len, (const char *)near.p);
	else
		rt_buf_str(&b, "; see pando.conf(5) for the list of keys");
	int r = 0;
	if (fatal)
		r = rt_err_set(ret_err, PANDO_EINVAL, "%.*s", (int)b.len, (const char *)b.p);
	else
		run_conf_warn(notices, "%.*s", (int)b.len, (const char *)b.p);
	rt_buf_done(&b);
	return r;
}

/* A line that ZooKeeper reads as the safe setting must not silently mean the unsafe one here.
 * ZooKeeper turns an unrecognised key K of its file into the property zookeeper.K, so a key that
 * already has that prefix has no effect there. */
static int compare_with_zookeeper(const struct run_conf_key *row, const char *key,
	const char *value, const char *where, struct rt_buf *notices, struct rt_err *ret_err)
{
	bool prefixed = strncmp(key, "zookeeper.", 10) == 0 && strcmp(where, "--set") != 0;
	bool skips_acl = strcmp(row->name, "skipACL") == 0 &&
			 run_conf_is_word("yes|true", value, NULL);
	if (skips_acl && strcmp(value, "yes") != 0)
		return bad_value(row, where, value, ret_err,
			"is ambiguous: ZooKeeper skips ACL checks only for the exact word yes; use "
			"skipACL=yes to turn them off, or skipACL=no to keep them");
	if (skips_acl && prefixed)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: zookeeper.skipACL=yes is ambiguous: in a file, ZooKeeper ignores it and "
			"checks ACLs; use skipACL=yes to turn them off, or remove the line",
			where);
	bool opens_access =
		row->secret ||
		run_conf_is_word(
			"reconfigEnabled|quorumListenOnAllIPs|4lw.commands.whitelist|"
			"superUser|superUser.*|allowSaslFailedClients|kerberos.removeHostFromPrincipal|"
			"kerberos.removeRealmFromPrincipal|security.auth_to_local",
			row->name, NULL);
	if (opens_access && prefixed)
		run_conf_warn(notices,
			"%s: %s takes effect here, but ZooKeeper ignores it in a file; remove the "
			"prefix zookeeper. to confirm it",
			where, key);
	if (run_conf_is_word(
		    "datadir.autocreate|db.autocreate|readonlymode.enabled|allowSaslFailedClients|"
		    "kerberos.removeHostFromPrincipal|kerberos.removeRealmFromPrincipal|"
		    "DigestAuthenticationProvider.enabled",
		    row->name, NULL) &&
		strcasecmp(value, "yes") == 0)
		run_conf_warn(notices,
			"%s: %s=%s means true here, but false to ZooKeeper; use true or false",
			where, row->name, value);
	return 0;
}

/* What a shell or another file format would not take literally; NULL if the value has none of it. */
static const char *oddity_of(const struct run_conf_key *row, const char *value)
{
	static const char *const spaces[] = { "\u00a0", "\u200b", "\ufeff" };
	static const char *const quotes[] = { "\"", "'", "\u201c", "\u201e", "\u2018" };
	static const char *const comments[] = { " #", "\t#", " ;", "\t;", " //" };
	for (size_t i = 0; i < sizeof spaces / sizeof *spaces; i++)
		if (strstr(value, spaces[i]) != NULL)
			return "a no-break or zero-width space";
	for (size_t i = 0; i < sizeof quotes / sizeof *quotes; i++)
		if (strncmp(value, quotes[i], strlen(quotes[i])) == 0)
			return "quotes";
	for (size_t i = 0; i < sizeof comments / sizeof *comments; i++)
		if (strstr(value, comments[i]) != NULL || *value == '#')
			return "a trailing comment";
	if (row->secret)
		return NULL;
	if (strstr(value, "${") != NULL || *value == '$' || strncmp(value, "~/", 2) == 0)
		return "a variable or ~";
	bool is_path = row->type == RUN_CONF_T_PATH || *value == '/';
	return is_path && strpbrk(value, "*?") != NULL ? "a wildcard" : NULL;
}

/* Values are taken literally, so these slips would silently select another directory, node or name. */
static void note_odd_value(const struct run_conf_key *row, const char *key, const char *value,
	const char *where, struct rt_buf *notices)
{
	const char *oddity = oddity_of(row, value);
	if (oddity != NULL)
		run_conf_warn(notices,
			"%s: %.*s contains %s, but values are taken literally; correct the line if that "
			"is not intended",
			where, CUT(key), oddity);
}

static bool starts_same(const char *a, const char *b)
{
	const char *ca = strrchr(a, ':');
	const char *cb = strrchr(b, ':');
	return ca != NULL && cb != NULL && ca - a == cb - b && strncmp(a, b, (size_t)(ca - a)) == 0;
}

/* Both come from the same file: one of them was a mistake. ZooKeeper takes the last. */
static void note_twice(const struct run_conf *conf, struct run_conf_match m, const char *where,
	struct rt_buf *notices)
{
	const char *first = conf->set_at[m.at];
	size_t n = strlen(m.row->name);
	if (first == NULL || m.row->name[n - 1] == '*' || m.row->name[n - 1] == 'N')
		return;
	/* A row without effect can stand for several keys, and overrides nothing. */
	if (m.row->class == RUN_CONF_USED && starts_same(first, where))
		run_conf_notice(notices, "%s: duplicate key %s; this line overrides %s", where,
			m.row->name, first);
}

static bool may_be_dynamic(const struct run_conf_key *row)
{
	return row->type == RUN_CONF_T_SERVER || strcmp(row->name, "version") == 0 ||
	       strcmp(row->name, "group.N") == 0 || strcmp(row->name, "weight.N") == 0;
}

/* Monitoring tools read these two from the conf command. As they have no effect, a bad value is no
 * error. */
static void keep_for_echo(struct run_conf *conf, const struct run_conf_key *row, const char *value)
{
	int64_t v;
	if (!number_of(RUN_CONF_T_INT, value, &v) || v < 0 || v > INT32_MAX)
		return;
	if (strcmp(row->name, "initLimit") == 0)
		conf->init_limit = v;
	else if (strcmp(row->name, "syncLimit") == 0)
		conf->sync_limit = v;
}

static int assign_text(struct run_conf *conf, const char *key, const char *value, const char *where,
	struct rt_buf *notices, struct rt_err *ret_err)
{
	struct run_conf_match m = run_conf_lookup_secret_path(key);
	bool from_file = m.row != NULL;
	if (!from_file)
		m = run_conf_lookup(key, strlen(key));
	if (m.row == NULL)
		return unknown_key(conf, key, where, notices, ret_err);
	note_twice(conf, m, where, notices);
	int r = 0;
	if (conf->in_dynamic_file && !may_be_dynamic(m.row))
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: %.*s is not allowed in the dynamic configuration file, which only "
			"lists members; move it to the main configuration file",
			where, CUT(key));
	if (m.row->type == RUN_CONF_T_SERVER) {
		r = run_conf_take_member(conf, key, value, where, notices, ret_err);
		conf->members_incomplete = conf->members_incomplete || r < 0;
	} else if (m.row->class == RUN_CONF_USED) {
		note_odd_value(m.row, key, value, where, notices);
		r = compare_with_zookeeper(m.row, key, value, where, notices, ret_err);
		if (r == 0 && from_file)
			r = run_conf_set_from_file(conf, m.row, value, where, notices, ret_err);
		else if (r == 0 && m.row->type == RUN_CONF_T_ENTRY)
			r = run_conf_take_entry(conf, key, value, where, ret_err);
		else if (r == 0)
			r = run_conf_set_used(conf, m.row, value, where, ret_err);
	} else if (m.row->class == RUN_CONF_REFUSED) {
		if (!run_conf_is_word(m.row->words, value, NULL))
			return rt_err_set(ret_err, PANDO_EINVAL, "%s: %.*s is not supported: %s",
				where, CUT(key), m.row->text);
	} else if (!run_conf_is_word(m.row->words, value, NULL)) {
		keep_for_echo(conf, m.row, value);
		run_conf_notice(
			notices, "%s: %.*s has no effect: %s", where, CUT(key), m.row->text);
	}
	if (r == 0) {
		run_conf_replace(&conf->set_at[m.at], where);
		run_conf_replace(&conf->read_from[m.at], from_file ? value : NULL);
	}
	return r;
}

int run_conf_assign(struct run_conf *conf, struct rt_slice key, struct rt_slice value,
	const char *where, struct rt_buf *notices, struct rt_err *ret_err)
{
	ASSERT(!conf->finished);
	for (size_t i = 0; i < (size_t)key.len + value.len; i++) {
		uint8_t c = i < key.len ? key.p[i] : value.p[i - key.len];
		if (c < 0x20 && c != '\t')
			return rt_err_set(ret_err, PANDO_EINVAL,
				"%s: the %s contains a control character (byte %u); remove it, "
				"and write a literal backslash as \\\\",
				where, i < key.len ? "key" : "value", (unsigned)c);
	}
	if (key.len == 0)
		return rt_err_set(
			ret_err, PANDO_EINVAL, "%s: missing key; expected KEY=VALUE", where);
	char *k = run_conf_copy((const char *)key.p, key.len);
	char *v = run_conf_copy((const char *)value.p, value.len);
	int r = assign_text(conf, k, v, where, notices, ret_err);
	rt_free(k);
	rt_free(v);
	return r;
}

int run_conf_set(struct run_conf *conf, const char *assignment, struct rt_buf *notices,
	struct rt_err *ret_err)
{
	const char *eq = strchr(assignment, '=');
	if (eq == NULL) {
		struct rt_buf b;
		rt_buf_init(&b, 4096);
		run_conf_say(&b, rt_slice_str(assignment));
		int r = rt_err_set(ret_err, PANDO_EINVAL,
			"--set %.*s: missing value; expected --set KEY=VALUE", (int)b.len,
			(const char *)b.p);
		rt_buf_done(&b);
		return r;
	}
	const char *key = assignment;
	const char *key_end = eq;
	const char *value = eq + 1;
	size_t vlen = strlen(value);
	if (vlen > RUN_CONF_LINE_BYTES_MAX || eq - key > RUN_CONF_LINE_BYTES_MAX)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"--set: key or value is longer than %d bytes", RUN_CONF_LINE_BYTES_MAX);
	while (key < key_end && (*key == ' ' || *key == '\t'))
		key++;
	while (key_end > key && (key_end[-1] == ' ' || key_end[-1] == '\t'))
		key_end--;
	while (*value == ' ' || *value == '\t')
		value++;
	vlen = strlen(value);
	while (vlen > 0 && (value[vlen - 1] == ' ' || value[vlen - 1] == '\t'))
		vlen--;
	return run_conf_assign(conf, rt_slice_of(key, (size_t)(key_end - key)),
		rt_slice_of(value, vlen), "--set", notices, ret_err);
}

int run_conf_listen(struct run_conf *conf, const char *where, struct rt_err *ret_err)
{
	struct host_port given;
	const char *wrong = NULL;
	if (!host_port_split(rt_slice_str(where), &given) || given.port.p == NULL)
		wrong = given.has_brackets || strchr(where, ':') == NULL
				? "missing port"
				: "an IPv6 address must be in brackets";
	if (wrong != NULL)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"--listen %.*s: %s; expected ADDR:PORT, [V6ADDR]:PORT or *:PORT",
			CUT(where), wrong);
	struct run_conf_match addr = run_conf_lookup("clientPortAddress", 17);
	struct run_conf_match port = run_conf_lookup("clientPort", 10);
	size_t len = given.host.len + (given.has_brackets ? 2 : 0);
	char *a = len == 0 ? run_conf_copy("*", 1) : run_conf_copy(where, len);
	int r = run_conf_set_used(conf, addr.row, a, "--listen", ret_err);
	rt_free(a);
	if (r == 0)
		r = run_conf_set_used(conf, port.row, (const char *)given.port.p, "--listen", ret_err);
	if (r == 0) {
		run_conf_replace(&conf->set_at[addr.at], "--listen");
		run_conf_replace(&conf->set_at[port.at], "--listen");
	}
	return r;
}

void run_conf_defaults(struct run_conf *conf)
{
	memset(conf, 0, sizeof *conf);
	conf->init_limit = 10; /* as in ZooKeeper's sample configuration */
	conf->sync_limit = 5;
	size_t n;
	const struct run_conf_key *rows = run_conf_keys(&n);
	for (size_t i = 0; i < n; i++) {
		if (rows[i].class != RUN_CONF_USED || *rows[i].def == '\0')
			continue;
		int r = run_conf_set_used(conf, &rows[i], rows[i].def, "default", NULL);
		ASSERT(r == 0);
	}
}

static bool is_string(const struct run_conf_key *row)
{
	return row->class == RUN_CONF_USED &&
	       (row->type == RUN_CONF_T_STRING || row->type == RUN_CONF_T_PATH ||
		       row->type == RUN_CONF_T_LIST);
}

void run_conf_done(struct run_conf *conf)
{
	if (conf == NULL)
		return;
	size_t n;
	const struct run_conf_key *rows = run_conf_keys(&n);
	for (size_t i = 0; i < n; i++) {
		if (is_string(&rows[i]))
			rt_free(*(char **)field_of(conf, &rows[i]));
		rt_free(conf->set_at[i]);
		rt_free(conf->read_from[i]);
	}
	rt_free(conf->file);
	run_conf_members_done(conf);
	run_conf_entries_done(conf);
	memset(conf, 0, sizeof *conf);
}

const char *run_conf_given_at(const struct run_conf *conf, const char *name)
{
	return conf->set_at[run_conf_place(name)];
}

bool run_conf_has_whitelist(const struct run_conf *conf)
{
	return run_conf_given_at(conf, "4lw.commands.whitelist") != NULL;
}

static int finish_sessions(struct run_conf *conf, struct rt_err *ret_err)
{
	if (conf->min_session_timeout_ms == -1)
		conf->min_session_timeout_ms = 2 * conf->tick_time_ms;
	if (conf->max_session_timeout_ms == -1)
		conf->max_session_timeout_ms = 20 * conf->tick_time_ms;
	if (conf->min_session_timeout_ms <= conf->max_session_timeout_ms)
		return 0;
	const char *min_at = run_conf_given_at(conf, "minSessionTimeout");
	const char *max_at = run_conf_given_at(conf, "maxSessionTimeout");
	return rt_err_set(ret_err, PANDO_EINVAL,
		"minSessionTimeout of %ld ms (%s) exceeds maxSessionTimeout of %ld ms (%s); "
		"lower the first or raise the second",
		(long)conf->min_session_timeout_ms, min_at != NULL ? min_at : "2 ticks",
		(long)conf->max_session_timeout_ms, max_at != NULL ? max_at : "20 ticks");
}

static int finish_elections(const struct run_conf *conf, struct rt_err *ret_err)
{
	enum { HEARTBEATS_MIN = 3 }; /* or one late heartbeat would start an election */
	if (conf->election_timeout_ms >= HEARTBEATS_MIN * conf->heartbeat_interval_ms)
		return 0;
	const char *election_at = run_conf_given_at(conf, "electionTimeoutMs");
	const char *heartbeat_at = run_conf_given_at(conf, "heartbeatIntervalMs");
	return rt_err_set(ret_err, PANDO_EINVAL,
		"electionTimeoutMs=%ld (%s) must be at least %d times heartbeatIntervalMs=%ld (%s); "
		"raise the first or lower the second",
		(long)conf->election_timeout_ms, election_at != NULL ? election_at : "default",
		HEARTBEATS_MIN, (long)conf->heartbeat_interval_ms,
		heartbeat_at != NULL ? heartbeat_at : "default");
}

/* A size that has to be at least `least` because of another key's: raised to that, or an error when it was given. */
static int size_for(const struct run_conf *conf, const char *name, int64_t *bytes, int64_t least,
	const char *cause, int64_t cause_bytes, struct rt_buf *notices, struct rt_err *ret_err)
{
	const char *at = run_conf_given_at(conf, name);
	if (*bytes >= least)
		return 0;
	if (at != NULL)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: %s=%ld is too small for %s=%ld; it must be at least %ld", at, name,
			(long)*bytes, cause, (long)cause_bytes, (long)least);
	while (*bytes < least)
		*bytes *= 2;
	run_conf_notice(notices, "%s raised to %ld to fit %s=%ld", name, (long)*bytes, cause,
		(long)cause_bytes);
	return 0;
}

/* A request has to fit into one file of the log, and its data into one reply. A listing is there up to four times
 * when it is answered, and one client alone must not be too many. */
static void finish_sizes(struct run_conf *conf, struct run_conf_report *report)
{
	enum { ROOM = 1 << 20 }; /* far above what an entry or a reply adds */
	int64_t request = conf->jute_maxbuffer_bytes;
	if (conf->memory_budget_bytes != 0 && conf->memory_budget_bytes < LIMIT_BUDGET_MIN_BYTES)
		run_conf_passed(report,
			rt_err_set(&report->why, PANDO_EINVAL,
				"%s: memoryBudgetBytes=%ld is too small; it must be at least %ld, or 0 for the default",
				run_conf_given_at(conf, "memoryBudgetBytes"),
				(long)conf->memory_budget_bytes, (long)LIMIT_BUDGET_MIN_BYTES));
	run_conf_passed(
		report, size_for(conf, "logSegmentBytes", &conf->log_segment_bytes, request + ROOM,
				"jute.maxbuffer", request, report->notices, &report->why));
	run_conf_passed(
		report, size_for(conf, "maxReplyBytes", &conf->max_reply_bytes, request + ROOM,
				"jute.maxbuffer", request, report->notices, &report->why));
	int64_t reply = conf->max_reply_bytes;
	run_conf_passed(report, size_for(conf, "maxClientBytes", &conf->max_client_bytes, 4 * reply,
					"maxReplyBytes", reply, report->notices, &report->why));
}

static void note_words(const struct run_conf *conf, struct rt_buf *notices)
{
	static const char *const words[] = { "*", "conf", "cons", "crst", "diag", "dirs", "dump",
		"envi", "gtmk", "hash", "isro", "mntr", "ruok", "srst", "srvr", "stat", "stmk",
		"wchc", "wchp", "wchs" };
	const char *at = run_conf_given_at(conf, "4lw.commands.whitelist");
	for (const char *p = conf->four_letter_words; *p != '\0';) {
		size_t n = strcspn(p, ", \t");
		bool known = n == 0;
		for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
			known = known || (strlen(words[i]) == n && memcmp(words[i], p, n) == 0);
		if (!known)
			run_conf_warn(notices,
				"%s: 4lw.commands.whitelist: unknown four-letter command %.*s",
				at != NULL ? at : "default", (int)(n < 20 ? n : 20), p);
		p += n + (p[n] != '\0');
	}
}

static void note_dangers(const struct run_conf *conf, struct rt_buf *notices)
{
	if (conf->unsafe_no_fsync)
		run_conf_warn(notices,
			"%s: unsafeNoFsync=yes: THE LOG IS NOT SYNCED, so a power failure or "
			"kernel crash loses acknowledged writes; use this only for tests",
			run_conf_given_at(conf, "unsafeNoFsync"));
	if (conf->skip_acl)
		run_conf_warn(notices,
			"%s: skipACL=yes: ACL checks are off; any client can read and modify any znode",
			run_conf_given_at(conf, "skipACL"));
}

/* Commands take a key as its client spells it, but a path here is taken literally. */
static void note_excluded_keys(const struct run_conf *conf, const struct conf_keyspace_port *port,
	struct rt_slice path, struct rt_buf *notices)
{
	if (port->address == NULL || path.len <= strlen(port->root) || path.p[path.len - 1] == '=' ||
		!path_is_within(path, rt_slice_str(port->root)))
		return;
	run_conf_notice(notices,
		"%s: history.exclude: %.*s covers only the keys below it; a key's own path ends in =, "
		"as `pando tree %s` shows",
		run_conf_given_at(conf, "history.exclude"), (int)path.len, (const char *)path.p, port->root);
}

static void check_excluded(const struct run_conf *conf, struct run_conf_report *report)
{
	const char *at = conf->history_exclude;
	for (size_t count = 1; at != NULL && *(at += strspn(at, ", \t")) != '\0'; count++) {
		struct rt_slice path = rt_slice_of(at, strcspn(at, ", \t"));
		at += path.len;
		if (state_path_valid(path) && path.len > 1 && path.len <= LIMIT_HISTORY_GAP_PATH_BYTES &&
			!path_is_within(rt_slice_str("/zookeeper/access"), path) && count <= LIMIT_HISTORY_EXCLUDED) {
			note_excluded_keys(conf, &conf->http.etcd.port, path, report->notices);
			note_excluded_keys(conf, &conf->http.consul.port, path, report->notices);
			continue;
		}
		run_conf_fail(report,
			"%s: history.exclude cannot have %.*s; give up to %u paths such as /app/heartbeats, of up "
			"to %u bytes, and neither / nor the roles' node",
			run_conf_given_at(conf, "history.exclude"), path.len < 200 ? (int)path.len : 200,
			(const char *)path.p, LIMIT_HISTORY_EXCLUDED, LIMIT_HISTORY_GAP_PATH_BYTES);
		return;
	}
}

void run_conf_complete(struct run_conf *conf, struct run_conf_report *report)
{
	ASSERT(!conf->finished);
	struct rt_buf *notices = report->notices;
	run_conf_finish_members(conf, report);
	run_conf_passed(report, finish_sessions(conf, &report->why));
	run_conf_passed(report, finish_elections(conf, &report->why));
	finish_sizes(conf, report);
	run_conf_finish_auth(conf, report);
	run_conf_finish_tls(conf, report);
	if (conf->listen_backlog <= 0)
		conf->listen_backlog = 1024;
	/* ZooKeeper: a clientPort alone is bound on every address. Nothing at all is our own
	 * default, and that is the loopback address, since nobody asked to be reached from
	 * elsewhere. */
	const char *port_at = run_conf_given_at(conf, "clientPort");
	if (port_at != NULL && run_conf_given_at(conf, "clientPortAddress") == NULL &&
		run_conf_has_plain_port(conf)) {
		run_conf_replace(&conf->client_addr, NULL);
		run_conf_notice(notices,
			"%s: clientPort without clientPortAddress: listening on all addresses",
			port_at);
	}
	run_conf_finish_http(conf, report);
	if (conf->audit.enabled && conf->audit.key_file == NULL)
		run_conf_fail(report,
			"%s: audit.enable needs a key; write one with `openssl rand -hex 32`, and name "
			"its file in audit.keyFile",
			run_conf_given_at(conf, "audit.enable"));
	if (conf->backup_command != NULL && conf->backup_dir == NULL)
		run_conf_fail(report, "%s: backupCommand needs backupDir; set that too",
			run_conf_given_at(conf, "backupCommand"));
	check_excluded(conf, report);
	note_words(conf, notices);
	note_dangers(conf, notices);
	conf->finished = report->result == 0;
}

int run_conf_finish(struct run_conf *conf, struct rt_buf *notices, struct rt_err *ret_err)
{
	struct run_conf_report report = { .notices = notices, .first = ret_err };
	run_conf_complete(conf, &report);
	return report.result;
}

const char *run_conf_log_dir(const struct run_conf *conf)
{
	return conf->data_log_dir != NULL ? conf->data_log_dir : conf->data_dir;
}

bool run_conf_allows_word(const struct run_conf *conf, const char *word)
{
	/* ZooKeeper adds these to any list, so guides leave them out although tools and clients need them. */
	bool is_implied = memcmp(word, "srvr", 4) == 0 ||
			  (conf->read_only_mode && memcmp(word, "isro", 4) == 0);
	for (const char *p = conf->four_letter_words; *p != '\0';) {
		size_t n = strcspn(p, ", \t");
		if ((n > 0 && is_implied) || (n == 1 && *p == '*') ||
			(n == 4 && memcmp(p, word, 4) == 0))
			return true;
		p += n + (p[n] != '\0');
	}
	return false;
}

static void print_value(const struct run_conf *conf, const struct run_conf_key *row, bool secrets,
	struct rt_buf *out)
{
	const void *field = field_in(conf, row);
	switch (row->type) {
	case RUN_CONF_T_BOOL:
		rt_buf_str(out, *(const bool *)field ? "yes" : "no");
		return;
	case RUN_CONF_T_INT:
	case RUN_CONF_T_MS:
	case RUN_CONF_T_BYTES:
		rt_buf_i64(out, *(const int64_t *)field);
		return;
	case RUN_CONF_T_WORD: {
		const char *p = row->words;
		for (int i = *(const int *)field; i > 0; i--)
			p = strchr(p, '|') + 1;
		rt_buf_put(out, p, strcspn(p, "|"));
		return;
	}
	case RUN_CONF_T_STRING:
	case RUN_CONF_T_PATH:
	case RUN_CONF_T_LIST: {
		const char *s = *(char *const *)field;
		if (field == (const void *)&conf->client_addr && s == NULL)
			s = "*";
		if (s != NULL)
			rt_buf_str(out,
				!secrets && (row->secret || strstr(s, "digest:") == s) ? "***" : s);
		return;
	}
	case RUN_CONF_T_ENTRY:
	case RUN_CONF_T_SERVER:
		return;
	}
}

void run_conf_print_value(
	const struct run_conf *conf, const struct run_conf_key *key, struct rt_buf *out)
{
	if (key->class == RUN_CONF_USED)
		print_value(conf, key, false, out);
}

static void print_line(const char *key, const void *value, size_t len, struct rt_buf *out)
{
	const char *p = value;
	rt_buf_fmt(out, "%s=", key);
	for (size_t i = 0; i < len; i++) {
		if (p[i] == '\\')
			rt_buf_char(out, '\\');
		rt_buf_char(out, p[i]);
	}
	rt_buf_char(out, '\n');
}

void run_conf_print(const struct run_conf *conf, bool with_secrets, struct rt_buf *out)
{
	size_t n;
	const struct run_conf_key *rows = run_conf_keys(&n);
	struct rt_buf value;
	rt_buf_init(&value, 4 * RUN_CONF_LINE_BYTES_MAX);
	for (size_t i = 0; i < n; i++) {
		if (rows[i].class != RUN_CONF_USED || (rows[i].secret && !with_secrets))
			continue;
		if (strcmp(rows[i].name, "dynamicConfigFile") == 0)
			continue; /* what stands in it follows */
		if (strcmp(rows[i].name, "clientPort") == 0 && !run_conf_has_plain_port(conf))
			continue;
		rt_buf_clear(&value);
		print_value(conf, &rows[i], with_secrets, &value);
		if (value.len > 0 || rows[i].type == RUN_CONF_T_LIST)
			print_line(rows[i].name, value.p, value.len, out);
	}
	for (size_t i = 0; i < conf->entry_count; i++)
		print_line(conf->entries[i].key, conf->entries[i].value,
			strlen(conf->entries[i].value), out);
	for (size_t i = 0; i < conf->member_count; i++) {
		const struct run_conf_member *m = &conf->members[i];
		rt_buf_clear(&value);
		rt_buf_fmt(&value, "server.%u", (unsigned)m->id);
		rt_buf_char(&value, '\0');
		print_line((const char *)value.p, m->text, strlen(m->text), out);
	}
	rt_buf_done(&value);
}
