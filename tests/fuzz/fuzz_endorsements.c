/* The endorsements in a peer's handshake. The input assembles a chain from genuine links
 * and arbitrary bytes, edits it, and chooses the sender's key and member ID. A key that
 * no listed member has vouched for must never pass. */
#include "api/decode.h"
#include "base/limits.h"
#include "base/mem.h"
#include "node/peer/peer_trust.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/node/trust_views.h"

#define LINKS_MAX (ENDORSEMENTS_MAX + 2)

/* Each key is endorsed by the one before it. */
enum { LISTED, JOINED, JOINED_LATER, REMOVED, STOLEN, STOLEN_LATER, N_KEYS };

static struct arena lasting = {.max = MIB};
static struct test_key keys[N_KEYS];
static struct trust_view view;

static void prepare(void)
{
    Kvd__V1__PeerTrust *peers = test_peers_new(&lasting, 1);

    for (size_t i = 0; i < N_KEYS; i++) {
        keys[i] = test_key_new();
        if (i > 0) {
            test_endorse(&lasting, &keys[i - 1], &keys[i]);
        }
    }
    test_peers_list(&lasting, peers, &keys[LISTED], 1, NULL);
    test_peers_remove(peers, &keys[REMOVED]);
    view.peers = peers;
}

static void edit(struct fuzz *in, struct arena *arena, ProtobufCBinaryData *field,
                 ProtobufCBinaryData other)
{
    uint8_t how = fuzz_byte(in) % 8;
    struct slice bytes;

    if (how == 1) {
        bytes = fuzz_part(in);
        *field = (ProtobufCBinaryData){bytes.len, (uint8_t *)bytes.ptr};
    } else if (how == 2) {
        field->data = (uint8_t *)arena_dup(arena, slice_of(field->data, field->len)).ptr;
        field->data[fuzz_byte(in) % field->len] ^= 1;
    } else if (how == 3) {
        field->len = fuzz_byte(in) % field->len;
    } else if (how == 4) {
        *field = other;
    }
}

static void assemble(struct fuzz *in, struct arena *arena, Kvd__Peer__Hello *hello)
{
    Kvd__V1__Endorsement *const *genuine = keys[N_KEYS - 1].chain;

    hello->endorsements = arena_alloc(arena, LINKS_MAX * sizeof(Kvd__V1__Endorsement *));
    while (fuzz_more(in) && hello->n_endorsements < LINKS_MAX) {
        Kvd__V1__Endorsement *link = arena_alloc(arena, sizeof(*link));
        uint8_t choice = fuzz_byte(in);
        const Kvd__V1__Endorsement *other = genuine[choice / 16 % (N_KEYS - 1)];

        *link = *genuine[choice % 16 % (N_KEYS - 1)];
        edit(in, arena, &link->signer, other->signer);
        edit(in, arena, &link->key_id, other->key_id);
        edit(in, arena, &link->signature, other->signature);
        hello->endorsements[hello->n_endorsements++] = link;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const struct peer_trust trust = {.view = &view};
    struct fuzz in = fuzz_of(bytes, len);
    struct arena arena = {.max = 4 * MIB};
    Kvd__Peer__Hello assembled = KVD__PEER__HELLO__INIT;
    const Kvd__Peer__Hello *hello = &assembled;
    size_t sender = fuzz_byte(&in) % N_KEYS;
    uint8_t from = fuzz_byte(&in);
    struct err err;

    if (view.peers == NULL) {
        prepare();
    }
    if (from == UINT8_MAX) {
        hello = (const Kvd__Peer__Hello *)api_decode_own(&kvd__peer__hello__descriptor,
                                                         fuzz_rest(&in), &arena, &err);
    } else {
        assembled.from = from % 3;
        assemble(&in, &arena, &assembled);
    }
    if (hello != NULL && peer_trust_check(&trust, &keys[sender].net, hello, &err) == 0) {
        CHECK(sender < REMOVED);
        CHECK(sender == LISTED || (hello->from != 1 && hello->n_endorsements >= sender));
    }
    arena_close(&arena);
    return 0;
}
