/* Maintenance/Snapshot: streams a backup of this member's state.
 *
 * The database copy, new or shared with another reader, is at least as recent as the
 * state when the call arrived. The bulk worker queue reads it block by block, or receives
 * blocks from the job that creates it, and the loop sends each block once the client has
 * received the previous one. The trailer (api/backup.h) and the SHA-256 follow. Once the
 * copy is complete the open file suffices, so a newer copy can replace it and members
 * that need a snapshot never wait for a slow client. The call fails if there is no disk
 * space for a copy, none is ready in time, or the client reads nothing for STALL_MS. Each
 * of up to LIMIT_BACKUPS calls holds two blocks in memory. */
#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>

#include "api/backup.h"
#include "api/bytes.h"
#include "base/check.h"
#include "base/crc.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/config/version.h"
#include "node/datadir/atomic_file.h"
#include "node/node_parts.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"

#define BLOB_SIZE (32 * KIB) /* as in etcd */
#define COPY_MS   300000     /* members receiving an older copy may take a while */
#define STALL_MS  300000

struct backup {
    struct call *call; /* NULL: the call ended; this is freed once unused */
    struct node *node;
    bool in_use;       /* poll_backup is using it */
    uint64_t at_least; /* minimum applied index */
    uint64_t copy;     /* ID of the copy in use; 0 if none, or complete and open */
    uint64_t due_ms;
    uint64_t began_ms;
    struct backup_about about; /* size 0: there is no copy yet */
    uint64_t total;            /* of the stream, without its SHA-256 */
    uint64_t sent;
    struct env_job job; /* reads the next part */
    bool working;
    struct disk_file *file; /* from here on: the job's while it runs, else the loop's */
    EVP_MD_CTX *sha;
    bool has_block; /* the block already holds the next part */
    uint64_t read;  /* bytes of the database */
    uint8_t *block;
    uint8_t *trailer; /* what follows the database */
    size_t trailer_size;
    struct slice part; /* not sent yet */
    int rc;
    struct err err;
};

static void backup_free(struct backup *backup)
{
    snapshot_source_close_file(&backup->node->snapshot_install.copy, backup->file);
    EVP_MD_CTX_free(backup->sha);
    free(backup->block);
    free(backup->trailer);
    backup->node->n_backups--;
    free(backup);
}

static void backup_drop(struct backup *backup)
{
    if (backup->call == NULL && !backup->working && !backup->in_use) {
        backup_free(backup);
    }
}

static void release_copy(struct backup *backup)
{
    snapshot_source_leave(&backup->node->snapshot_install.copy, backup->copy,
                          env_mono_ms(backup->node->env));
    backup->copy = 0;
}

static void on_close(struct call *call)
{
    struct backup *backup = call->owner;

    release_copy(backup);
    backup->call = NULL;
    backup_drop(backup);
}

/* ---- reading the next part, on the bulk worker ---- */

static int read_block(struct backup *backup)
{
    struct disk *disk = backup->node->env->disk;
    const char *path = backup->node->snapshot_install.copy.path;
    size_t len = (size_t)u64_min(BACKUP_BLOCK, backup->about.size - backup->read);
    ssize_t n;
    int rc;

    if (backup->file == NULL) {
        rc = disk->ops->open(disk, path, DISK_READ_ONLY, &backup->file);
        if (rc < 0) {
            return atomic_file_error(&backup->err, rc, "open", path);
        }
    }
    n = backup->has_block
            ? (ssize_t)len
            : disk_read_all(disk, backup->file, backup->block, len, backup->read);
    if (n != (ssize_t)len) {
        return atomic_file_error(&backup->err, n < 0 ? (int)n : -EIO, "read", path);
    }
    backup_sum_put(backup->trailer, backup->read / BACKUP_BLOCK,
                   crc32c(0, backup->block, len));
    backup->read += len;
    backup->part = slice_of(backup->block, len);
    return 0;
}

static void run_read(struct env_job *job)
{
    struct backup *backup = container_of(job, struct backup, job);

    if (backup->read < backup->about.size) {
        backup->rc = read_block(backup);
    } else {
        backup->part = slice_of(backup->trailer, backup->trailer_size);
    }
    if (backup->rc == 0) {
        CHECK(EVP_DigestUpdate(backup->sha, backup->part.ptr, backup->part.len) == 1);
    }
}

static void on_read(struct env_job *job)
{
    struct backup *backup = container_of(job, struct backup, job);

    backup->working = false;
    backup->node->n_backup_jobs--;
    backup_drop(backup);
}

/* Reads only whole blocks, and only once the copy contains them. */
static void read_more(struct backup *backup)
{
    struct snapshot_source *copy = &backup->node->snapshot_install.copy;
    uint64_t wanted = u64_min(backup->read + BACKUP_BLOCK, backup->about.size);

    backup->has_block =
        backup->copy != 0 && snapshot_source_take(copy, backup->read, &backup->block);
    if (backup->copy != 0 && !backup->has_block && copy->filled < wanted) {
        return;
    }
    backup->job = (struct env_job){.run = run_read, .done = on_read};
    backup->working = true;
    backup->node->n_backup_jobs++;
    env_submit(backup->node->env, ENV_LANE_BULK, &backup->job);
}

/* ---- event loop ---- */

static void begin(struct backup *backup)
{
    const struct node *node = backup->node;
    const struct snapshot_source *copy = &node->snapshot_install.copy;
    size_t sums = backup_sums_size(copy->of.size);

    backup->copy = copy->id;
    backup->about =
        snapshot_source_about(copy, node->members.cluster_id, node->members.self);
    backup->block = mem_alloc(BACKUP_BLOCK);
    backup->trailer_size = sums + BACKUP_ABOUT_SIZE;
    backup->trailer = mem_zero(backup->trailer_size);
    backup_about_write(&backup->about, backup->trailer + sums);
    backup->total = backup->about.size + backup->trailer_size;
    backup->sha = EVP_MD_CTX_new();
    CHECK(backup->sha != NULL && EVP_DigestInit_ex(backup->sha, EVP_sha256(), NULL) == 1);
}

/* Returns false if there is no copy yet or the call has ended. */
static bool find_copy(struct backup *backup, uint64_t now_ms)
{
    struct err err;
    int rc = snapshot_source_use(&backup->node->snapshot_install.copy, 0,
                                 backup->at_least, true, now_ms, &err);

    if (rc > 0) {
        begin(backup);
        backup->due_ms = now_ms + STALL_MS;
        return true;
    }
    if (rc < 0 && rc != ERR_BUSY) {
        call_fail_text(backup->call, GRPC_RESOURCE_EXHAUSTED, err.text);
    } else if (now_ms >= backup->due_ms) {
        call_fail_text(backup->call, GRPC_UNAVAILABLE,
                       "this member is too busy to take a snapshot");
    }
    return false;
}

static void send_blob(struct backup *backup, struct slice blob)
{
    Etcdserverpb__SnapshotResponse reply = ETCDSERVERPB__SNAPSHOT_RESPONSE__INIT;
    struct version_api api = version_api_of(backup->call->node->config->api_version);

    reply.remaining_bytes = backup->total - backup->sent;
    reply.blob = api_bytes(blob);
    reply.version = api.storage;
    call_send(backup->call, &reply.base);
}

/* Sends all of the part that was read, once the client has received most of the previous
 * one. Returns false until then. */
static bool send_part(struct backup *backup, uint64_t now_ms)
{
    if (!call_takes_more(backup->call)) {
        return false;
    }
    while (backup->part.len > 0 && backup->call != NULL) {
        size_t len = backup->part.len < BLOB_SIZE ? backup->part.len : BLOB_SIZE;
        struct slice blob = slice_of(backup->part.ptr, len);

        backup->part = slice_of(backup->part.ptr + len, backup->part.len - len);
        backup->sent += len;
        backup->due_ms = now_ms + STALL_MS;
        send_blob(backup, blob);
    }
    return true;
}

static void finish(struct backup *backup, uint64_t now_ms)
{
    uint8_t sha[EVP_MAX_MD_SIZE];

    CHECK(EVP_DigestFinal_ex(backup->sha, sha, NULL) == 1);
    send_blob(backup, slice_of(sha, BACKUP_SHA_SIZE));
    if (backup->call == NULL) {
        return;
    }
    log_info("backup-sent", "sent a backup to a client",
             LOG_TEXT("client", conn_address(backup->call->conn)),
             LOG_INT("revision", backup->about.revision),
             LOG_UINT("bytes", backup->total), LOG_UINT("ms", now_ms - backup->began_ms));
    self_notes_backup(backup->node);
    call_finish(backup->call);
}

/* Releases the copy once it is complete and open. Returns false if it was abandoned. */
static bool check_copy(struct backup *backup)
{
    const struct snapshot_source *copy = &backup->node->snapshot_install.copy;

    if (backup->copy == 0) {
        return true;
    }
    if (copy->id != backup->copy) {
        return false;
    }
    if (copy->state == COPY_WHOLE && backup->file != NULL) {
        release_copy(backup);
    }
    return true;
}

static void step(struct backup *backup, uint64_t now_ms)
{
    struct call *call = backup->call;

    if (backup->about.size == 0 && !find_copy(backup, now_ms)) {
        return;
    }
    if (backup->rc != 0) {
        call_fail_text(call, GRPC_INTERNAL, backup->err.text);
    } else if (!check_copy(backup)) {
        call_fail_text(call, GRPC_UNAVAILABLE, "could not take a snapshot");
    } else if (!send_part(backup, now_ms)) {
        if (now_ms >= backup->due_ms) {
            call_fail_text(call, GRPC_DEADLINE_EXCEEDED,
                           "the client stopped reading the backup");
        }
    } else if (backup->call != NULL && backup->sent < backup->total) {
        read_more(backup);
    } else if (backup->call != NULL) {
        finish(backup, now_ms);
    }
}

static void poll_backup(struct call *call)
{
    struct backup *backup = call->owner;

    if (!backup->working) {
        backup->in_use = true;
        step(backup, env_mono_ms(call->node->env));
        backup->in_use = false;
        backup_drop(backup);
    }
}

void rpc_snapshot(struct call *call)
{
    static const struct call_events events = {.on_close = on_close};
    struct node *node = call->node;
    struct backup *backup;

    if (node->n_backups >= LIMIT_BACKUPS) {
        limits_refuse(&node->metrics.limits, LIMIT_KIND_SNAPSHOTS);
        call_fail_text(call, GRPC_RESOURCE_EXHAUSTED,
                       "too many backups of this member are in progress");
        return;
    }
    backup = mem_zero(sizeof(*backup));
    node->n_backups++;
    backup->call = call;
    backup->node = node;
    backup->at_least = kv_applied_index(node->kv);
    backup->began_ms = env_mono_ms(node->env);
    backup->due_ms = backup->began_ms + COPY_MS;
    call->owner = backup;
    call->events = &events;
    call_wait(call, poll_backup);
}
