/* The common name and hosts of a certificate, collected for its successor. */
#ifndef KVD_NODE_PKI_CERT_NAMES_H
#define KVD_NODE_PKI_CERT_NAMES_H

#include "node/pki/cert.h"

struct cert_names {
    char *name;
    char **hosts; /* valid for a cert_order */
    size_t n_hosts;
};

/* Starts with the names of cert, which may be NULL. `name` stands in for a missing common
 * name, and is shortened to fit. */
void cert_names_init(struct cert_names *names, const struct cert *cert, const char *name);

/* Returns whether the host is new. Skips one that no certificate can list. */
bool cert_names_add(struct cert_names *names, const char *host);

void cert_names_close(struct cert_names *names);

#endif
