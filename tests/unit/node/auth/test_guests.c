/* Whose calls end when a password changes, a user goes, or another state comes. */
#include "node/auth/guests.h"

#include "api/cluster_version.h"
#include "tests/unit/kv/auths.h"

static struct fixture fx;
static struct guests guests;
static struct guest tokens[2]; /* ann's */
static struct guest certificate;
static struct guest other;

static void let_in_all(void)
{
    uint64_t now = kv_auth_revision(fx.kv);

    user_streams_register(&guests, &tokens[0], "ann", true, now);
    user_streams_register(&guests, &tokens[1], "ann", true, now);
    user_streams_register(&guests, &certificate, "ann", false, now);
    user_streams_register(&guests, &other, "bob", true, now);
}

static void open_all(void)
{
    fixture_open(&fx);
    raise_to(&fx, CLUSTER_VERSION_5);
    cr_assert_eq(user_add(&fx, "ann", "hash"), API_OK);
    cr_assert_eq(user_add(&fx, "bob", "hash"), API_OK);
    user_streams_init(&guests);
    let_in_all();
}

static void close_all(void)
{
    guests_unregister(&guests, &tokens[0]);
    guests_unregister(&guests, &tokens[1]);
    guests_unregister(&guests, &certificate);
    guests_unregister(&guests, &other);
    user_streams_close(&guests);
    fixture_close(&fx);
}

TestSuite(guests, .init = open_all, .fini = close_all);

static void expect_out(bool with_token, bool with_certificate)
{
    size_t n = 0;

    cr_expect_eq(user_stream_is_revoked(&tokens[0]), with_token);
    cr_expect_eq(user_stream_is_revoked(&tokens[1]), with_token);
    cr_expect_eq(user_stream_is_revoked(&certificate), with_certificate);
    cr_expect_not(user_stream_is_revoked(&other));
    for (struct guest *next; (next = user_streams_next_revoked(&guests)) != NULL; n++) {
        cr_assert(next != &other);
        guests_unregister(&guests, next);
    }
    cr_expect_eq(n, 2 * with_token + with_certificate);
}

Test(guests, a_password_change_revokes_streams_of_the_old_password)
{
    user_streams_revoke(&guests, "ann", false);
    expect_out(true, false);
}

Test(guests, deleting_a_user_revokes_all_its_streams)
{
    user_streams_revoke(&guests, "ann", true);
    expect_out(true, true);
}

Test(guests, streams_of_the_new_password_stay)
{
    struct guest late = {0};

    user_streams_revoke(&guests, "ann", false);
    user_streams_register(&guests, &late, "ann", true, kv_auth_revision(fx.kv));
    cr_expect_not(user_stream_is_revoked(&late));
    guests_unregister(&guests, &late);
    cr_expect_null(user_stream_user(&late));
    expect_out(true, false);
}

Test(guests, a_snapshot_without_user_changes_revokes_nothing)
{
    cr_assert_eq(user_add(&fx, "eve", "hash"), API_OK);
    user_streams_recheck(&guests, fx.kv);
    expect_out(false, false);
}

Test(guests, a_snapshot_reveals_a_password_change)
{
    cr_assert_eq(user_password(&fx, "ann", "another"), API_OK);
    user_streams_recheck(&guests, fx.kv);
    expect_out(true, false);
}

Test(guests, a_snapshot_reveals_a_deleted_user)
{
    cr_assert_eq(user_delete(&fx, "ann"), API_OK);
    user_streams_recheck(&guests, fx.kv);
    expect_out(true, true);
}
