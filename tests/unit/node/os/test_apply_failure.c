/* Each failure happens in a child process, whose stderr and end the test examines. */
#include "node/os/apply_failure.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/coroutine.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"

static char dir[] = "/tmp/kvd-apply-failure-XXXXXX";
static char output[4 * LOG_LINE_MAX];

static void make_dir(void)
{
    cr_assert_not_null(mkdtemp(dir));
}

static void remove_dir(void)
{
    char *path = mem_printf("%s/" APPLY_FAILURE_FILE, dir);

    unlink(path);
    rmdir(dir);
    free(path);
}

TestSuite(apply_failure, .init = make_dir, .fini = remove_dir, .timeout = 120);

/* Returns the wait status. The sanitizer's handlers would turn a fault into an exit. */
static int run_child(void (*fail)(void))
{
    Kvd__Command__Client client = KVD__COMMAND__CLIENT__INIT;
    Kvd__Command__Command command = KVD__COMMAND__COMMAND__INIT;
    int ends[2];
    int status;

    client.user = (char *)"a\"\tb";
    command.client = &client;
    command.request_case = KVD__COMMAND__COMMAND__REQUEST_LEASE_GRANT;
    cr_assert_eq(pipe(ends), 0);
    pid_t child = fork();

    if (child == 0) {
        prctl(PR_SET_DUMPABLE, 0);
        (void)signal(SIGSEGV, SIG_DFL);
        (void)signal(SIGABRT, SIG_DFL);
        sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
        dup2(ends[1], STDERR_FILENO);
        apply_failure_watch_member(dir, true);
        apply_progress = (struct apply_progress){.point = {1207, 3}, .command = &command};
        fail();
        _exit(0);
    }
    close(ends[1]);
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert_geq(read(ends[0], output, sizeof(output) - 1), 0);
    close(ends[0]);
    return status;
}

static void expect_signal(void (*fail)(void), int number)
{
    int status = run_child(fail);

    cr_assert(WIFSIGNALED(status), "status %d: %s", status, output);
    cr_assert_eq(WTERMSIG(status), number);
}

static void expect_report(void)
{
    const char *start = strstr(output, "{\"ts\"");
    json_t *line = json_loads(start != NULL ? start : "", 0, NULL);
    char *remedy = mem_printf("kvd init --from %s --stop-before 1207:3", dir);

    cr_assert_not_null(line, "%s", output);
    cr_expect_str_eq(json_string_value(json_object_get(line, "event")), "apply-failed");
    cr_expect_eq(json_integer_value(json_object_get(line, "entry")), 1207);
    cr_expect_eq(json_integer_value(json_object_get(line, "position")), 3);
    cr_expect_str_eq(json_string_value(json_object_get(line, "remedy")), remedy);
    cr_expect_str_eq(json_string_value(json_object_get(line, "request")), "lease_grant");
    cr_expect_str_eq(json_string_value(json_object_get(line, "user")), "a\"\tb");
    cr_expect_eq(apply_failure_read(dir).entry, 1207);
    cr_expect_eq(apply_failure_read(dir).position, 3);
    json_decref(line);
    free(remedy);
}

static void expect_no_report(void)
{
    cr_expect_null(strstr(output, "apply-failed"), "%s", output);
    cr_expect_eq(apply_failure_read(dir).entry, 0);
}

static void fail_check(void)
{
    CHECK(getpid() == 0);
}

Test(apply_failure, a_failed_check_is_reported_and_still_aborts)
{
    expect_signal(fail_check, SIGABRT);

    cr_expect_not_null(strstr(output, "internal error"));
    expect_report();
}

static void fault(void)
{
    *(volatile int *)mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) = 1;
}

Test(apply_failure, a_segmentation_fault_is_reported_and_still_kills)
{
    expect_signal(fault, SIGSEGV);

    expect_report();
}

static void recurse(void *unused);
static void (*volatile deeper)(void *unused) = recurse;

static void recurse(void *unused)
{
    volatile int depth = 0;

    deeper(unused);
    depth = depth + 1;
}

static void overflow_stack(void)
{
    coroutine_run(coroutine_open(64 * KIB), recurse, NULL);
}

Test(apply_failure, a_stack_overflow_is_reported)
{
    expect_signal(overflow_stack, SIGSEGV);

    expect_report();
}

static void fault_with_full_pipe(void)
{
    fcntl(STDERR_FILENO, F_SETFL, O_NONBLOCK);
    while (write(STDERR_FILENO, "x", 1) == 1) {
    }
    fcntl(STDERR_FILENO, F_SETFL, 0);
    fault();
}

Test(apply_failure, a_blocked_log_does_not_keep_the_process_alive)
{
    expect_signal(fault_with_full_pipe, SIGSEGV);
}

static void fault_between_entries(void)
{
    apply_progress = (struct apply_progress){0};
    fault();
}

Test(apply_failure, a_fault_between_entries_blames_none)
{
    expect_signal(fault_between_entries, SIGSEGV);

    expect_no_report();
}

static void await_watchdog(void)
{
    if (fork() == 0) {
        kill(getppid(), SIGABRT);
        _exit(0);
    }
    sleep(60);
}

Test(apply_failure, a_signal_from_another_process_kills_and_blames_no_entry)
{
    expect_signal(await_watchdog, SIGABRT);

    expect_no_report();
}

static void meet_unreadable_command(void)
{
    apply_progress.is_unreadable = true;
    apply_failure_report_unreadable();
}

Test(apply_failure, only_an_unreadable_command_is_blamed_for_a_fatal_error)
{
    cr_assert_eq(run_child(apply_failure_report_unreadable), 0);
    expect_no_report();

    cr_assert_eq(run_child(meet_unreadable_command), 0);
    expect_report();
}

Test(apply_failure, a_place_is_an_entry_and_a_position)
{
    static const char *const invalid[] = {"",      "7",    "7:",   ":1",  "0:1",
                                          "7:1:1", "-7:1", "7:-1", "x:1", "1e30:1"};
    struct apply_point point;

    for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
        cr_expect_eq(apply_failure_parse(invalid[i], &point, NULL), ERR_INVALID, "%s",
                     invalid[i]);
    }
    cr_assert_eq(apply_failure_parse("7:0", &point, NULL), 0);
    cr_expect(point.entry == 7 && point.position == 0);
}
