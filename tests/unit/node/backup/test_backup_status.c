#include "node/backup/backup_status.h"

#include <time.h>

#include "base/disk_posix.h"
#include "tests/unit/node/backup/folders.h"

#define NOON 1798027200000 /* 2026-12-23 12:00 */

static void set_up(void)
{
    setenv("TZ", "UTC", 1);
    tzset();
    folder_make();
}

TestSuite(backup_status, .init = set_up, .fini = folder_remove);

static const struct backup_record record = {
    .taken_ms = NOON - 36000000,
    .index = 90305,
    .revision = 88120,
    .hash = 0xabc,
    .keys = 7,
    .bytes = 8,
    .took_ms = 9,
    .proof = BACKUP_PROOF_READ_BACK,
    .proven_ms = NOON - 35160000,
    .proof_took_ms = 3100,
};

static void says(const struct backup_summary *news, const char *expected)
{
    char text[BACKUP_STATUS_MAX];

    backup_status_text(news, NOON, text);
    cr_expect_str_eq(text, expected);
}

Test(backup_status, is_formatted_as_one_line)
{
    struct backup_summary news = {.on = true, .newest = record};

    says(&news, "completed 02:14 +0000 today, 3.1 s, verified at revision 88120");
    news.newest.proven_ms -= 24 * 3600000;
    says(&news, "completed 02:14 +0000 yesterday, 3.1 s, verified at revision 88120");
    news.newest.proven_ms -= 24 * 3600000;
    news.late = true;
    snprintf(news.trouble, sizeof(news.trouble), "the disk is full");
    says(&news, "completed 02:14 +0000 on 2026-12-21, 3.1 s, verified at revision 88120; "
                "overdue; since then: the disk is full");
    says(&(struct backup_summary){.on = true, .is_read = true}, "no backup yet");
    says(&(struct backup_summary){.on = true}, "directory not read yet");
    says(&(struct backup_summary){0}, "off: no --backup-dir");
}

Test(backup_status, claims_only_what_was_verified)
{
    struct backup_summary news = {.on = true, .newest = record};

    news.newest.proof = BACKUP_PROOF_UNFILTERED;
    says(&news, "completed (before --backup-pipe) 02:14 +0000 today, 3.1 s, verified at "
                "revision 88120");
}

Test(backup_status, the_record_is_stored_beside_the_backup)
{
    struct backup_record read;

    cr_assert_eq(backup_record_save(&record, disk_posix(), folder, "b.db", &err), 0);
    cr_assert_eq(backup_record_load(&read, disk_posix(), folder, "b.db", &err), 0, "%s",
                 err.text);
    expect_same(&read, &record);
    file_make("c.db.proof", "kvd-proof 1\ntaken 5\n");
    cr_assert_eq(backup_record_load(&read, disk_posix(), folder, "c.db", &err),
                 ERR_CORRUPT);
}
