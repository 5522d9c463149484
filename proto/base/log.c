#include "base/log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>

#include "base/hex.h"
#include "base/log_output.h"
#include "base/log_targets.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/utf8.h"

static _Atomic enum log_level min_level = LOG_INFO;
static _Atomic enum log_format line_format = LOG_JSON;
static void (*line_sink)(void *owner, const char *line);
static void *line_owner;

static const char *const level_names[] = {[LOG_DEBUG] = "debug",
                                          [LOG_INFO] = "info",
                                          [LOG_WARN] = "warn",
                                          [LOG_ERROR] = "error"};

struct line {
    char *text; /* LOG_LINE_MAX bytes */
    size_t len;
    bool json;
    bool cut; /* something did not fit */
};

static void put(struct line *line, const char *text, size_t len)
{
    size_t room = LOG_LINE_MAX - 4 - line->len; /* for the closing bytes */

    if (len > room) {
        len = room;
        line->cut = true;
    }
    memcpy(line->text + line->len, text, len);
    line->len += len;
}

static void put_str(struct line *line, const char *text)
{
    put(line, text, strlen(text));
}

static void put_number(struct line *line, uint64_t value, size_t width,
                       const char *suffix)
{
    char digits[NUMBER_TEXT_BYTES];

    number_format(digits, value, width);
    put_str(line, digits);
    put_str(line, suffix);
}

static void put_code_point(struct line *line, unsigned point)
{
    const uint8_t bytes[] = {(uint8_t)(point >> 8), (uint8_t)point};
    char code[] = "\\u0000";

    hex_encode(bytes, sizeof(bytes), code + 2);
    put_str(line, code);
}

/* A JSON string, without the surrounding quotes. What is not UTF-8, as the name of a lock
 * need not be, shows that bytes are there, but not which. */
static void put_escaped(struct line *line, const char *text)
{
    struct slice all = slice_str(text);
    bool readable = utf8_valid(all);

    for (size_t i = 0; i < all.len; i++) {
        size_t control = utf8_control_len(all, i);
        unsigned separator = utf8_separator(all, i);
        unsigned char c = all.ptr[i];
        char code[8];

        if (line->len + 16 > LOG_LINE_MAX) {
            return;
        }
        if (c == '"' || c == '\\') {
            code[0] = '\\';
            code[1] = (char)c;
            put(line, code, 2);
        } else if (control > 0) {
            i += control - 1;
            put_code_point(line, all.ptr[i]);
        } else if (separator != 0) {
            i += utf8_separator_len(separator) - 1;
            put_code_point(line, separator);
        } else if (c >= 0x80 && !readable) {
            put_str(line, "\\ufffd");
        } else {
            put(line, text + i, 1);
        }
    }
}

static void put_name_and_value(struct line *line, const struct log_field *field)
{
    char number[32];
    bool json = line->json;

    put_str(line, json ? ",\"" : " ");
    put_str(line, field->name);
    put_str(line, json ? "\":" : "=");
    switch (field->type) {
    case LOG_FIELD_TEXT:
        put_str(line, json ? "\"" : "");
        put_escaped(line, field->text != NULL ? field->text : "");
        put_str(line, json ? "\"" : "");
        return;
    case LOG_FIELD_INT:
        snprintf(number, sizeof(number), "%" PRId64, field->number);
        break;
    case LOG_FIELD_UINT:
        number_format(number, field->unsigned_number, 1);
        break;
    case LOG_FIELD_HEX:
        snprintf(number, sizeof(number), json ? "\"%016" PRIx64 "\"" : "%016" PRIx64,
                 field->unsigned_number);
        break;
    }
    put_str(line, number);
}

/* A field that does not fit is left out whole, so that the line stays JSON. */
static void put_field(struct line *line, const struct log_field *field)
{
    size_t start = line->len;

    line->cut = false;
    put_name_and_value(line, field);
    if (line->cut) {
        line->len = start;
    }
}

static uint64_t days_in_year(uint64_t year)
{
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 366 : 365;
}

/* gmtime_r takes a lock, which a signal handler must not. */
static void put_time(struct line *line)
{
    uint64_t lengths[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    uint64_t year = 1970;
    uint64_t month = 0;
    struct timeval now;
    uint64_t seconds;
    uint64_t day;

    gettimeofday(&now, NULL);
    seconds = now.tv_sec > 0 ? (uint64_t)now.tv_sec : 0;
    for (day = seconds / 86400; day >= days_in_year(year); year++) {
        day -= days_in_year(year);
    }
    lengths[1] += days_in_year(year) - 365;
    for (; day >= lengths[month]; month++) {
        day -= lengths[month];
    }
    put_number(line, year, 4, "-");
    put_number(line, month + 1, 2, "-");
    put_number(line, day + 1, 2, "T");
    put_number(line, seconds / 3600 % 24, 2, ":");
    put_number(line, seconds / 60 % 60, 2, ":");
    put_number(line, seconds % 60, 2, ".");
    put_number(line, (uint64_t)now.tv_usec / 1000, 3, "Z");
}

void log_setup(enum log_level level, enum log_format format)
{
    min_level = level;
    line_format = format;
}

bool log_level_parse(const char *name, enum log_level *out)
{
    for (size_t i = 0; i < ARRAY_LEN(level_names); i++) {
        if (strcmp(name, level_names[i]) == 0) {
            *out = (enum log_level)i;
            return true;
        }
    }
    return false;
}

void log_redirect(void (*sink)(void *owner, const char *line), void *owner)
{
    line_sink = sink;
    line_owner = owner;
}

size_t log_line(char text[LOG_LINE_MAX], enum log_format format, enum log_level level,
                const char *event, const char *msg, const struct log_field *fields,
                int n_fields)
{
    bool json = format == LOG_JSON;
    struct line line = {.text = text, .json = json};

    put_str(&line, json ? "{\"ts\":\"" : "");
    put_time(&line);
    put_str(&line, json ? "\",\"level\":\"" : " ");
    put_str(&line, level_names[level]);
    if (json) {
        put_str(&line, "\",\"event\":\"");
        put_str(&line, event);
    }
    put_str(&line, json ? "\",\"msg\":\"" : " ");
    put_escaped(&line, msg);
    put_str(&line, json ? "\"" : "");
    for (int i = 0; i < n_fields; i++) {
        put_field(&line, &fields[i]);
    }
    if (json) {
        text[line.len++] = '}';
    }
    text[line.len] = '\0';
    return line.len;
}

void log_write_always(enum log_level level, const char *event, const char *msg,
                      const struct log_field *fields, int n_fields)
{
    char text[LOG_LINE_MAX];
    size_t len = log_line(text, line_format, level, event, msg, fields, n_fields);

    if (line_sink != NULL) {
        line_sink(line_owner, text);
        return;
    }
    text[len++] = '\n';
    log_output(slice_of(text, len));
}

void log_write_directly(enum log_level level, const char *event, const char *msg,
                        const struct log_field *fields, int n_fields)
{
    char text[LOG_LINE_MAX];
    size_t len = log_line(text, line_format, level, event, msg, fields, n_fields);

    text[len++] = '\n';
    log_targets_write(slice_of(text, len));
}

void log_write(enum log_level level, const char *event, const char *msg,
               const struct log_field *fields, int n_fields)
{
    if (level >= min_level) {
        log_write_always(level, event, msg, fields, n_fields);
    }
}
