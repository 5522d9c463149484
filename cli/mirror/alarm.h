/* Blocks puts on a cluster by raising the NOSPACE alarm. All members then refuse puts and
 * lease grants, but still accept reads, watches, deletes and keep-alives. With
 * ALARM_MEMBER_READ_ONLY, kvd refuses deletes too. */
#ifndef KVD_CLI_MIRROR_ALARM_H
#define KVD_CLI_MIRROR_ALARM_H

#include "cli/mirror/side.h"

/* Reports whether the alarm is active for that member ID, or with 0 for any. */
int alarm_is_active(struct side *side, uint64_t member, bool *active, struct err *err);

int alarm_raise(struct side *side, uint64_t member, struct err *err);
int alarm_disarm(struct side *side, uint64_t member, struct err *err);

#endif
