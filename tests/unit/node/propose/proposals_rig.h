/* A member's proposals with a real log and state machine, a manual clock and no links. */
#ifndef KVD_TESTS_PROPOSALS_RIG_H
#define KVD_TESTS_PROPOSALS_RIG_H

#include <criterion/criterion.h>
#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"
#include "node/propose/own_command.h"
#include "node/propose/proposals_private.h"
#include "tests/unit/node/small_env.h"

#define EPOCH 0x1234

static struct small_env small;
static struct membership members;
static char name[] = "m";
static struct metrics metrics;
static struct state_check state_check;
static struct kv *kv;
static struct raftlog *raft;
static struct peers *peers;
static struct proposals *proposals;

static void ignore_line(void *owner, const char *line)
{
}

static void ignore_send(void *owner, uint64_t to, struct slice frame)
{
}

static size_t no_link(void *owner, uint64_t to)
{
    return SIZE_MAX;
}

static void ignore_frame(void *owner, uint64_t from, const struct link_frame *frame)
{
}

static void ignore_change(void *owner, uint64_t member, bool up)
{
}

static const struct raftlog_events log_events = {ignore_send, no_link};
static const struct peers_events peers_events = {.received = ignore_frame,
                                                 .changed = ignore_change};

static void open_parts(size_t n_members)
{
    static char url[] = "http://127.0.0.1:1";
    static const struct config_urls nowhere = {
        .items = {{.text = url, .address = url + 7}}, .n = 1};
    struct raftlog_voter voters[3] = {{.id = 1}, {.id = 2}, {.id = 3}};
    char path[96];
    struct err err;
    struct kv_options kv_options = {.env = &small.env, .path = path};
    struct raftlog_options log_options = {
        .env = &small.env,
        .dir = small.dir,
        .id = 1,
        .voters = voters,
        .n_voters = n_members,
        .heartbeat_ms = 100,
        .election_ms = 1000,
        .events = &log_events,
    };
    struct peers_options peers_options = {
        .env = &small.env,
        .self = {.members = &members, .store_id = 1, .epoch = EPOCH},
        .metrics = &metrics,
        .events = &peers_events,
    };
    struct proposals_options options = {
        .env = &small.env,
        .peers = NULL,
        .state_check = &state_check,
        .metrics = &metrics,
        .members = &members,
        .epoch = EPOCH,
        .request_max = 1536 * KIB,
        .election_ms = 1000,
    };

    log_redirect(ignore_line, NULL);
    small_env_open(&small);
    members = (struct membership){.n = n_members, .cluster_id = 9, .self = 1};
    for (size_t i = 0; i < n_members; i++) {
        members.items[i] =
            (struct member){.id = i + 1, .name = name, .peer_urls = nowhere};
    }
    snprintf(path, sizeof(path), "%s/state-1.db", small.dir);
    cr_assert_eq(kv_open(&kv, &kv_options, &err), 0, "%s", err.text);
    cr_assert_eq(raftlog_open(&raft, &log_options, &err), 0, "%s", err.text);
    peers = peers_open(&peers_options);
    state_check_init(&state_check, &members);
    options.kv = kv;
    options.log = raft;
    options.peers = peers;
    proposals = proposals_open(&options);
}

static void close_parts(void)
{
    proposals_close(proposals);
    small_env_run(&small);
    raftlog_close(raft);
    kv_close(kv);
    peers_close(peers);
    small_env_close(&small);
}

static void alone(void)
{
    open_parts(1);
}

/* A turn in the order of turn.c, as far as the machine goes. */
static void turn(void)
{
    uint64_t now_ms = env_mono_ms(&small.env);

    proposals_propose(proposals, now_ms);
    raftlog_turn(raft);
    proposals_apply(proposals, UINT64_MAX, now_ms);
    proposals_answer(proposals, now_ms);
    proposals_commit(proposals);
}

static void run_ms(uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i += 10) {
        small.now_ns += 10000000;
        turn();
        small_env_run(&small);
    }
}

/* Entries without commands, as time asks for them, all committed before the next turn. */
static void commit_entries(int n)
{
    uint64_t index;

    for (int i = 0; i < n; i++) {
        cr_assert_eq(raftlog_propose(raft, (struct slice){0}, &index), 0);
    }
    raftlog_turn(raft);
    small_env_run(&small);
    raftlog_turn(raft);
}

/* A client that puts one key. */
struct asker {
    Kvd__Command__Command command;
    Etcdserverpb__PutRequest put;
    struct arena arena;
    struct proposal op;
    int answers;
    enum api_status status;
    int64_t revision;
};

static void on_done(struct proposal *op, enum api_status status,
                    ProtobufCMessage *response)
{
    struct asker *asker = container_of(op, struct asker, op);

    asker->answers++;
    asker->status = status;
    if (response != NULL) {
        asker->revision = ((Etcdserverpb__PutResponse *)response)->header->revision;
    }
}

static void ask_patiently(struct asker *asker, const char *key, size_t value_len,
                          uint64_t max_delay_ms)
{
    *asker = (struct asker){.command = KVD__COMMAND__COMMAND__INIT,
                            .put = ETCDSERVERPB__PUT_REQUEST__INIT};
    arena_init(&asker->arena, 4 * MIB);
    asker->put.key.data = (uint8_t *)key;
    asker->put.key.len = strlen(key);
    asker->put.value.data = arena_zero(&asker->arena, value_len);
    asker->put.value.len = value_len;
    asker->command.request_case = KVD__COMMAND__COMMAND__REQUEST_PUT;
    asker->command.put = &asker->put;
    asker->op = (struct proposal){.command = &asker->command,
                                  .arena = &asker->arena,
                                  .done = on_done,
                                  .max_delay_ms = max_delay_ms};
    proposals_submit(proposals, &asker->op);
}

static void ask(struct asker *asker, const char *key, size_t value_len)
{
    ask_patiently(asker, key, value_len, 0);
}

static void leave(struct asker *asker)
{
    arena_close(&asker->arena);
}

static int n_applied;
static enum api_status last_status;

static void on_applied(struct own_command *own, enum api_status status)
{
    cr_assert_not(own->under_way);
    n_applied++;
    last_status = status;
}

static void one_of_three(void)
{
    open_parts(3);
}

static void refuse(const struct asker *asker, uint64_t term)
{
    Kvd__Peer__ForwardRefused frame = KVD__PEER__FORWARD_REFUSED__INIT;

    frame.n_sequences = 1;
    frame.sequences = &(uint64_t){asker->command.sequence};
    frame.term = term;
    proposals_refused(proposals, 2, &frame);
}

/* Its answer begins with a header, as that of a put. */
static void ask_to_delete(struct asker *asker, Etcdserverpb__DeleteRangeRequest *all)
{
    *asker = (struct asker){.command = KVD__COMMAND__COMMAND__INIT};
    arena_init(&asker->arena, 4 * MIB);
    etcdserverpb__delete_range_request__init(all);
    all->key = all->range_end = (ProtobufCBinaryData){.data = (uint8_t *)"", .len = 1};
    asker->command.request_case = KVD__COMMAND__COMMAND__REQUEST_DELETE_RANGE;
    asker->command.delete_range = all;
    asker->op = (struct proposal){
        .command = &asker->command, .arena = &asker->arena, .done = on_done};
    proposals_submit(proposals, &asker->op);
}

#endif
