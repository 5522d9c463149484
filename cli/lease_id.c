/* Decimal and hexadecimal IDs are distinguished by length: a hexadecimal ID has at most
 * 16 digits. */
#include "cli/lease_id.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/check.h"

#define MARK       0x6b76 /* "kv" */
#define MARK_SHIFT 48
#define LOW_BITS   10 /* lost when a 63-bit number is rounded to 53 bits */
#define HEX_DIGITS 16

int64_t lease_id_new(void)
{
    uint64_t bits;

    CHECK(getrandom(&bits, sizeof(bits), 0) == sizeof(bits));
    return (int64_t)((uint64_t)MARK << MARK_SHIFT | (bits >> (64 - MARK_SHIFT + LOW_BITS))
                                                        << LOW_BITS);
}

/* A decimal ID that ends in 00 is assumed to be rounded; 1% of exact IDs do too. */
static int parse_decimal(const char *text, int64_t *id, struct err *err)
{
    double rounded = strtod(text, NULL);

    errno = 0;
    *id = strtoll(text, NULL, 10);
    if (errno != 0) {
        return err_set(err, ERR_INVALID, "\"%s\" does not fit in 64 bits", text);
    }
    if (rounded < 0x1p63 && (int64_t)rounded >> MARK_SHIFT == MARK) {
        *id = (int64_t)rounded;
        return 0;
    }
    if (strcmp(text + strlen(text) - 2, "00") == 0) {
        return err_set(err, ERR_INVALID,
                       "\"%s\" was rounded by a JSON parser; use the string field "
                       "\"lease_hex\" instead",
                       text);
    }
    return 0;
}

int lease_id_parse(const char *text, int64_t *id, struct err *err)
{
    char *end;

    if (strlen(text) > HEX_DIGITS && text[strspn(text, "0123456789")] == '\0' &&
        text[0] != '0') {
        return parse_decimal(text, id, err);
    }
    errno = 0;
    *id = strtoll(text, &end, 16);
    if (*text == '\0' || isspace((unsigned char)*text) || *end != '\0' || errno != 0) {
        return err_set(err, ERR_INVALID,
                       "\"%s\" is not a lease ID; expected a hexadecimal number, as "
                       "printed by kvctl lease list",
                       text);
    }
    return 0;
}
