/* Configuration as JSON. The body keeps a copy of the pairs, and encodes them as its client reads. */
#ifndef PANDO_API_CONFIG_JSON_H
#define PANDO_API_CONFIG_JSON_H

#include "common/settings/settings_layers.h"
#include "daemon/front/port/port_body.h"

/* Appends an object of strings. */
void config_put_values(struct port_body *body, const struct pairs *values);
/* Appends the items of Spring's propertySources. False, with table.secrets.error set, if a secret cannot be decrypted;
 * the body is then incomplete. */
bool config_put_sources(struct port_body *body, const struct table *table);

#endif
