/* A queue of copied and shared bytes equals a plain buffer, whatever the order of use. */
#include "base/splices.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/mem.h"
#include "tests/unit/kv/draw.h"

#define BLOCK_BYTES 256

struct block {
    struct shared shared;
    uint8_t bytes[BLOCK_BYTES];
};

static void expect_listed(const struct splices *splices, const struct buf *buf,
                          struct slice model)
{
    size_t at = 0;
    size_t n;
    struct piece *runs = splices_list(splices, buf, &n);

    for (size_t i = 0; i < n; at += runs[i++].bytes.len) {
        cr_assert_leq(at + runs[i].bytes.len, model.len);
        cr_assert(slice_eq(runs[i].bytes, slice_of(model.ptr + at, runs[i].bytes.len)));
    }
    cr_assert_eq(at, model.len);
    cr_assert_eq(buf_len(buf) + splices->bytes, model.len);
    free(runs);
}

Test(splices, output_keeps_its_order_and_releases_its_holds)
{
    struct block *block = mem_alloc(sizeof(*block));
    struct buf model = BUF_INIT(SIZE_MAX / 2);
    struct buf buf = BUF_INIT(SIZE_MAX / 2);
    struct splices splices = {0};

    draw_seed();
    block->shared.holds = 1;
    for (size_t i = 0; i < BLOCK_BYTES; i++) {
        block->bytes[i] = (uint8_t)i;
    }
    for (int i = 0; i < 3000; i++) {
        struct slice bytes = slice_of(block->bytes + draw(200), 1 + draw(50));
        struct slice front = splices_front(&splices, &buf).bytes;
        uint64_t action = draw(i % 600 < 200 ? 3 : 8);

        if (action == 0) {
            splices_add(&splices, &buf, (struct piece){bytes, &block->shared});
        } else if (action == 1) {
            buf_append(&buf, bytes.ptr, bytes.len);
        }
        if (action < 2) {
            buf_append(&model, bytes.ptr, bytes.len);
        } else if (front.len > 0) {
            size_t len = draw(2) == 0 ? front.len : 1 + draw(front.len);

            cr_assert(slice_eq(front, slice_of(buf_slice(&model).ptr, front.len)));
            splices_consume(&splices, &buf, len);
            buf_consume(&model, len);
        }
        expect_listed(&splices, &buf, buf_slice(&model));
    }
    splices_close(&splices);

    cr_expect_eq(block->shared.holds, 1);
    free(block);
    buf_close(&buf);
    buf_close(&model);
}

Test(splices, a_short_rest_does_not_keep_a_large_piece_in_memory)
{
    struct shared *large = mem_zero(sizeof(*large) + MIB);
    uint8_t *bytes = (uint8_t *)(large + 1);
    struct buf buf = BUF_INIT(KIB);
    struct splices splices = {0};

    large->holds = 1;
    memcpy(bytes + MIB - 4, (const uint8_t[]){'r', 'e', 's', 't'}, 4);
    splices_add(&splices, &buf, (struct piece){slice_of(bytes, MIB), large});

    splices_consume(&splices, &buf, MIB / 2);
    cr_expect_eq(large->holds, 2);
    splices_consume(&splices, &buf, MIB / 2 - 4);
    cr_assert_eq(large->holds, 1);

    free(large);
    expect_listed(&splices, &buf, slice_str("rest"));
    splices_close(&splices);
}
