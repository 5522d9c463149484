/* Parsing of clients' JSON. Every message survives a round trip through JSON. */
#include "node/gateway/read_json.h"

#include <criterion/criterion.h>

#include "base/limits.h"
#include "base/mem.h"
#include "node/gateway/paths.h"
#include "rpc.pb-c.h"
#include "tests/unit/api/messages.h"
#include "tests/unit/node/gateway/to_json.h"

#define ROUNDS 40 /* per message of etcd's API */

static struct arena arena = {.max = 64 * MIB};
static struct err err;

static void close_all(void)
{
    arena_close(&arena);
}

TestSuite(read_json, .fini = close_all);

/* ---- round trips ---- */

static void round_trips(const ProtobufCMessageDescriptor *type, unsigned seed)
{
    struct maker maker = {.arena = &arena, .seed = seed};
    const ProtobufCMessage *before = make_message(&maker, type);
    const ProtobufCMessage *after;
    struct buf json = BUF_INIT(16 * MIB);
    struct slice text;

    to_json(before, seed % 2 == 0 ? MIB : seed / 2 + 1, &json);
    text = buf_slice(&json);
    after = json_read_message(type, &text, &arena, &err);
    cr_assert_not_null(after, "seed %u, %s: %s: %.*s", seed, type->name, err.text,
                       (int)buf_len(&json), (const char *)buf_slice(&json).ptr);
    cr_assert_eq(text.len, 0);
    cr_assert(is_same(before, after), "seed %u, %s: %.*s", seed, type->name,
              (int)buf_len(&json), (const char *)buf_slice(&json).ptr);
    buf_close(&json);
    arena_reset(&arena);
}

Test(read_json, every_message_round_trips_through_json)
{
    const char *given = getenv("SEED");

    for (size_t i = 0; gateway_path_at(i) != NULL; i++) {
        const ProtobufCMethodDescriptor *method = gateway_method(gateway_path_at(i));

        for (unsigned seed = 0; seed < ROUNDS; seed++) {
            round_trips(method->input, given != NULL ? (unsigned)atoi(given) : seed);
            round_trips(method->output, given != NULL ? (unsigned)atoi(given) : seed);
        }
    }
}

/* ---- client input ---- */

static const ProtobufCMessage *read(const ProtobufCMessageDescriptor *type,
                                    const char *json)
{
    struct slice text = slice_str(json);

    err = (struct err){0};
    return json_read_message(type, &text, &arena, &err);
}

static const Etcdserverpb__RangeRequest *read_range(const char *json)
{
    const ProtobufCMessage *range = read(&etcdserverpb__range_request__descriptor, json);

    cr_assert_not_null(range, "%s: %s", json, err.text);
    return (const Etcdserverpb__RangeRequest *)range;
}

Test(read_json, numbers_may_be_quoted_and_enums_named_or_numbered)
{
    const ProtobufCMessage *member =
        read(&etcdserverpb__member_remove_request__descriptor,
             "{\"ID\": 18446744073709551615}");

    cr_assert_eq(read_range("{\"limit\":-5}")->limit, -5);
    cr_assert_eq(read_range("{\"limit\":\"9223372036854775807\"}")->limit, INT64_MAX);
    cr_assert_eq(read_range("{\"sort_order\":\"DESCEND\"}")->sort_order, 2);
    cr_assert_eq(read_range("{\"sort_order\":2}")->sort_order, 2);
    cr_assert_not_null(member, "%s", err.text);
    cr_assert_eq(((const Etcdserverpb__MemberRemoveRequest *)member)->id, UINT64_MAX);
}

Test(read_json, integers_with_fraction_or_exponent_are_exact)
{
    cr_expect_eq(read_range("{\"limit\":9.223372036854775807e18}")->limit, INT64_MAX);
    cr_expect_eq(read_range("{\"limit\":-92233720368547758080E-1}")->limit, INT64_MIN);
    cr_expect_eq(read_range("{\"limit\":\"0.000000000000000000006e+22\"}")->limit, 60);
    cr_expect_eq(read_range("{\"limit\":-0.0e99999999999999999999}")->limit, 0);
}

Test(read_json, a_oneof_has_one_member_besides_nulls)
{
    const ProtobufCMessageDescriptor *op = &etcdserverpb__request_op__descriptor;

    cr_expect_not_null(read(op, "{\"request_put\":null,\"request_range\":{}}"));
    cr_expect_null(read(op, "{\"request_put\":{},\"request_range\":{}}"));
    cr_expect_str_eq(
        err.text,
        "kvd: request_range: cannot be combined with request_put in one RequestOp");
}

Test(read_json, both_name_styles_work_and_unknown_or_null_fields_are_skipped)
{
    const Etcdserverpb__RangeRequest *range =
        read_range(" {\"countOnly\":true, \"range_end\":\"/+8=\", \"limit\":null,"
                   "  \"nobody\":[1,{\"a\":\"}\\\"\"}], \"keys_only\":true }");

    cr_assert(range->count_only && range->keys_only);
    cr_assert_eq(range->limit, 0);
    cr_assert(slice_eq(slice_of(range->range_end.data, range->range_end.len),
                       slice_of("\xff\xef", 2)));
}

Test(read_json, base64_may_be_unpadded_or_url_safe)
{
    static const char *const forms[] = {"/+8=", "/+8", "_-8=", "_-8"};

    for (size_t i = 0; i < ARRAY_LEN(forms); i++) {
        char json[64];
        ProtobufCBinaryData key;

        snprintf(json, sizeof(json), "{\"key\":\"%s\",\"range_end\":\"a-b\"}", forms[i]);
        key = read_range(json)->key;
        cr_expect(slice_eq(slice_of(key.data, key.len), slice_of("\xff\xef", 2)), "%s",
                  forms[i]);
    }
}

Test(read_json, a_wrong_type_is_rejected_with_its_field)
{
    static const struct {
        const char *json, *why;
    } wrong[] = {
        {"{\"limit\":1.5}", "limit"},
        {"{\"limit\":\"5x\"}", "limit"},
        {"{\"limit\":\"\"}", "limit"},
        {"{\"limit\":9223372036854775808}", "limit"},
        {"{\"limit\":true}", "limit"},
        {"{\"limit\":\"1\\u0000\"}", "limit"},
        {"{\"limit\":1e99999999999999999999}", "limit"},
        {"{\"limit\":1e-99999999999999999999}", "limit"},
        {"{\"limit\":-9223372036854775809}", "limit"},
        {"{\"limit\":null,\"limit\":1}", "limit: duplicate field"},
        {"{\"keysOnly\":true,\"keys_only\":true}", "keys_only: duplicate field"},
        {"{\"sort_order\":\"ASCEND\\u0000\"}", "sort_order"},
        {"{\"key\":\"YQ==\\u0000\"}", "key"},
        {"{\"sort_order\":\"UP\"}", "sort_order"},
        {"{\"sort_order\":\"2\"}", "sort_order"},
        {"{\"serializable\":1}", "serializable"},
        {"{\"key\":\"YWJjY\"}", "key"},
        {"{\"key\":\"YQ=\"}", "key"},
        {"{\"key\":\"====\"}", "key"},
        {"{\"key\":\"YQ==YQ==\"}", "key"},
        {"{\"key\":\"Y===\"}", "key"},
        {"{\"key\":\"!!!!\"}", "key"},
        {"{\"key\":5}", "key"},
        {"{\"key\":\"YQ==\"", "truncated"},
        {"{\"key\":\"YQ==", "truncated"},
        {"{key:1}", "not valid JSON"},
        {"{]", "not valid JSON"},
        {"[]", "object"},
        {"5", "object"},
        {"", "object"},
    };

    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        cr_assert_null(read(&etcdserverpb__range_request__descriptor, wrong[i].json),
                       "%s", wrong[i].json);
        cr_assert_not_null(strstr(err.text, wrong[i].why), "%s: %s", wrong[i].json,
                           err.text);
    }
}

Test(read_json, consecutive_objects_are_parsed)
{
    struct slice text = slice_str("{\"limit\":1}\n{\"limit\":2} ");

    for (int64_t i = 1; i <= 2; i++) {
        ProtobufCMessage *range = json_read_message(
            &etcdserverpb__range_request__descriptor, &text, &arena, &err);

        cr_assert_eq(((Etcdserverpb__RangeRequest *)range)->limit, i);
    }
    cr_assert_not(json_skip_space(&text));
}

/* ---- limits ---- */

static void is_refused(const char *piece, size_t n, const char *why)
{
    struct buf json = BUF_INIT(4 * MIB);

    buf_append(&json, "{\"a\":[", 6);
    for (size_t i = 0; i < n; i++) {
        cr_assert_eq(buf_append(&json, piece, strlen(piece)), 0);
    }
    buf_append(&json, "", 1);
    cr_assert_null(read(&etcdserverpb__range_request__descriptor,
                        (const char *)buf_slice(&json).ptr));
    cr_assert_not_null(strstr(err.text, why), "%s", err.text);
    buf_close(&json);
}

Test(read_json, depth_and_value_count_are_limited)
{
    is_refused("[", 100000, "nests deeper");
    is_refused("{},", 100000, "more than 65536 values");
}
