#include "api/backup.h"

#include <criterion/criterion.h>
#include <string.h>

static const struct backup_about about = {
    .taken_ms = 1766500000123,
    .cluster = 0xfd44ab0b2e9340f8,
    .member = 1,
    .index = UINT64_MAX,
    .term = 7,
    .revision = INT64_MAX,
    .keys = 12,
    .hash = 0x0c00000000000000,
    .size = 8192,
};

Test(backup, trailer_round_trips)
{
    uint8_t bytes[BACKUP_ABOUT_SIZE];
    struct backup_about read = {0};

    backup_about_write(&about, bytes);
    cr_assert(backup_about_read(&read, bytes));
    cr_assert_eq(memcmp(&read, &about, sizeof(about)), 0);
}

Test(backup, any_changed_trailer_byte_is_rejected)
{
    uint8_t bytes[BACKUP_ABOUT_SIZE];
    struct backup_about read;

    backup_about_write(&about, bytes);
    for (size_t i = 0; i < sizeof(bytes); i++) {
        uint8_t was = bytes[i];

        bytes[i] = '#';
        cr_assert_not(backup_about_read(&read, bytes), "byte %zu", i);
        bytes[i] = was;
    }
}

Test(backup, sections_are_whole_sectors)
{
    cr_assert_eq(backup_sums_size(4096), 512);
    cr_assert_eq(backup_sums_size(128 * BACKUP_BLOCK), 512);
    cr_assert_eq(backup_sums_size(128 * BACKUP_BLOCK + 1), 1024);
}
