#include "node/datadir/starts.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "node/datadir/twin_file.h"

#define NAME          "STARTS"
#define STARTS_FORMAT 1
#define ID_LINE       17 /* a newline and a 16-digit ID */

static void render(const struct starts *starts, char text[SMALLFILE_MAX])
{
    int len = snprintf(text, SMALLFILE_MAX, "kvd-starts %d\ncount %" PRIu64 "\n",
                       STARTS_FORMAT, starts->count);

    for (size_t i = 0; i < starts->n; i++) {
        len += snprintf(text + len, SMALLFILE_MAX - (size_t)len, "%016" PRIx64 "\n",
                        starts->ids[i]);
    }
    atomic_file_seal(text);
}

static int parse(struct starts *out, const char *text, const char *dir, struct err *err)
{
    int format;
    int at = 0;
    int len = 0;

    if (sscanf(text, "kvd-starts %d count %" SCNu64 "%n", &format, &out->count, &at) !=
            2 ||
        format != STARTS_FORMAT) {
        return err_set(
            err, ERR_VERSION,
            "%s/" NAME " was written by a newer kvd: start it with that version", dir);
    }
    while (out->n < STARTS_MAX &&
           sscanf(text + at, "%16" SCNx64 "%n", &out->ids[out->n], &len) == 1 &&
           len == ID_LINE) {
        out->n++;
        at += len;
    }
    return 0;
}

int starts_explain_damage(const char *dir, struct err *err)
{
    return err_set(err, ERR_CORRUPT,
                   "%s/" NAME
                   " is damaged; the other members need it to distinguish this data "
                   "directory from an old copy; start this member with --rejoin, or "
                   "remove the file if this is the only member",
                   dir);
}

int starts_add(struct starts *out, struct disk *disk, const char *dir, uint64_t id,
               struct err *err)
{
    struct starts starts = {0};
    char text[SMALLFILE_MAX];
    int rc = twin_file_read(disk, dir, NAME, text, err);

    if (rc == ERR_CORRUPT) {
        return starts_explain_damage(dir, err);
    }
    rc = rc == 0 ? parse(&starts, text, dir, err) : rc == ERR_NOT_FOUND ? 0 : rc;
    if (rc != 0) {
        return rc;
    }
    if (starts.n == STARTS_MAX) {
        starts.n--;
        memmove(starts.ids, starts.ids + 1, starts.n * sizeof(starts.ids[0]));
    }
    starts.ids[starts.n++] = id;
    starts.count++;
    render(&starts, text);
    rc = twin_file_write(disk, dir, NAME, text, err);
    if (rc == 0) {
        *out = starts;
    }
    return rc;
}

bool starts_include(const uint64_t *ids, size_t n, uint64_t count, struct start start)
{
    uint64_t forgotten = count > n ? count - n : 0;

    return start.number <= forgotten ||
           (start.number <= count && ids[start.number - forgotten - 1] == start.id);
}
