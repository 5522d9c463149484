#include "cli/files/hosts_stop.h"

#include <string.h>

#include "base/check.h"
#include "cli/files/json_text.h"
#include "proto/base/prefix.h"

#define STOPPED    "stopped"
#define PRUNED_MAX 16 /* per call; each caller adds at most one record */

char *hosts_stop_record(const char *report)
{
    json_t *last = json_text_load(slice_str(report));
    json_t *record = json_pack("{s:s,s:s,s:s,s:s,s:O,s:o}", "release", "", "wanted", "",
                               "state", STOPPED, "why", "", "labels",
                               json_object_get(last, "labels"), "last", last);
    char *text = json_dumps(record, JSON_COMPACT);

    CHECK(text != NULL);
    json_decref(record);
    return text;
}

const json_t *hosts_stop_last_report(const json_t *value)
{
    const char *state = json_string_value(json_object_get(value, "state"));
    const json_t *last = json_object_get(value, "last");

    return state != NULL && strcmp(state, STOPPED) == 0 && json_is_object(last) ? last
                                                                                : NULL;
}

static bool is_record(const struct kvd_kv *kv)
{
    json_t *value = json_text_load(slice_of(kv->value.ptr, kv->value.len));
    bool found = hosts_stop_last_report(value) != NULL;

    json_decref(value);
    return found;
}

/* The host may have returned since the read. */
static int delete_unchanged(struct kvd_client *client, const struct kvd_kv *kv)
{
    struct kvd_keys key = {.span = KVD_ONE, .key = kv->key};
    struct kvd_txn *txn = kvd_txn_new();
    int rc;

    kvd_txn_if(txn, key, KVD_IF_MOD_REVISION, KVD_EQUAL, kv->mod_revision);
    kvd_txn_delete(txn, KVD_THEN, key, NULL);
    rc = kvd_txn_commit(client, txn, 0, NULL, NULL);
    kvd_txn_free(txn);
    return rc;
}

static struct slice key_after(const struct kvd_kv *kv, size_t skipped)
{
    return slice_of((const char *)kv->key.ptr + skipped, kv->key.len - skipped);
}

void hosts_stop_prune(struct kvd_client *client, const char *folder)
{
    struct kvd_keys keys = {.span = KVD_PREFIX, .key = kvd_str(folder)};
    struct slice mark = slice_str(HOSTS_STOP_LEASE);
    struct kvd_result *found;
    json_t *valid;
    size_t pruned = 0;
    int rc = kvd_get(client, keys, NULL, &found, NULL);

    if (rc != 0) {
        return;
    }
    valid = json_object();
    for (size_t i = 0; i < found->n_kvs; i++) {
        if (slice_starts_with(key_after(&found->kvs[i], keys.key.len), mark)) {
            struct slice name = key_after(&found->kvs[i], keys.key.len + mark.len);

            json_object_setn_new_nocheck(valid, (const char *)name.ptr, name.len,
                                         json_true());
        }
    }
    for (size_t i = 0; rc == 0 && i < found->n_kvs && pruned < PRUNED_MAX; i++) {
        const struct kvd_kv *kv = &found->kvs[i];
        struct slice name = key_after(kv, keys.key.len);

        if (kv->lease == 0 &&
            json_object_getn(valid, (const char *)name.ptr, name.len) == NULL &&
            is_record(kv)) {
            rc = delete_unchanged(client, kv);
            pruned++;
        }
    }
    json_decref(valid);
    kvd_result_free(found);
}
