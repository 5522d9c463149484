/* Parsing of DNS SRV responses. */
#include "base/srv.h"

#include <criterion/criterion.h>
#include <string.h>

#include "base/mem.h"

#define HEADER(answers) "\x12\x34\x81\x80\0\0\0" answers "\0\0\0\0"
#define SRV(length)     "\0\0\x21\0\1\0\0\0\x3c\0" length /* of the root */
#define A_EXAMPLE       "\1a\7example\0"

static struct srv_record found[4];
static struct err err;

static int read_answer(const char *bytes, size_t len)
{
    return srv_read((const uint8_t *)bytes, len, found, ARRAY_LEN(found), &err);
}

#define READ(text) read_answer(text, sizeof(text) - 1)

Test(srv, records_are_sorted_by_priority)
{
    cr_assert_eq(READ(HEADER("\3") SRV("\x11") "\0\2\0\0\x09\x4b" A_EXAMPLE SRV(
                     "\x09") "\0\1\0\0\x09\x4c"
                             "\1b\0" SRV("\x09") "\0\2\0\0\x09\x4d"
                                                 "\1c\0"),
                 3, "%s", err.text);
    cr_assert_str_eq(found[0].host, "b");
    cr_assert_str_eq(found[0].port, "2380");
    cr_assert_str_eq(found[1].host, "a.example");
    cr_assert_str_eq(found[1].port, "2379");
    cr_assert_str_eq(found[2].host, "c");
}

Test(srv, a_single_dot_means_no_service)
{
    cr_assert_eq(READ(HEADER("\1") SRV("\x07") "\0\0\0\0\0\0"
                                               "\0"),
                 ERR_NOT_FOUND);
    cr_assert_eq(READ(HEADER("\0")), ERR_NOT_FOUND);
}

Test(srv, too_many_records_are_rejected)
{
#define ONE                                                                              \
    SRV("\x09")                                                                          \
    "\0\0\0\0\0\1"                                                                       \
    "\1c\0"
    cr_assert_eq(READ(HEADER("\4") ONE ONE ONE ONE), 4, "%s", err.text);
    cr_assert_eq(READ(HEADER("\5") ONE ONE ONE ONE ONE), ERR_TOO_BIG);
}

Test(srv, a_truncated_response_is_rejected)
{
    static const char whole[] = HEADER("\1") SRV("\x11") "\0\2\0\0\x09\x4b" A_EXAMPLE;

    cr_assert_eq(read_answer(whole, sizeof(whole) - 1), 1);
    for (size_t len = 0; len < sizeof(whole) - 1; len++) {
        char *cut = mem_dup(whole, len + 1); /* exact size, for the sanitizer */

        cut = mem_grow(cut, len > 0 ? len : 1);
        cr_assert_eq(read_answer(cut, len), ERR_CORRUPT, "%zu bytes", len);
        free(cut);
    }
    cr_assert_eq(READ(HEADER("\1") SRV("\x03") "\0\0\0"), ERR_CORRUPT);
    cr_assert_eq(READ(HEADER("\1") SRV("\x08") "\0\0\0\0\0\1"
                                               "\xc0\x1d"),
                 ERR_CORRUPT, "a name that points to itself");
}

Test(srv, an_invalid_name_is_not_queried)
{
    char name[70];

    memset(name, 'x', sizeof(name) - 1);
    name[sizeof(name) - 1] = '\0';
    cr_assert_eq(srv_lookup("etcd-client", NULL, name, found, ARRAY_LEN(found), &err),
                 ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "SRV records _etcd-client._tcp.xxx"));
}
