#include "cli/trust/login.h"

#include <ctype.h>
#include <dirent.h>
#include <openssl/x509.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/bytes.h"
#include "base/hex.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "cli/admin/trust.h"
#include "cli/context_file.h"
#include "cli/trust/credentials.h"
#include "cli/trust/credentials_contexts.h"
#include "cli/trust/endpoint_list.h"
#include "cli/trust/enroll.h"
#include "cli/trust/locked_dir.h"

#define HOST_BYTES 65

/* The input of one login. */
struct login_attempt {
    struct login_plan *plan;
    const struct token *token;
    const char *tag;           /* with a secret; otherwise NULL */
    const struct cert *member; /* the caller, or NULL if that is `key` */
    const struct cert *key;
    bool has_dir; /* the caller or an earlier attempt has chosen the directory */
};

static const char *keep(struct arena *arena, char *text)
{
    const char *copy = text != NULL ? arena_text(arena, text) : NULL;

    free(text);
    return copy;
}

/* A service that owns a login directory could link its key to one of root's. */
static int read_key_file(struct login_plan *plan, const char *path, struct buf *out,
                         struct err *err)
{
    const char *slash = strrchr(path, '/');
    char *dir;
    int rc;

    if (plan == NULL || geteuid() != 0 ||
        strcmp(slash != NULL ? slash + 1 : path, CREDENTIALS_KEY) != 0) {
        return small_file_read(path, out, err);
    }
    dir = slash != NULL ? mem_printf("%.*s", (int)(slash - path), path) : mem_strdup(".");
    rc = locked_dir_read(dir, CREDENTIALS_KEY, out, err);
    free(dir);
    if (rc != 0) {
        plan->why_root_only = arena_text(plan->arena, err->text);
        rc = small_file_read(path, out, err);
    }
    return rc;
}

static int check_key_destination(const struct login_plan *plan, struct err *err)
{
    char *standard = credentials_dir(plan->name);
    bool is_private = standard != NULL && strcmp(standard, plan->dir) == 0;

    free(standard);
    return plan->why_root_only == NULL || is_private
               ? 0
               : err_set(err, ERR_INVALID, "%s; it was not copied to %s",
                         plan->why_root_only, plan->dir);
}

int login_read_key(struct login_plan *plan, const char *path, struct cert **out,
                   struct err *err)
{
    struct buf text = BUF_SECRET(LIMIT_TLS_FILE);
    int rc = read_key_file(plan, path, &text, err);

    if (rc == 0 && cert_parse_key(buf_slice(&text), out, err) != 0) {
        rc = err_prefix(err, ERR_INVALID, "%s", path);
    }
    buf_close(&text);
    return rc == 0 ? 0 : ERR_INVALID;
}

static int call(const struct login_attempt *a, bool check_only,
                Kvd__V1__EnrollResponse **out, struct err *err)
{
    Kvd__V1__EnrollRequest request = KVD__V1__ENROLL_REQUEST__INIT;
    struct enroll_call enroll = {.token = a->token,
                                 .caller = a->member != NULL ? a->member : a->key,
                                 .request = &request,
                                 .timeout_ms = (uint64_t)a->plan->timeout_ms};
    struct enroll_result result;
    char host[HOST_BYTES] = "";
    int rc;

    gethostname(host, sizeof(host) - 1);
    for (char *c = host; *c != '\0'; c++) {
        *c = (char)(*c > ' ' && *c < 0x7f ? *c : '?');
    }
    request.host = host;
    request.check_only = check_only;
    request.user_key = api_bytes(cert_public_key(a->key));
    if (a->tag != NULL) {
        request.secret = api_bytes(slice_of(a->token->secret, TOKEN_SECRET_SIZE));
    }
    rc = enroll_call(&enroll, a->plan->arena, &result, err);
    *out = result.response;
    if (rc != 0 && result.may_have_applied) {
        return err_prefix(err, ERR_UNKNOWN,
                          "the login is incomplete; repeat this command to finish it");
    }
    if (!check_only && a->tag != NULL && result.refusal == API_INVITATION_USED) {
        credentials_login_discard(a->plan->dir, a->tag);
    }
    return rc;
}

/* ---- where the credentials go ---- */

static const char *name_after(const char *user, struct arena *arena)
{
    char *name = arena_text(arena, user);

    for (char *c = name; *c != '\0'; c++) {
        if (!isalnum((unsigned char)*c) && (c == name || strchr("._@-", *c) == NULL)) {
            *c = '_';
        }
    }
    return name;
}

/* The default directory depends on the user, which only the cluster can tell, and it
 * tells nobody but the key of an earlier attempt once the token is used. */
static void find_earlier_attempt(struct login_plan *plan, const char *tag)
{
    char *parent = credentials_dir("");
    DIR *list = parent != NULL ? opendir(parent) : NULL;
    const struct dirent *entry;

    while (list != NULL && plan->name == NULL && (entry = readdir(list)) != NULL) {
        char *dir = credentials_dir(entry->d_name);

        if (entry->d_name[0] != '.' && credentials_has_login(dir, tag)) {
            plan->name = arena_text(plan->arena, entry->d_name);
        }
        free(dir);
    }
    if (list != NULL) {
        closedir(list);
    }
    free(parent);
}

/* An earlier attempt may also have used the directory of an existing context. */
static void find_attempt_in_contexts(struct login_plan *plan, const char *tag)
{
    struct contexts contexts;
    bool opened = contexts_open(&contexts, &(struct err){0}) == 0;
    const char *name;
    json_t *context;

    json_object_foreach(opened ? contexts.all : NULL, name, context)
    {
        char *dir = credentials_dir_of(context_stored(context, "cert"));

        if (plan->dir == NULL && dir != NULL &&
            (plan->name == NULL || strcmp(plan->name, name) == 0) &&
            credentials_has_login(dir, tag)) {
            plan->name = arena_text(plan->arena, name);
            plan->dir = arena_text(plan->arena, dir);
        }
        free(dir);
    }
    contexts_close(&contexts);
}

/* Returns the existing context's directory if it is neither the planned nor the default
 * one. An application may read those files. */
static const char *find_other_dir(const struct login_plan *plan)
{
    struct contexts contexts;
    bool opened = contexts_open(&contexts, &(struct err){0}) == 0;
    const json_t *context = opened ? json_object_get(contexts.all, plan->name) : NULL;
    char *standard = credentials_dir(plan->name);
    const char *dir = NULL;

    if (context != NULL && !credentials_context_uses(context, plan->dir) &&
        (standard == NULL || !credentials_context_uses(context, standard))) {
        dir = keep(plan->arena, credentials_dir_of(context_stored(context, "cert")));
    }
    free(standard);
    contexts_close(&contexts);
    return dir;
}

static int choose_dir(struct login_plan *plan, struct err *err)
{
    if (plan->dir != NULL || plan->name == NULL) {
        return 0;
    }
    if (plan->name[0] == '.' || strchr(plan->name, '/') != NULL) {
        return err_set(err, ERR_INVALID,
                       "this context's name cannot begin with a dot or contain a slash");
    }
    plan->dir = keep(plan->arena, credentials_dir(plan->name));
    return plan->dir != NULL
               ? 0
               : err_set(err, ERR_IO, "HOME is not set; set KVCTL_CONTEXTS_FILE");
}

static bool is_same_cluster(const struct login_attempt *a,
                            const struct stored_credentials *stored)
{
    bool same = stored->trust.n_cas == 0 ||
                endpoint_list_overlaps(stored->trust.endpoints, a->token->endpoints);

    for (size_t i = 0; i < a->token->n_cas; i++) {
        same |= token_has_ca(&stored->trust, a->token->ca_ids[i]);
    }
    return same;
}

static bool is_same_user(const struct login_attempt *a,
                         const struct stored_credentials *stored)
{
    uint8_t *user = NULL;
    bool same_user = stored->cert == NULL;

    if (stored->cert != NULL) {
        const X509_NAME *subject = X509_get_subject_name(cert_x509(stored->cert));
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(
            subject, X509_NAME_get_index_by_NID(subject, NID_commonName, -1));

        same_user = entry != NULL &&
                    ASN1_STRING_to_UTF8(&user, X509_NAME_ENTRY_get_data(entry)) >= 0 &&
                    strcmp((const char *)user, a->plan->user) == 0;
    }
    OPENSSL_free(user);
    return same_user;
}

/* A user's new files go where its context has them. The application there must never get
 * another user's key, nor one for another cluster without being named by --dir. A test
 * copy can have the same CA, so only the endpoints identify the cluster. */
static int follow_context(const struct login_attempt *a, struct err *err)
{
    struct login_plan *plan = a->plan;
    const char *dir = find_other_dir(plan);
    struct stored_credentials stored;
    int rc = 0;

    plan->old_dir = dir;
    if (dir == NULL || a->has_dir || a->member != NULL || plan->keep_settings ||
        access(dir, W_OK) != 0) {
        return 0;
    }
    (void)credentials_load(dir, &stored, NULL);
    if (stored.cert != NULL && is_same_user(a, &stored)) {
        if (endpoint_list_overlaps(stored.trust.endpoints, a->token->endpoints)) {
            plan->dir = dir;
            plan->old_dir = NULL;
        } else {
            rc = err_set(err, ERR_EXISTS,
                         "the context \"%s\" has files for other "
                         "endpoints; to replace them, as after a recovery, pass --force "
                         "--dir %s; to keep them, choose another --name",
                         plan->name, dir);
        }
    }
    credentials_close(&stored);
    return rc;
}

static bool has_files(const char *dir)
{
    static const char *const names[] = {CREDENTIALS_CA, CREDENTIALS_CERT,
                                        CREDENTIALS_KEY};
    bool found = false;

    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        char *path = mem_printf("%s/%s", dir, names[i]);

        found |= access(path, F_OK) == 0;
        free(path);
    }
    return found;
}

static int check_conflicts(const struct login_attempt *a, struct err *err)
{
    struct login_plan *plan = a->plan;
    struct stored_credentials stored;
    int loaded = credentials_load(plan->dir, &stored, NULL);
    bool is_free = loaded == ERR_NOT_FOUND
                       ? !has_files(plan->dir)
                       : (is_same_cluster(a, &stored) && is_same_user(a, &stored)) ||
                             (a->tag != NULL && strcmp(stored.state.login, a->tag) == 0);
    int rc = credentials_check_context(plan->name, plan->dir, err);

    if (stored.cert != NULL) {
        char id[TRUST_ID_TEXT];

        hex_encode(cert_key_id(stored.cert), KEY_ID_SIZE, id);
        plan->old_key = arena_text(plan->arena, id);
    }
    credentials_close(&stored);
    if (rc == ERR_EXISTS && (plan->force || plan->keep_settings)) {
        rc = 0;
    } else if (rc == ERR_EXISTS) {
        return err_set(err, rc,
                       "the context \"%s\" already exists and uses other credentials; "
                       "choose another with --name, or replace it with --force",
                       plan->name);
    }
    if (rc == 0 && !is_free && !plan->force) {
        return err_set(
            err, ERR_EXISTS,
            "%s has the credentials of another user or cluster; choose another "
            "--name or --dir, or replace them with --force",
            plan->dir);
    }
    return rc;
}

/* ---- the steps ---- */

/* Changes nothing in the cluster. */
static int prepare(const struct login_attempt *a, struct err *err)
{
    struct login_plan *plan = a->plan;
    Kvd__V1__EnrollResponse *res;
    int rc = call(a, true, &res, err);

    if (rc != 0 || (rc = enroll_check_clock(res, err)) != 0) {
        return rc;
    }
    plan->user = res->user;
    if (plan->name == NULL) {
        plan->name = name_after(res->user, plan->arena);
    }
    rc = choose_dir(plan, err);
    rc = rc == 0 ? follow_context(a, err) : rc;
    rc = rc == 0 ? check_key_destination(plan, err) : rc;
    return rc == 0 ? check_conflicts(a, err) : rc;
}

/* kvd init and kvd join must not replace credentials that outlive the local member. */
static void forget_owner(const char *dir)
{
    char *path = mem_printf("%s/" CREDENTIALS_OWNER, dir);

    (void)unlink(path);
    free(path);
}

static int complete(const struct login_attempt *a, struct err *err)
{
    struct login_plan *plan = a->plan;
    char members[TOKEN_ENDPOINTS_MAX] = "";
    Kvd__V1__EnrollResponse *res;
    char id[TRUST_ID_TEXT];
    int rc = call(a, false, &res, err);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < res->n_endpoints; i++) {
        endpoint_list_add_url(members, res->endpoints[i]);
    }
    if (plan->endpoints == NULL) {
        plan->endpoints =
            arena_text(plan->arena, members[0] != '\0' ? members : a->token->endpoints);
    }
    hex_encode(cert_key_id(a->key), KEY_ID_SIZE, id);
    if (plan->old_key != NULL && strcmp(plan->old_key, id) == 0) {
        plan->old_key = NULL;
    }
    if (a->member == NULL) {
        forget_owner(plan->dir);
    }
    rc = credentials_login(plan->dir, a->tag, a->key, res, plan->endpoints, err);
    if (rc == 0 && plan->keep_settings) {
        rc = credentials_move_context(plan->name, plan->dir, plan->endpoints, err);
    } else if (rc == 0 && plan->force) {
        rc = credentials_set_context(plan->name, plan->dir, plan->endpoints, err);
    } else if (rc == 0) {
        rc = credentials_add_context(plan->name, plan->dir, plan->endpoints, err);
    }
    return rc == 0 ? 0
                   : err_prefix(err, rc, "repeat this command after fixing the error");
}

int login_with_token(struct login_plan *plan, const struct token *token, struct err *err)
{
    uint8_t hash[KEY_ID_SIZE];
    char tag[TRUST_ID_TEXT];
    struct login_attempt a = {.plan = plan, .token = token, .tag = tag};
    struct cert *key = NULL;
    int rc;

    cert_hash(slice_of(token->secret, TOKEN_SECRET_SIZE), hash);
    hex_encode(hash, sizeof(hash), tag);
    if (plan->dir == NULL) {
        find_earlier_attempt(plan, tag);
        find_attempt_in_contexts(plan, tag);
    }
    a.has_dir = plan->dir != NULL;
    rc = choose_dir(plan, err);
    if (rc == 0 && plan->dir != NULL && credentials_has_login(plan->dir, tag)) {
        a.has_dir = true;
        rc = credentials_login_key(plan->dir, tag, &key, err);
    } else if (rc == 0) {
        rc = cert_new_key(&key, err); /* only for the check */
    }
    a.key = key;
    if (rc == 0) {
        rc = prepare(&a, err);
    }
    cert_free(key);
    if (rc != 0 || (rc = credentials_login_key(plan->dir, tag, &key, err)) != 0) {
        return rc;
    }
    a.key = key;
    rc = complete(&a, err);
    cert_free(key);
    return rc;
}

static int login_without_secret(struct login_attempt *a, struct err *err)
{
    int rc;

    a->has_dir = a->plan->dir != NULL;
    rc = prepare(a, err);
    if (rc == 0) {
        rc = credentials_check_writable(a->plan->dir, true, err);
    }
    return rc == 0 ? complete(a, err) : rc;
}

int login_as_member(struct login_plan *plan, const struct token *trust,
                    const struct cert *member_key, struct err *err)
{
    struct cert *key = NULL;
    int rc = cert_new_key(&key, err);

    if (rc == 0) {
        rc = login_without_secret(
            &(struct login_attempt){
                .plan = plan, .token = trust, .member = member_key, .key = key},
            err);
    }
    cert_free(key);
    return rc;
}

int login_with_key(struct login_plan *plan, const struct token *trust,
                   const struct cert *key, struct err *err)
{
    return login_without_secret(
        &(struct login_attempt){.plan = plan, .token = trust, .key = key}, err);
}
