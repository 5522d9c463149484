/* Members from SRV records: identifying this member and naming the others. */
#include "node/config/discovery.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "node/config/config_value.h"
#include "tests/unit/base/name_service.h"

static struct config config;
static struct err err;

static void begin(const char *advertised)
{
    config = (struct config){.name = mem_strdup("me")};
    cr_assert_eq(config_urls_add(&config.advertise_peer, advertised, &err), 0);
}

static int add(const char *scheme, const char *host, const char *port)
{
    struct srv_record record;

    snprintf(record.host, sizeof(record.host), "%s", host);
    snprintf(record.port, sizeof(record.port), "%s", port);
    return discovery_add(&config, scheme, &record, 1, &err);
}

static const char *url_of(const char *name)
{
    for (size_t i = 0; i < config.n_peers; i++) {
        if (strcmp(config.peers[i].name, name) == 0) {
            return config.peers[i].urls.items[0].text;
        }
    }
    return "";
}

/* Addresses only: no name server is asked. */
Test(discovery, the_own_record_is_found_by_address_in_any_spelling)
{
    begin("https://127.0.0.1:2380");
    cr_assert_eq(add("https", "127.0.0.2", "2380"), 0);
    cr_assert_eq(add("https", "127.0.0.1", "2381"), 0);
    cr_assert_eq(add("https", "127.1", "2380"), 0);
    cr_assert_str_eq(url_of("me"), "https://127.1:2380", "as all others find it");
    cr_assert_str_eq(url_of("127.0.0.2:2380"), "https://127.0.0.2:2380");
    cr_assert_str_eq(url_of("127.0.0.1:2381"), "https://127.0.0.1:2381");
    config_close(&config);
}

Test(discovery, other_members_names_need_not_resolve)
{
    static const struct srv_record records[] = {
        {.host = "m1.test", .port = "2380"},
        {.host = "m2.test", .port = "2380"},
        {.host = "m3.test", .port = "2380"},
    };

    begin("https://M2.test:2380");
    cr_assert_eq(discovery_add(&config, "https", records, ARRAY_LEN(records), &err), 0);
    cr_assert_str_eq(url_of("me"), "https://m2.test:2380");
    cr_assert_str_eq(url_of("m3.test:2380"), "https://m3.test:2380");
    cr_assert_eq(service.n_asked, 0);
    config_close(&config);
}

Test(discovery, a_member_that_advertises_an_address_is_found_by_it)
{
    static const struct srv_record record = {.host = "m1.test", .port = "2380"};

    service_set("127.0.0.2", false);
    begin("https://127.0.0.2:2380");
    cr_assert_eq(discovery_add(&config, "https", &record, 1, &err), 0);
    cr_assert_str_eq(url_of("me"), "https://m1.test:2380");
    config_close(&config);
}

Test(discovery, a_record_with_the_other_scheme_is_an_error)
{
    begin("https://127.0.0.1:2380");
    cr_assert_eq(add("http", "127.0.0.1", "2380"), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "use https with _etcd-server-ssl"), "%s",
                       err.text);
    config_close(&config);
}

Test(discovery, the_member_limit_is_enforced)
{
    char port[6];

    begin("https://127.0.0.1:2380");
    for (int i = 1; i <= LIMIT_MEMBERS; i++) {
        snprintf(port, sizeof(port), "%d", i);
        cr_assert_eq(add("https", "127.0.0.2", port), 0);
    }
    cr_assert_eq(add("https", "127.0.0.3", "1"), ERR_INVALID);
    config_close(&config);
}
