/* Replacing a folder as a whole. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/files/folder_swap.h"
#include "tests/unit/cli/folder_rig.h"

static struct err err;
static struct folder_swap swap;

TestSuite(folder_swap, .init = rig_start, .fini = rig_stop);

/* The next folder, with one file of this content. */
static void prepare(const char *content)
{
    char path[600];
    FILE *out;

    cr_assert_eq(folder_swap_prepare(&swap, &err), 0, "%s", err.text);
    snprintf(path, sizeof(path), "%s/file", swap.next);
    out = fopen(path, "w");
    cr_assert_not_null(out);
    fputs(content, out);
    fclose(out);
}

static void expect_note(const char *mark, const char *first_line)
{
    char *note = folder_swap_note(mark);

    cr_assert_not_null(note);
    note[strcspn(note, "\n")] = '\0';
    cr_assert_str_eq(note, first_line);
    free(note);
}

static void commit(const char *content)
{
    prepare(content);
    cr_assert_eq(folder_swap_commit(&swap, content, &err), 0, "%s", err.text);
}

static void reopen(void)
{
    struct folder_swap crashed = swap;

    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, &err), 0, "%s",
                 err.text);
    folder_swap_close(&crashed);
}

Test(folder_swap, first_and_next_folder_take_the_place)
{
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf//"), false, &err), 0);
    cr_assert_not(folder_swap_has_last(&swap));
    prepare("one");
    cr_assert_eq(folder_swap_commit(&swap, "note", &err), 0, "%s", err.text);
    cr_assert_str_eq(rig_read("conf/file"), "one");
    cr_assert(folder_swap_has_last(&swap));

    prepare("two");
    cr_assert_eq(folder_swap_commit(&swap, "note", &err), 0, "%s", err.text);

    cr_assert_str_eq(rig_read("conf/file"), "two");
    cr_assert_neq(access(swap.next, F_OK), 0, "the old one is elsewhere");
    folder_swap_settle(&swap);
    cr_assert_neq(access(swap.last, F_OK), 0, "the old one is gone");
    expect_note(swap.mark, "note");
    folder_swap_close(&swap);
}

Test(folder_swap, the_last_good_one_returns)
{
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, &err), 0);
    prepare("good");
    cr_assert_eq(folder_swap_commit(&swap, "good", &err), 0);
    for (const char *next = "23"; *next != '\0'; next++) {
        prepare(next);
        cr_assert_eq(folder_swap_commit(&swap, next, &err), 0, "%s", err.text);
    }

    cr_assert_eq(folder_swap_back(&swap, &err), 0, "%s", err.text);

    cr_assert_str_eq(rig_read("conf/file"), "good", "not the one that was never proven");
    expect_note(swap.mark, "good");
    cr_assert_neq(access(swap.last, F_OK), 0);
    cr_assert_eq(folder_swap_back(&swap, &err), ERR_IO, "there is none any more");
    folder_swap_close(&swap);
}

Test(folder_swap, folder_with_files_of_others_is_refused_unless_adopted)
{
    mkdir(rig_path("conf"), 0777);
    rig_write("conf/precious", "x", 1);

    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, &err), ERR_INVALID);
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), true, &err), 0);
    prepare("one");
    cr_assert_eq(folder_swap_commit(&swap, "note", NULL), 0);
    folder_swap_close(&swap);

    cr_assert_null(rig_read("conf/precious"));
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, NULL), 0,
                 "it is ours now");
    folder_swap_close(&swap);
}

Test(folder_swap, empty_folder_is_taken_and_a_file_is_not)
{
    mkdir(rig_path("conf"), 0777);
    rig_write("file", "x", 1);

    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, NULL), 0);
    folder_swap_close(&swap);
    cr_assert_eq(folder_swap_open(&swap, rig_path("file"), true, &err), ERR_INVALID);
}

Test(folder_swap, a_folder_without_a_name_of_its_own_is_refused)
{
    mkdir(rig_path("conf"), 0777);
    cr_assert_eq(symlink("conf/.", rig_path("link")), 0);
    cr_assert_eq(symlink("loop", rig_path("loop")), 0);

    cr_assert_eq(folder_swap_open(&swap, rig_path("conf/./"), true, &err), ERR_INVALID);
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf/.."), true, &err), ERR_INVALID);
    cr_assert_eq(folder_swap_open(&swap, rig_path("link"), true, &err), ERR_INVALID);
    cr_assert_eq(folder_swap_open(&swap, rig_path("loop"), true, &err), ERR_INVALID);
}

Test(folder_swap, leftovers_of_an_earlier_run_are_removed)
{
    mkdir(rig_path(".conf.new"), 0777);
    rig_write(".conf.new/half", "x", 1);

    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, NULL), 0);

    cr_assert_neq(access(swap.next, F_OK), 0);
    folder_swap_close(&swap);
}

Test(folder_swap, a_link_in_the_place_of_the_mark_is_not_followed)
{
    rig_write("precious", "x", 1);
    cr_assert_eq(symlink("precious", rig_path(".conf.kvctl")), 0);
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, &err), 0);
    prepare("one");

    cr_assert_eq(folder_swap_commit(&swap, "note", &err), 0);

    cr_assert_str_eq(rig_read("precious"), "x");
    expect_note(swap.mark, "note");
    folder_swap_close(&swap);
}

Test(folder_swap, the_way_back_survives_a_crash_at_every_step)
{
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, &err), 0);
    commit("good");

    for (int steps = 1; steps <= 5; steps++) {
        prepare("bad");
        cr_assert_eq(rename(swap.mark, swap.last_mark), 0);
        if (steps >= 2) {
            rig_write(".conf.kvctl", "kvctl reload: bad\n", 18);
        }
        if (steps >= 3) {
            renameat2(AT_FDCWD, swap.next, AT_FDCWD, swap.folder, RENAME_EXCHANGE);
        }
        if (steps >= 4) {
            cr_assert_eq(rename(swap.next, swap.last), 0);
        }
        if (steps >= 5) { /* the first half of a rollback */
            renameat2(AT_FDCWD, swap.last, AT_FDCWD, swap.folder, RENAME_EXCHANGE);
        }

        reopen();

        if (steps == 3 || steps == 4) {
            cr_assert_str_eq(rig_read("conf/file"), "bad");
            expect_note(swap.mark, "bad");
            cr_assert_eq(folder_swap_back(&swap, &err), 0, "%s", err.text);
        }
        cr_assert_str_eq(rig_read("conf/file"), "good", "after %d steps", steps);
        expect_note(swap.mark, "good");
        cr_assert_neq(access(swap.last, F_OK), 0);
    }
    folder_swap_close(&swap);
}

Test(folder_swap, a_mark_that_outlives_its_directory_does_not_relabel_the_new_one)
{
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, &err), 0);
    commit("old");
    commit("new");
    folder_remove(swap.last);

    reopen();

    expect_note(swap.mark, "new");
    cr_assert_neq(access(swap.last_mark, F_OK), 0);
    folder_swap_close(&swap);
}

Test(folder_swap, an_emptied_folder_is_no_copy)
{
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), false, &err), 0);
    commit("good");
    cr_assert_eq(unlink(rig_path("conf/file")), 0);

    reopen();

    cr_assert_not(folder_swap_has_last(&swap));
    folder_swap_close(&swap);
}
