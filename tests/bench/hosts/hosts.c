/* Simulates many hosts in one process. Each has its own connection and follows the same
 * releases. For each release that a host accepts, prints "ID MICROSECONDS" by the
 * monotonic clock. Exits when standard input closes.
 *
 *     hosts ENDPOINT,ENDPOINT... PREFIX NUMBER */
#include <kvd.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define OPENERS       32
#define ENDPOINTS_MAX 16

static const char *endpoints[ENDPOINTS_MAX];
static size_t n_endpoints;
static const char *prefix;
static int wanted;
static int opened;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

static int take_release(void *owner, const struct kvd_files *files, struct kvd_error *why)
{
    struct timespec now;

    (void)owner;
    (void)why;
    clock_gettime(CLOCK_MONOTONIC, &now);
    printf("%s %lld\n", files->release,
           (long long)now.tv_sec * 1000000 + now.tv_nsec / 1000);
    fflush(stdout);
    return 0;
}

static void open_host(int number)
{
    struct kvd_options options = {.timeout_ms = 60000};
    struct kvd_config_options followed = {
        .prefixes = &prefix, .n_prefixes = 1, .accept = take_release};
    struct kvd_client *client;
    struct kvd_config *config;
    struct kvd_error err;
    char name[32], list[1000] = "";

    for (size_t i = 0; i < n_endpoints; i++) { /* each host starts with a different one */
        size_t len = strlen(list);

        snprintf(list + len, sizeof(list) - len, "%s%s", len > 0 ? "," : "",
                 endpoints[((size_t)number + i) % n_endpoints]);
    }
    snprintf(name, sizeof(name), "host-%04d", number);
    options.endpoints = list;
    followed.name = name;
    if (kvd_open(&options, &client, &err) != 0 ||
        kvd_config_open(client, &followed, &config, &err) != 0) {
        fprintf(stderr, "%s: %s\n", name, err.text);
        exit(1);
    }
}

static void *open_hosts(void *owner)
{
    (void)owner;
    for (;;) {
        int number;

        pthread_mutex_lock(&mutex);
        number = opened < wanted ? opened++ : -1;
        pthread_mutex_unlock(&mutex);
        if (number < 0) {
            return NULL;
        }
        open_host(number);
    }
}

int main(int argc, char **argv)
{
    struct rlimit files;
    pthread_t threads[OPENERS];
    char byte;

    if (argc != 4) {
        fprintf(stderr, "usage: hosts ENDPOINTS PREFIX NUMBER\n");
        return 2;
    }
    for (char *at = strtok(argv[1], ","); at != NULL && n_endpoints < ENDPOINTS_MAX;
         at = strtok(NULL, ",")) {
        endpoints[n_endpoints++] = at;
    }
    prefix = argv[2];
    wanted = atoi(argv[3]);
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    for (int i = 0; i < OPENERS; i++) {
        if (pthread_create(&threads[i], NULL, open_hosts, NULL) != 0) {
            return 1;
        }
    }
    while (read(STDIN_FILENO, &byte, 1) > 0) {
    }
    _exit(0);
}
