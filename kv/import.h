/* Builds a state from the records of an etcd database, keeping their revisions.
 *
 * Changes must come in revision order; leases, users and roles may come at any time.
 * A record that kvd cannot represent returns ERR_INVALID or causes a warning. After an
 * error only kv_import_close may follow. Equal input gives equal state hashes. Blocks.
 * Memory holds the key index, leases, users and roles, but no more than a batch of
 * values. */
#ifndef KVD_KV_IMPORT_H
#define KVD_KV_IMPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "auth.pb-c.h"
#include "base/err.h"
#include "kv.pb-c.h"

struct env;
struct kv_import;

struct kv_import_options {
    struct env *env;
    const char *path; /* of the database to create; NULL: only validate the records */
    void (*warn)(void *owner, const char *text);
    void *owner;
};

/* What etcd stores beside the records. */
struct kv_import_meta {
    uint64_t index; /* of the last applied Raft entry */
    uint64_t term;
    int64_t revision;         /* at least this, if no change has a higher one */
    int64_t compact_revision; /* -1: never compacted */
    bool auth_enabled;
    uint64_t auth_revision;
};

struct kv_imported {
    uint64_t index;
    uint64_t term;
    uint64_t hash; /* of the state */
    int64_t revision;
    uint64_t keys; /* live */
    size_t leases;
    size_t users;
    size_t roles;
    bool auth_enabled;
};

int kv_import_open(struct kv_import **out, const struct kv_import_options *options,
                   struct err *err);

/* A put, or a delete if its version is 0. */
int kv_import_change(struct kv_import *import, const Mvccpb__KeyValue *change,
                     struct err *err);
int kv_import_lease(struct kv_import *import, int64_t id, int64_t ttl, struct err *err);

/* Both reorder the lists of the record. */
int kv_import_user(struct kv_import *import, Authpb__User *user, struct err *err);
int kv_import_role(struct kv_import *import, Authpb__Role *role, struct err *err);

/* Completes and closes the database, which kv_open_copy can then open. */
int kv_import_finish(struct kv_import *import, const struct kv_import_meta *meta,
                     struct kv_imported *out, struct err *err);

/* The caller removes the files of an unfinished database. Accepts NULL. */
void kv_import_close(struct kv_import *import);

void kv_import_warn(const struct kv_import *import, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
