/* Valid headers, tokens, requests and enrollments, as seeds for the parsers that precede
 * authentication. */
#include <string.h>

#include "api/bytes.h"
#include "base/limits.h"
#include "discovery.pb-c.h"
#include "node/gateway/paths.h"
#include "node/rpc/rpc.h"
#include "tests/fuzz/seeds.h"
#include "tests/unit/api/messages.h"
#include "tests/unit/node/gateway/to_json.h"
#include "trust.pb-c.h"

static struct arena arena = {.max = 64 * MIB};

static struct slice packed(const ProtobufCMessage *message)
{
    uint8_t *bytes = arena_alloc(&arena, protobuf_c_message_get_packed_size(message) + 1);

    return slice_of(bytes, protobuf_c_message_pack(message, bytes));
}

static void seed_kind(const char *target, uint8_t kind, struct slice bytes)
{
    struct buf out = BUF_INIT(MIB);

    add_byte(&out, kind);
    add(&out, bytes.ptr, bytes.len);
    seed(target, buf_slice(&out));
    buf_close(&out);
}

/* A literal field of HPACK, which a mutation can change. */
static void add_field(struct buf *block, const char *name, const char *value)
{
    add_byte(block, 0);
    add_byte(block, (uint8_t)strlen(name));
    add(block, name, strlen(name));
    add_byte(block, (uint8_t)strlen(value));
    add(block, value, strlen(value));
}

/* A connection with one request, which has this field and five bytes as its body. */
static void seed_field(const char *path, const char *name, const char *value)
{
    static const char start[] = "\xff\xffPRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                "\0\0\0\4\0\0\0\0\0";
    static const char data[] = "\0\0\5\0\1\0\0\0\1\0\0\0\0\0";
    struct buf block = BUF_INIT(UINT8_MAX);
    struct buf out = BUF_INIT(MIB);

    add(&block, "\x83\x86", 2); /* POST and http */
    add_field(&block, ":path", path);
    add_field(&block, ":authority", "a");
    add_field(&block, "content-type", "application/grpc");
    add_field(&block, name, value);
    add(&out, start, sizeof(start) - 1);
    add(&out, "\0\0", 2);
    add_byte(&out, (uint8_t)buf_len(&block));
    add(&out, "\1\4\0\0\0\1", 6);
    add(&out, buf_slice(&block).ptr, buf_len(&block));
    add(&out, data, sizeof(data) - 1);
    seed("http2", buf_slice(&out));
    buf_close(&block);
    buf_close(&out);
}

static void run_headers(void)
{
    static const char *const fields[][2] = {
        {"grpc-timeout", "99999999H"},
        {"grpc-encoding", "gzip"},
        {"authorization", "Bearer  abc.1"},
        {"hasleader", "true"},
        {"client-api-version", "3.6"},
        {"traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"},
        {"kvd-request-id", "1"},
        {"user-agent", "libkvd/0.9.0"},
    };

    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        seed_field("/a.B/C", fields[i][0], fields[i][1]);
    }
    seed_field("/v3/kv/range", "content-length", "5");
}

#define OWN_CLAIMS    "{\"username\":\"a\",\"revision\":5,\"nbf\":1,\"exp\":1800000000.5}"
#define ISSUED_CLAIMS "{\"iss\":\"a\",\"aud\":[\"x\",\"b\"],\"nbf\":1,\"exp\":1800000000,"
#define BYTES_32      "0123456789abcdef0123456789abcdef"

static void run_tokens(void)
{
    static const char *const methods[] = {"EdDSA", "ES256", "RS256", "PS256", "HS256"};
    static const struct {
        const char *target;
        uint8_t kind;
        const char *text;
    } all[] = {
        {"token", 0, "abcdefghijklmnop.18446744073709551615"},
        {"token", 0, "$2b$10$" BYTES_32 "./ABCDEFGHIJKLMNOPQRS"},
        {"token", 2, "simple"},
        {"token", 2, "jwt,sign-method=RS256,priv-key=a,pub-key=b,ttl=10m"},
        {"token", 3, "{\"alg\":\"HS256\",\"typ\":\"JWT\"}\n" OWN_CLAIMS "\n" BYTES_32},
        {"token", 3, "{\"alg\":\"HS256\",\"crit\":[]}\n{}\n"},
        {"token", 4, OWN_CLAIMS},
        {"issuers", 1, ISSUED_CLAIMS "\"c\":{\"d\":\"ann\",\"d_verified\":true}}"},
        {"issuers", 1, ISSUED_CLAIMS "\"e\":[\"g\",\"foo\"],\"e_verified\":\"true\"}"},
    };

    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        seed_kind(all[i].target, all[i].kind, slice_str(all[i].text));
    }
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        char *parts = mem_printf("{\"alg\":\"%s\",\"kid\":\"k\"}\n%s\"e\":1}\n%s",
                                 methods[i], ISSUED_CLAIMS, BYTES_32 BYTES_32);

        seed_kind("issuers", 3, slice_str(parts));
        free(parts);
    }
}

/* Random valid requests of every method, in JSON and as protobuf. */
static void run_messages(void)
{
    for (unsigned round = 0; round < 4; round++) {
        struct maker maker = {.arena = &arena, .seed = round};

        for (uint8_t i = 0; gateway_path_at(i) != NULL; i++) {
            struct buf json = BUF_INIT(16 * MIB);

            to_json(make_message(&maker, gateway_method(gateway_path_at(i))->input), KIB,
                    &json);
            seed_kind("json", i, buf_slice(&json));
            buf_close(&json);
        }
        for (enum rpc_id id = 0; id < RPC_NMETHODS; id++) {
            seed_kind("decode", (uint8_t)id,
                      packed(make_message(&maker, rpc_request_type(id))));
        }
    }
}

/* A step of tests/fuzz/fuzz_enroll.c by its second key, which waits for the answer. */
static void add_enroll_step(struct buf *out, const ProtobufCMessage *request)
{
    add_byte(out, 1);
    add_byte(out, request->descriptor == &kvd__v1__ask_request__descriptor ? 0x81 : 0);
    add_part(out, packed(request));
}

/* Checks an invitation, redeems it and renews the certificate. */
static void seed_enrollment(uint8_t invitation, const char *peer_url)
{
    Kvd__V1__EnrollRequest req = KVD__V1__ENROLL_REQUEST__INIT;
    Kvd__V1__JoinRequest join = KVD__V1__JOIN_REQUEST__INIT;
    struct buf out = BUF_INIT(MIB);
    uint8_t key = invitation % 2 == 0 ? 2 : 1;

    join.name = (char *)"m1";
    join.rename = true;
    join.peer_url = (char *)peer_url;
    join.probe = api_bytes(slice_of(BYTES_32, 16));
    req.secret = api_bytes(slice_of(&invitation, 1));
    req.user_key = api_bytes(slice_of(&key, 1));
    req.host = (char *)"host";
    req.join = invitation % 2 == 0 ? &join : NULL;
    req.check_only = true;
    add_enroll_step(&out, &req.base);
    req.check_only = false;
    add_enroll_step(&out, &req.base);
    req.secret.len = 0;
    req.join = NULL;
    req.installed_ca_id = api_bytes(slice_str(BYTES_32));
    add_enroll_step(&out, &req.base);
    seed("enroll", buf_slice(&out));
    buf_close(&out);
}

static void run_enroll(void)
{
    static const char *const urls[] = {"https://10.0.0.9:2380", "https://10.0.0.1:2380",
                                       "https://[2001:db8::1]:2380",
                                       "https://m.example:2380"};

    seed_enrollment(1, "");
    seed_enrollment(4, urls[1]);
    for (size_t i = 0; i < ARRAY_LEN(urls); i++) {
        Kvd__V1__AskRequest ask = KVD__V1__ASK_REQUEST__INIT;
        struct buf out = BUF_INIT(MIB);

        seed_enrollment(0, urls[i]);
        ask.nonce = api_bytes(slice_str(BYTES_32));
        ask.address = (char *)"10.0.0.1:2379";
        ask.invite = i < 2;
        ask.name = (char *)"m1";
        ask.peer_url = (char *)urls[i];
        ask.proof = api_bytes(slice_str("\1"));
        add_enroll_step(&out, &ask.base);
        seed("enroll", buf_slice(&out));
        buf_close(&out);
    }
}

void seed_callers(void)
{
    run_headers();
    run_tokens();
    run_messages();
    run_enroll();
    arena_close(&arena);
}
