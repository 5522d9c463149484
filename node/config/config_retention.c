/* Parses the history retention. As in etcd, a number without a unit means hours or
 * revisions, depending on the mode, and durations use Go's syntax. A duration in revision
 * mode is an error; etcd would read it as a number of nanoseconds. */
#include "node/config/config_retention.h"

#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/mem.h"

#define HOUR_MS    3600000
#define DIGITS_MAX 18
#define AGE_MIN    1000 /* shortest accepted retention */
#define AGE_MAX                                                                          \
    (1000ull * 365 * 24 * HOUR_MS) /* effectively forever, but far from an overflow */

static int set_age(double ms, const char *text, struct retention *out, struct err *err)
{
    if (ms != 0 && (ms < AGE_MIN || ms > (double)AGE_MAX)) {
        return err_set(
            err, ERR_INVALID,
            "--auto-compaction-retention=%s: must be 0, or from 1s to 1000 years", text);
    }
    out->kind = ms == 0 ? RETENTION_ALL : RETENTION_AGE;
    out->n = (uint64_t)ms;
    return 0;
}

int config_retention(const struct config *config, struct retention *out, struct err *err)
{
    const char *mode =
        config->retention_mode != NULL ? config->retention_mode : "periodic";
    const char *text = config->retention;
    bool by_revision = strcmp(mode, "revision") == 0;
    size_t digits;
    double ms;

    *out = (struct retention){0};
    if (!by_revision && strcmp(mode, "periodic") != 0) {
        return err_set(err, ERR_INVALID,
                       "--auto-compaction-mode=%s: must be periodic or revision", mode);
    }
    if (text == NULL) {
        return 0;
    }
    digits = strspn(text, "0123456789");
    if (digits > 0 && digits <= DIGITS_MAX && text[digits] == '\0') {
        out->n = strtoull(text, NULL, 10);
        if (!by_revision) {
            return set_age((double)out->n * HOUR_MS, text, out, err);
        }
        out->kind = out->n == 0 ? RETENTION_ALL : RETENTION_REVISIONS;
        return 0;
    }
    if (!duration_read(text, &ms) || (by_revision && ms != 0)) {
        return err_set(err, ERR_INVALID,
                       by_revision
                           ? "--auto-compaction-retention=%s: in revision mode, must "
                             "be a number of revisions, such as 10000"
                           : "--auto-compaction-retention=%s: must be a duration, "
                             "such as 24h or 1h30m, or a number of hours",
                       text);
    }
    return set_age(ms, text, out, err);
}
