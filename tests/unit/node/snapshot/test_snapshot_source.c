/* The event loop never frees the blocks of a copy. */
#include "node/snapshot/snapshot_source.h"

#include "tests/unit/node/hung_lane.h"
#include "tests/unit/node/members.h"

static struct snapshot_source *copy;
static struct disk_file *handles[8]; /* of copies */
static size_t n_handles;
static size_t n_opened;

static int open_and_note(struct disk *disk, const char *path, int flags,
                         struct disk_file **out)
{
    int rc = disk_posix()->ops->open(disk, path, flags, out);

    if (rc == 0 && strcmp(path, copy->path) == 0) {
        cr_assert_lt(n_handles, ARRAY_LEN(handles));
        handles[n_handles++] = *out;
        n_opened++;
    }
    return rc;
}

static void close_off_loop(struct disk_file *file)
{
    for (size_t i = 0; i < n_handles; i++) {
        if (handles[i] == file) {
            cr_assert_not(sim_world_is_on_loop(&members[1].disk.disk));
            handles[i] = handles[--n_handles];
            break;
        }
    }
    disk_posix()->ops->close(file);
}

static int unlink_while_open(struct disk *disk, const char *path)
{
    cr_assert(n_handles > 0 || strstr(path, DATADIR_COPY) == NULL);
    return disk_posix()->ops->unlink(disk, path);
}

static void set_up(void)
{
    open_world(1);
    run_until_ready();
    connect_to(1);
    copy = &members[1].node->snapshot_install.copy;
    members[1].disk.ops.open = open_and_note;
    members[1].disk.ops.close = close_off_loop;
    members[1].disk.ops.unlink = unlink_while_open;
}

TestSuite(snapshot_source, .init = set_up, .fini = close_world);

static void ask_for_copy(void)
{
    struct env *env = members[1].node->env;

    cr_assert_eq(snapshot_source_use(copy, 0, 0, false, env_mono_ms(env), NULL), 0);
    env->ops->wake(env);
    run_ms(500);
}

Test(snapshot_source, neither_a_backup_nor_the_idle_copy_is_closed_on_the_loop)
{
    Etcdserverpb__SnapshotRequest req = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;

    ask_for_copy();
    begin("/etcdserverpb.Maintenance/Snapshot", &req, NULL, 20000);
    run_ms(LIMIT_COPY_IDLE_MS + 2000);

    cr_assert_eq(n_opened, 2);
    cr_assert_eq(n_handles, 0);
    cr_assert_eq(copy->state, COPY_NONE);
}

Test(snapshot_source, a_new_copy_waits_for_the_space_of_the_previous_one)
{
    ask_for_copy();
    hang_lane(1, ENV_LANE_BULK);
    snapshot_source_drop(copy);

    ask_for_copy();
    cr_expect_eq(copy->state, COPY_ASKED);
    cr_expect_not(node_idle(members[1].node));

    resume_lane();
    run_ms(500);
    cr_assert_eq(copy->state, COPY_WHOLE);
}
