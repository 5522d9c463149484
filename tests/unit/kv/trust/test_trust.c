/* Errors, limits and recoveries of the trust state; test_trust_model.c has the rest. */
/* STAGE = 2 */
#include "tests/unit/kv/leases.h"
#include "tests/unit/kv/trust/trusts.h"

#define ADMIN 11 /* root's key, owned by member 1 */
#define ANN   12

static void open_unmanaged(void)
{
    open_cluster(CLUSTER_VERSION_7);
}

static Kvd__Command__TrustFound *founding_with_users(void)
{
    Kvd__Command__TrustFound *req = founding(3);

    req->user_keys[req->n_user_keys++] = user_key(ADMIN, "root", 1);
    req->user_keys[req->n_user_keys++] = user_key(ANN, "ann", 0);
    return req;
}

static void open_managed(void)
{
    open_cluster(CLUSTER_VERSION_8);
    cr_assert_eq(found(founding_with_users()), API_OK);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(found, .init = open_unmanaged, .fini = close_store);
TestSuite(trust, .init = open_managed, .fini = close_store);

/* ---- founding ---- */

Test(found, needs_version_8_and_leaves_format_7_unchanged)
{
    struct kv_contents contents;

    cr_expect_eq(found(founding(3)), API_TRUST_VERSION);
    cr_expect_eq(invite(1, "ann", 0), API_TRUST_VERSION);
    cr_expect_eq(enroll(1, 20, 20, NULL), API_TRUST_VERSION);
    use_key(20);
    put(&fx, "k", "v"); /* as on a member that does not know Client.key */
    cr_assert_eq(verify_file(&contents), 0);
    cr_expect_eq(contents.version, CLUSTER_VERSION_7);
    raise_to(&fx, CLUSTER_VERSION_8);
    cr_expect_eq(invite(1, "ann", 0), API_TRUST_UNMANAGED);
    cr_expect_eq(found(founding(3)), API_OK);
    cr_expect_eq(found(founding(3)), API_TRUST_MANAGED);
}

Test(found, enables_auth_and_its_invitations_depend_on_the_founder)
{
    Kvd__Command__TrustFound *req = founding(1);
    Kvd__V1__Invitation invitation = KVD__V1__INVITATION__INIT;
    Kvd__V1__Invitation *invitations[] = {&invitation};

    raise_to(&fx, CLUSTER_VERSION_8);
    invitation.id = id_of(1);
    invitation.expires_ms = START_MS + HOUR_MS;
    req->invitations = invitations;
    req->n_invitations = 1;
    req->enable_auth = true;
    cr_assert_eq(found(req), API_OK);
    fixture_reopen(&fx);
    cr_expect_eq(invite(2, "ann", 0), API_USER_EMPTY);
    act_as(&fx, "ann");
    cr_expect_eq(invite(2, "ann", 0), API_PERMISSION_DENIED);
    act_as(&fx, "root");
    cr_assert_eq(invite(2, "ann", 0), API_OK);
    cr_expect_str_eq(((Kvd__V1__InviteResponse *)fx.response)->invitation->created_by,
                     "root");
    cr_assert_not_null(invited(1));
    cr_assert_eq(remove_member(1), API_OK);
    cr_expect_null(invited(1));
}

static void spoil(Kvd__Command__TrustFound *req, int how)
{
    Kvd__V1__Authority *given = req->peers->authority;
    ProtobufCBinaryData *const ids[] = {&given->ca_id, &req->peers->members[1]->key->id,
                                        &req->user_keys[0]->id,
                                        &req->user_keys[0]->owner};

    switch (how) {
    case 0:
        req->peers = NULL;
        break;
    case 1:
        req->peers->authority = NULL;
        break;
    case 2:
        req->peers->members[0]->key = NULL;
        break;
    case 3:
        given->phase = PHASE_USERS;
        break;
    case 4:
        given->lifetime_s = LIMIT_LIFETIME_MIN_S - 1;
        break;
    case 5:
        given->generation = UINT64_MAX;
        break;
    case 6:
        given->ca.len = 0;
        break;
    case 7:
        req->user_keys[1] = user_key(ANN, "", 0);
        break;
    default:
        ids[how - 8]->len--;
    }
}

Test(found, rejects_malformed_and_conflicting_keys)
{
    Kvd__Command__TrustFound *req;

    raise_to(&fx, CLUSTER_VERSION_8);
    for (int how = 0; how < 12; how++) {
        req = founding_with_users();
        spoil(req, how);
        cr_expect_eq(found(req), API_TRUST_BAD_REQUEST, "case %d", how);
    }
    req = founding_with_users();
    req->user_keys[req->n_user_keys++] = user_key(2, "ann", 0);
    cr_expect_eq(found(req), API_KEY_IN_USE);
    req->user_keys[2] = user_key(ANN, "root", 0);
    cr_expect_eq(found(req), API_KEY_IN_USE);
    cr_expect_eq(fixture_run(&fx, COMMAND(TRUST_FOUND), founding(2)),
                 API_MEMBER_NOT_FOUND);
    cr_expect_eq(fx.kv->trust.sum, 0);
    req->user_keys[2] = user_key(ANN, "ann", 0);
    cr_expect_eq(fixture_run(&fx, COMMAND(TRUST_FOUND), req), API_OK);
}

/* ---- enrollment ---- */

Test(trust, an_enrollment_names_the_cause_of_its_failure)
{
    Kvd__Command__MemberAdd *add = addition(4, 4);

    cr_expect_eq(invite(1, "nobody", 0), API_USER_NOT_FOUND);
    cr_expect_eq(invite(1, "", 9), API_MEMBER_NOT_FOUND);
    cr_expect_eq(invite(1, "ann", 1), API_TRUST_BAD_REQUEST);
    cr_assert_eq(invite(1, "ann", 0), API_OK);
    cr_expect_eq(invite(1, "", 0), API_TRUST_BAD_REQUEST);
    cr_assert_eq(invite(2, "", 0), API_OK);
    cr_expect_eq(enroll(3, 20, 20, NULL), API_INVITATION_UNKNOWN);
    cr_expect_eq(enroll(1, 20, 21, add), API_INVITATION_PURPOSE);
    cr_expect_eq(enroll(2, 20, 20, NULL), API_INVITATION_PURPOSE);
    cr_expect_eq(enroll(1, 20, 21, NULL), API_TRUST_BAD_REQUEST);
    cr_expect_eq(enroll(1, ADMIN, ADMIN, NULL), API_KEY_IN_USE);
    cr_expect_eq(enroll(2, 20, 20, add), API_KEY_IN_USE);
    cr_expect_eq(enroll(2, 20, 21, addition(4, 3)), API_MEMBER_NAME_TAKEN);
    add->member->peer_urls = member_at(3, 3)->peer_urls;
    cr_expect_eq(enroll(2, 20, 21, add), API_PEER_URL_EXIST);
    add->member->name[0] = '\n';
    cr_expect_eq(enroll(2, 20, 21, add), API_TRUST_BAD_REQUEST);
    cr_expect_eq(fixture_run(&fx, COMMAND(MEMBER_ADD), addition(4, 4)),
                 API_MEMBER_NEEDS_INVITATION);
    cr_assert_eq(enroll(1, 20, 20, NULL), API_OK);
    cr_expect_eq(enroll(1, 21, 21, NULL), API_INVITATION_USED);
    fx.wall_ms += HOUR_MS;
    cr_expect_eq(enroll(2, 21, 22, addition(4, 4)), API_INVITATION_EXPIRED);
    cr_expect_eq(enroll(1, 20, 20, NULL), API_OK);
    cr_expect_eq(revoke_ids(1, 0), API_KEY_OF_MEMBER);
    cr_expect_eq(revoke_ids(20, 3), API_TRUST_NOT_FOUND);
    cr_assert_eq(revoke_ids(20, 0), API_OK);
    cr_expect_eq(enroll(1, 20, 20, NULL), API_KEY_UNLISTED);
}

Test(trust, keys_with_the_same_short_id_are_not_both_listed)
{
    Kvd__Command__TrustEnroll req = KVD__COMMAND__TRUST_ENROLL__INIT;

    cr_assert_eq(invite(1, "ann", 0), API_OK);
    req.invitation = id_of(1);
    req.caller = req.user_key = id_of(ADMIN);
    req.caller.data[KEY_ID_SIZE - 1] = 1;
    cr_expect_eq(run_internal(COMMAND(TRUST_ENROLL), &req), API_KEY_IN_USE);
}

Test(trust, an_exposure_is_dismissed_from_version_10_on_and_until_the_next_removal)
{
    Kvd__V1__RevokeTrustRequest req = KVD__V1__REVOKE_TRUST_REQUEST__INIT;
    uint64_t generation;

    req.dismiss_exposure = true;
    cr_assert_eq(remove_member(3), API_OK);
    cr_assert_eq(run_internal(COMMAND(TRUST_REVOKE), &req), API_OK);
    cr_expect(authority()->exposed, "older members ignore the field");
    raise_to(&fx, CLUSTER_VERSION_10);
    generation = authority()->generation;
    cr_assert_eq(run_internal(COMMAND(TRUST_REVOKE), &req), API_OK);
    cr_expect(!authority()->exposed);
    cr_expect_gt(authority()->generation, generation);
    cr_assert_eq(remove_member(2), API_OK);
    cr_expect(authority()->exposed);
}

Test(trust, a_successor_takes_the_name_and_address_of_its_own_inviter)
{
    use_key(ADMIN);
    cr_assert_eq(invite(1, "", 1), API_OK);
    cr_assert_eq(enroll(1, 20, 21, addition(4, 1)), API_OK);
    cr_expect_eq(enroll(1, 20, 21, addition(5, 1)), API_OK);
    cr_expect_eq(listed(20)->member_id, 4);
    cr_expect_null(kv_member(fx.kv, 5));
    cr_expect_null(listed(ADMIN));
    cr_expect_eq(kv_trust_removed_member(fx.kv, id_of(1).data), 1);
    cr_expect(authority()->exposed);
    use_key(21);
    cr_assert_eq(invite(2, "", 0), API_OK);
    cr_expect_eq(enroll(2, 1, 22, addition(5, 5)), API_KEY_IN_USE);
}

Test(trust, a_member_that_rejoins_is_still_replaced_by_its_successor)
{
    cr_assert_eq(invite(1, "", 3), API_OK);
    cr_assert_eq(rejoin(3, 4), API_OK);
    cr_assert_eq(enroll(1, 20, 21, addition(5, 5)), API_OK);
    cr_expect_null(kv_member(fx.kv, 4));
    cr_expect_null(listed(3));
}

Test(trust, the_generation_follows_a_members_peer_urls)
{
    char *urls[] = {member_at(1, 1)->peer_urls[0], member_at(1, 9)->peer_urls[0]};
    Kvd__Command__MemberUpdate req = KVD__COMMAND__MEMBER_UPDATE__INIT;
    uint64_t generation = authority()->generation;

    req.id = 1;
    req.peer_urls = urls;
    req.n_peer_urls = 1;
    cr_assert_eq(run_internal(COMMAND(MEMBER_UPDATE), &req), API_OK);
    cr_expect_eq(authority()->generation, generation);
    req.n_peer_urls = 2;
    cr_assert_eq(run_internal(COMMAND(MEMBER_UPDATE), &req), API_OK);
    cr_expect_gt(authority()->generation, generation);
}

Test(trust, invitations_and_keys_have_limits)
{
    for (int i = 1; i <= LIMIT_INVITATIONS; i++) {
        cr_assert_eq(invite(i, "ann", 0), API_OK);
    }
    cr_expect_eq(invite(2000, "ann", 0), API_TRUST_FULL);
    cr_assert_eq(enroll(1, 20, 20, NULL), API_OK);
    cr_expect_eq(invite(2000, "", 0), API_OK);
    kv_begin(fx.kv);
    for (int key = 100; fx.kv->trust.lists[TRUST_USER_KEY].n < LIMIT_USER_KEYS; key++) {
        trust_put(fx.kv, TRUST_USER_KEY, &user_key(key, "ann", 0)->base);
    }
    kv_commit(fx.kv);
    cr_expect_eq(enroll(2, 21, 21, NULL), API_TRUST_FULL);
    cr_expect_eq(enroll(2000, 21, 22, addition(4, 4)), API_OK);
    fixture_reopen(&fx);
    cr_assert_eq(user_delete(&fx, "ann"), API_OK);
    cr_expect_eq(fx.kv->trust.lists[TRUST_USER_KEY].n, 2);
}

/* ---- revocation ---- */

static int64_t renew_with(int key)
{
    Kvd__Command__LeaseRenew req = KVD__COMMAND__LEASE_RENEW__INIT;
    Kvd__Command__Renewer renewer = KVD__COMMAND__RENEWER__INIT;
    Kvd__Command__Renewer *by[] = {&renewer};
    int64_t lease = 1;

    renewer.n = 1;
    renewer.key = kv_trust_short_id(id_of(key).data);
    req.n_ids = req.n_by = 1;
    req.ids = &lease;
    req.by = by;
    cr_assert_eq(run_internal(COMMAND(LEASE_RENEW), &req), API_OK);
    return ((Kvd__Command__LeaseRenewed *)fx.response)->ttls[0];
}

Test(trust, a_revoked_key_can_neither_write_nor_renew_a_lease)
{
    use_key(ANN);
    cr_assert_eq(run_grant(&fx, 1, 60), API_OK);
    cr_expect_eq(renew_with(ANN), 60);
    cr_assert_eq(revoke_ids(ANN, 0), API_OK);
    cr_expect_eq(run_put(&fx, put_new(&fx, "k", "v")), API_KEY_UNLISTED);
    cr_expect_eq(renew_with(ANN), -1);
    cr_expect_eq(renew_with(ADMIN), 60);
}

Test(trust, from_version_9_unused_invitations_go_with_their_creators_root_role)
{
    auth_on(&fx);
    for (uint32_t version = CLUSTER_VERSION_8; version <= CLUSTER_VERSION_9; version++) {
        int id = 10 * (int)version;

        act_as(&fx, "root");
        raise_to(&fx, version);
        cr_assert_eq(user_grant(&fx, "ann", "root"), API_OK);
        cr_assert_eq(invite(id, "root", 0), API_OK);
        act_as(&fx, "ann");
        cr_assert_eq(invite(id + 1, "root", 0), API_OK);
        cr_assert_eq(user_revoke(&fx, "ann", "root"), API_OK);
        cr_expect_not_null(invited(id));
        cr_expect_eq(invited(id + 1) == NULL, version == CLUSTER_VERSION_9);
    }
}

Test(trust, commands_work_on_a_full_and_read_only_store)
{
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;

    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
    alarm.memberid = ALARM_MEMBER_READ_ONLY;
    cr_assert_eq(fixture_run(&fx, COMMAND(ALARM), &alarm), API_OK);
    cr_assert_eq(run_put(&fx, put_new(&fx, "k", "v")), API_READ_ONLY);
    cr_expect_eq(invite(1, "ann", 0), API_OK);
    cr_expect_eq(enroll(1, 20, 20, NULL), API_OK);
    cr_expect_eq(revoke_ids(ANN, 0), API_OK);
    cr_expect_eq(remove_member(3), API_OK);
    cr_expect_eq(rotate(1, 2), API_OK);
    cr_expect_eq(confirm(1, 2, PROGRESS_TRUSTS), API_OK);
}

/* ---- rotation ---- */

Test(trust, a_forced_rotation_unlists_only_a_lagging_minority)
{
    const int members[] = {2, 3};
    const int users[] = {ADMIN, ANN};

    cr_assert_eq(rotate(1, 2), API_OK);
    cr_assert_eq(confirm(1, 2, PROGRESS_TRUSTS), API_OK);
    cr_expect_eq(finish(2, members, 2), API_ROTATION_WAITS);
    cr_assert_eq(confirm(2, 2, PROGRESS_TRUSTS), API_OK);
    cr_assert_eq(finish(2, members, 2), API_OK);
    cr_expect_eq(((Kvd__V1__RotateResponse *)fx.response)->authority->phase, PHASE_USERS);
    cr_expect_not_null(listed(2));
    cr_expect_null(listed(3));
    cr_expect_eq(rotate(1, 3), API_ROTATION_RUNNING);
    cr_expect_eq(finish(3, users, 2), API_ROTATION_NONE);
    cr_expect_eq(finish(2, users, 1), API_ROTATION_WAITS);
    cr_assert_eq(finish(2, users, 2), API_OK);
    cr_assert_eq(confirm(1, 2, PROGRESS_PRESENTS), API_OK);
    cr_assert_eq(confirm(2, 2, PROGRESS_PRESENTS), API_OK);
    cr_expect_eq(number_of(authority()->ca), 2);
    cr_expect_eq(finish(2, members, 2), API_OK);
    cr_assert_eq(remove_member(3), API_OK);
    cr_expect_eq(kv_trust_removed_member(fx.kv, id_of(3).data), 0);
}

/* ---- recoveries ---- */

Test(trust, a_restore_revives_only_keys_that_the_trust_file_allows)
{
    Kvd__Command__TrustFound *file = from_trust_file();
    Kvd__Command__Member *rows[] = {member_at(21, 1), member_at(22, 2), member_at(23, 3)};
    ProtobufCBinaryData removed = id_of(1);

    /* Member 1 was removed after the backup, and member 2 has moved. */
    file->peers->removed_keys = &removed;
    file->peers->n_removed_keys = 1;
    file->peers->authority->generation = 2 * START_MS;
    rows[1]->peer_urls = member_at(0, 9)->peer_urls;
    cr_assert_eq(invite(1, "", 0), API_OK);
    restore_as(rows, 3);
    fixture_reopen(&fx);
    cr_expect_null(authority());
    cr_expect_null(listed(ANN));
    cr_assert_eq(found(file), API_OK);
    cr_expect_gt(authority()->generation, 2 * START_MS);
    cr_expect_null(listed(1));
    cr_expect_null(listed(ADMIN));
    cr_expect_null(invited(1));
    cr_expect_eq(listed(2)->member_id, 22);
    cr_expect_eq(listed(3)->member_id, 23);
    cr_expect_not_null(listed(ANN));
}

Test(trust, a_user_deleted_after_a_restore_loses_its_keys)
{
    Kvd__Command__TrustFound *file = from_trust_file();
    Kvd__Command__Member *row = member_at(21, 1);

    restore_as(&row, 1);
    cr_assert_eq(user_delete(&fx, "ann"), API_OK);
    cr_assert_eq(found(file), API_OK);
    cr_expect_null(listed(ANN));
    cr_expect_not_null(listed(ADMIN));
    cr_expect_eq(kv_trust_peers(fx.kv, &fx.arena)->n_removed_keys, 2);
    cr_expect(authority()->exposed);
}

Test(trust, a_forced_new_cluster_drops_unused_invitations)
{
    Kvd__V1__AdvanceRevisionRequest req = KVD__V1__ADVANCE_REVISION_REQUEST__INIT;

    req.lost_history = true;
    cr_assert_eq(invite(1, "", 0), API_OK);
    cr_assert_eq(run_internal(COMMAND(ADVANCE_REVISION), &req), API_OK);
    cr_expect_null(invited(1));
}

Test(trust, a_snapshot_brings_its_revocations)
{
    struct kv *behind;
    struct kv *ahead;
    struct kv_copy copy;
    uint64_t revocations;

    copy_make(&fx, copy_path(&fx), &copy);
    cr_assert_eq(revoke_ids(ANN, 0), API_OK);
    fixture_reopen(&fx);
    cr_assert_eq(copy_open(&fx, copy_path(&fx), &behind), 0, "%s", fx.err.text);
    ahead = fx.kv;
    fx.kv = behind;
    cr_assert_not_null(listed(ANN));
    revocations = kv_trust_revocations(behind);
    kv_replace(behind, ahead);
    kv_close(ahead);
    copy_remove(copy_path(&fx));
    cr_expect_null(listed(ANN));
    cr_expect_not_null(listed(ADMIN));
    cr_expect_neq(kv_trust_revocations(fx.kv), revocations);
}

Test(trust, a_damaged_or_missing_row_is_detected)
{
    static const char *const damages[] = {
        "UPDATE auth SET record = CAST(record || x'2801' AS BLOB) WHERE row = -1",
        "DELETE FROM auth WHERE row = -1",
    };
    struct kv_contents contents;
    sqlite3 *db;

    fixture_stop(&fx);
    for (size_t i = 0; i < ARRAY_LEN(damages); i++) {
        cr_assert_eq(sqlite3_open(fx.path, &db), SQLITE_OK);
        cr_assert_eq(sqlite3_exec(db, damages[i], NULL, NULL, NULL), SQLITE_OK);
        cr_assert_eq(sqlite3_close(db), SQLITE_OK);
        cr_expect_eq(verify_file(&contents), ERR_CORRUPT);
        cr_expect_eq(fixture_try_open(&fx), ERR_CORRUPT);
    }
}
