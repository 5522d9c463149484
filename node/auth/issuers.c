/* Validates tokens of external issuers. No claim is trusted or reported until the
 * signature has been verified.
 *
 * A name that users can choose at the identity provider never maps to root; that requires
 * an explicit rule in the file. */
#include "node/auth/issuers.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kv/auth/auth.h"
#include "node/auth/issuers_private.h"

#define CLOCK_SKEW_S 60 /* clock skew tolerated for the nbf claim */

/* ---- sources of keys ---- */

static bool is_source(const struct key_source *source, const char *issuer,
                      const char *text, const char *directory)
{
    return strcmp(source->issuer, issuer) == 0 && strcmp(source->text, text) == 0 &&
           (source->directory == NULL) == (directory == NULL);
}

/* Returns n_sources if there is none. */
static size_t find_source(const struct issuers *issuers, const char *issuer,
                          const char *text, const char *directory)
{
    size_t i = 0;

    while (i < issuers->n_sources &&
           !is_source(issuers->sources[i], issuer, text, directory)) {
        i++;
    }
    return i;
}

void issuers_add_source(struct issuers *issuers, struct issuer *issuer, const char *text,
                        const char *directory)
{
    size_t i = find_source(issuers, issuer->name, text, directory);

    if (i == issuers->n_sources) {
        issuers->sources =
            mem_grow(issuers->sources, (i + 1) * sizeof(issuers->sources[0]));
        issuers->sources[issuers->n_sources++] =
            key_source_new(issuer->name, text, directory);
    }
    issuer->sources[issuer->n_sources++] = i;
}

/* A new source that has not loaded yet, perhaps because of a typo, starts with the keys
 * of a source that it replaces. */
static void inherit_keys(struct key_source *source, const struct issuers *issuers,
                         struct issuers *old)
{
    for (size_t i = 0; i < old->n_sources && source->keys.n == 0; i++) {
        struct key_source *replaced = old->sources[i];

        if (strcmp(replaced->issuer, source->issuer) == 0 &&
            find_source(issuers, replaced->issuer, replaced->text, replaced->directory) ==
                issuers->n_sources) {
            trusted_keys_move(&source->keys, &replaced->keys);
        }
    }
}

void issuers_inherit(struct issuers *issuers, struct issuers *old)
{
    for (size_t i = 0; i < issuers->n_sources; i++) {
        struct key_source *source = issuers->sources[i];
        size_t same = find_source(old, source->issuer, source->text, source->directory);

        if (same < old->n_sources) {
            issuers->sources[i] = old->sources[same];
            old->sources[same] = source;
        } else if (source->n_loads == 0 || key_source_is_stale(source)) {
            inherit_keys(source, issuers, old);
        }
    }
}

int issuers_load_keys(struct issuers *issuers, struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < issuers->n_sources; i++) {
        rc = key_source_load(issuers->sources[i], err);
    }
    return rc;
}

/* ---- the file ---- */

/* Most prefixes of a YAML file are valid YAML, with a shorter user name or prefix. */
int issuers_check_successor(const struct issuers *current, const struct issuers *next,
                            struct err *err)
{
    if (next->ends_in_line && !current->ends_in_line) {
        return err_set(
            err, ERR_INVALID,
            "%s appears to be truncated; if it is complete, end it with a newline",
            next->path);
    }
    return 0;
}

static void free_texts(struct texts *texts)
{
    for (size_t i = 0; i < texts->n; i++) {
        free(texts->items[i]);
    }
}

static void free_issuer(struct issuer *issuer)
{
    free(issuer->name);
    free(issuer->user);
    free(issuer->prefix);
    free_texts(&issuer->audience);
    free_texts(&issuer->key_files);
    free(issuer->key_command);
    for (size_t i = 0; i < issuer->n_rules; i++) {
        free(issuer->rules[i].claim);
        free(issuer->rules[i].value);
        free(issuer->rules[i].user);
    }
    free(issuer->rules);
}

void issuers_close(struct issuers *issuers)
{
    if (issuers == NULL) {
        return;
    }
    for (size_t i = 0; i < ISSUERS_MAX; i++) {
        free_issuer(&issuers->items[i]);
    }
    for (size_t i = 0; i < issuers->n_sources; i++) {
        key_source_free(issuers->sources[i]);
    }
    free(issuers->sources);
    free(issuers->path);
    free(issuers);
}

/* ---- claims ---- */

/* Finds a claim by name, or a nested one by a dotted path. Names may contain dots too. */
static const json_t *find_claim(const json_t *claims, const char *path)
{
    const json_t *found = json_object_get(claims, path);

    for (const char *dot = strchr(path, '.'); found == NULL && dot != NULL;
         dot = strchr(dot + 1, '.')) {
        char *name = mem_printf("%.*s", (int)(dot - path), path);
        const json_t *inner = json_object_get(claims, name);

        free(name);
        found = json_is_object(inner) ? find_claim(inner, dot + 1) : NULL;
    }
    return found;
}

/* A trailing asterisk matches any suffix. */
static bool matches(const json_t *value, const char *wanted)
{
    const char *text = json_is_true(value) ? "true" : json_string_value(value);
    size_t len = strlen(wanted);

    if (text == NULL) {
        return false;
    }
    return len > 0 && wanted[len - 1] == '*' ? strncmp(text, wanted, len - 1) == 0
                                             : strcmp(text, wanted) == 0;
}

static bool has_value(const json_t *claim, const char *wanted)
{
    for (size_t i = 0; i < json_array_size(claim); i++) {
        if (matches(json_array_get(claim, i), wanted)) {
            return true;
        }
    }
    return matches(claim, wanted);
}

static bool has_audience(const struct issuer *issuer, const json_t *claims)
{
    const json_t *audience = json_object_get(claims, "aud");

    for (size_t i = 0; i < issuer->audience.n; i++) {
        if (has_value(audience, issuer->audience.items[i])) {
            return true;
        }
    }
    return false;
}

/* ---- users ---- */

static bool set_user(const char *prefix, const char *name, struct issuers_claims *out)
{
    size_t size = sizeof(out->user);
    int len = snprintf(out->user, size, "%s%s", prefix, name);

    return len > 0 && (size_t)len < size;
}

/* The claim, unless the token marks it as unverified. OpenID Connect Core, section 5.1,
 * pairs email and phone_number with NAME_verified; some providers send that as a string.
 * Many omit it, which is accepted for every user but root. */
static const json_t *find_verified(const json_t *claims, const char *path, bool for_root)
{
    const char *last = path + strlen(path);
    char *flag_path = mem_printf("%s_verified", path);
    const json_t *flag = find_claim(claims, flag_path);
    bool needs_flag;

    free(flag_path);
    while (last > path && strchr("./:", last[-1]) == NULL) {
        last--;
    }
    needs_flag =
        for_root && (strcmp(last, "email") == 0 || strcmp(last, "phone_number") == 0);
    return (flag != NULL ? matches(flag, "true") : !needs_flag) ? find_claim(claims, path)
                                                                : NULL;
}

static enum api_status find_user(const struct issuer *issuer, const json_t *claims,
                                 struct issuers_claims *out)
{
    const char *name;
    const char *prefix = issuer->prefix != NULL ? issuer->prefix : "";

    for (size_t i = 0; i < issuer->n_rules; i++) {
        const struct issuer_rule *rule = &issuer->rules[i];
        bool for_root = strcmp(rule->user, KV_AUTH_ROOT) == 0;

        if (has_value(find_verified(claims, rule->claim, for_root), rule->value)) {
            return set_user("", rule->user, out) ? API_OK : API_TOKEN_USER;
        }
    }
    if (issuer->user == NULL) {
        return API_TOKEN_USER;
    }
    name = json_string_value(find_verified(claims, issuer->user, false));
    if (name == NULL || name[0] == '\0' || !set_user(prefix, name, out) ||
        strcmp(out->user, KV_AUTH_ROOT) == 0) {
        return API_TOKEN_USER;
    }
    return API_OK;
}

/* ---- tokens ---- */

static enum api_status check_claims(const struct issuer *issuer, const json_t *claims,
                                    int64_t now_s, struct issuers_claims *out)
{
    double ends_s = jws_time(claims, "exp");

    if (!has_audience(issuer, claims)) {
        return API_TOKEN_AUDIENCE;
    }
    if (ends_s < (double)now_s + 1) {
        return API_TOKEN_EXPIRED;
    }
    if (jws_time(claims, "nbf") > (double)now_s + CLOCK_SKEW_S) {
        return API_TOKEN_EARLY;
    }
    out->ends_s = jws_whole_s(ends_s);
    return find_user(issuer, claims, out);
}

/* Returns NULL if the algorithm is not supported. HMAC is never accepted from an
 * issuer. */
static const struct jws_method *find_method(const json_t *header)
{
    const char *alg = json_string_value(json_object_get(header, "alg"));
    const struct jws_method *method = alg != NULL ? jws_find(alg) : NULL;

    return method != NULL && method->key != EVP_PKEY_HMAC ? method : NULL;
}

/* While a source fails, this member cannot tell whether an unknown key is the issuer's.
 */
static enum api_status check_signature(const struct issuers *issuers,
                                       const struct issuer *issuer, const json_t *header,
                                       struct slice token)
{
    const char *id = json_string_value(json_object_get(header, "kid"));
    const struct jws_method *method = find_method(header);
    enum api_status status = API_TOKEN_KEY;

    for (size_t i = 0; method != NULL && i < issuer->n_sources; i++) {
        const struct key_source *source = issuers->sources[issuer->sources[i]];
        enum trusted_verdict verdict =
            trusted_keys_check(&source->keys, method, id, token);

        if (verdict == TRUSTED_YES) {
            return API_OK;
        }
        if (verdict == TRUSTED_FORGED) {
            status = API_TOKEN_SIGNATURE;
        } else if (status == API_TOKEN_KEY && key_source_is_stale(source)) {
            status = API_TOKEN_KEYS_UNAVAILABLE;
        }
    }
    return status;
}

/* Several entries may have the same name with different audiences. The first that accepts
 * the token is used; otherwise the last one's error is returned. */
static enum api_status check(const struct issuers *issuers, const char *name,
                             const json_t *header, const json_t *claims,
                             struct slice token, int64_t now_s,
                             struct issuers_claims *out)
{
    enum api_status status = API_TOKEN_ISSUER;

    for (size_t i = 0; i < issuers->n && status != API_OK; i++) {
        const struct issuer *issuer = &issuers->items[i];

        if (strcmp(issuer->name, name) == 0) {
            status = check_signature(issuers, issuer, header, token);
            status = status == API_OK ? check_claims(issuer, claims, now_s, out) : status;
        }
    }
    return status;
}

enum api_status issuers_check(const struct issuers *issuers, const char *token,
                              int64_t now_s, struct issuers_claims *out)
{
    struct slice text = slice_str(token);
    struct issuers_claims claims = {0};
    enum api_status status = API_INVALID_AUTH_TOKEN;
    json_t *header = NULL;
    json_t *payload = NULL;
    const char *name = NULL;

    if (jws_read(text, &header, &payload)) {
        name = json_string_value(json_object_get(payload, "iss"));
    }
    if (name != NULL) {
        status = check(issuers, name, header, payload, text, now_s, &claims);
    }
    json_decref(header);
    json_decref(payload);
    if (status == API_OK) {
        *out = claims;
    }
    return status;
}

static bool request_keys(struct issuers *issuers, const struct issuer *issuer,
                         const json_t *header, struct slice token, uint64_t since_ms)
{
    enum api_status status = check_signature(issuers, issuer, header, token);
    struct key_source *command = issuers->sources[issuer->sources[issuer->n_sources - 1]];

    return (status == API_TOKEN_KEY || status == API_TOKEN_KEYS_UNAVAILABLE) &&
           key_source_request(command, since_ms) && !key_source_is_stale(command);
}

bool issuers_request_keys(struct issuers *issuers, const char *token, uint64_t since_ms)
{
    struct slice text = slice_str(token);
    json_t *header = NULL;
    json_t *claims = NULL;
    const char *name = NULL;
    bool waits = false;

    if (jws_read(text, &header, &claims) && find_method(header) != NULL) {
        name = json_string_value(json_object_get(claims, "iss"));
    }
    for (size_t i = 0; name != NULL && i < issuers->n; i++) {
        const struct issuer *issuer = &issuers->items[i];

        if (issuer->key_command != NULL && strcmp(issuer->name, name) == 0) {
            waits |= request_keys(issuers, issuer, header, text, since_ms);
        }
    }
    json_decref(header);
    json_decref(claims);
    return waits;
}
