#include <criterion/criterion.h>

#include "api/status.h"
#include "base/err.h"
#include "cli/lib/refusal.h"

static enum refusal classify(const char *prefix, const char *text, int code,
                             const char *suffix)
{
    struct err err;

    err_set(&err, ERR_REFUSED, "%s127.0.0.1:1: Txn: %s (%s)%s", prefix, text,
            grpc_code_name(code), suffix);
    return refusal_in(err.text);
}

Test(refusal, every_status_is_recognized_in_every_form)
{
    for (enum api_status s = API_OK + 1; s < API_NSTATUS; s++) {
        const char *text = api_status_text(s);
        int code = (int)api_status_code(s);
        enum refusal expected = (enum refusal)s;
        struct err err;

        cr_assert_eq(refusal_of(text), expected, "%s", text);
        cr_assert_eq(classify("", text, code, ""), expected, "%s", text);
        cr_assert_eq(classify("lock a: ", text, GRPC_UNKNOWN, "; a hint"), expected);
        err_set(&err, ERR_REFUSED, "Watch: rpc error: code = %s desc = %s",
                grpc_code_name(code), text);
        cr_assert_eq(refusal_in(err.text), expected, "%s", err.text);
    }
}

Test(refusal, a_key_that_quotes_a_status_is_not_mistaken_for_it)
{
    for (enum api_status s = API_OK + 1; s < API_NSTATUS; s++) {
        const char *name = api_status_text(s);
        struct err err;

        err_set(&err, ERR_INVALID, "no such key: %s", name);
        cr_assert_eq(refusal_in(err.text), REFUSAL_OK, "%s", name);
        err_set(&err, ERR_INVALID, "lock %s (Unavailable): ", name);
        cr_assert_eq(classify(err.text, "election: not leader", GRPC_UNKNOWN, ""),
                     REFUSAL_ELECTION_NOT_LEADER, "%s", name);
        err_set(&err, ERR_INVALID, "kvd: this would be a deadlock: Put: %s", name);
        cr_assert_eq(classify("", err.text, GRPC_FAILED_PRECONDITION, ""),
                     REFUSAL_DEADLOCK, "%s", name);
        err_set(&err, ERR_INVALID, "kvd: prefix quota exceeded: \"%s\" uses 1", name);
        cr_assert_eq(refusal_of(err.text), REFUSAL_PREFIX_QUOTA, "%s", name);
    }
}

Test(refusal, unknown_texts_differ_from_local_errors)
{
    cr_assert_eq(classify("", "something new", GRPC_INTERNAL, ""), REFUSAL_OTHER);
    cr_assert_eq(refusal_in("127.0.0.1:1: Put: no answer in time"), REFUSAL_OK);
    cr_assert_eq(refusal_in(""), REFUSAL_OK);
}

Test(refusal, only_a_rejected_transaction_is_too_large)
{
    static const char grpc[] = "a:1: Txn: grpc: received message larger than max (9 vs. "
                               "8) (ResourceExhausted)";

    cr_assert(refusal_txn_too_large(ERR_REFUSED, grpc));
    cr_assert(refusal_txn_too_large(ERR_TOO_BIG, "Txn: a request of 9 bytes"));
    cr_assert_not(refusal_txn_too_large(0, grpc));
    cr_assert_not(refusal_txn_too_large(ERR_UNKNOWN, grpc));
    for (enum api_status s = API_OK + 1; s < API_NSTATUS; s++) {
        struct err err;

        err_set(&err, ERR_REFUSED, "a:1: Txn: %s (%s)", api_status_text(s),
                grpc_code_name((int)api_status_code(s)));
        cr_assert_eq(refusal_txn_too_large(err.code, err.text),
                     s == API_TOO_MANY_OPS || s == API_TOO_MUCH_WORK ||
                         s == API_REQUEST_TOO_LARGE);
    }
}

Test(refusal, other_errors_are_no_handshake_failures)
{
    cr_assert_eq(handshake_failure_in("a:1: Put: no answer in time"), HANDSHAKE_NONE);
    cr_assert_eq(handshake_failure_in("handshake.example:1: Connection refused"),
                 HANDSHAKE_NONE);
    cr_assert_eq(handshake_failure_in("a:1: HTTP/2 handshake: no answer in time; the"),
                 HANDSHAKE_TIMEOUT);
}

Test(refusal, a_hint_may_name_an_option)
{
    struct err err;

    refusal_explain(&err, "Put", GRPC_INVALID_ARGUMENT, api_status_text(API_USER_EMPTY));
    cr_assert(refusal_names_option(err.text));
    refusal_explain(&err, "Put", GRPC_RESOURCE_EXHAUSTED, api_status_text(API_NO_SPACE));
    cr_assert_not(refusal_names_option(err.text));
}
