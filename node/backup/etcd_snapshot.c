/* Verifies the SHA-256, then decodes the records of each bucket and passes them to
 * kv/import.h in one walk. The buckets about the old cluster's members are skipped,
 * because a restore creates a new cluster. Everything else that is not restored causes a
 * warning. */
#include "node/backup/etcd_snapshot.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "api/bytes.h"
#include "api/decode.h"
#include "base/check.h"
#include "base/crc.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/key_text.h"
#include "node/auth/password.h"
#include "node/backup/backup_check.h"
#include "node/backup/bolt.h"
#include "rpc.pb-c.h"

#define SHA_BYTES      32
#define REVISION_BYTES 17 /* revision (8), '_', sub-revision (8); a delete adds 't' */

struct reading;

typedef int (*record_cb)(struct reading *reading, struct slice key, struct slice value,
                         struct err *err);

struct reading {
    struct kv_import *import;
    struct kv_import_meta meta;
    struct arena arena; /* of one record */
    char bucket[KEY_TEXT_MAX];
    record_cb take; /* for the records of that bucket */
    bool has_keys;  /* the bucket exists, which it does in every etcd database */
    uint32_t hash;
};

static uint64_t big_endian(const uint8_t *at)
{
    uint64_t value = 0;

    for (size_t i = 0; i < sizeof(value); i++) {
        value = value << 8 | at[i];
    }
    return value;
}

static bool is(struct slice name, const char *text)
{
    return slice_eq(name, slice_str(text));
}

static int bad_record(const struct reading *reading, struct slice key, struct err *err)
{
    char text[KEY_TEXT_MAX];

    return err_set(err, ERR_INVALID, "record \"%s\" of bucket \"%s\" is damaged",
                   key_text(key, text), reading->bucket);
}

static void *decode(struct reading *reading, const ProtobufCMessageDescriptor *type,
                    struct slice value)
{
    struct err ignored;

    return api_decode(type, value, &reading->arena, &ignored);
}

/* ---- buckets ---- */

static int skip(struct reading *reading, struct slice key, struct slice value,
                struct err *err)
{
    return 0;
}

static int take_unknown_bucket(struct reading *reading, struct slice key,
                               struct slice value, struct err *err)
{
    kv_import_warn(reading->import, "the unknown bucket \"%s\" is not restored",
                   reading->bucket);
    reading->take = skip;
    return 0;
}

static int unknown_record(struct reading *reading, struct slice key)
{
    char text[KEY_TEXT_MAX];

    kv_import_warn(reading->import,
                   "the unknown record \"%s\" of bucket \"%s\" is not restored",
                   key_text(key, text), reading->bucket);
    return 0;
}

static int take_change(struct reading *reading, struct slice key, struct slice value,
                       struct err *err)
{
    bool deletes = key.len == REVISION_BYTES + 1 && key.ptr[REVISION_BYTES] == 't';
    Mvccpb__KeyValue *change = decode(reading, &mvccpb__key_value__descriptor, value);

    if ((key.len != REVISION_BYTES && !deletes) || key.ptr[8] != '_' || change == NULL) {
        return bad_record(reading, key, err);
    }
    reading->meta.revision = (int64_t)big_endian(key.ptr);
    if (value.len == 0 && !deletes) {
        return 0; /* etcdutl's --bump-revision leaves an empty record */
    }
    if (deletes) {
        change->mod_revision = reading->meta.revision;
    }
    if (change->mod_revision != reading->meta.revision ||
        deletes != (change->version == 0)) {
        return bad_record(reading, key, err);
    }
    return kv_import_change(reading->import, change, err);
}

/* The record has the fields of a grant request in the opposite order. Its third field,
 * the remaining TTL, is not needed: a restore restarts every lease. */
static int take_lease(struct reading *reading, struct slice key, struct slice value,
                      struct err *err)
{
    const Etcdserverpb__LeaseGrantRequest *swapped =
        decode(reading, &etcdserverpb__lease_grant_request__descriptor, value);

    if (swapped == NULL || key.len != 8 ||
        big_endian(key.ptr) != (uint64_t)swapped->ttl) {
        return bad_record(reading, key, err);
    }
    return kv_import_lease(reading->import, swapped->ttl, swapped->id, err);
}

static int take_user(struct reading *reading, struct slice key, struct slice value,
                     struct err *err)
{
    Authpb__User *user = decode(reading, &authpb__user__descriptor, value);
    char name[KEY_TEXT_MAX];

    if (user == NULL || !slice_eq(api_slice(user->name), key)) {
        return bad_record(reading, key, err);
    }
    if ((user->options == NULL || !user->options->no_password) &&
        !password_hash_valid(api_slice(user->password))) {
        kv_import_warn(
            reading->import,
            "user \"%s\" cannot log in with a password until you set a new "
            "one: kvd accepts only bcrypt hashes ($2a$, $2b$) of cost %d to %d",
            key_text(key, name), PASSWORD_COST_MIN, PASSWORD_COST_MAX);
    }
    return kv_import_user(reading->import, user, err);
}

static int take_role(struct reading *reading, struct slice key, struct slice value,
                     struct err *err)
{
    Authpb__Role *role = decode(reading, &authpb__role__descriptor, value);

    return role != NULL && slice_eq(api_slice(role->name), key)
               ? kv_import_role(reading->import, role, err)
               : bad_record(reading, key, err);
}

static int take_number(struct reading *reading, struct slice key, struct slice value,
                       uint64_t *out, struct err *err)
{
    if (value.len != sizeof(*out)) {
        return bad_record(reading, key, err);
    }
    *out = big_endian(value.ptr);
    return 0;
}

static int take_auth(struct reading *reading, struct slice key, struct slice value,
                     struct err *err)
{
    if (is(key, "authRevision")) {
        return take_number(reading, key, value, &reading->meta.auth_revision, err);
    }
    /* A damaged name must not turn authentication off. */
    if (!is(key, "authEnabled") || value.len != 1 || value.ptr[0] > 1) {
        return bad_record(reading, key, err);
    }
    reading->meta.auth_enabled = value.ptr[0] == 1;
    return 0;
}

/* Only etcd 3.6 and later write it. */
static int check_version(struct slice version, struct err *err)
{
    char text[KEY_TEXT_MAX];

    if (version.len >= 4 && memcmp(version.ptr, "3.", 2) == 0 && version.ptr[2] >= '4' &&
        version.ptr[2] <= '7' && version.ptr[3] == '.') {
        return 0;
    }
    return err_set(err, ERR_INVALID,
                   "written by etcd \"%s\", but kvd reads snapshots of 3.4 to 3.7; use "
                   "kvctl mirror instead",
                   key_text(version, text));
}

static int take_meta(struct reading *reading, struct slice key, struct slice value,
                     struct err *err)
{
    struct kv_import_meta *meta = &reading->meta;

    if (is(key, "consistent_index")) {
        return take_number(reading, key, value, &meta->index, err);
    }
    if (is(key, "term")) {
        return take_number(reading, key, value, &meta->term, err);
    }
    if (is(key, "storageVersion")) {
        return check_version(value, err);
    }
    if (!is(key, "scheduledCompactRev") && !is(key, "finishedCompactRev")) {
        return is(key, "confState") ? 0 : unknown_record(reading, key);
    }
    if (value.len != REVISION_BYTES) {
        return bad_record(reading, key, err);
    }
    /* A compaction that was only scheduled may have removed some versions already. */
    meta->compact_revision =
        i64_max(meta->compact_revision, (int64_t)big_endian(value.ptr));
    return 0;
}

static int take_alarm(struct reading *reading, struct slice key, struct slice value,
                      struct err *err)
{
    const Etcdserverpb__AlarmMember *alarm =
        decode(reading, &etcdserverpb__alarm_member__descriptor, key);

    if (alarm == NULL) {
        return bad_record(reading, key, err);
    }
    kv_import_warn(
        reading->import, "etcd member %" PRIx64 " had %s; the alarm is not restored",
        alarm->memberid,
        alarm->alarm == ETCDSERVERPB__ALARM_TYPE__CORRUPT
            ? "the alarm CORRUPT, so this data may be wrong"
        : alarm->alarm == ETCDSERVERPB__ALARM_TYPE__NOSPACE ? "the alarm NOSPACE"
                                                            : "an unknown alarm");
    return 0;
}

static const struct {
    const char *name;
    record_cb take;
} buckets[] = {
    {"alarm", take_alarm},    {"auth", take_auth}, {"authRoles", take_role},
    {"authUsers", take_user}, {"cluster", skip},   {"key", take_change},
    {"lease", take_lease},    {"members", skip},   {"members_removed", skip},
    {"meta", take_meta},
};

static int on_bucket(void *owner, struct slice name, struct err *err)
{
    struct reading *reading = owner;

    reading->hash = crc32c(reading->hash, name.ptr, name.len);
    reading->has_keys |= is(name, "key");
    reading->take = take_unknown_bucket;
    key_text(name, reading->bucket);
    for (size_t i = 0; i < ARRAY_LEN(buckets); i++) {
        if (is(name, buckets[i].name)) {
            reading->take = buckets[i].take;
        }
    }
    return 0;
}

static int on_record(void *owner, struct slice key, struct slice value, struct err *err)
{
    struct reading *reading = owner;

    reading->hash = crc32c(crc32c(reading->hash, key.ptr, key.len), value.ptr, value.len);
    arena_reset(&reading->arena);
    return reading->take(reading, key, value, err);
}

/* ---- the file ---- */

/* size excludes the SHA-256. */
static int compare_sha(int fd, uint64_t size, bool *matches, struct err *err)
{
    uint8_t *block = mem_alloc(MIB);
    EVP_MD_CTX *sha = EVP_MD_CTX_new();
    uint8_t found[EVP_MAX_MD_SIZE];
    uint8_t stored[SHA_BYTES];
    int rc = backup_read_at(fd, "SHA-256", stored, sizeof(stored), size, err);

    CHECK(sha != NULL && EVP_DigestInit_ex(sha, EVP_sha256(), NULL) == 1);
    for (uint64_t at = 0; rc == 0 && at < size; at += MIB) {
        size_t len = (size_t)u64_min(MIB, size - at);

        rc = backup_read_at(fd, "SHA-256", block, len, at, err);
        CHECK(rc != 0 || EVP_DigestUpdate(sha, block, len) == 1);
    }
    CHECK(EVP_DigestFinal_ex(sha, found, NULL) == 1);
    *matches = rc == 0 && memcmp(found, stored, sizeof(stored)) == 0;
    EVP_MD_CTX_free(sha);
    free(block);
    return rc;
}

static int check_sha(const struct etcd_snapshot *snapshot, const struct bolt *bolt,
                     uint64_t size, struct err *err)
{
    bool present = size % bolt->page_size == SHA_BYTES;
    bool matches = false;
    int rc = present ? compare_sha(snapshot->fd, size - SHA_BYTES, &matches, err) : 0;

    if (rc != 0 || matches) {
        return rc;
    }
    if (!snapshot->skip_hash_check) {
        return err_set(err, ERR_INVALID, "%s",
                       present ? "damaged: its SHA-256 does not match; use another copy"
                               : "it does not end with a SHA-256; if it was copied from "
                                 "member/snap/db, pass --skip-hash-check");
    }
    snapshot->warn(snapshot->owner,
                   present ? "the SHA-256 does not match, so keys or values may be wrong"
                           : "the file has no SHA-256, so damaged values go unnoticed; a "
                             "copy of member/snap/db may also lack the latest writes");
    return 0;
}

static int check_file(const struct etcd_snapshot *snapshot, struct bolt *bolt,
                      struct err *err)
{
    struct stat file;
    int rc;

    /* bbolt holds this lock while it has the file open for writing. */
    if (flock(snapshot->fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return err_set(err, ERR_BUSY,
                       "in use by a running etcd; stop it, or use etcdctl snapshot save");
    }
    if (fstat(snapshot->fd, &file) != 0) {
        return err_set(err, ERR_IO, "%s", strerror(errno));
    }
    if ((rc = bolt_read_meta(bolt, snapshot->fd, (uint64_t)file.st_size, err)) != 0 ||
        (rc = check_sha(snapshot, bolt, (uint64_t)file.st_size, err)) != 0) {
        return rc;
    }
    if (bolt->lost_meta) {
        snapshot->warn(snapshot->owner, "one of the two meta pages is damaged, so the "
                                        "latest changes may be missing");
    }
    return 0;
}

static int read_buckets(struct reading *reading, const struct bolt *bolt,
                        struct kv_imported *out, struct err *err)
{
    const struct bolt_visitor visitor = {on_bucket, on_record, reading};
    int rc = bolt_walk(bolt, &visitor, err);

    if (rc == 0 && !reading->has_keys) {
        rc = err_set(err, ERR_INVALID, "this bbolt database has no bucket \"key\"");
    }
    return rc == 0 ? kv_import_finish(reading->import, &reading->meta, out, err) : rc;
}

bool etcd_snapshot_detect(int fd)
{
    return bolt_detect(fd);
}

int etcd_snapshot_read(const struct etcd_snapshot *snapshot, struct env *env,
                       const char *path, struct etcd_contents *out, struct err *err)
{
    const struct kv_import_options options = {
        .env = env, .path = path, .warn = snapshot->warn, .owner = snapshot->owner};
    struct reading reading = {.meta.compact_revision = -1, .arena.max = 128 * MIB};
    struct bolt bolt = {0};
    int rc;

    if ((rc = check_file(snapshot, &bolt, err)) == 0 &&
        (rc = kv_import_open(&reading.import, &options, err)) == 0) {
        rc = read_buckets(&reading, &bolt, &out->state, err);
    }
    kv_import_close(reading.import);
    arena_close(&reading.arena);
    if (rc != 0) {
        return err_prefix(err, rc, "etcd snapshot %s", snapshot->name);
    }
    out->hash = reading.hash;
    out->size = bolt.n_pages * bolt.page_size;
    return 0;
}
