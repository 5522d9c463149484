#include "node/auth/authn.h"

#include <string.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "kv/kv.h"

int authn_open(struct authn *authn, const struct config *config, struct env *env,
               struct err *err)
{
    *authn = (struct authn){.env = env, .config = config};
    user_streams_init(&authn->user_streams);
    tokens_init(&authn->simple, LIMIT_TOKENS);
    tokens_init(&authn->checked, LIMIT_TOKENS);
    tokens_init(&authn->foreign, LIMIT_TOKENS);
    passwords_init(&authn->passwords, env, config->bcrypt_cost);
    if (issuers_reload_open(&authn->issuers, config->token_issuers, env, err) != 0) {
        return err->code;
    }
    return config->token.sign_method != NULL
               ? signer_open(&authn->signer, &config->token, err)
               : 0;
}

void authn_close(struct authn *authn)
{
    if (authn->env != NULL) {
        user_streams_close(&authn->user_streams);
        tokens_close(&authn->simple);
        tokens_close(&authn->checked);
        tokens_close(&authn->foreign);
        issuers_reload_close(&authn->issuers);
        passwords_close(&authn->passwords);
    }
    signer_close(authn->signer);
    authn->signer = NULL;
}

void authn_set_state(struct authn *authn, const struct kv *kv)
{
    authn->kv = kv;
}

/* ---- tokens ---- */

static uint64_t simple_end_ms(const struct authn *authn)
{
    return env_mono_ms(authn->env) + (uint64_t)authn->config->token_ttl_s * 1000;
}

void authn_note(struct authn *authn, const struct kv_auth_event *event)
{
    struct kv_auth_user user;
    struct token_key key;

    switch (event->kind) {
    case KV_AUTH_TOKEN:
        if (authn->signer == NULL && token_key_logged(event->token, &key)) {
            tokens_add(&authn->simple, &key, event->user, 0, simple_end_ms(authn),
                       env_mono_ms(authn->env));
        }
        break;
    case KV_AUTH_USER_OUT:
        tokens_forget_user(&authn->simple, event->user);
        user_streams_revoke(&authn->user_streams, event->user,
                            !kv_auth_find_user(authn->kv, event->user, &user));
        authn->n_voided++;
        break;
    case KV_AUTH_ALL_OUT:
        tokens_forget_all(&authn->simple);
        user_streams_recheck(&authn->user_streams, authn->kv);
        authn->n_voided++;
        break;
    }
}

void authn_add_local_token(struct authn *authn, const char *text, const char *user)
{
    struct token_key key;
    uint64_t index;
    bool valid = token_key_shown(text, &key, &index);

    CHECK(valid);
    tokens_add(&authn->simple, &key, user, 0, simple_end_ms(authn),
               env_mono_ms(authn->env));
}

size_t authn_count_tokens(const struct authn *authn)
{
    return tokens_count(&authn->simple) + tokens_count(&authn->checked) +
           tokens_count(&authn->foreign);
}

uint64_t authn_n_voided(const struct authn *authn)
{
    return authn->n_voided;
}

static enum authn_verdict find_simple(struct authn *authn, const char *text,
                                      struct who *out)
{
    const struct token *token;
    struct token_key key;
    uint64_t index;

    if (!token_key_shown(text, &key, &index)) {
        return AUTHN_INVALID;
    }
    token =
        tokens_use(&authn->simple, &key, env_mono_ms(authn->env), simple_end_ms(authn));
    if (token == NULL) {
        return index > kv_applied_index(authn->kv) ? AUTHN_AHEAD : AUTHN_INVALID;
    }
    *out = (struct who){.user = token->user};
    return AUTHN_KNOWN;
}

/* Verifying a signature takes 0.1 ms, so each token is verified only once. */
static const struct token *check_signed(struct authn *authn, const struct token_key *key,
                                        const char *text)
{
    int64_t now_ms = env_wall_ms(authn->env);
    struct signer_claims claims;

    if (!signer_check(authn->signer, text, now_ms / 1000, &claims) ||
        claims.ends_s > INT64_MAX / 1000) {
        return NULL;
    }
    tokens_add(&authn->checked, key, claims.user, claims.revision,
               (uint64_t)claims.ends_s * 1000, (uint64_t)now_ms);
    return tokens_use(&authn->checked, key, (uint64_t)now_ms, 0);
}

/* The password changed, the user was recreated, or authentication was disabled since. */
static bool is_invalidated(const struct authn *authn, const struct token *token)
{
    struct kv_auth_user user;

    return kv_auth_find_user(authn->kv, token->user, &user) &&
           token->revision < user.since;
}

static enum authn_verdict find_signed(struct authn *authn, const char *text,
                                      struct who *out)
{
    struct token_key key = token_key_signed(text);
    const struct token *token =
        tokens_use(&authn->checked, &key, (uint64_t)env_wall_ms(authn->env), 0);

    if (token == NULL) {
        token = check_signed(authn, &key, text);
    }
    if (token == NULL || is_invalidated(authn, token)) {
        return AUTHN_INVALID;
    }
    *out = (struct who){.user = token->user, .revision = token->revision};
    return token->revision > kv_auth_revision(authn->kv) ? AUTHN_AHEAD : AUTHN_KNOWN;
}

/* Returns AUTHN_NOBODY if no configured issuer issued the token. */
static enum authn_verdict find_foreign(struct authn *authn, const char *text,
                                       struct who *out)
{
    uint64_t now_ms = (uint64_t)env_wall_ms(authn->env);
    struct token_key key = token_key_signed(text);
    struct issuers_claims claims;
    const struct token *token;
    enum api_status status;

    if (authn->n_read != authn->issuers.n_read) {
        authn->n_read = authn->issuers.n_read;
        tokens_forget_all(&authn->foreign);
    }
    token = tokens_use(&authn->foreign, &key, now_ms, 0);
    if (token == NULL) {
        status =
            issuers_check(authn->issuers.now, text, (int64_t)(now_ms / 1000), &claims);
        if (status == API_INVALID_AUTH_TOKEN ||
            (status == API_TOKEN_ISSUER && authn->signer != NULL)) {
            return AUTHN_NOBODY;
        }
        if (status != API_OK) {
            *out = (struct who){.why = status};
            return AUTHN_REFUSED;
        }
        tokens_add(&authn->foreign, &key, claims.user, 0, (uint64_t)claims.ends_s * 1000,
                   now_ms);
        token = tokens_use(&authn->foreign, &key, now_ms, 0);
    }
    *out = (struct who){.user = token->user, .why = API_TOKEN_NO_USER};
    return AUTHN_KNOWN;
}

enum authn_verdict authn_find(struct authn *authn, const struct credentials *credentials,
                              struct who *out)
{
    enum authn_verdict verdict = AUTHN_NOBODY;

    if (credentials->token[0] != '\0' && authn->issuers.now != NULL) {
        verdict = find_foreign(authn, credentials->token, out);
    }
    if (verdict != AUTHN_NOBODY) {
        return verdict;
    }
    if (credentials->token[0] != '\0') {
        return authn->signer == NULL ? find_simple(authn, credentials->token, out)
                                     : find_signed(authn, credentials->token, out);
    }
    if (credentials->peer_name == NULL || credentials->peer_name[0] == '\0') {
        return AUTHN_NOBODY;
    }
    *out = (struct who){.user = credentials->peer_name};
    return AUTHN_KNOWN;
}
