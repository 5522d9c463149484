#include "raftlog/install.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/injected.h"
#include "base/log.h"
#include "base/minmax.h"
#include "base/rare_path.h"
#include "base/remedy.h"
#include "raftlog/core.h"

static bool gap(const struct raftlog *log)
{
    return log->taken < store_get_anchor(log->store)->index;
}

static bool holds(const struct raftlog *log, uint64_t index, uint64_t term)
{
    return store_term_of(log->store, index) == term;
}

/* ---- what is needed ---- */

uint64_t install_needs(const struct raftlog *log)
{
    const struct install *install = &log->install;
    uint64_t told =
        install->needed > u64_max(log->commit, install->index) ? install->needed : 0;

    return gap(log) ? u64_max(store_get_anchor(log->store)->index, told) : told;
}

bool install_pauses(const struct raftlog *log)
{
    return gap(log) || log->install.index != 0 || log->install.writing != 0;
}

bool install_bars(const struct raftlog *log)
{
    return (install_pauses(log) || install_needs(log) != 0) &&
           !(INJECTED(log->plants, RAFTLOG_PLANT_CAMPAIGNS_WITHOUT_STATE));
}

void install_heard(struct raftlog *log)
{
    if (log->install.needed <= log->raft.follower_state.match) {
        log->install.needed = 0;
    }
}

void install_told(struct raftlog *log, uint64_t at_least)
{
    struct install *install = &log->install;

    if (install_needs(log) == 0 && at_least > u64_max(log->commit, install->index)) {
        log_info("snapshot-needed", "log too far behind the leader: a snapshot is needed",
                 LOG_UINT("at_least", at_least),
                 LOG_UINT("last", store_last_index(log->store)));
    }
    install->needed = at_least;
}

/* ---- what is known to be committed ---- */

uint64_t raftlog_committed_term(const struct raftlog *log, uint64_t index)
{
    const struct store_anchor *anchor = store_get_anchor(log->store);

    return index <= u64_max(log->commit, anchor->index) ? store_term_of(log->store, index)
                                                        : 0;
}

bool raftlog_recall_commit(struct raftlog *log, uint64_t index, uint64_t term)
{
    if (log->role == RAFTLOG_LEADER || install_pauses(log) || term == 0 ||
        index <= log->commit || index > store_stored_index(log->store) ||
        !holds(log, index, term)) {
        return false;
    }
    core_adopt(log, index);
    return true;
}

void raftlog_learn_commit(struct raftlog *log, uint64_t index, uint64_t term)
{
    uint64_t before = log->commit;

    if (raftlog_recall_commit(log, index, term)) {
        log_info("commit-learned",
                 "advanced the commit index from a peer's snapshot request",
                 LOG_UINT("index", index), LOG_UINT("before", before));
    }
}

/* ---- open ---- */

static void keep(struct raftlog *log, const struct raftlog_snapshot *snapshot)
{
    struct install *install = &log->install;
    struct slice configuration = snapshot->configuration;
    uint64_t index = snapshot->configuration_index;

    if (configuration.len == 0) {
        CHECK(log->configurations.n > 0);
        configuration = log->configurations.items[0].bytes;
        index = log->configurations.items[0].index;
    }
    CHECK(configuration.len <= LIMIT_ANCHOR_CONFIG && index <= snapshot->index);
    install->index = snapshot->index;
    install->term = snapshot->term;
    memcpy(install->configuration, configuration.ptr, configuration.len);
    install->configuration_len = configuration.len;
    install->configuration_index = index;
}

struct store_anchor install_anchor(const struct raftlog *log)
{
    const struct install *install = &log->install;

    return (struct store_anchor){
        .index = install->index,
        .term = install->term,
        .configuration = slice_of(install->configuration, install->configuration_len),
        .configuration_index = install->configuration_index,
    };
}

/* The log lacks the entry of the installed state: it begins anew behind it. No vote of
 * an earlier term than the entry's can matter any more. */
static void install_again(struct raftlog *log, const struct raftlog_snapshot *snapshot)
{
    struct store_anchor anchor;

    RARE_PATH("an interrupted snapshot install is finished at startup");
    keep(log, snapshot);
    anchor = install_anchor(log);
    log_info("snapshot-install-finished", "finished an interrupted snapshot install",
             LOG_UINT("index", anchor.index), LOG_UINT("term", anchor.term));
    if (store_term(log->store) < anchor.term) {
        store_set_vote(log->store, anchor.term, 0);
    }
    store_truncate_prefix(log->store, &anchor);
    configuration_reset(log, anchor.configuration_index, anchor.configuration);
    log->install.index = 0;
}

int install_open(struct raftlog *log, const struct raftlog_options *options,
                 struct err *err)
{
    uint64_t first = store_get_anchor(log->store)->index;
    uint64_t last;
    uint64_t term;

    if (options->installed.index > first &&
        !holds(log, options->installed.index, options->installed.term)) {
        install_again(log, &options->installed);
    }
    last = store_last_index(log->store);
    if (gap(log) && log->configurations.votes && log->configurations.n_voters == 1) {
        return err_set(
            err, ERR_CORRUPT,
            "%s/log begins after index %" PRIu64 ", but the database ends at %" PRIu64
            ": the entries between are lost; restore this member from a backup",
            options->dir, first, options->applied);
    }
    if (options->applied > last) {
        return err_set(err, ERR_CORRUPT,
                       "%s/log ends at index %" PRIu64
                       ", but the database has applied %" PRIu64
                       ": the log lost entries; " DAMAGE_REMEDY,
                       options->dir, last, options->applied);
    }
    term = options->applied > 0 ? store_term_of(log->store, options->applied) : 0;
    if (options->applied_term != 0 && !gap(log) && term != options->applied_term) {
        return err_set(err, ERR_CORRUPT,
                       "%s/log has term %" PRIu64 " at index %" PRIu64
                       ", but the database has term %" PRIu64
                       " there: they do not belong together; " DAMAGE_REMEDY,
                       options->dir, term, options->applied, options->applied_term);
    }
    return 0;
}

/* ---- install ---- */

void raftlog_install(struct raftlog *log, const struct raftlog_snapshot *snapshot)
{
    CHECK(log->role != RAFTLOG_LEADER);
    CHECK(snapshot->index >= log->taken && snapshot->index >= install_needs(log));
    CHECK(snapshot->term > 0 && snapshot->term <= log->raft.current_term);
    CHECK(snapshot->term <= store_stored_term(log->store));
    keep(log, snapshot);
    log->taken = snapshot->index;
    log->taken_cluster_ms = snapshot->cluster_ms;
    log->applied = snapshot->index;
    log->dirty = true;
    raftlog_durable(log, snapshot->index);
}

bool raftlog_is_installing(const struct raftlog *log)
{
    return log->install.index != 0;
}

static void finish(struct raftlog *log)
{
    struct install *install = &log->install;

    log_info("snapshot-installed-in-log",
             "the log continues after the installed snapshot",
             LOG_UINT("index", install->index), LOG_UINT("term", install->term));
    install->index = 0;
}

/* An entry of another term that was committed here: one of the two is wrong. */
static void contradict(struct raftlog *log)
{
    char text[ERR_TEXT_MAX];

    (void)snprintf(text, sizeof(text),
                   "the snapshot that it received ends with entry %" PRIu64
                   " of term %" PRIu64 ", but it committed term %" PRIu64 " there",
                   log->install.index, log->install.term,
                   store_term_of(log->store, log->install.index));
    core_diverged(log, text);
}

static bool knows_leader(const struct raftlog *log)
{
    return log->role == RAFTLOG_FOLLOWER && core_leader(log) != 0;
}

void install_turn(struct raftlog *log)
{
    struct install *install = &log->install;
    bool held;

    if (install->writing != 0 && store_stored_index(log->store) >= install->writing) {
        core_installed(log);
        install->writing = 0;
    }
    if (install->index == 0 || install->writing != 0 || store_is_dead(log->store)) {
        return;
    }
    held = holds(log, install->index, install->term);
    if (INJECTED(log->plants, RAFTLOG_PLANT_INSTALL_KEEPS_SUFFIX)) {
        held = held || install->index <= store_last_index(log->store);
    }
    if (held) {
        if (store_stored_index(log->store) >= install->index) {
            core_adopt(log, install->index);
            finish(log);
        }
    } else if (install->index <= log->commit) {
        contradict(log);
    } else if (knows_leader(log)) {
        struct store_anchor anchor = install_anchor(log);

        install->writing = install->index;
        core_install(log, &anchor);
    }
}
