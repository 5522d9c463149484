/* The journal survives restarts, stays within its limits, and respects permissions. */
#include "node/notes/notes.h"

#include <criterion/criterion.h>
#include <errno.h>

#include "api/bytes.h"
#include "base/limits.h"
#include "base/log.h"
#include "tests/sim/world/sim_disk.h"
#include "tests/unit/node/small_env.h"

static struct small_env small;
static struct sim_disk *sim;
static struct notes notes;
static struct notes_query question;
static bool answered;
static char logged[4096];

static void keep_line(void *owner, const char *line)
{
    snprintf(logged, sizeof(logged), "%s", line);
}

static void setup(void)
{
    log_redirect(keep_line, NULL);
    small_env_open(&small);
    sim = sim_disk_new(5);
    small.env.disk = sim_disk_as_disk(sim);
    notes_open(&notes, &small.env, "");
}

static void teardown(void)
{
    notes_close(&notes);
    arena_close(&question.arena);
    free(question.found);
    sim_disk_free(sim);
    small_env_close(&small);
}

TestSuite(notes, .init = setup, .fini = teardown);

static void turn_after(uint64_t ms)
{
    small.now_ns += ms * 1000000;
    notes_turn(&notes, small.now_ns / 1000000, false);
    small_env_run(&small);
}

static void add(enum notes_kind kind, Kvd__V1__NoteKind what, const char *name,
                int64_t at_ms)
{
    Kvd__V1__Note note = KVD__V1__NOTE__INIT;

    note.kind = what;
    note.at_ms = at_ms;
    note.name = api_bytes(slice_str(name));
    notes_add(&notes, kind, &note);
}

static void add_lost(const char *name, int64_t at_ms)
{
    add(NOTES_LOST, KVD__V1__NOTE_KIND__NOTE_LOCK_LOST, name, at_ms);
}

static void on_done(struct notes_query *asked)
{
    answered = true;
}

static void ask(const char *name, bool sees_lock)
{
    arena_close(&question.arena);
    free(question.found);
    question = (struct notes_query){
        .name = slice_str(name), .sees_lock = sees_lock, .done = on_done};
    answered = false;
    notes_ask(&notes, &question);
    turn_after(0);
    cr_assert(answered);
}

Test(notes, survive_a_restart)
{
    add(NOTES_MEMBER, KVD__V1__NOTE_KIND__NOTE_STARTED, "", 5);
    add_lost("a", 20);
    add_lost("b", 30);
    add(NOTES_GOT, KVD__V1__NOTE_KIND__NOTE_LOCK_GOT, "a", 10);
    cr_expect_lt(notes_deadline_ms(&notes), UINT64_MAX);
    notes_end(&notes);
    small_env_run(&small);
    cr_assert(notes_idle(&notes));
    notes_close(&notes);
    notes_open(&notes, &small.env, "");
    add_lost("a", 40);
    ask("a", true);

    cr_assert_eq(question.n, 4, "%zu", question.n);
    for (size_t i = 1; i < question.n; i++) {
        cr_expect_lt(question.found[i - 1]->at_ms, question.found[i]->at_ms);
    }
    cr_expect_eq(question.reach_ms, 5);
}

Test(notes, lock_notes_require_read_permission)
{
    add(NOTES_MEMBER, KVD__V1__NOTE_KIND__NOTE_STARTED, "", 5);
    add_lost("a", 20);
    ask("a", false);
    cr_assert_eq(question.n, 1);
    cr_expect_eq(question.found[0]->kind, KVD__V1__NOTE_KIND__NOTE_STARTED);
}

Test(notes, overflow_drops_the_oldest_and_counts_omissions)
{
    char name[401];
    uint64_t left_out = 0;
    size_t taken = 0;
    size_t n = 0;

    memset(name, 'x', sizeof(name) - 1);
    name[sizeof(name) - 1] = '\0';
    for (; n < 20000; n++) {
        if (notes_take(&notes, NOTES_LOST)) {
            add_lost(name, 1000 + (int64_t)n);
            taken++;
        }
        turn_after(n % 400 == 399 ? 1001 : 0);
    }
    ask(name, true);

    cr_expect_lt(question.n, taken);
    cr_expect_gt(question.n, 2000);
    cr_expect_eq(question.reach_ms, question.found[0]->at_ms);
    for (size_t i = 0; i < question.n; i++) {
        left_out += question.found[i]->left_out;
    }
    cr_expect_gt(left_out, 0);
}

Test(notes, a_torn_write_loses_only_the_torn_notes)
{
    struct disk *disk = small.env.disk;
    struct disk_file *file;

    add_lost("a", 20);
    turn_after(2000);
    cr_assert_eq(disk->ops->open(disk, "/NOTES-lost", 0, &file), 0);
    cr_assert_gt(disk->ops->write(file, "\x10\0\0\0torn", 8, disk->ops->size(file)), 0);
    disk->ops->close(file);
    notes_close(&notes);
    notes_open(&notes, &small.env, "");
    add_lost("a", 30);
    turn_after(2000);
    ask("a", true);

    cr_assert_eq(question.n, 2);
    cr_expect_eq(question.found[1]->at_ms, 30);
}

Test(notes, keep_their_order_when_the_clock_is_set_back)
{
    add(NOTES_MEMBER, KVD__V1__NOTE_KIND__NOTE_STARTED, "", 5000);
    add(NOTES_MEMBER, KVD__V1__NOTE_KIND__NOTE_CLOCK_SET, "", 20);
    add(NOTES_MEMBER, KVD__V1__NOTE_KIND__NOTE_STOPPED, "", 30);
    add_lost("a", 6000);
    add_lost("a", 25);
    turn_after(2000);
    ask("a", true);

    cr_assert_eq(question.n, 5);
    cr_expect_eq(question.found[0]->kind, KVD__V1__NOTE_KIND__NOTE_STARTED);
    cr_expect_eq(question.found[2]->kind, KVD__V1__NOTE_KIND__NOTE_STOPPED);
    cr_expect_eq(question.found[4]->at_ms, 25);
}

Test(notes, are_buffered_while_the_disk_is_full)
{
    add_lost("a", 20);
    small.now_ns += 2000000000;
    notes_turn(&notes, small.now_ns / 1000000, true);
    cr_expect(notes_idle(&notes), "nothing is written");
    turn_after(20000);
    ask("a", true);
    cr_expect_eq(question.n, 1);
}

Test(notes, queries_pending_at_shutdown_complete)
{
    question = (struct notes_query){.name = slice_str("a"), .done = on_done};
    answered = false;
    notes_ask(&notes, &question);
    notes_close(&notes);
    cr_expect(answered);
    cr_expect_eq(question.n, 0);
}
