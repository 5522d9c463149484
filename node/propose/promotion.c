#include "node/propose/promotion.h"

bool promotion_is_due(const struct kv *kv, const struct raftlog *log,
                      const Kvd__Command__Command *command)
{
    const struct kv_member *member;
    struct raftlog_status status;
    uint64_t lag;

    if (command->request_case != KVD__COMMAND__COMMAND__REQUEST_MEMBER_PROMOTE) {
        return true;
    }
    member = kv_member(kv, command->member_promote->id);
    if (member == NULL || !member->learner) {
        return true;
    }
    raftlog_get_status(log, &status);
    lag = status.last_index - raftlog_match(log, member->id);
    return member->id == status.id ||
           (raftlog_answers(log, member->id) && lag <= status.last_index / 10 &&
            lag < PROMOTION_LAG_MAX);
}
