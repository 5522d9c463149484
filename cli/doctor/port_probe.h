/* Sends an HTTP/1 request to identify the server on a port that does not serve gRPC. */
#ifndef KVD_CLI_DOCTOR_PORT_PROBE_H
#define KVD_CLI_DOCTOR_PORT_PROBE_H

#include "cli/lib/endpoint.h"

enum knock {
    KNOCK_SILENCE, /* no usable response */
    KNOCK_TLS,
    KNOCK_PLAIN,   /* a client port without TLS */
    KNOCK_PEER,    /* a peer port */
    KNOCK_STRANGER /* another program */
};

#define KNOCK_TEXT_MAX 100

/* Blocks for at most KNOCK_MS. For KNOCK_STRANGER, who receives the server's name,
 * reduced to printable characters. */
#define KNOCK_MS 1500
enum knock knock(const struct endpoint *ep, char who[KNOCK_TEXT_MAX]);

#endif
