/* What to type instead of a command of zkCli, zk-shell, etcdctl, consul or a Unix shell. These are only hints:
 * as aliases, they would have to keep those tools' arguments and output. */
#ifndef PANDO_TOOL_OTHER_TOOLS_H
#define PANDO_TOOL_OTHER_TOOLS_H

/* The advice for a line of n > 0 words that is no valid command here, or NULL. */
const char *other_tools_command(char *const *words, int n);

/* The same for an option, such as --prefix, that pando's command of that name does not have. */
const char *other_tools_option(const char *command, const char *option);

#endif
