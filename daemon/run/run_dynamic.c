/* The thread that rewrites dynamicConfigFile, so that the core never waits for that disk. */
#include "daemon/run/run_int.h"

#include <string.h>

#include "schema/runtime/rt_mem.h"

enum { DYNAMIC_SAVE = 1, DYNAMIC_STOP };

struct dynamic_message {
	struct run_letter letter;
	struct rt_buf text;
};

struct run_dynamic {
	const struct run_conf *conf;
	struct run_mail mail;
	pthread_t thread;
};

static struct dynamic_message *message_new(int kind)
{
	struct dynamic_message *m = rt_calloc(1, sizeof *m);
	m->letter.kind = kind;
	rt_buf_init(&m->text, RUN_CONF_FILE_BYTES_MAX);
	return m;
}

static void save(const struct run_conf *conf, const struct rt_buf *text)
{
	struct rt_err err;
	if (run_conf_save_dynamic(conf, rt_slice_of(text->p, text->len), &err) == 0)
		say(RUN_CONF_INFO, "rewrote %s with the new members", conf->dynamic_file);
	else
		say(RUN_CONF_WARN, "%s", err.text);
}

static void *dynamic_main(void *arg)
{
	struct run_dynamic *d = arg;
	bool stopping = false;
	while (!stopping) {
		struct run_letter *next = mail_wait(&d->mail, INT64_MAX);
		while (next != NULL) {
			struct dynamic_message *m = (struct dynamic_message *)next;
			next = next->next;
			stopping = m->letter.kind == DYNAMIC_STOP;
			if (!stopping && (next == NULL || next->kind == DYNAMIC_STOP))
				save(d->conf, &m->text);
			rt_buf_done(&m->text);
			rt_free(m);
		}
	}
	return NULL;
}

static struct run_dynamic *dynamic_new(const struct run_conf *conf)
{
	struct run_dynamic *d = rt_calloc(1, sizeof *d);
	d->conf = conf;
	mail_init(&d->mail, NULL, NULL);
	int error = pthread_create(&d->thread, NULL, dynamic_main, d);
	if (error == 0)
		return d;
	say(RUN_CONF_WARN, "cannot start a thread to rewrite %s: %s", conf->dynamic_file,
		strerror(error));
	mail_done(&d->mail);
	rt_free(d);
	return NULL;
}

void dynamic_save(struct run *r)
{
	if (r->conf->dynamic_file != NULL && r->dynamic == NULL)
		r->dynamic = dynamic_new(r->conf);
	if (r->dynamic == NULL)
		return;
	struct dynamic_message *m = message_new(DYNAMIC_SAVE);
	struct rt_slice line;
	uint32_t id;
	for (uint32_t i = 0; node_member_at(r->data.node, i, &id, &line); i++)
		run_conf_print_dynamic_line(r->conf, id, line, &m->text);
	mail_put(&r->dynamic->mail, &m->letter);
}

void dynamic_stop(struct run *r)
{
	if (r->dynamic == NULL)
		return;
	mail_put(&r->dynamic->mail, &message_new(DYNAMIC_STOP)->letter);
	pthread_join(r->dynamic->thread, NULL);
	mail_done(&r->dynamic->mail);
	rt_free(r->dynamic);
	r->dynamic = NULL;
}
