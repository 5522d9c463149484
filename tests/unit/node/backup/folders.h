/* A temporary directory under build/ for backup tests. */
#ifndef KVD_TESTS_UNIT_NODE_BACKUP_FOLDERS_H
#define KVD_TESTS_UNIT_NODE_BACKUP_FOLDERS_H

#include <criterion/criterion.h>
#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "node/backup/backup_status.h"

static char folder[64];
static struct err err;

static inline void folder_make(void)
{
    signal(SIGPIPE, SIG_IGN); /* as in every backup writer */
    mkdir("build", 0777);
    mkdir("build/backup-tests", 0777);
    snprintf(folder, sizeof(folder), "build/backup-tests/XXXXXX");
    cr_assert_not_null(mkdtemp(folder));
}

static inline void folder_remove(void)
{
    char command[128];

    snprintf(command, sizeof(command), "rm -rf %s", folder);
    cr_assert_eq(system(command), 0);
}

/* Returns a path in it, valid during the next three calls. */
static inline const char *in_folder(const char *name)
{
    static char paths[4][256];
    static int next;
    char *path = paths[next++ % 4];

    snprintf(path, sizeof(paths[0]), "%s/%s", folder, name);
    return path;
}

static inline void file_make(const char *name, const char *text)
{
    FILE *file = fopen(in_folder(name), "w");

    cr_assert_not_null(file);
    fputs(text, file);
    fclose(file);
}

static inline bool file_is(const char *name, const char *text)
{
    char found[256] = "";
    FILE *file = fopen(in_folder(name), "r");

    if (file == NULL) {
        return false;
    }
    found[fread(found, 1, sizeof(found) - 1, file)] = '\0';
    fclose(file);
    return strcmp(found, text) == 0;
}

static inline size_t files_in_folder(void)
{
    DIR *dir = opendir(folder);
    size_t n = 0;

    while (readdir(dir) != NULL) {
        n++;
    }
    closedir(dir);
    return n - 2;
}

static inline void expect_same(const struct backup_record *a,
                               const struct backup_record *b)
{
    cr_expect_eq(a->taken_ms, b->taken_ms);
    cr_expect_eq(a->index, b->index);
    cr_expect_eq(a->revision, b->revision);
    cr_expect_eq(a->hash, b->hash);
    cr_expect_eq(a->keys, b->keys);
    cr_expect_eq(a->bytes, b->bytes);
    cr_expect_eq(a->took_ms, b->took_ms);
    cr_expect_eq(a->proof, b->proof);
    cr_expect_eq(a->proven_ms, b->proven_ms);
    cr_expect_eq(a->proof_took_ms, b->proof_took_ms);
}

#endif
