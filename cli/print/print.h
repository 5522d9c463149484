/* What commands put on stdout, in the format of -w: simple, table, json, json-base64,
 * fields, raw. One table of functions per format; the functions here choose it.
 *
 * simple, fields and json-base64 are etcdctl's, byte for byte. json has the same
 * structure, but keys and values are text under `key` and `value` when they are UTF-8,
 * else base64 under `key_base64` and `value_base64`. raw is the bytes of one value. */
#ifndef KVD_CLI_PRINT_PRINT_H
#define KVD_CLI_PRINT_PRINT_H

#include <stdbool.h>
#include <stdio.h>

#include "api/backup.h"
#include "cli/print/json.h"
#include "lock.pb-c.h"
#include "rpc.pb-c.h"

enum print_format {
    PRINT_SIMPLE,
    PRINT_TABLE,
    PRINT_JSON,
    PRINT_JSON_BASE64,
    PRINT_FIELDS,
    PRINT_RAW,
    PRINT_PROTOBUF, /* only as etcdctl, and for the commands in cli/etcd_names.c */
};

struct printer {
    FILE *out;
    enum print_format format;
    bool hex;                     /* keys and values as \x61 */
    bool value_only;              /* simple: no keys */
    bool count_only;              /* simple, table: the count instead of pairs */
    bool etcd;                    /* run as etcdctl or etcdutl; see print_etcd.h */
    struct json json;             /* private */
    bool in_kvs;                  /* private: json, inside an array that comes in pages */
    struct libscols_table *table; /* private: a range in progress */
    struct rows *rows;            /* private: table, lines that come in pages */
};

struct endpoint_status {
    const char *endpoint;
    const Etcdserverpb__StatusResponse *status;
};

struct endpoint_health {
    const char *endpoint;
    bool healthy;
    int64_t took_ns;
    const char *error; /* "" when healthy */
};

struct endpoint_hash {
    const char *endpoint;
    const Etcdserverpb__HashKVResponse *res;
};

struct backup_status {
    struct backup_about about;
    uint64_t file_size;
};

/* False when there is no such format. */
bool print_format_parse(const char *name, enum print_format *out);

/* A range, in pages: begin, any number of kvs, end. */
void print_range_begin(struct printer *p, const Etcdserverpb__ResponseHeader *header);
void print_range_kvs(struct printer *p, Mvccpb__KeyValue *const *kvs, size_t n);
void print_range_end(struct printer *p, bool more, int64_t count);

void print_put(struct printer *p, const Etcdserverpb__PutResponse *res);
void print_del(struct printer *p, const Etcdserverpb__DeleteRangeResponse *res);
void print_txn(struct printer *p, const Etcdserverpb__TxnResponse *res);
void print_members(struct printer *p, const Etcdserverpb__MemberListResponse *res);
/* The reply to member add as etcdctl's JSON object. */
void print_json_member_add(struct printer *p, const Etcdserverpb__MemberAddResponse *res);
/* The replies to endpoint hashkv as etcdctl's JSON array. */
void print_json_hashes(struct printer *p, const struct endpoint_hash *list, size_t n);
void print_statuses(struct printer *p, const struct endpoint_status *list, size_t n);
void print_healths(struct printer *p, const struct endpoint_health *list, size_t n);

void print_backup(struct printer *p, const struct backup_status *backup);

void print_watch(struct printer *p, const Etcdserverpb__WatchResponse *res);

void print_lease_grant(struct printer *p, const Etcdserverpb__LeaseGrantResponse *res);
void print_lease_revoke(struct printer *p, int64_t id,
                        const Etcdserverpb__LeaseRevokeResponse *res);
void print_lease_keep_alive(struct printer *p,
                            const Etcdserverpb__LeaseKeepAliveResponse *res);
/* The owner is NULL if the lease has none, and empty if its name is not known. */
void print_lease_ttl(struct printer *p, const Etcdserverpb__LeaseTimeToLiveResponse *res,
                     bool keys, const char *owner);
void print_leases(struct printer *p, const Etcdserverpb__LeaseLeasesResponse *res);

/* What was done, as a sentence; json: an object with the header. */
void print_done(struct printer *p, const Etcdserverpb__ResponseHeader *header,
                const char *format, ...) __attribute__((format(printf, 3, 4)));

void print_locks(struct printer *p, const Kvd__V1__LockListResponse *res);
void print_lock_line(struct printer *p, const char *name,
                     const Kvd__V1__LockInspectResponse *res);

#endif
