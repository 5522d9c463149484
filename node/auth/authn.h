/* Who calls: the users that tokens and certificates name, and whether passwords are
 * right. What a user may do is the state's matter (kv/auth/auth.h).
 *
 * Happy path: a client shows its password once (password_queue.h compares it) and gets a
 * token; with each call it shows the token, and authn_find says whose it is. All on the
 * loop. */
#ifndef KVD_NODE_AUTH_AUTHN_H
#define KVD_NODE_AUTH_AUTHN_H

#include <stdint.h>

#include "base/env.h"
#include "base/err.h"
#include "base/log_limit.h"
#include "kv/auth/auth.h"
#include "node/auth/issuers_reload.h"
#include "node/auth/password_queue.h"
#include "node/auth/token_signer.h"
#include "node/auth/tokens.h"
#include "node/auth/user_streams.h"
#include "node/config/config.h"

struct authn {
    struct user_streams user_streams;
    struct issuers_reload issuers; /* identity providers */
    struct log_limit empty_logins; /* warnings about empty passwords */
    struct env *env;               /* private, as all below */
    const struct config *config;
    const struct kv *kv;   /* NULL until it is open: nobody is known */
    struct signer *signer; /* NULL: simple tokens */
    struct tokens simple;
    struct tokens checked; /* signed ones whose signature is good */
    struct tokens foreign; /* the same of identity providers ... */
    uint64_t n_read;       /* ... as they were then: see issuers_reload */
    struct passwords passwords;
    uint64_t n_voided; /* times that simple tokens became void */
    unsigned plants;   /* tests only: see enum kv_plant */
};

/* Reads the keys of --auth-token. authn_close is safe after a failure, too. */
int authn_open(struct authn *authn, const struct config *config, struct env *env,
               struct err *err);
void authn_close(struct authn *authn);

/* Whose state it is about, from now on. */
void authn_set_state(struct authn *authn, const struct kv *kv);

/* What the state tells (kv_options.auth_changed). */
void authn_note(struct authn *authn, const struct kv_auth_event *event);

/* Accepts a simple token that the Raft log could not distribute, on this member only. It
 * expires and is invalidated like any other. */
void authn_add_local_token(struct authn *authn, const char *text, const char *user);

/* As long as this is the same, who was known is known still; signed tokens aside. */
uint64_t authn_n_voided(const struct authn *authn);

/* The tokens that are kept in memory. */
size_t authn_count_tokens(const struct authn *authn);

/* What came with a call. */
struct credentials {
    const char *token;     /* "": none */
    const char *peer_name; /* of a client's certificate; NULL: none */
};

struct who {
    const char *user;    /* borrowed until the next call of authn_find */
    uint64_t revision;   /* of users and roles when the password was compared; 0: any */
    enum api_status why; /* it is refused; or known, but there may be no such user */
};

enum authn_verdict {
    AUTHN_KNOWN,   /* out is set */
    AUTHN_NOBODY,  /* nothing was shown */
    AUTHN_INVALID, /* a token that is none, or not any more */
    AUTHN_REFUSED, /* one of an identity provider: out says why */
    AUTHN_AHEAD,   /* one that this member may come to know: it is behind others */
};

enum authn_verdict authn_find(struct authn *authn, const struct credentials *credentials,
                              struct who *out);

#endif
