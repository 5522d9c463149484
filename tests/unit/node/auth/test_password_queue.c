/* The password queue: order, cancellation and cached results. */
#include "node/auth/password_queue.h"

#include <criterion/criterion.h>

#include "base/limits.h"
#include "base/mem.h"
#include "tests/unit/node/small_env.h"

static struct small_env small;
static struct passwords passwords;
static struct password_job *done[1100];
static size_t n_done;

static void setup(void)
{
    small_env_open(&small);
    passwords_init(&passwords, &small.env, PASSWORD_COST_MIN);
    n_done = 0;
}

static void teardown(void)
{
    cr_assert(passwords_idle(&passwords));
    passwords_close(&passwords);
    small_env_close(&small);
}

TestSuite(passwords, .init = setup, .fini = teardown);

static void on_done(struct password_job *job)
{
    done[n_done++] = job;
}

/* Runs all bcrypt jobs. Followers have no job of their own. */
static size_t run_all(void)
{
    size_t n = 0;

    for (; small.jobs != NULL; n++) {
        struct env_job *first = small.jobs;

        cr_assert_null(first->next, "one at a time");
        small.jobs = NULL;
        first->run(first);
        first->done(first);
    }
    return n;
}

static void make(const char *password, char out[PASSWORD_HASH_LEN + 1])
{
    struct password_job job = {.done = on_done};

    cr_assert_eq(passwords_submit(&passwords, &job, password), PASSWORDS_WAIT);
    run_all();
    memcpy(out, job.made, sizeof(job.made));
}

static enum passwords_answer submit(struct password_job *job, const char *client,
                                    const char *user, const char *password,
                                    const char *hash)
{
    *job = (struct password_job){.done = on_done,
                                 .client = slice_str(client),
                                 .compare = true,
                                 .hash = slice_str(hash)};
    strcpy(job->claims.user, user);
    return passwords_submit(&passwords, job, password);
}

/* Returns the number of bcrypt runs, which is 0 for a cached result. */
static size_t compare(const char *password, const char *hash, bool *matches)
{
    struct password_job job;

    submit(&job, "10.0.0.1", "alice", password, hash);
    size_t n = run_all();

    *matches = job.matches;
    return n;
}

static bool matches(const char *password, const char *hash)
{
    bool yes;

    compare(password, hash, &yes);
    return yes;
}

/* ---- right and wrong ---- */

Test(passwords, a_hashed_password_matches)
{
    char hash[PASSWORD_HASH_LEN + 1];

    make("secret", hash);

    cr_assert(matches("secret", hash));
    cr_assert_not(matches("secre", hash));
    cr_assert_not(matches("secret", ""));
    cr_assert_not(matches("secret", "plain"));
}

Test(passwords, an_overlong_password_matches_nothing)
{
    char longest[PASSWORD_MAX + 20];
    char hash[PASSWORD_HASH_LEN + 1];

    memset(longest, 'x', sizeof(longest));
    longest[PASSWORD_MAX] = '\0';
    make(longest, hash);
    cr_assert(matches(longest, hash));
    longest[PASSWORD_MAX] = 'x';
    longest[sizeof(longest) - 1] = '\0';
    cr_assert_not(matches(longest, hash));
}

Test(passwords, results_are_cached_until_long_unused)
{
    static const char *const tried[] = {"secret", "wrong"};
    char hash[PASSWORD_HASH_LEN + 1];
    char other[PASSWORD_HASH_LEN + 1];
    bool yes;

    make("secret", hash);
    make("secret", other);
    for (size_t i = 0; i < 2; i++) {
        cr_assert_eq(compare(tried[i], hash, &yes), 1);
        cr_assert_eq(yes, i == 0);
        cr_assert_eq(compare(tried[i], hash, &yes), 0);
        cr_assert_eq(yes, i == 0);
        cr_assert_eq(compare(tried[i], other, &yes), 1, "another hash, another matter");
        small.now_ns += (LIMIT_KNOWN_PASSWORD_MS - 1) * 1000000ull;
        cr_assert_eq(compare(tried[i], hash, &yes), 0);
        small.now_ns += LIMIT_KNOWN_PASSWORD_MS * 1000000ull;
        cr_assert_eq(compare(tried[i], hash, &yes), 1);
        cr_assert_eq(yes, i == 0);
    }
}

Test(passwords, unknown_users_are_cached_like_others)
{
    struct password_job job;

    cr_assert_eq(submit(&job, "10.0.0.1", "nobody", "x", ""), PASSWORDS_WAIT);
    cr_assert_eq(run_all(), 1);
    cr_assert_eq(submit(&job, "10.0.0.1", "nobody", "x", ""), PASSWORDS_KNOWN);
    cr_assert_not(job.matches);
    cr_assert_eq(submit(&job, "10.0.0.1", "no one", "x", ""), PASSWORDS_WAIT);
    cr_assert_eq(run_all(), 1);
}

/* ---- the queue ---- */

#define MANY 1000

Test(passwords, identical_jobs_are_compared_once)
{
    static struct password_job jobs[MANY];
    char hash[PASSWORD_HASH_LEN + 1];

    make("secret", hash);
    n_done = 0;
    for (size_t i = 0; i < MANY; i++) {
        cr_assert_eq(submit(&jobs[i], "10.0.0.1", "app", "secret", hash), PASSWORDS_WAIT);
    }
    cr_assert_eq(run_all(), 1);
    cr_assert_eq(n_done, MANY);
    for (size_t i = 0; i < MANY; i++) {
        cr_assert(jobs[i].matches);
    }
}

Test(passwords, addresses_share_the_queue_fairly)
{
    static struct password_job many[LIMIT_PASSWORDS];
    struct password_job one;
    struct password_job same;
    char text[16];
    size_t n = 0;

    for (;; n++) {
        snprintf(text, sizeof(text), "%zu", n);
        if (submit(&many[n], "10.0.0.1", text, text, "") == PASSWORDS_FULL) {
            break;
        }
    }
    cr_assert_eq(n, LIMIT_PASSWORDS / 2);
    cr_assert_geq(passwords_wait_ms(&passwords), n);
    cr_assert_eq(submit(&one, "10.0.0.2", "app", "x", ""), PASSWORDS_WAIT);
    cr_assert_eq(submit(&same, "10.0.0.3", "99", "99", ""), PASSWORDS_WAIT);
    cr_assert_eq(run_all(), n + 1);
    cr_assert_eq(done[0], &many[0], "it was already running");
    cr_assert_eq(done[1], &one);
    cr_assert_eq(done[2], &same);
    cr_assert_eq(done[3], &many[99], "the same was wanted elsewhere");
    cr_assert_eq(done[4], &many[1]);
}

Test(passwords, only_the_guessing_client_is_rate_limited)
{
    char hash[PASSWORD_HASH_LEN + 1];
    struct password_job job;
    char text[16];
    bool yes;

    make("secret", hash);
    for (int i = 0; i < LIMIT_GUESSES; i++) {
        snprintf(text, sizeof(text), "guess %d", i);
        cr_assert_eq(submit(&job, "10.0.0.1", "alice", text, hash), PASSWORDS_WAIT);
        run_all();
    }
    cr_assert_eq(submit(&job, "10.0.0.1", "alice", "one more", hash), PASSWORDS_GUESSED);
    cr_assert_eq(job.wait_ms, 60000 / LIMIT_GUESSES);
    cr_assert_eq(submit(&job, "10.0.0.1", "alice", "guess 0", hash), PASSWORDS_KNOWN);
    cr_assert_eq(submit(&job, "10.0.0.1", "bob", "one more", hash), PASSWORDS_WAIT);
    run_all();
    cr_assert_eq(submit(&job, "10.0.0.2", "alice", "secret", hash), PASSWORDS_WAIT);
    run_all();
    cr_assert(job.matches);
    compare("secret", hash, &yes);
    cr_assert(yes, "a known password is accepted during password guessing");
    small.now_ns += 60000 / LIMIT_GUESSES * 1000000ull;
    cr_assert_eq(submit(&job, "10.0.0.1", "alice", "one more", hash), PASSWORDS_WAIT);
    run_all();
}

Test(passwords, correct_passwords_do_not_count_as_guesses)
{
    char hash[PASSWORD_HASH_LEN + 1];
    bool yes;

    make("secret", hash);
    for (int i = 0; i < 3 * LIMIT_GUESSES; i++) {
        small.now_ns += (LIMIT_KNOWN_PASSWORD_MS + 1) * 1000000ull;
        cr_assert_eq(compare("secret", hash, &yes), 1);
        cr_assert(yes);
    }
}

Test(passwords, a_canceled_job_costs_nothing)
{
    struct password_job jobs[6];

    for (size_t i = 0; i < 6; i++) {
        submit(&jobs[i], "10.0.0.1", "app", i < 3 ? "x" : i < 5 ? "y" : "z", "");
    }
    passwords_leave(&jobs[0]); /* running: its memory is in use */
    cr_assert_eq(n_done, 0);
    passwords_leave(&jobs[1]);
    passwords_leave(&jobs[3]); /* its follower replaces it */
    passwords_leave(&jobs[5]);
    cr_assert_eq(n_done, 3);
    cr_assert_eq(run_all(), 2);
    cr_assert_eq(n_done, 6);
    cr_assert_eq(done[3], &jobs[2]);
    cr_assert_eq(done[4], &jobs[0]);
    cr_assert_eq(done[5], &jobs[4]);
    passwords_leave(&jobs[4]); /* nothing happens */
    cr_assert_eq(n_done, 6);
}

Test(passwords, a_password_does_not_stay_in_memory)
{
    struct password_job job = {.done = on_done};

    cr_assert_eq(passwords_submit(&passwords, &job, "a very secret secret"),
                 PASSWORDS_WAIT);
    cr_assert_str_eq(job.password, "a very secret secret");
    run_all();
    for (size_t i = 0; i < sizeof(job.password); i++) {
        cr_assert_eq(job.password[i], 0);
    }
}
