/* stderr is a pipe that is left unread for a while. */
#include "base/log_output.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/log.h"

#define LINES 4000 /* of 200 bytes: more than pipe and buffers hold */

static int reader;

static void start(void)
{
    int ends[2];

    cr_assert_eq(pipe(ends), 0);
    cr_assert_geq(dup2(ends[1], STDERR_FILENO), 0);
    close(ends[1]);
    reader = ends[0];
    log_output_start();
}

static double seconds(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

TestSuite(log_output, .init = start, .timeout = 20);

static void write_line(int number)
{
    char line[201];

    snprintf(line, sizeof(line), "%0199d\n", number);
    log_output(slice_of(line, 200));
}

/* Reads until the last text has arrived and the pipe is briefly idle. */
static size_t read_all(char *bytes, size_t room, const char *last)
{
    struct pollfd file = {.fd = reader, .events = POLLIN};
    size_t len = 0;

    bytes[0] = '\0';
    while (poll(&file, 1, strstr(bytes, last) != NULL ? 300 : 10000) > 0) {
        ssize_t n = read(reader, bytes + len, room - 1 - len);

        cr_assert_gt(n, 0);
        len += (size_t)n;
        bytes[len] = '\0';
    }
    return len;
}

Test(log_output, lines_are_written_in_order)
{
    static char bytes[100000];

    for (int i = 0; i < 100; i++) {
        write_line(i);
    }
    log_output_flush();
    cr_assert_eq(read_all(bytes, sizeof(bytes), "099\n"), 100 * 200);
    for (int i = 0; i < 100; i++) {
        cr_assert_eq(atoi(bytes + (size_t)i * 200 + 190), i);
    }
    cr_assert_eq(log_output_lost(), 0);
}

Test(log_output, a_blocked_reader_does_not_block_logging)
{
    static char bytes[LINES * 300];
    double began = seconds();
    const char *told;
    unsigned lost = 0;
    size_t n_lines = 0;

    for (int i = 0; i < LINES; i++) {
        write_line(i);
    }
    log_output_flush();
    cr_expect_lt(seconds() - began, 5, "it gives up after a second");
    cr_assert_gt(log_output_lost(), 0);
    read_all(bytes, sizeof(bytes), "\"lines\":");
    told = strstr(bytes, "\"lines\":");
    cr_assert_not_null(told);
    cr_assert_eq(sscanf(told, "\"lines\":%u", &lost), 1);
    cr_expect_eq(lost, log_output_lost());
    for (const char *at = strchr(bytes, '\n'); at != NULL; at = strchr(at + 1, '\n')) {
        n_lines++;
    }
    cr_expect_eq(n_lines + lost, LINES + 1, "including the loss report");
}
