/* The queue for password verification and hashing. Both are deliberately slow, so jobs
 * run one at a time on a dedicated worker queue.
 *
 * After a restart thousands of clients may present the same password, and one client may
 * retry an old password forever. Identical requests therefore share one comparison, and
 * both positive and negative results are cached. Client addresses are served round-robin,
 * so an address with many queued jobs delays the others by one job. An address may queue
 * as many jobs as there are free slots.
 *
 * Guessing is rate-limited to LIMIT_GUESSES wrong passwords per minute for each pair of
 * address and user. An attacker can therefore lock a user out only at the attacker's own
 * address, and not even there if the correct password was presented recently. Repeating a
 * known wrong password does not count as a guess.
 *
 * The cache holds keyed digests of hash, user and password. The key exists only in this
 * process, so the digests cannot be used to test passwords. */
#ifndef KVD_NODE_AUTH_PASSWORD_QUEUE_H
#define KVD_NODE_AUTH_PASSWORD_QUEUE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/env.h"
#include "base/list.h"
#include "node/auth/password.h"
#include "node/auth/rate_limit.h"
#include "node/auth/token_signer.h"
#include "node/auth/tokens.h"

/* Embedded in the waiting call. Zero it, then set the input fields. */
struct password_job {
    /* Called on the loop thread; may only record the result. */
    void (*done)(struct password_job *job);
    struct slice client;         /* client address; borrowed until done */
    bool compare;                /* verify against hash; false: create a hash */
    bool is_real;                /* of a new hash: see password_mark_real */
    struct slice hash;           /* if empty, fails after the usual time */
    struct signer_claims claims; /* the user and other token claims */
    const struct signer *signer; /* signs a token on a match, or NULL */

    bool matches;                     /* out */
    char made[PASSWORD_HASH_LEN + 1]; /* out: the hash */
    const char *token;                /* out: "" on failure; valid only in done */
    uint64_t wait_ms;                 /* out: for PASSWORDS_GUESSED */

    struct env_job job; /* private from here on */
    struct passwords *passwords;
    struct list place;    /* in the queue, or in another job's same */
    struct list same;     /* jobs waiting for this job's result */
    struct token_key key; /* equal for identical jobs; len 0: none */
    uint64_t turn;
    bool known;   /* known to match; only needs a token */
    bool follows; /* waits for another job's result */
    char password[PASSWORD_MAX + 2];
    char kept[PASSWORD_HASH_LEN + 1];
    unsigned cost;
    uint8_t salt[PASSWORD_SALT_LEN];
};

struct passwords {
    struct env *env; /* private from here on */
    unsigned cost;
    struct list queue; /* round-robin order; the head runs while busy */
    size_t n_queued;
    size_t n; /* jobs, including followers */
    bool busy;
    uint64_t turn;      /* the current round */
    uint64_t began_ms;  /* start of the running job */
    uint64_t took_ms;   /* duration of the last slow job */
    uint8_t secret[32]; /* of this process: the key of the digests */
    struct tokens right;
    struct tokens wrong;
    struct rate guesses;
    char token[SIGNER_TOKEN_MAX]; /* of the running job */
};

void passwords_init(struct passwords *passwords, struct env *env, unsigned cost);
void passwords_close(struct passwords *passwords); /* no job may be running */

enum passwords_answer {
    PASSWORDS_KNOWN,   /* matches is set, and done will not be called */
    PASSWORDS_WAIT,    /* done will be called */
    PASSWORDS_FULL,    /* the queue is full; done will not be called */
    PASSWORDS_GUESSED, /* rate-limited for wait_ms; done will not be called */
};

/* Copies the password. */
enum passwords_answer passwords_submit(struct passwords *passwords,
                                       struct password_job *job, const char *password);

/* Cancels a job: done is called now, or when work that has started finishes. Does nothing
 * if the job is not queued. */
void passwords_leave(struct password_job *job);

/* Estimated time until the queue accepts another job. */
uint64_t passwords_wait_ms(const struct passwords *passwords);

bool passwords_idle(const struct passwords *passwords);

#endif
