#include "raftlog/configuration.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/injected.h"
#include "base/mem.h"
#include "base/rare_path.h"
#include "raftlog/core.h"

/* ---- peers ---- */

static struct peer *take_nonmember(struct raftlog *log, uint64_t id)
{
    LIST_FOREACH (pos, &log->nonmembers) {
        struct peer *peer = container_of(pos, struct peer, nonmember);

        if (peer->id == id) {
            list_del(&peer->nonmember);
            log->n_nonmembers--;
            return peer;
        }
    }
    return NULL;
}

static struct peer *peer_new(uint64_t id)
{
    struct peer *peer = mem_zero(sizeof(*peer));

    peer->id = id;
    member_address(id, peer->address);
    return peer;
}

/* The peer is not freed, because callers may use it until the loop iteration ends. */
static void make_nonmember(struct raftlog *log, struct peer *peer)
{
    peer->votes = false;
    list_add_tail(&log->nonmembers, &peer->nonmember);
    log->n_nonmembers++;
}

struct peer *core_meet_peer(struct raftlog *log, uint64_t id)
{
    struct peer *peer = core_find_peer(log, id);

    if (peer == NULL && id != log->id) {
        peer = peer_new(id);
        make_nonmember(log, peer);
    }
    return peer;
}

/* Drops the oldest nonmembers first. */
static void drop_nonmembers(struct raftlog *log, size_t keep)
{
    LIST_FOREACH_SAFE (pos, &log->nonmembers) {
        if (log->n_nonmembers <= keep) {
            return;
        }
        list_del(pos);
        log->n_nonmembers--;
        free(container_of(pos, struct peer, nonmember));
    }
}

void core_forget_nonmembers(struct raftlog *log)
{
    drop_nonmembers(log, LIMIT_MEMBERS);
}

/* ---- the latest configuration ---- */

struct raftlog_configuration configuration_view(const struct configuration *configuration)
{
    struct raftlog_configuration view = {.index = configuration->index};
    struct raft_configuration decoded;
    bool valid = member_decode(configuration->bytes, &decoded);

    CHECK(valid);
    for (unsigned i = 0; i < decoded.n; i++) {
        view.members[view.n++] = (struct raftlog_member){
            .id = decoded.servers[i].id,
            .role =
                decoded.servers[i].role == RAFT_VOTER ? RAFTLOG_VOTER : RAFTLOG_LEARNER};
    }
    raft_configuration_close(&decoded);
    return view;
}

/* The latest configuration's members become the peers, in order; others, nonmembers. */
static void update_peers(struct raftlog *log)
{
    struct configurations *all = &log->configurations;

    all->latest = all->n > 0 ? configuration_view(&all->items[all->n - 1])
                             : (struct raftlog_configuration){0};
    all->n_voters = 0;
    all->votes = false;
    for (size_t i = 0; i < log->n_peers; i++) {
        make_nonmember(log, log->peers[i]);
    }
    log->n_peers = 0;
    for (size_t i = 0; i < all->latest.n; i++) {
        const struct raftlog_member *member = &all->latest.members[i];
        bool votes = member->role == RAFTLOG_VOTER;
        struct peer *peer;

        all->n_voters += votes;
        if (member->id == log->id) {
            all->votes = votes;
            continue;
        }
        peer = take_nonmember(log, member->id);
        if (peer == NULL) {
            peer = peer_new(member->id);
            replicate_meet(log, peer);
        }
        peer->votes = votes;
        log->peers[log->n_peers++] = peer;
    }
    log->dirty = true;
}

/* ---- the list ---- */

static void drop(struct configurations *all, size_t from, size_t n)
{
    for (size_t i = from; i < from + n; i++) {
        free((void *)all->items[i].bytes.ptr);
    }
    all->n -= n;
    for (size_t i = from; i < all->n; i++) {
        all->items[i] = all->items[i + n];
    }
}

static void add(struct configurations *all, uint64_t index, struct slice bytes)
{
    CHECK(all->n == 0 || all->items[all->n - 1].index < index);
    all->items = array_grow(all->items, all->n, &all->capacity, sizeof(*all->items));
    all->items[all->n++] = (struct configuration){
        .index = index, .bytes = slice_of(mem_dup(bytes.ptr, bytes.len), bytes.len)};
}

void configuration_append(struct raftlog *log, uint64_t index, struct slice bytes)
{
    /* A leader has at most one uncommitted change, and none before its term's first
     * commit. */
    if (log->role == RAFTLOG_LEADER && !INJECTED(log->plants, ~0u)) {
        CHECK(log->configurations.latest.index <= log->commit);
        CHECK(core_settled(log));
    }
    add(&log->configurations, index, bytes);
    update_peers(log);
}

void configuration_cut(struct raftlog *log, uint64_t index)
{
    struct configurations *all = &log->configurations;
    size_t n = all->n;

    while (n > 0 && all->items[n - 1].index >= index) {
        n--;
    }
    if (n < all->n) {
        RARE_PATH("an uncommitted configuration is truncated");
        drop(all, n, all->n - n);
        update_peers(log);
    }
}

void configuration_trim(struct raftlog *log, uint64_t index)
{
    struct configurations *all = &log->configurations;
    size_t n = 0;

    while (n + 1 < all->n && all->items[n + 1].index <= index) {
        n++;
    }
    drop(all, 0, n);
}

void configuration_reset(struct raftlog *log, uint64_t index, struct slice bytes)
{
    struct configurations *all = &log->configurations;

    drop(all, 0, all->n);
    add(all, index, bytes);
    update_peers(log);
}

const struct configuration *configuration_at(const struct raftlog *log, uint64_t index)
{
    const struct configurations *all = &log->configurations;

    for (size_t i = all->n; i > 0; i--) {
        if (all->items[i - 1].index <= index) {
            return &all->items[i - 1];
        }
    }
    return NULL;
}

static bool library_agrees(const struct raftlog *log)
{
    const struct configurations *all = &log->configurations;
    const struct raft *raft = &log->raft;
    uint64_t previous = all->n > 1 ? all->items[all->n - 2].index : 0;

    if (raft->configuration.n != all->latest.n) {
        return false;
    }
    for (unsigned i = 0; i < raft->configuration.n; i++) {
        const struct raft_server *server = &raft->configuration.servers[i];
        const struct raftlog_member *member = &all->latest.members[i];

        if (server->id != member->id ||
            (server->role == RAFT_VOTER) != (member->role == RAFTLOG_VOTER)) {
            return false;
        }
    }
    if (raft->configuration_uncommitted_index == 0) {
        return raft->configuration_committed_index == all->latest.index;
    }
    return raft->configuration_uncommitted_index == all->latest.index &&
           raft->configuration_committed_index == previous;
}

/* While libraft installs a snapshot it neither votes nor campaigns; it takes the
 * snapshot's configuration at the end. Injected bugs are left to the tests' checkers. */
void configuration_check(struct raftlog *log)
{
    char text[ERR_TEXT_MAX];

    if (library_agrees(log) || log->raft.snapshot.installing ||
        store_is_dead(log->store) || INJECTED(log->plants, ~0u)) {
        return;
    }
    (void)snprintf(text, sizeof(text),
                   "member %016" PRIx64 " stops: libraft's configuration differs from "
                   "the one at index %" PRIu64 " of the Raft log; restart the member and "
                   "report this as a bug",
                   log->id, log->configurations.latest.index);
    env_fatal(log->env, text);
}

void configuration_close(struct raftlog *log)
{
    struct configurations *all = &log->configurations;

    drop(all, 0, all->n);
    free(all->items);
    *all = (struct configurations){0};
    for (size_t i = 0; i < log->n_peers; i++) {
        free(log->peers[i]);
    }
    log->n_peers = 0;
    drop_nonmembers(log, 0);
}

/* ---- changes ---- */

const struct raftlog_configuration *raftlog_configuration(const struct raftlog *log)
{
    return &log->configurations.latest;
}

struct raftlog_configuration raftlog_committed_configuration(const struct raftlog *log)
{
    const struct configuration *committed = configuration_at(log, log->commit);

    return committed != NULL ? configuration_view(committed)
                             : (struct raftlog_configuration){0};
}

const struct raftlog_member *raftlog_find_member(
    const struct raftlog_configuration *configuration, uint64_t id)
{
    for (size_t i = 0; i < configuration->n; i++) {
        if (configuration->members[i].id == id) {
            return &configuration->members[i];
        }
    }
    return NULL;
}

/* Applies the change to `next`. Returns false if it is not valid there. */
static bool apply_change(struct raftlog_configuration *next, enum raftlog_change change,
                         uint64_t member)
{
    size_t at = 0;
    bool known;

    while (at < next->n && next->members[at].id < member) {
        at++;
    }
    known = at < next->n && next->members[at].id == member;
    switch (change) {
    case RAFTLOG_ADD_LEARNER:
        if (known || member == 0 || next->n == LIMIT_MEMBERS) {
            return false;
        }
        for (size_t i = next->n++; i > at; i--) {
            next->members[i] = next->members[i - 1];
        }
        next->members[at] = (struct raftlog_member){member, RAFTLOG_LEARNER};
        return true;
    case RAFTLOG_PROMOTE:
        if (!known || next->members[at].role == RAFTLOG_VOTER) {
            return false;
        }
        next->members[at].role = RAFTLOG_VOTER;
        return true;
    case RAFTLOG_REMOVE:
        if (!known) {
            return false;
        }
        next->n--;
        for (; at < next->n; at++) {
            next->members[at] = next->members[at + 1];
        }
        return true;
    }
    UNREACHABLE();
}

int raftlog_change(struct raftlog *log, enum raftlog_change change, uint64_t member)
{
    struct raftlog_configuration next = log->configurations.latest;
    struct raftlog_entry entry = {.type = RAFTLOG_CHANGE};
    struct raft_buffer bytes;
    bool accepted;

    if (log->role != RAFTLOG_LEADER) {
        return ERR_NOT_LEADER;
    }
    if (INJECTED(log->plants, RAFTLOG_PLANT_TWO_CHANGES)) {
        log->raft.configuration_uncommitted_index = 0;
    } else if (next.index > log->commit) {
        return ERR_BUSY;
    }
    if (!core_settled(log) || log->transfer.to != 0 || log->rest & RAFTLOG_REST_ENTRIES) {
        return ERR_BUSY;
    }
    if (member == log->id || !apply_change(&next, change, member)) {
        return ERR_INVALID;
    }
    bytes = member_encode(next.members, next.n);
    entry.payload = slice_of(bytes.base, bytes.len);
    propose_stamp(log, &entry);
    accepted = core_submit(log, &entry);
    raft_free(bytes.base);
    return accepted ? 0 : ERR_BUSY;
}
