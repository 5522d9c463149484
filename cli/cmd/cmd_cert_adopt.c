/* kvctl cert adopt: hands the CA of a kvctl cert init directory to the cluster, marks the
 * directory, and creates a context that renews the caller's key. Repeating the command
 * completes the last two steps. */
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/adopt_warning.h"
#include "api/bytes.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/small_file.h"
#include "cli/admin/trust.h"
#include "cli/cmd/cert_dir.h"
#include "cli/command.h"
#include "cli/context_file.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/trust/credentials.h"
#include "cli/trust/endpoint_list.h"
#include "cli/trust/lifetime_option.h"
#include "cli/trust/login.h"

#define CONTEXT    "kvd"
#define TIMEOUT_MS 30000 /* each member stores the key and reloads TLS */
#define PAUSE_US   200000

struct adopt_options {
    const char *name;
    const char *lifetime;
    bool dry_run;
    bool force;
};

struct adoption {
    struct session *session;
    int64_t lifetime_ms;
    const struct adopt_options *options;
    struct cert_dir dir;
    struct cert *ca;
    const Kvd__V1__AdoptResponse
        *res; /* NULL if the cluster had adopted this CA before */
    struct login_plan plan;
};

static ProtobufCBinaryData keep(struct arena *arena, char *text)
{
    struct slice copy = arena_dup(arena, slice_str(text));

    cert_text_free(text);
    return api_bytes(copy);
}

/* Certificates count also if their keys have been moved to the machines that use them. */
static int add_certificates(struct adoption *a, Kvd__V1__AdoptRequest *request,
                            struct err *err)
{
    struct arena *arena = &a->session->arena;
    const char **names;
    size_t n;
    int rc = cert_dir_certificates(&a->dir, arena, &names, &n, err);

    if (rc != 0) {
        return rc;
    }
    request->certificates = arena_alloc(arena, (n + 1) * sizeof(*request->certificates));
    for (size_t i = 0; rc == 0 && i < n; i++) {
        char *path = mem_printf("%s/%s.crt", a->dir.path, names[i]);
        struct buf text = BUF_SECRET(LIMIT_TLS_FILE);
        struct cert *cert = NULL;

        rc = small_file_read(path, &text, err);
        if (rc == 0 && cert_parse_public(buf_slice(&text), &cert, err) != 0) {
            rc = err_prefix(err, ERR_INVALID, "%s", path);
        } else if (rc == 0 && !cert_is_from(cert, a->ca)) {
            fprintf(stderr, "warning: %s is from another CA and will not be accepted\n",
                    path);
        } else if (rc == 0 && !cert_is_ca(cert)) {
            request->certificates[request->n_certificates++] =
                keep(arena, cert_text(cert));
        }
        cert_free(cert);
        buf_close(&text);
        free(path);
    }
    return rc;
}

static bool is_covered(const struct adoption *a, const char *name,
                       const struct cert *cert)
{
    for (size_t i = 0; i < a->res->n_keys; i++) {
        const Kvd__V1__ListedKey *key = a->res->keys[i];

        if (slice_eq(api_slice(key->id), slice_of(cert_key_id(cert), KEY_ID_SIZE)) ||
            (key->member_id != 0 && strcmp(key->name, name) == 0)) {
            return true;
        }
    }
    return false;
}

/* A client that rarely connects may still have the certificate that kvctl cert renew
 * replaced. Its key is never listed unasked: it may have been replaced after a leak. */
static void warn_of_previous(const struct adoption *a)
{
    const char **names;
    size_t n = 0;

    (void)cert_dir_certificates(&a->dir, &a->session->arena, &names, &n, NULL);
    for (size_t i = 0; i < n; i++) {
        char *path = mem_printf("%s/%s.crt.old", a->dir.path, names[i]);
        struct buf text = BUF_SECRET(LIMIT_TLS_FILE);
        struct cert *cert = NULL;

        if (small_file_read(path, &text, NULL) == 0 &&
            cert_parse_public(buf_slice(&text), &cert, NULL) == 0 && !cert_is_ca(cert) &&
            cert_is_from(cert, a->ca) && cert_until_s(cert) > time(NULL) &&
            !is_covered(a, names[i], cert)) {
            char *shown = plain_text(slice_str(path), strlen(path));

            fprintf(stderr,
                    "warning: %s is still valid, but its key is not listed; a client "
                    "that uses it needs the current files\n",
                    shown);
            free(shown);
        }
        cert_free(cert);
        buf_close(&text);
        free(path);
    }
}

static int check_transport(struct session *session, struct err *err)
{
    struct client_options options;
    int rc = session_discover(session, err);

    options = session_client_options(session, session->endpoints, session->n_endpoints);
    for (size_t i = 0; rc == 0 && i < session->n_endpoints; i++) {
        if (options.tls.skip_verify ||
            !client_tls_wanted(&options.tls, &session->endpoints[i])) {
            rc = err_set(
                err, ERR_INVALID,
                "%s: the CA's key is sent only over TLS to a verified server; use "
                "https:// endpoints and --cacert",
                session->endpoints[i].text);
        }
    }
    return rc;
}

/* Asks before the key is sent. Sets *adopted if the cluster already uses this CA. */
static int check_cluster(struct adoption *a, bool *adopted, struct err *err)
{
    Kvd__V1__GetAuthorityRequest request = KVD__V1__GET_AUTHORITY_REQUEST__INIT;
    const Kvd__V1__GetAuthorityResponse *res;
    int rc = trust_call(a->session, &client_trust_authority, &request.base, &res, err);

    *adopted = rc == 0 && res->authority != NULL;
    if (*adopted && !slice_eq(api_slice(res->authority->ca_id),
                              slice_of(cert_key_id(a->ca), KEY_ID_SIZE))) {
        return err_set(err, ERR_REFUSED,
                       "this cluster already manages its certificates, with another CA");
    }
    return rc;
}

static void print_warnings(const Kvd__V1__AdoptResponse *res)
{
    bool is_checked = false;

    for (size_t i = 0; i < res->n_warnings; i++) {
        const char *text = res->warnings[i];
        char *shown = plain_text(slice_str(text), 2 * ERR_TEXT_MAX);

        is_checked |=
            strncmp(text, ADOPT_CLIENTS_CHECKED, strlen(ADOPT_CLIENTS_CHECKED)) == 0;
        fprintf(stderr, "warning: %s\n", shown);
        free(shown);
    }
    if (!is_checked) {
        fputs("warning: no clients were checked, because the member that answered runs "
              "kvd 0.5.0; a client whose certificate is not in the directory is locked "
              "out by the adoption\n",
              stderr);
    }
}

static int send_request(struct adoption *a, struct err *err)
{
    Kvd__V1__AdoptRequest request = KVD__V1__ADOPT_REQUEST__INIT;
    struct arena *arena = &a->session->arena;
    int rc = add_certificates(a, &request, err);

    if (rc != 0) {
        return rc;
    }
    request.ca = keep(arena, cert_text(a->ca));
    request.ca_key = keep(arena, cert_key_text(a->ca));
    request.lifetime_s = (uint32_t)(a->lifetime_ms / 1000);
    request.check_only = a->options->dry_run;
    request.force = a->options->force;
    client_call_terms(NULL, a->plan.timeout_ms);
    rc = trust_call(a->session, &client_trust_adopt, &request.base, &a->res, err);
    client_call_terms(NULL, 0);
    explicit_bzero(request.ca_key.data, request.ca_key.len);
    if (rc == 0) {
        print_warnings(a->res);
        warn_of_previous(a);
        fputs("A listed key is permanent: it works until kvctl cert revoke, even after "
              "its\ncertificate has expired.\n",
              stderr);
    }
    return rc;
}

/* ---- the caller's context ---- */

/* The caller's own key, unless it has none or a member's; then root's. */
static int load_key(struct adoption *a, struct cert **out, struct err *err)
{
    const struct settings *set = &a->session->settings;
    const Kvd__V1__ListedKey *caller = trust_caller(a->session);

    if (set->cert == NULL || (caller != NULL && caller->member_id != 0)) {
        return cert_dir_load(&a->dir, "root", out, err);
    }
    if (a->options->name == NULL && set->context != NULL &&
        !login_dir_is_named(set->context) &&
        (a->session->from_context & context_option_bit("cert")) != 0) {
        a->plan.name = set->context;
        a->plan.keep_settings = true;
    }
    return login_read_key(&a->plan, set->key != NULL ? set->key : set->cert, out, err);
}

/* A member accepts enrollment only once it has applied the adoption and reloaded TLS. */
static int create_context(struct adoption *a, struct err *err)
{
    int64_t deadline_ms = clock_after(a->plan.timeout_ms);
    struct token trust = {.n_cas = 1};
    struct cert *key = NULL;
    int rc = load_key(a, &key, err);

    memcpy(trust.ca_ids[0], cert_key_id(a->ca), KEY_ID_SIZE);
    a->plan.endpoints = a->session->settings.endpoints;
    endpoint_list_add(trust.endpoints, a->plan.endpoints);
    while (key != NULL &&
           (rc = login_with_key(&a->plan, &trust, key, err)) == ERR_UNSUPPORTED &&
           clock_ms() < deadline_ms) {
        usleep(PAUSE_US);
    }
    cert_free(key);
    return rc == 0
               ? 0
               : err_prefix(err, rc,
                            "the cluster has adopted the CA, but no context was saved");
}

static void print_result(const struct adoption *a)
{
    struct printer *p = &a->session->printer;
    Kvd__V1__ListedKey *const *keys = a->res != NULL ? a->res->keys : NULL;
    size_t n_keys = a->res != NULL ? a->res->n_keys : 0;
    bool dry_run = a->options->dry_run;

    if (print_json_open(p, a->res != NULL ? a->res->header : NULL)) {
        trust_json_keys(&p->json, "keys", keys, n_keys);
        trust_json_text(&p->json, "context", dry_run ? "" : a->plan.name);
        print_json_close(p);
        return;
    }
    for (size_t i = 0; i < n_keys; i++) {
        fprintf(p->out, "%s the key of %s %s\n", dry_run ? "would list" : "listed",
                keys[i]->member_id != 0 ? "member" : "user",
                keys[i]->member_id != 0 ? keys[i]->name : keys[i]->user);
    }
    if (a->res == NULL) {
        fputs("The cluster has already adopted this CA.\n", p->out);
    }
    if (!dry_run) {
        fprintf(
            p->out,
            "The members now renew their own certificates; remove any job that runs\n"
            "kvctl cert renew %s. The context %s renews a copy of your key.\n"
            "Other clients' files work until the CA is rotated. To have them renewed,\n"
            "run kvctl login with their --cert, --key and --cacert.\n",
            a->dir.path, a->plan.name);
    }
}

static int adopt(struct adoption *a, struct err *err)
{
    bool adopted = false;
    struct err why;
    int rc = cert_dir_load_ca(&a->dir, &a->ca, err);

    if (rc == 0) {
        rc = check_transport(a->session, err);
    }
    if (rc == 0) {
        rc = check_cluster(a, &adopted, err);
    }
    if (rc == 0 && !adopted) {
        rc = send_request(a, err);
    }
    if (rc != 0 || a->options->dry_run) {
        return rc;
    }
    if (cert_dir_mark_adopted(&a->dir, &why) != 0) {
        fprintf(stderr,
                "warning: %s; do not renew or issue certificates there any more\n",
                why.text);
    }
    return create_context(a, err);
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct adopt_options *options = values;
    struct adoption a = {
        .session = session,
        .lifetime_ms = (int64_t)CERT_LIFETIME_S * 1000,
        .options = options,
        .plan = {.name = options->name != NULL ? options->name : CONTEXT,
                 .timeout_ms = i64_max(session->settings.command_timeout_ms, TIMEOUT_MS),
                 .arena = &session->arena},
    };
    int rc;

    if (options->lifetime != NULL &&
        lifetime_option_parse(options->lifetime, &a.lifetime_ms, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    rc = cert_dir_open(&a.dir, args[0], false, err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    rc = adopt(&a, err);
    if (rc == 0) {
        print_result(&a);
    }
    cert_free(a.ca);
    cert_dir_close(&a.dir, true);
    return exit_code_of(rc);
}

#define FIELD(name) offsetof(struct adopt_options, name)

static const struct option_spec specs[] = {
    {"dry-run", 0, OPTION_FLAG, FIELD(dry_run), NULL,
     "check the cluster and the certificates, and change nothing"},
    {"force", 0, OPTION_FLAG, FIELD(force), NULL,
     "lock out the connected clients whose certificates are not in DIR"},
    {"cert-lifetime", 0, OPTION_TEXT, FIELD(lifetime), "TIME",
     "lifetime of the certificates that the cluster issues (default: 365d)"},
    {"name", 0, OPTION_TEXT, FIELD(name), "CONTEXT",
     "context for your own key (default: the context in use, or kvd)"},
};

const struct command command_cert_adopt = {
    .name = "cert adopt",
    .args = "DIR",
    .summary = "let a cluster manage the CA from kvctl cert init",
    .details =
        "Gives every member the CA's key, and lists the key of each certificate in\n"
        "DIR. From then on, clients need a listed key, members renew their own\n"
        "certificates, and kvctl invite replaces kvctl cert member and kvctl cert\n"
        "client. A listed key works until it is revoked, whatever its dates. Expired\n"
        "certificates and *.crt.old files are not listed. The command refuses if a\n"
        "connected client would be locked out, and warns of earlier ones. All members\n"
        "must be running. Adoption cannot be undone.\n\n"
        "Examples:\n"
        "  kvctl cert adopt certs --dry-run\n"
        "  kvctl cert adopt certs\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct adopt_options),
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
