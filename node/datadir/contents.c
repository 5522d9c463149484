/* Every file that a member creates in its data directory must be listed here: one that is
 * missing would survive --rejoin. */
#include "node/datadir/contents.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "node/datadir/atomic_file.h"
#include "node/datadir/datadir.h"
#include "node/datadir/discard.h"
#include "node/datadir/replaced.h"
#include "node/datadir/unfinished.h"
#include "node/os/apply_failure.h"

/* Each may also exist as NAME.tmp. */
static const char *const own_names[] = {
    "BACKUPS",     "COMMITTED",     "CONVERTING",       "CURRENT",        "FORCED",
    "IDENTITY",    "LOCK",          "MEMBERS",          "NOTES",          "NOTES.old",
    "NOTES-got",   "NOTES-got.old", "NOTES-lost",       "NOTES-lost.old", "PEERS",
    "PEER_STARTS", "RESTORING",     "RETIRED",          "STARTS",         "log",
    "vote",        "vote.new",      APPLY_FAILURE_FILE,
};

static const char *const databases[] = {DATADIR_COPY, (DATADIR_COPY "-backup"),
                                        (DATADIR_REPLAY), "restoring.db"};

/* Each is followed by a number and ".db". */
static const char *const numbered_databases[] = {"state-", "damaged-", "differs-"};

/* Unlike "log" or "NOTES", these are unlikely to belong to another program. */
static const char *const distinctive[] = {"COMMITTED", "CURRENT", "IDENTITY", "RESTORING",
                                          "RETIRED",   "STARTS",  "vote"};

/* What an interrupted first start leaves, or a shell pattern that misses hidden files. */
static const char *const leftovers[] = {"LOCK", "IDENTITY.tmp", "MEMBERS", "MEMBERS.tmp",
                                        APPLY_FAILURE_FILE};

/* The certificates of --auto-tls, which stay in use across --rejoin. */
#define CERTIFICATES "fixtures"
/* The default --trust-dir, likewise. */
#define TRUST "trust"

struct census {
    struct disk *disk;
    const char *dir;
    char etcd[NAME_MAX + 1];   /* each of these is one such name, or "" */
    char own[NAME_MAX + 1];    /* except leftovers */
    char nested[NAME_MAX + 1]; /* a subdirectory that is a data directory */
    char other[NAME_MAX + 1];
};

static bool is_among(const char *name, const char *const *names, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(name, names[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* The files of one database. An operator's state-1.db.bak is not among them. */
static bool is_database_ending(const char *ending)
{
    static const char *const endings[] = {
        "", "-wal", "-shm", "-journal", "-damaged", DISCARD_DIVERGED, UNFINISHED_ENDING};

    return is_among(ending, endings, ARRAY_LEN(endings));
}

/* What follows the prefix, or NULL. */
static const char *after(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0 ? name + strlen(prefix) : NULL;
}

static bool is_database(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(databases); i++) {
        const char *ending = after(name, databases[i]);

        if (ending != NULL && is_database_ending(ending)) {
            return true;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(numbered_databases); i++) {
        const char *number = after(name, numbered_databases[i]);
        size_t n_digits = number != NULL ? strspn(number, "0123456789") : 0;
        const char *ending = n_digits > 0 ? after(number + n_digits, ".db") : NULL;

        if (ending != NULL && is_database_ending(ending)) {
            return true;
        }
    }
    return false;
}

bool contents_is_own(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(own_names); i++) {
        size_t len = strlen(own_names[i]);

        if (strncmp(name, own_names[i], len) == 0 &&
            (name[len] == '\0' || strcmp(name + len, ".tmp") == 0)) {
            return true;
        }
    }
    return is_database(name);
}

static bool find_distinctive(void *owner, const char *name)
{
    bool *found = owner;

    *found = *found || is_among(name, distinctive, ARRAY_LEN(distinctive)) ||
             (after(name, "state-") != NULL && is_database(name));
    return !*found;
}

bool contents_has_member(struct disk *disk, const char *dir)
{
    bool found = false;

    disk->ops->list(disk, dir, find_distinctive, &found);
    return found;
}

static bool find_run(void *owner, const char *name)
{
    bool *found = owner;

    *found = *found || strcmp(name, "vote") == 0 || strcmp(name, "STARTS") == 0;
    return !*found;
}

bool contents_has_run(struct disk *disk, const char *dir)
{
    bool found = false;

    disk->ops->list(disk, dir, find_run, &found);
    return found;
}

static bool find_restoring(void *owner, const char *name)
{
    bool *found = owner;

    *found =
        *found || strcmp(name, "RESTORING") == 0 || strcmp(name, "RESTORING.tmp") == 0;
    return !*found;
}

int contents_check_restored(struct disk *disk, const char *dir, struct err *err)
{
    bool found = false;

    disk->ops->list(disk, dir, find_restoring, &found);
    if (!found || contents_has_run(disk, dir)) {
        return 0;
    }
    return err_set(err, ERR_INVALID,
                   "%s holds an unfinished restore; unless it is still running, repeat "
                   "the same snapshot restore command, then start kvd",
                   dir);
}

static bool is_other(const char *name)
{
    return !contents_is_own(name) && !datadir_ignores(name) && !replaced_is(name) &&
           strcmp(name, CERTIFICATES) != 0 && strcmp(name, TRUST) != 0;
}

/* snap and wal: --data-dir names etcd's member directory itself, or its --wal-dir. */
static bool is_etcd(const char *name)
{
    return strcmp(name, "member") == 0 || strcmp(name, "snap") == 0 ||
           strcmp(name, "wal") == 0 || fnmatch("*-*.wal", name, 0) == 0;
}

static bool find_member(void *owner, const char *name)
{
    bool *found = owner;

    *found = *found || strcmp(name, "member") == 0 || strcmp(name, "IDENTITY") == 0;
    return !*found;
}

/* Debian's etcd uses /var/lib/etcd/default, and kvd's manifest /var/lib/kvd/data. A
 * directory that this user may not read could be one of those. */
static bool may_hold_member(const struct census *census, const char *name)
{
    char *path = mem_printf("%s/%s", census->dir, name);
    bool found = false;
    int rc = census->disk->ops->list(census->disk, path, find_member, &found);

    free(path);
    return found || (rc < 0 && rc != -ENOTDIR && rc != -ENOENT);
}

static bool count_name(void *owner, const char *name)
{
    struct census *census = owner;

    if (is_etcd(name)) {
        snprintf(census->etcd, sizeof(census->etcd), "%s", name);
    } else if (contents_is_own(name) &&
               !is_among(name, leftovers, ARRAY_LEN(leftovers))) {
        snprintf(census->own, sizeof(census->own), "%s", name);
    } else if (is_other(name) && may_hold_member(census, name)) {
        snprintf(census->nested, sizeof(census->nested), "%s", name);
    }
    return true;
}

int contents_judge_new(struct disk *disk, const char *dir, struct err *err)
{
    struct census census = {.disk = disk, .dir = dir};
    int rc = disk->ops->list(disk, dir, count_name, &census);

    if (rc < 0 && rc != -ENOENT) {
        return atomic_file_error(err, rc, "read directory", dir);
    }
    if (census.etcd[0] != '\0') {
        return err_set(err, ERR_INVALID,
                       "%s contains etcd data (%s), which kvd cannot open; choose an "
                       "empty --data-dir, and migrate the data with an etcd snapshot",
                       dir, census.etcd);
    }
    rc = contents_check_restored(disk, dir, err);
    if (rc != 0) {
        return rc;
    }
    if (census.own[0] != '\0') {
        return err_set(err, ERR_INVALID,
                       "%s is not empty: it contains %s, a name that kvd uses, but no "
                       "IDENTITY; restore the whole directory, or choose an empty "
                       "--data-dir",
                       dir, census.own);
    }
    if (census.nested[0] != '\0') {
        return err_set(err, ERR_INVALID,
                       "%s is not empty: %s holds kvd or etcd data, or is unreadable; "
                       "correct --data-dir, or move that subdirectory elsewhere",
                       dir, census.nested);
    }
    return 0;
}

static bool find_other(void *owner, const char *name)
{
    struct census *census = owner;

    if (is_other(name)) {
        snprintf(census->other, sizeof(census->other), "%s", name);
    }
    return census->other[0] == '\0';
}

bool contents_warn_shared(struct disk *disk, const char *dir)
{
    struct census census = {0};

    disk->ops->list(disk, dir, find_other, &census);
    if (census.other[0] != '\0') {
        log_warn("data-dir-shared",
                 "the data directory contains other files, so kvd does not change its "
                 "permissions; make sure that other users cannot write to it",
                 LOG_TEXT("data_dir", dir), LOG_TEXT("example", census.other));
    }
    return census.other[0] != '\0';
}
