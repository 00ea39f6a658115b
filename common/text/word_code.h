/* Tells programs what a sentence in the answer to a four-letter command tells people. */
#ifndef PANDO_WORD_CODE_H
#define PANDO_WORD_CODE_H

enum word_code {
	WORD_CODE_NONE,
	WORD_CODE_NO_RIGHT,     /* roles keep the answer from this caller */
	WORD_CODE_OWN_SESSIONS, /* likewise, except for its own sessions, which follow */
	WORD_CODE_NO_LOGIN,
	WORD_CODE_EMPTY, /* the member has no data, and waits for an ensemble */
	/* These have no line, since ZooKeeper's agents or pando 0.13.0 would stumble over it: */
	WORD_CODE_OLD_PASSWORDS, /* the list of oldp follows */
	WORD_CODE_NOT_LISTED,
	WORD_CODE_NOT_SERVING,
};

#define WORD_CODE_KEY "Code: "

static const char *const word_code_lines[] = {
	[WORD_CODE_NO_RIGHT] = WORD_CODE_KEY "no-right\n",
	[WORD_CODE_OWN_SESSIONS] = WORD_CODE_KEY "own-sessions\n",
	[WORD_CODE_NO_LOGIN] = WORD_CODE_KEY "no-login\n",
	[WORD_CODE_EMPTY] = WORD_CODE_KEY "empty\n",
};

#endif
