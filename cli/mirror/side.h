/* The source or the target cluster, with request wrappers that classify errors for the
 * mirror. */
#ifndef KVD_CLI_MIRROR_SIDE_H
#define KVD_CLI_MIRROR_SIDE_H

#include "api/bytes.h"
#include "api/timeline.h"
#include "cli/session.h"

/* Result codes in addition to those of base/err.h. */
enum side_code {
    SIDE_COMPACTED = KVD_COMPACTED,   /* the revision was compacted */
    SIDE_TOO_BIG = ERR_TOO_BIG,       /* too many bytes or operations */
    SIDE_PERMANENT = ERR_UNSUPPORTED, /* permanent: a permission or a version */
};

#define SIDE_DATA_MS                                                                     \
    30000 /* per page or transaction; allows for slow or distant servers */
#define SIDE_CALL_MS  8000
#define SIDE_SHORT_MS 3000 /* while lease renewals are pending */

/* etcd 3.4 scans all remaining keys for each page, so pages are large. */
#define SIDE_PAGE_BYTES (32 * MIB)

#define SIDE_SOURCE "source"

struct side {
    const char *role; /* SIDE_SOURCE or "target" */
    struct session *session;
    struct kvd_client *kvd;
    struct client *client; /* kvd's inner client */
    struct slice prefix;
    uint64_t cluster; /* cluster ID; this and the next two are from the last response */
    uint64_t member;
    int64_t revision;
    uint64_t n_pages; /* that diff_run has read */
};

/* The session must be configured and must outlive the side. */
enum exit_code side_open(struct side *side, const char *role, struct session *session,
                         struct err *err);

int side_call(struct side *side, const struct client_method *method,
              const ProtobufCMessage *message, int64_t timeout_ms, struct arena *arena,
              void *reply, struct err *err);

/* Reads the side's timelines and revision. The list is empty for etcd, and for kvd before
 * cluster version 6. */
int side_timelines(struct side *side, struct timelines *out, struct err *err);

/* Classifies a libkvd error in the same way as side_call. */
int side_fail(const struct side *side, int rc, const struct kvd_error *why,
              struct err *err);
int side_commit(struct side *side, struct kvd_txn *txn, int64_t *revision,
                struct err *err); /* ERR_STALE: a comparison failed */

/* Reads a key and updates the side's revision. *kv is NULL if the key does not exist. */
int side_get(struct side *side, struct slice key, struct arena *arena,
             const Mvccpb__KeyValue **kv, struct err *err);

int side_has_lease(struct side *side, int64_t id, bool *has, struct err *err);

/* Classifies an error from cli/pages.h. */
int side_page_code(int rc, const struct err *err);

static inline struct kvd_bytes bytes_of_slice(struct slice bytes)
{
    return kvd_bytes_of(bytes.ptr, bytes.len);
}

static inline struct kvd_keys key_of_slice(struct slice key)
{
    return (struct kvd_keys){.span = KVD_ONE, .key = bytes_of_slice(key)};
}

#endif
