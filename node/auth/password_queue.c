#include "node/auth/password_queue.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <string.h>

#include "base/address.h"
#include "base/check.h"
#include "base/limits.h"

#define TOOK_MS  50 /* estimate until the first hash is timed */
#define GUESS_MS 60 /* the guess limiter's clock runs this many times slower */

void passwords_init(struct passwords *passwords, struct env *env, unsigned cost)
{
    *passwords = (struct passwords){.env = env, .cost = cost, .took_ms = TOOK_MS};
    list_init(&passwords->queue);
    tokens_init(&passwords->right, LIMIT_KNOWN_PASSWORDS);
    tokens_init(&passwords->wrong, LIMIT_KNOWN_PASSWORDS);
    rate_init(&passwords->guesses, LIMIT_GUESSES);
    env_random(env, passwords->secret, sizeof(passwords->secret));
}

void passwords_close(struct passwords *passwords)
{
    tokens_close(&passwords->right);
    tokens_close(&passwords->wrong);
    rate_close(&passwords->guesses);
    OPENSSL_cleanse(passwords->secret, sizeof(passwords->secret));
}

/* ---- cached results ---- */

/* HMAC-SHA-256. Erases the text, since a password may have been typed into any field. */
static size_t digest(const struct passwords *passwords, void *text, size_t len, char *out)
{
    unsigned size = 0;

    CHECK(HMAC(EVP_sha256(), passwords->secret, sizeof(passwords->secret), text, len,
               (uint8_t *)out, &size) != NULL);
    OPENSSL_cleanse(text, len);
    return size;
}

/* The cache key covers hash, user and password. Unknown users share an empty hash, so
 * without the name the timing of a second attempt would reveal which users exist. */
static struct token_key key_of(const struct passwords *passwords,
                               const struct password_job *job)
{
    struct {
        char hash[PASSWORD_HASH_LEN + 1];
        char user[SIGNER_USER_MAX];
        char password[PASSWORD_MAX + 2];
    } text = {0};
    struct token_key key = {0};

    strcpy(text.hash, job->kept);
    strcpy(text.user, job->claims.user);
    strcpy(text.password, job->password);
    key.len = digest(passwords, &text, sizeof(text), key.bytes);
    return key;
}

static bool is_cached(struct tokens *known, const struct password_job *job)
{
    uint64_t now_ms = env_mono_ms(job->passwords->env);

    return tokens_use(known, &job->key, now_ms, now_ms + LIMIT_KNOWN_PASSWORD_MS) != NULL;
}

static void remember(const struct password_job *job)
{
    struct passwords *passwords = job->passwords;
    uint64_t now_ms = env_mono_ms(passwords->env);

    tokens_add(job->matches ? &passwords->right : &passwords->wrong, &job->key, "", 0,
               now_ms + LIMIT_KNOWN_PASSWORD_MS, now_ms);
}

/* ---- guesses ---- */

/* Identifies a pair of client address and user. */
struct guesser {
    char bytes[EVP_MAX_MD_SIZE];
};

static struct slice guesser_of(const struct password_job *job, struct guesser *out)
{
    char text[ADDRESS_TEXT_MAX + SIGNER_USER_MAX] = "";

    snprintf(text, sizeof(text), "%.*s %s", (int)job->client.len,
             (const char *)job->client.ptr, job->claims.user);
    return slice_of(out->bytes, digest(job->passwords, text, sizeof(text), out->bytes));
}

/* Returns false if the client is rate limited. */
static bool may_guess(struct password_job *job)
{
    struct passwords *passwords = job->passwords;
    struct guesser guesser;

    job->wait_ms = GUESS_MS * rate_take(&passwords->guesses, guesser_of(job, &guesser),
                                        false, env_mono_ms(passwords->env) / GUESS_MS);
    return job->wait_ms == 0;
}

/* A correct password does not count as a guess. */
static void refund_guess(const struct password_job *job)
{
    struct guesser guesser;

    rate_give_back(&job->passwords->guesses, guesser_of(job, &guesser));
}

/* ---- on the worker thread ---- */

/* Does the same work for unknown users and invalid passwords, so that timing does not
 * reveal which users exist. */
static bool compare(const struct password_job *job)
{
    char discarded[PASSWORD_HASH_LEN + 1];

    if (job->kept[0] != '\0' && strlen(job->password) <= PASSWORD_MAX) {
        return password_matches(job->password, slice_str(job->kept));
    }
    CHECK(password_hash("", job->cost, job->salt, discarded, NULL) == 0);
    return false;
}

static void run(struct env_job *inner)
{
    struct password_job *job = container_of(inner, struct password_job, job);

    if (!job->compare) {
        CHECK(password_hash(job->password, job->cost, job->salt, job->made, NULL) == 0);
        return;
    }
    job->matches = job->known || compare(job);
    if (job->matches && job->signer != NULL) {
        signer_sign(job->signer, &job->claims, job->passwords->token);
    }
}

/* ---- the queue ---- */

static struct password_job *job_at(struct list *place)
{
    return container_of(place, struct password_job, place);
}

static bool is_running(const struct password_job *job)
{
    return job->passwords->busy && job->passwords->queue.next == &job->place;
}

/* Inserts the job after those with an earlier or equal turn. */
static void enqueue(struct password_job *job)
{
    struct list *before = job->passwords->queue.prev;

    while (before != &job->passwords->queue && job_at(before)->turn > job->turn) {
        before = before->prev;
    }
    list_add_head(before, &job->place);
}

/* What the queue already holds for a new job. */
struct spot {
    struct password_job *equal; /* an identical queued job, or NULL */
    size_t n_own;               /* queued jobs of the same client */
};

static struct spot find_spot(const struct password_job *job)
{
    struct spot spot = {0};

    LIST_FOREACH (place, &job->passwords->queue) {
        struct password_job *other = job_at(place);

        spot.n_own += slice_eq(other->client, job->client);
        if (job->key.len != 0 && other->key.len != 0 &&
            memcmp(other->key.bytes, job->key.bytes, job->key.len) == 0) {
            spot.equal = other;
        }
    }
    return spot;
}

static void enter(struct password_job *job, const struct spot *spot)
{
    struct password_job *equal = spot->equal;

    job->turn = job->passwords->turn + 1 + spot->n_own;
    job->follows = equal != NULL;
    if (equal == NULL) {
        job->passwords->n_queued++;
        enqueue(job);
        return;
    }
    list_add_tail(&equal->same, &job->place);
    if (job->turn < equal->turn) {
        equal->turn = job->turn;
        list_del(&equal->place);
        enqueue(equal);
    }
}

/* The last use of a job. */
static void finish(struct password_job *job, const char *token)
{
    job->passwords->n--;
    job->passwords = NULL;
    job->token = token;
    OPENSSL_cleanse(job->password, sizeof(job->password));
    job->done(job); /* may free the job */
}

/* Shares the result with identical jobs. They share the token only if their claims match;
 * otherwise they are queued again for signing. */
static void finish_all(struct password_job *job)
{
    const char *token = job->passwords->token;

    while (!list_empty(&job->same)) {
        struct password_job *other = job_at(job->same.next);

        list_del(&other->place);
        other->matches = job->matches;
        if (job->matches && job->signer != NULL &&
            other->claims.revision != job->claims.revision) {
            struct spot spot = find_spot(other);

            other->known = true;
            enter(other, &spot);
        } else {
            finish(other, token);
        }
    }
    finish(job, token);
}

static void start_next(struct passwords *passwords);

static void on_done(struct env_job *inner)
{
    struct password_job *job = container_of(inner, struct password_job, job);
    struct passwords *passwords = job->passwords;

    if (!job->known) {
        passwords->took_ms = env_mono_ms(passwords->env) - passwords->began_ms;
    }
    if (job->compare && !job->known) {
        remember(job);
        if (job->matches) {
            refund_guess(job);
        }
    }
    passwords->busy = false;
    passwords->n_queued--;
    list_del(&job->place);
    finish_all(job);
    OPENSSL_cleanse(passwords->token, sizeof(passwords->token));
    start_next(passwords);
}

static void start_next(struct passwords *passwords)
{
    struct password_job *job;

    if (passwords->busy || list_empty(&passwords->queue)) {
        return;
    }
    job = job_at(passwords->queue.next);
    passwords->busy = true;
    passwords->turn = job->turn;
    passwords->began_ms = env_mono_ms(passwords->env);
    job->job = (struct env_job){.run = run, .done = on_done};
    env_submit(passwords->env, ENV_LANE_PASSWORDS, &job->job);
}

/* ---- public ---- */

static void prepare(struct passwords *passwords, struct password_job *job,
                    const char *password)
{
    size_t len = strnlen(password, PASSWORD_MAX + 1);

    CHECK(job->compare || len <= PASSWORD_MAX);
    job->passwords = passwords;
    list_init(&job->same);
    memcpy(job->password, password, len); /* an overlong password stays overlong */
    job->password[len] = '\0';
    if (job->hash.len == PASSWORD_HASH_LEN) { /* no other length can match */
        memcpy(job->kept, job->hash.ptr, PASSWORD_HASH_LEN);
    }
    if (job->compare) {
        job->key = key_of(passwords, job);
    }
    job->cost = passwords->cost;
    env_random(passwords->env, job->salt, sizeof(job->salt));
    if (job->is_real) {
        password_mark_real(job->salt);
    }
}

static bool is_full(const struct passwords *passwords, const struct spot *spot)
{
    return passwords->n >= LIMIT_PASSWORD_CALLS ||
           (spot->equal == NULL && spot->n_own >= LIMIT_PASSWORDS - passwords->n_queued);
}

enum passwords_answer passwords_submit(struct passwords *passwords,
                                       struct password_job *job, const char *password)
{
    enum passwords_answer answer = PASSWORDS_WAIT;
    struct spot spot;

    prepare(passwords, job, password);
    spot = find_spot(job);
    job->known = job->compare && is_cached(&passwords->right, job);
    if ((job->known && job->signer == NULL) ||
        (job->compare && !job->known && is_cached(&passwords->wrong, job))) {
        answer = PASSWORDS_KNOWN;
        job->matches = job->known;
    } else if (is_full(passwords, &spot)) {
        answer = PASSWORDS_FULL;
    } else if (job->compare && !job->known && spot.equal == NULL && !may_guess(job)) {
        answer = PASSWORDS_GUESSED;
    }
    if (answer != PASSWORDS_WAIT) {
        job->passwords = NULL;
        OPENSSL_cleanse(job->password, sizeof(job->password));
        return answer;
    }
    passwords->n++;
    enter(job, &spot);
    start_next(passwords);
    return PASSWORDS_WAIT;
}

void passwords_leave(struct password_job *job)
{
    if (job->passwords == NULL || is_running(job)) {
        return;
    }
    if (!job->follows && !list_empty(&job->same)) { /* a follower replaces it */
        struct password_job *successor = job_at(job->same.next);

        list_del(&successor->place);
        list_splice_tail(&successor->same, &job->same);
        successor->turn = job->turn;
        successor->follows = false;
        list_add_tail(&job->place, &successor->place);
    } else if (!job->follows) {
        job->passwords->n_queued--;
    }
    list_del(&job->place);
    finish(job, "");
}

uint64_t passwords_wait_ms(const struct passwords *passwords)
{
    return (passwords->n_queued + 1) * (passwords->took_ms + 1);
}

bool passwords_idle(const struct passwords *passwords)
{
    return passwords->n == 0;
}
