#include "node/backup/backup_replay.h"

#include <fcntl.h>

#include "node/backup/archive.h"
#include "tests/unit/node/backup/stores.h"

static struct kv *restored;
static char path[128];

/* Archives the entries applied after the snapshot. */
static void archive_rest(uint64_t hash)
{
    struct buf bytes = BUF_INIT(8 * MIB);
    uint64_t first = kv_applied_index(fx.kv) + 1;
    struct archive_about of = {.cluster = 1, .first = first, .last = first + 9};
    FILE *file = fopen(path, "w");

    for (int i = 0; i < 10; i++) {
        struct raftlog_entry entry = {
            .index = first + (uint64_t)i,
            .term = 1,
            .type = RAFTLOG_COMMAND,
            .cluster_ms = fx.passed_ms + (first + (uint64_t)i) * 10,
            .wall_ms = (int64_t)i * 1000,
        };
        Kvd__Command__Command *commands[2];

        fx.wall_ms = entry.wall_ms;
        commands[0] =
            command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_PUT, put_new(&fx, "a", "1"));
        commands[1] =
            command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_PUT, put_new(&fx, "b", "2"));
        kv_begin(fx.kv);
        fixture_entry(&fx, batch_of(&fx, commands, 2));
        kv_commit(fx.kv);
        entry.payload = fx.payload;
        cr_assert_eq(archive_add(&bytes, &entry), 0);
    }
    of.revision = kv_revision(fx.kv);
    of.hash = hash != 0 ? hash : kv_state_hash(fx.kv);
    {
        uint8_t head[ARCHIVE_ABOUT_SIZE];

        archive_about_write(&of, head);
        fwrite(head, 1, sizeof(head), file);
    }
    fwrite(buf_slice(&bytes).ptr, 1, buf_len(&bytes), file);
    fclose(file);
    buf_close(&bytes);
}

static void set_up(void)
{
    store_make();
    snprintf(path, sizeof(path), "%s/a.log", folder);
    cr_assert_eq(copy_open(&fx, copied, &restored), 0, "%s", fx.err.text);
}

static void tear_down(void)
{
    fixture_work(&fx);
    kv_close(restored);
    store_remove();
}

TestSuite(backup_replay, .init = set_up, .fini = tear_down);

static int replay(struct backup_goal goal)
{
    char *archives[] = {path};
    sigset_t mask;
    const struct backup_replay how = {
        .archives = archives, .n_archives = 1, .mask = &mask, .goal = goal, .cluster = 1};

    sigemptyset(&mask);
    return backup_replay(&how, restored, &err);
}

Test(backup_replay, a_full_replay_yields_the_same_state)
{
    archive_rest(0);
    cr_assert_eq(replay((struct backup_goal){0}), 0, "%s", err.text);
    cr_assert_eq(kv_state_hash(restored), kv_state_hash(fx.kv));
}

Test(backup_replay, a_revision_may_lie_within_an_entry)
{
    archive_rest(0);
    cr_assert_eq(replay((struct backup_goal){.revision = 56}), 0, "%s", err.text);
    cr_assert_eq(kv_revision(restored), 56);
    cr_assert_eq(kv_applied_index(restored), 53);
    cr_assert_eq(replay((struct backup_goal){.revision = 99}), ERR_INVALID);
}

Test(backup_replay, a_time_stops_before_the_first_later_entry)
{
    archive_rest(0);
    cr_assert_eq(replay((struct backup_goal){.at_ms = 3500}), 0, "%s", err.text);
    cr_assert_eq(kv_applied_index(restored), 54);
}

Test(backup_replay, an_archive_that_yields_another_state_is_rejected)
{
    archive_rest(77);
    cr_assert_eq(replay((struct backup_goal){0}), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "a different state"), "%s", err.text);
}

Test(backup_replay, a_discontinuous_archive_is_rejected)
{
    put(&fx, "between", "");
    archive_rest(0);
    cr_assert_eq(replay((struct backup_goal){0}), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "does not continue"), "%s", err.text);
}
