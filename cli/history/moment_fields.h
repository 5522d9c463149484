/* Splits a calendar time into its fields. moment.c turns them into an instant. */
#ifndef KVD_CLI_HISTORY_MOMENT_FIELDS_H
#define KVD_CLI_HISTORY_MOMENT_FIELDS_H

#include <stdbool.h>

#define MOMENT_UNSET (-1)

/* Numbers are as written, or MOMENT_UNSET. Their ranges are not checked. */
struct moment_fields {
    int year, month, day;
    int weekday;  /* 0: Sunday */
    int days_ago; /* "today" or "yesterday" */
    int hour, minute, second, ms;
    bool has_offset;
    int offset_s; /* east of UTC */
    char zone[8]; /* an abbreviation other than UTC, or "" */
};

/* Returns false if a part of the text is not understood, or a field occurs twice. */
bool moment_fields_read(const char *text, struct moment_fields *out);

#endif
