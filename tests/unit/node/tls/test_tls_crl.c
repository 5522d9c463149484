/* Each kind of CRL is applied in full or rejected, for clients and for peers. */
/* STAGE = 2 */
#include "node/tls/tls_crl.h"

#include "base/mem.h"
#include "node/tls/tls_context.h"
#include "node/tls/tls_successor.h"
#include "tests/unit/node/tls_rig.h"

/* Issuing distribution points, in DER. The partitions have the URIs "a" and "b". */
#define SCOPE        "issuingDistributionPoint"
#define PARTITION_A  "critical,DER:3007a005a003860161"
#define PARTITION_B  "critical,DER:3007a005a003860162"
#define ONLY_USERS   "critical,DER:30038101ff"
#define ONLY_CAS     "critical,DER:30038201ff"
#define SOME_REASONS "critical,DER:300483020640"
#define INDIRECT     "critical,DER:30038401ff"
#define ATTRIBUTES   "critical,DER:30038501ff"

struct list_wish {
    const struct issued *by; /* NULL: the rig's CA */
    const X509 *revoked;     /* NULL: an unrelated certificate */
    long number;             /* 0: none */
    long date_s;             /* from now; it expires a day later */
    const char *extension;
    const char *value;
    bool is_in_entry;
};

static const enum net_security sides[] = {NET_TLS_CLIENT, NET_TLS_PEER};
static struct issued first, second, unrelated;
static struct err err;

static time_t began_s; /* lists with equal date_s must have equal dates */

static void begin(void)
{
    began_s = time(NULL) / 60 * 60;
    rig_files();
    rig.config.peer_tls.crl_file = rig.paths[3];
    rig.config.client_tls = rig.config.peer_tls;
    first = issue(&(struct wish){.name = "first", .by = &rig.ca});
    second = issue(&(struct wish){.name = "second", .by = &rig.ca});
    unrelated = issue(&(struct wish){.name = "unrelated", .by = &rig.ca});
}

static void end(void)
{
    issued_free(&first);
    issued_free(&second);
    issued_free(&unrelated);
    rig_clean();
}

TestSuite(tls_crl_kinds, .init = begin, .fini = end);

static X509_CRL *make_list(const struct list_wish *wish)
{
    const struct issued *by = wish->by != NULL ? wish->by : &rig.ca;
    X509_CRL *crl = crl_of(by, wish->revoked != NULL ? wish->revoked : unrelated.cert,
                           wish->date_s + CERT_DAY);
    ASN1_TIME *date = ASN1_TIME_set(NULL, began_s + wish->date_s);
    ASN1_INTEGER *number = ASN1_INTEGER_new();

    X509_CRL_set1_lastUpdate(crl, date);
    if (wish->number != 0) {
        ASN1_INTEGER_set(number, wish->number);
        cr_assert_eq(X509_CRL_add1_ext_i2d(crl, NID_crl_number, number, 0, 0), 1);
    }
    if (wish->value != NULL) {
        X509_EXTENSION *made = X509V3_EXT_conf(NULL, NULL, wish->extension, wish->value);
        X509_REVOKED *entry = sk_X509_REVOKED_value(X509_CRL_get_REVOKED(crl), 0);

        cr_assert_not_null(made, "%s", wish->value);
        cr_assert_eq(wish->is_in_entry ? X509_REVOKED_add_ext(entry, made, -1)
                                       : X509_CRL_add_ext(crl, made, -1),
                     1);
        X509_EXTENSION_free(made);
    }
    cr_assert_gt(X509_CRL_sign(crl, by->key, EVP_sha256()), 0);
    ASN1_TIME_free(date);
    ASN1_INTEGER_free(number);
    return crl;
}

static void publish(const struct list_wish *wishes, size_t n)
{
    FILE *file = open_pem(rig.paths[3]);

    for (size_t i = 0; i < n; i++) {
        X509_CRL *crl = make_list(&wishes[i]);

        cr_assert_eq(PEM_write_X509_CRL(file, crl), 1);
        X509_CRL_free(crl);
    }
    fclose(file);
}

#define PUBLISH(...)                                                                     \
    publish((struct list_wish[]){__VA_ARGS__},                                           \
            sizeof((struct list_wish[]){__VA_ARGS__}) / sizeof(struct list_wish))

static struct tls_context load(enum net_security side)
{
    struct tls_context context;

    cr_assert_eq(tls_context_load(&context, &rig.config, side, &err), 0, "%s", err.text);
    return context;
}

static void expect_rejected(const char *why)
{
    for (size_t i = 0; i < ARRAY_LEN(sides); i++) {
        struct tls_context context;

        cr_assert_lt(tls_context_load(&context, &rig.config, sides[i], &err), 0, "%s",
                     why);
        cr_assert(strstr(err.text, "crl-file=") && strstr(err.text, why), "%s", err.text);
    }
}

/* The X509_V_* code, on which both sides must agree. */
static int status_of(const struct issued *leaf, const struct issued *intermediate)
{
    STACK_OF(X509) *sent = sk_X509_new_null();
    int status[ARRAY_LEN(sides)];

    if (intermediate != NULL) {
        sk_X509_push(sent, intermediate->cert);
    }
    for (size_t i = 0; i < ARRAY_LEN(sides); i++) {
        struct tls_context context = load(sides[i]);
        X509_STORE_CTX *check = X509_STORE_CTX_new();
        bool passed;

        X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context.accepting), leaf->cert,
                            sent);
        passed = X509_verify_cert(check) == 1;
        status[i] = X509_STORE_CTX_get_error(check);
        cr_assert_eq(passed, status[i] == X509_V_OK);
        X509_STORE_CTX_free(check);
        tls_context_close(&context);
    }
    sk_X509_free(sent);
    cr_assert_eq(status[0], status[1]);
    return status[0];
}

static void expect_revoked(bool of_first, bool of_second)
{
    cr_assert_eq(status_of(&first, NULL), of_first ? X509_V_ERR_CERT_REVOKED : X509_V_OK);
    cr_assert_eq(status_of(&second, NULL),
                 of_second ? X509_V_ERR_CERT_REVOKED : X509_V_OK);
}

/* Replaces or adds an extension of a certificate from the rig's CA. */
static void amend(struct issued *issued, int nid, const char *value)
{
    X509 *unparsed = issued->cert;

    X509_EXTENSION_free(
        X509_delete_ext(unparsed, X509_get_ext_by_NID(unparsed, nid, -1)));
    add_extension(unparsed, rig.ca.cert, nid, value);
    cr_assert_gt(X509_sign(unparsed, rig.ca.key, EVP_sha256()), 0);
    issued->cert = X509_dup(unparsed);
    X509_free(unparsed);
}

Test(tls_crl_kinds, unsupported_kinds_reject_the_file_alone_or_beside_a_complete_crl)
{
    static const struct {
        struct list_wish wish;
        const char *why;
    } cases[] = {
        {{.extension = "deltaCRL", .value = "critical,DER:020101"}, "delta CRL"},
        {{.extension = "deltaCRL", .value = "DER:020101"}, "delta CRL"},
        {{.extension = SCOPE, .value = INDIRECT}, "indirect CRL"},
        {{.extension = SCOPE, .value = SOME_REASONS}, "some revocation reasons"},
        {{.extension = SCOPE, .value = ATTRIBUTES}, "attribute certificates"},
        {{.extension = SCOPE, .value = "critical,DER:0500"}, "damaged"},
        {{.number = 1, .extension = "crlNumber", .value = "DER:020102"}, "repeated"},
        {{.extension = "1.2.3.4", .value = "critical,DER:0500"}, "critical extension"},
        {{.extension = "1.2.3.4", .value = "critical,DER:0500", .is_in_entry = true},
         "entry with a critical extension"},
        {{.extension = "certificateIssuer",
          .value = "DER:3003860161",
          .is_in_entry = true},
         "indirect CRL"},
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        PUBLISH(cases[i].wish);
        expect_rejected(cases[i].why);
        PUBLISH({.number = 9, .date_s = 600}, cases[i].wish);
        expect_rejected(cases[i].why);
    }
    PUBLISH({.revoked = first.cert, .extension = "1.2.3.4", .value = "DER:0500"});
    expect_revoked(true, false);
}

Test(tls_crl_kinds, an_edition_is_superseded_only_if_number_and_date_agree)
{
    static const long dates_s[] = {-3 * CERT_DAY, -600, 600};

    for (size_t i = 0; i < 9; i++) {
        struct list_wish older = {
            .revoked = first.cert, .number = 255, .date_s = dates_s[i / 3]};
        struct list_wish newer = {
            .revoked = second.cert, .number = 256, .date_s = dates_s[i % 3]};

        PUBLISH(older, newer);
        expect_revoked(older.date_s > newer.date_s, true);
        PUBLISH(newer, older);
        expect_revoked(older.date_s > newer.date_s, true);
    }
    PUBLISH({.revoked = second.cert, .date_s = 600}, {.revoked = first.cert});
    expect_revoked(false, true);
}

Test(tls_crl_kinds, editions_of_unknown_order_all_apply)
{
    PUBLISH({.revoked = first.cert, .number = 1},
            {.revoked = second.cert, .date_s = 600});
    expect_revoked(true, true);
}

Test(tls_crl_kinds, no_crl_hides_the_entries_of_another_scope)
{
    static const char *const scopes[] = {PARTITION_A, PARTITION_B, ONLY_USERS};

    amend(&first, NID_crl_distribution_points, "URI:a");
    for (size_t i = 0; i < 2 * ARRAY_LEN(scopes); i++) {
        PUBLISH({.revoked = first.cert, .number = 2, .date_s = -600},
                {.revoked = second.cert,
                 .number = i % 2 == 0 ? 1 : 3,
                 .date_s = i % 2 == 0 ? -1200 : 0,
                 .extension = SCOPE,
                 .value = scopes[i / 2]});
        expect_revoked(true, true);
    }
}

Test(tls_crl_kinds, partitions_must_cover_the_member_and_admit_only_what_they_cover)
{
    struct issued own = issue(&(struct wish){.name = "m1", .by = &rig.ca});

    PUBLISH({.extension = SCOPE, .value = ONLY_CAS});
    expect_rejected("issuing distribution point");
    PUBLISH({.extension = SCOPE, .value = PARTITION_A});
    expect_rejected("issuing distribution point");

    amend(&own, NID_crl_distribution_points, "URI:a");
    amend(&first, NID_crl_distribution_points, "URI:other,URI:a");
    amend(&second, NID_crl_distribution_points, "URI:b");
    save_cert(rig.paths[0], &own);
    save_key(rig.paths[1], &own);
    cr_assert_eq(status_of(&first, NULL), X509_V_OK);
    cr_assert_eq(status_of(&second, NULL), X509_V_ERR_DIFFERENT_CRL_SCOPE);
    issued_free(&own);
}

Test(tls_crl_kinds, clients_may_have_another_partition_than_the_member)
{
    struct issued own = issue(&(struct wish){.name = "m1", .by = &rig.ca});
    struct tls_context context;

    amend(&own, NID_crl_distribution_points, "URI:a");
    save_cert(rig.paths[0], &own);
    save_key(rig.paths[1], &own);
    PUBLISH({.extension = SCOPE, .value = PARTITION_B});
    context = load(NET_TLS_CLIENT);
    tls_context_close(&context);
    cr_assert_lt(tls_context_load(&context, &rig.config, NET_TLS_PEER, &err), 0);
    issued_free(&own);
}

static bool may_follow(struct tls_context *current)
{
    struct tls_context next = load(NET_TLS_CLIENT);
    int rc = tls_successor_check(current, &next, &err);

    tls_context_close(&next);
    tls_context_close(current);
    return rc == 0;
}

Test(tls_crl_kinds, a_reload_keeps_certificates_covered)
{
    const struct list_wish complete = {0};
    const struct list_wish a = {.extension = SCOPE, .value = PARTITION_A};
    const struct list_wish b = {.extension = SCOPE, .value = PARTITION_B};
    const struct list_wish expired_b = {
        .extension = SCOPE, .value = PARTITION_B, .date_s = -3 * CERT_DAY};
    const struct {
        struct list_wish current[2], next[2];
        bool is_accepted;
    } cases[] = {
        {{complete, complete}, {a, b}, false},
        {{a, b}, {a, a}, false},
        {{a, a}, {a, b}, true},
        {{a, b}, {complete, complete}, true},
        {{a, expired_b}, {a, a}, true},
    };
    struct issued other_ca = issue(&(struct wish){.name = "server CA"});
    struct issued own = issue(&(struct wish){.name = "m1", .by = &other_ca});

    save_cert(rig.paths[0], &own);
    save_key(rig.paths[1], &own);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct tls_context current;

        publish(cases[i].current, 2);
        current = load(NET_TLS_CLIENT);
        publish(cases[i].next, 2);
        cr_assert_eq(may_follow(&current), cases[i].is_accepted, "case %zu", i);
    }
    issued_free(&own);
    issued_free(&other_ca);
}

Test(tls_crl_kinds, a_crl_counts_only_for_the_key_that_signed_it)
{
    struct issued namesake = issue(&(struct wish){.name = "authority"});
    struct issued stranger = issue(&(struct wish){.name = "stranger"});

    PUBLISH({.by = &namesake, .revoked = second.cert, .date_s = -600},
            {.revoked = first.cert});
    expect_revoked(true, false);
    PUBLISH({.revoked = first.cert, .number = 1},
            {.by = &namesake, .revoked = second.cert, .number = 2});
    expect_rejected("not signed by the trusted CA");
    append_cert(rig.paths[2], &namesake);
    expect_revoked(true, false);
    PUBLISH({.by = &namesake}, {.by = &stranger});
    cr_assert_eq(status_of(&first, NULL), X509_V_ERR_UNABLE_TO_GET_CRL);
    issued_free(&namesake);
    issued_free(&stranger);
}

Test(tls_crl_kinds, a_revoked_intermediate_ca_revokes_its_certificates)
{
    struct issued leaf;

    amend(&first, NID_basic_constraints, "critical,CA:TRUE");
    leaf = issue(&(struct wish){.name = "leaf", .by = &first});
    PUBLISH({.by = &first});
    cr_assert_eq(status_of(&leaf, &first), X509_V_OK, "the root needs no CRL");
    PUBLISH({.by = &first}, {.number = 1},
            {.revoked = first.cert, .extension = SCOPE, .value = ONLY_CAS});
    cr_assert_eq(status_of(&leaf, &first), X509_V_ERR_CERT_REVOKED);
    append_cert(rig.paths[2], &first);
    cr_assert_eq(status_of(&leaf, NULL), X509_V_ERR_CERT_REVOKED);
    issued_free(&leaf);
}

Test(tls_crl_kinds, a_reload_of_an_older_edition_readmits_no_certificate)
{
    const struct list_wish in_use = {.revoked = first.cert, .number = 5};
    const struct {
        struct list_wish current, next;
        bool is_accepted;
    } cases[] = {
        {in_use, {.number = 4, .date_s = -600}, false},
        {in_use, {.number = 4}, false},
        {in_use, {.date_s = -600}, false},
        {in_use, {.date_s = -600, .extension = SCOPE, .value = ONLY_USERS}, false},
        {{.revoked = first.cert}, {.date_s = -600}, false},
        {in_use, {.revoked = first.cert, .number = 4, .date_s = -600}, true},
        {in_use, {.number = 6, .date_s = 600}, true},
        {in_use, {.number = 6, .date_s = -600}, true}, /* the CA's clock was corrected */
        {in_use, {.number = 1, .date_s = 600}, true},  /* its counter was reset */
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct tls_context current;

        PUBLISH(cases[i].current);
        current = load(NET_TLS_CLIENT);
        PUBLISH(cases[i].next);
        cr_assert_eq(may_follow(&current), cases[i].is_accepted, "case %zu", i);
        cr_assert(cases[i].is_accepted || strstr(err.text, "is older"), "%s", err.text);
    }
}
