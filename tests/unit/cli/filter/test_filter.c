/* Which files are filtered, and their output names. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/limits.h"
#include "cli/filter/filter.h"

static struct arena arena;
static struct filter_options options = {.host = "web-1"};
static struct filter *filter;
static struct err err;

static void open_with(bool render, const char *pipe, const char *other)
{
    struct option_texts texts = {.items = {pipe, other}, .n = other != NULL ? 2 : 1};

    arena_close(&arena);
    arena_init(&arena, 1 * MIB);
    texts.n = pipe != NULL ? texts.n : 0;
    options.render = render;
    cr_assert_eq(filter_pipes_parse(&texts, &arena, &options, &err), 0, "%s", err.text);
    filter = filter_open(&options, NULL, 0);
}

static void becomes(const char *path, const char *name)
{
    struct slice found = filter_name(filter, slice_str(path));

    cr_assert(slice_eq(found, slice_str(name)), "%s becomes %.*s", path, (int)found.len,
              (const char *)found.ptr);
}

Test(filter, configured_suffixes_are_removed_from_names)
{
    open_with(true, ".age=age -d", ".gpg=gpg");
    becomes("a/up.conf.kvt", "a/up.conf");
    becomes("key.age", "key");
    becomes("key.kvt.age", "key");
    becomes("key.age.old", "key.age.old");
    becomes("a/.age", "a/.age");
    becomes(".kvt", ".kvt");
    filter_close(filter);
    open_with(false, NULL, NULL);
    becomes("up.conf.kvt", "up.conf.kvt");
    becomes("key.age", "key.age");
}

Test(filter, a_pipe_has_a_suffix_and_a_command)
{
    static const char *const wrong[] = {".age", "=cat", ".age=", "a/b=cat"};

    arena_init(&arena, 1 * MIB);
    for (size_t i = 0; i < 4; i++) {
        struct option_texts texts = {.items = {wrong[i]}, .n = 1};

        cr_assert_eq(filter_pipes_parse(&texts, &arena, &options, &err), ERR_INVALID);
        cr_assert(strstr(err.text, wrong[i]) != NULL);
    }
}

static struct filter_file file;

static int apply(const char *path, const char *content)
{
    file = (struct filter_file){slice_str(path), slice_str(content), 0666};
    return filter_apply(filter, &file, &err);
}

Test(filter, the_last_suffix_is_processed_first)
{
    open_with(true, ".rot=tr A-Z N-ZA-M", NULL);
    cr_assert_eq(apply("a.conf.kvt.rot", "{{host}} FRPERG"), 0, "%s", err.text);
    cr_assert(slice_eq(file.path, slice_str("a.conf")));
    cr_assert(slice_eq(file.content, slice_str("web-1 SECRET")));
    cr_assert_eq(file.mode, 0600);
}

Test(filter, other_files_are_unchanged)
{
    open_with(true, ".rot=tr A-Z N-ZA-M", NULL);
    cr_assert_eq(apply("a.conf", "{{ANY}}"), 0);
    cr_assert(slice_eq(file.content, slice_str("{{ANY}}")));
    cr_assert_eq(file.mode, 0666);
    cr_assert_eq(apply("run.sh.kvt", "{{host}}"), 0);
    cr_assert_eq(file.mode, 0666);
}

Test(filter, a_failure_names_the_file)
{
    open_with(true, ".age=echo 'no identity matched' >&2; false", NULL);
    cr_assert_eq(apply("db/key.age", ""), ERR_REFUSED);
    cr_assert_str_eq(err.text, "db/key.age: no identity matched");
    cr_assert_eq(apply("up.conf.kvt", "a\n{{hots}}"), ERR_INVALID);
    cr_assert(strstr(err.text, "up.conf.kvt:2: {{hots}}") == err.text);
}

Test(filter, an_error_does_not_quote_decrypted_text)
{
    open_with(true, ".rot=tr A-Z N-ZA-M", ".json=cat >&2; false");

    cr_assert_eq(apply("a.kvt.rot", "\npassword={{FRPERG}}"), ERR_INVALID);
    cr_assert_str_eq(err.text, "a.kvt:2: a placeholder or its value is invalid (the "
                               "decrypted text is not shown)");
    cr_assert_eq(apply("a.json.rot", "FRPERG"), ERR_REFUSED);
    cr_assert_str_eq(err.text, "a.json: the command ended with 1");
}
