#include "node/datadir/starts.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <string.h>

#include "tests/sim/world/sim_disk.h"

static struct sim_disk *sim;
static struct disk *disk;
static struct starts starts;
static struct err err;

static void set_up(void)
{
    sim = sim_disk_new(5);
    disk = sim_disk_as_disk(sim);
    disk->ops->mkdir(disk, "/d");
    disk->ops->sync_dir(disk, "/");
    starts = (struct starts){0};
}

static void tear_down(void)
{
    sim_disk_free(sim);
}

TestSuite(starts, .init = set_up, .fini = tear_down);

static bool knows(uint64_t number, uint64_t id)
{
    return starts_include(starts.ids, starts.n, starts.count, (struct start){number, id});
}

Test(starts, each_start_is_recorded)
{
    for (uint64_t id = 0xc1; id <= 0xc3; id++) {
        cr_assert_eq(starts_add(&starts, disk, "/d", id, &err), 0, "%s", err.text);
    }

    cr_assert_eq(starts.count, 3);
    cr_assert_eq(starts.n, 3);
    cr_assert(knows(1, 0xc1));
    cr_assert(knows(3, 0xc3));
    cr_assert_not(knows(3, 0xc2));
    cr_assert_not(knows(4, 0xc4), "a future start");
    cr_assert(knows(0, 0), "no previous contact");
}

Test(starts, very_old_starts_are_dropped_and_accepted)
{
    for (uint64_t id = 1; id <= STARTS_MAX + 10; id++) {
        cr_assert_eq(starts_add(&starts, disk, "/d", id, &err), 0, "%s", err.text);
    }

    cr_assert_eq(starts.count, STARTS_MAX + 10);
    cr_assert_eq(starts.n, STARTS_MAX);
    cr_assert(knows(STARTS_MAX + 10, STARTS_MAX + 10));
    cr_assert(knows(11, 11));
    cr_assert_not(knows(11, 12));
    cr_assert(knows(10, 99));
}

/* Every start that was sent to a peer is in the list at the next start. */
Test(starts, a_crash_leaves_the_old_or_the_new_list)
{
    uint64_t known = 0;

    for (uint64_t n = 0; n < 40; n++) {
        uint64_t before = sim_disk_calls(sim);
        int rc;

        sim_disk_die_after(sim, n % 20);
        rc = starts_add(&starts, disk, "/d", 100 + n, &err);
        if (rc == 0) {
            known = starts.count;
            cr_assert_leq(sim_disk_calls(sim) - before, 20);
        }
        sim_disk_crash(sim);
        cr_assert_eq(starts_add(&starts, disk, "/d", 500 + n, &err), 0, "%s", err.text);
        cr_assert_gt(starts.count, known);
        cr_assert(rc != 0 || knows(known, 100 + n));
        known = starts.count;
    }
}

Test(starts, a_full_disk_does_not_prevent_a_restart)
{
    cr_assert_eq(starts_add(&starts, disk, "/d", 1, &err), 0);
    sim_disk_set_capacity(sim, sim_disk_used(sim));

    cr_assert_eq(starts_add(&starts, disk, "/d", 2, &err), 0, "%s", err.text);
}

Test(starts, one_corrupt_copy_is_tolerated_and_two_are_reported)
{
    cr_assert_eq(starts_add(&starts, disk, "/d", 1, &err), 0);
    sim_disk_flip(sim, "/d/STARTS", 20, 1);
    cr_assert_eq(starts_add(&starts, disk, "/d", 2, &err), 0, "%s", err.text);
    sim_disk_flip(sim, "/d/STARTS", 4096 + 20, 1);
    cr_assert_eq(starts_add(&starts, disk, "/d", 3, &err), 0, "%s", err.text);
    cr_assert(knows(1, 1));

    sim_disk_flip(sim, "/d/STARTS", 20, 1);
    sim_disk_flip(sim, "/d/STARTS", 4096 + 20, 1);
    cr_assert_eq(starts_add(&starts, disk, "/d", 4, &err), ERR_CORRUPT);
    cr_assert_not_null(strstr(err.text, "--rejoin"));
}
