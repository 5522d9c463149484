/* The descriptors, directory, signals and process group that a child starts with. */
#include "node/os/spawn.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"

static char output[16384];
static pid_t child, child_group;

/* Runs a program without input, and collects both of its output streams. */
static void run(const char *const *argv, struct spawn_options options)
{
    struct spawn_redirect redirects[] = {{STDOUT_FILENO, 0},
                                         {STDERR_FILENO, STDOUT_FILENO},
                                         {STDIN_FILENO, SPAWN_DEV_NULL}};
    int ends[2];
    int status;
    FILE *from;

    cr_assert_eq(pipe2(ends, O_CLOEXEC), 0);
    redirects[0].from = ends[1];
    options.redirects = redirects;
    options.n_redirects = ARRAY_LEN(redirects);
    cr_assert_eq(spawn_process(&child, argv[0], argv, &options), 0);
    child_group = getpgid(child);
    close(ends[1]);
    from = fdopen(ends[0], "r");
    output[fread(output, 1, sizeof(output) - 1, from)] = '\0';
    fclose(from);
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert_eq(status, 0, "%s", output);
}

/* Whether a signal set of /proc/PID/status, in output, contains the signal. */
static bool lists(const char *field, int number)
{
    const char *line = strstr(output, field);

    cr_assert_not_null(line);
    return (strtoull(line + strlen(field), NULL, 16) >> (number - 1) & 1) != 0;
}

Test(spawn, redirects_apply_in_order_and_the_directory_changes)
{
    const char *const argv[] = {"/bin/sh", "-c",
                                "cat && readlink /proc/self/fd/0 && pwd >&2", NULL};

    run(argv, (struct spawn_options){.directory = "/dev"});
    cr_assert_str_eq(output, "/dev/null\n/dev\n");
}

Test(spawn, signals_and_the_process_group_follow_the_options)
{
    const char *const argv[] = {"/bin/cat", "/proc/self/status", NULL};
    sigset_t usr1, usr2;

    sigemptyset(&usr1);
    sigaddset(&usr1, SIGUSR1);
    sigemptyset(&usr2);
    sigaddset(&usr2, SIGUSR2);
    pthread_sigmask(SIG_BLOCK, &usr1, NULL);
    signal(SIGUSR2, SIG_IGN);

    run(argv, (struct spawn_options){0});
    cr_expect_not(lists("SigBlk:", SIGUSR1));
    cr_expect(lists("SigIgn:", SIGUSR2));
    cr_expect_eq(child_group, getpgrp());

    run(argv,
        (struct spawn_options){.blocked = &usr1, .defaults = &usr2, .own_group = true});
    cr_expect(lists("SigBlk:", SIGUSR1));
    cr_expect_not(lists("SigIgn:", SIGUSR2));
    cr_expect_eq(child_group, child);
}

Test(spawn, a_failed_start_returns_its_cause)
{
    const char *const argv[] = {"/bin/true", NULL};
    const struct spawn_redirect invalid = {STDOUT_FILENO, -1};
    struct spawn_options options = {0};

    cr_expect_eq(spawn_process(&child, "/no/such/program", argv, &options), ENOENT);
    options = (struct spawn_options){.directory = "/dev/null"};
    cr_expect_eq(spawn_process(&child, argv[0], argv, &options), ENOTDIR);
    options = (struct spawn_options){.redirects = &invalid, .n_redirects = 1};
    cr_expect_eq(spawn_process(&child, argv[0], argv, &options), EBADF);
}
