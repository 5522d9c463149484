/* A plan is based on the pointers as they were read, and its transaction succeeds only if
 * they are unchanged. After an unknown outcome, the uniquely named record shows whether
 * the switch took place. */
#include "cli/release/switching.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>

#include "api/status.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cli/errors.h"
#include "cli/print/key_range.h"
#include "cli/print/quote.h"
#include "cli/release/last_writer.h"

#define NAME_MAX_BYTES 64
#define NAME_TIME      "%Y%m%dT%H%M%SZ"
#define WHO_MAX        200
#define POINTERS_MAX   64 /* a transaction must be able to change them all */

static struct slice name_at(time_t at, struct arena *arena)
{
    char *name = arena_alloc(arena, NAME_MAX_BYTES);
    uint32_t random = 0;
    struct tm utc;
    size_t len;

    gmtime_r(&at, &utc);
    if (getrandom(&random, sizeof(random), GRND_NONBLOCK) < 0) {
        random = (uint32_t)clock();
    }
    len = strftime(name, NAME_MAX_BYTES, NAME_TIME, &utc);
    len += (size_t)snprintf(name + len, NAME_MAX_BYTES - len, "-%08x", (unsigned)random);
    return slice_of(name, len);
}

struct slice switching_name(struct arena *arena)
{
    return name_at(time(NULL), arena);
}

/* Records are read in key order, so the key must follow that of the last switch, even
 * within the same second or with a slow clock. */
static struct slice next_key(const struct release_pointers *before, struct arena *arena)
{
    struct slice folder = slice_join(before->layout.base, slice_str(LAYOUT_LOG), arena);
    time_t at = time(NULL);
    char last[NAME_MAX_BYTES];
    struct tm utc = {0};

    if (before->n_log > 0) {
        struct slice key = before->log[0].key;

        snprintf(last, sizeof(last), "%.*s", (int)(key.len - folder.len),
                 (const char *)key.ptr + folder.len);
        if (strptime(last, NAME_TIME, &utc) != NULL && timegm(&utc) >= at) {
            at = timegm(&utc) + 1;
        }
    }
    return slice_join(folder, name_at(at, arena), arena);
}

int switching_check_message(const char *message, struct err *err)
{
    if (message != NULL && strlen(message) > MESSAGE_MAX) {
        return err_set(err, ERR_INVALID, "--message: %zu bytes exceed the limit of %d",
                       strlen(message), MESSAGE_MAX);
    }
    return message == NULL || utf8_valid(slice_str(message))
               ? 0
               : err_set(err, ERR_INVALID, "--message: not valid UTF-8");
}

/* Parses "10%" as 10. Returns 0 if who is not such a number. */
static long percentage_of(struct slice who)
{
    long number = 0;

    if (who.len < 2 || who.len > 3 || who.ptr[who.len - 1] != '%') {
        return 0;
    }
    for (size_t i = 0; i + 1 < who.len; i++) {
        if (who.ptr[i] < '0' || who.ptr[i] > '9') {
            return 0;
        }
        number = 10 * number + (who.ptr[i] - '0');
    }
    return number;
}

/* Returns whether who is safe in keys, lists and shell commands. */
static bool is_word(const char *who)
{
    char *plain = quote_unless_plain(slice_str(who));
    bool same = strcmp(plain, who) == 0;

    free(plain);
    return same && *who != '\0' && *who != '.' && strlen(who) <= WHO_MAX &&
           who[strcspn(who, "/%@\" \\")] == '\0';
}

int switching_check_who(const char *who, struct err *err)
{
    char *quoted;
    int rc;

    if (percentage_of(slice_str(who)) > 0 || is_word(who)) {
        return 0;
    }
    quoted = quote_text(slice_str(who), 60);
    rc = err_set(err, ERR_INVALID,
                 "--to %s: expected a host name, a label, or 1%% to 99%% of all hosts",
                 quoted);
    free(quoted);
    return rc;
}

char *switching_id_text(struct slice id)
{
    return id.len > 0 ? quote_unless_plain(id) : mem_strdup("none");
}

/* ---- plans ---- */

static void begin(struct switching *out, const struct release_pointers *before,
                  struct slice message, struct arena *arena)
{
    size_t most = before->n + 1;

    *out = (struct switching){.before = before, .record.message = message};
    out->key = next_key(before, arena);
    out->record.steps = arena_zero(arena, most * sizeof(*out->record.steps));
    out->record.after = arena_zero(arena, most * sizeof(*out->record.after));
    for (size_t i = before->n_log;
         i >= POINTERS_LOG_MAX && out->n_dropped < SWITCHING_DROPPED; i--) {
        out->dropped[out->n_dropped++] = &before->log[i - 1];
    }
}

static void add_step(struct switching *s, struct slice who, struct slice from,
                     struct slice to)
{
    s->record.steps[s->record.n_steps++] =
        (struct release_step){.who = who, .from = from, .to = to};
}

static void add_after(struct switching *s, struct slice who, struct release_name name)
{
    if (name.id.len > 0) {
        s->record.after[s->record.n_after++] =
            (struct release_pointer){.who = who, .name = name};
    }
}

/* Only one percentage pointer exists at a time. */
static bool replaces(struct slice who, struct slice other)
{
    return percentage_of(who) > 0 && percentage_of(other) > 0 && !slice_eq(who, other);
}

static int refuse_while_testing(const struct release_pointers *before,
                                const struct release_pointer *other, struct err *err)
{
    char *id = switching_id_text(other->name.id);
    char *who = quote_unless_plain(other->who);
    int rc = err_set(err, ERR_UNSAFE,
                     "%s is being tested on @%s; release it to all hosts, or remove that "
                     "pointer first: kvctl release switch %.*s none --to %s",
                     id, who, (int)before->layout.base.len - 1,
                     (const char *)before->layout.base.ptr, who);

    free(id);
    free(who);
    return rc;
}

int switching_plan(struct switching *out, const struct release_pointers *before,
                   struct slice who, struct release_name to, struct slice message,
                   struct arena *arena, struct err *err)
{
    const struct release_pointer *now = release_pointers_find(before, who);

    if (now == NULL && before->n >= POINTERS_MAX) {
        return err_set(err, ERR_TOO_BIG,
                       "%zu hosts and labels already have their own releases; group "
                       "related hosts under a label",
                       before->n);
    }
    begin(out, before, message, arena);
    add_step(out, who, now != NULL ? now->name.id : slice_of(NULL, 0), to.id);
    add_after(out, who, to);
    for (size_t i = 0; i < before->n; i++) {
        const struct release_pointer *other = &before->items[i];

        if (slice_eq(other->who, who) || other->name.id.len == 0) {
            continue; /* a pointer that names no release is dropped */
        }
        if (who.len == 0 && !slice_eq(other->name.id, to.id)) {
            return refuse_while_testing(before, other, err);
        }
        if (who.len > 0 && !replaces(who, other->who)) {
            add_after(out, other->who, other->name);
        } else if (!slice_eq(other->name.id, to.id)) {
            add_step(out, other->who, other->name.id, slice_of(NULL, 0));
        }
    }
    return 0;
}

void switching_plan_rollback(struct switching *out, const struct release_pointers *before,
                             struct release_name back, struct release_name to,
                             struct slice message, struct arena *arena)
{
    begin(out, before, message, arena);
    out->record.back = back;
    for (size_t i = 0; i < before->n; i++) {
        const struct release_pointer *pointer = &before->items[i];
        struct release_name next = pointer->name;

        if (slice_eq(pointer->name.id, back.id)) {
            next = pointer->who.len == 0 ? to : (struct release_name){0};
            add_step(out, pointer->who, pointer->name.id, next.id);
        }
        add_after(out, pointer->who, next);
    }
}

static bool drop_record(struct switching *s, const struct release_switch *record)
{
    for (size_t i = 0; i < s->n_dropped; i++) {
        if (s->dropped[i] == record) {
            return false;
        }
    }
    if (s->n_dropped == SWITCHING_DROPPED) {
        return false;
    }
    s->dropped[s->n_dropped++] = record;
    return true;
}

/* The newest record that activated the withdrawn release, or NULL. */
static const struct release_switch *activation(const struct switching *s)
{
    for (size_t i = 0; s->record.back.id.len > 0 && i < s->before->n_log; i++) {
        const struct release_switch *record = &s->before->log[i];

        if (record->back.id.len == 0 && record->n_steps > 0 &&
            slice_eq(record->steps[0].to, s->record.back.id)) {
            return record;
        }
    }
    return NULL;
}

/* The first two steps keep all that further rollbacks need. Records of rollbacks go last,
 * so that no remaining record presents a withdrawn release as usable. */
bool switching_shrink(struct switching *s)
{
    const struct release_pointers *before = s->before;
    bool rollback = s->record.back.id.len > 0;

    if (activation(s) != NULL && drop_record(s, activation(s))) {
        return true;
    }
    if (rollback && !s->brief) {
        s->brief = true;
        return true;
    }
    for (int rollbacks = 0; rollbacks <= 1; rollbacks++) {
        for (size_t i = before->n_log; i > 0; i--) {
            if ((before->log[i - 1].back.id.len > 0) == rollbacks &&
                drop_record(s, &before->log[i - 1])) {
                return true;
            }
        }
    }
    if (rollback && !s->unrecorded && s->n_dropped == before->n_log) {
        s->unrecorded = true;
        return true;
    }
    return false;
}

/* ---- the transaction ---- */

bool switching_keeps(const struct switching *s, struct slice who)
{
    for (size_t i = 0; i < s->record.n_after; i++) {
        if (slice_eq(s->record.after[i].who, who)) {
            return true;
        }
    }
    return false;
}

/* Deletes the override pointers that are dropped, with one range if none remains. */
static void drop_pointers(const struct switching *s, struct txn_build *txn)
{
    const struct release_pointers *before = s->before;
    struct slice some =
        slice_join(before->layout.base, slice_str(LAYOUT_SOME), txn->arena);
    struct key_range range = key_range_of_prefix(some, txn->arena);
    bool any_stays = false;

    for (size_t i = 0; i < s->record.n_after; i++) {
        any_stays |= s->record.after[i].who.len > 0;
    }
    if (!any_stays) {
        txn_build_del(txn, some, slice_of(range.range_end.data, range.range_end.len));
        return;
    }
    for (size_t i = 0; i < before->n; i++) {
        if (!switching_keeps(s, before->items[i].who) && before->items[i].who.len > 0) {
            txn_build_del(
                txn,
                release_pointer_key(&before->layout, before->items[i].who, txn->arena),
                slice_of(NULL, 0));
        }
    }
}

void switching_add(const struct switching *s, struct txn_build *txn)
{
    const struct release_pointers *before = s->before;
    const struct layout *layout = &before->layout;
    struct key_range all = key_range_of_prefix(layout->current, txn->arena);

    txn_build_if_unchanged(txn, layout->current,
                           slice_of(all.range_end.data, all.range_end.len),
                           before->revision);
    for (size_t i = 0; i < s->record.n_steps; i++) {
        const struct release_step *step = &s->record.steps[i];

        if (step->to.len > 0) {
            txn_build_put(txn, release_pointer_key(layout, step->who, txn->arena),
                          layout_release(layout, step->to, txn->arena));
        } else if (step->who.len == 0) {
            txn_build_del(txn, layout->current, slice_of(NULL, 0));
        }
    }
    drop_pointers(s, txn);
    if (!s->unrecorded) {
        txn_build_put(txn, s->key,
                      s->brief ? release_rollback_text(&s->record, txn->arena)
                               : release_switch_text(&s->record, txn->arena));
    }
    for (size_t i = 0; i < s->n_dropped; i++) {
        txn_build_del(txn, s->dropped[i]->key, slice_of(NULL, 0));
    }
}

/* A release is deleted as a whole, so checking one file suffices. */
void switching_add_release(struct txn_build *txn, struct slice release, struct slice file,
                           int64_t rev)
{
    struct key_range range = key_range_of_prefix(release, txn->arena);

    txn_build_if_unchanged(txn, release,
                           slice_of(range.range_end.data, range.range_end.len), rev);
    txn_build_if_there(txn, file);
}

bool switching_denied(int rc, struct client *client)
{
    return rc == ERR_REFUSED && client_status_code(client) == GRPC_PERMISSION_DENIED;
}

/* Finds the revision of a switch with an unknown outcome; 0 if it did not happen. */
static int find_switch(const struct switching *s, struct session *session,
                       int64_t *revision)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RangeResponse *res;
    int rc;

    request.key = api_bytes(s->key);
    rc = session_call(session, &client_range, &request.base, &res, NULL);
    *revision = rc == 0 && res->n_kvs == 1 ? res->kvs[0]->mod_revision : 0;
    return rc;
}

int switching_send(const struct switching *s, struct session *session,
                   struct txn_build *txn, int64_t *revision, struct err *err)
{
    Etcdserverpb__TxnResponse *res;
    int rc = session_call(session, &client_txn, &txn->request.base, &res, err);

    if (rc == ERR_UNKNOWN) {
        return find_switch(s, session, revision) == 0 && *revision > 0 ? 0 : rc;
    }
    if (rc == 0 && !res->succeeded) {
        return switching_explain(s, session, err);
    }
    *revision = rc == 0 && res->header != NULL ? res->header->revision : 0;
    return rc;
}

int switching_explain(const struct switching *s, struct session *session, struct err *err)
{
    const struct layout *layout = &s->before->layout;
    struct last_writer_source source = {.session = session};
    struct release_pointers now;
    struct last_writer writer = {.user = "", .address = ""};
    const char *base = slice_text(slice_before_last(layout->base, '/'), &session->arena);
    char *message, *who;
    int rc;

    rc = release_pointers_read(&now, session_client(session), base, 0, &session->arena,
                               err);
    if (rc != 0) {
        return rc;
    }
    if (now.n_log == 0 || now.log[0].rev <= s->before->revision) {
        return err_set(err, ERR_CONFLICT,
                       "another client changed %s/current or the files of this "
                       "release; nothing was switched. Check the log and retry: kvctl "
                       "release log %s",
                       base, base);
    }
    last_writer_of_key(&source, now.log[0].key, now.revision, &writer, NULL);
    message = quote_text(now.log[0].message, 100);
    who = *last_writer_name(&writer) != '\0'
              ? quote_unless_plain(slice_str(last_writer_name(&writer)))
              : mem_strdup("another client");
    rc = err_set(err, ERR_CONFLICT,
                 "%s switched first%s%s; nothing was switched. Compare, then try again: "
                 "kvctl release diff %s",
                 who, now.log[0].message.len > 0 ? ": " : "",
                 now.log[0].message.len > 0 ? message : "", base);
    free(message);
    free(who);
    return rc;
}
