/* The HTTP/2 half of a server's connection, for a thread other than that of the calls.
 *
 * A framer speaks HTTP/2 with the client: frames, header compression and checks, pings
 * and the flood budget. It reports calls and their DATA as records to a relayed wire
 * (wire_open_relayed), and obeys the records that this wire collects. The two share no
 * mutable state, and records may be delayed for any time as long as they stay in order.
 * A protocol error is reported to the wire, whose owner ends the connection. */
#ifndef KVD_WIRE_FRAMER_H
#define KVD_WIRE_FRAMER_H

#include "wire/wire.h"

struct framer;

/* Receives the records for the wire. Framers of one thread may share it if the owner
 * empties it after each call. */
struct framer_sink {
    struct buf records;
    bool urgent; /* some of them should not wait for others */
    /* Must empty records, which have grown long during a call. */
    void (*full)(void *owner);
};

void framer_sink_init(struct framer_sink *sink, void (*full)(void *owner));

/* Ignores the memory and client of limits. */
struct framer *framer_open(const struct wire_limits *limits, struct framer_sink *sink,
                           void *owner);

/* Bytes from the client, from the preface on. */
void framer_feed(struct framer *framer, struct slice bytes, uint64_t now_ms);

/* The next run of what the wire has collected. A shared one is held, not copied. */
void framer_obey(struct framer *framer, struct piece run);

/* Bytes for the client, as wire_collect_spliced. */
bool framer_collect(struct framer *framer, struct buf *out, struct splices *splices,
                    size_t max);

void framer_trim(struct framer *framer); /* as wire_trim */

/* Adds no records. Accepts NULL. */
void framer_close(struct framer *framer);

#endif
