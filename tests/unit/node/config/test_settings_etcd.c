/* Values as etcd's users write them, and released values that must keep their meaning. */
#include "node/config/settings_etcd.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/config/config.h"

#define PROGRESS "watch-progress-notify-interval"

static struct config config;
static struct err err;

static int parse(const char *argument)
{
    char *argv[] = {(char *)"kvd", (char *)argument, NULL};
    char *environment[] = {NULL};
    enum config_verdict verdict;

    config_close(&config);
    return config_parse(&config, 2, argv, environment, &verdict, &err);
}

static int parse_file(const char *text)
{
    int fd = memfd_create("config", 0);
    char *argument = mem_printf("--config-file=/proc/self/fd/%d", fd);
    int rc;

    cr_assert_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    rc = parse(argument);
    free(argument);
    close(fd);
    return rc;
}

static bool has_notice(const char *flag)
{
    return config.settings->items[options_find(flag)].notice != NULL;
}

static void tear_down(void)
{
    config_close(&config);
}

TestSuite(settings_etcd, .fini = tear_down);

Test(settings_etcd, only_large_unquoted_numbers_in_a_file_are_nanoseconds)
{
    static const struct {
        const char *file;
        uint32_t ms;
        bool notice;
    } cases[] = {
        {PROGRESS ": 5000000000", 5000, true},
        {"experimental-" PROGRESS ": 5e+09", 5000, true},
        {"{\"" PROGRESS "\": 600000000000}", 600000, true},
        {PROGRESS ": 100000000", 100, true},
        {PROGRESS ": 99999999", 99999999, true},
        {PROGRESS ": '1000000000'", 1000000000, false},
        {PROGRESS ": 5000", 5000, false},
        {PROGRESS ": 0", 600000, false},
        {PROGRESS ": 0s", 600000, false},
        {PROGRESS ": 50ms", 100, true},
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        cr_assert_eq(parse_file(cases[i].file), 0, "%s", err.text);
        cr_expect_eq(config.progress_ms, cases[i].ms, "%s", cases[i].file);
        cr_expect_eq(has_notice(PROGRESS), cases[i].notice, "%s", cases[i].file);
    }
    cr_assert_eq(parse("--" PROGRESS "=1000000000"), 0);
    cr_expect_eq(config.progress_ms, 1000000000);
    cr_assert_eq(parse_file("upgrade-hold: 604800000\n"
                            "warning-unary-request-duration: 300000000"),
                 0);
    cr_expect_eq(config.upgrade_hold_ms, 604800000);
    cr_expect_eq(config.slow_ms, 300);
}

Test(settings_etcd, yaml_words_are_booleans_or_null_but_names_stay_names)
{
    cr_assert_eq(parse_file("console: No\nrejoin: on\nenable-v2: YES\nname: no\n"
                            "data-dir: NULL\nwal-dir: Null\nmax-txn-ops: NULL\n"
                            "snapshot-count: 010\nproxy: off\n"),
                 0, "%s", err.text);

    cr_expect(!config.console && config.rejoin);
    cr_expect_str_eq(config.name, "no");
    cr_expect_str_eq(config.data_dir, "NULL");
    cr_expect_eq(config.max_txn_ops, LIMIT_TXN_OPS);
    cr_expect_eq(config.snapshot_count, 10);
}

Test(settings_etcd, yes_turns_a_security_option_on)
{
    cr_assert_neq(parse_file("client-transport-security: {client-cert-auth: yes}"), 0);
    cr_expect_not_null(strstr(err.text, "--trusted-ca-file"), "%s", err.text);
}

Test(settings_etcd, merged_keys_yield_to_the_keys_of_the_mapping)
{
    cr_assert_eq(parse_file("client-transport-security: &tls\n"
                            "  cert-file: /a\n  key-file: /b\n"
                            "peer-transport-security:\n  <<: *tls\n  key-file: /c\n"),
                 0, "%s", err.text);

    cr_expect_str_eq(config.peer_tls.cert_file, "/a");
    cr_expect_str_eq(config.peer_tls.key_file, "/c");
    cr_assert_neq(parse_file("&all {<<: [*all, *all]}"), 0);
    cr_expect_not_null(strstr(err.text, "too many"), "%s", err.text);
}

Test(settings_etcd, limits_above_the_maximum_are_lowered_with_a_notice)
{
    cr_assert_eq(parse("--max-request-bytes=10485760"), 0);
    cr_expect_not(has_notice("max-request-bytes"));
    cr_assert_eq(parse("--max-request-bytes=33554432"), 0);
    cr_expect(has_notice("max-request-bytes"));
    cr_expect_eq(config.max_request_bytes, 10 * MIB);
    cr_expect_neq(parse("--bcrypt-cost=20"), 0, "a security option is never weakened");
}

Test(settings_etcd, an_invisible_character_is_kept_with_a_notice)
{
    cr_assert_eq(parse_file("name:\xc2\xa0node"), 0, "%s", err.text);
    cr_expect_str_eq(config.name, "\xc2\xa0node");
    cr_expect(has_notice("name"));
    cr_assert_eq(parse("--initial-cluster-token=x\xe2\x80\x8by"), 0);
    cr_expect(has_notice("initial-cluster-token"));
    cr_assert_eq(parse_file("name: z\xc3\xbcrich"), 0);
    cr_expect_not(has_notice("name"));
}

Test(settings_etcd, extreme_nesting_is_refused)
{
    char text[1000] = "name: ";

    memset(text + strlen(text), '[', 900);
    cr_assert_neq(parse_file(text), 0);
    cr_expect_not_null(strstr(err.text, ":1: more than 64 levels"), "%s", err.text);
}

Test(settings_etcd, a_value_that_can_be_written_can_be_read)
{
    cr_expect_eq(parse_file("max-request-bytes: 3670016\nmax-response-bytes: 8MiB"), 0);
    cr_assert_neq(parse_file("max-request-bytes: 10MiB\nmax-response-bytes: 8MiB"), 0);
    cr_expect_not_null(strstr(err.text, "at least twice"), "%s", err.text);
}

Test(settings_etcd, the_member_list_may_have_empty_items_but_not_be_empty)
{
    cr_assert_eq(parse_file("initial-cluster: >\n  default=http://127.0.0.1:2380,\n"
                            "  b=http://127.0.0.1:2381 ,\n"),
                 0, "%s", err.text);
    cr_expect_eq(config.n_peers, 2);
    cr_expect_neq(parse("--initial-cluster=,"), 0);
    cr_expect_neq(parse("--initial-cluster="), 0);
}

Test(settings_etcd, the_lifetime_of_tokens_is_any_duration)
{
    cr_assert_eq(parse("--auth-token=jwt,sign-method=RS256,ttl=1.5h500ms"), 0);
    cr_expect_eq(config.token.ttl_s, 5400);
}
