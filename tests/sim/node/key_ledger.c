#include "tests/sim/node/key_ledger.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "api/bytes.h"
#include "api/status.h"
#include "base/check.h"
#include "kv/trust/trust.h"
#include "node/node_parts.h"
#include "tests/sim/node/sim_cert.h"

void ledger_fail(struct key_ledger *ledger, const char *format, ...)
{
    struct node_cluster *cluster = ledger->cluster;
    va_list arguments;

    if (cluster->failure[0] == '\0') {
        va_start(arguments, format);
        (void)vsnprintf(cluster->failure, sizeof(cluster->failure), format, arguments);
        va_end(arguments);
    }
}

static uint64_t short_id(const struct sim_key *key)
{
    return kv_trust_short_id(key->identity.key_id);
}

/* ---- keys ---- */

bool ledger_has_room(const struct key_ledger *ledger)
{
    return ledger->n + 2 * CLUSTER_MEMBERS_MAX < LEDGER_KEYS_MAX;
}

struct sim_key *ledger_new_user(struct key_ledger *ledger, struct sim_key *owner)
{
    struct sim_key *key = &ledger->keys[ledger->n];

    CHECK(ledger->n++ < LEDGER_KEYS_MAX);
    *key = (struct sim_key){.owner = owner, .identity = {.name = LEDGER_USER}};
    CHECK(cert_new_key(&key->cert, NULL) == 0);
    memcpy(key->identity.key_id, cert_key_id(key->cert), KEY_ID_SIZE);
    return key;
}

struct sim_key *ledger_new_member(struct key_ledger *ledger, uint32_t machine)
{
    struct sim_key *key = ledger_new_user(ledger, NULL);

    key->is_member = true;
    key->machine = machine;
    (void)snprintf(key->identity.name, sizeof(key->identity.name), "m%" PRIu32, machine);
    return key;
}

struct sim_key *ledger_find(struct key_ledger *ledger, ProtobufCBinaryData id)
{
    for (size_t i = 0; i < ledger->n; i++) {
        if (slice_eq(api_slice(id),
                     slice_of(ledger->keys[i].identity.key_id, KEY_ID_SIZE))) {
            return &ledger->keys[i];
        }
    }
    return NULL;
}

void ledger_close(struct key_ledger *ledger)
{
    while (ledger->n > 0) {
        cert_free(ledger->keys[--ledger->n].cert);
    }
}

/* ---- requests and responses ---- */

static void note(const struct key_ledger *ledger, struct key_event *event)
{
    if (event->time == 0) {
        *event =
            (struct key_event){sim_world_now(ledger->cluster->world), ledger->applied};
    }
}

void ledger_listed(struct key_ledger *ledger, struct sim_key *key)
{
    note(ledger, &key->listed);
}

void ledger_removed(struct key_ledger *ledger, struct sim_key *key)
{
    key->at_risk = true;
    note(ledger, &key->removed);
}

static uint32_t number_of(ProtobufCBinaryData der, uint32_t (*name)(const X509 *cert))
{
    struct cert *cert = NULL;
    uint32_t number = 0;

    if (der.len > 0) {
        CHECK(cert_parse_der(api_slice(der), (struct slice){0}, &cert, NULL) == 0);
        number = name(cert_x509(cert));
        cert_free(cert);
    }
    return number;
}

void ledger_install(struct key_ledger *ledger, struct sim_key *key,
                    const Kvd__V1__EnrollResponse *response)
{
    const Kvd__V1__Authority *authority = response->authority;
    struct sim_identity *identity = &key->identity;

    if (authority->generation < key->generation) {
        return;
    }
    key->generation = authority->generation;
    identity->issuer = number_of(response->certificate, sim_cert_issuer);
    identity->cas[0] = number_of(authority->ca, sim_cert_subject);
    identity->cas[1] = number_of(authority->next_ca, sim_cert_subject);
    memcpy(key->issuer_id,
           identity->issuer == identity->cas[1] ? authority->next_ca_id.data
                                                : authority->ca_id.data,
           KEY_ID_SIZE);
    ledger_check_handshakes(ledger);
}

void ledger_endanger_machine(struct key_ledger *ledger, uint32_t machine)
{
    for (size_t i = 0; i < ledger->n; i++) {
        ledger->keys[i].at_risk |= ledger->keys[i].machine == machine;
    }
}

void ledger_vacate_machine(struct key_ledger *ledger, uint32_t machine, uint64_t time)
{
    for (size_t i = 0; i < ledger->n; i++) {
        struct sim_key *key = &ledger->keys[i];

        if (key->machine != machine || key->listed.time == 0 ||
            key->listed.time >= time) {
            continue;
        }
        if (!key->at_risk) {
            ledger_fail(ledger, "the member on machine %" PRIu32 " is gone unrequested",
                        machine);
        }
        ledger_removed(ledger, key);
    }
}

void ledger_rewind(struct key_ledger *ledger, const struct node_member *survivor)
{
    uint64_t index = kv_applied_index(survivor->node->kv);

    for (size_t i = 0; i < ledger->n; i++) {
        struct sim_key *key = &ledger->keys[i];

        key->at_risk |= key->is_member
                            ? key->machine != survivor->number
                            : key->listed.time == 0 || key->listed.index > index;
        if (key->removed.index > index) {
            key->removed = (struct key_event){0};
        }
    }
    ledger->applied = index;
    ledger->former_cluster_id = survivor->node->members.cluster_id;
    ledger->shared_index = index;
}

uint64_t ledger_applied_by(const struct key_ledger *ledger, const struct node *node)
{
    uint64_t applied = kv_applied_index(node->kv);
    bool is_former = ledger->former_cluster_id != 0 &&
                     node->members.cluster_id == ledger->former_cluster_id;

    return is_former && applied > ledger->shared_index ? ledger->shared_index : applied;
}

/* ---- checks ---- */

/* An administrator's key is removed with its member's. */
bool ledger_must_work(const struct sim_key *key, uint64_t sent)
{
    return key->listed.time != 0 && key->listed.time <= sent && !key->at_risk &&
           (key->owner == NULL || !key->owner->at_risk);
}

static bool was_removed(const struct sim_key *key, uint64_t sent)
{
    return key != NULL && key->removed.time != 0 && key->removed.time <= sent;
}

bool ledger_must_fail(const struct sim_key *key, uint64_t sent)
{
    return was_removed(key, sent) || was_removed(key->owner, sent);
}

void ledger_check_outcome(struct key_ledger *ledger, const struct sim_key *key,
                          uint64_t sent, const char *request, int code, const char *text)
{
    if (code == GRPC_OK && ledger_must_fail(key, sent)) {
        ledger_fail(ledger, "%s succeeded with the removed key %016" PRIx64, request,
                    short_id(key));
    }
    if ((code == GRPC_PERMISSION_DENIED || code == GRPC_UNAUTHENTICATED) &&
        ledger_must_work(key, sent)) {
        ledger_fail(ledger, "%s was refused to the listed key %016" PRIx64 ": %s",
                    request, short_id(key), text);
    }
}

void ledger_check_list(struct key_ledger *ledger, uint64_t sent,
                       const Kvd__V1__ListTrustResponse *list)
{
    bool is_listed[LEDGER_KEYS_MAX] = {false};

    for (size_t i = 0; i < list->n_keys; i++) {
        const struct sim_key *key = ledger_find(ledger, list->keys[i]->id);

        CHECK(key != NULL);
        is_listed[key - ledger->keys] = true;
    }
    for (size_t i = 0; i < ledger->n; i++) {
        const struct sim_key *key = &ledger->keys[i];

        if (is_listed[i] ? ledger_must_fail(key, sent) : ledger_must_work(key, sent)) {
            ledger_fail(ledger, "key %016" PRIx64 " is %s", short_id(key),
                        is_listed[i] ? "listed after its removal" : "no longer listed");
        }
    }
}

/* A member that does not run has no certificate. */
static bool can_connect(const struct sim_key *key)
{
    return key->identity.issuer != 0 && ledger_must_work(key, UINT64_MAX);
}

void ledger_check_handshakes(struct key_ledger *ledger)
{
    for (size_t i = 0; i < ledger->n; i++) {
        const struct sim_key *member = &ledger->keys[i];

        for (size_t k = 0; member->is_member && can_connect(member) && k < ledger->n;
             k++) {
            const struct sim_key *key = &ledger->keys[k];

            if (can_connect(key) &&
                !sim_identities_match(&member->identity, &key->identity)) {
                ledger_fail(ledger,
                            "the listed key %016" PRIx64
                            " of %s and member %s do not trust each other's CA",
                            short_id(key), key->identity.name, member->identity.name);
            }
        }
    }
}
