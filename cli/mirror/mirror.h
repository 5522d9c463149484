/* The state and the steps of kvctl mirror.
 *
 * The mirror connects to both sides, reads its state from the target, and becomes the
 * only writer there (state.h). It then compares the keys and writes the differences
 * (copy.c), and follows the source's changes (follow.c). Each write to the target is a
 * transaction that succeeds only if the state is unchanged. After any failure the mirror
 * rereads the state and resumes, as after a restart. */
#ifndef KVD_CLI_MIRROR_MIRROR_H
#define KVD_CLI_MIRROR_MIRROR_H

#include "cli/errors.h"
#include "cli/mirror/batch.h"
#include "cli/mirror/leases.h"
#include "cli/mirror/mark.h"
#include "cli/mirror/report.h"
#include "cli/mirror/scope.h"
#include "cli/mirror/side.h"
#include "cli/pool.h"

struct mirror_options {
    const char *prefix;
    const char *to_prefix;
    const char *metrics_file;
    bool replace;              /* overwrite the target's data */
    bool force;                /* promote the target although the source responds */
    bool allow_lower_revision; /* cut over although the target cannot be advanced */
    bool no_locks;             /* cut over only if the source has no lock */
    bool once;                 /* copy, then exit */
    bool standby;              /* only root may write to the target */
};

struct mirror {
    struct mirror_options options;
    struct arena arena;
    struct scope scope;
    struct side from;
    struct side to;
    struct timelines timelines;   /* of the source */
    int64_t confirmed;            /* source revision at which they were read */
    struct kvd_watch *connection; /* to a source without timelines; else NULL */
    struct mark mark;
    int64_t mark_revision;  /* mod revision of the mark; 0: none */
    int64_t state_revision; /* of the target, when the mark was read */
    int64_t last_position;  /* source revision of the last mark that was seen */
    struct cutover cutover;
    int64_t cutover_revision; /* mod revision of cutover; 0: none */
    bool intact;              /* OWN_INTACT existed */
    struct kvd_lease *presence;
    int64_t synced_lease; /* of OWN_SYNCED; 0: none */
    int64_t synced_ms;    /* when this process last renewed it; 0: never */
    struct mirror_leases leases;
    struct pool *pool;
    struct batch_limits limits; /* of a transaction of the target */
    struct report report;
    char *metrics_file;  /* the option, with links followed */
    bool connected;      /* both sides have responded once */
    bool checked;        /* plan_check has passed */
    bool replaces;       /* --replace was given, and has not taken effect yet */
    bool cannot_advance; /* the target rejected AdvanceRevision */
    bool handed_over;    /* the last attempt found the cutover complete */
    bool refused;        /* permanent failure: do not retry */
    bool leases_kept;    /* this process has kept the target's leases alive */
    bool must_compare;   /* changes were missed, or a lost lease deleted keys */
    int64_t next_tick_ms;
    int64_t next_cutover_ms;
};

/* Both sessions must be configured and must outlive the mirror. */
enum exit_code mirror_open(struct mirror *m, const struct mirror_options *options,
                           struct session *from, struct session *to, struct err *err);
void mirror_close(struct mirror *m);

/* Runs until a signal or a permanent failure. */
enum exit_code mirror_run(struct mirror *m, struct err *err);

/* Sets a permanent error and returns its code. */
#define mirror_refuse(m, err, ...)                                                       \
    ((m)->refused = true, err_set(err, ERR_UNSAFE, __VA_ARGS__))

/* Fails permanently unless it is safe to write to the target. */
int plan_check(struct mirror *m, struct err *err);

/* Whether the target's completed cutover is obsolete, because the source has since taken
 * over from the target again while the target was unreachable. */
int plan_is_superseded(struct mirror *m, bool *is, struct err *err);

/* Sets *key to a key modified after revision, or to NULL if there is none. The key is
 * quoted; the caller frees it. */
int plan_find_newer(struct side *side, int64_t revision, char **key, struct err *err);

/* Reads the IDs and revisions of both sides, and the mirror state. */
int mirror_refresh(struct mirror *m, struct err *err);

/* The source's newest timeline, or 0. */
static inline uint64_t mirror_timeline(const struct mirror *m)
{
    const struct timeline *last = timelines_last(&m->timelines);

    return last != NULL ? last->id : 0;
}

/* Sleeps while keeping the progress report up to date. */
int mirror_wait(struct mirror *m, int64_t pause_ms);

/* ---- steps; each returns ERR_CANCELED when the mirror must stop ---- */

/* Compares all keys and updates the target until it equals the source at one revision. */
int copy_run(struct mirror *m, struct err *err);

/* Applies each change of the source. Returns ERR_STALE if the state at the target was
 * modified, or SIDE_COMPACTED if changes were missed. */
int follow_run(struct mirror *m, struct err *err);

/* After a cutover, keeps alive the leases of clients that have not moved yet. */
int lease_handover_run(struct mirror *m, struct err *err);

/* Performs the periodic work that every step needs. */
int mirror_tick(struct mirror *m, struct err *err);

/* Returns ERR_CANCELED if a signal has arrived. */
int mirror_stopped(void);

#endif
