/* Splits a key at its last slash and at the first dot after that. Keys may contain any
 * byte. */
#include "api/lock_key.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/prefix.h"

#define STANDARD_TAIL_SIZE (64 + LIMIT_LOCK_HOLD_NAME) /* after the last slash */

/* Returns 0 unless formatting the lease reproduces the text, which has its slash. */
static int64_t parse_lease(struct slice text, bool accepts_unsigned)
{
    char buf[LOCK_KEY_LEASE_SIZE] = "";
    int64_t lease;

    if (text.len >= sizeof(buf)) {
        return 0;
    }
    memcpy(buf, text.ptr, text.len);
    lease = (int64_t)strtoull(buf + 1, NULL, 16);
    if (accepts_unsigned && buf[1] != '-') {
        (void)snprintf(buf, sizeof(buf), "/%" PRIx64, (uint64_t)lease);
    } else {
        lock_key_write_lease(lease, buf);
    }
    return slice_eq(text, slice_str(buf)) ? lease : 0;
}

static enum lock_key_form form_of(struct slice suffix, size_t tail_len)
{
    char text[STANDARD_TAIL_SIZE] = "";

    if (suffix.len == 0 || slice_eq(suffix, slice_str(".shared"))) {
        return LOCK_KEY_STANDARD;
    }
    if (!slice_starts_with(suffix, slice_str(".slots-"))) {
        return LOCK_KEY_ANY_SUFFIX;
    }
    if (tail_len >= sizeof(text) || memchr(suffix.ptr, '\0', suffix.len) != NULL) {
        return LOCK_KEY_ANY_SLOTS;
    }
    memcpy(text, suffix.ptr, suffix.len);
    return fnmatch(".slots-[1-9]*.?*", text, 0) == 0 ? LOCK_KEY_STANDARD
                                                     : LOCK_KEY_ANY_SLOTS;
}

int64_t lock_key_parse(struct slice key, enum lock_key_form accepted, struct slice *name)
{
    const uint8_t *slash = key.len > 0 ? memrchr(key.ptr, '/', key.len) : NULL;

    if (slash == NULL) {
        return 0;
    }
    size_t name_len = (size_t)(slash - key.ptr);
    size_t rest_len = key.len - name_len;
    const uint8_t *dot = memchr(slash, '.', rest_len);
    size_t lease_len = dot != NULL ? (size_t)(dot - slash) : rest_len;
    struct slice suffix = slice_of(slash + lease_len, rest_len - lease_len);
    int64_t lease =
        parse_lease(slice_of(slash, lease_len), accepted == LOCK_KEY_UNSIGNED);

    if (lease == 0 || form_of(suffix, rest_len - 1) > accepted) {
        return 0;
    }
    if (name != NULL) {
        *name = slice_of(key.ptr, name_len);
    }
    return lease;
}

size_t lock_key_write_lease(int64_t lease, char out[LOCK_KEY_LEASE_SIZE])
{
    return (size_t)snprintf(out, LOCK_KEY_LEASE_SIZE, "/%s%" PRIx64, lease < 0 ? "-" : "",
                            lease < 0 ? -(uint64_t)lease : (uint64_t)lease);
}
