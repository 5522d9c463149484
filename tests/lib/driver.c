/* Runs commands through libkvd, one JSON object per line (see drivers.py). It knows the
 * commands of package_troubles.py and conformance.py. Empty ENDPOINTS select kvd_connect.
 */
#include <jansson.h>
#include <kvd.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#define TIMEOUT_MS 60000

static struct kvd_client *client;
static struct kvd_lock *locks['z' + 1]; /* by their one-letter names */
static struct pollfd notices['z' + 1];  /* readable after a loss */
static struct kvd_lease *session;
static struct kvd_cache *view;
static struct kvd_error err;
static sem_t blocked;

static const char *text_of(const json_t *command, const char *field)
{
    const char *text = json_string_value(json_object_get(command, field));

    return text != NULL ? text : "";
}

static double number_of(const json_t *command, const char *field, double otherwise)
{
    const json_t *value = json_object_get(command, field);

    return value != NULL ? json_number_value(value) : otherwise;
}

static struct kvd_lock **lock_of(const json_t *command)
{
    return &locks[(unsigned char)text_of(command, "lock")[0] % ('z' + 1)];
}

static struct pollfd *notice_of(const json_t *command)
{
    return &notices[lock_of(command) - locks];
}

static int timeout_ms(const json_t *command)
{
    return (int)(number_of(command, "timeout", 60) * 1000);
}

static void on_lost(void *owner, const struct kvd_error *why)
{
    (void)why;
    eventfd_write(((struct pollfd *)owner)->fd, 1);
}

/* Each command returns its result, or NULL with err set. */

static json_t *run_session(const json_t *command)
{
    struct kvd_lease_options options = {.ttl_s = (int64_t)number_of(command, "ttl", 0)};

    return kvd_lease_open(client, &options, &session, &err) == 0
               ? json_integer(kvd_lease_id(session))
               : NULL;
}

static struct kvd_lease *session_of(const json_t *command)
{
    return json_object_get(command, "session") != NULL ? session : NULL;
}

struct canceler {
    struct kvd_client *scope;
    struct pollfd done;
    int timeout_ms;
};

static void *cancel_later(void *arg)
{
    struct canceler *canceler = arg;

    if (poll(&canceler->done, 1, canceler->timeout_ms) == 0) {
        kvd_cancel(canceler->scope);
    }
    return NULL;
}

/* A candidate that wins leads until the driver exits. */
static json_t *run_campaign(const json_t *command)
{
    struct kvd_campaign_options options = {.ttl_s = (int64_t)number_of(command, "ttl", 0),
                                           .lease = session_of(command),
                                           .lost = on_lost,
                                           .lost_owner = notice_of(command)};
    struct canceler canceler = {.done = {.fd = eventfd(0, 0), .events = POLLIN},
                                .timeout_ms = timeout_ms(command)};
    struct kvd_candidate *candidate;
    pthread_t thread;
    int rc;

    *notice_of(command) = (struct pollfd){.fd = eventfd(0, 0), .events = POLLIN};
    if (kvd_scope(client, &canceler.scope, &err) != 0 ||
        pthread_create(&thread, NULL, cancel_later, &canceler) != 0) {
        abort();
    }
    rc = kvd_campaign(canceler.scope, kvd_str(text_of(command, "key")), kvd_str("value"),
                      &options, &candidate, &err);
    eventfd_write(canceler.done.fd, 1);
    pthread_join(thread, NULL);
    close(canceler.done.fd);
    if (rc != 0) {
        kvd_close(canceler.scope);
        return NULL;
    }
    return json_integer(kvd_candidate_fence(candidate).token);
}

static json_t *run_lock(const json_t *command)
{
    double wait = number_of(command, "wait", -1);
    struct kvd_lock_options options = {.ttl_s = (int64_t)number_of(command, "ttl", 0),
                                       .lease = session_of(command),
                                       .lost = on_lost,
                                       .lost_owner = notice_of(command)};
    struct kvd_pending *pending;
    struct pollfd done = {.events = POLLIN};

    options.hold = json_string_value(json_object_get(command, "hold"));
    if (wait >= 0) {
        options.wait_ms = wait == 0 ? KVD_TRY : (int64_t)(wait * 1000);
    }
    *notice_of(command) = (struct pollfd){.fd = eventfd(0, 0), .events = POLLIN};
    if (kvd_lock_start(client, kvd_str(text_of(command, "key")), &options, &pending,
                       &err) != 0) {
        return NULL;
    }
    done.fd = kvd_pending_fd(pending);
    if (poll(&done, 1, timeout_ms(command)) == 0) {
        kvd_pending_cancel(pending);
    }
    return kvd_lock_finish(pending, lock_of(command), &err) == 0
               ? json_integer(kvd_lock_token(*lock_of(command)))
               : NULL;
}

static json_t *run_unlock(const json_t *command)
{
    int rc = kvd_lock_release(*lock_of(command), &err);

    *lock_of(command) = NULL;
    return rc == 0 ? json_null() : NULL;
}

static json_t *run_lost(const json_t *command)
{
    return json_boolean(poll(notice_of(command), 1, timeout_ms(command)) == 1);
}

static json_t *run_check(const json_t *command)
{
    err = (struct kvd_error){.code = KVD_LOST, .text = "no time is left"};
    return kvd_lock_left_ms(*lock_of(command)) > 0 ? json_null() : NULL;
}

/* Frees the result. */
static json_t *first_value(struct kvd_result *found)
{
    json_t *value = found->n_kvs > 0
                        ? json_stringn(found->kvs[0].value.ptr, found->kvs[0].value.len)
                        : json_null();

    kvd_result_free(found);
    return value;
}

static json_t *run_get(const json_t *command)
{
    struct kvd_result *found;

    return kvd_get(client, kvd_key(text_of(command, "key")), NULL, &found, &err) == 0
               ? first_value(found)
               : NULL;
}

static json_t *run_put(const json_t *command)
{
    struct kvd_put_options options = {0};
    struct kvd_result *result;
    json_t *revision;

    if (*lock_of(command) != NULL) {
        options.fence = kvd_lock_fence(*lock_of(command));
    }
    if (kvd_put(client, kvd_str(text_of(command, "key")),
                kvd_str(text_of(command, "value")), &options, &result, &err) != 0) {
        return NULL;
    }
    revision = json_integer(result->revision);
    kvd_result_free(result);
    return revision;
}

static void never_return(void *owner, struct kvd_cache *cache,
                         const struct kvd_change *change)
{
    (void)owner;
    (void)cache;
    if (!change->loaded) {
        sem_post(&blocked);
        pause();
    }
}

static struct kvd_cache *blocking;

/* Returns once a callback for a change of the key is stuck. */
static json_t *run_block(const json_t *command)
{
    struct kvd_cache_options options = {.changed = never_return};

    if (kvd_cache_open(client, kvd_key(text_of(command, "key")), &options, &blocking,
                       &err) != 0 ||
        run_put(command) == NULL) {
        return NULL;
    }
    sem_wait(&blocked);
    return json_null();
}

static json_t *run_blocked_stale(const json_t *command)
{
    (void)command;
    return json_boolean(kvd_cache_stale_ms(blocking) > 0);
}

static json_t *run_mirror(const json_t *command)
{
    return kvd_cache_open(client, kvd_prefix(text_of(command, "key")), NULL, &view,
                          &err) == 0
               ? json_null()
               : NULL;
}

static json_t *run_mirrored(const json_t *command)
{
    return first_value(kvd_cache_get(view, kvd_key(text_of(command, "key"))));
}

/* libkvd shares no lock with the program, so its only thread can just as well sleep. */
static json_t *run_busy(const json_t *command)
{
    sleep((unsigned)number_of(command, "period", 0));
    return json_null();
}

static json_t *run(const json_t *command)
{
    static const struct {
        const char *op;
        json_t *(*run)(const json_t *command);
    } rows[] = {
        {"lock", run_lock},         {"lost", run_lost},
        {"put", run_put},           {"block", run_block},
        {"busy", run_busy},         {"blocked-stale", run_blocked_stale},
        {"mirror", run_mirror},     {"mirrored", run_mirrored},
        {"unlock", run_unlock},     {"check", run_check},
        {"get", run_get},           {"session", run_session},
        {"campaign", run_campaign},
    };

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (strcmp(rows[i].op, text_of(command, "op")) == 0) {
            return rows[i].run(command);
        }
    }
    abort();
}

static int open_client(int argc, char **argv)
{
    struct kvd_options options = {.timeout_ms = TIMEOUT_MS};

    if (argv[1][0] == '\0') {
        return kvd_connect(argv[2], &options, &client, &err);
    }
    options.endpoints = argv[1];
    options.user = options.password = argv[2][0] != '\0' ? argv[2] : NULL;
    if (argc == 6) {
        options.ca_file = argv[3];
        options.cert_file = argv[4];
        options.key_file = argv[5];
    }
    return kvd_open(&options, &client, &err);
}

static const char *error_kind(void)
{
    switch (err.code) {
    case KVD_LOST:
    case KVD_FENCED:
        return "lost";
    case KVD_BUSY:
        return "busy";
    case KVD_CANCELED:
        return "timeout";
    case KVD_UNKNOWN:
        return "unknown";
    default:
        return "rejected";
    }
}

int main(int argc, char **argv)
{
    char *line = NULL;
    size_t size = 0;

    sem_init(&blocked, 0, 0);
    (void)open_client(argc, argv); /* a failure answers every command */
    while (getline(&line, &size, stdin) > 0) {
        json_t *command = json_loads(line, 0, NULL);
        json_t *result = client != NULL ? run(command) : NULL;
        json_t *answer = result != NULL ? json_pack("{s:o}", "result", result)
                                        : json_pack("{s:s, s:s}", "error", error_kind(),
                                                    "text", err.text);

        (void)json_dumpf(answer, stdout, 0);
        (void)putchar('\n');
        (void)fflush(stdout);
        json_decref(answer);
        json_decref(command);
    }
    _exit(0); /* a callback may be stuck */
}
