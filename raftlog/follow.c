/* Reads records sequentially; at the end of a segment, the next segment is named after
 * the next index. If the record is in neither place (at the first read, or because the
 * log continued elsewhere), the segment that contains the index is found by name and
 * scanned from its start. Fails if the entry is gone or on a disk error. */
#include "raftlog/follow.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"
#include "raftlog/disk/files.h"
#include "raftlog/disk/record.h"
#include "raftlog/disk/segment.h"

#define WINDOW (256 * KIB) /* bytes per read */

void raftlog_follow_open(struct raftlog_follow *follow, struct disk *disk,
                         const char *data_dir, uint64_t next)
{
    *follow = (struct raftlog_follow){
        .next = next, .disk = disk, .dir = mem_printf("%s/log", data_dir)};
}

void raftlog_follow_until(struct raftlog_follow *follow, uint64_t until)
{
    follow->until = until;
    follow->len = 0;
}

static void close_file(struct raftlog_follow *follow)
{
    if (follow->file != NULL) {
        follow->disk->ops->close(follow->file);
        follow->file = NULL;
    }
    free(follow->path);
    follow->path = NULL;
    follow->len = 0;
}

void raftlog_follow_close(struct raftlog_follow *follow)
{
    close_file(follow);
    free(follow->dir);
    free(follow->bytes);
    *follow = (struct raftlog_follow){0};
}

/* ---- records ---- */

/* Reads len bytes from the next record on, or fewer at the end of the file. */
static int fill(struct raftlog_follow *follow, size_t len, struct err *err)
{
    if (len > follow->capacity) {
        free(follow->bytes);
        follow->bytes = mem_alloc(len);
        follow->capacity = len;
    }
    follow->from = follow->offset;
    follow->len = 0;
    return files_read(follow->disk, follow->file, follow->path, follow->bytes, len,
                      follow->from, &follow->len, err);
}

static bool decode(const struct raftlog_follow *follow, struct raftlog_entry *out)
{
    size_t at = (size_t)(follow->offset - follow->from);
    uint32_t place;

    return follow->offset >= follow->from && at < follow->len &&
           record_decode(follow->bytes + at, follow->len - at, follow->salt, out, &place);
}

/* Returns 1 if there is a record at the offset, 0 if not, or an error. */
static int read_record(struct raftlog_follow *follow, struct raftlog_entry *out,
                       struct err *err)
{
    size_t size;
    int rc;

    if (decode(follow, out)) {
        return 1;
    }
    rc = fill(follow, WINDOW, err);
    if (rc != 0 || decode(follow, out)) {
        return rc != 0 ? rc : 1;
    }
    size = follow->len < RECORD_HEADER_SIZE ? 0 : record_claimed_len(follow->bytes);
    if (size > LIMIT_ENTRY_BYTES || record_size(size) <= follow->len || size == 0) {
        return 0;
    }
    rc = fill(follow, record_size(size), err);
    return rc != 0 ? rc : decode(follow, out);
}

/* ---- files ---- */

/* Returns 1 if the segment was opened, 0 if it does not exist, or an error. */
static int open_file(struct raftlog_follow *follow, uint64_t first, struct err *err)
{
    uint8_t bytes[SEGMENT_HEADER_SIZE];
    struct segment_header header = {0};
    size_t got = 0;
    int rc;

    close_file(follow);
    follow->path = segment_path(follow->dir, first);
    rc = follow->disk->ops->open(follow->disk, follow->path, DISK_READ_ONLY,
                                 &follow->file);
    if (rc == -ENOENT) {
        return 0;
    }
    if (rc < 0) {
        return files_fail(err, rc, "open", follow->path);
    }
    rc = files_read(follow->disk, follow->file, follow->path, bytes, sizeof(bytes), 0,
                    &got, err);
    if (rc == 0 && (got < sizeof(bytes) || !segment_decode_header(bytes, &header) ||
                    header.first != first)) {
        rc = err_set(err, ERR_IO, "%s: the header at offset 0 is damaged", follow->path);
    }
    follow->salt = rc == 0 ? header.salt : 0;
    follow->offset = SEGMENT_HEADER_SIZE;
    return rc == 0 ? 1 : rc;
}

struct search {
    uint64_t wanted;
    uint64_t first; /* first index of the best segment so far; 0 if none */
};

static bool visit_name(void *owner, const char *name)
{
    struct search *search = owner;
    uint64_t first;

    if (segment_parse_name(name, &first) && first <= search->wanted &&
        first > search->first) {
        search->first = first;
    }
    return true;
}

/* Returns 1 with the entry follow->next, 0 if the log lacks it, or an error. */
static int find(struct raftlog_follow *follow, struct raftlog_entry *out, struct err *err)
{
    struct search search = {.wanted = follow->next};
    int rc = follow->disk->ops->list(follow->disk, follow->dir, visit_name, &search);

    if (rc < 0) {
        return files_fail(err, rc, "read directory", follow->dir);
    }
    rc = search.first != 0 ? open_file(follow, search.first, err) : 0;
    while (rc == 1 && (rc = read_record(follow, out, err)) == 1 &&
           out->index < follow->next) {
        follow->offset += record_size(out->payload.len);
    }
    return rc == 1 ? out->index == follow->next : rc;
}

int raftlog_follow_next(struct raftlog_follow *follow, struct raftlog_entry *out,
                        struct err *err)
{
    int rc;

    if (follow->next > follow->until) {
        return 0;
    }
    rc = follow->file != NULL ? read_record(follow, out, err) : 0;
    if (rc == 0) {
        rc = open_file(follow, follow->next, err);
        rc = rc == 1 ? read_record(follow, out, err) : rc;
    }
    if (rc == 0 || (rc == 1 && out->index != follow->next)) {
        rc = find(follow, out, err);
    }
    if (rc != 1) {
        close_file(follow);
        return rc < 0 ? rc
                      : err_set(err, ERR_NOT_FOUND, "%s does not contain entry %" PRIu64,
                                follow->dir, follow->next);
    }
    follow->offset += record_size(out->payload.len);
    follow->next++;
    return 1;
}
