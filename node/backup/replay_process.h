/* The replay process: the kvd binary, which the member starts for one History/Replay call
 * (node/maintenance/rpc_replay.c). A hung mount or command blocks only this process. */
#ifndef KVD_NODE_BACKUP_REPLAY_PROCESS_H
#define KVD_NODE_BACKUP_REPLAY_PROCESS_H

#include <stdbool.h>

/* Whether the program was started as the replay process. */
bool replay_process_is(int argc, char **argv);

/* Returns an exit code only if no member started the process. */
int replay_process_run(void);

#endif
