#include "node/datadir/replaced.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "node/datadir/atomic_file.h"
#include "node/datadir/contents.h"

#define NAME            "RETIRED"
#define PREFIX          "replaced-"
#define DIVERGED_PREFIX PREFIX "diverged-" /* never removed automatically */
#define NAME_MAX        255

/* ---- reasons ---- */

static const struct {
    int code;
    const char *word; /* in the file */
    const char *text;
} reasons[] = {
    {ERR_STALE, "stale",
     "%s is an old copy of this member's data directory, or a different directory: %s. "
     "The other members have lost no data. Start this member with --rejoin (or restart "
     "it if that is already set) to receive a snapshot from them; never copy this "
     "directory back"},
    {ERR_NOT_FOUND, "removed",
     "%s belongs to a former member: %s. To add this machine again, run kvctl member add "
     "on another member, then start this one with --rejoin; otherwise remove the "
     "directory"},
    {ERR_CORRUPT, "diverged",
     "%s holds another history than the cluster: %s. This happens when the other members "
     "were rolled back to an earlier state. Start this member with --rejoin (or restart "
     "it if that is already set); it keeps the current files in " DIVERGED_PREFIX
     "N, because "
     "they may hold writes that the cluster lacks"},
};

static int refuse(const char *dir, size_t reason, const char *why, struct err *err)
{
    return err_set(err, reasons[reason].code, reasons[reason].text, dir, why);
}

int replaced_retire(struct disk *disk, const char *dir, int code, const char *why,
                    struct err *err)
{
    size_t reason = 0;
    char text[SMALLFILE_MAX];

    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        reason = reasons[i].code == code ? i : reason;
    }
    snprintf(text, sizeof(text), "%s %s\n", reasons[reason].word, why);
    (void)atomic_file_replace(disk, dir, NAME, text, NULL);
    return refuse(dir, reason, why, err);
}

int replaced_check(struct disk *disk, const char *dir, struct err *err)
{
    char text[SMALLFILE_MAX];
    char *why = text;
    const char *word;
    size_t reason = 0;
    int rc = atomic_file_read(disk, dir, NAME, text, err);

    if (rc != 0) {
        return rc == ERR_NOT_FOUND ? 0 : rc;
    }
    text[strcspn(text, "\n")] = '\0';
    word = strsep(&why, " ");
    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        reason = strcmp(word, reasons[i].word) == 0 ? i : reason;
    }
    return refuse(dir, reason, why != NULL ? why : "", err);
}

/* ---- moving and removing the contents ---- */

bool replaced_is(const char *name)
{
    return strncmp(name, PREFIX, strlen(PREFIX)) == 0;
}

struct search {
    unsigned highest; /* highest number among the replaced directories */
    char name[NAME_MAX + 1];
};

static bool find_first(void *owner, const char *name)
{
    snprintf(((struct search *)owner)->name, NAME_MAX + 1, "%s", name);
    return false;
}

static bool find_number(void *owner, const char *name)
{
    struct search *search = owner;
    unsigned number;

    if ((sscanf(name, PREFIX "%u", &number) == 1 ||
         sscanf(name, DIVERGED_PREFIX "%u", &number) == 1) &&
        number > search->highest) {
        search->highest = number;
    }
    return true;
}

static bool find_movable(void *owner, const char *name)
{
    static const char *const stays[] = {"LOCK", NAME};

    for (size_t i = 0; i < ARRAY_LEN(stays); i++) {
        if (strcmp(name, stays[i]) == 0) {
            return true;
        }
    }
    return !contents_is_own(name) || find_first(owner, name);
}

static int move_one(struct disk *disk, const char *dir, const char *to, const char *name)
{
    char *before = mem_printf("%s/%s", dir, name);
    char *after = mem_printf("%s/%s", to, name);
    int rc = disk->ops->rename(disk, before, after);

    free(before);
    free(after);
    return rc;
}

int replaced_set_aside(struct disk *disk, const char *dir, struct err *err)
{
    struct search search = {0};
    char *marker = mem_printf("%s/" NAME, dir);
    struct err reason;
    bool keep = replaced_check(disk, dir, &reason) == ERR_CORRUPT;
    char *to;
    int rc = disk->ops->list(disk, dir, find_number, &search);

    to = mem_printf("%s/%s%u", dir, keep ? DIVERGED_PREFIX : PREFIX, search.highest + 1);
    rc = rc == 0 ? disk->ops->mkdir(disk, to) : rc;
    while (rc == 0) {
        search.name[0] = '\0';
        rc = disk->ops->list(disk, dir, find_movable, &search);
        if (rc != 0 || search.name[0] == '\0') {
            break;
        }
        rc = move_one(disk, dir, to, search.name);
    }
    rc = rc == 0 ? disk->ops->sync_dir(disk, to) : rc;
    rc = rc == 0 ? disk->ops->sync_dir(disk, dir) : rc;
    rc = rc == 0 ? disk->ops->unlink(disk, marker) : rc;
    rc = rc == 0 || rc == -ENOENT ? disk->ops->sync_dir(disk, dir) : rc;
    if (rc != 0) {
        rc = atomic_file_error(err, rc, "move aside the contents of", dir);
    }
    free(marker);
    free(to);
    return rc;
}

/* Removes a file, or a directory and its contents to the given depth. Returns false on
 * failure. */
static bool remove_all(struct disk *disk, const char *path, int depth)
{
    struct search search = {0};

    if (disk->ops->unlink(disk, path) == 0) {
        return true;
    }
    while (depth > 0 && disk->ops->list(disk, path, find_first, &search) == 0 &&
           search.name[0] != '\0') {
        char *inner = mem_printf("%s/%s", path, search.name);
        bool gone = remove_all(disk, inner, depth - 1);

        free(inner);
        if (!gone) {
            return false;
        }
        search.name[0] = '\0';
    }
    return disk->ops->unlink(disk, path) == 0;
}

void replaced_remove(struct disk *disk, const char *dir)
{
    struct search search = {0};

    if (disk->ops->list(disk, dir, find_number, &search) != 0) {
        return;
    }
    for (unsigned i = 1; i <= search.highest; i++) {
        char *path = mem_printf("%s/" PREFIX "%u", dir, i);

        remove_all(disk, path, 2);
        free(path);
    }
}
