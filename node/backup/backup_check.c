/* Checks that the file begins as a database, that its trailer gives the right length, and
 * that the block checksums and the final SHA-256 match. Errors distinguish a foreign,
 * truncated or modified file and give the offset. */
#include "node/backup/backup_check.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/mem.h"
#include "base/minmax.h"

#define END_SIZE (BACKUP_ABOUT_SIZE + BACKUP_SHA_SIZE)

int backup_read_at(int fd, const char *path, void *bytes, size_t len, uint64_t offset,
                   struct err *err)
{
    size_t done = 0;

    while (done < len) {
        ssize_t n =
            pread(fd, (uint8_t *)bytes + done, len - done, (off_t)(offset + done));

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n <= 0) {
            return err_set(err, ERR_IO, "%s: read at offset %" PRIu64 ": %s", path,
                           offset + done,
                           n < 0 ? strerror(errno) : "unexpected end of file");
        }
        done += (size_t)n;
    }
    return 0;
}

/* ---- file type ---- */

#define OR_PIPE    " it first, or use the --pipe option of a restore or recovery"
#define ENCRYPTED  "encrypted; decrypt" OR_PIPE
#define COMPRESSED "compressed; decompress" OR_PIPE

/* Signatures of other formats that are sometimes mistaken for a backup. */
static const struct {
    size_t offset;
    const char *bytes;
    size_t len;
    const char *what;
} other_formats[] = {
    {16, "\xed\xda\x0c\xed", 4,
     "an etcd snapshot; convert it with kvctl snapshot restore first"},
    {0, "age-encryption.org/", 19, ENCRYPTED},
    {0, "-----BEGIN AGE", 14, ENCRYPTED},
    {0, "\x1f\x8b", 2, COMPRESSED},
    {0, "\x28\xb5\x2f\xfd", 4, COMPRESSED},
};

static int check_start(const char *path, const uint8_t start[32], struct err *err)
{
    static const char sqlite[] = "SQLite format 3";

    for (size_t i = 0; i < ARRAY_LEN(other_formats); i++) {
        if (memcmp(start + other_formats[i].offset, other_formats[i].bytes,
                   other_formats[i].len) == 0) {
            return err_set(err, ERR_INVALID, "%s is %s (detected at offset %zu)", path,
                           other_formats[i].what, other_formats[i].offset);
        }
    }
    return memcmp(start, sqlite, sizeof(sqlite)) == 0
               ? 0
               : err_set(
                     err, ERR_INVALID,
                     "%s is not a kvd backup or an etcd snapshot (detected at offset 0)",
                     path);
}

/* The page size times the page count, from SQLite's header. A page size of 1 is 65536. */
static uint64_t database_size(const uint8_t start[32])
{
    uint64_t page = (uint64_t)start[16] << 8 | (uint64_t)start[17] << 16;
    uint64_t pages = 0;

    for (size_t i = 28; i < 32; i++) {
        pages = pages << 8 | start[i];
    }
    return page * pages;
}

/* Fails if the trailer is missing or does not match the file's size. */
static int check_trailer(int fd, const char *path, const uint8_t start[32], uint64_t size,
                         struct backup_about *about, struct err *err)
{
    uint8_t text[BACKUP_ABOUT_SIZE];
    int rc = backup_read_at(fd, path, text, sizeof(text), size - END_SIZE, err);

    if (rc != 0) {
        return rc;
    }
    if (!backup_about_read(about, text)) {
        if (size == database_size(start)) {
            return err_set(err, ERR_INVALID,
                           "%s is a database without a backup trailer; to restore a "
                           "member's data, pass its data directory to kvd init --from",
                           path);
        }
        return err_set(
            err, ERR_INVALID,
            "%s is truncated at offset %" PRIu64
            ", or damaged shortly before it: the backup trailer is missing or invalid",
            path, size);
    }
    if (about->size + backup_sums_size(about->size) + END_SIZE != size) {
        return err_set(err, ERR_INVALID,
                       "%s is %" PRIu64 " bytes long, but its trailer specifies %" PRIu64,
                       path, size,
                       about->size + backup_sums_size(about->size) + END_SIZE);
    }
    return 0;
}

/* ---- checksums ---- */

static int check_blocks(int fd, const char *path, const struct backup_about *about,
                        const uint8_t *sums, uint8_t *block, EVP_MD_CTX *sha,
                        struct err *err)
{
    for (uint64_t at = 0; at < about->size; at += BACKUP_BLOCK) {
        size_t len = (size_t)u64_min(BACKUP_BLOCK, about->size - at);
        int rc = backup_read_at(fd, path, block, len, at, err);

        if (rc != 0) {
            return rc;
        }
        if (crc32c(0, block, len) != backup_sum_get(sums, at / BACKUP_BLOCK)) {
            return err_set(err, ERR_INVALID,
                           "%s is damaged between offsets %" PRIu64 " and %" PRIu64, path,
                           at, at + len);
        }
        CHECK(EVP_DigestUpdate(sha, block, len) == 1);
    }
    return 0;
}

static int check_all(int fd, const char *path, const struct backup_about *about,
                     struct err *err)
{
    size_t rest_size = backup_sums_size(about->size) + END_SIZE;
    uint8_t *rest = mem_alloc(rest_size);
    uint8_t *block = mem_alloc(BACKUP_BLOCK);
    EVP_MD_CTX *sha = EVP_MD_CTX_new();
    uint8_t found[EVP_MAX_MD_SIZE];
    int rc = backup_read_at(fd, path, rest, rest_size, about->size, err);

    CHECK(sha != NULL && EVP_DigestInit_ex(sha, EVP_sha256(), NULL) == 1);
    if (rc == 0) {
        rc = check_blocks(fd, path, about, rest, block, sha, err);
    }
    if (rc == 0) {
        CHECK(EVP_DigestUpdate(sha, rest, rest_size - BACKUP_SHA_SIZE) == 1);
        CHECK(EVP_DigestFinal_ex(sha, found, NULL) == 1);
        if (memcmp(found, rest + rest_size - BACKUP_SHA_SIZE, BACKUP_SHA_SIZE) != 0) {
            rc = err_set(err, ERR_INVALID, "%s is damaged after offset %" PRIu64, path,
                         about->size);
        }
    }
    EVP_MD_CTX_free(sha);
    free(block);
    free(rest);
    return rc;
}

int backup_check(int fd, const char *path, struct backup_about *out, struct err *err)
{
    uint8_t start[32] = {0};
    struct stat file;
    int rc;

    if (fstat(fd, &file) != 0) {
        return err_set(err, ERR_IO, "%s: %s", path, strerror(errno));
    }
    if (!S_ISREG(file.st_mode)) {
        return err_set(err, ERR_INVALID, "%s is not a regular file", path);
    }
    rc = backup_read_at(fd, path, start,
                        (size_t)u64_min(sizeof(start), (uint64_t)file.st_size), 0, err);
    if (rc == 0) {
        rc = check_start(path, start, err);
    }
    if (rc == 0 && file.st_size <= END_SIZE) {
        rc = err_set(err, ERR_INVALID, "%s is truncated at offset %" PRIu64, path,
                     (uint64_t)file.st_size);
    }
    if (rc == 0) {
        rc = check_trailer(fd, path, start, (uint64_t)file.st_size, out, err);
    }
    return rc == 0 ? check_all(fd, path, out, err) : rc;
}
