/* Input past a limit is refused without reading the rest, which is made unreadable. */
#include <criterion/criterion.h>
#include <sys/mman.h>

#include "cli/load/formats.h"

#define READABLE (2 * MIB)
#define LENGTH   (5 * LOAD_TEXT_MAX)

static struct load_pairs pairs;
static struct err err;
static uint8_t *bytes;

static void start(void)
{
    bytes = mmap(NULL, LENGTH, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    cr_assert(bytes != MAP_FAILED);
    cr_assert_eq(mprotect(bytes, READABLE, PROT_READ | PROT_WRITE), 0);
    load_pairs_open(&pairs, "a.yaml", LOAD_DETECT);
}

static void stop(void)
{
    load_pairs_close(&pairs);
    munmap(bytes, LENGTH);
}

TestSuite(oversized, .init = start, .fini = stop);

/* Returns the offset after the repetitions. */
static size_t repeat(size_t at, const char *text, size_t times)
{
    for (size_t i = 0; i < times * strlen(text); i++) {
        bytes[at++] = (uint8_t)text[i % strlen(text)];
    }
    return at;
}

static void expect_refusal(size_t end, const char *text)
{
    end = repeat(end, "---\n", (READABLE - end) / 4);
    repeat(end, "\n", READABLE - end);

    cr_assert_eq(load_yaml(&pairs, slice_of(bytes, LOAD_TEXT_MAX), &err), ERR_TOO_BIG,
                 "%s", err.text);
    cr_assert_not_null(strstr(err.text, text), "%s", err.text);
}

Test(oversized, yaml_is_not_read_far_beyond_its_last_permitted_value)
{
    size_t at = repeat(0, "a: &a [", 1);

    at = repeat(at, "1,", 1000);
    at = repeat(at, "]\nb: [", 1);
    at = repeat(at, "*a,", 1000);

    expect_refusal(repeat(at, "]\n", 1), "line 2: more than 1000000 values");
}

Test(oversized, directives_are_limited_far_into_a_file)
{
    size_t at = repeat(0, "# \xc3\xa9\n---\n", 20000);

    at = repeat(at, "...\n", 1);

    expect_refusal(repeat(at, "%TAG ! x\n", 17), "line 40018: more than 16 %TAG");
}

Test(oversized, utf16_is_not_converted_if_it_must_exceed_the_size_limit)
{
    repeat(0, "\xff\xfe", 1);

    cr_assert_eq(load_text(&pairs, slice_of(bytes, LENGTH), &err), ERR_TOO_BIG);
    cr_assert_str_eq(err.text, "a.yaml is larger than 64 MiB");
}
