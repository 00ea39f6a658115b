/* A four-letter command in a session of its own, so that the login counts: handshake, login, the command, and
 * closeSession. The caller moves the bytes. */
#ifndef PANDO_TOOL_WORD_SESSION_H
#define PANDO_TOOL_WORD_SESSION_H

#include "tools/pando/lib/wire/raw_login.h"

struct word_session {
	const struct raw_credentials *credentials;
	const char *host, *word;
	const char *path; /* that the command is about; NULL after word_session_init */
	enum { WORD_HANDSHAKE, WORD_LOGIN, WORD_ASKED, WORD_CLOSING, WORD_OVER } stage;
	struct raw_login login;
	int64_t id;
	struct rt_buf out; /* to be sent */
	/* The command's output, with a NUL after its length; empty if there is none. */
	struct rt_buf text;
	char error[RAW_ERROR_BYTES]; /* why the login has failed, or "" */
};

/* Borrows the arguments, and puts the handshake into s->out. */
void word_session_init(struct word_session *s, const struct raw_credentials *credentials,
	const char *host, const char *word);
/* Consumes the complete frames in `in`. */
void word_session_receive(struct word_session *s, struct rt_buf *in);
void word_session_done(struct word_session *s);

#endif
