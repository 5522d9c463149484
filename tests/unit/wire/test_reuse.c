#include "wire/reuse.h"

#include <criterion/criterion.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/kv/draw.h"

enum { BLOCKS = 40, ROUNDS = 20000, SIZE_MAX_DRAWN = 700 };

struct held {
    uint8_t *bytes;
    size_t len;
    uint8_t value; /* of each byte */
};

static struct reuse reuse;

static void check(const struct held *held, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        cr_assert_eq(held->bytes[i], held->value);
    }
}

static void fill(struct held *held, size_t len)
{
    cr_assert_eq((uintptr_t)held->bytes % 16, 0);
    held->len = len;
    held->value = (uint8_t)draw(256);
    memset(held->bytes, held->value, len);
}

Test(reuse, blocks_do_not_overlap)
{
    nghttp2_mem mem = reuse_memory(&reuse);
    struct held all[BLOCKS] = {0};

    draw_rng.state = 1;
    for (int round = 0; round < ROUNDS; round++) {
        struct held *held = &all[draw(BLOCKS)];
        size_t len = draw(SIZE_MAX_DRAWN);

        check(held, held->len);
        switch (draw(4)) {
        case 0:
            mem.free(held->bytes, mem.mem_user_data);
            held->bytes = mem.malloc(len, mem.mem_user_data);
            break;
        case 1:
            mem.free(held->bytes, mem.mem_user_data);
            held->bytes = mem.calloc(len, 1, mem.mem_user_data);
            held->value = 0;
            check(held, len);
            break;
        case 2:
            held->bytes = mem.realloc(held->bytes, len, mem.mem_user_data);
            check(held, len < held->len ? len : held->len);
            break;
        default:
            mem.free(held->bytes, mem.mem_user_data);
            *held = (struct held){0};
            continue;
        }
        fill(held, len);
    }
    for (int i = 0; i < BLOCKS; i++) {
        mem.free(all[i].bytes, mem.mem_user_data);
    }
    reuse_close(&reuse);
}

Test(reuse, the_next_call_reuses_the_blocks)
{
    nghttp2_mem mem = reuse_memory(&reuse);
    void *first = mem.malloc(200, mem.mem_user_data);
    void *smaller;

    mem.free(first, mem.mem_user_data);
    smaller = mem.malloc(100, mem.mem_user_data);
    cr_expect_neq(smaller, first);
    cr_expect_eq(mem.malloc(250, mem.mem_user_data), first);
    mem.free(smaller, mem.mem_user_data);
    mem.free(first, mem.mem_user_data);
    reuse_close(&reuse);
    cr_expect_null(mem.malloc(SIZE_MAX - 8, mem.mem_user_data));
    cr_expect_null(mem.calloc(SIZE_MAX / 4, 8, mem.mem_user_data));
}
