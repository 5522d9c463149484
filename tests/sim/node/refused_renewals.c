#include "tests/sim/node/refused_renewals.h"

#include <inttypes.h>
#include <stdio.h>

#include "api/bytes.h"
#include "api/status.h"
#include "base/check.h"
#include "node/node_parts.h"
#include "rpc.pb-c.h"
#include "sharing.pb-c.h"
#include "tests/sim/node/auth_requests.h"

#define FIRST_HOST 22
#define USER       "ann"
#define ROLE       "writer"
#define KEY        "key"
#define TTL_S      20
#define ANSWER_MS  1000
#define STALL      (15 * SIM_S)

enum lease { REVOKED = 1, CLOSED, DENIED };

/* Makes one call at a time to one member, and waits for its answer. */
struct client {
    struct holder_scene *scene;
    const char *address;
    struct sim_host *host;
    struct sim_caller caller;
    bool is_answered;
    int code;
    int64_t ttl; /* if the call was a renewal */
    bool renews;
};

static void on_answered(void *owner, int code, const char *text, struct slice reply)
{
    struct client *client = owner;
    Etcdserverpb__LeaseKeepAliveResponse *answer;

    client->is_answered = true;
    client->code = code;
    if (client->renews && code == GRPC_OK) {
        answer =
            etcdserverpb__lease_keep_alive_response__unpack(NULL, reply.len, reply.ptr);
        CHECK(answer != NULL);
        client->ttl = answer->ttl;
        etcdserverpb__lease_keep_alive_response__free_unpacked(answer, NULL);
    }
}

static void turn(void *owner)
{
    sim_caller_step(owner);
}

static uint64_t deadline_ms(void *owner)
{
    return sim_caller_due_ms(owner);
}

static void client_open(struct client *client, struct holder_scene *scene, uint32_t host,
                        const struct node_member *member, const char *user)
{
    static const struct sim_program program = {turn, deadline_ms, NULL};
    struct sim_place place;

    *client = (struct client){.scene = scene,
                              .address = member->client_address,
                              .host = sim_host_new(scene->cluster.world, host, NULL)};
    place = (struct sim_place){sim_host_env(client->host), &client->address, 1,
                               sim_rng_split(&scene->rng)};
    sim_caller_open(&client->caller, &place, on_answered, client);
    sim_rpc_set_user(&client->caller.rpc, user);
    sim_host_run(client->host, &program, &client->caller);
}

static void client_close(struct client *client)
{
    sim_host_run(client->host, NULL, NULL);
    sim_caller_close(&client->caller);
}

static void step(struct client *client)
{
    sim_host_wake(client->host);
    holder_scene_run(client->scene, SIM_MS);
}

static struct sim_caller *ready(struct client *client)
{
    do {
        step(client);
    } while (!sim_caller_ready(&client->caller));
    client->is_answered = false;
    return &client->caller;
}

static int await(struct client *client)
{
    while (!client->is_answered) {
        step(client);
    }
    return client->code;
}

static void succeed(struct client *client)
{
    CHECK(await(client) == GRPC_OK);
}

static void call(struct client *client, const char *path, const ProtobufCMessage *request)
{
    sim_caller_call(ready(client), path, request, ANSWER_MS);
    succeed(client);
}

static void renew(struct client *client, enum lease lease)
{
    Etcdserverpb__LeaseKeepAliveRequest request =
        ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;

    request.id = lease;
    client->renews = true;
    sim_caller_call(ready(client), "/etcdserverpb.Lease/LeaseKeepAlive", &request.base,
                    ANSWER_MS + 1000);
    (void)await(client);
    client->renews = false;
}

/* The first call is refused, and the client then logs in. */
static void log_in(struct client *client)
{
    renew(client, REVOKED);
    (void)ready(client);
}

static void grant(struct client *admin, enum lease lease, const char *key)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

    grant.id = put.lease = lease;
    grant.ttl = TTL_S;
    put.key = api_bytes(slice_str(key));
    call(admin, "/etcdserverpb.Lease/LeaseGrant", &grant.base);
    call(admin, "/etcdserverpb.KV/Put", &put.base);
}

/* The other clients of the simulation log in as SIM_USER. */
static void enable_authentication(struct client *admin)
{
    static const char *const users[][2] = {
        {"root", "root"}, {SIM_USER, "root"}, {USER, ROLE}};
    const struct auth_keys keys[] = {{slice_str(KEY)}, {slice_str("l"), slice_str("m")}};

    auth_request_role_add(ready(admin), ROLE);
    succeed(admin);
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        auth_request_grant(ready(admin), ROLE, &keys[i], true, true);
        succeed(admin);
    }
    for (size_t i = 0; i < ARRAY_LEN(users); i++) {
        auth_request_user_add(ready(admin), users[i][0]);
        succeed(admin);
        auth_request_give(ready(admin), users[i][0], users[i][1]);
        succeed(admin);
    }
    auth_request_switch(ready(admin), true);
    succeed(admin);
    log_in(admin);
}

static void end_leases(struct client *admin)
{
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Kvd__V1__EndUserLeaseRequest end = KVD__V1__END_USER_LEASE_REQUEST__INIT;

    revoke.id = REVOKED;
    call(admin, "/etcdserverpb.Lease/LeaseRevoke", &revoke.base);
    end.user = (char *)USER;
    end.lease = CLOSED;
    call(admin, "/kvd.v1.Sharing/EndUserLease", &end.base);
    auth_request_revoke(ready(admin), ROLE, &(struct auth_keys){slice_str(KEY)});
    succeed(admin);
}

static void check_refusals(struct client *client, const struct node_member *member)
{
    struct node_cluster *cluster = member->cluster;

    for (enum lease lease = REVOKED; lease <= DENIED; lease++) {
        uint64_t began = sim_world_now(cluster->world);
        bool is_refused;

        renew(client, lease);
        is_refused = lease == DENIED ? client->code == GRPC_PERMISSION_DENIED
                                     : client->code == GRPC_OK && client->ttl == 0;
        is_refused &= sim_world_now(cluster->world) < began + ANSWER_MS * SIM_MS;
        if ((client->code == GRPC_OK && client->ttl > 0) ||
            (!is_refused &&
             2 * kv_applied_index(member->node->kv) >= cluster->promises.progress)) {
            (void)snprintf(cluster->failure, sizeof(cluster->failure),
                           "member %" PRIu32 " did not refuse lease %d: code %d",
                           member->number, (int)lease, client->code);
        }
    }
}

void refused_renewals_strike(struct holder_scene *scene)
{
    struct node_cluster *cluster = &scene->cluster;
    struct node_member *member =
        sim_rng_chance(&scene->rng, 300000) ? scene->leader : scene->follower;
    bool lags = member != scene->leader && sim_rng_chance(&scene->rng, 300000);
    struct client admin;
    struct client user;

    client_open(&admin, scene, FIRST_HOST, scene->leader, "root");
    client_open(&user, scene, FIRST_HOST + 1, member, USER);
    grant(&admin, REVOKED, "lease");
    grant(&admin, CLOSED, "lock/2"); /* a hold of etcd's recipe */
    grant(&admin, DENIED, KEY);
    enable_authentication(&admin);
    holder_scene_run(scene, 6 * SIM_S); /* until all holders have logged in */
    log_in(&user);
    if (lags) {
        sim_host_stall(member->host, sim_world_now(cluster->world) + STALL);
    }
    end_leases(&admin);
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        sim_host_stall(cluster->members[i].host, sim_world_now(cluster->world) + STALL);
    }
    check_refusals(&user, member);
    client_close(&user);
    client_close(&admin);
    holder_scene_run(scene, STALL);
}
