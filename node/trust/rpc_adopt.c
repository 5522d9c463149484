/* Trust.Adopt: a worker parses the request, every member reports whether it could switch
 * (trust_keeper_adopt.c), the CA's key is stored, and one command lists all keys. Nothing
 * changes before that command. Each member then switches when it applies it. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <openssl/x509v3.h>

#include "api/adopt_warning.h"
#include "api/bytes.h"
#include "api/cluster_version.h"
#include "base/minmax.h"
#include "kv/auth/auth.h"
#include "kv/trust/trust.h"
#include "node/config/config_value.h"
#include "node/rpc/handlers.h"
#include "node/rpc/key_uses.h"
#include "node/trust/adopt_clients.h"
#include "node/trust/trust_keeper_private.h"

#define REPORTS_MS  20000
#define CLIENTS_MAX 1000 /* that warnings name */
#define USE_OWN_CA  "; change to certificates from kvctl cert init first"

/* A certificate of the request. */
struct given {
    uint8_t key_id[KEY_ID_SIZE];
    char *name; /* printable; NULL: it has none that can be a user's */
    bool is_server;
    bool is_eddsa;        /* kvd 0.5.0 cannot start with such a key */
    const char *unusable; /* why it is not listed; or NULL */
    bool revoked;
};

struct adoption {
    struct env_job job;
    struct call *call; /* the job holds it */
    bool parsing;
    bool closed;
    int64_t now_ms;
    struct arena arena;
    struct cert *ca; /* signed again; NULL once the keeper has it */
    struct given *given;
    Kvd__Peer__AdoptCheck check;
    struct err err;
    uint64_t due_ms;
    struct {
        uint64_t id;
        const Kvd__Peer__AdoptReport *report; /* NULL: none yet */
    } members[LIMIT_MEMBERS];
    size_t n_members;
    Kvd__Command__TrustFound *found; /* in the call's arena, as is the reply */
    Kvd__V1__AdoptResponse *reply;
};

static const Kvd__V1__AdoptRequest *request_of(const struct call *call)
{
    return (const Kvd__V1__AdoptRequest *)call->request;
}

__attribute__((format(printf, 2, 3))) static void refuse(struct call *call,
                                                         const char *format, ...)
{
    char text[2 * ERR_TEXT_MAX] = "kvd: cannot adopt: ";
    size_t len = strlen(text);
    va_list args;

    va_start(args, format);
    vsnprintf(text + len, sizeof(text) - len, format, args);
    va_end(args);
    call_fail_text(call, GRPC_FAILED_PRECONDITION, text);
}

/* Takes over the text. */
static void warn(struct adoption *adoption, char *text)
{
    Kvd__V1__AdoptResponse *reply = adoption->reply;

    reply->warnings[reply->n_warnings++] = arena_text(&adoption->call->arena, text);
    free(text);
}

/* ---- parsing, on a worker ---- */

static bool names_issuer(const struct cert *cert, const struct cert *ca)
{
    return X509_check_issued(cert_x509(ca), cert_x509(cert)) == X509_V_OK;
}

/* Clients keep the original CA certificate, and must accept what the members issue. */
static int check_renewed(const struct cert *original, const struct cert *renewed,
                         struct err *err)
{
    if (!names_issuer(renewed, original)) {
        return err_set(err, ERR_INVALID, "kvd cannot keep its key identifier" USE_OWN_CA);
    }
    if (X509_get_ext_by_NID(cert_x509(original), NID_name_constraints, -1) >= 0) {
        return err_set(err, ERR_INVALID, "it has name constraints" USE_OWN_CA);
    }
    return 0;
}

static int parse_ca(struct adoption *adoption, struct err *err)
{
    const Kvd__V1__AdoptRequest *request = request_of(adoption->call);
    struct cert *ca = NULL;
    int rc = cert_parse(api_slice(request->ca), api_slice(request->ca_key), &ca, err);

    if (rc == 0 && (!cert_is_ca(ca) || !cert_is_from(ca, ca))) {
        rc = err_set(err, ERR_INVALID, "its certificate is not that of a root CA");
    }
    if (rc == 0) {
        rc = cert_renew(ca, NULL, 0, CERT_NO_EXPIRY_S, &adoption->ca, err);
    }
    if (rc == 0) {
        rc = check_renewed(ca, adoption->ca, err);
    }
    cert_free(ca);
    return rc != 0 ? err_prefix(err, rc, "the CA") : 0;
}

/* Listing an expired certificate would revive it: a listed key's dates are not checked.
 */
static void describe(struct adoption *adoption, const struct cert *cert,
                     struct given *out)
{
    const EVP_PKEY *key = X509_get0_pubkey(cert_x509(cert));
    char *name = tls_cert_name(cert_x509(cert));

    memcpy(out->key_id, cert_key_id(cert), KEY_ID_SIZE);
    out->name = name != NULL ? arena_text(&adoption->arena, name) : NULL;
    out->is_server = (X509_get_extension_flags(cert_x509(cert)) & EXFLAG_XKUSAGE) != 0 &&
                     (X509_get_extended_key_usage(cert_x509(cert)) & XKU_SSL_SERVER) != 0;
    out->is_eddsa =
        key != NULL && (EVP_PKEY_is_a(key, "ED25519") || EVP_PKEY_is_a(key, "ED448"));
    if (cert_is_ca(cert)) {
        out->unusable = "it is a CA";
    } else if (!cert_is_from(cert, adoption->ca)) {
        out->unusable = "another CA issued it";
    } else if (cert_until_s(cert) < adoption->now_ms / 1000) {
        out->unusable = "it has expired";
    }
    free(name);
}

static void parse(struct env_job *job)
{
    struct adoption *adoption = container_of(job, struct adoption, job);
    const Kvd__V1__AdoptRequest *request = request_of(adoption->call);
    Kvd__Peer__AdoptCheck *check = &adoption->check;
    struct arena *arena = &adoption->arena;
    size_t n = request->n_certificates;

    if (parse_ca(adoption, &adoption->err) != 0) {
        return;
    }
    check->ca = api_bytes(arena_dup(arena, cert_der(adoption->ca)));
    check->certificates = arena_zero(arena, (n + 1) * sizeof(check->certificates[0]));
    adoption->given = arena_zero(arena, (n + 1) * sizeof(adoption->given[0]));
    for (size_t i = 0; i < n; i++) {
        struct cert *cert;

        if (cert_parse_public(api_slice(request->certificates[i]), &cert, NULL) != 0) {
            err_set(&adoption->err, ERR_INVALID, "certificate %zu of %zu is malformed",
                    i + 1, n);
            return;
        }
        /* The CA's certificate has a new serial number now, so TLS would reject it. */
        if (cert_is_from(cert, adoption->ca) && !names_issuer(cert, adoption->ca)) {
            err_set(&adoption->err, ERR_INVALID,
                    "certificate %zu of %zu names the CA by its serial number or by "
                    "another name" USE_OWN_CA,
                    i + 1, n);
            cert_free(cert);
            return;
        }
        describe(adoption, cert, &adoption->given[i]);
        check->certificates[check->n_certificates++] =
            api_bytes(arena_dup(arena, cert_der(cert)));
        cert_free(cert);
    }
}

/* ---- the list of keys ---- */

static const struct given *find_given(const struct adoption *adoption, const uint8_t *id,
                                      bool revoked)
{
    for (size_t i = 0; i < adoption->check.n_certificates; i++) {
        const struct given *given = &adoption->given[i];

        if (given->revoked == revoked && memcmp(given->key_id, id, KEY_ID_SIZE) == 0) {
            return given;
        }
    }
    return NULL;
}

static const Kvd__V1__ListedKey *find_listed(const struct adoption *adoption,
                                             const uint8_t *id)
{
    for (size_t i = 0; i < adoption->reply->n_keys; i++) {
        if (keeper_is_id(adoption->reply->keys[i]->id, id)) {
            return adoption->reply->keys[i];
        }
    }
    return NULL;
}

static Kvd__V1__ListedKey *list_key(struct adoption *adoption, const uint8_t *id)
{
    struct arena *arena = &adoption->call->arena;
    Kvd__V1__ListedKey *key = arena_alloc(arena, sizeof(*key));

    kvd__v1__listed_key__init(key);
    key->id = api_bytes(arena_dup(arena, slice_of(id, KEY_ID_SIZE)));
    key->created_ms = adoption->now_ms;
    adoption->reply->keys[adoption->reply->n_keys++] = key;
    return key;
}

/* Returns what prevents the member from being listed, or NULL. */
static const char *judge_member(const struct adoption *adoption,
                                const struct member *member,
                                const Kvd__Peer__AdoptReport *report)
{
    const struct node *node = adoption->call->node;
    const uint8_t *linked = peers_key(node->peers, member->id);

    if (report->problem[0] != '\0') {
        return report->problem;
    }
    for (size_t i = 0; i < member->peer_urls.n; i++) {
        if (!member->peer_urls.items[i].tls) {
            return "a peer URL has no TLS; change it with kvctl member update";
        }
    }
    if (report->key_id.len != KEY_ID_SIZE ||
        (member->id != node->members.self &&
         (linked == NULL || !keeper_is_id(report->key_id, linked)))) {
        return "its connection to this member still uses an earlier key; restart it";
    }
    if (find_given(adoption, report->key_id.data, true) != NULL) {
        return "a CRL revokes its certificate; install a new one";
    }
    if (find_given(adoption, report->key_id.data, false) == NULL) {
        return "the certificate that it uses is not in the directory; add it there, or "
               "install the directory's certificate on the member";
    }
    if (report->uses == NULL &&
        find_given(adoption, report->key_id.data, false)->is_eddsa) {
        return "kvd 0.5.0 cannot start as a managed member with an EdDSA key; upgrade it";
    }
    return find_listed(adoption, report->key_id.data) != NULL
               ? "another member has the same key; give each member its own"
               : NULL;
}

static bool list_member(struct adoption *adoption, const struct member *member,
                        const Kvd__Peer__AdoptReport *report)
{
    struct arena *arena = &adoption->call->arena;
    Kvd__V1__PeerTrust *peers = adoption->found->peers;
    Kvd__V1__TrustedMember *trusted = arena_alloc(arena, sizeof(*trusted));
    const char *problem = judge_member(adoption, member, report);

    if (problem != NULL) {
        refuse(adoption->call, "member %s: %s", member->name, problem);
        return false;
    }
    kvd__v1__trusted_member__init(trusted);
    trusted->key = list_key(adoption, report->key_id.data);
    trusted->key->member_id = member->id;
    trusted->key->name = arena_text(arena, member->name);
    trusted->n_peer_urls = member->peer_urls.n;
    trusted->peer_urls = config_urls_texts(&member->peer_urls, arena);
    peers->members[peers->n_members++] = trusted;
    if (report->uses == NULL) {
        warn(adoption,
             mem_printf("member %s runs kvd 0.5.0, so neither its clients nor its "
                        "private key were checked",
                        member->name));
    }
    if (report->has_crl) {
        warn(adoption,
             mem_printf("member %s stops using its CRL files; from now on, revoke "
                        "keys with kvctl cert revoke",
                        member->name));
    }
    return true;
}

static void list_user(struct adoption *adoption, const uint8_t *id, const char *name)
{
    const struct kv *kv = adoption->call->node->kv;
    Kvd__Command__TrustFound *found = adoption->found;
    Kvd__V1__ListedKey *key = list_key(adoption, id);
    struct kv_auth_user user;

    key->user = arena_text(&adoption->call->arena, name);
    found->user_keys[found->n_user_keys++] = key;
    if (kv_auth_enabled(kv) && !kv_auth_find_user(kv, name, &user)) {
        warn(adoption, mem_printf("the certificate of %s is listed, but no such user "
                                  "exists; revoke it if it is no longer needed",
                                  name));
    }
}

static bool list_caller(struct adoption *adoption)
{
    struct call *call = adoption->call;
    const struct net_key *key = conn_peer_key(call->conn);
    const char *name = conn_peer_name(call->conn);

    if (key == NULL || name == NULL || find_given(adoption, key->id, true) != NULL) {
        refuse(call, "the caller would be locked out; connect with a client certificate "
                     "that has a common name and is not revoked");
        return false;
    }
    if (find_listed(adoption, key->id) == NULL) {
        list_user(adoption, key->id, name);
    } else if (kv_auth_enabled(call->node->kv)) {
        refuse(call, "the caller uses a member's certificate, which cannot act as a user "
                     "in a managed cluster; connect with a client certificate");
        return false;
    }
    return true;
}

/* A member's key has no user in a managed cluster. */
static void warn_if_user(struct adoption *adoption, const char *name)
{
    const struct kv *kv = adoption->call->node->kv;
    struct kv_auth_user user;

    if (name != NULL && kv_auth_enabled(kv) && kv_auth_find_user(kv, name, &user)) {
        warn(adoption,
             mem_printf("a member's certificate stops acting as the user %s; give each "
                        "client that uses it a certificate of its own, after the "
                        "adoption with kvctl invite --user",
                        name));
    }
}

static void list_given(struct adoption *adoption, const struct given *given)
{
    const Kvd__V1__ListedKey *listed = find_listed(adoption, given->key_id);
    const char *why = given->unusable;

    if (listed != NULL && listed->member_id != 0) {
        warn_if_user(adoption, given->name);
        return;
    }
    if (listed != NULL &&
        (given->name == NULL || strcmp(listed->user, given->name) == 0)) {
        return;
    }
    if (listed != NULL) {
        why = "its key is listed for another user";
    } else if (find_given(adoption, given->key_id, true) != NULL) {
        why = "a CRL revokes it";
    } else if (why == NULL && given->is_server) {
        why = "it is a member's certificate, but no member uses it";
    } else if (why == NULL && given->name == NULL) {
        why = "it has no common name";
    }
    if (why == NULL) {
        list_user(adoption, given->key_id, given->name);
    } else {
        warn(adoption,
             mem_printf("the certificate of %s is not listed and will be "
                        "rejected: %s",
                        given->name != NULL ? given->name : "an unnamed client", why));
    }
}

static void refuse_for_clients(struct adoption *adoption,
                               const struct unlisted_client *clients, size_t n_active)
{
    char *first = adopt_clients_text(&clients[0]);
    char *others =
        n_active > 1
            ? mem_printf(" and %zu more, which --dry-run --force names", n_active - 1)
            : mem_strdup("");

    refuse(adoption->call,
           "it would lock out %s%s; restart each such client with a current certificate "
           "from the directory, or copy the unexpired one that it uses, such as "
           "NAME.crt.old, into the directory as NAME-previous.crt, or pass --force",
           first, others);
    free(first);
    free(others);
}

/* Returns false after ending the call. */
static bool check_clients(struct adoption *adoption)
{
    const Kvd__V1__UseReport *reports[LIMIT_MEMBERS];
    struct unlisted_client *clients;
    uint64_t period_ms = UINT64_MAX;
    size_t n_active = 0;
    size_t n;

    for (size_t i = 0; i < adoption->n_members; i++) {
        reports[i] = adoption->members[i].report->uses;
        period_ms = u64_min(period_ms, reports[i] != NULL ? reports[i]->period_ms : 0);
    }
    n = adopt_clients_find(reports, adoption->n_members, adoption->reply->keys,
                           adoption->reply->n_keys, &adoption->arena, &clients);
    while (n_active < n && clients[n_active].is_active) {
        n_active++;
    }
    if (n_active > 0 && !request_of(adoption->call)->force) {
        refuse_for_clients(adoption, clients, n_active);
        return false;
    }
    for (size_t i = 0; i < n && i < CLIENTS_MAX; i++) {
        char *text = adopt_clients_text(&clients[i]);

        warn(adoption, mem_printf("the client %s will be rejected with that key", text));
        free(text);
    }
    if (n > CLIENTS_MAX) {
        warn(adoption, mem_printf("%zu more clients will be rejected", n - CLIENTS_MAX));
    }
    warn(adoption, mem_printf(ADOPT_CLIENTS_CHECKED " in the last %" PRIu64
                                                    " min were checked for certain",
                              period_ms / 60000));
    return true;
}

static void begin_lists(struct adoption *adoption)
{
    struct arena *arena = &adoption->call->arena;
    size_t size = (adoption->check.n_certificates + LIMIT_MEMBERS + 1) * sizeof(void *);
    uint32_t lifetime_s = request_of(adoption->call)->lifetime_s;
    Kvd__V1__Authority *authority = arena_alloc(arena, sizeof(*authority));
    Kvd__V1__PeerTrust *peers = arena_alloc(arena, sizeof(*peers));

    kvd__v1__authority__init(authority);
    authority->ca = api_bytes(arena_dup(arena, cert_der(adoption->ca)));
    authority->ca_id =
        api_bytes(arena_dup(arena, slice_of(cert_key_id(adoption->ca), KEY_ID_SIZE)));
    authority->lifetime_s = lifetime_s != 0 ? lifetime_s : CERT_LIFETIME_S;
    kvd__v1__peer_trust__init(peers);
    peers->authority = authority;
    peers->members = arena_alloc(arena, LIMIT_MEMBERS * sizeof(void *));
    adoption->found = arena_alloc(arena, sizeof(*adoption->found));
    kvd__command__trust_found__init(adoption->found);
    adoption->found->peers = peers;
    adoption->found->user_keys = arena_alloc(arena, size);
    adoption->reply = arena_alloc(arena, sizeof(*adoption->reply));
    kvd__v1__adopt_response__init(adoption->reply);
    adoption->reply->keys = arena_alloc(arena, size);
    adoption->reply->warnings =
        arena_alloc(arena, size + (LIMIT_MEMBERS + CLIENTS_MAX + 2) * sizeof(void *));
}

/* ---- the call ---- */

static void on_applied(struct call *call, enum api_status status,
                       ProtobufCMessage *response)
{
    call_answer(call, status, &((struct adoption *)call->owner)->reply->base);
}

static void propose(struct call *call)
{
    call_propose(call, &((struct adoption *)call->owner)->found->base, on_applied);
}

static void decide(struct adoption *adoption)
{
    struct call *call = adoption->call;
    struct cert *ca = adoption->ca;

    begin_lists(adoption);
    for (size_t i = 0; i < adoption->n_members; i++) {
        const struct member *member =
            membership_find(&call->node->members, adoption->members[i].id);

        if (!list_member(adoption, member, adoption->members[i].report)) {
            return;
        }
    }
    if (!list_caller(adoption)) {
        return;
    }
    for (size_t i = 0; i < adoption->check.n_certificates; i++) {
        list_given(adoption, &adoption->given[i]);
    }
    if (!check_clients(adoption)) {
        return;
    }
    if (request_of(call)->check_only) {
        call_reply(call, &adoption->reply->base);
        return;
    }
    adoption->ca = NULL;
    keeper_store_ca(call, ca, propose);
}

void keeper_receive_report(struct trust_keeper *keeper, uint64_t from,
                           const Kvd__Peer__AdoptReport *report)
{
    struct adoption *adoption = keeper != NULL ? keeper->adoption : NULL;

    if (adoption == NULL || report->id != adoption->check.id ||
        report->n_revoked > LIMIT_USER_KEYS || report->key_id.len > KEY_ID_SIZE ||
        strlen(report->problem) > ERR_TEXT_MAX ||
        (report->uses != NULL && report->uses->n_uses > KEY_USES_MAX)) {
        return;
    }
    for (size_t i = 0; i < adoption->n_members; i++) {
        if (adoption->members[i].id != from || adoption->members[i].report != NULL) {
            continue;
        }
        adoption->members[i].report = keeper_copy(&report->base, &adoption->arena);
        for (size_t k = 0; k < report->n_revoked; k++) {
            if (report->revoked[k] < adoption->check.n_certificates) {
                adoption->given[report->revoked[k]].revoked = true;
            }
        }
    }
}

static void await_reports(struct call *call)
{
    struct adoption *adoption = call->owner;
    const struct node *node = call->node;

    for (size_t i = 0; i < adoption->n_members; i++) {
        const struct member *member =
            membership_find(&node->members, adoption->members[i].id);

        if (member == NULL || node->members.n != adoption->n_members) {
            refuse(call, "the membership has changed; try again");
            return;
        }
        if (adoption->members[i].report != NULL) {
            continue;
        }
        if (node->turn_ms >= adoption->due_ms ||
            (member->id != node->members.self &&
             peers_up_since(node->peers, member->id) == 0)) {
            refuse(call, "member %s (%" PRIx64 ") is unreachable; start or remove it",
                   member->name, member->id);
        } else {
            call_pause(call, 10, await_reports);
        }
        return;
    }
    decide(adoption);
}

static void ask_members(struct call *call)
{
    struct adoption *adoption = call->owner;
    struct node *node = call->node;

    if (adoption->err.code != 0) {
        err_prefix(&adoption->err, ERR_INVALID, "kvd: cannot adopt");
        call_fail_text(call, GRPC_INVALID_ARGUMENT, adoption->err.text);
        return;
    }
    adoption->due_ms = node->turn_ms + REPORTS_MS;
    adoption->n_members = node->members.n;
    for (size_t i = 0; i < node->members.n; i++) {
        adoption->members[i].id = node->members.items[i].id;
    }
    peers_send_all(node->peers, LINK_ADOPT_CHECK, &adoption->check.base);
    keeper_check_adoption(node, node->members.self, &adoption->check);
    await_reports(call);
}

static void free_adoption(struct adoption *adoption)
{
    cert_free(adoption->ca);
    arena_close(&adoption->arena);
    free(adoption);
}

static void on_parsed(struct env_job *job)
{
    struct adoption *adoption = container_of(job, struct adoption, job);
    struct call *call = adoption->call;

    call->node->keeper->n_adopt_jobs--;
    adoption->parsing = false;
    if (adoption->closed) {
        free_adoption(adoption);
    }
    call_resume(call, ask_members);
}

static void on_close(struct call *call)
{
    struct adoption *adoption = call->owner;

    keeper_release(call);
    call->node->keeper->adoption = NULL;
    adoption->closed = true;
    if (!adoption->parsing) {
        free_adoption(adoption);
    }
}

static void start(struct call *call)
{
    static const struct call_events events = {.on_close = on_close};
    struct node *node = call->node;
    struct adoption *adoption = mem_zero(sizeof(*adoption));

    *adoption = (struct adoption){
        .job = {.run = parse, .done = on_parsed},
        .call = call,
        .parsing = true,
        .now_ms = env_wall_ms(node->env),
        .arena = {.max = 4 * LIMIT_PEER_FRAME +
                         LIMIT_MEMBERS * (LIMIT_PEER_FRAME + KEY_USES_MEMORY)},
        .check = KVD__PEER__ADOPT_CHECK__INIT,
    };
    adoption->check.id = env_random_u64(node->env);
    node->keeper->adoption = adoption;
    node->keeper->n_adopt_jobs++;
    call->owner = adoption;
    call->events = &events;
    call_hold(call);
    env_submit(node->env, ENV_LANE_WORK, &adoption->job);
}

static bool is_valid(const Kvd__V1__AdoptRequest *request)
{
    return request->n_certificates < LIMIT_USER_KEYS &&
           protobuf_c_message_get_packed_size(&request->base) < LIMIT_PEER_FRAME &&
           (request->lifetime_s == 0 || (request->lifetime_s >= LIMIT_LIFETIME_MIN_S &&
                                         request->lifetime_s <= LIMIT_LIFETIME_MAX_S));
}

static void on_current(struct call *call)
{
    const struct node *node = call->node;

    if (kv_cluster_version(node->kv) < CLUSTER_VERSION_8) {
        call_fail(call, API_TRUST_VERSION);
    } else if (kv_trust_authority(node->kv) != NULL || node->trust.peers != NULL) {
        call_fail(call, API_TRUST_MANAGED);
    } else if (!is_valid(request_of(call))) {
        call_fail(call, API_TRUST_BAD_REQUEST);
    } else if (node->keeper == NULL) {
        refuse(call, "member %s has no TLS; a managed cluster needs mutual TLS",
               node->config->name);
    } else if (node->keeper->adoption != NULL) {
        refuse(call, "another adoption is in progress");
    } else {
        start(call);
    }
}

void rpc_trust_adopt(struct call *call)
{
    call_read_index(call, on_current);
}
