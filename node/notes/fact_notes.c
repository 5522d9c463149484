#include "node/notes/fact_notes.h"

#include "api/bytes.h"
#include "base/limits.h"

#define ARENA_MAX (64 * MIB) /* notes_take limits the input */

struct fact_note {
    struct fact_note *next;
    enum notes_kind kind;
    int64_t row;
    uint64_t term;
    Kvd__V1__Note note;
    ProtobufCBinaryData keys[KV_FACT_KEYS + 1];
};

void fact_notes_init(struct fact_notes *facts, struct notes *notes)
{
    *facts = (struct fact_notes){.notes = notes};
    facts->end = &facts->first;
    arena_init(&facts->arena, ARENA_MAX);
}

/* ---- while the entry is applied ---- */

static ProtobufCBinaryData copy(struct fact_notes *facts, struct slice bytes)
{
    return api_bytes(arena_dup(&facts->arena, notes_cut(bytes)));
}

static char *text_of(struct arena *arena, struct slice bytes)
{
    char *text = arena_alloc(arena, bytes.len + 1);

    if (bytes.len > 0) {
        memcpy(text, bytes.ptr, bytes.len);
    }
    text[bytes.len] = '\0';
    return text;
}

static Kvd__V1__NoteClient *client_new(struct arena *arena, struct slice user,
                                       struct slice address)
{
    Kvd__V1__NoteClient *client = arena_alloc(arena, sizeof(*client));

    kvd__v1__note_client__init(client);
    client->user = text_of(arena, user);
    client->address = text_of(arena, address);
    return client;
}

static Kvd__V1__NoteClient *actor_of(struct arena *arena,
                                     const Kvd__Command__Client *client)
{
    const char *user = client->user[0] != '\0' ? client->user : client->certificate;

    return client_new(arena, slice_str(user),
                      slice_before_last(slice_str(client->address), ':'));
}

static void copy_keys(struct fact_notes *facts, const struct kv_fact *fact,
                      struct fact_note *item)
{
    item->note.keys = item->keys;
    for (size_t i = 0; i < fact->n_keys; i++) {
        item->keys[item->note.n_keys++] = copy(facts, fact->keys[i]);
    }
    if (fact->key.len > 0) {
        item->keys[item->note.n_keys++] = copy(facts, fact->key);
    }
    item->note.n_keys_all = fact->n_keys_all;
}

static enum notes_kind kind_of(const struct kv_fact *fact)
{
    bool released = fact->cause == KV_CAUSE_CLIENT || fact->cause == KV_CAUSE_REVOKED;

    if (fact->member != 0) {
        return NOTES_MEMBER;
    }
    return fact->kind == KV_FACT_LOCK_GOT || released ? NOTES_GOT : NOTES_LOST;
}

void fact_notes_record(struct fact_notes *facts, const struct kv_fact *fact)
{
    static const Kvd__V1__NoteKind kinds[] = {
        [KV_FACT_LOCK_GOT] = KVD__V1__NOTE_KIND__NOTE_LOCK_GOT,
        [KV_FACT_LOCK_LOST] = KVD__V1__NOTE_KIND__NOTE_LOCK_LOST,
        [KV_FACT_LEASE_ENDED] = KVD__V1__NOTE_KIND__NOTE_LEASE_ENDED,
        [KV_FACT_MEMBER_ADDED] = KVD__V1__NOTE_KIND__NOTE_MEMBER_ADDED,
        [KV_FACT_MEMBER_REMOVED] = KVD__V1__NOTE_KIND__NOTE_MEMBER_REMOVED,
        [KV_FACT_MEMBER_PROMOTED] = KVD__V1__NOTE_KIND__NOTE_MEMBER_PROMOTED,
        [KV_FACT_MEMBER_UPDATED] = KVD__V1__NOTE_KIND__NOTE_MEMBER_UPDATED,
    };
    enum notes_kind kind = kind_of(fact);
    struct fact_note *item;
    Kvd__V1__Note *note;

    if (!notes_take(facts->notes, kind)) {
        return;
    }
    item = arena_zero(&facts->arena, sizeof(*item));
    note = &item->note;
    item->kind = kind;
    item->row = fact->row;
    item->term = fact->term;
    kvd__v1__note__init(note);
    note->kind = kinds[fact->kind];
    note->at_ms = fact->wall_ms;
    note->cluster_ms = fact->cluster_ms;
    note->index = fact->index;
    note->name = copy(facts, fact->name);
    note->token = fact->token;
    note->lease = fact->lease;
    note->ttl_s = fact->ttl_s;
    note->idle_ms = (int64_t)fact->idle_ms;
    note->cause = (Kvd__V1__NoteCause)fact->cause;
    copy_keys(facts, fact, item);
    if (fact->reason != NULL) {
        note->text = arena_text(&facts->arena, fact->reason);
    }
    if (fact->member != 0) { /* every user can read it, so it names no client */
        note->member = fact->member;
        note->text = arena_text(&facts->arena, fact->member_name);
    } else if (fact->client != NULL) {
        note->by = actor_of(&facts->arena, fact->client);
    }
    *facts->end = item;
    facts->end = &item->next;
}

/* ---- after the entry was applied ---- */

static bool is_client(const Kvd__V1__NoteClient *client, const struct kv_holder *holder)
{
    return client != NULL && slice_eq(slice_str(client->address), holder->address) &&
           slice_eq(slice_str(client->user), holder->user);
}

/* Reads the holder's own record only if another client ended the hold, because most locks
 * are repeatedly acquired and released by one client. Returns the pending prefetch job,
 * or 0. */
static uint64_t add_holder(struct fact_notes *facts, struct kv *kv,
                           struct fact_note *item)
{
    struct arena *arena = &facts->arena;
    struct kv_holder holder;

    if (item->row == 0) {
        item->note.holder = item->note.by;
        return 0;
    }
    if (!kv_fact_holder(kv, item->row, false, arena, &holder)) {
        return holder.awaits;
    }
    if (item->note.name.len > 0 && !is_client(item->note.by, &holder)) {
        if (!kv_fact_holder(kv, item->row, true, arena, &holder)) {
            return holder.awaits;
        }
        item->note.owner = holder.owner;
        item->note.value = api_bytes(holder.value);
    }
    item->note.holder = client_new(arena, holder.user, holder.address);
    return 0;
}

void fact_notes_settle(struct fact_notes *facts, struct kv *kv, uint64_t leader,
                       uint64_t term)
{
    if (facts->first == NULL || !kv_fact_arrived(kv, facts->awaits)) {
        return;
    }
    for (struct fact_note *item = facts->first; item != NULL; item = item->next) {
        item->note.clock = item->term == term ? leader : 0;
        facts->awaits = add_holder(facts, kv, item);
        if (facts->awaits != 0) {
            facts->first = item;
            return;
        }
        notes_add(facts->notes, item->kind, &item->note);
    }
    facts->first = NULL;
    facts->end = &facts->first;
    arena_reset(&facts->arena);
}

void fact_notes_close(struct fact_notes *facts)
{
    arena_close(&facts->arena);
}
