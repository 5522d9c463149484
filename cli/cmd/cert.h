/* A minimal certificate authority for one cluster, its members and its clients. Issues
 * standard X.509 certificates with ECDSA P-256 keys, signed with SHA-256. */
#ifndef KVD_CLI_CMD_CERT_H
#define KVD_CLI_CMD_CERT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"

/* A certificate and its private key. */
struct cert;

enum cert_use {
    CERT_CA,     /* signs leaf certificates only */
    CERT_MEMBER, /* server certificate, also used as a peer client certificate */
    CERT_CLIENT,
};

struct cert_order {
    enum cert_use use;
    const char *name;         /* common name of the subject */
    const char *const *hosts; /* DNS names and IP addresses, already validated */
    size_t n_hosts;
    int64_t from_s; /* Unix time */
    int64_t until_s;
};

/* Returns whether host is an IP address or a DNS name, optionally prefixed with "*.". */
bool cert_host_valid(const char *host);

/* Self-signed if ca is NULL. Returns ERR_IO if OpenSSL fails. */
int cert_make(const struct cert_order *order, const struct cert *ca, struct cert **out,
              struct err *err);

/* Issues a certificate with the same subject, hosts and usages, and a new key of the same
 * type. If ca is NULL, old is a CA and keeps its key, so that the certificates it signed
 * remain valid. */
int cert_renew(const struct cert *old, const struct cert *ca, int64_t from_s,
               int64_t until_s, struct cert **out, struct err *err);

/* Parses PEM. Returns ERR_INVALID if it is malformed or the key does not match. */
int cert_parse(struct slice cert_pem, struct slice key_pem, struct cert **out,
               struct err *err);
void cert_free(struct cert *cert);

bool cert_is_ca(const struct cert *cert);
bool cert_is_from(const struct cert *cert, const struct cert *ca); /* signed by ca */
int64_t cert_from_s(const struct cert *cert);
int64_t cert_until_s(const struct cert *cert);

/* Return PEM text. Free it with cert_text_free, which erases key material. */
char *cert_text(const struct cert *cert);
char *cert_key_text(const struct cert *cert);
void cert_text_free(char *text);

#endif
