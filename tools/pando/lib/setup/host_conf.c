#include "tools/pando/lib/setup/host_conf.h"

#include "common/pki/tls_files.h"
#include "schema/runtime/rt_auto.h"

#define OWN_SETTINGS                                                                               \
	"# Settings of this host alone go below this line, where pando setup keeps them."

/* Beside a pando.conf that is as it was found: what pando setup would write, for a host that has lost its disk. */
#define COMPLETE ".complete.conf"

static struct rt_slice after_line(struct rt_slice text)
{
	struct conf_line line;
	(void)conf_text_next(&text, &line);
	return text;
}

bool host_conf_split(struct rt_slice text, struct rt_slice *ret_shared, struct rt_slice *ret_own)
{
	const uint8_t *mark =
		text.len > 0 ? memmem(text.p, text.len, OWN_SETTINGS, strlen(OWN_SETTINGS)) : NULL;
	if (mark == NULL)
		return false;
	struct rt_slice head = rt_slice_of(text.p, (size_t)(mark - text.p)), rest = head;
	*ret_own = after_line(rt_slice_of(mark, text.len - head.len));
	for (struct conf_line line; conf_text_next(&rest, &line);)
		if (strcmp(line.key, "serverId") == 0) {
			head = rest.len > 0 && rest.p[0] == '\n' ? after_line(rest) : rest;
			break;
		}
	head.len -= head.len > 1 && memcmp(head.p + head.len - 2, "\n\n", 2) == 0;
	*ret_shared = head;
	return true;
}

bool host_conf_is_identity(const char *key)
{
	return strncmp(key, "server.", strlen("server.")) == 0 || strcmp(key, "serverId") == 0 ||
	       strcmp(key, "myid") == 0 || strcmp(key, "dynamicConfigFile") == 0;
}

/* A file that cannot be read is empty. Call tls_file_done. */
static struct rt_slice peek(const struct setup_dir *dir, const struct setup_host *host,
	const char *name, struct tls_file *ret)
{
	struct setup_path path = setup_path_of(dir, host, name);
	struct tls_error error;
	*ret = (struct tls_file){ 0 };
	return tls_file_read(path.text, path.text, ret, &error) ? rt_slice_of(ret->bytes, ret->len)
								: rt_slice_str("");
}

/* 0.0.0.0 in the host's own server line has given way to its name, so a setting must say the same. */
static void append_differences(
	struct rt_slice found, struct rt_slice shared, int id, struct rt_buf *out)
{
	char own_line[sizeof "server.-2147483648"];
	struct rt_slice rest = found;
	(void)snprintf(own_line, sizeof own_line, "server.%d", id);
	for (struct conf_line line; conf_text_next(&rest, &line);)
		if (!host_conf_is_identity(line.key) && !conf_text_agree(found, shared, line.key))
			conf_text_append(out, line.raw);
	if (server_line_is_anywhere(conf_text_get(found, own_line).text))
		conf_text_set(out, "quorumListenOnAllIPs", "true");
}

/* False if the file is foreign. */
static bool append_own(const struct setup_dir *dir, const struct setup_host *host,
	struct rt_slice text, struct rt_buf *out)
{
	struct rt_slice shared, own;
	struct tls_file adopted;
	if (host_conf_split(text, &shared, &own)) {
		rt_buf_slice(out, own);
		return true;
	}
	shared = peek(dir, NULL, SETUP_ADOPTED, &adopted);
	if (shared.len > 0)
		append_differences(text, shared, host->id, out);
	tls_file_done(&adopted);
	return shared.len > 0;
}

int host_conf_own(const struct setup_dir *dir, const struct setup_host *host, struct rt_buf *out)
{
	struct setup_path path = setup_path_of(dir, host, "pando.conf");
	AUTO(tls_file_done) struct tls_file file = { 0 };
	if (!setup_dir_has(dir, host, "pando.conf"))
		return OK;
	int r = setup_dir_load(dir, path.text, &file);
	if (r == OK && !append_own(dir, host, rt_slice_of(file.bytes, file.len), out))
		r = app_fail(dir->app, FAILED, "%s was not written by pando setup; move it away",
			path.text);
	return r;
}

static int put(
	struct setup_dir *dir, const struct setup_host *host, struct rt_slice own, bool as_found)
{
	char complete[sizeof "hosts//" COMPLETE + sizeof host->name];
	(void)snprintf(complete, sizeof complete, "hosts/%s/" COMPLETE, host->name);
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	rt_buf_fmt(&text,
		"# For %s. To change it, edit ensemble.conf and run pando setup again.\nserverId=%d\n\n",
		host->name, host->id);
	rt_buf_slice(&text, rt_buf_view(&dir->conf.text));
	rt_buf_str(&text, "\n" OWN_SETTINGS "\n");
	rt_buf_slice(&text, own);
	int r = as_found ? setup_dir_put(dir, NULL, complete, rt_buf_view(&text), 0600)
			 : setup_dir_put(dir, host, "pando.conf", rt_buf_view(&text), 0600);
	if (r == OK && !as_found && setup_dir_has(dir, host, COMPLETE))
		r = setup_dir_retire(dir, host, COMPLETE);
	return r;
}

int host_conf_put(struct setup_dir *dir, const struct setup_host *host, struct rt_slice own)
{
	return put(dir, host, own, false);
}

int host_conf_draft(struct setup_dir *dir, const struct setup_host *host, struct rt_slice own)
{
	char name[sizeof "hosts//pando.conf" + sizeof host->name];
	AUTO(rt_buf_done) struct rt_buf text = { .max = SIZE_MAX };
	(void)snprintf(name, sizeof name, "hosts/%s/pando.conf", host->name);
	rt_buf_str(&text, OWN_SETTINGS "\n");
	rt_buf_slice(&text, own);
	return setup_dir_create_host(dir, host)
		       ?: setup_dir_put(dir, NULL, name, rt_buf_view(&text), 0600);
}

bool host_conf_is_edited(
	const struct setup_dir *dir, const struct setup_host *host, const char *key)
{
	struct tls_file conf, adopted;
	struct rt_slice then = peek(dir, NULL, SETUP_ADOPTED, &adopted), own;
	(void)host_conf_split(peek(dir, host, "pando.conf", &conf), &then, &own);
	bool edited = !conf_text_agree(then, rt_buf_view(&dir->conf.text), key);
	tls_file_done(&conf);
	tls_file_done(&adopted);
	return edited;
}

bool host_conf_is_as_found(const struct setup_dir *dir, const struct setup_host *host)
{
	struct tls_file conf, adopted;
	struct rt_slice text = peek(dir, host, "pando.conf", &conf), shared, own;
	struct rt_slice then = peek(dir, NULL, SETUP_ADOPTED, &adopted);
	bool as_found = text.len > 0 && then.len > 0 && !host_conf_split(text, &shared, &own) &&
			conf_text_same(then, rt_buf_view(&dir->conf.text));
	tls_file_done(&conf);
	tls_file_done(&adopted);
	return as_found;
}

int host_conf_update(struct setup_dir *dir, const struct setup_host *host)
{
	AUTO(rt_buf_done) struct rt_buf own = { .max = SIZE_MAX };
	int r = host_conf_own(dir, host, &own);
	if (r == OK)
		r = put(dir, host, rt_buf_view(&own), host_conf_is_as_found(dir, host));
	return r;
}

struct conf_value host_conf_get(
	const struct setup_dir *dir, const struct setup_host *host, const char *key)
{
	struct tls_file conf;
	AUTO(rt_buf_done) struct rt_buf own = { .max = SIZE_MAX };
	(void)append_own(dir, host, peek(dir, host, "pando.conf", &conf), &own);
	struct conf_value value = conf_text_get(rt_buf_view(&own), key);
	tls_file_done(&conf);
	return value.is_set ? value : conf_text_get(rt_buf_view(&dir->conf.text), key);
}

bool host_conf_any_sets(const struct setup_dir *dir, const char *key)
{
	for (int i = 0; i < dir->conf.count; i++)
		if (host_conf_get(dir, &dir->conf.hosts[i], key).is_set)
			return true;
	return false;
}

struct conf_value host_conf_plain_address(
	const struct setup_dir *dir, const struct setup_host *host)
{
	struct conf_value address = host_conf_get(dir, host, "clientPortAddress"),
			  line = ensemble_conf_line(&dir->conf, host);
	char *part = strchr(line.text, ';');
	if (!address.is_set && host->plain_port != 0 && part != NULL) {
		part++;
		part[strcspn(part, ";")] = 0;
		*(strrchr(part, ':') ?: part) = 0;
		(void)snprintf(address.text, sizeof address.text, "%s", part);
	} else if (!address.is_set && !host_conf_get(dir, host, "clientPort").is_set) {
		address = (struct conf_value){ "127.0.0.1", true };
	}
	return address;
}
