#include "node/health/self_notes.h"

#include <stdlib.h>
#include <string.h>

#include "node/node_parts.h"

#define CHECK_MS  1000
#define LOST_MS   1000   /* shorter outages are not recorded */
#define JUMP_MS   1000   /* smaller clock corrections are not recorded */
#define WRITES_MS 300000 /* between two samples of the log's write latency */

static Kvd__V1__Note note_new(const struct node *node, Kvd__V1__NoteKind kind)
{
    Kvd__V1__Note note = KVD__V1__NOTE__INIT;

    note.kind = kind;
    note.at_ms = env_wall_ms(node->env);
    note.clock = node->members.self;
    note.cluster_ms = kv_cluster_ms(node->kv);
    return note;
}

static void add(struct node *node, Kvd__V1__Note *note)
{
    if (notes_take(&node->self_notes.notes, NOTES_MEMBER)) {
        notes_add(&node->self_notes.notes, NOTES_MEMBER, note);
    }
}

static void add_about(struct node *node, Kvd__V1__NoteKind kind, uint64_t member,
                      uint64_t lasted_ms)
{
    Kvd__V1__Note note = note_new(node, kind);

    note.member = member;
    note.lasted_ms = (int64_t)lasted_ms;
    add(node, &note);
}

static void add_text(struct node *node, Kvd__V1__NoteKind kind, const char *text)
{
    Kvd__V1__Note note = note_new(node, kind);

    note.text = (char *)text;
    add(node, &note);
}

/* ---- detecting changes ---- */

/* A commit timeout is recorded only if an election follows it. */
static void check_leader(struct node *node)
{
    struct self_notes *journal = &node->self_notes;

    if (journal->leader != node->status.leader) {
        journal->leader = node->status.leader;
        add_about(node, KVD__V1__NOTE_KIND__NOTE_LEADER, journal->leader,
                  node->status.term > journal->term ? journal->commit_wait_ms : 0);
    }
    journal->term = node->status.term;
    journal->commit_wait_ms = node->status.commit_wait_ms;
}

/* A slow write is recorded with its duration when it ends, and a hung one when it
 * stalls. */
static void check_disk(struct node *node)
{
    struct self_notes *journal = &node->self_notes;
    const struct slow_write *write = slow_writes_last(&node->calls.slow_writes);
    const struct disk_health *disk = &node->disk_health;
    unsigned lacks = disk->lacks | (disk->stalled ? DISK_STALLED : 0);
    unsigned changed = (journal->lacks ^ lacks) & (DISK_STALLED | DISK_FULL);

    journal->lacks = lacks;
    if (changed & lacks & DISK_STALLED) {
        add_about(node, KVD__V1__NOTE_KIND__NOTE_DISK_STALLED, 0, 0);
    } else if (changed & DISK_STALLED && disk->database_ms != 0) {
        add_about(node, KVD__V1__NOTE_KIND__NOTE_DISK_STALLED, 0, disk->database_ms);
    }
    if (write->ended_ms != journal->written_ms &&
        write->ms >= node->config->election_ms / 2) {
        journal->written_ms = write->ended_ms;
        add_about(node, KVD__V1__NOTE_KIND__NOTE_DISK_STALLED, 0, write->ms);
    }
    if (changed & DISK_FULL) {
        add_text(node,
                 lacks & DISK_FULL ? KVD__V1__NOTE_KIND__NOTE_ALARM
                                   : KVD__V1__NOTE_KIND__NOTE_ALARM_ENDED,
                 "disk full");
    }
}

static void check_alarms(struct node *node)
{
    static const char *const names[] = {[ETCDSERVERPB__ALARM_TYPE__NOSPACE] = "NOSPACE",
                                        [ETCDSERVERPB__ALARM_TYPE__CORRUPT] = "CORRUPT"};
    struct self_notes *journal = &node->self_notes;
    unsigned changed = journal->alarms ^ node->alarms.own;

    journal->alarms = node->alarms.own;
    for (size_t i = 1; changed != 0 && i < ARRAY_LEN(names); i++) {
        if (changed & 1u << i) {
            add_text(node,
                     node->alarms.own & 1u << i ? KVD__V1__NOTE_KIND__NOTE_ALARM
                                                : KVD__V1__NOTE_KIND__NOTE_ALARM_ENDED,
                     names[i]);
        }
    }
}

static void check_peer(struct node *node, const struct member *peer, uint64_t now_ms)
{
    struct noted_peer *seen = &node->self_notes.peers[peer->place];

    if (seen->id != peer->id) {
        memset(seen, 0, sizeof(*seen));
        seen->id = peer->id;
    }
    if (peers_up_since(node->peers, peer->id) == 0) {
        seen->down_ms = seen->down_ms == 0 ? now_ms : seen->down_ms;
        if (!seen->lost && now_ms >= seen->down_ms + LOST_MS) {
            seen->lost = true;
            add_about(node, KVD__V1__NOTE_KIND__NOTE_PEER_LOST, peer->id,
                      now_ms - seen->down_ms);
        }
        return;
    }
    if (seen->lost) {
        add_about(node, KVD__V1__NOTE_KIND__NOTE_PEER_FOUND, peer->id,
                  now_ms - seen->down_ms);
    }
    seen->lost = false;
    seen->down_ms = 0;
}

uint64_t self_notes_peer_down_ms(const struct node *node, const struct member *peer,
                                 uint64_t now_ms)
{
    const struct noted_peer *seen = &node->self_notes.peers[peer->place];

    return seen->id == peer->id && seen->down_ms != 0 ? now_ms - seen->down_ms : 0;
}

/* Readers use this note to correct the times of earlier notes. */
static void check_clock(struct node *node, uint64_t now_ms)
{
    struct self_notes *journal = &node->self_notes;
    int64_t clock_ms = env_wall_ms(node->env) - (int64_t)now_ms;
    int64_t jump_ms = clock_ms - journal->clock_ms;

    if (llabs(jump_ms) >= JUMP_MS) {
        add_about(node, KVD__V1__NOTE_KIND__NOTE_CLOCK_SET, 0, (uint64_t)jump_ms);
    }
    journal->clock_ms = clock_ms;
}

static void check_each_second(struct node *node, uint64_t now_ms)
{
    struct self_notes *journal = &node->self_notes;

    if (now_ms < journal->check_ms) {
        return;
    }
    journal->check_ms = now_ms + CHECK_MS;
    check_clock(node, env_mono_ms(node->env));
    for (size_t i = 0; i < node->members.n; i++) {
        if (node->members.items[i].id != node->members.self) {
            check_peer(node, &node->members.items[i], now_ms);
        }
    }
    if (now_ms >= journal->writes_ms[1] + WRITES_MS) {
        journal->writes[0] = journal->writes[1];
        journal->writes_ms[0] = journal->writes_ms[1];
        journal->writes[1] = node->metrics.times[METRIC_TIME_FSYNC];
        journal->writes_ms[1] = now_ms;
    }
}

void self_notes_turn(struct node *node, uint64_t now_ms)
{
    struct self_notes *journal = &node->self_notes;

    check_leader(node);
    check_disk(node);
    check_alarms(node);
    check_each_second(node, now_ms);
    fact_notes_settle(&journal->facts, node->kv, node->status.leader, node->status.term);
    notes_turn(&journal->notes, now_ms, node->disk_health.lacks & DISK_FULL);
}

uint64_t self_notes_deadline_ms(const struct node *node)
{
    return notes_deadline_ms(&node->self_notes.notes);
}

void self_notes_missed(struct node *node, uint64_t ms, bool busy)
{
    add_about(node,
              busy ? KVD__V1__NOTE_KIND__NOTE_LOOP_STALLED
                   : KVD__V1__NOTE_KIND__NOTE_SLEPT,
              0, ms);
}

void self_notes_backup(struct node *node)
{
    add_about(node, KVD__V1__NOTE_KIND__NOTE_BACKUP, 0, 0);
}

/* ---- Raft log writes ---- */

static int64_t bucket_ms(size_t bucket)
{
    return (int64_t)(metrics_bucket_ns(bucket) / 1000000);
}

void self_notes_get_writes(const struct node *node, struct self_notes_writes *out)
{
    const struct self_notes *journal = &node->self_notes;
    const uint64_t *now = node->metrics.times[METRIC_TIME_FSYNC].buckets;
    const uint64_t *before = journal->writes[0].buckets;
    uint64_t n = 0;

    *out = (struct self_notes_writes){
        .span_ms = (int64_t)(env_mono_ms(node->env) - journal->writes_ms[0])};
    for (size_t i = 0; i < METRIC_BUCKETS; i++) {
        out->n += now[i] - before[i];
        out->max_ms = now[i] > before[i] ? bucket_ms(i) : out->max_ms;
    }
    for (size_t i = 0; i < METRIC_BUCKETS && n < out->n - out->n / 100; i++) {
        n += now[i] - before[i];
        out->p99_ms = bucket_ms(i);
    }
}

/* ---- open, close ---- */

void self_notes_open(struct node *node)
{
    struct self_notes *journal = &node->self_notes;
    uint64_t now_ms = env_mono_ms(node->env);

    notes_open(&journal->notes, node->env, node->dir.path);
    fact_notes_init(&journal->facts, &journal->notes);
    journal->clock_ms = env_wall_ms(node->env) - (int64_t)now_ms;
    journal->began_ms = now_ms;
    journal->writes_ms[0] = now_ms;
    journal->writes_ms[1] = now_ms;
    add_text(node, KVD__V1__NOTE_KIND__NOTE_STARTED, KVD_VERSION);
}

void self_notes_end(struct node *node)
{
    add_text(node, KVD__V1__NOTE_KIND__NOTE_STOPPED, "");
    notes_end(&node->self_notes.notes);
}

void self_notes_close(struct node *node)
{
    notes_close(&node->self_notes.notes);
    fact_notes_close(&node->self_notes.facts);
}
