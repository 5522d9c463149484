/* Routing and the origin check use only the result of target_parse, so that both forms of
 * a target are subject to the same rules. */
#include "node/http/target.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

/* The characters of a host and port in RFC 3986, section 3.2.2. User information ("@") is
 * an error (RFC 9110, section 4.2.4). */
static bool is_host(struct slice text)
{
    static const char signs[] = "-._~%!$&'()*+,;=:[]";

    for (size_t i = 0; i < text.len; i++) {
        if (!isalnum(text.ptr[i]) &&
            memchr(signs, text.ptr[i], sizeof(signs) - 1) == NULL) {
            return false;
        }
    }
    return true;
}

static bool take_scheme(struct slice *text, const char *scheme)
{
    size_t len = strlen(scheme);

    if (text->len < len || strncasecmp((const char *)text->ptr, scheme, len) != 0) {
        return false;
    }
    *text = slice_of(text->ptr + len, text->len - len);
    return true;
}

static bool parse_absolute(struct slice text, struct target *out)
{
    size_t len = 0;

    if (!take_scheme(&text, "http://") && !take_scheme(&text, "https://")) {
        return false;
    }
    while (len < text.len && text.ptr[len] != '/' && text.ptr[len] != '?') {
        len++;
    }
    if (len == 0 || text.ptr[0] == ':' || !is_host(slice_of(text.ptr, len))) {
        return false;
    }
    out->host = slice_of(text.ptr, len);
    /* An empty path means "/", which takes no query. */
    out->path = len < text.len && text.ptr[len] == '/'
                    ? slice_of(text.ptr + len, text.len - len)
                    : slice_str("/");
    return true;
}

bool target_parse(struct slice text, struct slice host, struct target *out)
{
    if (text.len == 0 || !is_host(host)) {
        return false;
    }
    if (text.ptr[0] != '/') {
        return parse_absolute(text, out);
    }
    *out = (struct target){.path = text, .host = host};
    return true;
}
