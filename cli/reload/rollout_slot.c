/* The lock and the key lie among the reports of hosts, where hosts may write. */
#include "cli/reload/rollout_slot.h"

#include <jansson.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/files/json_text.h"
#include "cli/files/layout.h"

struct turn {
    struct kvd_client *client;
    const char *host;
    uint32_t slots;
    char *lock_name;
    char *stopped_key;
    struct kvd_lock *lock; /* NULL: it is not ours */

    pthread_mutex_t mutex;    /* of what follows */
    struct kvd_client *scope; /* of who waits, and of the lock; or NULL */
    bool newer;
};

/* ---- who stopped it ---- */

/* ERR_STALE: these very switches brought what failed elsewhere. */
static int look_if_stopped(struct turn *turn, const char *switches, struct err *err)
{
    struct kvd_error error = {0};
    struct kvd_result *found;
    json_t *stopped;
    int rc = kvd_get(turn->client, kvd_key(turn->stopped_key), NULL, &found, &error);

    if (rc != 0) {
        return err_set(err, ERR_NETWORK, "%s", error.text);
    }
    stopped =
        found->n_kvs == 1
            ? json_text_load(slice_of(found->kvs[0].value.ptr, found->kvs[0].value.len))
            : NULL;
    if (stopped != NULL) {
        const char *which = json_string_value(json_object_get(stopped, "switches"));
        const char *host = json_string_value(json_object_get(stopped, "host"));

        if (which != NULL && host != NULL && strcmp(which, switches) == 0) {
            rc = err_set(err, ERR_STALE, "it failed on %s", host);
        }
        json_decref(stopped);
    }
    kvd_result_free(found);
    return rc;
}

void turn_stop_others(struct turn *turn, const char *switches)
{
    json_t *stopped;
    char *text;

    if (switches == NULL) {
        return;
    }
    stopped = json_pack("{s:s,s:s}", "switches", switches, "host", turn->host);
    text = json_dumps(stopped, JSON_COMPACT);
    if (text != NULL) { /* not written: the others find out by themselves */
        kvd_put(turn->client, kvd_str(turn->stopped_key), kvd_str(text), NULL, NULL,
                NULL);
    }
    free(text);
    json_decref(stopped);
}

/* ---- turns ---- */

void turn_begin(struct turn *turn)
{
    pthread_mutex_lock(&turn->mutex);
    turn->newer = false;
    pthread_mutex_unlock(&turn->mutex);
}

int turn_take(struct turn *turn, const char *switches, struct err *err)
{
    struct kvd_lock_options options = {.mode = KVD_SLOTS, .slots = turn->slots};
    struct kvd_error error = {.code = KVD_CANCELED,
                              .text = "a newer configuration exists"};
    bool newer;
    int rc;

    pthread_mutex_lock(&turn->mutex);
    newer = turn->newer;
    rc = newer ? KVD_CANCELED : kvd_scope(turn->client, &turn->scope, &error);
    pthread_mutex_unlock(&turn->mutex);
    if (rc == 0) {
        rc = kvd_lock_acquire(turn->scope, kvd_str(turn->lock_name), &options,
                              &turn->lock, &error);
    }
    if (rc == KVD_UNSUPPORTED) {
        return err_set(err, rc,
                       "--at-most needs kvd: this server does not support semaphores");
    }
    if (rc != 0) {
        return err_set(err, rc == KVD_CANCELED || rc == KVD_REFUSED ? rc : ERR_NETWORK,
                       "waiting for an --at-most slot: %s", error.text);
    }
    return switches != NULL ? look_if_stopped(turn, switches, err) : 0;
}

void turn_end(struct turn *turn)
{
    struct kvd_client *scope;

    if (turn->lock != NULL) {
        kvd_lock_release(turn->lock, NULL);
        turn->lock = NULL;
    }
    pthread_mutex_lock(&turn->mutex);
    scope = turn->scope;
    turn->scope = NULL;
    pthread_mutex_unlock(&turn->mutex);
    kvd_close(scope);
}

void turn_interrupt(struct turn *turn)
{
    pthread_mutex_lock(&turn->mutex);
    turn->newer = true;
    if (turn->scope != NULL) {
        kvd_cancel(turn->scope); /* a lock that is held stays so */
    }
    pthread_mutex_unlock(&turn->mutex);
}

/* ---- life ---- */

struct turn *turn_open(struct kvd_client *client, const char *prefix, const char *host,
                       uint32_t slots)
{
    struct turn *turn = mem_zero(sizeof(*turn));
    size_t len = strlen(prefix);

    while (len > 0 && prefix[len - 1] == '/') {
        len--;
    }
    turn->client = client;
    turn->host = host;
    turn->slots = slots;
    turn->lock_name = mem_printf("%.*s" LAYOUT_HOSTS ".turns", (int)len, prefix);
    turn->stopped_key = mem_printf("%.*s" LAYOUT_HOSTS ".stopped", (int)len, prefix);
    pthread_mutex_init(&turn->mutex, NULL);
    return turn;
}

void turn_close(struct turn *turn)
{
    if (turn != NULL) {
        turn_end(turn);
        pthread_mutex_destroy(&turn->mutex);
        free(turn->lock_name);
        free(turn->stopped_key);
        free(turn);
    }
}
