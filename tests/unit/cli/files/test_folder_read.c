/* Listing and reading folders. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/files/folder_read.h"
#include "tests/unit/cli/folder_rig.h"

static struct tree tree;
static struct err err;

TestSuite(tree, .init = rig_start, .fini = rig_stop);

static int list(unsigned flags)
{
    err = (struct err){0};
    return tree_open(&tree, rig_folder, flags, &err);
}

Test(tree, files_come_in_the_order_of_bytes)
{
    mkdir(rig_path("b"), 0777);
    mkdir(rig_path("empty"), 0777);
    rig_write("b/x", "1", 1);
    rig_write("b!x", "22", 2);
    rig_write("a \xc3\xa4", "", 0);

    cr_assert_eq(list(0), 0);

    cr_assert_eq(tree.n, 3);
    cr_assert_str_eq(tree.files[0].path, "a \xc3\xa4");
    cr_assert_str_eq(tree.files[1].path, "b!x");
    cr_assert_str_eq(tree.files[2].path, "b/x");
    cr_assert_eq(tree.bytes, 3);
    tree_close(&tree);
}

Test(tree, contents_are_read_byte_for_byte)
{
    struct arena arena;
    struct slice content;

    arena_init(&arena, MIB);
    rig_write("f", "a\0\xff\r\n", 5);
    cr_assert_eq(list(0), 0);

    cr_assert_eq(tree_read(&tree, &tree.files[0], &arena, &content, NULL), 0);

    cr_assert(slice_eq(content, slice_of("a\0\xff\r\n", 5)));
    tree_close(&tree);
    arena_close(&arena);
}

Test(tree, a_file_that_changes_its_length_is_refused)
{
    struct arena arena;
    struct slice content;

    arena_init(&arena, MIB);
    rig_write("f", "abc", 3);
    cr_assert_eq(list(0), 0);

    rig_write("f", "abcd", 4);
    cr_assert_eq(tree_read(&tree, &tree.files[0], &arena, &content, &err), ERR_INVALID);
    rig_write("f", "ab", 2);
    cr_assert_eq(tree_read(&tree, &tree.files[0], &arena, &content, &err), ERR_INVALID);

    tree_close(&tree);
    arena_close(&arena);
}

Test(tree, symbolic_links_are_refused_by_name)
{
    rig_write("f", "abc", 3);
    cr_assert_eq(symlink("f", rig_path("link")), 0);

    cr_assert_eq(list(0), ERR_INVALID);

    cr_assert_not_null(strstr(err.text, "link: is a symbolic link; --follow"));
}

Test(tree, followed_links_count_as_what_they_point_to)
{
    mkdir(rig_path("d"), 0777);
    rig_write("d/f", "abc", 3);
    cr_assert_eq(symlink("d/f", rig_path("file")), 0);
    cr_assert_eq(symlink("d", rig_path("folder")), 0);

    cr_assert_eq(list(TREE_FOLLOW), 0);

    cr_assert_eq(tree.n, 3);
    cr_assert_str_eq(tree.files[1].path, "file");
    cr_assert_eq(tree.files[1].size, 3);
    cr_assert_str_eq(tree.files[2].path, "folder/f");
    tree_close(&tree);
}

Test(tree, links_that_go_round_or_nowhere_are_refused)
{
    mkdir(rig_path("d"), 0777);
    cr_assert_eq(symlink("..", rig_path("d/up")), 0);
    cr_assert_eq(list(TREE_FOLLOW), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "points to one of its parent directories"));

    cr_assert_eq(unlink(rig_path("d/up")), 0);
    cr_assert_eq(symlink("nowhere", rig_path("d/dangling")), 0);
    cr_assert_eq(list(TREE_FOLLOW), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "whose target does not exist"));
}

Test(tree, pipes_are_refused)
{
    cr_assert_eq(mkfifo(rig_path("pipe"), 0666), 0);

    cr_assert_eq(list(TREE_FOLLOW), ERR_INVALID);

    cr_assert_not_null(
        strstr(err.text, "pipe: is neither a regular file nor a directory"));
}

Test(tree, folders_nested_without_end_are_refused)
{
    char path[LIMIT_TREE_DEPTH * 2 + 4] = "d";

    for (size_t i = 0; i <= LIMIT_TREE_DEPTH; i++) {
        cr_assert_eq(mkdir(rig_path(path), 0777), 0);
        strcat(path, "/d");
    }

    cr_assert_eq(list(0), ERR_TOO_BIG);
}

Test(tree, a_missing_folder_is_named)
{
    cr_assert_eq(tree_open(&tree, "build/no-such-folder", 0, &err), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "build/no-such-folder"));
}

Test(tree, modes_are_noted)
{
    rig_write("run", "", 0);
    rig_write("secret", "", 0);
    rig_write("text", "", 0);
    chmod(rig_path("run"), 0755);
    chmod(rig_path("secret"), 0600);
    rig_write("together", "", 0);
    chmod(rig_path("text"), 0644);
    chmod(rig_path("together"), 0640);
    cr_assert_eq(list(0), 0);

    cr_assert(tree.files[0].executable && !tree.files[0].private);
    cr_assert(!tree.files[1].executable && tree.files[1].private);
    cr_assert(!tree.files[2].executable && !tree.files[2].private);
    cr_assert(tree.files[3].private, "other users cannot read it");
    tree_close(&tree);
}

Test(tree, what_git_keeps_for_itself_is_left_out_if_wanted)
{
    mkdir(rig_path(".git"), 0777);
    mkdir(rig_path("sub"), 0777);
    rig_write(".git/HEAD", "", 0);
    rig_write("sub/.git", "", 0);
    rig_write("sub/.gitignore", "", 0);
    cr_assert_eq(list(0), 0);
    cr_assert_eq(tree.n, 3);
    tree_close(&tree);

    cr_assert_eq(list(TREE_NO_GIT), 0);

    cr_assert_eq(tree.n, 1);
    cr_assert_eq(tree.n_git, 2);
    tree_close(&tree);
}

/* As Kubernetes mounts a ConfigMap, and replaces it. */
Test(tree, a_mounted_folder_stays_as_it_was_when_it_was_listed)
{
    struct arena arena = {.max = MIB};
    struct slice content;

    mkdir(rig_path("..1"), 0777);
    mkdir(rig_path("..2"), 0777);
    rig_write("..1/a", "1", 1);
    rig_write("..2/a", "2", 1);
    cr_assert_eq(symlink("..1", rig_path("..data")), 0);
    cr_assert_eq(symlink("..data/a", rig_path("a")), 0);
    cr_assert_eq(list(0), 0, "%s", err.text);
    unlink(rig_path("..data"));
    cr_assert_eq(symlink("..2", rig_path("..data")), 0);

    cr_assert_eq(tree.n, 1);
    cr_assert_str_eq(tree.files[0].path, "a");
    cr_assert_eq(tree_read(&tree, &tree.files[0], &arena, &content, &err), 0);
    cr_assert(slice_eq(content, slice_str("1")));
    tree_close(&tree);
    arena_close(&arena);
}
