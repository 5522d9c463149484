#include "tests/sim/node/commit_probe.h"

#include <stdlib.h>

#include "api/status.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "rpc.pb-c.h"
#include "tests/sim/node/node_cluster.h"
#include "tests/sim/world/sim_caller.h"

#define INTERVAL_MS 500
#define WRITERS     9 /* per member; each has one write in flight */
#define TIMEOUT_MS  ((WRITERS - 1) * (uint64_t)INTERVAL_MS)

struct round {
    uint64_t sent_ms;
    uint64_t committed_ms;
};

struct writer {
    struct commit_probe *probe;
    struct sim_caller caller;
    size_t round;
};

struct commit_probe {
    struct env *env;
    struct sim_host *host; /* NULL unless it has its own */
    uint32_t n_members;
    struct writer writers[CLUSTER_MEMBERS_MAX][WRITERS];
    struct round *rounds;
    size_t n_rounds;
    size_t n_committed;
    uint64_t due_ms;
};

static void on_answered(void *owner, int code, const char *text, struct slice reply)
{
    struct writer *writer = owner;
    struct commit_probe *probe = writer->probe;

    while (code == GRPC_OK && probe->n_committed <= writer->round) {
        probe->rounds[probe->n_committed++].committed_ms = env_mono_ms(probe->env);
    }
}

struct commit_probe *commit_probe_open(struct sim_place *place)
{
    struct commit_probe *probe = mem_zero(sizeof(*probe));

    probe->env = place->env;
    probe->n_members = place->n_addresses;
    for (uint32_t i = 0; i < probe->n_members; i++) {
        struct sim_place one = {place->env, &place->addresses[i], 1,
                                sim_rng_split(&place->rng)};

        for (size_t j = 0; j < WRITERS; j++) {
            struct writer *writer = &probe->writers[i][j];

            writer->probe = probe;
            sim_caller_open(&writer->caller, &one, on_answered, writer);
        }
    }
    return probe;
}

static void turn(void *owner)
{
    commit_probe_step(owner);
}

static uint64_t deadline_ms(void *owner)
{
    return commit_probe_due_ms(owner);
}

struct commit_probe *commit_probe_start(struct sim_world *world, uint32_t host,
                                        const char **addresses, uint32_t n_addresses,
                                        struct sim_rng *rng)
{
    static const struct sim_program program = {turn, deadline_ms, NULL};
    struct sim_host *own = sim_host_new(world, host, NULL);
    struct sim_place place = {sim_host_env(own), addresses, n_addresses,
                              sim_rng_split(rng)};
    struct commit_probe *probe;

    sim_host_keep_true_time(own);
    probe = commit_probe_open(&place);
    probe->host = own;
    sim_host_run(own, &program, probe);
    return probe;
}

void commit_probe_close(struct commit_probe *probe)
{
    if (probe->host != NULL) {
        sim_host_run(probe->host, NULL, NULL);
    }
    for (uint32_t i = 0; i < probe->n_members; i++) {
        for (size_t j = 0; j < WRITERS; j++) {
            sim_caller_close(&probe->writers[i][j].caller);
        }
    }
    free(probe->rounds);
    free(probe);
}

static void write_through(struct commit_probe *probe, struct writer *writers)
{
    static uint8_t key[] = "absent";
    Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    struct writer *ready = NULL;

    for (size_t j = 0; j < WRITERS; j++) {
        sim_caller_step(&writers[j].caller);
        ready = sim_caller_ready(&writers[j].caller) ? &writers[j] : ready;
    }
    if (ready != NULL) {
        request.key = (ProtobufCBinaryData){sizeof(key) - 1, key};
        ready->round = probe->n_rounds - 1;
        sim_caller_call(&ready->caller, "/etcdserverpb.KV/DeleteRange", &request.base,
                        TIMEOUT_MS);
    }
}

void commit_probe_step(struct commit_probe *probe)
{
    uint64_t now_ms = env_mono_ms(probe->env);

    if (now_ms < probe->due_ms) {
        return;
    }
    probe->due_ms = now_ms + INTERVAL_MS;
    probe->rounds = mem_grow(probe->rounds, (probe->n_rounds + 1) * sizeof(struct round));
    probe->rounds[probe->n_rounds++] = (struct round){.sent_ms = now_ms};
    for (uint32_t i = 0; i < probe->n_members; i++) {
        write_through(probe, probe->writers[i]);
    }
}

uint64_t commit_probe_due_ms(const struct commit_probe *probe)
{
    return probe->due_ms;
}

uint64_t commit_probe_waiting_ms(const struct commit_probe *probe)
{
    return probe->n_committed < probe->n_rounds
               ? env_mono_ms(probe->env) - probe->rounds[probe->n_committed].sent_ms
               : 0;
}

void commit_probe_forgive(struct commit_probe *probe)
{
    for (size_t i = probe->n_committed; i < probe->n_rounds; i++) {
        probe->rounds[i].sent_ms = env_mono_ms(probe->env);
    }
}

uint64_t commit_probe_worst_ms(const struct commit_probe *probe, uint64_t since_ms)
{
    uint64_t worst_ms = 0;

    for (size_t i = 0; i < probe->n_rounds; i++) {
        uint64_t ended_ms = i < probe->n_committed ? probe->rounds[i].committed_ms
                                                   : env_mono_ms(probe->env);

        if (ended_ms >= since_ms) {
            worst_ms = u64_max(worst_ms, ended_ms - probe->rounds[i].sent_ms);
        }
    }
    return worst_ms;
}
