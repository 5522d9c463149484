/* Lookup and identification of the console's files. */
#include "node/pages/console.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct page page;

static bool get(const char *target, const char *known)
{
    const struct page_request request = {
        .is_get = true, .target = slice_str(target), .known = slice_str(known)};

    buf_close(&page.body);
    page = (struct page){.body = BUF_INIT(PAGE_BYTES_MAX)};
    return console_render(&request, &page);
}

Test(console, each_file_is_served_at_its_path)
{
    for (const struct console_file *file = console_files; file->name != NULL; file++) {
        char target[128];

        snprintf(target, sizeof(target), "/ui/%s?x", file->name);
        cr_assert(get(target, ""));
        cr_assert_eq(page.status, 200);
        cr_assert_eq(buf_len(&page.body), file->len);
        cr_assert_eq(buf_slice(&page.body).ptr[0], 0x1f, "it is compressed");
    }
    cr_assert(get("/ui/", ""));
    cr_assert_str_eq(page.type, "text/html; charset=utf-8");
    cr_assert_not_null(strstr(page.headers, "frame-ancestors 'none'"));
    buf_close(&page.body);
}

Test(console, a_cached_file_is_not_sent_again)
{
    cr_assert(get("/ui/", ""));
    cr_assert(get("/ui/", page.etag));
    cr_assert_eq(page.status, 304);
    cr_assert_eq(buf_len(&page.body), 0);
    buf_close(&page.body);
}

Test(console, other_paths_are_not_handled)
{
    cr_assert(get("/ui", ""));
    cr_assert_eq(page.status, 307);
    cr_assert(get("/", ""));
    cr_assert_eq(page.status, 307);
    cr_assert_not(get("/ui/none", ""));
    cr_assert_not(get("/ui/../health", ""));
    cr_assert_not(get("/uid", ""));
    cr_assert_not(get("/u", ""));
    cr_assert_not(get("", ""));
    buf_close(&page.body);
}
