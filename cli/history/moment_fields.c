/* The parts may come in any order, which covers RFC 3339, RFC 5322 and the output of
 * date, git and journalctl. Each reader consumes its part, or returns false. */
#include "cli/history/moment_fields.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"

static size_t count_digits(const char *at)
{
    return strspn(at, "0123456789");
}

/* Consumes len digits, which must be there. */
static int take_number(const char **at, size_t len)
{
    int value = 0;

    for (; len > 0; len--) {
        value = value * 10 + *(*at)++ - '0';
    }
    return value;
}

static bool set_once(int *field, int value)
{
    bool unset = *field == MOMENT_UNSET;

    *field = value;
    return unset;
}

/* A separator and a number of min_len to two digits. */
static bool take_next(const char **at, char separator, size_t min_len, int *field)
{
    size_t len = **at == separator ? count_digits(*at + 1) : 0;

    if (len < min_len || len > 2) {
        return false;
    }
    (*at)++;
    return set_once(field, take_number(at, len));
}

/* Digits beyond the milliseconds are dropped. */
static void read_fraction(const char **at, struct moment_fields *f)
{
    if ((**at != '.' && **at != ',') || count_digits(*at + 1) == 0) {
        return;
    }
    f->ms = 0;
    (*at)++;
    for (int scale = 100; isdigit((unsigned char)**at); scale /= 10) {
        f->ms += scale * take_number(at, 1);
    }
}

/* "14:05", "14:05:07", "14:05:07.250". */
static bool read_clock(const char **at, struct moment_fields *f)
{
    if (!set_once(&f->hour, take_number(at, count_digits(*at))) ||
        !take_next(at, ':', 2, &f->minute)) {
        return false;
    }
    if (take_next(at, ':', 2, &f->second)) {
        read_fraction(at, f);
    }
    return true;
}

/* "20261218" or "20261218T140507Z". Release IDs and backup names continue after "Z-". */
static bool read_compact(const char **at, struct moment_fields *f)
{
    size_t len;

    if (!set_once(&f->year, take_number(at, 4)) ||
        !set_once(&f->month, take_number(at, 2)) ||
        !set_once(&f->day, take_number(at, 2))) {
        return false;
    }
    len = **at == 'T' ? count_digits(*at + 1) : 0;
    if (len != 4 && len != 6) {
        return true;
    }
    (*at)++;
    if (!set_once(&f->hour, take_number(at, 2))) {
        return false;
    }
    f->minute = take_number(at, 2);
    if (len == 6) {
        f->second = take_number(at, 2);
        read_fraction(at, f);
    }
    if (strncmp(*at, "Z-", 2) == 0 && !f->has_offset) {
        f->has_offset = true;
        *at += strcspn(*at, " ");
    }
    return true;
}

static bool read_numbers(const char **at, struct moment_fields *f)
{
    size_t len = count_digits(*at);
    char next = (*at)[len];

    if (len == 8) {
        return read_compact(at, f);
    }
    if (len <= 2 && next == ':') {
        return read_clock(at, f);
    }
    if (len == 4 && (next == '-' || next == '/')) {
        return set_once(&f->year, take_number(at, 4)) &&
               take_next(at, next, 1, &f->month) && take_next(at, next, 1, &f->day);
    }
    /* A day or a year beside the name of a month. */
    return (len <= 2 || len == 4) && (next == '\0' || next == ' ' || next == ',') &&
           set_once(len == 4 ? &f->year : &f->day, take_number(at, len));
}

/* "+01", "+0100", "+01:00". */
static bool read_offset(const char **at, struct moment_fields *f)
{
    int sign = *(*at)++ == '-' ? -1 : 1;
    size_t len = count_digits(*at);
    int minutes = MOMENT_UNSET;
    int hours;

    if ((len != 2 && len != 4) || f->has_offset || f->zone[0] != '\0' ||
        f->hour == MOMENT_UNSET) {
        return false;
    }
    hours = take_number(at, 2);
    if (len == 4 || !take_next(at, ':', 2, &minutes)) {
        minutes = take_number(at, len - 2);
    }
    f->has_offset = true;
    f->offset_s = sign * (hours * 3600 + minutes * 60);
    return hours < 24 && minutes < 60;
}

/* The index of a name that is written in full or as its first three letters. */
static int find_name(const char *const *names, size_t n, const char *word)
{
    for (size_t i = 0; i < n; i++) {
        if (strcasecmp(names[i], word) == 0 ||
            (strlen(word) == 3 && strncasecmp(names[i], word, 3) == 0)) {
            return (int)i;
        }
    }
    return MOMENT_UNSET;
}

static bool is_either(const char *word, const char *one, const char *other)
{
    return strcasecmp(word, one) == 0 || strcasecmp(word, other) == 0;
}

static bool read_zone(const char *word, struct moment_fields *f)
{
    if (f->zone[0] != '\0' || f->hour == MOMENT_UNSET) {
        return false;
    }
    if (is_either(word, "UTC", "GMT") || strcasecmp(word, "Z") == 0) {
        f->has_offset = true;
        return f->offset_s == 0;
    }
    for (const char *c = word; *c != '\0'; c++) {
        if (!isupper((unsigned char)*c) && strcmp(word, "ChST") != 0) {
            return false;
        }
    }
    return strlen(word) >= 3 &&
           (size_t)snprintf(f->zone, sizeof(f->zone), "%s", word) < sizeof(f->zone);
}

static bool read_word(const char **at, struct moment_fields *f)
{
    static const char *const months[] = {"January",   "February", "March",    "April",
                                         "May",       "June",     "July",     "August",
                                         "September", "October",  "November", "December"};
    static const char *const days[] = {"Sunday",   "Monday", "Tuesday", "Wednesday",
                                       "Thursday", "Friday", "Saturday"};
    char word[16] = "";
    int month, weekday;

    for (size_t i = 0; i + 1 < sizeof(word) && isalpha((unsigned char)**at); i++) {
        word[i] = *(*at)++;
    }
    month = find_name(months, ARRAY_LEN(months), word);
    weekday = find_name(days, ARRAY_LEN(days), word);
    if (month != MOMENT_UNSET) {
        return set_once(&f->month, month + 1);
    }
    if (weekday != MOMENT_UNSET) {
        return set_once(&f->weekday, weekday);
    }
    if (is_either(word, "today", "yesterday")) {
        return set_once(&f->days_ago, strcasecmp(word, "today") != 0);
    }
    if (is_either(word, "AM", "PM")) {
        bool valid = f->hour >= 1 && f->hour <= 12;

        f->hour = f->hour % 12 + (strcasecmp(word, "PM") == 0 ? 12 : 0);
        return valid;
    }
    if (is_either(word, "T", "on")) {
        return **at != '\0';
    }
    return read_zone(word, f);
}

bool moment_fields_read(const char *text, struct moment_fields *out)
{
    bool good = true;

    *out = (struct moment_fields){MOMENT_UNSET, MOMENT_UNSET, MOMENT_UNSET,
                                  MOMENT_UNSET, MOMENT_UNSET, MOMENT_UNSET,
                                  MOMENT_UNSET, MOMENT_UNSET, MOMENT_UNSET};
    while (good && *(text += strspn(text, " ,")) != '\0') {
        if (isdigit((unsigned char)*text)) {
            good = read_numbers(&text, out);
        } else if (*text == '+' || *text == '-') {
            good = read_offset(&text, out);
        } else {
            good = isalpha((unsigned char)*text) && read_word(&text, out);
        }
    }
    return good;
}
