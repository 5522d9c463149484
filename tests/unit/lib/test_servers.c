/* Which servers a client may connect to, and in which order. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "cli/lib/failover.h"
#include "cli/lib/servers.h"

static struct servers servers;

static struct endpoint endpoint(const char *text)
{
    struct endpoint ep;

    cr_assert_eq(endpoint_parse(text, &ep, NULL), 0);
    return ep;
}

static void open_with(const char *list, bool tls)
{
    struct endpoint given[4];
    int n = endpoint_parse_list(list, given, 4, NULL);

    cr_assert_gt(n, 0);
    servers_open(&servers, given, (size_t)n, tls);
}

/* A server reports one more member with these URLs. */
static void learn(const char *from, const char **urls, size_t n, bool learner)
{
    Etcdserverpb__Member added = ETCDSERVERPB__MEMBER__INIT;
    Etcdserverpb__Member *members[] = {&added};
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Etcdserverpb__MemberListResponse list = ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;
    struct endpoint teller = endpoint(from);

    added.clienturls = (char **)urls;
    added.n_clienturls = n;
    added.islearner = learner;
    header.cluster_id = 7;
    list.header = &header;
    list.members = members;
    list.n_members = 1;
    servers_learn(&servers, &teller, &list);
}

#define LEARN(from, ...)                                                                 \
    learn(from, (const char *[]){__VA_ARGS__},                                           \
          sizeof((const char *[]){__VA_ARGS__}) / sizeof(char *), false)

/* The hosts of a round, joined. */
static const char *round_of(void)
{
    static char text[400];

    text[0] = '\0';
    failover_begin_round(&servers);
    while (!failover_round_is_over(&servers)) {
        strcat(text, failover_take(&servers, 0)->host);
        strcat(text, " ");
    }
    return text;
}

static void done(void)
{
    servers_close(&servers);
}

Test(servers, discovered_servers_follow_the_configured_ones, .fini = done)
{
    struct endpoint b;

    open_with("a,b", false);
    LEARN("a", "http://c:2379", "http://d:2379");
    cr_assert_str_eq(round_of(), "a b c d ");
    b = endpoint("b");
    failover_leave(&servers, &b, false, 0);
    cr_assert_str_eq(round_of(), "a b c d ");
    b = endpoint("a");
    failover_leave(&servers, &b, false, 0);
    cr_assert_str_eq(round_of(), "b a c d ");
    b = endpoint("http://c:2379");
    failover_leave(&servers, &b, false, 0);
    cr_assert_str_eq(round_of(), "b a d c ");
}

Test(servers, a_new_list_replaces_the_old_one, .fini = done)
{
    open_with("a", false);
    LEARN("a", "http://b:1", "http://c:1", "http://b:1", "http://a:2379");
    cr_assert_str_eq(round_of(), "a b c ");
    LEARN("a", "http://d:1");
    cr_assert_str_eq(round_of(), "a d ");
}

Test(servers, learners_are_skipped, .fini = done)
{
    open_with("a", false);
    learn("a", (const char *[]){"http://b:1"}, 1, true);
    cr_assert_str_eq(round_of(), "a ");
}

Test(servers, addresses_local_to_another_host_are_skipped, .fini = done)
{
    open_with("a", false);
    LEARN("a", "http://localhost:1", "http://127.0.0.2:1", "http://[::1]:1",
          "http://0.0.0.0:1", "http://[::]:1", "unix:///run/etcd",
          "http://[::ffff:127.0.0.1]:1", "http://b:1");
    cr_assert_str_eq(round_of(), "a b ");
    LEARN("127.0.0.1", "http://localhost:1", "http://0.0.0.0:1", "http://[::1]:1");
    cr_assert_str_eq(round_of(), "a localhost ::1 ");
}

Test(servers, a_tls_client_skips_plaintext_urls, .fini = done)
{
    open_with("https://a,b", true);
    LEARN("a", "http://c:1", "https://d:1");
    cr_assert_str_eq(round_of(), "a b d ");
}

Test(servers, a_plaintext_client_skips_tls_urls, .fini = done)
{
    open_with("a", false);
    LEARN("a", "http://c:1", "https://d:1");
    cr_assert_str_eq(round_of(), "a c ");
}

Test(servers, the_number_of_discovered_servers_is_limited, .fini = done)
{
    char texts[SERVERS_LEARNED_MAX + 5][32];
    const char *urls[SERVERS_LEARNED_MAX + 5];

    for (size_t i = 0; i < SERVERS_LEARNED_MAX + 5; i++) {
        snprintf(texts[i], sizeof(texts[i]), "http://m:%zu", i + 1);
        urls[i] = texts[i];
    }
    open_with("a", false);
    learn("a", urls, SERVERS_LEARNED_MAX + 5, false);
    cr_assert_eq(servers.n, 1 + SERVERS_LEARNED_MAX);
}
