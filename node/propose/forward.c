/* Commands of members that do not lead.
 *
 * Happy path: this member sends what is queued to the leader, one frame a turn; the
 * leader checks each command and adds it to its own turn's batch. What can fail: the
 * leader did not submit them and says so (LINK_FORWARD_REFUSED); the link breaks, then
 * nobody knows: resubmit.c says what follows. A command that could stop the appliers is
 * never let into the log: it is decoded before. */
#include <inttypes.h>

#include "api/cluster_version.h"
#include "api/decode.h"
#include "base/check.h"
#include "base/failpoint.h"
#include "base/injected.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rare_path.h"
#include "node/propose/promotion.h"
#include "node/propose/proposals_private.h"

#define COMMANDS_MAX 4096

/* ---- to the leader ---- */

/* Sends the batch as one frame; its ops are then the leader's. */
static bool send_batch(struct proposals *m, uint64_t leader, uint64_t term)
{
    Kvd__Peer__Forward frame = KVD__PEER__FORWARD__INIT;
    ProtobufCBinaryData commands[COMMANDS_MAX];
    uint64_t sequences[COMMANDS_MAX];
    const struct batch *batch = &m->batch;
    uint8_t *bytes = (uint8_t *)buf_slice(&batch->bytes).ptr;
    bool sent;

    CHECK(batch->n <= COMMANDS_MAX);
    FAILPOINT(FORWARD);
    for (size_t i = 0; i < batch->n; i++) {
        commands[i].data = bytes + batch->items[i].at;
        commands[i].len = batch->items[i].size;
        sequences[i] = batch->items[i].sequence;
    }
    frame.n_commands = batch->n;
    frame.commands = commands;
    frame.n_sequences = batch->n;
    frame.sequences = sequences;
    frame.term = term;
    sent = peers_send_message(m->options.peers, leader, LINK_FORWARD, &frame.base);
    for (size_t i = 0; sent && i < batch->n; i++) {
        batch->items[i].op->term = term;
        batch->items[i].op->leader = leader;
        batch->items[i].op->index = 0;
        proposals_move(m, batch->items[i].op, MACHINE_FORWARDED);
    }
    if (sent) {
        metrics_add(m->options.metrics, METRIC_FORWARDED, batch->n);
        metrics_add(m->options.metrics, METRIC_PROPOSALS, batch->n);
    }
    batch_clear(&m->batch);
    return sent;
}

void forward_queued(struct proposals *m, uint64_t leader, uint64_t term)
{
    bool sent = true;
    bool congested;

    if (!peers_speak(m->options.peers, leader, CLUSTER_VERSION_5)) {
        term = 0;
    }

    CHECK(m->batch.n == 0);
    if (list_empty(&m->queued) || peers_backlog(m->options.peers, leader) == SIZE_MAX) {
        return;
    }
    congested = peers_backlog(m->options.peers, leader) > LIMIT_PEER_BACKLOG / 2;
    LIST_FOREACH_SAFE (pos, &m->queued) {
        struct proposal *op = container_of(pos, struct proposal, place);

        if ((congested && !batch_is_renewal(op->command)) ||
            stranded_withholds_copy(m, op, term)) {
            continue;
        }
        if (m->batch.n == COMMANDS_MAX || batch_is_full(&m->batch, op->size)) {
            sent = send_batch(m, leader, term);
            if (!sent) {
                return;
            }
        }
        batch_add(&m->batch, op, op->command, op->size);
    }
    if (m->batch.n > 0) {
        send_batch(m, leader, term);
    }
}

/* ---- at the leader ---- */

static void refuse(struct proposals *m, uint64_t to, uint64_t term, uint64_t *sequences,
                   size_t n, enum forward_reason reason)
{
    Kvd__Peer__ForwardRefused frame = KVD__PEER__FORWARD_REFUSED__INIT;

    frame.n_sequences = n;
    frame.sequences = sequences;
    frame.reason = reason;
    frame.term = term;
    peers_send_message(m->options.peers, to, LINK_FORWARD_REFUSED, &frame.base);
}

void forward_refuse_batch(struct proposals *m, enum forward_reason reason)
{
    const struct batch *batch = &m->batch;
    size_t i = 0;

    /* One frame for each run of one member's commands. */
    while (i < batch->n) {
        uint64_t sequences[COMMANDS_MAX];
        uint64_t from = batch->items[i].from;
        uint64_t term = batch->items[i].term;
        size_t n = 0;

        while (i < batch->n && n < COMMANDS_MAX && batch->items[i].from == from &&
               batch->items[i].term == term) {
            sequences[n++] = batch->items[i++].sequence;
        }
        if (from != 0) {
            refuse(m, from, term, sequences, n, reason);
        }
    }
}

/* May this go into the log, as a command of that member? *due: see promotion.h. */
static bool acceptable(struct proposals *m, uint64_t from, uint64_t sequence,
                       struct slice bytes, bool *due, bool *renewal)
{
    const Kvd__Command__Command *command;
    struct err err = {0};
    bool ok = false;

    if (bytes.len <= MACHINE_COMMAND_MAX) {
        command = (const Kvd__Command__Command *)api_decode_borrowed(
            &kvd__command__command__descriptor, bytes, &m->arena, &err);
        ok = command != NULL && command->origin == from &&
             command->sequence == sequence &&
             command->request_case != KVD__COMMAND__COMMAND__REQUEST__NOT_SET;
        *due = !ok || promotion_is_due(m->options.kv, m->options.log, command);
        *renewal = ok && batch_is_renewal(command);
        arena_reset(&m->arena);
    }
    if (!ok) {
        log_error("proposal-dropped", "dropped an invalid forwarded proposal",
                  LOG_HEX("from", from), LOG_UINT("sequence", sequence),
                  LOG_TEXT("why", err.text));
    }
    return ok;
}

/* It leads, and does so in the term that the frame names: resubmit.c counts on it. */
static bool leads_for(const struct proposals *m, const struct raftlog_status *log,
                      const Kvd__Peer__Forward *frame)
{
    return log->role == RAFTLOG_LEADER && (frame->term == 0 || frame->term == log->term ||
                                           INJECTED(m->plants, RAFTLOG_PLANT_ANY_TERM));
}

static void accept_commands(struct proposals *m, uint64_t from,
                            const Kvd__Peer__Forward *frame)
{
    uint64_t rejected[COMMANDS_MAX];
    size_t n_rejected = 0;

    for (size_t i = 0; i < frame->n_commands; i++) {
        struct slice bytes = slice_of(frame->commands[i].data, frame->commands[i].len);
        bool due = true;
        bool renewal = false;

        if (!acceptable(m, from, frame->sequences[i], bytes, &due, &renewal)) {
            continue;
        }
        if (!proposals_has_room(m, renewal)) {
            rejected[n_rejected++] = frame->sequences[i];
            continue;
        }
        if (!due) {
            refuse(m, from, frame->term, &frame->sequences[i], 1, REASON_NOT_READY);
            continue;
        }
        if (batch_is_full(&m->batch, bytes.len)) {
            proposals_propose_batch(m);
        }
        batch_add_bytes(&m->batch, from, frame->term, frame->sequences[i], bytes,
                        renewal);
    }
    if (n_rejected > 0) {
        RARE_PATH("an overloaded leader rejects forwarded proposals");
        refuse(m, from, frame->term, rejected, n_rejected, REASON_TOO_MANY);
    }
}

void proposals_forwarded(struct proposals *m, uint64_t from,
                         const Kvd__Peer__Forward *frame)
{
    struct raftlog_status log;
    bool leads;

    if (frame->n_commands != frame->n_sequences || frame->n_commands > COMMANDS_MAX) {
        log_error("proposal-dropped", "dropped a malformed frame of forwarded proposals",
                  LOG_HEX("from", from), LOG_UINT("commands", frame->n_commands),
                  LOG_UINT("sequences", frame->n_sequences));
        return;
    }
    raftlog_get_status(m->options.log, &log);
    leads = leads_for(m, &log, frame);
    if (leads && !m->full_everywhere) {
        accept_commands(m, from, frame);
    } else {
        refuse(m, from, frame->term, frame->sequences, frame->n_sequences,
               leads ? REASON_DISK_FULL : REASON_NOT_LEADER);
    }
}
