/* Which calls end when a password changes, a user is deleted, or a snapshot is
 * installed. */
#include "node/auth/user_streams.h"

#include "api/cluster_version.h"
#include "tests/unit/kv/auths.h"

static struct fixture fx;
static struct user_streams user_streams;
static struct user_stream tokens[2]; /* ann's */
static struct user_stream certificate;
static struct user_stream other;

static void let_in_all(void)
{
    uint64_t now = kv_auth_revision(fx.kv);

    user_streams_register(&user_streams, &tokens[0], "ann", true, now);
    user_streams_register(&user_streams, &tokens[1], "ann", true, now);
    user_streams_register(&user_streams, &certificate, "ann", false, now);
    user_streams_register(&user_streams, &other, "bob", true, now);
}

static void open_all(void)
{
    fixture_open(&fx);
    raise_to(&fx, CLUSTER_VERSION_5);
    cr_assert_eq(user_add(&fx, "ann", "hash"), API_OK);
    cr_assert_eq(user_add(&fx, "bob", "hash"), API_OK);
    user_streams_init(&user_streams);
    let_in_all();
}

static void close_all(void)
{
    user_streams_unregister(&user_streams, &tokens[0]);
    user_streams_unregister(&user_streams, &tokens[1]);
    user_streams_unregister(&user_streams, &certificate);
    user_streams_unregister(&user_streams, &other);
    user_streams_close(&user_streams);
    fixture_close(&fx);
}

TestSuite(user_streams, .init = open_all, .fini = close_all);

static void expect_out(bool with_token, bool with_certificate)
{
    size_t n = 0;

    cr_expect_eq(user_stream_is_revoked(&tokens[0]), with_token);
    cr_expect_eq(user_stream_is_revoked(&tokens[1]), with_token);
    cr_expect_eq(user_stream_is_revoked(&certificate), with_certificate);
    cr_expect_not(user_stream_is_revoked(&other));
    for (struct user_stream *next;
         (next = user_streams_next_revoked(&user_streams)) != NULL; n++) {
        cr_assert(next != &other);
        user_streams_unregister(&user_streams, next);
    }
    cr_expect_eq(n, 2 * with_token + with_certificate);
}

Test(user_streams, a_password_change_revokes_streams_of_the_old_password)
{
    user_streams_revoke(&user_streams, "ann", false);
    expect_out(true, false);
}

Test(user_streams, deleting_a_user_revokes_all_its_streams)
{
    user_streams_revoke(&user_streams, "ann", true);
    expect_out(true, true);
}

Test(user_streams, streams_of_the_new_password_stay)
{
    struct user_stream late = {0};

    user_streams_revoke(&user_streams, "ann", false);
    user_streams_register(&user_streams, &late, "ann", true, kv_auth_revision(fx.kv));
    cr_expect_not(user_stream_is_revoked(&late));
    user_streams_unregister(&user_streams, &late);
    cr_expect_null(user_stream_user(&late));
    expect_out(true, false);
}

Test(user_streams, a_snapshot_without_user_changes_revokes_nothing)
{
    cr_assert_eq(user_add(&fx, "eve", "hash"), API_OK);
    user_streams_recheck(&user_streams, fx.kv);
    expect_out(false, false);
}

Test(user_streams, a_snapshot_reveals_a_password_change)
{
    cr_assert_eq(user_password(&fx, "ann", "another"), API_OK);
    user_streams_recheck(&user_streams, fx.kv);
    expect_out(true, false);
}

Test(user_streams, a_snapshot_reveals_a_deleted_user)
{
    cr_assert_eq(user_delete(&fx, "ann"), API_OK);
    user_streams_recheck(&user_streams, fx.kv);
    expect_out(true, true);
}
