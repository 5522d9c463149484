/* DNS SRV lookups (RFC 2782) through the system's name servers. Blocks, for a few seconds
 * at most if none of them responds. */
#ifndef KVD_BASE_SRV_H
#define KVD_BASE_SRV_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct srv_record {
    char host[256]; /* without the trailing dot */
    char port[6];
    uint16_t priority;
};

/* Looks up _SERVICE._tcp.DOMAIN or _SERVICE-SUFFIX._tcp.DOMAIN and returns the number of
 * records, sorted by preference. Errors: ERR_NOT_FOUND if there are none, ERR_NETWORK if
 * no name server could answer, ERR_INVALID for an invalid name, ERR_CORRUPT, and
 * ERR_TOO_BIG for more than max records. err includes the queried name. */
int srv_lookup(const char *service, const char *suffix, const char *domain,
               struct srv_record *out, size_t max, struct err *err);

/* Parses a name server's response. Exposed for tests. */
int srv_read(const uint8_t *answer, size_t len, struct srv_record *out, size_t max,
             struct err *err);

#endif
