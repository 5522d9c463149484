/* What the audit tells of a request, of every method there is. */
#include "node/rpc/audit_call.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/arena.h"
#include "base/limits.h"
#include "rpc.pb-c.h"

static char about[AUDIT_ABOUT_MAX];

static const char *about_range(const char *key, size_t key_len, const char *end)
{
    Etcdserverpb__RangeRequest req = ETCDSERVERPB__RANGE_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){.len = key_len, .data = (uint8_t *)key};
    req.range_end = (ProtobufCBinaryData){.len = strlen(end), .data = (uint8_t *)end};
    audit_about(RPC_KV_Range, &req.base, about);
    return about;
}

static const char *about_key(const char *key)
{
    return about_range(key, strlen(key), "");
}

Test(audit_call, plain_words_are_plain_and_others_quoted)
{
    cr_assert_str_eq(about_range("/a/", 3, "/a0"), "key=/a/ range_end=/a0");
    cr_assert_str_eq(about_key("k\xc3\xa4se"), "key=k\xc3\xa4se");
    cr_assert_str_eq(about_key("a b"), "key='a b'");
    cr_assert_str_eq(about_key("a range_end=b"), "key='a range_end=b'");
    cr_assert_str_eq(about_key("it's \\"), "key='it\\'s \\\\'");
    cr_assert_str_eq(about_key("a\n\xff"), "key='a\\x0a\\xff'");
    cr_assert_str_eq(about_range("a\0b", 3, ""), "key='a\\x00b'");
    cr_assert_str_eq(about_key(""), "");
}

Test(audit_call, long_ones_are_cut_between_characters)
{
    static char key[4000];
    char expected[AUDIT_ABOUT_MAX];

    memset(key, 'x', sizeof(key) - 1);
    snprintf(expected, sizeof(expected), "key=%.*s...", (int)LIMIT_AUDIT_VALUE, key);
    cr_assert_str_eq(about_key(key), expected);
    memcpy(key + LIMIT_AUDIT_VALUE - 1, "\xc3\xa4", 2);
    snprintf(expected, sizeof(expected), "key=%.*s...", (int)LIMIT_AUDIT_VALUE - 1, key);
    cr_assert_str_eq(about_key(key), expected);
    memset(key, '\xff', sizeof(key) - 1);
    cr_assert_eq(strncmp(about_key(key), "key='\\xff\\xff", 13), 0);
    cr_assert_lt(strlen(about), AUDIT_ABOUT_MAX);
    cr_assert_str_eq(about + strlen(about) - 7, "\\xff...");
}

Test(audit_call, a_transaction_tells_the_keys_of_all_its_parts)
{
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare *compares[] = {&compare};
    Etcdserverpb__RequestOp *ops[100];

    compare.key = (ProtobufCBinaryData){.len = 2, .data = (uint8_t *)"/a"};
    put.key = (ProtobufCBinaryData){.len = 2, .data = (uint8_t *)"/b"};
    put.value = (ProtobufCBinaryData){.len = 5, .data = (uint8_t *)"value"};
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &put;
    for (size_t i = 0; i < 100; i++) {
        ops[i] = &op;
    }
    txn.compare = compares;
    txn.n_compare = 1;
    txn.failure = ops;
    txn.n_failure = 2;
    audit_about(RPC_KV_Txn, &txn.base, about);
    cr_assert_str_eq(about, "key=/a key=/b key=/b");
    txn.n_failure = 100;
    audit_about(RPC_KV_Txn, &txn.base, about);
    cr_assert_lt(strlen(about), AUDIT_ABOUT_MAX);
    cr_assert_str_eq(about + strlen(about) - 3, "...");
}

Test(audit_call, a_member_is_told_with_all_its_urls)
{
    Etcdserverpb__MemberUpdateRequest req = ETCDSERVERPB__MEMBER_UPDATE_REQUEST__INIT;
    char *urls[] = {(char *)"http://a:1", (char *)"http://b:1"};

    req.id = 10;
    req.n_peerurls = 2;
    req.peerurls = urls;
    audit_about(RPC_Cluster_MemberUpdate, &req.base, about);
    cr_assert_str_eq(about,
                     "ID=000000000000000a peerURLs=http://a:1 peerURLs=http://b:1");
}

/* ---- every method ---- */

static ProtobufCMessage *fill(const ProtobufCMessageDescriptor *type, struct arena *arena,
                              int depth);

/* Every text is the name of its field. */
static void fill_field(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                       struct arena *arena, int depth)
{
    void *at = (char *)message + field->offset;
    void *quantifier = (char *)message + field->quantifier_offset;

    if (field->type == PROTOBUF_C_TYPE_MESSAGE && depth > 0) {
        ProtobufCMessage **inner = arena_alloc(arena, sizeof(*inner));

        *inner = fill(field->descriptor, arena, depth - 1);
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            *(size_t *)quantifier = 1;
            *(ProtobufCMessage ***)at = inner;
        } else {
            *(ProtobufCMessage **)at = *inner;
        }
    } else if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        if (field->type == PROTOBUF_C_TYPE_STRING) {
            const char **texts = arena_alloc(arena, sizeof(*texts));

            texts[0] = field->name;
            *(size_t *)quantifier = 1;
            *(const char ***)at = texts;
        } else if (field->type == PROTOBUF_C_TYPE_BYTES) {
            ProtobufCBinaryData *bytes = arena_alloc(arena, sizeof(*bytes));

            *bytes = (ProtobufCBinaryData){strlen(field->name), (uint8_t *)field->name};
            *(size_t *)quantifier = 1;
            *(ProtobufCBinaryData **)at = bytes;
        }
    } else {
        if (field->type == PROTOBUF_C_TYPE_STRING) {
            *(const char **)at = field->name;
        } else if (field->type == PROTOBUF_C_TYPE_BYTES) {
            *(ProtobufCBinaryData *)at = (ProtobufCBinaryData){
                .len = strlen(field->name), .data = (uint8_t *)field->name};
        }
    }
    if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
        *(uint32_t *)quantifier = field->id;
    }
}

static ProtobufCMessage *fill(const ProtobufCMessageDescriptor *type, struct arena *arena,
                              int depth)
{
    ProtobufCMessage *message = arena_zero(arena, type->sizeof_message);

    protobuf_c_message_init(type, message);
    for (unsigned i = type->n_fields; i-- > 0;) { /* of a union the first one stays */
        fill_field(message, &type->fields[i], arena, depth);
    }
    return message;
}

Test(audit_call, of_every_request_it_is_told_what_for_and_no_secret)
{
    static const char *const secrets[] = {"=password", "=hashedPassword", "=value"};

    for (enum rpc_id id = 0; id < RPC_NMETHODS; id++) {
        const struct rpc_method *method = rpc_get(id);
        const ProtobufCMessageDescriptor *type = rpc_request_type(id);
        struct arena arena = {.max = MIB};

        audit_about(id, fill(type, &arena, 4), about);
        for (size_t i = 0; i < sizeof(secrets) / sizeof(secrets[0]); i++) {
            cr_assert_null(strstr(about, secrets[i]), "%s: %s", method->name, about);
        }
        cr_assert(strstr(about, "secret=") == NULL && strstr(about, "ca_key=") == NULL);
        if (method->start != NULL && type->n_fields > 0 &&
            method->needs != RPC_NEEDS_NOTHING && method->needs != RPC_NEEDS_LOGIN) {
            cr_assert_str_neq(about, "",
                              "%s of %s needs audited fields in node/rpc/rpc.def",
                              method->name, method->service);
        }
        arena_close(&arena);
    }
    audit_about(RPC_KV_Range, NULL, about);
    cr_assert_str_eq(about, "", "a call that ended before its request was there");
}
