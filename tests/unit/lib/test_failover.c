#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/status.h"
#include "base/mem.h"
#include "cli/lib/failover.h"

static struct stream_end end_of(enum api_status status)
{
    return (struct stream_end){.answered = true,
                               .sent = true,
                               .had_token = true,
                               .grpc_code = (int)api_status_code(status),
                               .text = api_status_text(status)};
}

static enum verdict judge(enum attempt_kind kind, bool has_login, struct stream_end end)
{
    return failover_judge(&(struct attempt){.kind = kind, .has_login = has_login}, &end);
}

/* Each status that is not listed is final for calls. */
static const struct row {
    enum api_status status;
    enum verdict read, write, with_login;
} rows[] = {
    {API_NO_LEADER, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_NOT_LEADER, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_NOT_FOR_LEARNER, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_NO_STATE, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_DISK_FULL, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_LAGGING, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_CORRUPT, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_UNHEALTHY, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_TOO_MANY_REQUESTS, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_TOKEN_KEYS_UNAVAILABLE, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_TOKEN_KEY, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_TOKEN_EARLY, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_NO_SIGNING_KEY, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_TRUST_NOT_READY, VERDICT_NEXT, VERDICT_NEXT, VERDICT_NEXT},
    {API_STOPPED, VERDICT_NEXT, VERDICT_UNKNOWN, VERDICT_NEXT},
    {API_TIMEOUT, VERDICT_NEXT, VERDICT_UNKNOWN, VERDICT_NEXT},
    {API_TIMEOUT_LEADER_FAIL, VERDICT_NEXT, VERDICT_UNKNOWN, VERDICT_NEXT},
    {API_TIMEOUT_CONNECTION_LOST, VERDICT_NEXT, VERDICT_UNKNOWN, VERDICT_NEXT},
    {API_YIELDED, VERDICT_NEXT, VERDICT_UNKNOWN, VERDICT_NEXT}, /* only of Enroll */
    {API_CANCELED, VERDICT_NEXT, VERDICT_UNKNOWN, VERDICT_NEXT},
    {API_DEADLINE_EXCEEDED, VERDICT_LATE, VERDICT_UNKNOWN, VERDICT_LATE},
    {API_RESPONSE_DROPPED, VERDICT_REFUSED, VERDICT_UNKNOWN, VERDICT_REFUSED},
    {API_AUTH_GUESSES, VERDICT_LATER, VERDICT_LATER, VERDICT_LATER},
    {API_AUTH_OLD_REVISION, VERDICT_AGAIN, VERDICT_AGAIN, VERDICT_LOGIN},
    {API_INVALID_AUTH_TOKEN, VERDICT_REFUSED, VERDICT_REFUSED, VERDICT_LOGIN},
    {API_TOKEN_EXPIRED, VERDICT_REFUSED, VERDICT_REFUSED, VERDICT_LOGIN},
};

static struct row row_of(enum api_status status)
{
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (rows[i].status == status) {
            return rows[i];
        }
    }
    return (struct row){status, VERDICT_REFUSED, VERDICT_REFUSED, VERDICT_REFUSED};
}

Test(failover, a_key_that_was_served_gets_another_connection)
{
    struct stream_end end = end_of(API_KEY_UNLISTED);

    end.was_served = true;
    for (enum attempt_kind kind = ATTEMPT_READ; kind <= ATTEMPT_STREAM; kind++) {
        cr_assert_eq(judge(kind, false, end), VERDICT_BROKEN);
    }
}

Test(failover, every_status_has_its_verdict_with_its_own_code_and_with_unknown)
{
    for (enum api_status s = API_OK + 1; s < API_NSTATUS; s++) {
        struct stream_end end = end_of(s);
        struct row row = row_of(s);

        for (int i = 0; i < 2; i++) {
            cr_assert_eq(judge(ATTEMPT_READ, false, end), row.read, "%s", end.text);
            cr_assert_eq(judge(ATTEMPT_WRITE, false, end), row.write, "%s", end.text);
            cr_assert_eq(judge(ATTEMPT_READ, true, end), row.with_login, "%s", end.text);
            if (row.with_login != VERDICT_REFUSED) {
                cr_assert_neq(judge(ATTEMPT_STREAM, true, end), VERDICT_REFUSED, "%s",
                              end.text);
            }
            end.grpc_code = GRPC_UNKNOWN;
        }
    }
}

Test(failover, a_stream_ends_only_for_its_own_fault)
{
    cr_assert_eq(judge(ATTEMPT_STREAM, true, end_of(API_INVALID_REQUEST)),
                 VERDICT_REFUSED);
    cr_assert_eq(judge(ATTEMPT_STREAM, true, end_of(API_FENCED)), VERDICT_REFUSED);
    cr_assert_eq(judge(ATTEMPT_STREAM, true, end_of(API_PERMISSION_DENIED)),
                 VERDICT_REFUSED);
    cr_assert_eq(judge(ATTEMPT_STREAM, true, end_of(API_OK)), VERDICT_NEXT);
    cr_assert_eq(judge(ATTEMPT_STREAM, true, (struct stream_end){.sent = true}),
                 VERDICT_BROKEN);
}

Test(failover, a_client_logs_in_again_when_authentication_was_enabled_meanwhile)
{
    struct stream_end end = end_of(API_USER_EMPTY);

    end.had_token = false;

    cr_assert_eq(judge(ATTEMPT_WRITE, true, end), VERDICT_LOGIN);
    cr_assert_eq(judge(ATTEMPT_WRITE, false, end), VERDICT_REFUSED);
}

/* ---- writes, against a model of the server ---- */

struct write_model {
    int applied;
    bool remembered; /* the current request ID has a result */
};

/* Rejects the attempt, or applies it and perhaps loses the reply. */
static struct stream_end serve(struct write_model *model, bool has_id, unsigned *seed)
{
    static const enum api_status rejections[] = {
        API_NO_LEADER,         API_DISK_FULL,          API_CORRUPT,
        API_TOO_MANY_REQUESTS, API_AUTH_OLD_REVISION,  API_INVALID_AUTH_TOKEN,
        API_PERMISSION_DENIED, API_REQUEST_ID_EXPIRED, API_NEEDS_VERSION_6,
        API_TIMEOUT,           API_NOT_FOR_LEARNER,    API_NO_SPACE};
    static const enum api_status outcomes[] = {API_OK, API_TIMEOUT, API_STOPPED,
                                               API_CANCELED};
    int dice = rand_r(seed) % 8;

    if (dice == 0) {
        return (struct stream_end){.sent = rand_r(seed) % 2 == 0};
    }
    if (dice < 5) {
        return end_of(rejections[(size_t)rand_r(seed) % ARRAY_LEN(rejections)]);
    }
    model->applied += !model->remembered;
    model->remembered = has_id;
    return dice == 5 ? (struct stream_end){.sent = true}
                     : end_of(outcomes[(size_t)rand_r(seed) % ARRAY_LEN(outcomes)]);
}

Test(failover, a_write_is_applied_at_most_once_and_its_outcome_is_reported_truthfully)
{
    for (unsigned run = 0; run < 20000; run++) {
        struct attempt attempt = {
            .kind = ATTEMPT_WRITE, .has_login = run % 2 == 0, .has_id = run % 4 < 2};
        struct write_model model = {0};
        unsigned seed = run;
        enum verdict verdict;

        do {
            struct stream_end end = serve(&model, attempt.has_id, &seed);

            verdict = failover_judge(&attempt, &end);
            model.remembered &= attempt.in_doubt; /* otherwise the next ID is new */
            cr_assert(model.applied <= 1, "seed %u", run);
            cr_assert(verdict == VERDICT_DONE ? model.applied == 1
                                              : attempt.in_doubt || model.applied == 0,
                      "seed %u", run);
        } while (verdict != VERDICT_DONE && verdict != VERDICT_REFUSED &&
                 verdict != VERDICT_UNKNOWN);
    }
}

/* ---- the order of servers, against a model of the cluster ---- */

#define N_SERVERS 7

enum health { HEALTHY, USELESS, DOWN };

static void open_servers(struct servers *servers, size_t n_given)
{
    Etcdserverpb__Member member = ETCDSERVERPB__MEMBER__INIT;
    Etcdserverpb__Member *members[] = {&member};
    Etcdserverpb__MemberListResponse list = {.n_members = 1, .members = members};
    struct endpoint all[N_SERVERS];
    char texts[N_SERVERS][16];
    char *urls[N_SERVERS];

    for (int i = 0; i < N_SERVERS; i++) {
        snprintf(texts[i], sizeof(texts[i]), "http://%c:1", 'a' + i);
        urls[i] = texts[i];
        cr_assert_eq(endpoint_parse(urls[i], &all[i], NULL), 0);
    }
    member.clienturls = urls;
    member.n_clienturls = N_SERVERS;
    servers_open(servers, all, n_given, false);
    servers_learn(servers, &all[0], &list);
}

/* Acts like a client until a healthy server is found. No server may be tried in vain
 * twice while it accepts connections. */
static size_t find_healthy(struct servers *servers, const enum health *health,
                           int64_t *now_ms, unsigned run)
{
    bool refused[N_SERVERS] = {false};

    failover_begin_round(servers);
    for (;;) {
        const struct endpoint *ep = failover_take(servers, *now_ms);
        size_t i;

        cr_assert_not_null(ep, "seed %u: a round omitted a server", run);
        i = (size_t)(ep->host[0] - 'a');
        if (health[i] == HEALTHY) {
            return i;
        }
        cr_assert_not(refused[i], "seed %u", run);
        *now_ms += 10;
        failover_leave(servers, ep, health[i] == USELESS, *now_ms);
        if (health[i] == USELESS) {
            refused[i] = true;
            failover_begin_round(servers);
        }
    }
}

Test(failover, a_healthy_server_is_found_and_configured_ones_are_preferred_again)
{
    for (unsigned run = 0; run < 300; run++) {
        size_t n_given = 1 + run % 4;
        struct servers servers;
        unsigned seed = run;
        int64_t now_ms = 1;

        open_servers(&servers, n_given);
        for (int step = 0; step < 30; step++) {
            bool rested = rand_r(&seed) % 2 == 0;
            enum health health[N_SERVERS];
            bool given_is_healthy = false;
            size_t found;

            for (size_t i = 0; i < N_SERVERS; i++) {
                health[i] = rand_r(&seed) % 3;
            }
            health[rand_r(&seed) % N_SERVERS] = HEALTHY;
            for (size_t i = 0; i < n_given; i++) {
                given_is_healthy |= health[i] == HEALTHY;
            }
            now_ms += rested ? FAILOVER_AVOID_MS : 0;
            found = find_healthy(&servers, health, &now_ms, run);
            cr_assert(found < n_given || !rested || !given_is_healthy, "seed %u", run);
        }
        servers_close(&servers);
    }
}
