/* Checks that the source still continues the history that the target mirrors. A source
 * that was rebuilt, restored or rolled back does not, and copying from it could destroy
 * the only remaining copy of the data. */
#ifndef KVD_CLI_MIRROR_CONTINUITY_H
#define KVD_CLI_MIRROR_CONTINUITY_H

#include "cli/mirror/mirror.h"

/* Fails permanently unless the source continues from the mirror's position. Call after
 * each connection to the source and before writing to the target. */
int continuity_check(struct mirror *m, struct err *err);

/* Call before storing a position that the source's watch reported. Returns ERR_STALE if
 * the source has begun another timeline since continuity_check, or has none and was
 * disconnected. */
int continuity_confirm(struct mirror *m, int64_t revision, struct err *err);

void continuity_close(struct mirror *m);

#endif
