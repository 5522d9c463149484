/* The Maintenance service: leadership, and the calls that exist for operators' scripts;
 * what a member says of itself is in rpc_status.c. */
#include <stdio.h>

#include "base/check.h"
#include "node/config/version.h"
#include "node/node_parts.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"

static void await_rewrite(struct call *call)
{
    Etcdserverpb__DefragmentResponse reply = ETCDSERVERPB__DEFRAGMENT_RESPONSE__INIT;
    const uint64_t *ticket = call->owner;
    const struct err *result = defrag_result(&call->node->defrag, *ticket);

    if (result == NULL) {
        return;
    }
    if (result->code == 0) {
        call_reply(call, &reply.base);
    } else {
        call_fail_text(call,
                       result->code == ERR_FULL      ? GRPC_RESOURCE_EXHAUSTED
                       : result->code == ERR_REFUSED ? GRPC_UNAVAILABLE
                                                     : GRPC_INTERNAL,
                       result->text);
    }
}

/* Replies when the database is rewritten and the old file removed. The rewrite continues
 * if the client gives up. */
void rpc_defragment(struct call *call)
{
    uint64_t *ticket = arena_alloc(&call->arena, sizeof(*ticket));

    *ticket = defrag_request(&call->node->defrag);
    call->owner = ticket;
    slow_call_park(call);
    call_wait(call, await_rewrite);
}

/* The target leads; or it could not be reached within an election timeout and this member
 * leads on, or another one does. */
static void leader_moved(struct call *call)
{
    const Etcdserverpb__MoveLeaderRequest *req =
        (const Etcdserverpb__MoveLeaderRequest *)call->request;
    Etcdserverpb__MoveLeaderResponse reply = ETCDSERVERPB__MOVE_LEADER_RESPONSE__INIT;
    const struct raftlog_status *status = &call->node->status;

    if (status->leader == req->targetid) {
        call_reply(call, &reply.base);
    } else if (status->leader != 0 && status->transferee == 0) {
        call_fail_text(call, GRPC_UNKNOWN,
                       "etcdserver: request timed out, leader transfer took too long");
    }
}

void rpc_move_leader(struct call *call)
{
    const Etcdserverpb__MoveLeaderRequest *req =
        (const Etcdserverpb__MoveLeaderRequest *)call->request;
    struct node *node = call->node;
    const struct member *target = membership_find(&node->members, req->targetid);
    int rc;

    if (node->status.role != RAFTLOG_LEADER) {
        call_fail(call, API_NOT_LEADER);
        return;
    }
    if (target == NULL || target->learner) {
        call_fail(call, API_BAD_LEADER_TRANSFEREE);
        return;
    }
    if (disk_health_declines(node, req->targetid)) {
        call_fail_text(call, api_status_code(API_BAD_LEADER_TRANSFEREE),
                       "etcdserver: bad leader transferee: its disk is full or slow, or "
                       "it is waiting for a snapshot");
        return;
    }
    if (req->targetid != node->members.self) {
        rc = raftlog_transfer(node->log, req->targetid);
        if (rc != 0 && rc != ERR_BUSY) { /* busy: it is seen where that one goes */
            call_fail(call,
                      rc == ERR_NOT_LEADER ? API_NOT_LEADER : API_BAD_LEADER_TRANSFEREE);
            return;
        }
        if (rc == 0) { /* leader_moved can run before the status is next refreshed */
            node->status.transferee = req->targetid;
        }
    }
    call_wait(call, leader_moved);
}

/* ---- downgrades ---- */

/* "3.5" or "3.5.1" */
static bool is_version(const char *text)
{
    unsigned numbers[3];
    int end[2] = {0};

    return (sscanf(text, "%u.%u%n.%u%n", &numbers[0], &numbers[1], &end[0], &numbers[2],
                   &end[1]) >= 2) &&
           (text[end[0]] == '\0' || (end[1] > 0 && text[end[1]] == '\0'));
}

/* The version of a cluster never goes back; what there is instead, the error says. With
 * nothing under way there is nothing to cancel, which is well. */
void rpc_downgrade(struct call *call)
{
    const Etcdserverpb__DowngradeRequest *req =
        (const Etcdserverpb__DowngradeRequest *)call->request;
    Etcdserverpb__DowngradeResponse reply = ETCDSERVERPB__DOWNGRADE_RESPONSE__INIT;
    struct version_api api = version_api_of(call->node->config->api_version);

    if (req->action == ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__CANCEL) {
        reply.version = api.storage;
        call_reply(call, &reply.base);
    } else {
        call_fail(call,
                  is_version(req->version) ? API_NO_DOWNGRADE : API_DOWNGRADE_FORMAT);
    }
}
