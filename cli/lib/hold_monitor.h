/* Detects that a granted lock or leadership was taken away while its lease lives.
 *
 * The monitor watches the hold's key. A watch that fails proves nothing, so the monitor
 * then asks the cluster whether the token is still that of a holder, and watches again.
 * A client that may not read the key repeats that check periodically instead.
 *
 * All functions and the callback run on the I/O thread. */
#ifndef KVD_LIB_HOLD_MONITOR_H
#define KVD_LIB_HOLD_MONITOR_H

#include "cli/lib/kvd_parts.h"
#include "cli/lib/resumable_stream.h"

struct hold_monitor {
    struct client *client; /* set by the owner, up to `lost` */
    struct kvd_bytes name; /* borrowed, as is the key */
    struct kvd_bytes key;
    int64_t token;    /* create revision of the key */
    int64_t revision; /* at which the hold is known to be granted */
    int64_t lease;
    bool election; /* the server may be etcd, which ignores fences */
    void (*lost)(struct hold_monitor *monitor, const struct err *why);

    struct io_task timer; /* private from here on */
    struct watch *watch;  /* or NULL */
    struct feed check;
    bool running;
    bool polls;             /* a watch was refused */
    bool repairs;           /* the next check writes the value */
    struct kvd_bytes value; /* proclaimed last; owned */
    int64_t value_revision; /* of that write; 0: there was none */
};

/* Nothing is missed during the delay, which spares a short hold the cost of a watch. */
void hold_monitor_start(struct hold_monitor *monitor, int64_t delay_ms);

/* Records a value that a leader has written to its key at this revision. If a restore
 * takes the key back to an older value, the monitor writes this one again. */
void hold_monitor_keep_value(struct hold_monitor *monitor, struct kvd_bytes value,
                             int64_t revision);

/* Safe on a zeroed or stopped monitor. Not from inside `lost`. */
void hold_monitor_stop(struct hold_monitor *monitor);

#endif
