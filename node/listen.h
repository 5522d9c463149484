/* Binds the addresses of the --listen-* options. */
#ifndef KVD_NODE_LISTEN_H
#define KVD_NODE_LISTEN_H

#include "base/err.h"

struct node;

/* Binds all addresses without accepting connections yet. err names the option and the
 * address. */
int node_listen(struct node *node, struct err *err);

#endif
