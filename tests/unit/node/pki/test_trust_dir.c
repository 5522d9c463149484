/* STAGE = 3 */
#include "node/pki/trust_dir.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <openssl/x509v3.h>

#include "api/bytes.h"
#include "base/mem.h"
#include "tests/sim/world/sim_disk.h"

#define DIR      "/trust"
#define NOW_S    INT64_C(1800000000)
#define LIFETIME 90000

static const char *const hosts[] = {"10.0.0.1", "m1.example.", "0:0::1", "not a host"};
static const struct trust_subject subject = {"m1", hosts, ARRAY_LEN(hosts)};

static struct sim_disk *sim;
static struct cert *own, *old_ca, *new_ca;

/* The steps of a rotation, as a member's trust file has them. */
enum step { BEFORE, DISTRIBUTING, USERS, MEMBERS, AFTER };

static Kvd__V1__Authority authority_at(enum step step)
{
    Kvd__V1__Authority authority = KVD__V1__AUTHORITY__INIT;

    authority.generation = step + 1;
    authority.lifetime_s = LIFETIME;
    authority.ca = api_bytes(cert_der(step == AFTER ? new_ca : old_ca));
    if (step != BEFORE && step != AFTER) {
        authority.phase = (Kvd__V1__Authority__Phase)step;
        authority.next_ca = api_bytes(cert_der(new_ca));
    }
    return authority;
}

static int write_step(enum step step)
{
    Kvd__V1__Authority authority = authority_at(step);
    Kvd__V1__PeerTrust peers = KVD__V1__PEER_TRUST__INIT;
    Kvd__Command__TrustFile file = KVD__COMMAND__TRUST_FILE__INIT;

    peers.authority = &authority;
    file.peers = &peers;
    return trust_dir_write(DIR, &file, NULL);
}

static struct cert_clock at(int64_t now_s)
{
    return (struct cert_clock){now_s * 1000, CERT_CLOCK_CONFIRMED};
}

static int take_step(enum step step)
{
    int rc = write_step(step);

    return rc != 0 ? rc : trust_dir_refresh(DIR, &subject, at(NOW_S), NULL);
}

static void new_directory(uint64_t seed)
{
    if (sim != NULL) {
        sim_disk_free(sim);
    }
    sim = sim_disk_new(seed);
    trust_dir_set_disk(sim_disk_as_disk(sim));
    cr_assert_eq(trust_dir_prepare(DIR, NULL), 0);
    cr_assert_eq(trust_dir_put_key(DIR, TRUST_MEMBER_KEY, own, NULL), 0);
    cr_assert_eq(trust_dir_put_key(DIR, TRUST_CA_KEY, old_ca, NULL), 0);
    cr_assert_eq(take_step(BEFORE), 0);
}

static void set_up(void)
{
    cr_assert_eq(cert_new_key(&own, NULL), 0);
    cr_assert_eq(cert_new_ca(&old_ca, NULL), 0);
    cr_assert_eq(cert_new_ca(&new_ca, NULL), 0);
    new_directory(1);
}

static void tear_down(void)
{
    sim_disk_free(sim);
    cert_free(own);
    cert_free(old_ca);
    cert_free(new_ca);
}

TestSuite(trust_dir, .init = set_up, .fini = tear_down);

static struct cert *read_certificate(void)
{
    struct cert *cert = NULL;

    cr_assert_eq(trust_dir_member_cert(DIR, &cert, NULL), 0);
    cr_assert(slice_eq(cert_public_key(cert), cert_public_key(own)));
    return cert;
}

static bool is_from(const struct cert *ca)
{
    struct cert *cert = read_certificate();
    bool is = cert_is_from(cert, ca);

    cert_free(cert);
    return is;
}

static int64_t until_after_refresh(int64_t now_s)
{
    struct cert *cert;
    int64_t until_s;

    cr_assert_eq(trust_dir_refresh(DIR, &subject, at(now_s), NULL), 0);
    cert = read_certificate();
    until_s = cert_until_s(cert);
    cert_free(cert);
    return until_s;
}

static bool file_has(const char *name, char *text)
{
    struct disk *disk = sim_disk_as_disk(sim);
    char *path = mem_printf(DIR "/%s", name);
    char content[8192] = "";
    struct disk_file *file;
    bool has;

    if (disk->ops->open(disk, path, DISK_READ_ONLY, &file) == 0) {
        cr_assert_geq(disk_read_all(disk, file, content, sizeof(content) - 1, 0), 0);
        disk->ops->close(file);
    }
    has = strstr(content, text) != NULL;
    cert_text_free(text);
    free(path);
    return has;
}

static bool count_name(void *owner, const char *name)
{
    ++*(int *)owner;
    return true;
}

static void assert_is_at(enum step step)
{
    struct disk *disk = sim_disk_as_disk(sim);
    int n_files = 0;

    cr_assert(is_from(step >= MEMBERS ? new_ca : old_ca));
    cr_assert_eq(file_has(TRUST_CA_CERT, cert_text(old_ca)), step != AFTER);
    cr_assert_eq(file_has(TRUST_CA_CERT, cert_text(new_ca)), step != BEFORE);
    cr_assert(file_has(TRUST_CA_KEY, cert_key_text(step == AFTER ? new_ca : old_ca)));
    cr_assert_eq(file_has(TRUST_NEXT_CA_KEY, cert_key_text(new_ca)),
                 step != BEFORE && step != AFTER);
    if (step == AFTER) { /* no file is left that could hold the old key */
        disk->ops->list(disk, DIR, count_name, &n_files);
        cr_assert_eq(n_files, 5);
    }
}

Test(trust_dir, renewal_waits_for_the_last_third_and_works_after_expiry)
{
    int64_t due_s = NOW_S + 2 * LIFETIME / 3;
    uint64_t used;

    cr_assert_eq(until_after_refresh(due_s - 1), NOW_S + LIFETIME);
    cr_assert_eq(until_after_refresh(due_s), due_s + LIFETIME);
    cr_assert_eq(until_after_refresh(2 * NOW_S), 2 * NOW_S + LIFETIME);
    sim_disk_set_capacity(sim, sim_disk_used(sim));
    used = sim_disk_used(sim);
    cr_assert_eq(write_step(BEFORE), 0, "unchanged files need no space");
    cr_assert_eq(until_after_refresh(2 * NOW_S), 2 * NOW_S + LIFETIME);
    cr_assert_eq(sim_disk_used(sim), used);
}

Test(trust_dir, a_certificate_from_a_wrong_clock_is_replaced)
{
    until_after_refresh(2 * NOW_S);
    cr_assert_eq(until_after_refresh(NOW_S), NOW_S + LIFETIME);
}

Test(trust_dir, a_new_host_is_added_and_the_names_stay)
{
    const char *const more[] = {"10.0.0.2"};
    const struct trust_subject moved = {"other", more, 1};
    struct cert *cert;
    char name[64];

    cr_assert_eq(trust_dir_refresh(DIR, &moved, at(NOW_S), NULL), 0);
    cert = read_certificate();
    cr_assert_eq(X509_check_ip_asc(cert_x509(cert), "10.0.0.1", 0), 1);
    cr_assert_eq(X509_check_ip_asc(cert_x509(cert), "10.0.0.2", 0), 1);
    cr_assert_eq(X509_check_ip_asc(cert_x509(cert), "::1", 0), 1);
    cr_assert_eq(X509_check_host(cert_x509(cert), "m1.example", 0, 0, NULL), 1);
    X509_NAME_oneline(X509_get_subject_name(cert_x509(cert)), name, sizeof(name));
    cr_assert_str_eq(name, "/CN=m1");
    cert_free(cert);
}

Test(trust_dir, every_damaged_byte_of_the_trust_file_is_detected)
{
    uint64_t size = sim_disk_file_size(sim, DIR "/" TRUST_FILE);
    struct arena arena = {.max = TRUST_FILE_MEMORY};
    Kvd__Command__TrustFile *file;

    for (uint64_t i = 0; i < size; i++) {
        sim_disk_flip(sim, DIR "/" TRUST_FILE, i, 1);
        cr_assert_eq(trust_dir_read(DIR, &arena, &file, NULL), ERR_CORRUPT);
        sim_disk_flip(sim, DIR "/" TRUST_FILE, i, 1);
    }
    cr_assert_eq(trust_dir_read(DIR, &arena, &file, NULL), 0);
    cr_assert_eq(trust_dir_read("/absent", &arena, &file, NULL), ERR_NOT_FOUND);
    arena_close(&arena);
}

Test(trust_dir, a_missing_ca_key_is_named_and_keeps_the_certificate)
{
    Kvd__V1__Authority authority = authority_at(BEFORE);
    struct err err;

    cr_assert_eq(trust_dir_put_key(DIR, TRUST_CA_KEY, new_ca, NULL), 0);
    cr_assert_eq(trust_dir_refresh(DIR, &subject, at(2 * NOW_S), &err), ERR_NOT_FOUND);
    cr_assert_not_null(strstr(err.text, "lacks the CA's private key"));
    cr_assert(is_from(old_ca));
    cr_assert_eq(trust_dir_place_keys(DIR, &authority, old_ca, NULL, NULL), 0);
    cr_assert_eq(until_after_refresh(2 * NOW_S), 2 * NOW_S + LIFETIME);
}

Test(trust_dir, swapped_ca_keys_are_both_kept)
{
    cr_assert_eq(trust_dir_put_key(DIR, TRUST_CA_KEY, new_ca, NULL), 0);
    cr_assert_eq(trust_dir_put_key(DIR, TRUST_NEXT_CA_KEY, old_ca, NULL), 0);
    cr_assert_eq(take_step(USERS), 0);
    cr_assert_eq(until_after_refresh(2 * NOW_S), 2 * NOW_S + LIFETIME);
    cr_assert(is_from(old_ca));
    cr_assert_eq(take_step(MEMBERS), 0);
    cr_assert(is_from(new_ca));
}

static enum step stored_step(void)
{
    struct arena arena = {.max = TRUST_FILE_MEMORY};
    Kvd__Command__TrustFile *file;
    enum step step;

    cr_assert_eq(trust_dir_read(DIR, &arena, &file, NULL), 0);
    step = (enum step)(file->peers->authority->generation - 1);
    arena_close(&arena);
    return step;
}

static void prepare_step(enum step step, uint64_t seed)
{
    new_directory(seed);
    cr_assert_eq(trust_dir_put_key(DIR, TRUST_PROPOSED_CA_KEY, new_ca, NULL), 0);
    if (step > DISTRIBUTING) {
        cr_assert_eq(take_step(step - 1), 0);
    }
}

static const enum step steps_that_write[] = {DISTRIBUTING, MEMBERS, AFTER};

Test(trust_dir, a_refresh_completes_a_step_after_a_power_cut_at_any_call)
{
    for (size_t i = 0; i < ARRAY_LEN(steps_that_write); i++) {
        enum step step = steps_that_write[i];
        int rc = -1;

        for (uint64_t n = 0; rc != 0; n++) {
            prepare_step(step, n);
            sim_disk_die_after(sim, n);
            rc = take_step(step);
            sim_disk_crash(sim);
            if (rc != 0) {
                cr_assert_geq(stored_step(), step - 1);
                cr_assert_eq(trust_dir_refresh(DIR, &subject, at(NOW_S), NULL), 0);
            }
            assert_is_at(rc == 0 ? step : stored_step());
        }
    }
}

Test(trust_dir, a_step_that_is_repeated_after_any_failed_call_is_durable)
{
    for (size_t i = 0; i < ARRAY_LEN(steps_that_write); i++) {
        enum step step = steps_that_write[i];
        bool has_failed = true;

        for (uint64_t n = 0; has_failed; n++) {
            uint64_t before;
            int rc;

            prepare_step(step, n);
            before = sim_disk_calls(sim);
            sim_disk_fail_after(sim, n, n % 2 == 0 ? -ENOSPC : -EIO);
            rc = take_step(step);
            has_failed = sim_disk_calls(sim) > before + n;
            sim_disk_fail_after(sim, UINT32_MAX, -EIO);
            cr_assert(rc == 0 || take_step(step) == 0);
            sim_disk_crash(sim);
            cr_assert_eq(stored_step(), step);
            assert_is_at(step);
        }
    }
}
