/* How a member and its replay process communicate. Both are the same program.
 *
 * The member sends a replay_setup over a packet socket, and later its current
 * backup_reserve. The process sends packed ReplayResponse messages in fragments. Before
 * it exits, it writes its result to a pipe as a struct err, so that a full socket cannot
 * delay it. */
#ifndef KVD_NODE_BACKUP_REPLAY_LINK_H
#define KVD_NODE_BACKUP_REPLAY_LINK_H

#include <stdint.h>

#include "api/timeline.h"
#include "base/limits.h"
#include "node/backup/backup_link.h"

#define REPLAY_PROCESS "kvd-replay" /* first argument; main.c checks it */
#define REPLAY_LINK    0            /* the process's end of the socket */
#define REPLAY_RESULT  1            /* and of the pipe */

#define REPLAY_KEY_MAX  (16 * KIB) /* of either end of the range */
#define REPLAY_FRAGMENT (64 * KIB) /* bytes of a packet, after its first byte */
#define REPLAY_STALL_MS 120000     /* without progress of the process or the client */

/* The first byte of a packet from the process. */
enum replay_fragment { REPLAY_MORE, REPLAY_LAST };

struct replay_key {
    uint8_t bytes[REPLAY_KEY_MAX];
    size_t len;
};

struct replay_setup {
    char dir[LIMIT_BACKUP_TEXT]; /* --backup-dir */
    char data_dir[LIMIT_BACKUP_TEXT];
    char pipe_back[LIMIT_BACKUP_TEXT]; /* or "" */
    struct replay_key key;
    struct replay_key range_end;
    int64_t revision; /* the target, unless it is 0 */
    int64_t at_ms;
    uint64_t cluster;
    uint64_t index;             /* that the member has applied */
    struct timelines timelines; /* at that index */
    struct backup_reserve reserve;
    uint64_t memory_bytes; /* that the process may use */
    enum log_format log_format;
};

#endif
