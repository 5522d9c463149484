#include "node/backup/backup_name.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

void backup_name_write(const struct backup_name *name, char out[BACKUP_NAME_MAX])
{
    time_t seconds = (time_t)(name->at_ms / 1000);
    char range[48];
    struct tm tm;

    gmtime_r(&seconds, &tm);
    if (name->kind == BACKUP_STATE) {
        snprintf(range, sizeof(range), "%" PRIu64 ".db", name->index);
    } else {
        snprintf(range, sizeof(range), "%" PRIu64 "-%" PRIu64 ".log", name->first,
                 name->index);
    }
    snprintf(out, BACKUP_NAME_MAX, "%04d%02d%02dT%02d%02d%02d.%03dZ-r%" PRId64 "-i%s%s",
             tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday, tm.tm_hour, tm.tm_min,
             tm.tm_sec, (int)(name->at_ms % 1000), name->revision, range,
             name->piped ? BACKUP_PIPED_SUFFIX : "");
}

bool backup_name_is_piped(const char *path)
{
    size_t len = strlen(path);
    size_t end = strlen(BACKUP_PIPED_SUFFIX);

    return len >= end && strcmp(path + len - end, BACKUP_PIPED_SUFFIX) == 0;
}

/* Accepts only a name that backup_name_write would produce from the parsed values. */
bool backup_name_read(struct backup_name *out, const char *text)
{
    struct backup_name name = {.piped = backup_name_is_piped(text)};
    char expected[BACKUP_NAME_MAX];
    struct tm tm = {0};
    int ms = 0;
    int n = 0;

    if (sscanf(text, "%4d%2d%2dT%2d%2d%2d.%3dZ-r%" SCNd64 "-i%" SCNu64 "%n", &tm.tm_year,
               &tm.tm_mon, &tm.tm_mday, &tm.tm_hour, &tm.tm_min, &tm.tm_sec, &ms,
               &name.revision, &name.index, &n) != 9) {
        return false;
    }
    if (text[n] == '-') {
        name.kind = BACKUP_ARCHIVE;
        name.first = name.index;
        if (sscanf(text + n + 1, "%" SCNu64, &name.index) != 1 ||
            name.index < name.first || name.first == 0) {
            return false;
        }
    }
    tm.tm_year -= 1900;
    tm.tm_mon--;
    name.at_ms = (int64_t)timegm(&tm) * 1000 + ms;
    if (name.at_ms < 0) {
        return false;
    }
    backup_name_write(&name, expected);
    *out = name;
    return strcmp(expected, text) == 0;
}
