/* A request ID as commands carry it; kv.h has the functions that build one. */
#ifndef KVD_KV_REQUEST_REQUEST_ID_H
#define KVD_KV_REQUEST_REQUEST_ID_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct request_id {
    uint64_t digest[2];   /* of the ID's text */
    uint64_t fingerprint; /* of the request as the client sent it */
    uint64_t timeline;    /* the position at which the ID was issued */
    uint64_t index;
    bool picks_lease; /* see kv_request_id_set_picks_lease */
};

/* Returns false if the bytes have the wrong length. */
bool request_id_decode(struct slice bytes, struct request_id *out);

#endif
