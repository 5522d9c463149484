/* Opening a database writes to it, so the database and its WAL are copied first. The last
 * writes that a killed member acknowledged are only in its Raft log, and are applied to
 * the copy. */
#include "node/backup/data_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk_posix.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv.h"
#include "kv/peek.h"
#include "node/backup/backup_plan.h"
#include "node/backup/backup_test_copy.h"
#include "node/datadir/commit_mark.h"
#include "node/datadir/current.h"
#include "node/datadir/database.h"
#include "node/datadir/entry.h"
#include "node/datadir/identity.h"
#include "node/os/apply_failure.h"
#include "node/os/env_blocking.h"
#include "raftlog/follow.h"

#define COPY_BYTES (64 * MIB)

struct copier {
    const char *dir;
    enum data_copy_extent extent;
    struct apply_point stop;
    bool has_stopped; /* exactly there */
    struct env env;
    struct kv *kv;
    struct err fatal;
    struct data_copy *out;
};

/* ---- the database ---- */

static bool note_database(void *owner, const char *name)
{
    unsigned long *highest = owner;
    unsigned long number;
    char *end;

    if (strncmp(name, "state-", strlen("state-")) == 0) {
        number = strtoul(name + strlen("state-"), &end, 10);
        *highest = strcmp(end, ".db") == 0 && number > *highest ? number : *highest;
    }
    return true;
}

/* The one that CURRENT names, or else the newest; NULL if there is none. */
static char *find_database(const char *dir)
{
    struct disk *disk = disk_posix();
    unsigned long highest = 0;
    struct current current;
    struct stat file;

    if (current_load(&current, disk, dir, &(struct err){0}) == 0) {
        char *path = mem_printf("%s/state-%u.db", dir, current.number);

        if (stat(path, &file) == 0) {
            return path;
        }
        free(path);
    }
    disk->ops->list(disk, dir, note_database, &highest);
    return highest > 0 ? mem_printf("%s/state-%lu.db", dir, highest) : NULL;
}

/* Like a start, prefers a database that was put back. Verifying one is slow. */
static char *choose_database(const char *dir)
{
    struct env env = {.disk = disk_posix()};
    struct current current;
    struct identity id;
    struct err err;
    unsigned number = 0;

    if (current_load(&current, env.disk, dir, &err) == 0 &&
        identity_load(&id, env.disk, dir, &err) == 0) {
        number = database_find_put_back(&env, dir, &current, id.member_id, 0);
    }
    return number != 0 ? mem_printf("%s/state-%u.db", dir, number) : find_database(dir);
}

bool data_copy_is_source(const char *dir)
{
    char *path = find_database(dir);
    bool found = path != NULL;

    free(path);
    return found;
}

uint64_t data_copy_bytes(const char *dir)
{
    char *path = choose_database(dir);
    struct stat file;
    uint64_t bytes = path != NULL && stat(path, &file) == 0 ? (uint64_t)file.st_size : 0;

    free(path);
    return bytes;
}

static int send_all(int from, int to)
{
    ssize_t n;

    do {
        n = sendfile(to, from, NULL, COPY_BYTES);
    } while (n > 0 || (n < 0 && errno == EINTR));
    return (int)n;
}

/* The member's user could plant a link to a file that only the caller may read. */
static int copy_file(const char *database, const char *target, const char *suffix,
                     struct err *err)
{
    char *path = mem_printf("%s%s", database, suffix);
    char *copy = mem_printf("%s%s", target, suffix);
    int follows = geteuid() == 0 ? O_NOFOLLOW : 0;
    int from = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | follows);
    int to = -1;
    int rc = 0;

    if (from < 0 && (errno != ENOENT || suffix[0] == '\0')) {
        rc = err_set(err, ERR_INVALID, "%s: %s", path,
                     errno == ELOOP ? "root does not follow this link; replace it with "
                                      "the file in a copy of the directory"
                                    : strerror(errno));
    } else if (from >= 0) {
        to = open(copy, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        if (to < 0 || send_all(from, to) != 0) {
            rc = err_set(err, ERR_IO, "copy %s to %s: %s", path, copy, strerror(errno));
        }
        close(from);
    }
    if (to >= 0) {
        close(to);
    }
    free(path);
    free(copy);
    return rc;
}

/* ---- the Raft log ---- */

static void on_fatal(void *owner, const char *text)
{
    apply_failure_report_unreadable();
    err_set(&((struct copier *)owner)->fatal, ERR_IO, "%s", text);
}

/* After a snapshot, the log may still hold entries of an older term that it replaced. */
static bool continues_state(const struct copier *c)
{
    uint64_t applied = kv_applied_index(c->kv);
    struct raftlog_follow follow;
    struct raftlog_entry entry;
    bool continues;

    raftlog_follow_open(&follow, c->env.disk, c->dir, applied);
    raftlog_follow_until(&follow, applied);
    continues = applied == 0 ||
                raftlog_follow_next(&follow, &entry, &(struct err){0}) != 1 ||
                entry.term == kv_applied_term(c->kv);
    raftlog_follow_close(&follow);
    return continues;
}

/* Stops at the first entry that is missing or damaged. Needs no vote file. */
static void apply_until(struct copier *c, uint64_t last)
{
    struct raftlog_follow follow;
    struct raftlog_entry entry;

    raftlog_follow_open(&follow, c->env.disk, c->dir, kv_applied_index(c->kv) + 1);
    raftlog_follow_until(&follow, last);
    while (c->fatal.code == 0 &&
           raftlog_follow_next(&follow, &entry, &(struct err){0}) == 1 &&
           entry.term >= kv_applied_term(c->kv)) {
        struct kv_entry kv_entry = entry_for_state(&entry);

        if (entry.index == c->stop.entry) {
            c->has_stopped = c->stop.position == 0 ||
                             apply_cut_payload(&kv_entry.payload, c->stop.position);
            if (c->stop.position == 0 || !c->has_stopped) {
                break;
            }
        }
        kv_begin(c->kv);
        kv_apply(c->kv, &kv_entry, NULL);
        kv_commit(c->kv);
        kv_upkeep(c->kv);
    }
    raftlog_follow_close(&follow);
}

static int apply_committed(struct copier *c, struct err *err)
{
    uint64_t index;
    uint64_t term;

    if (!commit_mark_read(c->env.disk, c->dir, &index, &term) ||
        index <= kv_applied_index(c->kv)) {
        return 0;
    }
    if (continues_state(c)) {
        apply_until(c, index);
    }
    if (kv_applied_index(c->kv) == index && kv_applied_term(c->kv) == term) {
        return 0;
    }
    return err_set(err, ERR_INVALID,
                   "%s: the database lacks acknowledged writes, and the Raft log "
                   "cannot supply them: it ends at entry %" PRIu64 " instead of %" PRIu64,
                   c->dir, kv_applied_index(c->kv), index);
}

static bool lacks_vote(const char *dir)
{
    char *path = mem_printf("%s/vote", dir);
    struct stat file;
    bool lacks = stat(path, &file) != 0 && errno == ENOENT;

    free(path);
    return lacks;
}

static int apply_stored(struct copier *c, struct err *err)
{
    struct raftlog_contents log;
    bool is_whole = raftlog_verify(&c->env, c->dir, 0, &log, err) == 0;

    if (!continues_state(c)) {
        return 0;
    }
    apply_until(c, is_whole ? log.last : UINT64_MAX - 1);
    if (is_whole && kv_applied_index(c->kv) >= log.last) {
        return 0;
    }
    if (!is_whole && lacks_vote(c->dir)) {
        err_set(&c->out->doubt, ERR_NOT_FOUND,
                "%s has no vote file, so the end of its Raft log cannot be verified",
                c->dir);
        return 0;
    }
    return err_set(err, ERR_INVALID,
                   "the Raft log in %s is damaged or incomplete, and may hold writes "
                   "after entry %" PRIu64,
                   c->dir, kv_applied_index(c->kv));
}

#define USE_FAILED_MEMBER                                                                \
    "copy --stop-before from a member's apply-failed event, and specify that member's "  \
    "data directory"

/* A deposed leader's log can have other entries under the same indexes, so the member
 * must have known that the entry is committed. One that failed at it did. */
static int apply_before_stop(struct copier *c, struct err *err)
{
    uint64_t index;
    uint64_t term;

    if (kv_applied_index(c->kv) >= c->stop.entry) {
        return err_set(err, ERR_INVALID,
                       "the database in %s already includes entry %" PRIu64
                       "; " USE_FAILED_MEMBER,
                       c->dir, c->stop.entry);
    }
    if (continues_state(c)) {
        apply_until(c, c->stop.entry);
    }
    if (!c->has_stopped) {
        return err_set(err, ERR_INVALID,
                       "the Raft log in %s has no position %" PRIu64 " in entry %" PRIu64
                       ", or is damaged before it; " USE_FAILED_MEMBER,
                       c->dir, c->stop.position, c->stop.entry);
    }
    if (commit_mark_read(c->env.disk, c->dir, &index, &term) && index >= c->stop.entry) {
        return 0;
    }
    err_set(&c->out->doubt, ERR_INVALID,
            "%s does not record entry %" PRIu64
            " as committed, and may lack acknowledged writes",
            c->dir, c->stop.entry);
    return c->extent == DATA_COPY_READABLE
               ? 0
               : err_set(err, ERR_INVALID, "%s; " USE_FAILED_MEMBER "%s",
                         c->out->doubt.text,
                         c->extent == DATA_COPY_STORED ? ", or add --allow-gap" : "");
}

static int apply_log(struct copier *c, struct err *err)
{
    struct err why;
    int rc = apply_committed(c, &why);

    if (rc == 0 && c->extent != DATA_COPY_COMMITTED) {
        rc = apply_stored(c, &why);
    }
    if (rc == 0) {
        return 0;
    }
    if (c->extent == DATA_COPY_READABLE) {
        c->out->doubt = why;
        return 0;
    }
    rc = err_set(err, ERR_INVALID, "%s (to do without them, %s)", why.text,
                 c->extent == DATA_COPY_STORED
                     ? "add --allow-gap"
                     : "delete COMMITTED in a copy of the directory");
    return c->extent == DATA_COPY_STORED ? backup_mark_gap(err, rc) : rc;
}

/* ---- the result ---- */

static bool lists(const struct kv *kv, uint64_t id)
{
    const struct kv_member *members;
    size_t n = kv_members(kv, &members);

    for (size_t i = 0; i < n; i++) {
        if (id == 0 || members[i].id == id) {
            return true;
        }
    }
    return id != 0 && kv_member_was_removed(kv, id);
}

static void describe(const struct copier *c)
{
    const struct timeline *line = timelines_last(kv_timelines(c->kv));
    struct identity id;
    struct kv_stats stats;

    if (identity_load(&id, c->env.disk, c->dir, &(struct err){0}) != 0) {
        id = (struct identity){0};
    }
    kv_get_stats(c->kv, &stats);
    c->out->about = (struct backup_about){.cluster = id.cluster_id,
                                          .member = id.member_id,
                                          .index = kv_applied_index(c->kv),
                                          .term = kv_applied_term(c->kv),
                                          .revision = kv_revision(c->kv),
                                          .keys = stats.keys,
                                          .hash = kv_state_hash(c->kv)};
    if (line != NULL) {
        c->out->about.taken_ms =
            line->wall_ms + (int64_t)(kv_cluster_ms(c->kv) - line->cluster_ms);
    }
    c->out->timelines = *kv_timelines(c->kv);
    c->out->is_test_copy = backup_test_copy_in_state(c->kv);
    c->out->is_member = lists(c->kv, id.member_id);
}

static void note_applied(void *owner, const struct kv *kv)
{
    ((struct data_copy *)owner)->about.index = kv_applied_index(kv);
}

static int complete(struct copier *c, const char *target, struct err *err)
{
    const struct kv_options options = {
        .env = &c->env, .path = target, .fatal = on_fatal, .fatal_owner = c};
    int rc = kv_open(&c->kv, &options, err);

    if (rc != 0) {
        (void)kv_peek(c->env.disk, target, note_applied, c->out, &(struct err){0});
        return err_prefix(err, rc, "the database in %s is unusable", c->dir);
    }
    apply_failure_watch_copy();
    rc = c->stop.entry != 0 ? apply_before_stop(c, err) : apply_log(c, err);
    apply_failure_unwatch();
    if (rc == 0 && c->fatal.code == 0) {
        describe(c);
        rc = kv_close_checked(c->kv, err);
    } else {
        note_applied(c->out, c->kv);
        kv_close(c->kv);
    }
    return c->fatal.code != 0 ? err_set(err, ERR_IO, "%s", c->fatal.text) : rc;
}

/* Files that were set aside come without a lock file. */
static int lock_directory(const char *dir, int *fd, struct err *err)
{
    char *path = mem_printf("%s/LOCK", dir);

    *fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    free(path);
    if (*fd < 0 && errno != ENOENT) {
        return err_set(err, ERR_IO, "lock %s/LOCK: %s", dir, strerror(errno));
    }
    if (*fd >= 0 && flock(*fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return err_set(err, ERR_INVALID, "%s is in use by a running kvd; stop it first",
                       dir);
    }
    return 0;
}

int data_copy_make(struct data_copy *out, const char *dir, enum data_copy_extent extent,
                   struct apply_point stop, const char *target, struct err *err)
{
    struct copier c = {.dir = dir, .extent = extent, .stop = stop, .out = out};
    char *database = NULL;
    uint64_t index;
    uint64_t term;
    int lock;
    int rc = lock_directory(dir, &lock, err);

    *out = (struct data_copy){.is_in_use = rc == ERR_INVALID};
    env_blocking_init(&c.env);
    if (rc == 0 && (database = choose_database(dir)) == NULL) {
        rc = err_set(err, ERR_INVALID, "%s has no database%s", dir,
                     stop.entry != 0 ? "; " USE_FAILED_MEMBER : "");
    }
    rc = rc == 0 ? copy_file(database, target, "", err) : rc;
    rc = rc == 0 ? copy_file(database, target, "-wal", err) : rc;
    rc = rc == 0 ? complete(&c, target, err) : rc;
    if (rc != 0 && commit_mark_read(c.env.disk, dir, &index, &term)) {
        out->about.index = u64_max(out->about.index, index);
    }
    if (lock >= 0) {
        close(lock);
    }
    free(database);
    return rc;
}
