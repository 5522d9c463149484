#include "wire/traceparent.h"

#include "wire/wire.h"

#define TRACE_ID_AT  3
#define PARENT_ID_AT 36

static bool has_at(struct slice value, size_t at, const char *text)
{
    return memcmp(value.ptr + at, text, strlen(text)) == 0;
}

bool traceparent_valid(struct slice value)
{
    static const char form[WIRE_TRACEPARENT_LEN + 1] =
        "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx";

    if (value.len < WIRE_TRACEPARENT_LEN) {
        return false;
    }
    for (size_t i = 0; i < WIRE_TRACEPARENT_LEN; i++) {
        uint8_t byte = value.ptr[i];
        bool is_hex = (byte >= '0' && byte <= '9') || (byte >= 'a' && byte <= 'f');

        if (form[i] == '-' ? byte != '-' : !is_hex) {
            return false;
        }
    }
    if (value.len > WIRE_TRACEPARENT_LEN &&
        (has_at(value, 0, "00") || !has_at(value, WIRE_TRACEPARENT_LEN, "-"))) {
        return false;
    }
    return !has_at(value, 0, "ff") &&
           !has_at(value, TRACE_ID_AT, "00000000000000000000000000000000") &&
           !has_at(value, PARENT_ID_AT, "0000000000000000");
}
