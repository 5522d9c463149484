/* The keeper's life cycle, and the content that it wants in the trust directory. */
#include <openssl/pem.h>
#include <stdlib.h>

#include "api/bytes.h"
#include "api/decode.h"
#include "base/check.h"
#include "base/log.h"
#include "kv/trust/trust.h"
#include "node/pki/endorsement.h"
#include "node/trust/trust_keeper_private.h"

/* ---- the trust file and the view ---- */

void *keeper_copy(const ProtobufCMessage *message, struct arena *arena)
{
    size_t len = protobuf_c_message_get_packed_size(message);
    uint8_t *bytes = mem_alloc(len + 1);
    ProtobufCMessage *copy;

    protobuf_c_message_pack(message, bytes);
    copy = api_decode_own(message->descriptor, slice_of(bytes, len), arena, NULL);
    CHECK(copy != NULL);
    free(bytes);
    return copy;
}

const struct cert *keeper_find_ca(const struct trust_keeper *keeper,
                                  ProtobufCBinaryData id)
{
    for (size_t i = 0; i < keeper->n_cas; i++) {
        if (keeper_is_id(id, cert_key_id(keeper->cas[i]))) {
            return keeper->cas[i];
        }
    }
    return NULL;
}

static void update_view(struct trust_keeper *keeper)
{
    struct trust_view *view = &keeper->node->trust;
    const Kvd__Command__TrustFile *file = keeper->file;

    keeper->changed = true;
    if (file != NULL) {
        view->peers = file->peers;
        view->own = keeper->own;
        view->presented = keeper->presented;
        view->endorsements = file->endorsements;
        view->n_endorsements = file->n_endorsements;
        view->removed_members = file->removed_members;
        view->n_removed_members = file->n_removed_members;
        view->ca = keeper_find_ca(keeper, file->peers->authority->ca_id);
        view->next_ca = keeper_find_ca(keeper, file->peers->authority->next_ca_id);
    }
}

void keeper_set_file(struct trust_keeper *keeper, const Kvd__Command__TrustFile *file)
{
    struct arena arena = {.max = TRUST_FILE_MEMORY};

    keeper->file = keeper_copy(&file->base, &arena);
    arena_close(&keeper->arena);
    keeper->arena = arena;
    update_view(keeper);
}

/* Another member's offer can report a removal before the state does. The previous file
 * then knows the key's member, whose vote may be needed to commit that removal here. */
static uint64_t removed_member(const struct trust_keeper *keeper, const uint8_t *key_id)
{
    const Kvd__Command__TrustFile *previous = keeper->file;
    const Kvd__V1__TrustedMember *listed;

    if (previous == NULL || kv_trust_is_removed(keeper->node->kv, key_id)) {
        return kv_trust_removed_member(keeper->node->kv, key_id);
    }
    for (size_t i = 0; i < previous->n_removed_members; i++) {
        if (keeper_is_id(previous->removed_members[i]->id, key_id)) {
            return previous->removed_members[i]->member_id;
        }
    }
    listed = endorsement_find_listed(previous->peers, key_id);
    return listed != NULL ? listed->key->member_id : 0;
}

/* A crash can take the state back to before it knew these keys. */
static void add_removed_members(Kvd__Command__TrustFile *file,
                                const struct trust_keeper *keeper, struct arena *arena)
{
    const Kvd__V1__PeerTrust *peers = file->peers;

    file->removed_members = (Kvd__V1__ListedKey **)arena_alloc(
        arena, (peers->n_removed_keys + 1) * sizeof(file->removed_members[0]));
    for (size_t i = 0; i < peers->n_removed_keys; i++) {
        uint64_t id = removed_member(keeper, peers->removed_keys[i].data);
        Kvd__V1__ListedKey *key;

        if (id != 0) {
            key = arena_alloc(arena, sizeof(*key));
            kvd__v1__listed_key__init(key);
            key->id = peers->removed_keys[i];
            key->member_id = id;
            file->removed_members[file->n_removed_members++] = key;
        }
    }
}

void keeper_set_peers(struct trust_keeper *keeper, Kvd__V1__PeerTrust *peers)
{
    Kvd__Command__TrustFile file = KVD__COMMAND__TRUST_FILE__INIT;
    struct arena arena = {.max = TRUST_FILE_MEMORY};

    file.peers = peers;
    add_removed_members(&file, keeper, &arena);
    if (keeper->file != NULL) {
        file.endorsements = keeper->file->endorsements;
        file.n_endorsements = keeper->file->n_endorsements;
    }
    keeper_set_file(keeper, &file);
    arena_close(&arena);
}

/* ---- keys ---- */

const struct cert *keeper_add_ca(struct trust_keeper *keeper, struct cert *ca)
{
    const struct cert *known = keeper_find_ca(keeper, key_id_bytes(cert_key_id(ca)));

    if (known != NULL || keeper->n_cas == KEEPER_KEYS_MAX) {
        cert_free(ca);
        return known;
    }
    keeper->cas[keeper->n_cas++] = ca;
    update_view(keeper);
    return ca;
}

static void drop_unused_cas(struct trust_keeper *keeper)
{
    const struct trust_view *view = &keeper->node->trust;

    for (size_t i = keeper->n_cas; i-- > 0;) {
        struct cert *ca = keeper->cas[i];

        if (ca != view->ca && ca != view->next_ca && ca != keeper->proposed) {
            cert_free(ca);
            keeper->cas[i] = keeper->cas[--keeper->n_cas];
        }
    }
}

void keeper_store_ca(struct call *call, struct cert *ca,
                     void (*stored)(struct call *call))
{
    struct trust_keeper *keeper = call->node->keeper;
    const struct cert *kept = NULL;

    if (keeper->proposer == NULL) {
        kept = keeper_add_ca(keeper, ca);
    } else {
        cert_free(ca);
    }
    if (kept == NULL) {
        call_fail_text(call, GRPC_UNAVAILABLE,
                       "kvd: this member is storing another CA; try again");
        return;
    }
    keeper->proposer = call;
    keeper->proposed = kept;
    keeper->stored = stored;
    keeper->changed = true;
    call->node->env->ops->wake(call->node->env);
}

/* If the command is applied after all, the next job finds the key in the directory. */
void keeper_release(struct call *call)
{
    struct trust_keeper *keeper = call->node->keeper;

    if (keeper->proposer == call) {
        keeper->proposer = NULL;
        keeper->proposed = NULL;
        keeper->stored = NULL;
    }
}

struct cert *keeper_copy_presented(const struct trust_keeper *keeper, bool with_key)
{
    const struct tls_context *context = tls_managed_current(keeper->tls, NET_TLS_PEER);
    BIO *bio = BIO_new(BIO_s_secmem());
    struct slice pem = {0};
    struct cert *cert = NULL;
    unsigned char *der = NULL;
    int len = context != NULL ? i2d_X509(sk_X509_value(context->chain, 0), &der) : 0;

    CHECK(bio != NULL);
    if (len > 0 && with_key) {
        CHECK(PEM_write_bio_PrivateKey(bio, SSL_CTX_get0_privatekey(context->accepting),
                                       NULL, NULL, 0, NULL, NULL) == 1);
        pem.len = (size_t)BIO_get_mem_data(bio, &pem.ptr);
    }
    if (len > 0) {
        (void)cert_parse_der(slice_of(der, (size_t)len), pem, &cert, NULL);
    }
    OPENSSL_free(der);
    BIO_free(bio);
    return cert;
}

/* ---- following the state ---- */

/* Adoption listed the key that TLS uses. Any other one must not replace it for good. */
static bool take_own_key(struct trust_keeper *keeper)
{
    struct node *node = keeper->node;
    const Kvd__V1__ListedKey *listed = kv_trust_member_key(node->kv, node->members.self);
    const struct tls_context *peers = tls_managed_current(keeper->tls, NET_TLS_PEER);
    uint8_t id[KEY_ID_SIZE];

    if (listed == NULL || peers == NULL ||
        tls_managed_current(keeper->tls, NET_TLS_CLIENT) == NULL) {
        return false;
    }
    if (!tls_cert_key_id(sk_X509_value(peers->chain, 0), id) ||
        !keeper_is_id(listed->id, id)) {
        if (!keeper->has_wrong_key) {
            log_error(
                "trust-key-unlisted",
                "the cluster manages its certificates, and lists another key for this "
                "member; restore its trust directory or its previous key and "
                "certificate, or replace the member",
                LOG_TEXT("trust_dir", node->config->trust_dir));
        }
        keeper->has_wrong_key = true;
        return false;
    }
    keeper->own = keeper_copy_presented(keeper, true);
    keeper->presented = keeper_copy_presented(keeper, false);
    CHECK(keeper->own != NULL && keeper->presented != NULL);
    log_info(
        "trust-adopted",
        "the cluster now manages its certificates; this member switches to the files "
        "of its trust directory",
        LOG_TEXT("trust_dir", node->config->trust_dir));
    return true;
}

/* Old data must not undo a step of a rotation that clients depend on. The generation
 * cannot reveal old data: the clock raises it at the next change. */
static void follow_peers(struct trust_keeper *keeper, Kvd__V1__PeerTrust peers)
{
    const Kvd__Command__TrustFile *file = keeper->file;
    enum trust_lag lag = trust_lag_of(keeper->node);
    Kvd__V1__Authority kept;

    if (lag == TRUST_LAG_UNRELATED) {
        log_error("trust-ca-outdated",
                  "the data predates the CA in the trust directory, which this member "
                  "keeps; to admit members and users again, stop all members and run "
                  "kvd init --from-survivor",
                  LOG_TEXT("trust_dir", keeper->managed.trust_dir));
    }
    if (file != NULL && lag != TRUST_LAG_NONE) {
        kept = *file->peers->authority;
        kept.generation = peers.authority->generation;
        peers.authority = &kept;
    }
    keeper_set_peers(keeper, &peers);
}

void trust_keeper_follow(struct node *node)
{
    struct trust_keeper *keeper = node->keeper;
    const Kvd__V1__Authority *authority;
    struct arena arena = {.max = TRUST_FILE_MEMORY};

    if (keeper == NULL || keeper->tls == NULL || node->dead) {
        return;
    }
    authority = kv_trust_authority(node->kv);
    if (authority == NULL) {
        return;
    }
    if (keeper->file == NULL && !take_own_key(keeper)) {
        /* A member that is catching up may not be in its own state yet. */
        node->trust.lacks_key = kv_member(node->kv, node->members.self) != NULL;
        return;
    }
    node->trust.lacks_key = false;
    if (keeper->file == NULL ||
        (authority->generation > keeper->file->peers->authority->generation &&
         !trust_lag_lists_removed(node))) {
        follow_peers(keeper, *kv_trust_peers(node->kv, &arena));
        arena_close(&arena);
        node->env->ops->wake(node->env);
    }
}

/* ---- commands ---- */

static void on_applied(struct own_command *own, enum api_status status)
{
    struct trust_keeper *keeper = container_of(own, struct trust_keeper, command);
    /* Another member was faster, or the rotation has moved on. */
    bool is_expected = status == API_OK || status == API_STOPPED ||
                       status == API_TRUST_MANAGED || status == API_ROTATION_NONE;

    keeper->command_ms =
        env_mono_ms(keeper->node->env) + (status == API_OK ? 0 : KEEPER_RETRY_MS);
    if (!is_expected && status != keeper->logged_status) {
        log_warn("trust-update-failed",
                 "could not record this member's keys in the cluster yet; retrying",
                 LOG_TEXT("why", api_status_text(status)));
    }
    keeper->logged_status = status;
}

bool keeper_begin_command(struct trust_keeper *keeper, uint64_t now_ms)
{
    const struct node *node = keeper->node;

    if (keeper->command.under_way || now_ms < keeper->command_ms ||
        node->status.leader == 0 || node->status.needs_state != 0) {
        return false;
    }
    arena_reset(&keeper->command.arena);
    return true;
}

/* ---- life cycle ---- */

static struct trust_keeper *get_keeper(struct node *node)
{
    const struct config *config = node->config;
    struct trust_keeper *keeper = node->keeper;

    if (keeper == NULL) {
        keeper = mem_zero(sizeof(*keeper));
        keeper->node = node;
        keeper->managed = *config;
        keeper->managed.client_tls =
            config_trust_tls(config->trust_dir, &config->client_tls);
        keeper->managed.peer_tls = config_trust_tls(config->trust_dir, &config->peer_tls);
        keeper->load_context = tls_context_load;
        keeper->ask_ms = UINT64_MAX;
        own_command_init(&keeper->command, TRUST_FILE_MEMORY, on_applied);
        node->keeper = keeper;
    }
    return keeper;
}

static void load_ca(struct trust_keeper *keeper, ProtobufCBinaryData der)
{
    struct cert *ca;

    if (trust_dir_find_ca(keeper->managed.trust_dir, api_slice(der), &ca, NULL) == 0) {
        keeper_add_ca(keeper, ca);
    }
}

int trust_keeper_open(struct node *node, struct err *err)
{
    const char *dir = node->config->trust_dir;
    struct trust_keeper *keeper;
    int rc;

    if (!node->config->peer_tls.managed) {
        return 0;
    }
    keeper = get_keeper(node);
    keeper->arena.max = TRUST_FILE_MEMORY;
    rc = trust_dir_member_key(dir, &keeper->own, err);
    if (rc == 0) {
        rc = trust_dir_read(dir, &keeper->arena, &keeper->file, err);
    }
    if (rc == 0) {
        update_view(keeper);
        node->trust.founding = keeper->file->founding != NULL;
        load_ca(keeper, keeper->file->peers->authority->ca);
        load_ca(keeper, keeper->file->peers->authority->next_ca);
    }
    return rc;
}

void trust_keeper_start(struct node *node, struct tls *tls)
{
    struct trust_keeper *keeper = get_keeper(node);

    keeper->tls = tls;
    if (keeper->file != NULL) {
        keeper->presented = keeper_copy_presented(keeper, false);
        CHECK(keeper->presented != NULL);
        node->trust.presented = keeper->presented;
    }
}

void trust_keeper_turn(struct node *node, uint64_t now_ms)
{
    struct trust_keeper *keeper = node->keeper;

    if (keeper == NULL || keeper->tls == NULL || node->state >= NODE_STOPPING) {
        return;
    }
    if (keeper->file != NULL && node->proposals != NULL) {
        if (kv_trust_authority(node->kv) == NULL) {
            keeper_found_turn(keeper, now_ms);
        } else {
            keeper_rotate_turn(keeper, now_ms);
        }
    }
    if (keeper->job == NULL) {
        drop_unused_cas(keeper);
    }
    keeper_files_turn(keeper, now_ms);
}

/* Everything else can wait for the iteration that comes at least once a second. */
uint64_t trust_keeper_deadline_ms(const struct node *node)
{
    return node->keeper != NULL && node->state < NODE_STOPPING ? node->keeper->ask_ms
                                                               : UINT64_MAX;
}

bool trust_keeper_receive(struct node *node, uint64_t from,
                          const struct link_frame *frame)
{
    struct trust_keeper *keeper = node->keeper;
    const void *message = frame->message;

    if (frame->type == LINK_ADOPT_CHECK) {
        keeper_check_adoption(node, from, message);
    } else if (frame->type == LINK_ADOPT_REPORT && keeper != NULL) {
        keeper_receive_report(keeper, from, message);
    } else if (frame->type == LINK_TRUST_OFFER && node->trust.peers != NULL &&
               keeper != NULL) {
        keeper_receive_offer(keeper, from, message);
    } else if (frame->type == LINK_CA_KEY && node->trust.peers != NULL &&
               keeper != NULL) {
        keeper_receive_key(keeper, from, message);
    }
    return frame->type >= LINK_CA_KEY && frame->type <= LINK_ADOPT_REPORT;
}

void trust_keeper_reload(struct node *node)
{
    if (node->keeper != NULL) {
        node->keeper->changed = true;
    }
}

bool trust_keeper_idle(const struct node *node)
{
    const struct trust_keeper *keeper = node->keeper;

    return keeper == NULL || (keeper_files_idle(keeper) && keeper->n_adopt_jobs == 0);
}

static void free_paths(struct config_tls *tls)
{
    free(tls->cert_file);
    free(tls->key_file);
    free(tls->trusted_ca_file);
}

void trust_keeper_close(struct node *node)
{
    struct trust_keeper *keeper = node->keeper;

    if (keeper == NULL) {
        return;
    }
    keeper_files_close(keeper);
    for (size_t i = 0; i < keeper->n_cas; i++) {
        cert_free(keeper->cas[i]);
    }
    cert_free(keeper->own);
    own_command_close(&keeper->command);
    arena_close(&keeper->arena);
    free_paths(&keeper->managed.client_tls);
    free_paths(&keeper->managed.peer_tls);
    free(keeper);
    node->keeper = NULL;
    node->trust = (struct trust_view){0};
}
