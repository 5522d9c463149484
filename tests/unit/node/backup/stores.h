/* A store, its snapshot as a member creates it, and the backup's metadata. */
#ifndef KVD_TESTS_UNIT_NODE_BACKUP_STORES_H
#define KVD_TESTS_UNIT_NODE_BACKUP_STORES_H

#include "api/backup.h"
#include "tests/unit/kv/copying.h"
#include "tests/unit/node/backup/folders.h"

static struct fixture fx;
static struct backup_about about;
static const char *copied;

static inline void store_copy(void)
{
    struct kv_copy copy;

    copied = copy_path(&fx);
    copy_make(&fx, copied, &copy);
    about = (struct backup_about){
        .taken_ms = 1798045093042,
        .cluster = 1,
        .member = 2,
        .index = copy.index,
        .term = copy.term,
        .revision = copy.revision,
        .keys = copy.keys,
        .hash = copy.hash,
        .size = copy.size,
    };
}

static inline void store_make(void)
{
    folder_make();
    fixture_open(&fx);
    for (int i = 0; i < 50; i++) {
        char key[8];

        snprintf(key, sizeof(key), "k%d", i);
        put(&fx, key, "value");
    }
    store_copy();
}

static inline void store_remove(void)
{
    copy_remove(copied);
    fixture_close(&fx);
    folder_remove();
}

/* Damages a byte of a value in the file. */
static inline void damage(const char *path)
{
    static uint8_t bytes[4 * 1024 * 1024];
    FILE *file = fopen(path, "r+");
    size_t len = fread(bytes, 1, sizeof(bytes), file);
    uint8_t *at = memmem(bytes, len, "k7value", 7);

    cr_assert_not_null(at);
    fseek(file, at + 3 - bytes, SEEK_SET);
    fputc('A', file);
    fclose(file);
}

#endif
