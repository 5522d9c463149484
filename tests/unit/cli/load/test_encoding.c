/* glibc's iconv is the model. */
#include <criterion/criterion.h>
#include <iconv.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/load/encoding.h"

#define ROUNDS    20000
#define UNITS_MAX 5

static size_t random_text(uint8_t *out, size_t size, unsigned *seed)
{
    static const uint32_t edges[] = {0,      0x80,   0x100,  0x800,   0xd800,
                                     0xdc00, 0xe000, 0xfeff, 0x10000, 0x110000};
    size_t units = 1 + rand_r(seed) % UNITS_MAX;
    bool little_endian = rand_r(seed) % 2 == 0;

    for (size_t i = 0; i < units; i++) {
        uint32_t edge = edges[rand_r(seed) % ARRAY_LEN(edges)] - rand_r(seed) % 2;
        uint32_t unit = rand_r(seed) % 2 == 0 ? edge : rand_r(seed) % 0x110000;

        unit = i == 0 && size > 1 ? 0xfeff : unit;
        for (size_t k = 0; k < size; k++) {
            out[i * size + (little_endian ? k : size - 1 - k)] = (uint8_t)(unit >> 8 * k);
        }
    }
    return units * size - (units > 1 && rand_r(seed) % 8 == 0 ? rand_r(seed) % size : 0);
}

/* Returns how many of the texts were malformed. */
static int compare(enum encoding encoding, const char *name)
{
    struct arena arena;
    unsigned seed = 1;
    int malformed = 0;

    arena_init(&arena, SIZE_MAX / 2);
    for (int round = 0; round < ROUNDS; round++) {
        iconv_t model = iconv_open("UTF-8", name);
        uint8_t bytes[4 * UNITS_MAX];
        char expected[4 * UNITS_MAX];
        struct slice text = slice_of(bytes, random_text(bytes, encoding, &seed));
        char *from = (char *)bytes;
        char *to = expected;
        size_t left = text.len;
        size_t room = sizeof(expected);
        bool valid = iconv(model, &from, &left, &to, &room) != (size_t)-1;

        if (encoding_convert(encoding, &arena, &text) != valid ||
            (valid && !slice_eq(text, slice_of(expected, (size_t)(to - expected))))) {
            cr_assert_fail("%s differs in round %d", name, round);
        }
        malformed += !valid;
        iconv_close(model);
    }
    arena_close(&arena);
    return malformed;
}

Test(encoding, latin1_matches_iconv)
{
    cr_assert_eq(compare(ENCODING_LATIN1, "ISO-8859-1"), 0);
}

Test(encoding, utf16_matches_iconv)
{
    int malformed = compare(ENCODING_UTF16, "UTF-16");

    cr_assert(malformed > 0 && malformed < ROUNDS / 2);
}

Test(encoding, utf32_matches_iconv)
{
    int malformed = compare(ENCODING_UTF32, "UTF-32");

    cr_assert(malformed > 0 && malformed < ROUNDS / 2);
}
