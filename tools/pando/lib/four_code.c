#include "tools/pando/lib/four_code.h"

#include <stdcountof.h>
#include <string.h>

#define NOT_SERVING "This ZooKeeper instance is not currently serving requests\n"

enum { WORD_BYTES = 4 };

static bool begins(const char *text, const char *start)
{
	return strncmp(text, start, strlen(start)) == 0;
}

/* Only the start of an answer counts, since paths and names follow, which clients choose. */
static enum word_code code_of_sentence(const char *answer)
{
	const char *after_word = answer + strnlen(answer, WORD_BYTES);
	if (begins(after_word, " is not executed because no role"))
		return begins(strchrnul(answer, '\n'), "\nIts own sessions:\n")
			       ? WORD_CODE_OWN_SESSIONS
			       : WORD_CODE_NO_RIGHT;
	if (begins(after_word, " is not executed because it needs a "))
		return WORD_CODE_NO_LOGIN;
	if (begins(after_word, " is not executed because"))
		return WORD_CODE_NOT_LISTED;
	if (begins(answer, "Sessions with an old password:\n"))
		return WORD_CODE_OLD_PASSWORDS;
	if (strcmp(answer, NOT_SERVING) == 0)
		return WORD_CODE_NOT_SERVING;
	const char *reason = strstr(answer, "\nReason: ");
	return reason != NULL && begins(reason, "\nReason: the data directory is empty")
		       ? WORD_CODE_EMPTY
		       : WORD_CODE_NONE;
}

enum word_code four_code_of(const char *answer)
{
	const char *line = strstr(answer, "\n" WORD_CODE_KEY);
	for (size_t code = 0; line != NULL && code < countof(word_code_lines); code++)
		if (word_code_lines[code] != NULL && begins(line + 1, word_code_lines[code]))
			return (enum word_code)code;
	return code_of_sentence(answer);
}
