/* Requests made from options and arguments: shared by the commands get, put and del and
 * by the lines of a transaction, which have the same syntax. */
#ifndef KVD_CLI_REQUESTS_H
#define KVD_CLI_REQUESTS_H

#include "base/arena.h"
#include "base/err.h"
#include "cli/print/key_range.h"
#include "rpc.pb-c.h"

struct get_options {
    const char *consistency; /* "l" or "s" */
    const char *order;
    const char *sort_by;
    int64_t limit;
    int64_t rev;
    int64_t min_create_rev, max_create_rev; /* 0: no bound, as for the next two */
    int64_t min_mod_rev, max_mod_rev;
    const char *at;  /* the caller resolves it to rev */
    int64_t wait_ms; /* -1: no --wait */
    bool prefix;
    bool from_key;
    bool keys_only;
    bool count_only;
    bool value_only;
    bool must_exist;
    bool stream; /* has no effect */
};

struct put_options {
    int64_t lease;
    bool prev_kv;
    bool ignore_value;
    bool ignore_lease;
    const char *file;
    const char *ttl;   /* the caller grants the lease */
    const char *fence; /* NAME:TOKEN */
    struct conditions conditions;
};

struct del_options {
    bool prefix;
    bool from_key;
    bool prev_kv;
    bool range; /* only suppresses a warning */
    bool yes;
    bool dry_run;
    const char *fence; /* NAME:TOKEN */
    struct conditions conditions;
};

/* Whether keys are selected by revision. A reply's count includes the omitted keys. */
bool get_is_filtered(const struct get_options *options);

/* l (or NULL) or s. ERR_INVALID with a sentence. */
int consistency_parse(const char *level, bool *serializable, struct err *err);

/* All: ERR_INVALID says which argument is wrong. What they borrow lives in the arena. */
int get_request(const struct get_options *options, const struct slice *args,
                size_t n_args, struct arena *arena, Etcdserverpb__RangeRequest *out,
                struct err *err);
int del_request(const struct del_options *options, const struct slice *args,
                size_t n_args, struct arena *arena, Etcdserverpb__DeleteRangeRequest *out,
                struct err *err);

/* value may be {NULL, 0} with ignore_value. */
int put_request(const struct put_options *options, struct slice key, struct slice value,
                Etcdserverpb__PutRequest *out, struct err *err);

/* Arguments of the command line as bytes. */
struct slice *slices_of_args(struct arena *arena, const char *const *args, size_t n_args);

/* A request as an operation of a transaction. */
Etcdserverpb__RequestOp *op_of_put(struct arena *arena, Etcdserverpb__PutRequest *put);
Etcdserverpb__RequestOp *op_of_del(struct arena *arena,
                                   Etcdserverpb__DeleteRangeRequest *del);
Etcdserverpb__RequestOp *op_of_get(struct arena *arena, Etcdserverpb__RangeRequest *get);

#endif
