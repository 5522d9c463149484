/* Verifies the Raft log of a stopped member without repairing it. */
#include "raftlog/disk/recover.h"
#include "raftlog/raftlog.h"

int raftlog_verify(struct env *env, const char *dir, uint64_t asked,
                   struct raftlog_contents *out, struct err *err)
{
    struct vote vote = {0};
    struct layout layout = {0};
    bool torn = false;
    int rc = recover_look(env, dir, &vote, &layout, &torn, err);

    *out = (struct raftlog_contents){0};
    if (rc == 0) {
        *out = (struct raftlog_contents){
            .term = vote.state.term,
            .vote = vote.state.vote,
            .begin = vote.state.anchor_index,
            .last = layout.n_segments > 0 ? layout_last(&layout) : 0,
            .n_segments = layout.n_segments,
            .torn = torn,
            .asked_term = asked == vote.state.anchor_index ? vote.state.anchor_term
                          : layout.n_segments > 0          ? layout_term(&layout, asked)
                                                           : 0,
        };
    }
    layout_close(&layout);
    vote_close(&vote);
    return rc;
}
