#include "tests/sim/node/node_cluster.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/cluster_version.h"
#include "base/check.h"
#include "base/mem.h"
#include "kv/listing.h"
#include "node/node_parts.h"
#include "node/pages/health.h"
#include "node/rejoin.h"
#include "tests/sim/world/sim_vfs.h"

#define COLD_READS    7   /* one in so many reads of a stored row is deferred */
#define LISTING_BYTES 48  /* a range of more is read while it is sent ... */
#define WINDOW_BYTES  64  /* ... in windows of this size */
#define PROGRESS_MS   700 /* of watchers: often */
#define BACK_AFTER    (200 * SIM_MS)
#define NEVER         (UINT64_MAX / 2) /* calls */
#define SYNC_MS       8                /* of a slow disk */
#define TURN_MS       25               /* the longest that is good */
#define ASK_MS        100
#define PEER_PORT     2380

static void fail(struct node_cluster *cluster, uint32_t member, const char *text)
{
    if (cluster->failure[0] == '\0') {
        snprintf(cluster->failure, sizeof(cluster->failure), "member %u: %.480s", member,
                 text);
    }
}

/* ---- the program of a host ---- */

static void on_back(void *owner, uint64_t number)
{
    struct node_member *member = owner;

    (void)number;
    if (member->node == NULL) {
        node_member_start(member);
    }
}

static void come_back(struct node_member *member)
{
    struct sim_world *world = member->cluster->world;

    sim_world_at(world, sim_world_now(world) + BACK_AFTER, on_back, member, 0);
}

static void exchange_disk(struct node_member *member)
{
    sim_disk_exchange(member->disk, member->copy);
    member->rolled_back = !member->rolled_back;
}

/* Whoever found its state damaged is started again, as by a supervisor. So is who was
 * told that its disk is an old copy, with the right one. */
static void on_gone(void *owner, uint64_t number)
{
    struct node_member *member = owner;
    bool found_rot = member->doomed && member->rotten;
    bool found_old = member->doomed && member->rolled_back;

    (void)number;
    if (member->node != NULL && (member->doomed || member->stopping || member->absent)) {
        node_member_kill(member, false, false);
        if (found_old) {
            exchange_disk(member);
            sim_disk_copy_free(member->copy);
            member->copy = NULL;
        }
        if (found_rot || found_old) {
            come_back(member);
        }
    }
}

static void watch_state(struct node_member *member, const struct health *health)
{
    struct node_cluster *cluster = member->cluster;
    bool fetching = member->node->snapshot_install.fetch.state == FETCH_FETCHING;
    bool begins = fetching && !member->fetching;

    member->fetching = fetching;
    if (cluster->changes && member->harmed && node_ready(member->node)) {
        member->harmed = false;
    }
    if (health->needs_state == member->needs_state && !begins) {
        return;
    }
    if (!health->needs_state) {
        member->harmed = false;
        member->rotten = false;
    } else if (!member->needs_state) {
        cluster->needs++;
    }
    member->needs_state = health->needs_state;
    if (cluster->changed != NULL) {
        cluster->changed(cluster->owner, member);
    }
}

/* On a slow disk a leader counts on for long before what it writes is applied. */
static void watch_time(struct node_member *member, const struct health *health)
{
    struct node *node = member->node;
    uint64_t counted = raftlog_cluster_ms(node->log);
    uint64_t written = kv_cluster_ms(node->kv);

    if (health->log.role == RAFTLOG_LEADER && counted > written) {
        cluster_track_ahead(&member->cluster->track, (counted - written) * SIM_MS);
    }
}

/* A real one stops at the entry that raises the cluster over what it knows, and says that
 * the later release must be installed. */
static void watch_version(struct node_member *member)
{
    if (!member->doomed &&
        kv_cluster_version(member->node->kv) > member->config.version_max) {
        member->n_old = 0;
        member->doomed = true;
        sim_host_kill(member->host, false);
        sim_world_at(member->cluster->world, 0, on_gone, member, 0);
        come_back(member);
    }
}

bool node_cluster_may_leave(const struct node_cluster *cluster, uint64_t id)
{
    for (size_t i = 0; i < cluster->n_leaving; i++) {
        if (cluster->leaving[i] == id) {
            return true;
        }
    }
    return false;
}

void node_cluster_let_go(struct node_cluster *cluster, uint64_t id)
{
    if (!node_cluster_may_leave(cluster, id)) {
        CHECK(cluster->n_leaving < CLUSTER_LEAVING_MAX);
        cluster->leaving[cluster->n_leaving++] = id;
    }
}

/* It ended by itself, as who was removed does. */
static void be_dismissed(struct node_member *member)
{
    if (!node_cluster_may_leave(member->cluster, member->node->members.self)) {
        fail(member->cluster, member->number, "ended, and nobody had removed it");
    }
    member->cluster->dismissals++;
    member->absent = true;
}

/* All others are made on lanes. What is synced in a turn is a vote, and where the state
 * of another member took the place of its own, the name of that. */
static void watch_syncs(struct node_member *member, uint64_t n)
{
    if (n * SYNC_MS > TURN_MS) {
        char text[96];

        snprintf(text, sizeof(text),
                 "a turn of %" PRIu64 " ms: %" PRIu64 " syncs of the disk", n * SYNC_MS,
                 n);
        fail(member->cluster, member->number, text);
    }
}

/* Simulated work takes no time, so a backlog is built by holding the commit mark back. */
static void take_turn(struct node_member *member)
{
    struct commit_mark *mark = &member->node->commit_mark;
    bool holds =
        sim_world_now(member->cluster->world) < member->stalled_until && !mark->busy;

    mark->busy |= holds;
    sim_io_receive(&member->io);
    node_turn(member->node);
    sim_io_send(&member->io);
    mark->busy &= !holds;
}

static void program_turn(void *owner)
{
    struct node_member *member = owner;
    struct node_cluster *cluster = member->cluster;
    struct health health;
    uint64_t syncs = sim_disk_syncs(member->disk);

    take_turn(member);
    watch_syncs(member, sim_disk_syncs(member->disk) - syncs);
    watch_version(member);
    if (cluster->process != NULL) {
        cluster->process->turned(member);
    }
    node_get_health(member->node, &health);
    watch_state(member, &health);
    watch_time(member, &health);
    if (!cluster->history_lost) {
        cluster_track_switch(&cluster->track, health.revision, health.applied_index,
                             kv_auth_enabled(member->node->kv));
        cluster_track_note(&cluster->track, sim_world_now(cluster->world),
                           health.revision, health.applied_index, health.log.term);
    }
    if (member->cluster->turned != NULL && !member->doomed) {
        member->cluster->turned(member->cluster->observer, member);
    }
    if (node_stopped(member->node)) {
        sim_io_finish(&member->io);
        if (!member->stopping && !member->absent) {
            be_dismissed(member);
        }
        sim_world_at(member->cluster->world, 0, on_gone, member, 0);
    }
}

static uint64_t program_deadline(void *owner)
{
    return node_deadline_ms(((struct node_member *)owner)->node);
}

static void program_fatal(void *owner, const char *text)
{
    struct node_member *member = owner;

    member->doomed = true;
    if (member->rolled_back && strstr(text, "old copy") != NULL) {
        member->cluster->rolled_back++;
    } else if (member->disk_fails || member->disk_full || member->rotten) {
        member->cluster->disk_ends++;
    } else if (member->has_rival && strstr(text, "addresses of other voters") != NULL) {
        member->lacks_urls = true;
    } else if (!member->has_rival || strstr(text, "--ignore-live-quorum") == NULL) {
        fail(member->cluster, member->number, text);
    }
    sim_host_kill(member->host, false); /* nothing that it still says gets out */
    sim_world_at(member->cluster->world, 0, on_gone, member, 0);
}

static const struct sim_program program = {program_turn, program_deadline, program_fatal,
                                           .serves = true};

static int finish_start(struct node_member *member, struct err *err);

static void asking_turn(void *owner)
{
    struct node_member *member = owner;
    struct err err;

    sim_io_receive(&member->io);
    node_wait(member->node);
    sim_io_send(&member->io);
    if (member->cluster->process != NULL) {
        member->cluster->process->turned(member);
    }
    if (!node_joins(member->node)) {
        member->cluster->joins += !member->config.force_new_cluster;
        if (finish_start(member, &err) != 0) {
            program_fatal(member, err.text);
        }
    }
}

static uint64_t asking_deadline(void *owner)
{
    const struct node_member *member = owner;

    return (env_mono_ms(sim_host_env(member->host)) / ASK_MS + 1) * ASK_MS;
}

/* Of a member that does not know yet who it is. */
static const struct sim_program asking = {asking_turn, asking_deadline, program_fatal};

/* ---- configuration ---- */

static void set_url(struct config_urls *urls, const struct node_member *at, uint32_t port)
{
    bool tls = at->cluster->tls;

    for (size_t i = 0; i < urls->n; i++) {
        free(urls->items[i].text);
        free(urls->items[i].address);
    }
    urls->n = 1;
    urls->items[0] = (struct config_url){
        mem_printf("http%s://10.0.0.%u:%u", tls ? "s" : "", at->number, port),
        mem_printf("10.0.0.%u:%u", at->number, port), tls};
}

static void set_text(char **field, char *text)
{
    free(*field);
    *field = text;
}

static void listen_to_members(struct node_member *member)
{
    set_url(&member->config.listen_peer, member, member->port);
    set_url(&member->config.advertise_peer, member, member->port);
    member->config.insecure_peers = !member->cluster->tls;
}

/* --initial-cluster: all who take part, and this one. */
static void name_others(struct node_member *member)
{
    struct config *config = &member->config;

    config->n_peers = 0;
    for (uint32_t i = 0; i < member->cluster->n_members; i++) {
        const struct node_member *other = &member->cluster->members[i];
        struct config_peer *peer = &config->peers[config->n_peers];

        if (other == member || !other->absent) {
            set_text(&peer->name, mem_printf("m%u", i + 1));
            set_url(&peer->urls, other, other->port);
            config->n_peers++;
        }
    }
}

/* Once it knows them by itself, or has to ask, --initial-cluster may be another one than
 * at the first start. */
static bool may_name_others(const struct node_member *member)
{
    return member->cluster->changes &&
           (!member->config.cluster_new ||
            roster_exists(sim_disk_as_disk(member->disk), member->config.data_dir));
}

bool node_member_can_locate(const struct node_member *member,
                            const struct node_member *other)
{
    return other->port == PEER_PORT || may_name_others(member);
}

static void set_urls(struct node_member *member)
{
    set_url(&member->config.listen_client, member, 2379);
    set_url(&member->config.advertise_client, member, 2379);
    listen_to_members(member);
    name_others(member);
}

static void configure(struct node_member *member)
{
    struct config *config = &member->config;
    uint32_t number = member->number;

    config_defaults(config);
    config->progress_ms = PROGRESS_MS;
    /* Also a new cluster waits, if faults let a write overtake its first raise. */
    config->upgrade_hold_ms = 1000;
    config->read_cache_bytes = number % 3 * KIB; /* a few records, or none */
    set_text(&config->audit_log, mem_strdup("off"));
    config->bcrypt_cost = PASSWORD_COST_MIN;
    set_text(&config->name, mem_printf("m%u", number));
    set_text(&config->data_dir, mem_printf("/m%u", number));
    set_urls(member);
}

void node_cluster_use_tls(struct node_cluster *cluster)
{
    cluster->tls = true;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        set_urls(&cluster->members[i]);
    }
}

void node_cluster_begin_old(struct node_cluster *cluster, struct sim_rng *rng,
                            uint32_t hold_ms)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        cluster->members[i].n_old = (uint32_t)sim_rng_between(rng, 1, 3);
        cluster->members[i].config.upgrade_hold_ms = hold_ms;
    }
}

bool node_member_is_old(const struct node_member *member)
{
    return member->config.version_max < CLUSTER_VERSION_MAX;
}

bool node_member_is_raised(const struct node_member *member)
{
    return !node_member_is_up(member) ||
           kv_cluster_version(member->node->kv) == CLUSTER_VERSION_MAX;
}

/* ---- life of a member ---- */

/* A log must not begin behind its own state, unless that was harmed, or was too old
 * already: then the log goes on without it. */
static void check_own_log(struct node_member *member, bool needed_before)
{
    if (!member->harmed && !needed_before && member->node->status.needs_state != 0) {
        fail(member->cluster, member->number, "the log begins behind the own state");
    }
}

static void count_streams(struct node_member *member)
{
    const uint64_t *counters = member->node->metrics.counters;
    struct node_cluster *cluster = member->cluster;

    cluster->streams += counters[METRIC_FETCHES];
    cluster->resumed += counters[METRIC_FETCHES_RESUMED];
    cluster->installs += counters[METRIC_STATES_TAKEN];
    if (counters[METRIC_RESEEDS] > 0 && !member->diverged) {
        fail(cluster, member->number, "its state differed from that of a majority");
    }
}

/* A member that takes the place of another keeps its files for a while. */
static uint64_t capacity(const struct node_cluster *cluster)
{
    return cluster->changes ? 3 * SIM_DISK_CAPACITY : SIM_DISK_CAPACITY;
}

static void fail_no_calls(struct node_member *member)
{
    member->disk_fails = false;
    sim_disk_fail_after(member->disk, NEVER, 0);
}

static void set_plants(struct node_member *member)
{
    const struct node_cluster *cluster = member->cluster;

    node_set_plants(member->node, cluster->log_plants, cluster->kv_plants);
    node_set_liveness_bugs(member->node, member->liveness_bugs);
    node_set_lease_bugs(member->node, member->lease_bugs);
    node_set_watch_ring(member->node, cluster->watch_ring);
    node_set_lock_steps(member->node, cluster->lock_steps);
    node_set_pause(member->node, cluster->pause);
    kv_set_request_bytes(member->node->kv, cluster->request_bytes);
    if (cluster->apply_lag > 0) {
        raftlog_set_limits(member->node->log, cluster->apply_lag, cluster->waiting_bytes);
    }
    if (cluster->state_chunk > 0) {
        node_set_state_chunk(member->node, cluster->state_chunk);
    }
    kv_set_cold_reads(member->node->kv, COLD_READS);
    kv_set_listing_bytes(member->node->kv, LISTING_BYTES, WINDOW_BYTES);
    if (cluster->wal_start > 0) {
        kv_set_wal_start(member->node->kv, cluster->wal_start);
    }
}

/* After a failure the node is to be closed. */
static int finish_start(struct node_member *member, struct err *err)
{
    int rc = node_load(member->node, err);

    rc = rc == 0 ? node_finish(member->node, err) : rc;
    if (rc == 0) {
        member->asking = false;
        set_plants(member);
        sim_host_run(member->host, &program, member);
    } else if (rejoin_after_damage(member->node, err)) {
        member->asking = true;
        sim_host_run(member->host, &asking, member);
        rc = 0;
    }
    return rc;
}

static void forget_sync(struct node_member *member)
{
    char *path = mem_printf("%s/CURRENT", member->config.data_dir);

    sim_disk_forget_sync(member->disk, path);
    free(path);
}

static void cannot_start(struct node_member *member, int rc, const char *text)
{
    if (member->rotten) {
        node_member_lose_state(member); /* as it was told to, by a person */
        come_back(member);
    } else if (rc == ERR_NOT_FOUND && member->cluster->changes) {
        member->absent = true; /* it was removed, and ended before it could say so */
    } else if (!member->disk_fails && !member->disk_full) {
        fail(member->cluster, member->number, text);
    }
    fail_no_calls(member);
}

static void end_process(struct node_member *member)
{
    sim_io_close(&member->io);
    member->node = NULL;
    if (member->cluster->process != NULL) {
        member->cluster->process->ended(member);
    }
}

void node_member_start(struct node_member *member)
{
    const struct node_process *process = member->cluster->process;
    bool needed_before = member->needs_state;
    struct err err;
    int rc;

    CHECK(member->node == NULL);
    if (member->absent) {
        return;
    }
    member->config.version_max =
        member->n_old > 0 ? CLUSTER_VERSION_FIRST : CLUSTER_VERSION_MAX;
    member->n_old -= member->n_old > 0;
    member->stopping = false;
    member->doomed = false;
    member->cluster->starts++;
    member->cluster->old_starts += member->rolled_back;
    member->needs_state = false;
    member->fetching = false;
    if (may_name_others(member)) {
        listen_to_members(member);
        name_others(member); /* where they are by now */
    }
    if (member->cluster->forgets_sync) {
        forget_sync(member);
    }
    if (member->cluster->io_threads) {
        sim_io_open(&member->io, member->host, sim_rng_split(&member->cluster->io_rng));
    }
    rc = process != NULL ? process->prepare(member, &err) : 0;
    if (rc == 0) {
        rc = node_begin(&member->node, &member->config, sim_host_env(member->host), &err);
    }
    if (rc == 0 && process != NULL) {
        process->begun(member);
    }
    if (rc == 0 && node_joins(member->node)) {
        member->asking = true;
        sim_host_run(member->host, &asking, member);
        return;
    }
    if (rc == 0) {
        rc = finish_start(member, &err);
        if (rc != 0) {
            node_close(member->node);
        }
    }
    if (rc != 0) {
        end_process(member);
        cannot_start(member, rc, err.text);
        return;
    }
    check_own_log(member, needed_before);
}

bool node_member_is_up(const struct node_member *member)
{
    return member->node != NULL && !member->asking;
}

void node_member_kill(struct node_member *member, bool silent, bool half)
{
    CHECK(member->node != NULL);
    member->cluster->kills++;
    member->is_silent = silent;
    sim_host_kill(member->host, silent);
    if (half) {
        sim_disk_die_soon(member->disk);
        sim_host_run_half(member->host);
    }
    if (member->cluster->process_kills > 0 &&
        sim_rng_chance(sim_world_rng(member->cluster->world),
                       member->cluster->process_kills)) {
        sim_disk_kill_process(member->disk);
    } else {
        sim_disk_crash(member->disk);
    }
    sim_disk_set_dead(member->disk, true);
    sim_host_abandon(member->host);
    node_member_read_no_more(member); /* it was on the same machine */
    count_streams(member);
    node_close(member->node);
    end_process(member);
    member->asking = false;
    fail_no_calls(member);
    sim_disk_set_dead(member->disk, false);
}

void node_member_fail_disk(struct node_member *member, uint64_t calls, int error)
{
    member->disk_fails = true;
    sim_disk_fail_after(member->disk, calls, error);
}

void node_member_mend_disk(struct node_member *member)
{
    fail_no_calls(member);
    member->disk_full = false;
    sim_disk_set_capacity(member->disk, capacity(member->cluster));
}

void node_member_fill_disk(struct node_member *member, uint64_t spare)
{
    member->disk_full = true;
    sim_disk_set_capacity(member->disk, sim_disk_used(member->disk) + spare);
}

void node_member_stop(struct node_member *member)
{
    if (member->asking) {
        node_member_kill(member, false, false);
    } else if (!member->stopping) {
        member->stopping = true;
        node_stop(member->node);
        sim_host_wake(member->host);
    }
}

void node_member_hand_over(struct node_member *member, const struct node_member *to)
{
    if (node_member_is_up(member) && node_member_is_up(to)) {
        (void)raftlog_transfer(member->node->log, to->node->members.self);
        sim_host_wake(member->host);
    }
}

/* ---- old copies of the disk ---- */

void node_member_copy_disk(struct node_member *member)
{
    CHECK(member->node == NULL && !member->rolled_back);
    sim_disk_copy_free(member->copy);
    member->copy = sim_disk_copy(member->disk);
}

void node_member_roll_back(struct node_member *member)
{
    CHECK(member->node == NULL && !member->rolled_back && member->copy != NULL);
    exchange_disk(member);
}

bool node_member_knows(const struct node_member *member, const struct node_member *other)
{
    const struct rollback_check *check = &member->node->rollback;

    for (size_t i = 0; i < check->n; i++) {
        if (check->entries[i].start.id == other->node->epoch) {
            return true;
        }
    }
    return false;
}

/* ---- the live database ---- */

void node_member_read(struct node_member *member)
{
    static const char sql[] = "BEGIN; SELECT revision FROM meta";
    const char *vfs = sim_disk_as_disk(member->disk)->sqlite_vfs;

    if (!node_member_is_up(member) || member->reader != NULL) {
        return;
    }
    if (sqlite3_open_v2(member->node->dir.state_path, &member->reader,
                        SQLITE_OPEN_READWRITE, vfs) != SQLITE_OK ||
        sqlite3_exec(member->reader, sql, NULL, NULL, NULL) != SQLITE_OK) {
        node_member_read_no_more(member); /* the disk fails, or the state is damaged */
    }
}

void node_member_read_no_more(struct node_member *member)
{
    sim_world_act_outside();
    sqlite3_close_v2(member->reader);
    member->reader = NULL;
}

bool node_member_needs_snapshot(const struct node_member *member)
{
    return node_member_is_up(member) && member->node->status.needs_state != 0;
}

bool node_member_is_relaxed(const struct node_member *member)
{
    struct kv_stats stats;

    if (node_member_is_up(member) && member->node->status.role == RAFTLOG_LEADER &&
        member->node->status.clock_paused) {
        return false;
    }
    if (!node_member_is_up(member) || member->cluster->wal_start == 0) {
        return true;
    }
    kv_get_stats(member->node->kv, &stats);
    return stats.wal_pending_bytes <= (int64_t)member->cluster->wal_start &&
           kv_may_begin(member->node->kv);
}

/* ---- the whole ---- */

static void add_machine(struct node_cluster *cluster, uint32_t number)
{
    struct sim_world *world = cluster->world;
    struct node_member *member = &cluster->members[number - 1];

    member->cluster = cluster;
    member->number = number;
    member->port = PEER_PORT;
    member->disk = sim_disk_new(sim_rng_next(sim_world_rng(world)));
    sim_vfs_attach(sim_disk_as_disk(member->disk));
    sim_vfs_attach(sim_disk_as_disk(member->disk));
    member->host = sim_host_new(world, number, sim_disk_as_disk(member->disk));
    snprintf(member->client_address, sizeof(member->client_address), "10.0.0.%u:2379",
             number);
}

void node_cluster_open(struct node_cluster *cluster, struct sim_world *world,
                       uint32_t n_members)
{
    CHECK(n_members > 0 && n_members <= CLUSTER_MACHINES_MAX);
    *cluster = (struct node_cluster){.world = world, .n_members = n_members};
    cluster->drift_ppm = SIM_HOST_DRIFT_PPM;
    for (uint32_t i = 0; i < n_members; i++) {
        add_machine(cluster, i + 1);
    }
    for (uint32_t i = 0; i < n_members; i++) {
        configure(&cluster->members[i]);
    }
    sim_vfs_seed(sim_rng_next(sim_world_rng(world)));
}

void node_cluster_add_machines(struct node_cluster *cluster, uint32_t n_machines)
{
    CHECK(n_machines <= CLUSTER_MACHINES_MAX);
    cluster->changes = true;
    while (cluster->n_members < n_machines) {
        struct node_member *member = &cluster->members[cluster->n_members++];

        add_machine(cluster, cluster->n_members);
        member->absent = true;
        configure(member);
    }
    for (uint32_t i = 0; i < n_machines; i++) {
        sim_disk_set_capacity(cluster->members[i].disk, capacity(cluster));
    }
}

void node_cluster_close(struct node_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        struct node_member *member = &cluster->members[i];

        if (member->node != NULL) {
            node_member_kill(member, false, false);
        }
        config_close(&member->config);
        sim_disk_copy_free(member->copy);
        sim_vfs_detach(sim_disk_as_disk(member->disk));
        sim_vfs_detach(sim_disk_as_disk(member->disk));
        sim_disk_free(member->disk);
    }
    cluster_track_close(&cluster->track);
}

void node_cluster_shorten_logs(struct node_cluster *cluster, uint64_t count,
                               uint64_t keep, uint64_t hold)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        cluster->members[i].config.snapshot_count = count;
        cluster->members[i].config.catchup_entries = keep;
        cluster->members[i].config.hold_entries = hold;
    }
}

void node_cluster_shorten_io(struct node_cluster *cluster, uint32_t per_million)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        sim_disk_set_short(cluster->members[i].disk, per_million);
    }
}

void node_cluster_drift(struct node_cluster *cluster, uint64_t ppm)
{
    struct sim_rng *rng = sim_world_rng(cluster->world);

    cluster->drift_ppm = ppm;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        sim_host_set_drift(cluster->members[i].host,
                           (int64_t)sim_rng_between(rng, 0, 2 * ppm) - (int64_t)ppm);
    }
}
