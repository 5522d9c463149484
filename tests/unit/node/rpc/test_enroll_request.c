#include <criterion/criterion.h>
#include <string.h>

#include "base/mem.h"
#include "node/rpc/enroll_request.h"

static uint8_t bytes[64];
static Kvd__V1__JoinRequest join;
static Kvd__V1__EnrollRequest req;

static void valid_request(void)
{
    kvd__v1__join_request__init(&join);
    join.name = (char *)"m2";
    join.peer_url = (char *)"https://10.0.0.2:2380";
    kvd__v1__enroll_request__init(&req);
    req.secret = req.user_key = (ProtobufCBinaryData){32, bytes};
    req.join = &join;
}

TestSuite(enroll_request, .init = valid_request);

Test(enroll_request, a_peer_url_names_one_host_and_port_with_tls)
{
    static const char *const good[] = {"https://10.0.0.2:2380", "https://[fd00::2]:1",
                                       "https://m2.example:65535",
                                       "https://localhost:2380"};
    static const char *const bad[] = {
        "",
        "http://10.0.0.2:2380",
        "unixs:///run/kvd",
        "https://10.0.0.2",
        "https://10.0.0.2:0",
        "https://0.0.0.0:2380",
        "https://0:2380",
        "https://[::]:2380",
        "https://[::ffff:0.0.0.0]:2380",
        "https://224.0.0.1:2380",
        "https://255.255.255.255:2380",
        "https://*.example:2380",
        "https://a,b:2380",
        "https://user@m2:2380",
        "https://m2:2380/path",
    };

    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        join.peer_url = (char *)good[i];
        cr_expect_eq(enroll_request_check(&req), API_OK, "%s", good[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        join.peer_url = (char *)bad[i];
        cr_expect_eq(enroll_request_check(&req), API_MEMBER_BAD_URLS, "%s", bad[i]);
    }
}

Test(enroll_request, a_name_fits_a_certificate_and_the_options)
{
    static const char *const bad[] = {"",    "a b", "a,b",       "a=b",
                                      "a/b", "a\n", "a\xc2\x9b", "\xff"};
    char name[ENROLL_NAME_MAX + 2] = {0};

    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        join.name = (char *)bad[i];
        cr_expect_eq(enroll_request_check(&req), API_TRUST_BAD_REQUEST, "%zu", i);
    }
    join.name = memset(name, 'n', ENROLL_NAME_MAX);
    cr_expect_eq(enroll_request_check(&req), API_OK);
    name[ENROLL_NAME_MAX] = 'n';
    cr_expect_eq(enroll_request_check(&req), API_TRUST_BAD_REQUEST);
}

Test(enroll_request, fields_have_their_sizes_and_a_host_is_printable)
{
    ProtobufCBinaryData *const fields[] = {&req.secret, &req.installed_ca_id,
                                           &join.probe};

    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        valid_request();
        *fields[i] = (ProtobufCBinaryData){15, bytes};
        cr_expect_eq(enroll_request_check(&req), API_TRUST_BAD_REQUEST, "%zu", i);
    }
    valid_request();
    req.secret.len = 0;
    cr_expect_eq(enroll_request_check(&req), API_TRUST_BAD_REQUEST);
    valid_request();
    req.host = (char *)"\x1b[2J";
    cr_expect_eq(enroll_request_check(&req), API_TRUST_BAD_REQUEST);
}

Test(enroll_request, a_numbered_name_is_cut_between_characters)
{
    char name[ENROLL_NAME_MAX + 1] = {0};
    char out[ENROLL_NAME_MAX + 1];

    enroll_name_numbered("m", 2, out);
    cr_expect_str_eq(out, "m-2");
    for (size_t i = 0; i < ENROLL_NAME_MAX; i++) {
        name[i] = i % 2 == 0 ? '\xc3' : '\xa4';
    }
    enroll_name_numbered(name, 10, out);
    cr_expect_eq(strlen(out), ENROLL_NAME_MAX - 1);
    cr_expect(enroll_name_valid(out));
}
