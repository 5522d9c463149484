/* Closing the store while one disk call fails, for every call that closing makes. */
#include <errno.h>

#include "tests/sim/world/sim_disk.h"
#include "tests/sim/world/sim_vfs.h"
#include "tests/unit/kv/fixture.h"

#define N_PUTS 20

static struct fixture fx;
static struct sim_disk *sim;

static void put_some(const char *prefix)
{
    char value[1000] = {0};

    memset(value, 'v', sizeof(value) - 1);
    for (int i = 0; i < N_PUTS; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "%s/%d", prefix, i);
        put(&fx, key, value);
    }
}

static void on_durable(void *owner, uint64_t applied)
{
    cr_assert_eq(applied, N_PUTS);
}

/* N_PUTS entries are durable in the WAL; N_PUTS more are only in the tail. */
static void open_with_queued_writes(uint64_t seed)
{
    memset(&fx, 0, sizeof(fx));
    fx.keeps_tail = true;
    sim = sim_disk_new(seed);
    fx.env.ops = &fixture_env_ops;
    fx.env.disk = sim_disk_as_disk(sim);
    sim_vfs_attach(fx.env.disk);
    sim_vfs_seed(seed);
    arena_init(&fx.arena, GIB);
    (void)snprintf(fx.path, sizeof(fx.path), "/state-1.db");
    cr_assert_eq(fixture_try_open(&fx), 0, "%s", fx.err.text);
    put_some("durable");
    cr_assert(kv_make_durable(fx.kv, on_durable, NULL));
    fixture_work(&fx);
    put_some("queued");
}

static void expect_after_power_cut(uint64_t applied_min, uint64_t call)
{
    sim_disk_crash(sim);
    cr_assert_eq(fixture_try_open(&fx), 0, "call %d: %s", (int)call, fx.err.text);
    cr_expect_geq(kv_applied_index(fx.kv), applied_min, "call %d", (int)call);
    fixture_stop(&fx);
    sim_vfs_detach(fx.env.disk);
    sim_disk_free(sim);
    arena_close(&fx.arena);
}

static void fail_each_call(int error)
{
    size_t n_reported = 0;
    bool reached = true;

    for (uint64_t call = 0; reached; call++) {
        struct err err;
        uint64_t before;
        int rc;

        open_with_queued_writes(call + 1);
        before = sim_disk_calls(sim);
        sim_disk_fail_after(sim, call, error);

        rc = kv_close_checked(fx.kv, &err);

        reached = sim_disk_calls(sim) - before > call;
        sim_disk_fail_after(sim, UINT32_MAX, error);
        if (rc == 0) {
            /* Success means that the database file is complete without its WAL. */
            (void)fx.env.disk->ops->unlink(fx.env.disk, "/state-1.db-wal");
            cr_assert_eq(fx.env.disk->ops->sync_dir(fx.env.disk, "/"), 0);
        } else {
            cr_expect(reached);
            cr_expect_not_null(strstr(err.text, fx.path), "%s", err.text);
            n_reported++;
        }
        expect_after_power_cut(rc == 0 ? 2 * N_PUTS : N_PUTS, call);
    }
    cr_expect_gt(n_reported, 0);
}

Test(close, an_io_error_is_reported_and_loses_nothing_durable)
{
    fail_each_call(-EIO);
}

Test(close, a_full_disk_is_reported_and_loses_nothing_durable)
{
    fail_each_call(-ENOSPC);
}
