/* Decides whether a listener on 0.0.0.0 also accepts IPv6. */
#ifndef KVD_NODE_LISTEN_IPV6_H
#define KVD_NODE_LISTEN_IPV6_H

#include "node/config/config.h"

/* One of the --listen-*-urls options. */
struct listen_option {
    const char *flag; /* without dashes */
    const struct config_urls *urls;
    const struct config_urls *advertised;
};

/* The IPv6 address and port to listen on in addition to url, one of the option's, or
 * NULL. The caller frees it. */
char *listen_ipv6_address(const struct config *config, const struct listen_option *option,
                          const struct config_url *url);

#endif
