/* Decides when to admit clients, and reports what the member is waiting for.
 *
 * HTTP endpoints respond from startup. gRPC clients receive nothing until the member has
 * caught up, so their libraries fail over to a member that has. If there is no leader to
 * catch up with, clients are admitted as on a member that lost its leader: serializable
 * reads are served from local state, and other requests fail for lack of a
 * leader. A member whose database is missing, damaged or not yet rebuilt serves no
 * requests. */
#ifndef KVD_NODE_HEALTH_READINESS_H
#define KVD_NODE_HEALTH_READINESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct node;

/* The first three flags never revert to false. */
struct readiness {
    bool grpc;       /* gRPC is answered, if only with errors */
    bool state;      /* local state is served */
    bool settled;    /* caught up, including its own announcement */
    size_t n_logged; /* private: members connected when last logged */
};

/* Call once per loop iteration. */
void readiness_turn(struct node *node, uint64_t now_ms);

/* Whether the member has had no leader for longer than an election takes. */
bool readiness_is_alone(const struct node *node, uint64_t now_ms);

/* Whether the member has caught up, or cannot until other members are started. */
bool readiness_started(const struct node *node);

/* Writes a text such as "waiting for a majority: 1 of 3". Returns false if the member is
 * not waiting. */
bool readiness_describe(const struct node *node, char *text, size_t text_size);

#endif
