/* Checks that this member can reach the peer URL of a member that wants to join: connects
 * without TLS, sends nothing, and expects the bytes that the joiner has announced. */
#ifndef KVD_NODE_RPC_DIAL_BACK_H
#define KVD_NODE_RPC_DIAL_BACK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define DIAL_BACK_BYTES 16

struct node;
struct stream;

struct dial_back {
    const char *failure; /* once it is done: the cause, or NULL for success */
    struct node *node;   /* private, as all below */
    struct stream *stream;
    const uint8_t *expected;
    uint8_t received[DIAL_BACK_BYTES];
    size_t n_received;
    uint64_t due_ms;
    bool connected;
    bool done;
};

/* address is host:port; expected has DIAL_BACK_BYTES and must outlive the check. Returns
 * false if too many checks are in progress. */
bool dial_back_open(struct dial_back *dial, struct node *node, const char *address,
                    const uint8_t *expected);

/* Returns true once the outcome is known. The failure never quotes received bytes. */
bool dial_back_poll(struct dial_back *dial);

void dial_back_close(struct dial_back *dial);

#endif
