/* A year of puts with default settings and no manual compaction never exhausts the quota,
 * although it writes many times as much. Time is simulated, with one event-loop iteration
 * every 40 seconds. */
/* STAGE = 2 */
#include <inttypes.h>

#include "base/minmax.h"
#include "tests/unit/node/members.h"

#define REST_MS   40000
#define HOURS     6 /* between two puts */
#define DAY_PUTS  (24 / HOURS)
#define QUOTA     (8 * (int64_t)MIB)
#define VALUE_MAX 50000

static int n_refused;
static int n_shortened;

static void note_line(void *owner, const char *line)
{
    n_refused += strstr(line, "\"nospace\"") != NULL;
    n_shortened += strstr(line, "\"history-shortened\"") != NULL;
}

static uint64_t rested_deadline(void *owner)
{
    const struct node *node = ((struct test_member *)owner)->node;

    return u64_max(node_deadline_ms(node), node->turned_ms + REST_MS);
}

static const struct sim_program rested_program = {member_turn, rested_deadline,
                                                  member_fatal};

/* This test has no crashes, and each iteration is journaled as a long suspension. */
static int sync_nothing(struct disk_file *file)
{
    return 0;
}

/* Uses the longest election timeout, since cluster time ignores longer pauses. */
static void one(void)
{
    open_world(1);
    run_until_ready();
    kill_member(1);
    members[1].config.election_ms = 50000;
    members[1].config.heartbeat_ms = 10000;
    members[1].config.quota_bytes = QUOTA;
    start_member(1);
    members[1].disk.ops.sync = sync_nothing;
    run_until_ready();
    log_redirect(note_line, NULL);
}

TestSuite(year, .init = one, .fini = close_world, .timeout = 110);

Test(year, of_puts_never_runs_out_of_space)
{
    static char value[VALUE_MAX];
    struct node *node = members[1].node;
    const char *asked = getenv("DAYS"); /* the year takes a minute */
    int n_puts = (asked != NULL ? atoi(asked) : 365) * DAY_PUTS;
    int64_t used_max = 0;
    char key[16];

    memset(value, 'v', sizeof(value) - 1);
    for (int i = 0; i < n_puts; i++) {
        sim_host_run(members[1].host, &member_program, &members[1]);
        connect_to(1);
        snprintf(key, sizeof(key), "report/%d", i % 10);
        cr_assert_eq(put(key, value), GRPC_OK, "day %d: %s", i / DAY_PUTS, answer_text);
        run_ms(200);
        used_max = node->upkeep.stats.db_bytes_in_use > used_max
                       ? node->upkeep.stats.db_bytes_in_use
                       : used_max;
        sim_host_run(members[1].host, &rested_program, &members[1]);
        run_ms(HOURS * 3600000ull);
    }
    cr_expect_eq(kv_revision(node->kv), n_puts + 1);
    cr_expect_gt(kv_compact_revision(node->kv), n_puts - 3 * DAY_PUTS);
    cr_expect_lt(used_max, QUOTA / 4, "%" PRId64, used_max);
    cr_expect_eq(n_refused + n_shortened, 0, "a day of history was always there");
}
