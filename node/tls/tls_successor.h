/* Decides whether new TLS files may replace those in use. Each file can be valid by
 * itself while the switch would lock out clients or members that connect today. */
#ifndef KVD_NODE_TLS_TLS_SUCCESSOR_H
#define KVD_NODE_TLS_TLS_SUCCESSOR_H

#include "node/tls/tls_context.h"

/* Any thread. err names the file and the remedy. */
int tls_successor_check(const struct tls_context *current, const struct tls_context *next,
                        struct err *err);

#endif
