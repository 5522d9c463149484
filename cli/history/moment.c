/* A time is an age, a Unix time or a calendar time. Nothing is guessed: a text that could
 * mean two instants is an error that shows how to choose one. */
#include "cli/history/moment.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/local_time.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/history/moment_fields.h"

#define TEXT_MAX 100
#define DAY_S    ((time_t)86400)
#define DIGITS   "0123456789"

struct instant {
    int64_t at_ms;
    bool whole_second; /* the text has no fraction */
};

int64_t moment_now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* ---- ages and Unix times ---- */

static bool take_decimal(const char **at, double *value)
{
    const char *end = *at + strspn(*at, DIGITS);

    if (end == *at) {
        return false;
    }
    if (*end == '.' && strspn(end + 1, DIGITS) > 0) {
        end += 1 + strspn(end + 1, DIGITS);
    }
    *value = strtod(*at, NULL);
    *at = end;
    return true;
}

static bool take_unit(const char **at, double *ms)
{
    static const struct {
        const char *names[5];
        double ms;
    } units[] = {
        {{"ns"}, 1e-6},
        {{"us"}, 1e-3},
        {{"ms"}, 1},
        {{"s", "sec", "secs", "second", "seconds"}, 1e3},
        {{"m", "min", "mins", "minute", "minutes"}, 6e4},
        {{"h", "hr", "hrs", "hour", "hours"}, 3.6e6},
        {{"d", "day", "days"}, 8.64e7},
        {{"w", "week", "weeks"}, 6.048e8},
    };
    size_t len = strcspn(*at, DIGITS " ");

    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        for (size_t k = 0; k < ARRAY_LEN(units->names); k++) {
            const char *name = units[i].names[k];

            if (name != NULL && strlen(name) == len && memcmp(name, *at, len) == 0) {
                *at += len;
                *ms = units[i].ms;
                return true;
            }
        }
    }
    return false;
}

/* "2h", "2d3h", "5 min ago", "now". */
static bool read_age(const char *at, int64_t now_ms, struct instant *out)
{
    double age_ms = 0;

    for (bool more = strcmp(at, "now") != 0; more;) {
        double count, unit;

        if (!take_decimal(&at, &count)) {
            return false;
        }
        at += strspn(at, " ");
        if (!take_unit(&at, &unit)) {
            return false;
        }
        age_ms += count * unit;
        at += strspn(at, " ");
        more = *at != '\0' && strcmp(at, "ago") != 0;
    }
    *out = (struct instant){age_ms < (double)now_ms ? now_ms - (int64_t)age_ms : 0};
    return true;
}

/* Ten digits are seconds and thirteen milliseconds, for the years 2001 to 2286. */
static bool read_unix(const char *text, struct instant *out)
{
    const char *at = text + (*text == '@');
    size_t len = strspn(at, DIGITS);
    bool whole = at[len] == '\0';
    double value;

    if ((len != 10 && len != 13) || !take_decimal(&at, &value) || *at != '\0') {
        return false;
    }
    *out = (struct instant){(int64_t)(len == 10 ? value * 1000 + 1e-3 : value),
                            len == 10 && whole};
    return true;
}

/* ---- calendar times ---- */

static int or_zero(int field)
{
    return field == MOMENT_UNSET ? 0 : field;
}

/* A full date, a time of day, or both. */
static bool is_complete(const struct moment_fields *f)
{
    int n =
        (f->year != MOMENT_UNSET) + (f->month != MOMENT_UNSET) + (f->day != MOMENT_UNSET);

    return n == 3 ? f->days_ago == MOMENT_UNSET
                  : n == 0 && f->hour != MOMENT_UNSET && f->weekday == MOMENT_UNSET;
}

/* Without a date in the text, it is the last day on which that time has passed. */
static time_t find_day(const struct moment_fields *f, time_t clock_s, time_t now)
{
    struct tm local;
    time_t wall, today, found[2];

    localtime_r(&now, &local);
    wall = now + (f->has_offset ? f->offset_s : local.tm_gmtoff);
    today = wall - wall % DAY_S;
    if (f->days_ago != MOMENT_UNSET) {
        return today - f->days_ago * DAY_S;
    }
    if (!f->has_offset && local_time_find(today + clock_s, found) > 0) {
        return found[0] <= now ? today : today - DAY_S;
    }
    return today + clock_s <= wall ? today : today - DAY_S;
}

/* Encodes the date and time as timegm() does. Returns false if they do not exist. */
static bool find_wall(const struct moment_fields *f, time_t now, time_t *wall)
{
    struct tm date = {
        .tm_year = f->year - 1900, .tm_mon = f->month - 1, .tm_mday = f->day};
    time_t clock_s =
        or_zero(f->hour) * 3600 + or_zero(f->minute) * 60 + or_zero(f->second);

    if (f->hour > 23 || f->minute > 59 || f->second > 59) {
        return false;
    }
    if (f->year == MOMENT_UNSET) {
        *wall = find_day(f, clock_s, now) + clock_s;
        return true;
    }
    *wall = timegm(&date) + clock_s;
    return date.tm_mon == f->month - 1 && date.tm_mday == f->day &&
           (f->weekday == MOMENT_UNSET || f->weekday == date.tm_wday);
}

static int find_local(const char *text, const struct moment_fields *f, time_t wall,
                      time_t *out, struct err *err)
{
    char texts[2][LOCAL_TIME_TEXT];
    time_t found[2];
    size_t n = local_time_find(wall, found);
    size_t kept = 0;

    if (f->hour == MOMENT_UNSET) { /* in some zones, a day can begin at 01:00 or twice */
        n = (n > 0 ? n : local_time_find(wall + 3600, found)) > 0;
    }
    if (n == 0) {
        return err_set(err, ERR_INVALID,
                       "\"%s\" does not exist in the local time zone, because the clocks "
                       "were set forward",
                       text);
    }
    for (size_t i = 0; i < n; i++) {
        struct tm local;

        if (f->zone[0] == '\0' || (localtime_r(&found[i], &local) != NULL &&
                                   strcmp(local.tm_zone, f->zone) == 0)) {
            found[kept++] = found[i];
        }
    }
    if (kept == 0) {
        return err_set(err, ERR_INVALID,
                       "\"%s\": %s is not the local time zone at that time; use UTC or "
                       "an offset such as +01:00",
                       text, f->zone);
    }
    if (kept == 2) {
        local_time_text((int64_t)found[0] * 1000, texts[0]);
        local_time_text((int64_t)found[1] * 1000, texts[1]);
        return err_set(
            err, ERR_INVALID,
            "\"%s\" is ambiguous, because the clocks were set back; use \"%s\" "
            "or \"%s\"",
            text, texts[0], texts[1]);
    }
    *out = found[0];
    return 0;
}

static int malformed(const char *text, struct err *err)
{
    size_t len = strspn(text, DIGITS);

    if (len > 0 && len <= 2 && text[len] != '\0' && strchr("-/.", text[len]) != NULL &&
        strchr(text + len + 1, text[len]) != NULL) {
        return err_set(err, ERR_INVALID,
                       "\"%s\" is ambiguous; begin with a four-digit year, as in "
                       "2026-12-18",
                       text);
    }
    return err_set(err, ERR_INVALID,
                   "\"%s\" is not a valid time; use 2h for two hours ago, 15:30 or "
                   "\"2026-12-18 15:30\"; see kvctl help times",
                   text);
}

static int read_calendar(const char *text, int64_t now_ms, struct instant *out,
                         struct err *err)
{
    struct moment_fields f;
    time_t wall, at;

    if (!moment_fields_read(text, &f) || !is_complete(&f) ||
        !find_wall(&f, (time_t)(now_ms / 1000), &wall)) {
        return malformed(text, err);
    }
    at = wall - f.offset_s;
    if (!f.has_offset && find_local(text, &f, wall, &at, err) != 0) {
        return ERR_INVALID;
    }
    *out = (struct instant){(int64_t)at * 1000 + or_zero(f.ms), f.ms == MOMENT_UNSET};
    return 0;
}

/* ---- any form ---- */

static int parse(const char *text, int64_t now_ms, struct instant *out, struct err *err)
{
    if (strnlen(text, TEXT_MAX + 1) > TEXT_MAX) {
        return err_set(err, ERR_INVALID, "a time has at most %d characters", TEXT_MAX);
    }
    if (!read_age(text, now_ms, out) && !read_unix(text, out) &&
        read_calendar(text, now_ms, out, err) != 0) {
        return ERR_INVALID;
    }
    return out->at_ms > 0 ? 0 : err_set(err, ERR_INVALID, "\"%s\" is before 1970", text);
}

int moment_parse(const char *text, int64_t now_ms, int64_t *out, struct err *err)
{
    struct instant instant = {0};
    int rc = parse(text, now_ms, &instant, err);

    if (rc == 0) {
        *out = instant.at_ms;
    }
    return rc;
}

int moment_parse_past(const char *text, int64_t now_ms, int64_t *out, struct err *err)
{
    struct instant instant = {0};
    int rc = parse(text, now_ms, &instant, err);

    if (rc != 0) {
        return rc;
    }
    if (instant.at_ms > now_ms) {
        return err_set(err, ERR_INVALID, "%s is in the future", text);
    }
    *out = i64_min(instant.at_ms + (instant.whole_second ? 999 : 0), now_ms);
    return 0;
}
