/* Splits a number into its parts, then reads the digits that precede the decimal point
 * once the exponent has moved it. A double would round lease and member IDs. */
#include "node/gateway/integer.h"

#include <ctype.h>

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
    if (len == 0) {
        return false;
    }
    *digits = slice_of(text->ptr, len);
    *text = slice_of(text->ptr + len, text->len - len);
    return true;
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

static bool split(struct slice text, struct number *out)
{
    *out = (struct number){.negative = take(&text, '-')};
    return take_digits(&text, &out->whole) &&
           (!take(&text, '.') || take_digits(&text, &out->fraction)) &&
           (!take(&text, 'e') || take_exponent(&text, &out->exponent)) && text.len == 0;
}

static bool append_digit(uint64_t *value, unsigned digit)
{
    return !__builtin_mul_overflow(*value, 10, value) &&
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

        if (before_point > 0 ? !append_digit(&value, digit) : digit != 0) {
            return false;
        }
    }
    for (; before_point > 0 && value != 0; before_point--) {
        if (!append_digit(&value, 0)) {
            return false;
        }
    }
    *out = value;
    return true;
}

bool json_parse_signed(struct slice text, int64_t max, int64_t *out)
{
    struct number number;
    uint64_t magnitude;

    if (!split(text, &number) || !read_magnitude(&number, &magnitude) ||
        magnitude > (uint64_t)max + number.negative) {
        return false;
    }
    *out = number.negative && magnitude > 0 ? -(int64_t)(magnitude - 1) - 1
                                            : (int64_t)magnitude;
    return true;
}

bool json_parse_unsigned(struct slice text, uint64_t max, uint64_t *out)
{
    struct number number;
    uint64_t magnitude;

    if (!split(text, &number) || !read_magnitude(&number, &magnitude) ||
        magnitude > (number.negative ? 0 : max)) {
        return false;
    }
    *out = magnitude;
    return true;
}
