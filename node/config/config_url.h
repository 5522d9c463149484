/* The syntax of listen and advertise URLs, and where they lead. */
#ifndef KVD_NODE_CONFIG_CONFIG_URL_H
#define KVD_NODE_CONFIG_CONFIG_URL_H

#include <stdbool.h>

#include "base/address.h"
#include "base/err.h"
#include "node/config/config.h"

#define CONFIG_URL_ADDRESS_MAX (ADDRESS_HOST_MAX + sizeof("[]:65535"))

/* Accepts http, https, unix and unixs URLs. address is valid for address_parse. */
int config_url_parse(const char *text, char address[CONFIG_URL_ADDRESS_MAX], bool *tls,
                     struct err *err);

bool config_url_is_unix(const struct config_url *url);

/* A loopback address or a Unix socket. */
bool config_url_is_local(const struct config_url *url);

/* Port 0: the kernel chooses a listener's port, so no member can connect to this URL. */
bool config_url_has_any_port(const struct config_url *url);

/* The first URL that matches, or NULL. */
const struct config_url *config_url_find(const struct config_urls *urls,
                                         bool (*matches)(const struct config_url *url));

#endif
