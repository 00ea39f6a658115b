#include "daemon/net/auth/auth_jaas.h"

#include <strings.h>

#include "common/text/utf8.h"
#include "schema/errors_gen.h"
#include "schema/runtime/rt_array.h"
#include "schema/runtime/rt_mem.h"

enum token_kind { TOKEN_END, TOKEN_WORD, TOKEN_STRING, TOKEN_SIGN };

struct parser {
	char *at, *end;
	unsigned line;
	const char *file;
	struct rt_err *err;
	bool failed; /* from then on every token is TOKEN_END */
	enum token_kind kind;
	struct rt_slice token;
};

/* Keeps the first problem only. */
static void fail(struct parser *p, const char *problem)
{
	if (!p->failed)
		rt_err_set(p->err, PANDO_EINVAL, "%s:%u: %s", p->file, p->line, problem);
	p->failed = true;
	p->kind = TOKEN_END;
	p->at = p->end;
}

static bool looking_at(const struct parser *p, const char *text)
{
	size_t len = strlen(text);
	return (size_t)(p->end - p->at) >= len && memcmp(p->at, text, len) == 0;
}

static bool at_line_end(const struct parser *p)
{
	return p->at == p->end || *p->at == '\n' || *p->at == '\r';
}

static void skip_byte(struct parser *p)
{
	p->line += *p->at == '\n' || (*p->at == '\r' && !looking_at(p, "\r\n"));
	p->at++;
}

static void skip_block_comment(struct parser *p)
{
	unsigned first_line = p->line;
	for (p->at += 2; p->at < p->end && !looking_at(p, "*/");)
		skip_byte(p);
	if (p->at < p->end) {
		p->at += 2;
		return;
	}
	p->line = first_line;
	fail(p, "this comment is never closed");
}

static void skip_space(struct parser *p)
{
	while (p->at < p->end) {
		if (looking_at(p, "/*")) {
			skip_block_comment(p);
		} else if (looking_at(p, "//")) {
			while (!at_line_end(p))
				p->at++;
		} else if ((uint8_t)*p->at <= ' ') {
			skip_byte(p);
		} else {
			return;
		}
	}
}

/* The byte that the escape after a backslash stands for, as java.io.StreamTokenizer reads it. */
static char take_escape(struct parser *p)
{
	static const char letters[] = "abfnrtv", bytes[] = "\a\b\f\n\r\t\v";
	char first = *p->at++;
	if (first < '0' || first > '7') {
		const char *letter = memchr(letters, first, sizeof letters - 1);
		return letter != NULL ? bytes[letter - letters] : first;
	}
	int value = first - '0';
	for (int more = first <= '3' ? 2 : 1;
		more > 0 && p->at < p->end && *p->at >= '0' && *p->at <= '7'; more--)
		value = value * 8 + (*p->at++ - '0');
	if (value == 0 || value > 0x7f)
		fail(p, "an octal escape must be an ASCII character; write others as UTF-8");
	return (char)value;
}

static void take_string(struct parser *p)
{
	char quote = *p->at++, *start = p->at, *out = p->at;
	while (!at_line_end(p) && *p->at != quote) {
		char c = *p->at++;
		if (c == '\\' && !at_line_end(p))
			c = take_escape(p);
		*out++ = c;
	}
	if (at_line_end(p)) {
		fail(p, "the closing quote is missing");
		return;
	}
	p->at++;
	p->kind = TOKEN_STRING;
	p->token = rt_slice_of(start, (size_t)(out - start));
}

static bool is_word_byte(char c)
{
	return (uint8_t)c >= 0x80 || (c >= '0' && c <= '9') ||
	       ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || memchr(".$_-*", c, 5) != NULL;
}

static void take_word(struct parser *p)
{
	char *start = p->at;
	for (; p->at < p->end && is_word_byte(*p->at); p->at++) {
		/* Pasted from a web page, these would silently become part of a name or password. */
		if (looking_at(p, "\xc2\xa0") || looking_at(p, "\xe2\x80") ||
			looking_at(p, UTF8_BOM)) {
			fail(p, "there is a no-break space, typographic quote or the like; retype the line");
			return;
		}
	}
	p->kind = TOKEN_WORD;
	p->token = rt_slice_of(start, (size_t)(p->at - start));
}

static void advance(struct parser *p)
{
	skip_space(p);
	if (p->at == p->end) {
		p->kind = TOKEN_END;
	} else if (*p->at == '"' || *p->at == '\'') {
		take_string(p);
	} else if (is_word_byte(*p->at)) {
		take_word(p);
	} else if (*p->at == '#') {
		fail(p, "comments start with // in a JAAS file, not with #");
	} else {
		p->kind = TOKEN_SIGN;
		p->token = rt_slice_of(p->at++, 1);
	}
}

static bool at_sign(const struct parser *p, const char *sign)
{
	return p->kind == TOKEN_SIGN && rt_slice_is(p->token, sign);
}

static void expect_sign(struct parser *p, const char *sign, const char *problem)
{
	if (at_sign(p, sign))
		advance(p);
	else
		fail(p, problem);
}

/* A word or string; empty after a failure. */
static struct rt_slice expect_text(struct parser *p, const char *problem)
{
	if (p->kind != TOKEN_WORD && p->kind != TOKEN_STRING) {
		fail(p, problem);
		return rt_slice_str("");
	}
	struct rt_slice text = p->token;
	advance(p);
	return text;
}

static bool is_in_any_case(struct rt_slice text, const char *word)
{
	return text.len == strlen(word) && strncasecmp((const char *)text.p, word, text.len) == 0;
}

static bool drop_prefix(struct rt_slice *text, const char *prefix)
{
	size_t len = strlen(prefix);
	if (text->len < len || memcmp(text->p, prefix, len) != 0)
		return false;
	*text = rt_slice_of(text->p + len, text->len - len);
	return true;
}

/* What the options of one login module add up to. */
struct module {
	struct jaas *into; /* NULL in a section that is not wanted */
	bool kerberos;
	bool use_keytab;
};

static void add_user(struct parser *p, struct jaas *jaas, struct jaas_user user)
{
	jaas->users = rt_array_grow(jaas->users, jaas->user_count, sizeof *jaas->users);
	jaas->users[jaas->user_count++] = user;
}

/* Users under the Kerberos module are ignored: ZooKeeper would not let them log in either. */
static void use_option(
	struct parser *p, struct module *module, struct rt_slice key, struct rt_slice value)
{
	if (!module->kerberos) {
		if (!drop_prefix(&key, "user_"))
			return;
		if (key.len == 0 || value.len == 0)
			fail(p, "a user needs a name and a password: user_NAME=\"PASSWORD\"");
		add_user(p, module->into, (struct jaas_user){ key, value });
	} else if (rt_slice_is(key, "principal")) {
		module->into->principal = value;
	} else if (rt_slice_is(key, "keyTab")) {
		if (!drop_prefix(&value, "file://"))
			drop_prefix(&value, "file:");
		module->into->keytab = value;
	} else {
		if (rt_slice_is(key, "useKeyTab"))
			module->use_keytab = is_in_any_case(value, "true");
		return;
	}
	if (memmem(value.p, value.len, "${", 2) != NULL)
		fail(p, "Java would replace ${...} with a system property; write the value itself");
}

static void parse_option(struct parser *p, struct module *module)
{
	struct rt_slice key = expect_text(p, "expected an option, or ; after the last option");
	expect_sign(
		p, "=", "expected = after an option's name; is a ; missing, or a pair of quotes?");
	if (p->kind == TOKEN_WORD || p->kind == TOKEN_STRING) {
		if (module->into != NULL)
			use_option(p, module, key, p->token);
	}
	expect_text(p, "expected a value; put it in double quotes");
}

static void parse_module(struct parser *p, struct jaas *into)
{
	static const char kerberos[] = ".Krb5LoginModule";
	const size_t len = sizeof kerberos - 1;
	unsigned first_line = p->line;
	struct rt_slice class = expect_text(p, "expected a login module's class name, or }");
	struct module module = { .into = into,
		.kerberos = class.len >= len &&
			    memcmp(class.p + class.len - len, kerberos, len) == 0 };
	if (p->kind != TOKEN_WORD ||
		!(is_in_any_case(p->token, "required") || is_in_any_case(p->token, "requisite") ||
			is_in_any_case(p->token, "sufficient") ||
			is_in_any_case(p->token, "optional")))
		fail(p, "expected required, requisite, sufficient or optional after the class name");
	if (into != NULL && module.kerberos && into->principal.p != NULL)
		fail(p, "only one Krb5LoginModule is supported; use principal=\"*\" for a whole keytab");
	advance(p);
	while (!p->failed && !at_sign(p, ";"))
		parse_option(p, &module);
	if (into != NULL && module.kerberos && (!module.use_keytab || into->principal.len == 0)) {
		p->line = first_line;
		fail(p, "a server's Krb5LoginModule needs useKeyTab=true and principal=\"SERVICE/HOST@REALM\"");
	}
	advance(p);
}

int jaas_parse(char *text, size_t len, const char *file, const char *section, struct jaas *ret,
	struct rt_err *ret_err)
{
	struct parser p = {
		.at = text, .end = text + len, .line = 1, .file = file, .err = ret_err
	};
	bool found = false;
	*ret = (struct jaas){ 0 };
	p.at += utf8_bom_len(text, len);
	if (memchr(text, '\0', len) != NULL)
		fail(&p, "the file contains a NUL byte; save it as UTF-8 text");
	for (advance(&p); p.kind != TOKEN_END;) {
		bool wanted = p.kind != TOKEN_SIGN && rt_slice_is(p.token, section);
		if (wanted && found)
			fail(&p, "this section appears twice");
		found = found || wanted;
		expect_text(&p, "expected a section's name");
		expect_sign(&p, "{", "expected { after a section's name");
		while (!p.failed && !at_sign(&p, "}"))
			parse_module(&p, wanted ? ret : NULL);
		advance(&p);
		expect_sign(&p, ";", "expected ; after }");
	}
	if (!p.failed && (ret->user_count > 0 || ret->principal.p != NULL))
		return 0;
	jaas_done(ret);
	if (p.failed)
		return PANDO_EINVAL;
	if (!found)
		return rt_err_set(ret_err, PANDO_EINVAL,
			"%s: there is no section %s; add it, or name another with sasl.serverconfig",
			file, section);
	return rt_err_set(ret_err, PANDO_EINVAL,
		"%s: section %s lets nobody log in; it needs user_NAME=\"PASSWORD\" options or a Krb5LoginModule",
		file, section);
}

void jaas_done(struct jaas *jaas)
{
	rt_free(jaas->users);
	*jaas = (struct jaas){ 0 };
}

struct rt_slice jaas_password(const struct jaas *jaas, struct rt_slice user)
{
	struct rt_slice password = { 0 };
	for (size_t i = 0; i < jaas->user_count; i++)
		if (rt_slice_eq(jaas->users[i].name, user))
			password = jaas->users[i].password;
	return password;
}
