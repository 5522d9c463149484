/* Builds the keys, endorsement chains and member lists of a managed cluster for tests. */
#ifndef KVD_TESTS_UNIT_NODE_TRUST_VIEWS_H
#define KVD_TESTS_UNIT_NODE_TRUST_VIEWS_H

#include <string.h>

#include "base/check.h"
#include "base/env.h"
#include "node/pki/endorsement.h"

#define TEST_KEYS_MAX 64

struct test_key {
    struct cert *cert;
    struct net_key net;
    Kvd__V1__Endorsement **chain;
    size_t n_chain;
};

static inline struct test_key test_key_of(struct cert *cert)
{
    struct test_key key = {.cert = cert};

    memcpy(key.net.id, cert_key_id(cert), KEY_ID_SIZE);
    return key;
}

static inline struct test_key test_key_new(void)
{
    struct cert *cert = NULL;

    CHECK(cert_new_key(&cert, NULL) == 0);
    return test_key_of(cert);
}

static inline ProtobufCBinaryData test_key_id(const struct test_key *key)
{
    return (ProtobufCBinaryData){KEY_ID_SIZE, (uint8_t *)cert_key_id(key->cert)};
}

static inline Kvd__V1__PeerTrust *test_peers_new(struct arena *arena, uint64_t generation)
{
    Kvd__V1__PeerTrust *peers = arena_alloc(arena, sizeof(*peers));

    kvd__v1__peer_trust__init(peers);
    peers->authority = arena_alloc(arena, sizeof(*peers->authority));
    kvd__v1__authority__init(peers->authority);
    peers->authority->generation = generation;
    peers->members = arena_alloc(arena, TEST_KEYS_MAX * sizeof(Kvd__V1__TrustedMember *));
    peers->removed_keys = arena_alloc(arena, TEST_KEYS_MAX * sizeof(ProtobufCBinaryData));
    return peers;
}

/* url may be NULL. */
static inline void test_peers_list(struct arena *arena, Kvd__V1__PeerTrust *peers,
                                   const struct test_key *key, uint64_t id,
                                   const char *url)
{
    Kvd__V1__TrustedMember *member = arena_alloc(arena, sizeof(*member));

    kvd__v1__trusted_member__init(member);
    member->key = arena_alloc(arena, sizeof(*member->key));
    kvd__v1__listed_key__init(member->key);
    member->key->id = test_key_id(key);
    member->key->member_id = id;
    if (url != NULL) {
        member->peer_urls = arena_alloc(arena, sizeof(char *));
        member->peer_urls[member->n_peer_urls++] = arena_text(arena, url);
    }
    peers->members[peers->n_members++] = member;
}

static inline void test_peers_remove(Kvd__V1__PeerTrust *peers,
                                     const struct test_key *key)
{
    peers->removed_keys[peers->n_removed_keys++] = test_key_id(key);
}

static inline struct trust_view test_view(const Kvd__V1__PeerTrust *peers,
                                          const struct test_key *own)
{
    return (struct trust_view){.peers = peers,
                               .own = own->cert,
                               .endorsements = own->chain,
                               .n_endorsements = own->n_chain};
}

/* The signer considers itself listed, as a thief of its key would. */
static inline void test_endorse(struct arena *arena, const struct test_key *signer,
                                struct test_key *key)
{
    Kvd__V1__PeerTrust *peers = test_peers_new(arena, 1);
    const struct trust_view view = test_view(peers, signer);

    test_peers_list(arena, peers, signer, 1, NULL);
    key->n_chain = endorsement_extend(&view, key->net.id, arena, &key->chain);
    CHECK(key->n_chain > 0);
}

#endif
