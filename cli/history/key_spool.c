#include "cli/history/key_spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/bytes.h"
#include "base/array.h"
#include "base/limits.h"
#include "base/mem.h"

#define MARK_BYTES (64 * KIB) /* between two marks */
#define PAGE_KEYS  4096

/* The key and the value follow. */
struct record {
    uint32_t key_len;
    uint32_t value_len;
    int64_t create_revision;
    int64_t mod_revision;
    int64_t version;
    int64_t lease;
};

static int fail(const struct key_spool *spool, const char *what, struct err *err)
{
    err_set(err, ERR_IO, "%s a temporary file in %s: %s; free space there, or set TMPDIR",
            what, spool->directory, strerror(errno));
    return ERR_IO;
}

/* ---- writing ---- */

int key_spool_open(struct key_spool *spool, const char *directory, struct err *err)
{
    char *path = mem_printf("%s/keys-XXXXXX", directory);
    int fd = mkostemp(path, O_CLOEXEC);
    int rc = 0;

    *spool = (struct key_spool){.directory = directory};
    if (fd < 0 || unlink(path) != 0 || (spool->file = fdopen(fd, "w+")) == NULL) {
        rc = fail(spool, "create", err);
    }
    if (rc != 0 && fd >= 0) {
        close(fd);
    }
    free(path);
    return rc;
}

static bool put(struct key_spool *spool, const void *bytes, size_t len)
{
    spool->size += len;
    return len == 0 || fwrite(bytes, len, 1, spool->file) == 1;
}

int key_spool_add(struct key_spool *spool, const Mvccpb__KeyValue *kv, struct err *err)
{
    const struct record record = {.key_len = (uint32_t)kv->key.len,
                                  .value_len = (uint32_t)kv->value.len,
                                  .create_revision = kv->create_revision,
                                  .mod_revision = kv->mod_revision,
                                  .version = kv->version,
                                  .lease = kv->lease};

    if (spool->n_marks == 0 ||
        spool->size >= spool->marks[spool->n_marks - 1] + MARK_BYTES) {
        spool->marks = array_grow_pow2(spool->marks, spool->n_marks, sizeof(uint64_t));
        spool->marks[spool->n_marks++] = spool->size;
    }
    spool->count++;
    return put(spool, &record, sizeof(record)) && put(spool, kv->key.data, kv->key.len) &&
                   put(spool, kv->value.data, kv->value.len)
               ? 0
               : fail(spool, "write", err);
}

int key_spool_flush(struct key_spool *spool, struct err *err)
{
    return fflush(spool->file) == 0 ? 0 : fail(spool, "write", err);
}

/* ---- reading ---- */

static bool get(struct key_spool *spool, size_t len, struct arena *arena,
                ProtobufCBinaryData *out)
{
    *out = (ProtobufCBinaryData){.len = len, .data = arena_alloc(arena, len + 1)};
    return len == 0 || fread(out->data, len, 1, spool->file) == 1;
}

/* Leaves the file at the record's value. */
static bool get_key(struct key_spool *spool, struct record *record, struct arena *arena,
                    ProtobufCBinaryData *key)
{
    return fread(record, sizeof(*record), 1, spool->file) == 1 &&
           get(spool, record->key_len, arena, key);
}

static uint64_t size_of(const struct record *record)
{
    return sizeof(*record) + record->key_len + record->value_len;
}

/* Sets *before if the record at the offset has a smaller key, and *next to its end. */
static bool compare_at(struct key_spool *spool, uint64_t offset, struct slice key,
                       struct arena *arena, bool *before, uint64_t *next)
{
    struct arena_mark mark = arena_mark(arena);
    ProtobufCBinaryData found;
    struct record record;

    if (fseeko(spool->file, (off_t)offset, SEEK_SET) != 0 ||
        !get_key(spool, &record, arena, &found)) {
        return false;
    }
    *before = slice_cmp(api_slice(found), key) < 0;
    *next = offset + size_of(&record);
    arena_rewind(arena, mark);
    return true;
}

/* Moves to the first record whose key is not smaller. */
static bool seek(struct key_spool *spool, struct slice key, struct arena *arena,
                 uint64_t *offset)
{
    size_t low = 0;
    size_t high = spool->n_marks;
    bool before = true;
    uint64_t next;

    *offset = 0;
    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (!compare_at(spool, spool->marks[middle], key, arena, &before, &next)) {
            return false;
        }
        if (before) {
            *offset = next;
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (before = true; before && *offset < spool->size;) {
        if (!compare_at(spool, *offset, key, arena, &before, &next)) {
            return false;
        }
        *offset = before ? next : *offset;
    }
    return fseeko(spool->file, (off_t)*offset, SEEK_SET) == 0;
}

static bool is_in_range(const Etcdserverpb__RangeRequest *request, struct slice key)
{
    struct slice end = api_slice(request->range_end);

    if (end.len == 0) {
        return slice_eq(key, api_slice(request->key));
    }
    return (end.len == 1 && end.ptr[0] == 0) || slice_cmp(key, end) < 0;
}

int key_spool_range(struct key_spool *spool, const Etcdserverpb__RangeRequest *request,
                    struct arena *arena, Etcdserverpb__RangeResponse **out,
                    struct err *err)
{
    Etcdserverpb__RangeResponse *page = arena_alloc(arena, sizeof(*page));
    size_t limit = request->limit > 0 && request->limit < PAGE_KEYS
                       ? (size_t)request->limit
                       : PAGE_KEYS;
    uint64_t first;

    etcdserverpb__range_response__init(page);
    page->kvs = arena_alloc(arena, limit * sizeof(Mvccpb__KeyValue *));
    if (!seek(spool, api_slice(request->key), arena, &first)) {
        return fail(spool, "read", err);
    }
    for (uint64_t offset = first; offset < spool->size;) {
        Mvccpb__KeyValue *kv = arena_alloc(arena, sizeof(*kv));
        struct record record;

        mvccpb__key_value__init(kv);
        if (!get_key(spool, &record, arena, &kv->key)) {
            return fail(spool, "read", err);
        }
        if (!is_in_range(request, api_slice(kv->key))) {
            break;
        }
        if (page->n_kvs == limit || offset - first >= LIMIT_RANGE_BYTES) {
            page->more = true;
            break;
        }
        if (!get(spool, record.value_len, arena, &kv->value)) {
            return fail(spool, "read", err);
        }
        kv->create_revision = record.create_revision;
        kv->mod_revision = record.mod_revision;
        kv->version = record.version;
        kv->lease = record.lease;
        page->kvs[page->n_kvs++] = kv;
        offset += size_of(&record);
    }
    page->count = (int64_t)page->n_kvs;
    *out = page;
    return 0;
}

void key_spool_close(struct key_spool *spool)
{
    if (spool->file != NULL) {
        fclose(spool->file);
    }
    free(spool->marks);
    *spool = (struct key_spool){0};
}
