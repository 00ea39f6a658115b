/* The addresses at which etcd's clients reach the members, and the version that they are told. */
#include "daemon/conf/conf_int.h"

#include "common/text/host_port.h"

#define SEPARATORS ", \t"
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:"

/* An item of etcdAdvertise: [ID=][SCHEME://]HOST:PORT. */
struct advertised {
	uint32_t server_id;
	bool tls;
	struct conf_http_port address;
};

static bool skip_prefix(const char **inout, const char *prefix)
{
	bool found = strncmp(*inout, prefix, strlen(prefix)) == 0;
	*inout += found ? strlen(prefix) : 0;
	return found;
}

static bool is_reachable(const char *host)
{
	return host[0] != '\0' && host[strspn(host, HOST_CHARACTERS)] == '\0' &&
	       !member_is_anywhere(&(struct member){ .host = rt_slice_str(host) });
}

static bool take_item(const struct run_conf *conf, struct rt_slice item, struct advertised *ret)
{
	char text[sizeof ret->address.host + 32];
	if (item.len >= sizeof text)
		return false;
	memcpy(text, item.p, item.len);
	text[item.len] = '\0';
	*ret = (struct advertised){ .server_id = (uint32_t)conf->server_id };
	const char *equals = strchr(text, '='), *rest = equals != NULL ? equals + 1 : text;
	if (equals != NULL &&
		(!member_parse_id(rt_slice_of(text, (size_t)(equals - text)), &ret->server_id) ||
			ret->server_id > MEMBER_ID_MAX))
		return false;
	ret->tls = skip_prefix(&rest, "https://") ||
		   (!skip_prefix(&rest, "http://") && conf->http.etcd.port.tls);
	return run_conf_take_address(rest, &ret->address) && ret->address.port != 0 &&
	       is_reachable(ret->address.host);
}

/* The next item of the list; empty at its end. */
static struct rt_slice next_item(const char **inout)
{
	const char *begin = *inout != NULL ? *inout + strspn(*inout, SEPARATORS) : "";
	*inout = begin + strcspn(begin, SEPARATORS);
	return rt_slice_of(begin, (size_t)(*inout - begin));
}

static void put_url(bool tls, const char *host, uint16_t port, struct rt_buf *out)
{
	rt_buf_str(out, tls ? "https://" : "http://");
	host_port_put(out, rt_slice_str(host), port);
}

static bool put_listed_url(const struct run_conf *conf, uint32_t server_id, struct rt_buf *out)
{
	const char *rest = conf->http.etcd.advertise;
	for (struct rt_slice item; (item = next_item(&rest)).len > 0;) {
		struct advertised found;
		if (take_item(conf, item, &found) && found.server_id == server_id) {
			put_url(found.tls, found.address.host, found.address.port, out);
			return true;
		}
	}
	return false;
}

void run_conf_etcd_url(
	const struct run_conf *conf, const struct conf_etcd_member *member, struct rt_buf *out)
{
	struct conf_http_port own = { 0 }, called;
	bool tls = conf->http.etcd.port.tls, self = member->server_id == conf->server_id;
	if (put_listed_url(conf, member->server_id, out))
		return;
	(void)run_conf_take_address(conf->http.etcd.port.address, &own);
	if (self && is_reachable(own.host))
		put_url(tls, own.host, member->port, out);
	else if (is_reachable(member->host) && (self || !member->shares_host))
		put_url(tls, member->host, member->port, out);
	else if (self && run_conf_take_address(member->authority, &called) &&
		 is_reachable(called.host))
		put_url(tls, called.host, called.port, out);
	else if (self)
		put_url(tls, member->own_name, member->port, out);
}

void run_conf_etcd_hosts(const struct run_conf *conf, struct rt_buf *out)
{
	const char *rest = conf->http.etcd.advertise;
	for (struct rt_slice item; (item = next_item(&rest)).len > 0;) {
		struct advertised found;
		if (take_item(conf, item, &found))
			rt_buf_fmt(out, ",%s", found.address.host);
	}
}

/* Clients parse etcdVersion as a semantic version, whose numbers have no leading zeros. */
static bool is_version(const char *text)
{
	if (text == NULL || !skip_prefix(&text, "3"))
		return false;
	for (int part = 0; part < 2; part++) {
		size_t digits = skip_prefix(&text, ".") ? strspn(text, "0123456789") : 0;
		if (digits == 0 || digits > 4 || (digits > 1 && text[0] == '0'))
			return false;
		text += digits;
	}
	return *text == '\0';
}

void run_conf_finish_etcd(const struct run_conf *conf, struct run_conf_report *report)
{
	if (!is_version(conf->http.etcd.version))
		run_conf_fail(report,
			"%s: etcdVersion must have the form 3.MINOR.PATCH, such as 3.7.4",
			run_conf_given_at(conf, "etcdVersion"));
	const char *rest = conf->http.etcd.advertise;
	for (struct rt_slice item; (item = next_item(&rest)).len > 0;) {
		struct advertised found;
		if (!take_item(conf, item, &found))
			run_conf_fail(report,
				"%s: etcdAdvertise: %.*s is not an address that clients can use; expected "
				"[ID=][http[s]://]HOST:PORT, such as 1=zk1.example.com:2379",
				run_conf_given_at(conf, "etcdAdvertise"),
				(int)(item.len < 200 ? item.len : 200), (const char *)item.p);
	}
}
