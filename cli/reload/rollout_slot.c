/* The semaphore and the key are stored among the host reports, where hosts may write. */
#include "cli/reload/rollout_slot.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/files/layout.h"
#include "cli/lib/refusal.h"

#define REPORTS_READ                                                                     \
    1000 /* a larger fleet is not searched for hosts that share the slots */

struct rollout_slot {
    struct kvd_client *client;
    const struct reload_options *options;
    bool may_be_alone; /* and has not looked or warned yet */
    char *lock_name;
    char *stopped_key;
    struct kvd_lock *lock; /* NULL: not held */

    pthread_mutex_t mutex;    /* protects the fields below */
    struct kvd_client *scope; /* of the wait and the lock; or NULL */
    bool newer;
};

/* ---- hosts that share nothing ---- */

static struct slice trimmed(const char *prefix)
{
    struct slice text = slice_str(prefix);

    while (text.len > 0 && text.ptr[text.len - 1] == '/') {
        text.len--;
    }
    return text;
}

static const char *last_prefix(const struct reload_options *options)
{
    return options->prefixes[options->n_prefixes - 1];
}

static void warn_alone(struct rollout_slot *slot, const char *shared)
{
    fprintf(
        stderr,
        "warning: --at-most limits nothing, because no other host has the last prefix "
        "%s; name a shared prefix, as in --group %s\n",
        last_prefix(slot->options), shared);
    slot->may_be_alone = false;
}

/* The report for a lower layer is named after its host and that host's last prefix. That
 * of a stopped host has no lease. */
static bool is_alone(const struct rollout_slot *slot, const struct kvd_result *reports,
                     size_t folder_len)
{
    const char *last = last_prefix(slot->options);
    struct slice own = trimmed(last + strspn(last, "/"));
    bool others = false;

    for (size_t i = 0; i < reports->n_kvs; i++) {
        const char *name = (const char *)reports->kvs[i].key.ptr + folder_len;
        size_t len = reports->kvs[i].key.len - folder_len;
        const char *slash = memchr(name, '/', len);
        size_t name_len = slash != NULL ? (size_t)(slash - name) : len;

        if (len == 0 || *name == '.' || reports->kvs[i].lease == 0 ||
            slice_eq(slice_of(name, name_len), slice_str(slot->options->host.name))) {
            continue;
        }
        if (slash != NULL && slice_eq(slice_of(slash + 1, len - name_len - 1), own)) {
            return false;
        }
        others = true;
    }
    return others && !reports->more;
}

void rollout_slot_warn_if_alone(struct rollout_slot *slot, const struct layers *layers)
{
    struct kvd_get_options options = {.keys_only = true, .limit = REPORTS_READ};

    for (size_t i = 0; layers != NULL && slot->may_be_alone && i + 1 < layers->n; i++) {
        struct slice prefix = trimmed(slot->options->prefixes[i]);
        char *folder =
            mem_printf("%.*s" LAYOUT_HOSTS, (int)prefix.len, (const char *)prefix.ptr);
        struct kvd_keys keys = {.span = KVD_PREFIX, .key = kvd_str(folder)};
        struct kvd_result *reports;

        if (layers->items[i].release &&
            kvd_get(slot->client, keys, &options, &reports, NULL) == 0) {
            if (is_alone(slot, reports, strlen(folder))) {
                warn_alone(slot, slot->options->prefixes[i]);
            }
            slot->may_be_alone = false;
            kvd_result_free(reports);
        }
        free(folder);
    }
}

/* ---- slots ---- */

void rollout_slot_begin(struct rollout_slot *slot)
{
    pthread_mutex_lock(&slot->mutex);
    slot->newer = false;
    pthread_mutex_unlock(&slot->mutex);
}

int rollout_slot_acquire(struct rollout_slot *slot, struct err *err)
{
    struct kvd_lock_options options = {.mode = KVD_SLOTS,
                                       .slots = (uint32_t)slot->options->at_most};
    struct kvd_error error = {.code = KVD_CANCELED,
                              .text = "a newer configuration exists"};
    bool newer;
    int rc;

    if (slot->lock != NULL && kvd_lock_left_ms(slot->lock) > 0) {
        return 0;
    }
    rollout_slot_release(slot);
    pthread_mutex_lock(&slot->mutex);
    newer = slot->newer;
    rc = newer ? KVD_CANCELED : kvd_scope(slot->client, &slot->scope, &error);
    pthread_mutex_unlock(&slot->mutex);
    if (rc == 0) {
        rc = kvd_lock_acquire(slot->scope, kvd_str(slot->lock_name), &options,
                              &slot->lock, &error);
    }
    if (rc == KVD_UNSUPPORTED) {
        return err_set(err, rc,
                       "--at-most needs kvd: this server does not support semaphores");
    }
    if (rc != 0) {
        return err_set_cause(
            err, rc == KVD_CANCELED || rc == KVD_REFUSED ? rc : ERR_NETWORK,
            cause_of_public(&error), "waiting for an --at-most slot: %s", error.text);
    }
    return 0;
}

void rollout_slot_release(struct rollout_slot *slot)
{
    struct kvd_client *scope;

    if (slot->lock != NULL) {
        kvd_lock_release(slot->lock, NULL);
        slot->lock = NULL;
    }
    pthread_mutex_lock(&slot->mutex);
    scope = slot->scope;
    slot->scope = NULL;
    pthread_mutex_unlock(&slot->mutex);
    kvd_close(scope);
}

void rollout_slot_interrupt(struct rollout_slot *slot)
{
    pthread_mutex_lock(&slot->mutex);
    slot->newer = true;
    if (slot->scope != NULL) {
        kvd_cancel(slot->scope); /* does not release a held lock */
    }
    pthread_mutex_unlock(&slot->mutex);
}

/* ---- open and close ---- */

struct rollout_slot *rollout_slot_open(struct kvd_client *client,
                                       const struct reload_options *options)
{
    struct rollout_slot *slot = mem_zero(sizeof(*slot));
    const char *prefix = options->group != NULL ? options->group : last_prefix(options);
    int len = (int)trimmed(prefix).len;
    char *own = mem_printf("/%s", options->host.name);

    slot->client = client;
    slot->options = options;
    slot->may_be_alone = options->group == NULL && options->n_prefixes > 1;
    slot->lock_name = mem_printf("%.*s" LAYOUT_HOSTS ".turns", len, prefix);
    slot->stopped_key = mem_printf("%.*s" LAYOUT_HOSTS ".stopped", len, prefix);
    pthread_mutex_init(&slot->mutex, NULL);
    if (slot->may_be_alone && slice_ends_with(trimmed(prefix), own)) {
        warn_alone(slot, options->prefixes[options->n_prefixes - 2]);
    }
    free(own);
    return slot;
}

const char *rollout_slot_halt_key(const struct rollout_slot *slot)
{
    return slot->stopped_key;
}

void rollout_slot_close(struct rollout_slot *slot)
{
    if (slot != NULL) {
        rollout_slot_release(slot);
        pthread_mutex_destroy(&slot->mutex);
        free(slot->lock_name);
        free(slot->stopped_key);
        free(slot);
    }
}
