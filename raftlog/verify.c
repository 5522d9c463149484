/* Verifies or reads the Raft log of a stopped member without repairing it. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "raftlog/disk/record.h"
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
    if (rc == 0 && layout.n_segments > 0) {
        rc = vote_check_term(dir, vote.state.term,
                             layout_term(&layout, layout_last(&layout)), err);
    }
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

static int visit_entries(struct disk *disk, const char *log_dir,
                         const struct layout *layout, const struct raftlog_replay *replay,
                         struct err *err)
{
    struct segment_image image = {0};
    int rc = 0;

    for (uint64_t index = replay->first; rc == 0 && index <= replay->last; index++) {
        struct layout_place place = layout_find(layout, index);
        struct raftlog_entry entry;
        uint32_t ignored;

        if (image.header.first != place.segment) {
            segment_unload(&image);
            rc = segment_load(&image, disk, log_dir, place.segment, err);
        }
        if (rc == 0) {
            rc = place.offset + place.size <= image.len &&
                         record_decode(image.bytes + place.offset, place.size, place.salt,
                                       &entry, &ignored)
                     ? replay->visit(replay->owner, &entry, err)
                     : err_set(err, ERR_CORRUPT, "%s changed while it was read",
                               image.path);
        }
    }
    segment_unload(&image);
    return rc;
}

int raftlog_replay(struct env *env, const char *dir, const struct raftlog_replay *replay,
                   struct err *err)
{
    char *log_dir = mem_printf("%s/log", dir);
    struct vote vote = {0};
    struct layout layout = {0};
    bool torn = false;
    int rc = recover_look(env, dir, &vote, &layout, &torn, err);

    if (rc == 0 && (layout.n_segments == 0 || replay->first <= vote.state.anchor_index ||
                    layout_term(&layout, replay->first) == 0 ||
                    layout_term(&layout, replay->last) != replay->last_term)) {
        rc = err_set(err, ERR_NOT_FOUND,
                     "%s does not hold entries %" PRIu64 " to %" PRIu64, log_dir,
                     replay->first, replay->last);
    }
    if (rc == 0) {
        rc = visit_entries(env->disk, log_dir, &layout, replay, err);
    }
    layout_close(&layout);
    vote_close(&vote);
    free(log_dir);
    return rc;
}
