/* The unlisted commands for the scripts of a setup directory and of the chart; see
 * docs/internals/procedures.md. Each returns an exit status. */
#ifndef PANDO_SCRIPT_COMMANDS_H
#define PANDO_SCRIPT_COMMANDS_H

#include "tools/pando/cli/app.h"

/* setup-plan: reads facts, and prints steps. A refusal goes to standard error, and is FAILED. */
[[nodiscard]] int script_plan(struct app *a, const struct call *c);

/* setup-act: prints the shell functions that follow a plan, for a script that is not built into pando. */
[[nodiscard]] int script_act(struct app *a, const struct call *c);

/* setup-renew DIR FILE: prints that certificate as renewed by the CA in DIR, for the same key. */
[[nodiscard]] int script_renew(struct app *a, const struct call *c);

/* setup-look: prints the host facts that one server gives, or nothing if it does not answer. */
[[nodiscard]] int script_look(struct app *a, const struct call *c);

/* setup-relay TRANSPORT -- COMMAND...: runs the command with a loopback port as PANDO_SERVERS. Each connection to that
 * becomes the input and output of the shell command TRANSPORT, as with ssh's ProxyCommand. Returns the command's
 * status; but NO_SERVER instead of OK if every transport has failed, which the command takes for a hang-up. */
[[nodiscard]] int script_relay(struct app *a, const struct call *c);

#endif
