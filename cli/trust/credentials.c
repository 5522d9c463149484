/* The files of a credentials directory. They are written in the order state, CA file,
 * certificate, key. The need for a renewal is judged by their contents, so the next one
 * completes an interrupted one. */
#include "cli/trust/credentials.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/bytes.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "cli/lib/context_store.h"
#include "cli/trust/credentials_contexts.h"
#include "cli/trust/endpoint_list.h"
#include "cli/trust/locked_dir.h"

#define PEM_BEGIN     "-----BEGIN "
#define STATE_FORMAT  "{s:I, s:I, s:I, s:s, s:s}"
#define STATE_CLUSTER "cluster" /* optional; 0.5.0 ignores and drops it */

/* ---- reading ---- */

static int read_file(const char *dir, const char *name, struct buf *out, struct err *err)
{
    *out = BUF_SECRET(LIMIT_TLS_FILE);
    return locked_dir_read(dir, name, out, err);
}

static int read_key(const char *dir, const char *name, struct cert **out, struct err *err)
{
    struct buf text;
    int rc = read_file(dir, name, &text, err);

    if (rc == 0 && cert_parse_key(buf_slice(&text), out, err) != 0) {
        rc = err_prefix(err, ERR_INVALID, "%s/%s", dir, name);
    }
    buf_close(&text);
    return rc;
}

int credentials_load_key(const char *dir, struct cert **out, struct err *err)
{
    return read_key(dir, CREDENTIALS_KEY, out, err);
}

static uint64_t read_cluster_id(const json_t *root)
{
    const char *text = json_string_value(json_object_get(root, STATE_CLUSTER));

    return text != NULL ? strtoull(text, NULL, 16) : 0;
}

static int read_state(const char *dir, struct credentials_state *out, struct err *err)
{
    json_int_t generation, lifetime, members;
    const char *endpoints, *login;
    json_t *root = NULL;
    struct buf text;
    int rc = read_file(dir, CREDENTIALS_STATE, &text, err);

    *out = (struct credentials_state){0};
    if (rc == 0) {
        root = json_loadb((const char *)buf_slice(&text).ptr, buf_len(&text), 0, NULL);
        if (json_unpack(root, STATE_FORMAT, "generation", &generation, "lifetime",
                        &lifetime, "members", &members, "endpoints", &endpoints, "login",
                        &login) != 0) {
            rc = err_set(err, ERR_INVALID, "%s/%s is damaged; run kvctl login again", dir,
                         CREDENTIALS_STATE);
        } else {
            out->generation = (uint64_t)generation;
            out->lifetime_s = (uint32_t)lifetime;
            out->members_generation = (uint64_t)members;
            snprintf(out->endpoints, sizeof(out->endpoints), "%s", endpoints);
            snprintf(out->login, sizeof(out->login), "%s", login);
            out->cluster_id = read_cluster_id(root);
        }
    }
    json_decref(root);
    buf_close(&text);
    return rc;
}

static void read_cas(struct slice text, struct stored_credentials *out)
{
    const uint8_t *end = text.ptr + text.len;
    const uint8_t *at = text.ptr;
    struct cert *ca;

    while (out->trust.n_cas < ARRAY_LEN(out->trust.ca_ids) && at < end &&
           (at = memmem(at, (size_t)(end - at), PEM_BEGIN, strlen(PEM_BEGIN))) != NULL &&
           cert_parse_public(slice_of(at, (size_t)(end - at)), &ca, NULL) == 0) {
        memcpy(out->trust.ca_ids[out->trust.n_cas++], cert_key_id(ca), KEY_ID_SIZE);
        if (out->cert != NULL && cert_is_from(out->cert, ca)) {
            memcpy(out->issuer, cert_key_id(ca), KEY_ID_SIZE);
        }
        cert_free(ca);
        at += strlen(PEM_BEGIN);
    }
}

int credentials_read_cas(const char *path, struct token *out, struct err *err)
{
    struct stored_credentials stored = {0};
    struct buf text = BUF_INIT(LIMIT_TLS_FILE);
    int rc = small_file_read(path, &text, err);

    read_cas(buf_slice(&text), &stored);
    buf_close(&text);
    memcpy(out->ca_ids, stored.trust.ca_ids, sizeof(out->ca_ids));
    out->n_cas = stored.trust.n_cas;
    if (rc == 0 && out->n_cas == 0) {
        return err_set(err, ERR_INVALID, "%s contains no PEM certificate", path);
    }
    return rc == 0 ? 0 : ERR_INVALID;
}

int credentials_load(const char *dir, struct stored_credentials *out, struct err *err)
{
    struct buf text;
    int rc;

    *out = (struct stored_credentials){0};
    rc = read_state(dir, &out->state, err);
    if (rc != 0) {
        return rc;
    }
    memcpy(out->trust.endpoints, out->state.endpoints, TOKEN_ENDPOINTS_MAX);
    if (read_file(dir, CREDENTIALS_CERT, &text, NULL) == 0) {
        (void)cert_parse_public(buf_slice(&text), &out->cert, NULL);
    }
    buf_close(&text);
    if (read_file(dir, CREDENTIALS_CA, &text, NULL) == 0) {
        read_cas(buf_slice(&text), out);
    }
    buf_close(&text);
    return 0;
}

void credentials_close(struct stored_credentials *stored)
{
    cert_free(stored->cert);
    stored->cert = NULL;
}

bool credentials_are_due(const struct stored_credentials *stored, int64_t now_s)
{
    return stored->cert == NULL || now_s < cert_from_s(stored->cert) ||
           now_s >= cert_renewal_s(stored->cert, stored->state.lifetime_s);
}

static bool has_cas(const struct stored_credentials *stored,
                    const Kvd__V1__Authority *authority)
{
    struct token wanted;

    token_set_cas(&wanted, authority);
    return wanted.n_cas == stored->trust.n_cas &&
           memcmp(wanted.ca_ids, stored->trust.ca_ids, wanted.n_cas * KEY_ID_SIZE) == 0;
}

static bool has_issuer(const struct stored_credentials *stored,
                       const Kvd__V1__Authority *authority)
{
    bool next = authority->phase >= KVD__V1__AUTHORITY__PHASE__USERS;

    return slice_eq(slice_of(stored->issuer, KEY_ID_SIZE),
                    api_slice(next ? authority->next_ca_id : authority->ca_id));
}

bool credentials_match(const struct stored_credentials *stored,
                       const Kvd__V1__Authority *authority)
{
    return has_cas(stored, authority) && has_issuer(stored, authority);
}

static bool is_next_step(const struct stored_credentials *stored,
                         const Kvd__V1__Authority *authority)
{
    const struct token *trust = &stored->trust;
    struct token offered;

    token_set_cas(&offered, authority);
    if (offered.n_cas == 0 || !token_has_ca(trust, offered.ca_ids[0])) {
        return false;
    }
    if (memcmp(offered.ca_ids[0], trust->ca_ids[0], KEY_ID_SIZE) != 0) {
        return true; /* the rotation has finished */
    }
    if (offered.n_cas == 2 && trust->n_cas == 1) {
        return true; /* a rotation has begun */
    }
    return has_cas(stored, authority) && !has_issuer(stored, authority) &&
           authority->phase >= KVD__V1__AUTHORITY__PHASE__USERS;
}

bool credentials_are_newer(const struct stored_credentials *stored,
                           const Kvd__V1__Authority *authority)
{
    return authority->generation < stored->state.generation &&
           !is_next_step(stored, authority);
}

/* ---- writing ---- */

int credentials_check_writable(const char *dir, bool create, struct err *err)
{
    int rc = create ? locked_dir_create(dir, err) : 0;

    if (rc == 0 && access(dir, W_OK) != 0) {
        return err_set(
            err, ERR_IO,
            "the directory is not writable (%s); run kvctl cert renew as a user "
            "who can write to it",
            strerror(errno));
    }
    return rc;
}

static int write_state(const struct locked_dir *dir,
                       const struct credentials_state *state, struct err *err)
{
    json_t *root = json_pack(STATE_FORMAT, "generation", (json_int_t)state->generation,
                             "lifetime", (json_int_t)state->lifetime_s, "members",
                             (json_int_t)state->members_generation, "endpoints",
                             state->endpoints, "login", state->login);
    char *text;
    int rc;

    json_object_set_new(root, STATE_CLUSTER, json_sprintf("%" PRIx64, state->cluster_id));
    text = json_dumps(root, JSON_INDENT(2));
    rc = text != NULL ? locked_dir_put(dir, CREDENTIALS_STATE, text, err)
                      : err_set(err, ERR_INVALID, "the endpoints are not UTF-8");
    free(text);
    json_decref(root);
    return rc;
}

static int write_key(const struct locked_dir *dir, const char *name,
                     const struct cert *key, struct err *err)
{
    char *text = cert_key_text(key);
    int rc = locked_dir_put(dir, name, text, err);

    cert_text_free(text);
    return rc;
}

/* The PEM texts of a response. */
struct issued {
    char *cas;
    char *cert;
    uint8_t issuer[KEY_ID_SIZE];
    bool is_valid_now;
};

static bool is_valid_now(const struct cert *cert)
{
    int64_t now_s = time(NULL);

    return cert != NULL && now_s >= cert_from_s(cert) && now_s < cert_until_s(cert);
}

static int parse_issued(const Kvd__V1__Authority *authority, struct slice der,
                        const struct cert *key, struct issued *out, struct err *err)
{
    struct cert *cert = NULL;
    bool is_signed = false;
    bool valid = authority != NULL &&
                 cert_parse_der(der, slice_str(""), &cert, NULL) == 0 &&
                 memcmp(cert_key_id(cert), cert_key_id(key), KEY_ID_SIZE) == 0;

    *out = (struct issued){.cas = mem_strdup(""),
                           .cert = valid ? cert_text(cert) : NULL,
                           .is_valid_now = is_valid_now(cert)};
    for (int i = 0; valid && i < (authority->next_ca.len > 0 ? 2 : 1); i++) {
        struct cert *ca;

        valid = cert_parse_der(api_slice(i == 0 ? authority->ca : authority->next_ca),
                               slice_str(""), &ca, NULL) == 0;
        if (valid) {
            char *text = cert_text(ca);
            char *all = mem_printf("%s%s", out->cas, text);

            if (cert_is_from(cert, ca)) {
                memcpy(out->issuer, cert_key_id(ca), KEY_ID_SIZE);
                is_signed = true;
            }
            free(out->cas);
            out->cas = all;
            cert_text_free(text);
            cert_free(ca);
        }
    }
    cert_free(cert);
    return valid && is_signed
               ? 0
               : err_set(err, ERR_CORRUPT,
                         "the issued certificate is malformed, for another "
                         "key, or not from the cluster's CA");
}

static bool should_replace(const struct stored_credentials *stored,
                           const struct issued *issued)
{
    return credentials_are_due(stored, time(NULL)) &&
           (issued->is_valid_now || !is_valid_now(stored->cert));
}

/* The certificate never goes back to the first CA of a rotation. */
static bool keeps_or_advances_ca(const struct stored_credentials *stored,
                                 const struct issued *issued)
{
    return memcmp(issued->issuer, stored->issuer, KEY_ID_SIZE) == 0 ||
           (!token_has_ca(&stored->trust, stored->issuer) &&
            token_has_ca(&stored->trust, issued->issuer));
}

/* Writes those of the files in the scope that are outdated. */
static int store(const struct locked_dir *dir, struct stored_credentials *stored,
                 const struct cert *key, const Kvd__V1__EnrollResponse *response,
                 enum credentials_scope scope, struct err *err)
{
    const Kvd__V1__Authority *authority = response->authority;
    struct credentials_state *state = &stored->state;
    bool all = scope == CREDENTIALS_ALL;
    struct issued issued;
    int rc = parse_issued(authority, api_slice(response->certificate), key, &issued, err);

    if (rc == 0 && all &&
        (state->generation != authority->generation ||
         state->lifetime_s != authority->lifetime_s)) {
        state->generation = authority->generation;
        state->lifetime_s = authority->lifetime_s;
        rc = write_state(dir, state, err);
    }
    if (rc == 0 && all && !has_cas(stored, authority)) {
        rc = locked_dir_put(dir, CREDENTIALS_CA, issued.cas, err);
    }
    if (rc == 0 &&
        (all ? should_replace(stored, &issued) || !has_issuer(stored, authority) ||
                   memcmp(cert_key_id(stored->cert), cert_key_id(key), KEY_ID_SIZE) != 0
             : should_replace(stored, &issued) &&
                   keeps_or_advances_ca(stored, &issued))) {
        rc = locked_dir_put(dir, CREDENTIALS_CERT, issued.cert, err);
    }
    free(issued.cas);
    cert_text_free(issued.cert);
    return rc;
}

int credentials_renew(const char *dir, const Kvd__V1__EnrollResponse *response,
                      enum credentials_scope scope, struct err *err)
{
    const Kvd__V1__Authority *authority = response->authority;
    struct stored_credentials stored = {0};
    struct cert *key = NULL;
    struct locked_dir locked;
    int rc = locked_dir_open(&locked, dir, err);

    if (rc == 0) {
        rc = credentials_load_key(dir, &key, err);
    }
    if (rc == 0 && credentials_load(dir, &stored, err) != 0) {
        rc = ERR_INVALID;
    }
    if (rc == 0) {
        bool outdated = authority == NULL || credentials_are_newer(&stored, authority);

        rc = store(&locked, &stored, key, response,
                   outdated ? CREDENTIALS_CERTIFICATE : scope, err);
    }
    credentials_close(&stored);
    cert_free(key);
    locked_dir_close(&locked);
    return rc;
}

static int load_or_create_key(const char *path, const char *name, struct cert **out,
                              struct err *err)
{
    struct locked_dir dir = {.fd = -1};
    int rc = locked_dir_create(path, err);

    if (rc == 0) {
        rc = locked_dir_open(&dir, path, err);
    }
    if (rc == 0) {
        rc = read_key(path, name, out, err);
    }
    if (rc == ERR_NOT_FOUND && (rc = cert_new_key(out, err)) == 0) {
        rc = write_key(&dir, name, *out, err);
        if (rc != 0) {
            cert_free(*out);
            *out = NULL;
        }
    }
    locked_dir_close(&dir);
    return rc;
}

/* ---- login ---- */

static char *pending_name(const char *tag)
{
    return mem_printf(".login-%.16s.key", tag);
}

bool credentials_has_login(const char *dir, const char *tag)
{
    char *name = pending_name(tag);
    char *path = mem_printf("%s/%s", dir, name);
    struct credentials_state state;
    bool found = access(path, F_OK) == 0 ||
                 (read_state(dir, &state, NULL) == 0 && strcmp(state.login, tag) == 0);

    free(path);
    free(name);
    return found;
}

int credentials_login_key(const char *dir, const char *tag, struct cert **out,
                          struct err *err)
{
    char *name = pending_name(tag);
    struct credentials_state state;
    int rc = read_key(dir, name, out, err);

    if (rc != 0 && read_state(dir, &state, NULL) == 0 && strcmp(state.login, tag) == 0) {
        rc = credentials_load_key(dir, out, err);
    }
    if (rc != 0) {
        rc = load_or_create_key(dir, name, out, err);
    }
    free(name);
    return rc;
}

void credentials_login_discard(const char *dir, const char *tag)
{
    char *name = pending_name(tag);
    char *path = mem_printf("%s/%s", dir, name);

    unlink(path);
    free(path);
    free(name);
}

/* A login may deliberately return to a cluster that a recovery has replaced. */
static void forget_other_recovery(const struct locked_dir *dir, uint64_t cluster_id)
{
    struct recovery_mark mark = {0};
    struct buf text;

    if (read_file(dir->path, CREDENTIALS_RECOVERY, &text, NULL) == 0) {
        free(context_parse_mark(buf_slice(&text), "", &mark));
    }
    if (mark.cluster_id != cluster_id) {
        unlinkat(dir->fd, CREDENTIALS_RECOVERY, 0);
    }
    buf_close(&text);
}

int credentials_login(const char *dir, const char *tag, const struct cert *key,
                      const Kvd__V1__EnrollResponse *response, const char *endpoints,
                      struct err *err)
{
    struct stored_credentials fresh = {0};
    struct locked_dir locked = {.fd = -1};
    int rc = locked_dir_create(dir, err);

    snprintf(fresh.state.login, sizeof(fresh.state.login), "%s", tag != NULL ? tag : "");
    endpoint_list_add(fresh.state.endpoints, endpoints);
    fresh.state.cluster_id = response->header != NULL ? response->header->cluster_id : 0;
    if (rc == 0) {
        rc = locked_dir_open(&locked, dir, err);
    }
    if (rc == 0) {
        rc = store(&locked, &fresh, key, response, CREDENTIALS_ALL, err);
    }
    if (rc == 0) {
        rc = write_key(&locked, CREDENTIALS_KEY, key, err);
    }
    if (rc == 0) {
        forget_other_recovery(&locked, fresh.state.cluster_id);
    }
    if (rc == 0 && tag != NULL) {
        credentials_login_discard(dir, tag);
    }
    locked_dir_close(&locked);
    return rc;
}

/* ---- endpoints ---- */

bool credentials_claim(const char *dir, uint64_t cluster_id, const char *endpoint)
{
    struct credentials_state state;
    struct locked_dir locked;

    if (read_state(dir, &state, NULL) != 0 || state.cluster_id == cluster_id) {
        return true;
    }
    if (!endpoint_list_overlaps(state.endpoints, endpoint)) {
        return state.cluster_id == 0 && credentials_contexts_list(dir, endpoint);
    }
    if (locked_dir_open(&locked, dir, NULL) == 0 && read_state(dir, &state, NULL) == 0) {
        state.cluster_id = cluster_id;
        (void)write_state(&locked, &state, NULL); /* the next call tries again */
    }
    locked_dir_close(&locked);
    return true;
}

int credentials_set_endpoints(const char *dir, const char *endpoints, struct err *err)
{
    struct credentials_state state;
    struct locked_dir locked;
    int rc = locked_dir_open(&locked, dir, err);

    if (rc == 0) {
        rc = read_state(dir, &state, err);
    }
    if (rc == 0 && strcmp(state.endpoints, endpoints) != 0) {
        state.endpoints[0] = '\0';
        state.members_generation = 0;
        endpoint_list_add(state.endpoints, endpoints);
        rc = write_state(&locked, &state, err);
    }
    locked_dir_close(&locked);
    return rc;
}

int credentials_follow(const char *dir, const char *members, uint64_t generation,
                       bool complete, struct err *err)
{
    struct credentials_state state;
    struct locked_dir locked;
    bool changed, followed;
    int rc = read_state(dir, &state, err);

    if (rc != 0 || generation < state.generation) {
        return rc;
    }
    followed = credentials_contexts_follow(dir, members, complete);
    rc = locked_dir_open(&locked, dir, err);
    if (rc == 0) {
        rc = read_state(dir, &state, err);
    }
    if (rc == 0 && generation >= state.generation) {
        changed = endpoint_list_follow(state.endpoints, members, complete);
        if (complete && followed && state.members_generation != generation) {
            state.members_generation = generation;
            changed = true;
        }
        if (changed) {
            state.generation = generation;
            rc = write_state(&locked, &state, err);
        }
    }
    locked_dir_close(&locked);
    return rc;
}
