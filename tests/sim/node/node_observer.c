#include "tests/sim/node/node_observer.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/decode.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/node_parts.h"
#include "raftlog/core.h"

#define PROPOSAL_SLOTS (1 << 15) /* several times what a seed commits */
#define SLOW_APPLY     (200 * SIM_MS)
#define SUSPENDED      (450 * SIM_MS)

/* What committed commands have requested for a member, and what became of it. */
enum member_fact {
    ADD_REQUESTED = 1 << 0,
    VOTE_REQUESTED = 1 << 1,
    REMOVAL_REQUESTED = 1 << 2,
    REMOVED = 1 << 3,
};

struct member_facts {
    uint64_t id;
    unsigned facts;
};

struct committed_entry {
    uint64_t term;
    uint64_t commit_term; /* it was committed in this term at the latest */
};

struct committed_proposal {
    uint64_t epoch; /* 0: a free slot */
    uint64_t sequence;
    uint64_t index;
};

/* A member as it was after its previous iteration. */
struct member_view {
    uint64_t epoch;
    uint64_t commit;
    uint64_t led_term;
    struct raftlog_configuration configuration;
    uint64_t transferee;
    uint64_t pending_index; /* as leader it has yet to apply this; 0: nothing */
    uint64_t pending_since;
    struct cover_view cover;
};

struct node_observer {
    struct node_cluster *cluster;
    observer_event_cb on_event;
    void *owner;
    struct member_view views[CLUSTER_MACHINES_MAX];
    struct committed_entry *entries; /* by index */
    uint64_t n_entries;
    uint64_t *leaders; /* epochs by term */
    uint64_t n_terms;
    struct committed_proposal *proposals;
    size_t n_proposals;
    struct member_facts *members;
    size_t n_members;
    struct raftlog_configuration configuration;
    struct arena arena;
    bool restarted;
    uint64_t cluster_id; /* after a restart, only this cluster is checked */
};

__attribute__((format(printf, 2, 3))) static void fail(const struct node_member *member,
                                                       const char *format, ...)
{
    char *failure = member->cluster->failure;
    size_t size = sizeof(member->cluster->failure);
    va_list arguments;
    int at;

    if (failure[0] != '\0') {
        return;
    }
    at = snprintf(failure, size, "member %" PRIu32 ": ", member->number);
    va_start(arguments, format);
    (void)vsnprintf(failure + at, size - (size_t)at, format, arguments);
    va_end(arguments);
}

/* ---- membership ---- */

static unsigned *facts_of(struct node_observer *observer, uint64_t id)
{
    for (size_t i = 0; i < observer->n_members; i++) {
        if (observer->members[i].id == id) {
            return &observer->members[i].facts;
        }
    }
    observer->members = mem_grow(observer->members,
                                 (observer->n_members + 1) * sizeof(*observer->members));
    observer->members[observer->n_members] = (struct member_facts){id, 0};
    return &observer->members[observer->n_members++].facts;
}

static void note_addition(struct node_observer *observer,
                          const Kvd__Command__Member *member)
{
    *facts_of(observer, member->id) |=
        ADD_REQUESTED | (member->learner ? 0 : VOTE_REQUESTED);
}

static void note_request(struct node_observer *observer,
                         const Kvd__Command__Command *command)
{
    if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_MEMBER_ADD) {
        note_addition(observer, command->member_add->member);
    } else if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_MEMBER_PROMOTE) {
        *facts_of(observer, command->member_promote->id) |= VOTE_REQUESTED;
    } else if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_MEMBER_REMOVE) {
        *facts_of(observer, command->member_remove->id) |= REMOVAL_REQUESTED;
    } else if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_MEMBER_REPLACE) {
        *facts_of(observer, command->member_replace->id) |= REMOVAL_REQUESTED;
        note_addition(observer, command->member_replace->member);
    } else if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_TRUST_INVITE) {
        *facts_of(observer, command->trust_invite->replace) |= REMOVAL_REQUESTED;
    } else if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_TRUST_ENROLL &&
               command->trust_enroll->add != NULL) {
        note_addition(observer, command->trust_enroll->add->member);
    }
}

static void note_configuration(struct node_observer *observer,
                               const struct raftlog_configuration *next)
{
    for (size_t i = 0; i < observer->configuration.n; i++) {
        uint64_t id = observer->configuration.members[i].id;

        if (raftlog_find_member(next, id) == NULL) {
            *facts_of(observer, id) |= REMOVED;
        }
    }
    observer->configuration = *next;
}

/* The leader has appended a configuration. Compare it with the leader's own previous one:
 * a deposed leader does not know what its successors have committed. */
static void check_change(struct node_observer *observer, const struct node_member *leader,
                         const struct raftlog_configuration *before)
{
    bool up_to_date = before->index >= observer->configuration.index;
    const struct raftlog_configuration *after = raftlog_configuration(leader->node->log);

    for (size_t i = 0; i < before->n; i++) {
        uint64_t id = before->members[i].id;

        if (raftlog_find_member(after, id) == NULL &&
            !(*facts_of(observer, id) & REMOVAL_REQUESTED)) {
            fail(leader, "unrequested removal of member %016" PRIx64, id);
        }
    }
    for (size_t i = 0; i < after->n; i++) {
        const struct raftlog_member *now = &after->members[i];
        const struct raftlog_member *was = raftlog_find_member(before, now->id);
        unsigned facts = *facts_of(observer, now->id);

        if (was == NULL &&
            (!(facts & ADD_REQUESTED) || (up_to_date && facts & REMOVED))) {
            fail(leader, "unrequested addition of member %016" PRIx64, now->id);
        }
        if (now->role == RAFTLOG_VOTER && (was == NULL || was->role != RAFTLOG_VOTER) &&
            !(facts & VOTE_REQUESTED)) {
            fail(leader, "unrequested promotion of member %016" PRIx64, now->id);
        }
    }
}

/* ---- committed entries ---- */

static void check_proposal(struct node_observer *observer,
                           const struct node_member *member,
                           const Kvd__Command__Command *command, uint64_t index)
{
    struct committed_proposal *slot;

    CHECK(command->epoch != 0 && observer->n_proposals < PROPOSAL_SLOTS - 1);
    for (uint64_t at = command->epoch + command->sequence * 7;; at++) {
        slot = &observer->proposals[at % PROPOSAL_SLOTS];
        if (slot->epoch == 0) {
            break;
        }
        if (slot->epoch == command->epoch && slot->sequence == command->sequence) {
            fail(member,
                 "a proposal of member %016" PRIx64
                 " is applied twice, at indexes %" PRIu64 " and %" PRIu64,
                 command->origin, slot->index, index);
            return;
        }
    }
    *slot = (struct committed_proposal){command->epoch, command->sequence, index};
    observer->n_proposals++;
}

/* This member is the first to commit the entry. */
static void record_entry(struct node_observer *observer, const struct node_member *member,
                         uint64_t index)
{
    struct raftlog *log = member->node->log;
    const Kvd__Command__Batch *batch;
    struct raftlog_entry entry;
    uint64_t excess_ms;

    store_get(log->store, index, &entry);
    if (store_is_dead(log->store)) {
        return; /* an injected disk error: another member will commit it */
    }
    observer->entries =
        mem_grow(observer->entries, (index + 1) * sizeof(*observer->entries));
    observer->entries[index] =
        (struct committed_entry){entry.term, log->raft.current_term};
    observer->n_entries = index;
    excess_ms = lease_promises_commit(member->cluster, entry.term, entry.cluster_ms);
    if (excess_ms > 0) {
        fail(member,
             "cluster time has gained %" PRIu64 " ms on real time at entry %" PRIu64,
             excess_ms, index);
    }
    if (entry.type == RAFTLOG_COMMAND) {
        batch = (const void *)api_decode_own(&kvd__command__batch__descriptor,
                                             entry.payload, &observer->arena, NULL);
        CHECK(batch != NULL);
        for (size_t i = 0; i < batch->n_commands; i++) {
            check_proposal(observer, member, batch->commands[i], index);
            note_request(observer, batch->commands[i]);
        }
        arena_reset(&observer->arena);
    } else if (entry.type == RAFTLOG_CHANGE) {
        struct raftlog_configuration committed =
            configuration_view(configuration_at(log, index));

        note_configuration(observer, &committed);
    }
}

static void check_commits(struct node_observer *observer,
                          const struct node_member *member, struct member_view *view)
{
    const struct raftlog *log = member->node->log;
    uint64_t anchor = store_get_anchor(log->store)->index;

    for (uint64_t index = u64_max(view->commit + 1, anchor);
         index <= log->commit && !store_is_dead(log->store); index++) {
        uint64_t term = store_term_of(log->store, index);

        if (index == observer->n_entries + 1 && index > anchor) {
            record_entry(observer, member, index);
        } else if (index > observer->n_entries) {
            fail(member, "the log starts after entry %" PRIu64 ", which is not committed",
                 index);
        } else if (observer->restarted && observer->entries[index].term == 0) {
            /* The survivor had cut it from its log, and a crash has undone the cut. */
            observer->entries[index] =
                (struct committed_entry){term, log->raft.current_term};
        } else if (term != observer->entries[index].term) {
            fail(member,
                 "entry %" PRIu64 " is committed with terms %" PRIu64 " and %" PRIu64,
                 index, observer->entries[index].term, term);
        }
    }
    view->commit = log->commit;
}

/* ---- leaders ---- */

static void check_new_leader(struct node_observer *observer,
                             const struct node_member *leader)
{
    const struct raftlog *log = leader->node->log;
    uint64_t term = log->raft.current_term;
    uint64_t index = observer->n_entries;

    for (; observer->n_terms <= term; observer->n_terms++) {
        observer->leaders = mem_grow(observer->leaders, (observer->n_terms + 1) *
                                                            sizeof(*observer->leaders));
        observer->leaders[observer->n_terms] = 0;
    }
    if (observer->leaders[term] != 0) {
        fail(leader, "second leader of term %" PRIu64, term);
    }
    observer->leaders[term] = leader->node->epoch;
    while (index > 0 && observer->entries[index].commit_term >= term) {
        index--;
    }
    if (index > store_get_anchor(log->store)->index &&
        store_term_of(log->store, index) != observer->entries[index].term) {
        fail(leader, "leads term %" PRIu64 " without committed entry %" PRIu64, term,
             index);
    }
}

/* Cluster time pauses under a leader that rejects renewals, is slow to apply them, or is
 * suspended. */
static void note_pauses(struct node_member *leader, struct member_view *view)
{
    const struct raftlog_status *status = &leader->node->status;
    uint64_t applied = kv_applied_index(leader->node->kv);
    uint64_t now = sim_world_now(leader->cluster->world);
    uint64_t limit = view->pending_index != 0 ? SLOW_APPLY : SUSPENDED;

    if (status->clock_paused || now - view->pending_since > limit) {
        cluster_track_pause(&leader->cluster->track, view->pending_since, now);
    }
    if (applied >= view->pending_index) {
        view->pending_index = status->last_index > applied ? status->last_index : 0;
        view->pending_since = now;
    }
}

static void check_leader(struct node_observer *observer, struct node_member *leader,
                         struct member_view *view)
{
    const struct raftlog *log = leader->node->log;
    const struct raftlog_configuration *configuration = raftlog_configuration(log);
    bool event = log->transfer.to != 0 && log->transfer.to != view->transferee;

    if (view->led_term != log->raft.current_term) {
        view->led_term = log->raft.current_term;
        view->pending_index = 0;
        view->pending_since = sim_world_now(leader->cluster->world);
        check_new_leader(observer, leader);
        event = true;
    } else if (configuration->index != view->configuration.index) {
        check_change(observer, leader, &view->configuration);
        event = true;
    }
    view->configuration = *configuration;
    view->transferee = log->transfer.to;
    note_pauses(leader, view);
    if (event) {
        observer->on_event(observer->owner, leader);
    }
}

static void check_old_copy_reports(const struct node_member *member)
{
    const struct rollback_check *check = &member->node->rollback;

    for (size_t i = 0; i < check->n && member->cluster->old_starts == 0; i++) {
        if (check->entries[i].refused != 0) {
            fail(member, "reports the healthy member %016" PRIx64 " as an old copy",
                 check->entries[i].member);
        }
    }
}

static void check_dismissal(const struct node_observer *observer,
                            const struct node_member *member)
{
    const struct raftlog_member *self =
        raftlog_find_member(&observer->configuration, member->node->members.self);

    if (member->node->members_view.dismissed && self != NULL &&
        self->role == RAFTLOG_VOTER) {
        fail(member, "is dismissed, but votes in the committed configuration %" PRIu64,
             observer->configuration.index);
    }
}

static void on_turned(void *owner, struct node_member *member)
{
    struct node_observer *observer = owner;
    struct member_view *view = &observer->views[member->number - 1];

    if (observer->restarted && member->node->members.cluster_id != observer->cluster_id) {
        return;
    }
    if (view->epoch != member->node->epoch) {
        *view = (struct member_view){.epoch = member->node->epoch};
    }
    lease_promises_observe(member, &view->cover);
    check_commits(observer, member, view);
    if (member->node->log->role == RAFTLOG_LEADER && !member->doomed) {
        check_leader(observer, member, view);
    }
    check_old_copy_reports(member);
    check_dismissal(observer, member);
}

struct node_observer *node_observer_new(struct node_cluster *cluster,
                                        observer_event_cb on_event, void *owner)
{
    struct node_observer *observer = mem_zero(sizeof(*observer));

    observer->cluster = cluster;
    observer->on_event = on_event;
    observer->owner = owner;
    observer->proposals = mem_zero(PROPOSAL_SLOTS * sizeof(*observer->proposals));
    arena_init(&observer->arena, LIMIT_CALL_ARENA);
    cluster->turned = on_turned;
    cluster->observer = observer;
    return observer;
}

void node_observer_free(struct node_observer *observer)
{
    observer->cluster->turned = NULL;
    arena_close(&observer->arena);
    free(observer->entries);
    free(observer->leaders);
    free(observer->proposals);
    free(observer->members);
    free(observer);
}

void node_observer_restart(struct node_observer *observer,
                           const struct node_member *survivor)
{
    const struct raftlog *log;

    observer->restarted = true;
    observer->cluster->promises = (struct lease_promises){0};
    observer->cluster_id = survivor != NULL ? survivor->node->members.cluster_id : 0;
    observer->configuration = (struct raftlog_configuration){0};
    if (survivor == NULL) {
        return;
    }
    log = survivor->node->log;
    free(observer->entries);
    observer->entries = mem_zero((log->commit + 1) * sizeof(*observer->entries));
    observer->n_entries = log->commit;
    for (uint64_t i = store_get_anchor(log->store)->index; i <= log->commit; i++) {
        observer->entries[i] = (struct committed_entry){store_term_of(log->store, i),
                                                        log->raft.current_term};
    }
    observer->n_terms = 0;
    observer->n_members = 0;
    observer->configuration = *raftlog_configuration(log);
}

const struct raftlog_configuration *node_observer_configuration(
    const struct node_observer *observer)
{
    return &observer->configuration;
}
