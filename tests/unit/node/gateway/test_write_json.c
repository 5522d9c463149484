#include <criterion/criterion.h>

#include "rpc.pb-c.h"
#include "tests/unit/node/gateway/to_json.h"

Test(write_json, line_separators_are_escaped_wherever_the_input_is_split)
{
    static const char expected[] =
        "{\"cancel_reason\":\"a\\u2028b\\u2029c\\u0085\\u2028\xe2\x80\xa7\xc2\xa8\"}";
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;

    res.cancel_reason = (char *)"a\xe2\x80\xa8"
                                "b\xe2\x80\xa9"
                                "c\xc2\x85\xe2\x80\xa8\xe2\x80\xa7\xc2\xa8";
    for (size_t piece = 1; piece < 30; piece++) {
        struct buf out = BUF_INIT(1000);

        to_json(&res.base, piece, &out);
        cr_assert(slice_eq(buf_slice(&out), slice_str(expected)), "piece %zu", piece);
        buf_close(&out);
    }
}
