/* Which cluster a client belongs to, and whether a server is part of it or of its
 * restored successor (docs/adr/0037-failover-policy.md). No I/O. */
#ifndef KVD_LIB_LINEAGE_H
#define KVD_LIB_LINEAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "api/timeline.h"
#include "base/slice.h"

/* The highest values in the response headers of one cluster. */
struct position {
    uint64_t cluster_id; /* 0: no header was seen */
    uint64_t term;
    int64_t revision;
};

/* Advances to the header of an encoded response, if it has one of this cluster. */
void position_read(struct position *position, struct slice response);

/* A zeroed struct accepts the first cluster that answers. */
struct lineage {
    struct position seen;
    uint64_t origin;   /* 0: unknown, or the cluster has no timelines */
    uint64_t timeline; /* the newest one at the last check */
    uint64_t history;  /* how often the history was replaced */
};

enum kinship {
    KINSHIP_SAME,     /* the client's cluster, or its restored successor */
    KINSHIP_UNPROVEN, /* another cluster ID, and no timelines to explain it */
    KINSHIP_UNRELATED,
};

/* Takes note of the responses on a connection. Returns false if they come from another
 * cluster. */
bool lineage_observe(struct lineage *lineage, const struct position *seen);

/* timelines is empty if the server has none, and NULL if it could not be asked. */
enum kinship lineage_compare(const struct lineage *lineage, uint64_t cluster_id,
                             const struct timelines *timelines);

/* Makes a cluster the client's own. at is the header of a linearizable response, and
 * before is what the client had seen when it sent the request. */
void lineage_adopt(struct lineage *lineage, const struct position *before,
                   const struct position *at, const struct timelines *timelines);

#endif
