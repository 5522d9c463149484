/* Tests how configuration releases are accepted, rejected and reported. Usage: releases
 * ENDPOINTS */
#include "expect.h"

#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static const char *const layers[] = {"/r/base", "/r/top", "/r/none"};

static void put(const char *key, const char *value)
{
    EXPECT(kvd_put(client, kvd_str(key), kvd_str(value), NULL, NULL, &err) == 0);
}

/* Waits until this host's report contains the text. */
static void await_report(const char *key, const char *text)
{
    for (int i = 0; i < 1000; i++) {
        struct kvd_result *found;
        char value[1024] = "";

        EXPECT(kvd_get(client, kvd_key(key), NULL, &found, &err) == 0);
        if (found->n_kvs == 1) {
            snprintf(value, sizeof(value), "%.*s", (int)found->kvs[0].value.len,
                     (const char *)found->kvs[0].value.ptr);
        }
        kvd_result_free(found);
        if (strstr(value, text) != NULL) {
            return;
        }
        usleep(10000);
    }
    fprintf(stderr, "%s never said %s\n", key, text);
    exit(1);
}

/* Rejects a release that has a file named bad. */
static int accept_good(void *owner, const struct kvd_files *files, struct kvd_error *why)
{
    atomic_fetch_add((atomic_int *)owner, 1);
    if (kvd_files_get(files, "bad").ptr != NULL) {
        snprintf(why->text, sizeof(why->text), "it is bad");
        return -1;
    }
    return 0;
}

static struct kvd_config_options options_for(const char *const *prefixes, size_t n,
                                             atomic_int *asked)
{
    return (struct kvd_config_options){.prefixes = prefixes,
                                       .n_prefixes = n,
                                       .name = "web-1",
                                       .debounce_ms = 20,
                                       .accept = accept_good,
                                       .owner = asked};
}

static void layers_are_one_configuration(void)
{
    atomic_int asked = 0;
    struct kvd_config_options options = options_for(layers, 3, &asked);
    struct kvd_config *config;
    struct kvd_files *old, *new;

    put("/r/base/releases/v1/a", "1");
    put("/r/base/releases/v1/b", "");
    put("/r/base/current", "/r/base/releases/v1/");
    put("/r/top/releases/t1/a", "2");
    put("/r/top/releases/t2/bad", "2");
    put("/r/top/releases/t3/c", "3");
    put("/r/top/current", "/r/top/releases/t1/");
    EXPECT(kvd_config_open(client, &options, &config, &err) == 0);
    old = kvd_config_files(config);
    EXPECT(old->n_files == 2 && old->age_ms == 0 && old->revision > 0);
    EXPECT(strcmp(old->release, "v1 t1") == 0);
    EXPECT(same(kvd_files_get(old, "a"), "2"));
    EXPECT(kvd_files_get(old, "b").ptr != NULL && kvd_files_get(old, "b").len == 0);
    EXPECT(kvd_files_get(old, "c").ptr == NULL);

    put("/r/top/current", "/r/top/releases/t2/");
    await_report("/r/top.hosts/web-1/r/none",
                 "\"state\":\"refused\",\"why\":\"it is bad\"");
    await_report("/r/base.hosts/web-1/r/none", "\"state\":\"runs\"");
    new = kvd_config_files(config);
    EXPECT(new == old);
    kvd_files_free(new);

    put("/r/top/current", "/r/top/releases/t3/");
    await_report("/r/top.hosts/web-1/r/none", "\"release\":\"t3\"");
    new = kvd_config_files(config);
    EXPECT(same(kvd_files_get(new, "a"), "1") && same(kvd_files_get(new, "c"), "3"));
    EXPECT(same(kvd_files_get(old, "a"), "2"));
    EXPECT(atomic_load(&asked) == 3);
    kvd_files_free(old);
    kvd_config_close(config);
    EXPECT(same(kvd_files_get(new, "c"), "3"));
    kvd_files_free(new);
}

static void unusable_releases_are_reported(void)
{
    static const char *const nothing[] = {"/r/nothing"}, *const bad[] = {"/r/bad"};
    static const char *const wrong[] = {"a/b"};
    atomic_int asked = 0;
    struct kvd_config_options options = options_for(nothing, 1, &asked);
    struct kvd_config *config = NULL;

    EXPECT_FAILURE(KVD_NOT_FOUND, kvd_config_open(client, &options, &config, &err));
    put("/r/bad/bad", "1");
    options.prefixes = bad;
    EXPECT_FAILURE(KVD_REFUSED, kvd_config_open(client, &options, &config, &err));
    EXPECT(strcmp(err.text, "it is bad") == 0);
    options.n_prefixes = 0;
    EXPECT_FAILURE(KVD_INVALID, kvd_config_open(client, &options, &config, &err));
    options.n_prefixes = 1;
    options.labels = wrong;
    options.n_labels = 1;
    EXPECT_FAILURE(KVD_INVALID, kvd_config_open(client, &options, &config, &err));
    EXPECT(config == NULL);
}

/* A call made on a separate thread. */
struct attempt {
    struct kvd_client *client;
    int rc;
};

static void *open_in_vain(void *owner)
{
    struct attempt *attempt = owner;
    static const char *const prefixes[] = {"/r/base"};
    struct kvd_config_options options = {.prefixes = prefixes, .n_prefixes = 1};
    struct kvd_config *config;
    struct kvd_error why;

    attempt->rc = kvd_config_open(attempt->client, &options, &config, &why);
    return NULL;
}

/* A call that waits for a silent server can be canceled. */
static void opening_can_be_canceled(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof(address);
    char endpoint[32];
    struct kvd_options far = {
        .endpoints = endpoint, .timeout_ms = 60000, .dial_timeout_ms = 60000};
    int silent = socket(AF_INET, SOCK_STREAM, 0);
    struct attempt attempt = {0};
    pthread_t thread;

    EXPECT(bind(silent, (struct sockaddr *)&address, len) == 0 && listen(silent, 5) == 0);
    EXPECT(getsockname(silent, (struct sockaddr *)&address, &len) == 0);
    snprintf(endpoint, sizeof(endpoint), "127.0.0.1:%d", ntohs(address.sin_port));
    EXPECT(kvd_open(&far, &attempt.client, &err) == 0);
    EXPECT(pthread_create(&thread, NULL, open_in_vain, &attempt) == 0);
    usleep(100000);
    kvd_cancel(attempt.client);
    EXPECT(pthread_join(thread, NULL) == 0);
    EXPECT(attempt.rc == KVD_CANCELED);
    kvd_close(attempt.client);
    close(silent);
}

static void a_client_and_its_configuration_close_in_any_order(void)
{
    atomic_int asked = 0;
    struct kvd_config_options options = options_for(layers, 1, &asked);
    struct kvd_client *scope;
    struct kvd_config *config;
    struct kvd_files *files;
    int status;
    pid_t child;

    EXPECT(kvd_scope(client, &scope, &err) == 0);
    EXPECT(kvd_config_open(scope, &options, &config, &err) == 0);
    child = fork();
    if (child == 0) {
        _exit(kvd_config_files(config) != NULL);
    }
    EXPECT(waitpid(child, &status, 0) == child && status == 0);
    kvd_close(scope);
    files = kvd_config_files(config);
    EXPECT(same(kvd_files_get(files, "a"), "1"));
    kvd_config_close(config);
    kvd_files_free(files);
    kvd_config_close(NULL);
    kvd_files_free(NULL);
}

int main(int argc, char **argv)
{
    open_client(argc, argv);
    layers_are_one_configuration();
    unusable_releases_are_reported();
    opening_can_be_canceled();
    a_client_and_its_configuration_close_in_any_order();
    kvd_close(client);
    return 0;
}
