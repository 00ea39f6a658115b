/* Compatibility with ZooKeeper's zkCli.sh: its way of splitting a line, and its older argument forms. */
#ifndef PANDO_ZKCLI_H
#define PANDO_ZKCLI_H

#include "schema/runtime/rt_buf.h"
#include "tools/pando/cli/cmd.h"

/* Like words_split, by zkCli's rules: a word that begins with a quote runs to the next such quote, any other word to
 * the next blank, and no other character is special. Unlike zkCli, which drops an unclosed quote, this reports it in
 * ret->open, and a line that begins with # is a comment. */
void zkcli_split(struct words *ret, const char *line, size_t len);

/* Drops a trailing `# note` from the result of zkcli_split or prompt_split. To zkCli it is a surplus argument. */
void zkcli_drop_note(struct words *words);

/* Whether `words`, the result of words_split, is a zkCli command that zkCli would have split differently. */
bool zkcli_differs(const struct words *words, const char *line, size_t len);

/* zkcli_split for the prompt, where a word may also be written as $'...', with \', \\, \n and \t. zkCli's rules have no
 * way to write a word with a blank and both kinds of quote. Blanks in a JSON object or array do not end a word. */
void prompt_split(struct words *ret, const char *line, size_t len);

/* Whether the whole word is an operator of a Unix shell, such as && or >. */
bool prompt_is_operator(struct rt_slice word);

/* Appends the word as prompt_split reads it, except for the closing quote, which it returns ("" for none). */
const char *prompt_quote(struct rt_buf *out, const char *word, size_t len);

/* Turns a trailing positional argument (ls PATH true, set PATH DATA VERSION) into the option that it stands for. */
void zkcli_old_arguments(struct call *c);

#endif
