/* Which calls from web pages are accepted. */
#include "node/pages/web_calls.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "node/gateway/paths.h"

static bool allows(const char *origin, const char *host, const char *path)
{
    char address[] = "kvd-1.example.com:2379";
    const struct config config = {
        .advertise_client = {.items = {{.address = address}}, .n = 1},
    };
    const struct web_call call = {
        .origin = slice_str(origin),
        .host = slice_str(host),
        .path = gateway_find(slice_str(path)),
    };

    cr_assert_not_null(call.path, "%s", path);
    return web_calls_allow(&config, &call);
}

static bool allows_reading(const char *origin, const char *host)
{
    return allows(origin, host, "/v3/kv/range");
}

Test(web_calls, a_same_origin_page_may_read)
{
    cr_assert(allows_reading("http://10.0.0.1:2379", "10.0.0.1:2379"));
    cr_assert(allows_reading("http://10.0.0.1", "10.0.0.1"));
    cr_assert(allows_reading("http://[::1]:2379", "[::1]:2379"));
    cr_assert(allows_reading("http://[::1]", "[::1]"));
    cr_assert(allows_reading("http://localhost:2379", "localhost:2379"));
    cr_assert(allows_reading("http://kvd.localhost", "kvd.localhost"));
    cr_assert(allows_reading("http://kvd-1.example.com:8080", "kvd-1.example.com:8080"));
    cr_assert(allows_reading("https://any.example.com", "any.example.com"));
}

Test(web_calls, other_origins_are_rejected)
{
    cr_assert_not(allows_reading("http://10.0.0.2:2379", "10.0.0.1:2379"));
    cr_assert_not(allows_reading("http://10.0.0.1:80", "10.0.0.1:2379"));
    cr_assert_not(allows_reading("https://10.0.0.1:2379", "10.0.0.1"));
    cr_assert_not(allows_reading("null", "10.0.0.1:2379"));
    cr_assert_not(allows_reading("null", ""));
    cr_assert_not(allows_reading("http://", ""));
    cr_assert_not(allows_reading("ftp://10.0.0.1", "10.0.0.1"));
    cr_assert_not(allows_reading("http://10.0.0.1, http://10.0.0.1", "10.0.0.1"));
}

Test(web_calls, an_unknown_host_name_is_rejected)
{
    cr_assert_not(allows_reading("http://bad.example.com:2379", "bad.example.com:2379"));
    cr_assert_not(allows_reading("http://example.com", "example.com"));
    cr_assert_not(allows_reading("http://localhost.example", "localhost.example"));
    cr_assert_not(allows_reading("http://10.0.0.1.example.com", "10.0.0.1.example.com"));
}

Test(web_calls, writes_are_rejected)
{
    static const char *const may[] = {"kv/range", "watch", "auth/authenticate"};
    size_t n = 0;

    for (size_t i = 0; gateway_path_at(i) != NULL; i++) {
        char path[128];

        snprintf(path, sizeof(path), "/v3/%s", gateway_path_at(i)->path);
        n += allows("http://10.0.0.1", "10.0.0.1", path);
    }
    cr_assert_eq(n, 16, "%zu: is the new one sure to change nothing?", n);
    for (size_t i = 0; i < sizeof(may) / sizeof(may[0]); i++) {
        char path[128];

        snprintf(path, sizeof(path), "/v3/%s", may[i]);
        cr_assert(allows("http://10.0.0.1", "10.0.0.1", path), "%s", path);
    }
    cr_assert_not(allows("http://10.0.0.1", "10.0.0.1", "/v3/kv/put"));
    cr_assert_not(allows("http://10.0.0.1", "10.0.0.1", "/v3/kv/txn"));
    cr_assert_not(allows("https://a.example", "a.example", "/v3/auth/user/changepw"));
}
