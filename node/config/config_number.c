/* Every form is read exactly: a fraction or an overflow is an error, never rounded. */
#include "node/config/config_number.h"

#include <ctype.h>
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"

#define DIGITS       "0123456789"
#define EXPONENT_MAX 400

static bool push_digit(uint64_t *value, unsigned base, unsigned digit)
{
    if (digit >= base || *value > (UINT64_MAX - digit) / base) {
        return false;
    }
    *value = *value * base + digit;
    return true;
}

static bool read_digits(const char *text, size_t len, unsigned base, uint64_t *out)
{
    static const char digits[] = DIGITS "abcdef";
    uint64_t value = 0;

    if (len == 0 || text[0] == '_' || text[len - 1] == '_') {
        return false;
    }
    for (size_t i = 0; i < len; i++) {
        const char *digit = strchr(digits, tolower((unsigned char)text[i]));

        if (text[i] != '_' &&
            (digit == NULL || !push_digit(&value, base, (unsigned)(digit - digits)))) {
            return false;
        }
    }
    *out = value;
    return true;
}

static bool read_exponent(const char *text, int *out)
{
    bool negative;
    uint64_t n = 0;

    *out = 0;
    if (tolower((unsigned char)text[0]) != 'e') {
        return text[0] == '\0';
    }
    negative = text[1] == '-';
    text += negative || text[1] == '+' ? 2 : 1;
    if (!read_digits(text, strlen(text), 10, &n) || n > EXPONENT_MAX) {
        return false;
    }
    *out = negative ? -(int)n : (int)n;
    return true;
}

/* Helm writes large integers as floating-point numbers, such as 8.589934592e+09. */
static bool read_float(const char *text, uint64_t *out)
{
    size_t whole_len = strspn(text, DIGITS);
    const char *fraction = text + whole_len + (text[whole_len] == '.');
    const char *end = fraction + strspn(fraction, DIGITS);
    uint64_t value = 0;
    int exponent;
    int64_t places; /* digits that remain before the decimal point */

    if ((whole_len == 0 && end == fraction) || !read_exponent(end, &exponent)) {
        return false;
    }
    places = (int64_t)whole_len + exponent;
    for (; text < end || places > 0; places--) {
        unsigned digit;

        text += text < end && *text == '.';
        digit = text < end ? (unsigned)(*text++ - '0') : 0;
        if (places > 0 ? !push_digit(&value, 10, digit) : digit != 0) {
            return false;
        }
    }
    *out = value;
    return true;
}

bool config_number(const char *text, uint64_t *out)
{
    static const struct {
        char letter;
        unsigned base;
    } prefixes[] = {{'x', 16}, {'o', 8}, {'b', 2}};

    text += text[0] == '+';
    for (size_t i = 0; text[0] == '0' && i < ARRAY_LEN(prefixes); i++) {
        if (tolower((unsigned char)text[1]) == prefixes[i].letter) {
            return read_digits(text + 2, strlen(text + 2), prefixes[i].base, out);
        }
    }
    return read_digits(text, strlen(text), 10, out) || read_float(text, out);
}

bool config_size(const char *text, uint64_t *out)
{
    static const struct {
        const char *name;
        uint64_t bytes;
    } units[] = {{"KiB", KIB}, {"MiB", MIB}, {"GiB", GIB}};
    size_t len = strspn(text, DIGITS);
    uint64_t n = 0;

    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        if (strcmp(text + len, units[i].name) == 0 && read_digits(text, len, 10, &n) &&
            n <= UINT64_MAX / units[i].bytes) {
            *out = n * units[i].bytes;
            return true;
        }
    }
    return config_number(text, out);
}
