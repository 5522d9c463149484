#include "cli/cmd/moment.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/minmax.h"
#include "cli/option.h"

/* Parses optional seconds, such as ":07.250", and returns the remaining text. */
static const char *read_seconds(const char *at, struct tm *tm, int *ms)
{
    int n = 0;

    if (sscanf(at, ":%2d%n", &tm->tm_sec, &n) != 1) {
        return at;
    }
    at += n;
    if (*at == '.' && isdigit((unsigned char)at[1])) {
        *ms = (int)(strtod(at, NULL) * 1000 + 1e-6);
        for (at++; isdigit((unsigned char)*at); at++) {
        }
    }
    return at;
}

/* "Z" or "+01:00"; false: it is neither. */
static bool read_zone(const char *at, int *minutes)
{
    int hours = 0;
    int rest = 0;
    int n = 0;

    if (strcmp(at, "Z") == 0 || strcmp(at, "z") == 0) {
        *minutes = 0;
        return true;
    }
    if ((*at != '+' && *at != '-') ||
        sscanf(at + 1, "%2d:%2d%n", &hours, &rest, &n) != 2 || at[1 + n] != '\0' ||
        hours > 23 || rest > 59) {
        return false;
    }
    *minutes = (*at == '-' ? -1 : 1) * (hours * 60 + rest);
    return true;
}

/* There is such a day and such a minute. */
static bool exists(const struct tm *tm)
{
    struct tm again = *tm;

    return timegm(&again) != -1 && again.tm_mday == tm->tm_mday &&
           again.tm_mon == tm->tm_mon && again.tm_hour == tm->tm_hour &&
           again.tm_min == tm->tm_min && again.tm_sec == tm->tm_sec;
}

int moment_parse(const char *text, int64_t *out, struct err *err)
{
    struct tm tm = {.tm_isdst = -1};
    const char *rest;
    int minutes = 0;
    int ms = 0;
    int n = 0;
    char between;

    if (sscanf(text, "%4d-%2d-%2d%c%2d:%2d%n", &tm.tm_year, &tm.tm_mon, &tm.tm_mday,
               &between, &tm.tm_hour, &tm.tm_min, &n) == 6 &&
        (between == ' ' || between == 'T' || between == 't')) {
        tm.tm_year -= 1900;
        tm.tm_mon--;
        rest = read_seconds(text + n, &tm, &ms);
        if (exists(&tm) && (*rest == '\0' || read_zone(rest, &minutes))) {
            time_t at = *rest == '\0' ? mktime(&tm) : timegm(&tm) - minutes * 60;

            *out = (int64_t)at * 1000 + ms;
            return 0;
        }
    }
    return err_set(err, ERR_INVALID,
                   "%s is not a valid time; use \"2026-12-18 14:05\" for local time, or "
                   "2026-12-18T14:05:00Z",
                   text);
}

/* "15:30", "15:30:07": today or, if that is still to come, yesterday. */
static bool read_clock(const char *text, int64_t now_ms, int64_t *out)
{
    time_t now = (time_t)(now_ms / 1000);
    struct tm tm, clock = {0};
    int ms = 0;
    int n = 0;

    if (sscanf(text, "%2d:%2d%n", &clock.tm_hour, &clock.tm_min, &n) != 2 ||
        *read_seconds(text + n, &clock, &ms) != '\0' || clock.tm_hour < 0 ||
        clock.tm_hour > 23 || clock.tm_min < 0 || clock.tm_min > 59 || clock.tm_sec < 0 ||
        clock.tm_sec > 59 || localtime_r(&now, &tm) == NULL) {
        return false;
    }
    for (int back = 0; back < 2; back++) {
        struct tm day = {.tm_year = tm.tm_year,
                         .tm_mon = tm.tm_mon,
                         .tm_mday = tm.tm_mday - back,
                         .tm_hour = clock.tm_hour,
                         .tm_min = clock.tm_min,
                         .tm_sec = clock.tm_sec,
                         .tm_isdst = -1};

        *out = (int64_t)mktime(&day) * 1000 + ms;
        if (*out <= now_ms) {
            break;
        }
    }
    return true;
}

int moment_parse_past(const char *text, int64_t now_ms, int64_t *out, struct err *err)
{
    size_t len = strlen(text);
    int64_t age_ms;
    bool clock = read_clock(text, now_ms, out);

    if (len > 0 && isalpha((unsigned char)text[len - 1]) &&
        duration_parse(text, &age_ms, NULL) == 0) {
        *out = now_ms - age_ms;
        return 0;
    }
    if (!clock && moment_parse(text, out, NULL) != 0) {
        return err_set(err, ERR_INVALID,
                       "%s is not a valid time; use 2h for two hours ago, 15:30, or "
                       "\"2026-12-18 15:30\"",
                       text);
    }
    if (*out > now_ms) {
        return err_set(err, ERR_INVALID, "%s is in the future", text);
    }
    if (strchr(text, '.') == NULL) {
        *out = i64_min(*out + 999, now_ms);
    }
    return 0;
}
