/* STAGE = 2 */
#include <criterion/criterion.h>
#include <openssl/evp.h>
#include <openssl/pem.h>

#include "base/limits.h"
#include "base/mem.h"
#include "tests/sim/world/sim_rng.h"
#include "tests/unit/node/trust_views.h"

#define HISTORIES 12
#define STEPS     16

static struct arena arena;
static struct test_key keys[TEST_KEYS_MAX];

static void set_up(void)
{
    arena_init(&arena, 64 * MIB);
    for (size_t i = 0; i < TEST_KEYS_MAX; i++) {
        keys[i] = test_key_new();
    }
}

static void tear_down(void)
{
    for (size_t i = 0; i < TEST_KEYS_MAX; i++) {
        cert_free(keys[i].cert);
    }
    arena_close(&arena);
}

TestSuite(endorsement, .init = set_up, .fini = tear_down);

static bool verifies(const Kvd__V1__PeerTrust *peers, const struct test_key *key)
{
    return endorsement_verify(peers, key->net.id, key->chain, key->n_chain);
}

static Kvd__V1__PeerTrust *only(const struct test_key *key)
{
    Kvd__V1__PeerTrust *peers = test_peers_new(&arena, 1);

    test_peers_list(&arena, peers, key, 1, NULL);
    return peers;
}

/* ---- the model ---- */

enum status { ABSENT, MEMBER, REMOVED };

struct history {
    struct sim_rng rng;
    enum status status[STEPS + 1][TEST_KEYS_MAX]; /* after each step */
    size_t signer[TEST_KEYS_MAX];                 /* a founder's is itself */
    bool stolen[TEST_KEYS_MAX];                   /* endorsed, but never listed */
    size_t n_keys;
};

/* Returns n_keys if at most `spare` keys have the status. */
static size_t pick(struct history *h, const enum status *now, enum status wanted,
                   size_t spare)
{
    size_t found[TEST_KEYS_MAX];
    size_t n = 0;

    for (size_t i = 0; i < h->n_keys; i++) {
        if (now[i] == wanted) {
            found[n++] = i;
        }
    }
    return n > spare ? found[sim_rng_between(&h->rng, 0, n - 1)] : h->n_keys;
}

static size_t add_key(struct history *h, size_t signer)
{
    h->signer[h->n_keys] = signer;
    test_endorse(&arena, &keys[signer], &keys[h->n_keys]);
    return h->n_keys++;
}

static void step(struct history *h, enum status *now)
{
    uint64_t kind = sim_rng_between(&h->rng, 0, 4);
    size_t leaver = pick(h, now, MEMBER, 1);
    size_t former = pick(h, now, REMOVED, 0);

    if (kind < 2 && leaver < h->n_keys) {
        now[leaver] = REMOVED;
    } else if (kind == 2 && former < h->n_keys) {
        size_t first = add_key(h, former);

        h->stolen[first] = true;
        h->stolen[add_key(h, first)] = true;
    } else {
        now[add_key(h, pick(h, now, MEMBER, 0))] = MEMBER;
    }
}

static Kvd__V1__PeerTrust *view_of(const struct history *h, const enum status *then)
{
    Kvd__V1__PeerTrust *peers = test_peers_new(&arena, 1);

    for (size_t i = 0; i < h->n_keys; i++) {
        if (then[i] == MEMBER) {
            test_peers_list(&arena, peers, &keys[i], i + 1, NULL);
        } else if (then[i] == REMOVED) {
            test_peers_remove(peers, &keys[i]);
        }
    }
    return peers;
}

/* The nearest key in the ancestry that the view knows decides. */
static bool model_accepts(const struct history *h, const enum status *then, size_t key)
{
    while (then[key] == ABSENT) {
        key = h->signer[key];
    }
    return then[key] == MEMBER;
}

static void check_view(const struct history *h, size_t at, uint64_t seed)
{
    const enum status *then = h->status[at];
    const Kvd__V1__PeerTrust *peers = view_of(h, then);

    for (size_t i = 0; i < h->n_keys; i++) {
        bool accepted = then[i] == MEMBER || verifies(peers, &keys[i]);

        cr_assert_eq(accepted, model_accepts(h, then, i), "seed %d, view %zu, key %zu",
                     (int)seed, at, i);
        for (size_t later = at; later <= STEPS; later++) {
            cr_assert(accepted || h->status[later][i] != MEMBER,
                      "seed %d: view %zu refuses the later member %zu", (int)seed, at, i);
        }
        cr_assert(at < STEPS || !h->stolen[i] || !accepted);
    }
}

Test(endorsement, a_view_accepts_all_later_members_and_nothing_from_a_removed_key)
{
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) {
        struct history h = {.rng = {.state = seed}, .n_keys = 1 + seed % 3};

        for (size_t i = 0; i < h.n_keys; i++) {
            keys[i].n_chain = 0;
            h.status[0][i] = MEMBER;
        }
        for (size_t at = 1; at <= STEPS; at++) {
            memcpy(h.status[at], h.status[at - 1], sizeof(h.status[at]));
            step(&h, h.status[at]);
        }
        for (size_t at = 0; at <= STEPS; at++) {
            check_view(&h, at, seed);
        }
    }
}

/* ---- forgeries and limits ---- */

Test(endorsement, a_change_to_any_field_of_any_link_is_refused)
{
    const Kvd__V1__PeerTrust *peers = only(&keys[0]);

    for (size_t i = 1; i <= 3; i++) {
        test_endorse(&arena, &keys[i - 1], &keys[i]);
    }
    for (size_t i = 0; i < keys[3].n_chain; i++) {
        Kvd__V1__Endorsement *link = keys[3].chain[i];
        ProtobufCBinaryData *fields[] = {&link->signer, &link->key_id, &link->signature};

        for (size_t k = 0; k < ARRAY_LEN(fields); k++) {
            const ProtobufCBinaryData good = *fields[k];

            good.data[good.len - 1] ^= 1;
            cr_assert_not(verifies(peers, &keys[3]));
            good.data[good.len - 1] ^= 1;
            *fields[k] = (ProtobufCBinaryData){0};
            cr_assert_not(verifies(peers, &keys[3]));
            *fields[k] = good;
            cr_assert(verifies(peers, &keys[3]));
        }
    }
}

Test(endorsement, a_chain_counts_only_for_its_own_key)
{
    const Kvd__V1__PeerTrust *peers = only(&keys[0]);

    test_endorse(&arena, &keys[0], &keys[1]);
    cr_assert_not(verifies(peers, &keys[2]), "no chain");
    cr_assert_not(endorsement_verify(peers, keys[2].net.id, keys[1].chain, 1));
    keys[1].chain[0]->key_id = test_key_id(&keys[2]);
    cr_assert_not(endorsement_verify(peers, keys[2].net.id, keys[1].chain, 1));
}

Test(endorsement, a_signature_on_the_bare_key_id_is_refused)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    uint8_t signature[128];
    size_t len = sizeof(signature);

    test_endorse(&arena, &keys[0], &keys[1]);
    cr_assert_eq(EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL,
                                    cert_private_key(keys[0].cert)),
                 1);
    cr_assert_eq(EVP_DigestSign(context, signature, &len, keys[1].net.id, KEY_ID_SIZE),
                 1);
    EVP_MD_CTX_free(context);
    keys[1].chain[0]->signature = (ProtobufCBinaryData){len, signature};
    cr_assert_not(verifies(only(&keys[0]), &keys[1]));
}

Test(endorsement, a_member_that_is_not_listed_endorses_nothing)
{
    const struct trust_view view = test_view(only(&keys[0]), &keys[1]);

    cr_assert_eq(endorsement_extend(&view, keys[2].net.id, &arena, &keys[2].chain), 0);
}

Test(endorsement, a_long_chain_loses_its_oldest_links)
{
    const struct test_key *last = &keys[ENDORSEMENTS_MAX + 1];
    Kvd__V1__Endorsement *longer[ENDORSEMENTS_MAX + 1];
    size_t bytes = 0;

    for (size_t i = 1; i <= ENDORSEMENTS_MAX + 1; i++) {
        test_endorse(&arena, &keys[i - 1], &keys[i]);
    }
    cr_assert_eq(last->n_chain, ENDORSEMENTS_MAX);
    cr_assert(verifies(only(&keys[1]), last));
    cr_assert_not(verifies(only(&keys[0]), last));

    longer[0] = keys[1].chain[0];
    for (size_t i = 0; i < ENDORSEMENTS_MAX; i++) {
        longer[i + 1] = last->chain[i];
        bytes += kvd__v1__endorsement__get_packed_size(last->chain[i]);
    }
    cr_assert_not(
        endorsement_verify(only(&keys[0]), last->net.id, longer, ARRAY_LEN(longer)));
    cr_assert_lt(bytes, LIMIT_PEER_HELLO / 3);
}

Test(endorsement, an_adopted_key_of_any_type_can_endorse)
{
    EVP_PKEY *adopted[] = {EVP_RSA_gen(2048), EVP_PKEY_Q_keygen(NULL, NULL, "ED25519"),
                           EVP_PKEY_Q_keygen(NULL, NULL, "ED448")};

    for (size_t i = 0; i < ARRAY_LEN(adopted); i++) {
        BIO *pem = BIO_new(BIO_s_mem());
        struct cert *cert = NULL;
        struct test_key signer;
        char *text;
        long len;

        cr_assert(PEM_write_bio_PrivateKey(pem, adopted[i], NULL, NULL, 0, NULL, NULL));
        len = BIO_get_mem_data(pem, &text);
        cr_assert_eq(cert_parse_key(slice_of(text, (size_t)len), &cert, NULL), 0);
        signer = test_key_of(cert);
        test_endorse(&arena, &signer, &keys[i]);
        cr_assert(verifies(only(&signer), &keys[i]));
        cert_free(cert);
        BIO_free(pem);
        EVP_PKEY_free(adopted[i]);
    }
}
