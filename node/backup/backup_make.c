/* Writes the snapshot block by block with its checksums, trailer and SHA-256
 * (api/backup.h). Once synced, the file is read back, through the reverse of
 * --backup-pipe if there is one, and compared byte for byte. It is then opened as a
 * database, and each row is checked against its checksum and all rows against the
 * member's state hash at that index. Only then is the result recorded beside the file and
 * the file renamed, so every named backup is verified. A failure at any step leaves
 * nothing behind. */
#include "node/backup/backup_make.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/digest.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv.h"
#include "node/backup/backup_name.h"
#include "node/backup/backup_write.h"
#include "node/datadir/atomic_file.h"

struct making {
    const struct backup_make *make;
    char *path;
    struct backup_write write;
    sigset_t mask;
    EVP_MD_CTX *sha;
    struct digest *digest; /* of all that was written */
    uint64_t total;
    uint8_t *block;
};

static int64_t clock_ms(clockid_t clock)
{
    struct timespec now;

    clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* ---- written ---- */

static int put(struct making *making, const void *bytes, size_t len, struct err *err)
{
    CHECK(EVP_DigestUpdate(making->sha, bytes, len) == 1);
    digest_add(making->digest, bytes, len);
    making->total += len;
    return backup_write_bytes(&making->write, slice_of(bytes, len), err);
}

static int put_database(struct making *making, uint8_t *sums, struct err *err)
{
    const struct backup_make *make = making->make;
    uint64_t size = make->about.size;
    struct disk_file *copy;
    int rc = make->disk->ops->open(make->disk, make->copy, DISK_READ_ONLY, &copy);

    if (rc < 0) {
        return atomic_file_error(err, rc, "open", make->copy);
    }
    for (uint64_t at = 0; rc == 0 && at < size; at += BACKUP_BLOCK) {
        size_t len = (size_t)u64_min(BACKUP_BLOCK, size - at);
        ssize_t n = disk_read_all(make->disk, copy, making->block, len, at);

        if (n != (ssize_t)len) {
            rc = atomic_file_error(err, n < 0 ? (int)n : -EIO, "read", make->copy);
        } else {
            backup_sum_put(sums, at / BACKUP_BLOCK, crc32c(0, making->block, len));
            rc = put(making, making->block, len, err);
        }
    }
    make->disk->ops->close(copy);
    return rc;
}

static int put_all(struct making *making, struct err *err)
{
    const struct backup_make *make = making->make;
    size_t sums_size = backup_sums_size(make->about.size);
    uint8_t *end = mem_zero(sums_size + BACKUP_ABOUT_SIZE);
    uint8_t sha[EVP_MAX_MD_SIZE];
    int rc = put_database(making, end, err);

    backup_about_write(&make->about, end + sums_size);
    if (rc == 0) {
        rc = put(making, end, sums_size + BACKUP_ABOUT_SIZE, err);
    }
    free(end);
    if (rc == 0) {
        CHECK(EVP_DigestFinal_ex(making->sha, sha, NULL) == 1);
        digest_add(making->digest, sha, BACKUP_SHA_SIZE);
        making->total += BACKUP_SHA_SIZE;
        rc = backup_write_bytes(&making->write, slice_of(sha, BACKUP_SHA_SIZE), err);
    }
    return backup_write_end(&making->write, rc, err);
}

/* ---- read back ---- */

static int compare(struct making *making, int from, struct err *err)
{
    struct digest *digest = digest_new();
    uint64_t total = 0;
    ssize_t n;

    while ((n = read(from, making->block, BACKUP_BLOCK)) != 0) {
        if (n < 0 && errno != EINTR) {
            break;
        }
        digest_add(digest, making->block, n > 0 ? (size_t)n : 0);
        total += n > 0 ? (uint64_t)n : 0;
    }
    if (n == 0 && (total != making->total ||
                   digest_value(digest) != digest_value(making->digest))) {
        err_set(err, ERR_CORRUPT,
                "%s: the %" PRIu64 " bytes read back differ from what was written",
                making->path, total);
    } else if (n < 0) {
        err_set(err, ERR_IO, "%s: read back: %s", making->path, strerror(errno));
    } else {
        err->code = 0;
    }
    digest_free(digest);
    return err->code;
}

/* From the disk, as far as the system lets us choose. */
static int read_back(struct making *making, struct err *err)
{
    const char *command = making->make->pipe_back;
    int file = making->write.file;
    struct backup_pipe pipe;
    struct err why;
    int from;
    int rc;

    posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
    if (lseek(file, 0, SEEK_SET) != 0) {
        return err_set(err, ERR_IO, "%s: %s", making->path, strerror(errno));
    }
    if (making->make->pipe == NULL) {
        return compare(making, file, err);
    }
    rc = backup_pipe_open(&pipe, command, file, -1, &making->mask, &from, err);
    if (rc != 0) {
        return rc;
    }
    rc = compare(making, from, err);
    close(from);
    if (backup_pipe_close(&pipe, &why) != 0) {
        *err = why;
        rc = why.code;
    }
    return rc;
}

/* The file itself is the database, unless a command made something else of it, which was
 * compared with the copy then. */
static int prove(struct making *making, struct err *err)
{
    const struct backup_make *make = making->make;
    const struct backup_about *about = &make->about;
    const struct kv_verify how = {
        .disk = make->disk,
        .path = make->pipe == NULL ? making->write.part : make->copy,
    };
    struct kv_contents found;
    int rc = kv_verify(&how, &found, err);

    if (rc == 0 && (found.applied_index != about->index || found.hash != about->hash ||
                    found.revision != about->revision)) {
        rc = err_set(err, ERR_CORRUPT,
                     "%s: the test restore has state hash %016" PRIx64
                     ", but the member had %016" PRIx64,
                     making->path, found.hash, about->hash);
    }
    return rc;
}

static int make_and_prove(struct making *making, struct backup_record *out,
                          struct err *err)
{
    const struct backup_make *make = making->make;
    bool readable = make->pipe == NULL || make->pipe_back != NULL;
    int64_t began_ms = clock_ms(CLOCK_MONOTONIC);
    struct stat file;
    int rc =
        backup_write_open(&making->write, making->path, make->pipe, &making->mask, err);

    if (rc != 0 || (rc = put_all(making, err)) != 0) {
        return rc;
    }
    if (fstat(making->write.file, &file) != 0 || file.st_size == 0) {
        return err_set(err, ERR_INVALID, "%s: the command produced no output",
                       making->path);
    }
    out->bytes = (uint64_t)file.st_size;
    out->took_ms = (uint64_t)(clock_ms(CLOCK_MONOTONIC) - began_ms);
    began_ms = clock_ms(CLOCK_MONOTONIC);
    if ((readable && (rc = read_back(making, err)) != 0) ||
        (rc = prove(making, err)) != 0) {
        return rc;
    }
    out->proof = readable ? BACKUP_PROOF_WHOLE : BACKUP_PROOF_BEFORE;
    out->proof_took_ms = (uint64_t)(clock_ms(CLOCK_MONOTONIC) - began_ms);
    out->proven_ms = clock_ms(CLOCK_REALTIME);
    return 0;
}

int backup_make(const struct backup_make *make, struct backup_record *out,
                struct err *err)
{
    const struct backup_about *about = &make->about;
    const struct backup_name name = {
        .kind = BACKUP_STATE,
        .piped = make->pipe != NULL,
        .at_ms = about->taken_ms,
        .revision = about->revision,
        .index = about->index,
    };
    struct making making = {.make = make};
    char text[BACKUP_NAME_MAX];
    int rc;

    *out = (struct backup_record){
        .taken_ms = about->taken_ms,
        .index = about->index,
        .revision = about->revision,
        .hash = about->hash,
        .keys = about->keys,
    };
    backup_name_write(&name, text);
    making.path = mem_printf("%s/%s", make->folder, text);
    making.block = mem_alloc(BACKUP_BLOCK);
    making.digest = digest_new();
    making.sha = EVP_MD_CTX_new();
    CHECK(making.sha != NULL && EVP_DigestInit_ex(making.sha, EVP_sha256(), NULL) == 1);
    sigemptyset(&making.mask);
    rc = make_and_prove(&making, out, err);
    if (rc == 0) {
        rc = backup_record_save(out, make->disk, make->folder, text, err);
    }
    if (rc == 0) {
        rc = backup_write_keep(&making.write, err);
    }
    backup_write_close(&making.write);
    EVP_MD_CTX_free(making.sha);
    digest_free(making.digest);
    free(making.block);
    free(making.path);
    return rc;
}
