#include "node/notes/notes.h"

#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "api/decode.h"
#include "base/array.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"

#define WRITE_MS    1000
#define RETRY_MS    10000
#define WAITING_MAX (128 * KIB) /* per kind; less than a file holds */
#define QUERY_MAX   (64 * MIB)  /* more than all journals, decoded */

/* The size of each journal and its rate limit; a note can cost a history lookup. */
static const struct {
    const char *name;
    size_t file_bytes;
    uint64_t per_second;
} kinds[NOTES_NKINDS] = {
    [NOTES_MEMBER] = {"NOTES", 256 * KIB, 100},
    [NOTES_LOST] = {"NOTES-lost", 1 * MIB, 200},
    [NOTES_GOT] = {"NOTES-got", 1 * MIB, 50},
};

void notes_open(struct notes *notes, struct env *env, const char *dir)
{
    *notes = (struct notes){.env = env, .write_ms = UINT64_MAX, .sync_ms = UINT64_MAX};
    list_init(&notes->reading);
    list_init(&notes->asked);
    for (size_t i = 0; i < NOTES_NKINDS; i++) {
        notes->journals[i] = (struct journal){.disk = env->disk,
                                              .dir = dir,
                                              .name = kinds[i].name,
                                              .file_bytes = kinds[i].file_bytes};
        buf_init(&notes->writing[i], WAITING_MAX);
        buf_init(&notes->waiting[i], WAITING_MAX);
    }
}

/* ---- adding notes ---- */

bool notes_take(struct notes *notes, enum notes_kind kind)
{
    uint64_t second = env_mono_ms(notes->env) / 1000;

    if (second != notes->second) {
        notes->second = second;
        memset(notes->taken, 0, sizeof(notes->taken));
    }
    if (notes->taken[kind] < kinds[kind].per_second) {
        notes->taken[kind]++;
        return true;
    }
    notes->left_out[kind]++;
    return false;
}

void notes_add(struct notes *notes, enum notes_kind kind, Kvd__V1__Note *note)
{
    uint64_t now_ms = env_mono_ms(notes->env);
    uint8_t *bytes;
    size_t len;

    note->left_out = notes->left_out[kind];
    len = protobuf_c_message_get_packed_size(&note->base);
    bytes = mem_alloc(len);
    CHECK(protobuf_c_message_pack(&note->base, bytes) == len);
    if (journal_put(&notes->waiting[kind], slice_of(bytes, len)) == 0) {
        notes->left_out[kind] = 0;
        notes->write_ms = u64_min(notes->write_ms, now_ms + WRITE_MS);
    } else {
        notes->left_out[kind]++;
    }
    free(bytes);
}

/* ---- queries, on the worker ---- */

struct slice notes_cut(struct slice name)
{
    return slice_of(name.ptr, name.len < NOTES_KEY_MAX ? name.len : NOTES_KEY_MAX);
}

/* Lock and lease notes are shown only to callers that may read their keys. */
static bool is_about_keys(const Kvd__V1__Note *note)
{
    return note->kind == KVD__V1__NOTE_KIND__NOTE_LOCK_GOT ||
           note->kind == KVD__V1__NOTE_KIND__NOTE_LOCK_LOST ||
           note->kind == KVD__V1__NOTE_KIND__NOTE_LEASE_ENDED;
}

static bool matches(const struct notes_query *query, const Kvd__V1__Note *note)
{
    if (note->at_ms < query->since_ms) {
        return false;
    }
    if (!is_about_keys(note)) {
        return true;
    }
    if (query->sees_lock && note->name.len > 0 &&
        slice_eq(api_slice(note->name), query->name)) {
        return true;
    }
    for (size_t i = 0; query->sees_key && i < note->n_keys; i++) {
        if (slice_eq(api_slice(note->keys[i]), query->name)) {
            return true;
        }
    }
    return false;
}

static void keep(struct notes_query *query, Kvd__V1__Note *note)
{
    query->found =
        array_grow(query->found, query->n, &query->capacity, sizeof(*query->found));
    query->found[query->n++] = note;
}

struct search {
    struct notes_query *query;
    int64_t first_ms; /* of the journal; 0 if it is empty */
};

static void visit_record(void *owner, struct slice record)
{
    struct search *search = owner;
    struct notes_query *query = search->query;
    struct arena_mark mark = arena_mark(&query->arena);
    Kvd__V1__Note *note = (Kvd__V1__Note *)api_decode_own(&kvd__v1__note__descriptor,
                                                          record, &query->arena, NULL);

    if (note == NULL) {
        return;
    }
    search->first_ms = search->first_ms == 0 ? note->at_ms : search->first_ms;
    if (matches(query, note)) {
        keep(query, note);
    } else {
        arena_rewind(&query->arena, mark);
    }
}

/* Merges the notes before and from position `middle` by time. Each part keeps the order
 * in which it was recorded, because the wall clock may have been set back. */
static void merge_by_time(struct notes_query *query, size_t middle)
{
    Kvd__V1__Note **found = query->found;
    Kvd__V1__Note **first;
    size_t next = middle;

    if (middle == 0 || middle == query->n) {
        return;
    }
    first = mem_dup(found, middle * sizeof(*found));
    for (size_t i = 0, out = 0; i < middle; out++) {
        found[out] = next < query->n && found[next]->at_ms < first[i]->at_ms
                         ? found[next++]
                         : first[i++];
    }
    free(first);
}

/* If nothing has been dropped, the notes reach back to the first recorded start. */
static void run_query(struct notes *notes, struct notes_query *query)
{
    for (size_t i = 0; i < NOTES_NKINDS && notes->rc == 0; i++) {
        struct search search = {.query = query};
        size_t n_before = query->n;
        bool wrapped;

        notes->rc = journal_read(&notes->journals[i], visit_record, &search, &wrapped);
        if (i == NOTES_MEMBER || (i == NOTES_LOST && wrapped)) {
            query->reach_ms = search.first_ms;
        }
        merge_by_time(query, n_before);
    }
}

/* ---- the job ---- */

static int write_one(struct notes *notes, size_t kind)
{
    struct slice records = buf_slice(&notes->writing[kind]);
    int rc = records.len > 0 ? journal_append(&notes->journals[kind], records) : 0;

    if (rc == 0) {
        buf_clear(&notes->writing[kind]);
    }
    return rc == 0 && notes->syncs ? journal_sync(&notes->journals[kind]) : rc;
}

static void run(struct env_job *job)
{
    struct notes *notes = container_of(job, struct notes, job);

    notes->rc = 0;
    for (size_t i = 0; i < NOTES_NKINDS && notes->rc == 0; i++) {
        notes->rc = write_one(notes, i);
    }
    LIST_FOREACH (pos, &notes->reading) {
        run_query(notes, container_of(pos, struct notes_query, link));
    }
}

static bool has_unwritten(const struct notes *notes)
{
    bool any = false;

    for (size_t i = 0; i < NOTES_NKINDS; i++) {
        any |= buf_len(&notes->writing[i]) > 0 || buf_len(&notes->waiting[i]) > 0;
    }
    return any;
}

static void handle_result(struct notes *notes, uint64_t now_ms)
{
    if (notes->rc < 0 && !notes->failed) {
        log_warn("notes-write-failed",
                 "cannot write the diagnostic journal for kvctl why and kvctl doctor; "
                 "the member is otherwise unaffected",
                 LOG_TEXT("dir", notes->journals[0].dir),
                 LOG_TEXT("error", strerror(-notes->rc)));
    }
    notes->failed = notes->rc < 0;
    if (notes->failed) {
        notes->write_ms = now_ms + RETRY_MS;
    }
}

static void submit(struct notes *notes);

/* Completes every query, even one without results. */
static void complete_queries(struct list *queries)
{
    while (!list_empty(queries)) {
        struct notes_query *query = container_of(queries->next, struct notes_query, link);

        list_del(&query->link);
        query->done(query);
    }
}

static void on_done(struct env_job *job)
{
    struct notes *notes = container_of(job, struct notes, job);
    struct list answered;

    notes->busy = false;
    handle_result(notes, env_mono_ms(notes->env));
    list_init(&answered);
    list_splice_tail(&answered, &notes->reading);
    complete_queries(&answered);
    if (notes->ending && notes->rc == 0 && has_unwritten(notes)) {
        submit(notes);
    }
}

static void submit(struct notes *notes)
{
    uint64_t now_ms = env_mono_ms(notes->env);

    for (size_t i = 0; i < NOTES_NKINDS; i++) {
        if (buf_len(&notes->writing[i]) == 0) {
            struct buf empty = notes->writing[i];

            notes->writing[i] = notes->waiting[i];
            notes->waiting[i] = empty;
        }
    }
    notes->syncs = notes->ending || now_ms >= notes->sync_ms;
    notes->sync_ms = notes->syncs ? UINT64_MAX : notes->sync_ms;
    if (notes->write_ms != UINT64_MAX) {
        notes->sync_ms = u64_min(notes->sync_ms, now_ms + NOTES_SYNC_MS);
    }
    notes->write_ms = UINT64_MAX;
    list_splice_tail(&notes->reading, &notes->asked);
    notes->busy = true;
    notes->job = (struct env_job){.run = run, .done = on_done};
    env_submit(notes->env, ENV_LANE_WORK, &notes->job);
}

void notes_ask(struct notes *notes, struct notes_query *query)
{
    arena_init(&query->arena, QUERY_MAX);
    query->found = NULL;
    query->n = 0;
    query->capacity = 0;
    query->reach_ms = 0;
    list_add_tail(&notes->asked, &query->link);
    notes->env->ops->wake(notes->env);
}

void notes_turn(struct notes *notes, uint64_t now_ms, bool rests)
{
    bool due = now_ms >= notes->write_ms || now_ms >= notes->sync_ms;

    if (due && rests) {
        notes->write_ms = now_ms + RETRY_MS;
        notes->sync_ms = UINT64_MAX;
        due = false;
    }
    if (!notes->busy && (due || !list_empty(&notes->asked))) {
        submit(notes);
    }
}

uint64_t notes_deadline_ms(const struct notes *notes)
{
    return notes->busy ? UINT64_MAX : u64_min(notes->write_ms, notes->sync_ms);
}

/* ---- shutdown ---- */

void notes_end(struct notes *notes)
{
    notes->ending = true;
    if (!notes->busy) {
        submit(notes);
    }
}

bool notes_idle(const struct notes *notes)
{
    return !notes->busy;
}

void notes_close(struct notes *notes)
{
    if (notes->env == NULL) {
        return;
    }
    CHECK(!notes->busy);
    complete_queries(&notes->asked);
    for (size_t i = 0; i < NOTES_NKINDS; i++) {
        journal_close(&notes->journals[i]);
        buf_close(&notes->writing[i]);
        buf_close(&notes->waiting[i]);
    }
    *notes = (struct notes){0};
}
