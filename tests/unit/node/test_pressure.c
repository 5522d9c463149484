/* Writers slow down to what the disk can do, and nothing stands still. */
#include "node/pressure.h"

#include <criterion/criterion.h>
#include <string.h>

#include "base/limits.h"
#include "base/log.h"

#define STEP_MIB 4

static struct pressure pressure;
static struct kv_wal wal;
static uint64_t now_ms;
static char lines[4096];
static int n_lines;

static void take_line(void *owner, const char *line)
{
    strncat(lines, line, sizeof(lines) - strlen(lines) - 1);
    n_lines++;
}

static void begin(void)
{
    log_redirect(take_line, NULL);
    pressure_init(&pressure);
    now_ms = 1000;
}

TestSuite(pressure, .init = begin);

/* How long the next transaction is put off. */
static uint64_t write_mib(int64_t mib)
{
    wal.bytes += mib * (int64_t)MIB;
    wal.pending_bytes += mib * (int64_t)MIB;
    pressure_observe(&pressure, &wal, now_ms);
    return pressure_turn(&pressure, now_ms) ? pressure_deadline_ms(&pressure) - now_ms
                                            : 0;
}

Test(pressure, is_none_while_little_is_behind)
{
    cr_expect_eq(write_mib(100), 0);
    cr_expect_eq(write_mib(STEP_MIB), 0);
    cr_expect_eq(pressure_deadline_ms(&pressure), UINT64_MAX);
}

Test(pressure, grows_with_what_is_behind)
{
    uint64_t before = 0;

    write_mib(128);
    for (int i = 0; i < 20; i++) {
        uint64_t rest_ms = write_mib(STEP_MIB);

        cr_expect_geq(rest_ms, before);
        before = rest_ms;
        now_ms += rest_ms;
        cr_expect_not(pressure_turn(&pressure, now_ms));
    }
    cr_expect_gt(before, 100);
}

/* One delete of very many keys: whoever writes next waits for a moment. */
Test(pressure, lets_small_writes_pass_after_a_huge_one)
{
    cr_expect_leq(write_mib(4096), 250);
    now_ms += 250;
    wal.bytes += 8192;
    wal.pending_bytes += 8192;
    pressure_observe(&pressure, &wal, now_ms);
    cr_expect_not(pressure_turn(&pressure, now_ms + 20));
}

/* The disk moves so much a second; writers are as quick as they are let. */
static void saturate(int64_t mib_per_s)
{
    int64_t written = 0;
    int64_t longest = 0;
    uint64_t last_ms = now_ms;
    uint64_t end_ms = now_ms + 200000;
    double moved = 0;

    while (now_ms < end_ms) {
        int64_t rest_ms = (int64_t)write_mib(STEP_MIB);

        written += STEP_MIB;
        now_ms += (uint64_t)rest_ms + 10;
        moved += (double)(now_ms - last_ms) * (double)mib_per_s / 1000;
        last_ms = now_ms;
        if (moved >= (double)wal.pending_bytes / MIB) {
            wal = (struct kv_wal){0}; /* all of it: the log begins anew */
            moved = 0;
        }
        longest = wal.bytes > longest ? wal.bytes : longest;
    }
    cr_expect_lt(longest, 3 * (int64_t)GIB, "%d MiB/s", (int)mib_per_s);
    cr_expect_gt(written, mib_per_s * 150, "%d MiB/s: %d MiB", (int)mib_per_s,
                 (int)written);
}

Test(pressure, slows_writers_down_to_what_the_disk_moves)
{
    saturate(200);
    saturate(60);
    saturate(20);
}

Test(pressure, is_told_when_it_lasts)
{
    write_mib(1000);
    cr_expect_eq(n_lines, 0, "one large write is no slow disk");
    for (int i = 0; i < 100; i++) {
        now_ms += 300;
        write_mib(1);
    }
    cr_expect_eq(n_lines, 1, "%s", lines);
    cr_expect_not_null(strstr(lines, "cannot keep up"), "%s", lines);
    wal = (struct kv_wal){0};
    write_mib(1);
    cr_expect_eq(n_lines, 2, "%s", lines);
}

Test(pressure, is_none_for_what_a_reader_pins)
{
    wal.pinned = true;
    cr_expect_eq(write_mib(100), 0);
    cr_expect_eq(n_lines, 0);
    cr_expect_eq(write_mib(1000), 0);
    cr_expect_eq(write_mib(1000), 0);
    cr_expect_eq(n_lines, 0, "%s", lines);
}
