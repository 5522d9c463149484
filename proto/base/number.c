/* Splits a number into its parts, then reads the digits that precede the decimal point
 * once the exponent has moved it. A double would round lease and member IDs. */
#include "base/number.h"

#include <ctype.h>
#include <strings.h>

#include "base/limits.h"
#include "base/mem.h"

#define EXPONENT_MAX INT32_MAX /* more than the number of digits in any request */

struct number {
    bool negative;
    struct slice whole;
    struct slice fraction;
    int64_t exponent;
};

static bool take(struct slice *text, char sign)
{
    if (text->len == 0 || tolower(text->ptr[0]) != sign) {
        return false;
    }
    *text = slice_of(text->ptr + 1, text->len - 1);
    return true;
}

/* Returns false if there is no digit. */
static bool take_digits(struct slice *text, struct slice *digits)
{
    size_t len = 0;

    while (len < text->len && isdigit(text->ptr[len])) {
        len++;
    }
    *digits = slice_of(text->ptr, len);
    *text = slice_of(text->ptr + len, text->len - len);
    return len > 0;
}

static bool take_exponent(struct slice *text, int64_t *out)
{
    bool negative = !take(text, '+') && take(text, '-');
    struct slice digits;
    int64_t value = 0;

    if (!take_digits(text, &digits)) {
        return false;
    }
    for (size_t i = 0; i < digits.len && value < EXPONENT_MAX; i++) {
        value = 10 * value + (digits.ptr[i] - '0');
    }
    *out = negative ? -value : value;
    return true;
}

/* JSON needs digits on both sides of a decimal point; otherwise one side is enough. */
static bool split(struct slice text, bool json, struct number *out)
{
    bool whole, fraction;

    *out = (struct number){.negative = json && take(&text, '-')};
    whole = take_digits(&text, &out->whole);
    fraction = take(&text, '.') ? take_digits(&text, &out->fraction) : whole;
    return (json ? whole && fraction : whole || fraction) &&
           (!take(&text, 'e') || take_exponent(&text, &out->exponent)) && text.len == 0;
}

static bool append_digit(uint64_t *value, unsigned base, unsigned digit)
{
    return digit < base && !__builtin_mul_overflow(*value, base, value) &&
           !__builtin_add_overflow(*value, digit, value);
}

static bool read_magnitude(const struct number *number, uint64_t *out)
{
    size_t n_whole = number->whole.len;
    int64_t before_point = (int64_t)n_whole + number->exponent;
    uint64_t value = 0;

    for (size_t i = 0; i < n_whole + number->fraction.len; i++, before_point--) {
        unsigned digit =
            (i < n_whole ? number->whole.ptr[i] : number->fraction.ptr[i - n_whole]) -
            '0';

        if (before_point > 0 ? !append_digit(&value, 10, digit) : digit != 0) {
            return false;
        }
    }
    for (; before_point > 0 && value != 0; before_point--) {
        if (!append_digit(&value, 10, 0)) {
            return false;
        }
    }
    *out = value;
    return true;
}

bool number_json_signed(struct slice text, int64_t max, int64_t *out)
{
    struct number number;
    uint64_t magnitude;

    if (!split(text, true, &number) || !read_magnitude(&number, &magnitude) ||
        magnitude > (uint64_t)max + number.negative) {
        return false;
    }
    *out = number.negative && magnitude > 0 ? -(int64_t)(magnitude - 1) - 1
                                            : (int64_t)magnitude;
    return true;
}

bool number_json_unsigned(struct slice text, uint64_t max, uint64_t *out)
{
    struct number number;
    uint64_t magnitude;

    if (!split(text, true, &number) || !read_magnitude(&number, &magnitude) ||
        magnitude > (number.negative ? 0 : max)) {
        return false;
    }
    *out = magnitude;
    return true;
}

static bool read_digits(const char *text, size_t len, unsigned base, uint64_t *out)
{
    static const char digits[] = "0123456789abcdef";
    uint64_t value = 0;

    if (len == 0 || text[0] == '_' || text[len - 1] == '_') {
        return false;
    }
    for (size_t i = 0; i < len; i++) {
        const char *digit = strchr(digits, tolower((unsigned char)text[i]));

        if (text[i] != '_' &&
            (digit == NULL || !append_digit(&value, base, (unsigned)(digit - digits)))) {
            return false;
        }
    }
    *out = value;
    return true;
}

bool number_parse(const char *text, uint64_t *out)
{
    static const struct {
        char letter;
        unsigned base;
    } prefixes[] = {{'x', 16}, {'o', 8}, {'b', 2}};
    struct number number;

    text += text[0] == '+';
    for (size_t i = 0; text[0] == '0' && i < ARRAY_LEN(prefixes); i++) {
        if (tolower((unsigned char)text[1]) == prefixes[i].letter) {
            return read_digits(text + 2, strlen(text + 2), prefixes[i].base, out);
        }
    }
    /* Helm writes large integers as floating-point numbers, such as 8.589934592e+09. */
    return read_digits(text, strlen(text), 10, out) ||
           (split(slice_str(text), false, &number) && read_magnitude(&number, out));
}

bool number_parse_size(const char *text, uint64_t *out)
{
    static const struct {
        const char *name;
        uint64_t bytes;
    } units[] = {{"B", 1},     {"kB", 1000}, {"MB", 1000000}, {"GB", 1000000000},
                 {"KiB", KIB}, {"MiB", MIB}, {"GiB", GIB}};
    size_t len = strspn(text, "0123456789");
    uint64_t n = 0;

    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        if (strcasecmp(text + len + (text[len] == ' '), units[i].name) == 0 &&
            read_digits(text, len, 10, &n) && n <= UINT64_MAX / units[i].bytes) {
            *out = n * units[i].bytes;
            return true;
        }
    }
    return number_parse(text, out);
}

char *number_format(char *out, uint64_t value, size_t width)
{
    size_t len = 0;

    for (uint64_t rest = value; rest > 0 || len < width; rest /= 10) {
        len++;
    }
    out[len] = '\0';
    for (size_t i = len; i-- > 0; value /= 10) {
        out[i] = (char)('0' + value % 10);
    }
    return out + len;
}
