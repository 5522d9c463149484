/* Directory digests depend on the content. */
#include <criterion/criterion.h>

#include "cli/files/file_digest.h"
#include "tests/unit/cli/folder_rig.h"

TestSuite(file_digest, .init = rig_start, .fini = rig_stop);

static struct file_digest digest_now(void)
{
    struct file_digest digest = {0};

    cr_assert_eq(file_digest_of_folder(rig_folder, &digest), 0);
    return digest;
}

static bool same(const struct file_digest *a, const struct file_digest *b)
{
    return memcmp(a, b, sizeof(*a)) == 0;
}

Test(file_digest, depends_on_content_names_and_modes)
{
    struct file_digest first, other;

    rig_write("a", "1", 1);
    chmod(rig_path("a"), 0644);
    first = digest_now();
    other = digest_now();
    cr_assert(same(&first, &other));

    chmod(rig_path("a"), 0755);
    other = digest_now();
    cr_assert_not(same(&first, &other));
    cr_assert_str_eq(first.sum, other.sum, "which is of the contents");

    chmod(rig_path("a"), 0644);
    rig_write("a", "2", 1);
    other = digest_now();
    cr_assert_not(same(&first, &other));

    rig_write("a", "1", 1);
    rename(rig_path("a"), "build/moved");
    cr_assert_eq(rename("build/moved", rig_path("b")), 0);
    other = digest_now();
    cr_assert_not(same(&first, &other));
}

Test(file_digest, a_directory_with_a_link_is_rejected)
{
    struct file_digest digest;

    cr_assert_eq(symlink("/etc/passwd", rig_path("a")), 0);

    cr_assert_neq(file_digest_of_folder(rig_folder, &digest), 0);
}
