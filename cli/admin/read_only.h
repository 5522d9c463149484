/* The read-only state of a cutover's source, as the Alarm RPC shows it. */
#ifndef KVD_CLI_ADMIN_READ_ONLY_H
#define KVD_CLI_ADMIN_READ_ONLY_H

#include <stdbool.h>

#include "api/cluster_version.h"
#include "rpc.pb-c.h"

/* Only a list request for ALARM_MEMBER_READ_ONLY is sure to return such an entry. */
static inline bool alarm_is_read_only(const Etcdserverpb__AlarmMember *alarm)
{
    return alarm->memberid == ALARM_MEMBER_READ_ONLY &&
           alarm->alarm == ETCDSERVERPB__ALARM_TYPE__NOSPACE;
}

#endif
