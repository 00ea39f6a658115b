#include "common/secrets/wiped_text.h"

#include <stdlib.h>
#include <string.h>

void wiped_free(char *text)
{
	if (text != NULL)
		explicit_bzero(text, strlen(text));
	free(text);
}

static ssize_t append(void *cookie, const char *bytes, size_t len)
{
	struct wiped_text *t = cookie;
	if (len >= t->cap - t->len) {
		size_t cap = t->cap + t->len + len + 1;
		char *larger = malloc(cap);
		if (larger == NULL) {
			t->failed = true;
			return 0;
		}
		if (t->len > 0)
			memcpy(larger, t->text, t->len);
		wiped_free(t->text);
		t->text = larger;
		t->cap = cap;
	}
	if (len > 0)
		memcpy(t->text + t->len, bytes, len);
	t->len += len;
	t->text[t->len] = '\0';
	return (ssize_t)len;
}

bool wiped_text_open(struct wiped_text *t)
{
	*t = (struct wiped_text){ .out = NULL };
	t->out = fopencookie(t, "w", (cookie_io_functions_t){ .write = append });
	if (t->out != NULL)
		(void)setvbuf(t->out, t->pending, _IOFBF, sizeof t->pending);
	return t->out != NULL;
}

char *wiped_text_close(struct wiped_text *t)
{
	bool closed = fclose(t->out) == 0;
	explicit_bzero(t->pending, sizeof t->pending);
	append(t, "", 0); /* an empty text has no memory yet */
	if (closed && !t->failed)
		return t->text;
	wiped_free(t->text);
	return NULL;
}
