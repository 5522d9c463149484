#include "node/backup/backup_check.h"

#include <criterion/criterion.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc.h"
#include "base/mem.h"

#define SIZE  (2 * BACKUP_BLOCK + 4096)
#define WHOLE (SIZE + 512 + BACKUP_ABOUT_SIZE + BACKUP_SHA_SIZE)

static uint8_t *file;
static struct err err;

/* A backup of a database with meaningless pages. */
static void set_up(void)
{
    struct backup_about about = {.revision = 12, .keys = 3, .size = SIZE};
    unsigned len;

    file = mem_zero(WHOLE);
    for (size_t i = 0; i < SIZE; i++) {
        file[i] = (uint8_t)(i * 7 + i / 4096);
    }
    strcpy((char *)file, "SQLite format 3");
    for (size_t at = 0; at < SIZE; at += BACKUP_BLOCK) {
        size_t len_of = SIZE - at < BACKUP_BLOCK ? SIZE - at : BACKUP_BLOCK;

        backup_sum_put(file + SIZE, at / BACKUP_BLOCK, crc32c(0, file + at, len_of));
    }
    backup_about_write(&about, file + SIZE + 512);
    cr_assert(EVP_Digest(file, WHOLE - BACKUP_SHA_SIZE, file + WHOLE - BACKUP_SHA_SIZE,
                         &len, EVP_sha256(), NULL) == 1);
}

static void tear_down(void)
{
    free(file);
}

TestSuite(backup_check, .init = set_up, .fini = tear_down);

static int check(size_t len)
{
    struct backup_about about;
    FILE *copy = tmpfile();
    int rc;

    cr_assert_eq(fwrite(file, 1, len, copy), len);
    cr_assert_eq(fflush(copy), 0);
    err = (struct err){0};
    rc = backup_check(fileno(copy), "b.db", &about, &err);
    fclose(copy);
    return rc;
}

static void refused(size_t len, const char *text)
{
    cr_assert_eq(check(len), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, text), "%s", err.text);
}

Test(backup_check, an_intact_backup_passes)
{
    cr_assert_eq(check(WHOLE), 0, "%s", err.text);
}

Test(backup_check, a_whole_database_is_not_called_truncated)
{
    memcpy(file + 16, (uint8_t[]){0x10, 0}, 2);    /* the page size */
    memcpy(file + 28, (uint8_t[]){0, 0, 2, 1}, 4); /* the page count */
    refused(SIZE, "pass its data directory");
    refused(SIZE - 4096, "is truncated");
}

Test(backup_check, damage_is_reported_with_its_offset)
{
    file[BACKUP_BLOCK + 77] ^= 1;
    refused(WHOLE, "between offsets 1048576 and 2097152");
    file[BACKUP_BLOCK + 77] ^= 1;
    file[WHOLE - 1] ^= 1;
    refused(WHOLE, "after offset 2101248");
}

Test(backup_check, a_truncated_backup_is_rejected)
{
    static const size_t lens[] = {16,         100,         4096,     SIZE,
                                  SIZE + 544, WHOLE - 512, WHOLE - 1};

    for (size_t i = 0; i < ARRAY_LEN(lens); i++) {
        char where[40];

        snprintf(where, sizeof(where), "truncated at offset %zu", lens[i]);
        refused(lens[i], where);
    }
}

Test(backup_check, other_formats_are_identified)
{
    refused(0, "not a kvd backup");
    strcpy((char *)file, "age-encryption.org/v1");
    refused(WHOLE, "encrypted; decrypt it first");
    memset(file, 0, 32);
    strcpy((char *)file + 16, "\xed\xda\x0c\xed");
    refused(WHOLE, "an etcd snapshot");
}
