/* When a source of keys loads and what it keeps, with real commands and simulated time.
 * What clients and operators see: tests/cluster/security/test_key_rotation.py. */
#include "node/auth/key_source.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"

#define START_MS 1000

/* RFC 8037, appendix A.2. */
#define KEY(id)                                                                          \
    "{\"kid\":\"" id "\",\"kty\":\"OKP\",\"crv\":\"Ed25519\","                           \
    "\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\"}"

static char directory[] = "/tmp/kvd-key-source-XXXXXX";
static char path[64];
static struct key_source *source;

static void publish(const char *text)
{
    FILE *file = fopen(path, "w");

    cr_assert_not_null(file);
    fputs(text, file);
    fclose(file);
}

static void setup(void)
{
    cr_assert_not_null(mkdtemp(directory));
    snprintf(path, sizeof(path), "%s/keys", directory);
    publish(KEY("a"));
}

static void teardown(void)
{
    key_source_free(source);
    unlink(path);
    rmdir(directory);
}

TestSuite(key_source, .init = setup, .fini = teardown);

static bool step(uint64_t now_ms, bool force)
{
    key_source_plan(source, now_ms, force);
    key_source_work(source, now_ms);
    return key_source_commit(source);
}

/* Lets a running command finish while the clock stands at now_ms. */
static bool finish(uint64_t now_ms)
{
    while (source->command.pid != 0) {
        usleep(1000);
        key_source_work(source, now_ms);
    }
    return key_source_commit(source);
}

/* Returns whether the keys changed. */
static bool load(uint64_t now_ms)
{
    bool changed = step(now_ms, true);

    return finish(now_ms) || changed;
}

Test(key_source, a_failure_keeps_the_keys_and_an_empty_set_revokes_them)
{
    static const struct {
        const char *text;
        const char *id; /* of the key afterwards */
        bool changes;
        int code;
    } steps[] = {
        {KEY("b"), "b", true, 0},
        {" " KEY("b"), "b", false, 0},
        {"<html>maintenance</html>", "b", false, ERR_INVALID},
        {"{\"error\":\"busy\"}", "b", false, ERR_INVALID},
        {"", "b", false, ERR_INVALID},
        {"{\"keys\":[" KEY("c") ",{}]}", "b", false, ERR_INVALID},
        {"{\"keys\":[]}", NULL, true, ERR_NOT_FOUND},
        {"\xef\xbb\xbf" KEY("d") "\r\n", "d", true, 0},
    };

    for (int is_command = 0; is_command < 2; is_command++) {
        key_source_free(source);
        source = is_command ? key_source_new("us", "cat keys", directory)
                            : key_source_new("us", path, NULL);
        for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
            publish(steps[i].text);
            cr_assert_eq(load(START_MS + i * LIMIT_KEYS_GAP_MS), steps[i].changes, "%zu",
                         i);
            cr_assert_eq(source->status.err.code, steps[i].code, "%zu", i);
            cr_assert_eq(source->keys.n, steps[i].id != NULL, "%zu", i);
            cr_assert(steps[i].id == NULL ||
                      strcmp(source->keys.items[0].id, steps[i].id) == 0);
        }
    }
}

Test(key_source, a_file_is_read_again_when_it_changes)
{
    source = key_source_new("us", path, NULL);

    step(START_MS, false);
    cr_assert_eq(source->n_loads, 1);
    unlink(path);
    step(START_MS + FILE_RELOAD_CHECK_MS, false);

    cr_assert(key_source_is_stale(source));
    cr_assert_eq(source->keys.n, 1);
}

/* Whatever the pattern of requests: runs keep their distance, and each request is
 * answered by a run that began after it, within the gap. */
Test(key_source, requests_are_rate_limited_and_never_lost)
{
    uint64_t random = 1;
    uint64_t began_ms = START_MS;
    uint64_t waiting_ms = 0; /* the oldest open request */

    source = key_source_new("us", "cat keys", directory);
    load(START_MS);
    for (uint64_t now_ms = START_MS + 100; source->n_loads < 20; now_ms += 100) {
        random = random * 6364136223846793005u + 1442695040888963407u;
        if (random >> 60 == 0) {
            cr_assert(key_source_request(source, now_ms));
            waiting_ms = waiting_ms != 0 ? waiting_ms : now_ms;
        }
        step(now_ms, false);
        cr_assert_eq(source->command.pid != 0,
                     waiting_ms != 0 && now_ms >= began_ms + LIMIT_KEYS_GAP_MS);
        if (source->command.pid != 0) {
            finish(now_ms);
            cr_assert_not(key_source_request(source, waiting_ms));
            began_ms = now_ms;
            waiting_ms = 0;
        }
    }
}

Test(key_source, a_run_does_not_answer_a_request_that_came_after_its_start)
{
    source = key_source_new("us", "cat keys", directory);
    step(START_MS, false);

    cr_assert(key_source_request(source, START_MS + 1));
    finish(START_MS + 2);

    cr_assert_eq(key_source_due_ms(source), START_MS + LIMIT_KEYS_GAP_MS);
    cr_assert(key_source_request(source, START_MS + 1));
}

Test(key_source, a_command_runs_again_without_a_request)
{
    source = key_source_new("us", "cat keys", directory);

    load(START_MS);
    cr_assert_eq(key_source_due_ms(source), START_MS + LIMIT_KEYS_AGE_MS);
    unlink(path);
    step(START_MS + LIMIT_KEYS_AGE_MS, false);
    finish(START_MS + LIMIT_KEYS_AGE_MS);

    cr_assert(key_source_is_stale(source));
    cr_assert_eq(key_source_due_ms(source),
                 START_MS + LIMIT_KEYS_AGE_MS + LIMIT_KEYS_RETRY_MS);
}

Test(key_source, a_command_that_hangs_is_killed)
{
    pid_t pid;

    source = key_source_new("us", "exec sleep 600", directory);
    step(START_MS, false);
    pid = source->command.pid;

    step(START_MS + LIMIT_KEYS_COMMAND_MS - KEY_SOURCE_POLL_MS, false);
    cr_assert_eq(source->n_loads, 0);
    step(START_MS + LIMIT_KEYS_COMMAND_MS, false);

    cr_assert_eq(source->status.err.code, ERR_TIMEOUT);
    cr_assert(kill(pid, 0) != 0 && errno == ESRCH);
}

Test(key_source, a_failed_command_is_explained_and_its_output_ignored)
{
    static const struct {
        const char *command;
        const char *why;
    } commands[] = {
        {"cat keys; printf 'no\\033route\\n' >&2; exit 7", "exit code 7: no route"},
        {"cat keys; kill -PIPE $$", "terminated by signal 13"},
        {"head -c 2000000 /dev/zero", "more than 1024 KiB"},
        {"head -c 200000 /dev/zero >&2; exit 1", "exit code 1"},
        {"./missing", "exit code 127"},
        {"true", "contains no signing key"},
    };

    signal(SIGPIPE, SIG_IGN); /* as in a member */
    for (size_t i = 0; i < ARRAY_LEN(commands); i++) {
        key_source_free(source);
        source = key_source_new("us", commands[i].command, directory);

        load(START_MS);

        cr_expect_not_null(strstr(source->status.err.text, commands[i].why), "%s",
                           source->status.err.text);
        cr_expect(key_source_is_stale(source));
        cr_expect_eq(source->keys.n, 0);
    }
}
