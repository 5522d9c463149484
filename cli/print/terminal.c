/* Replaces stdout and stderr with filtering streams. A multibyte character that is split
 * across writes is buffered until the next write. */
#include "cli/print/terminal.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "cli/print/quote.h"

#define RUNE_MAX 4 /* maximum bytes per character */

struct guard {
    FILE *out;
    char partial[RUNE_MAX]; /* an incomplete character */
    size_t n_partial;
};

static struct guard stdout_guard; /* out is NULL while stdout is not filtered */

static size_t rune_size(uint8_t first)
{
    return first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : first >= 0xc0 ? 2 : 1;
}

/* Returns the length of the incomplete character at the end, or 0. */
static size_t partial_at_end(const char *bytes, size_t n)
{
    for (size_t back = 1; back < RUNE_MAX && back <= n; back++) {
        uint8_t byte = (uint8_t)bytes[n - back];

        if ((byte & 0xc0) != 0x80) {
            return rune_size(byte) > back ? back : 0;
        }
    }
    return 0;
}

static ssize_t write_guarded(void *cookie, const char *bytes, size_t n)
{
    struct guard *guard = cookie;
    size_t used = 0;

    while (guard->n_partial > 0 && used < n) {
        guard->partial[guard->n_partial++] = bytes[used++];
        if (guard->n_partial == RUNE_MAX ||
            partial_at_end(guard->partial, guard->n_partial) == 0) {
            quote_write_lines(guard->out, slice_of(guard->partial, guard->n_partial));
            guard->n_partial = 0;
        }
    }
    if (used < n) {
        guard->n_partial = partial_at_end(bytes + used, n - used);
        memcpy(guard->partial, bytes + n - guard->n_partial, guard->n_partial);
        quote_write_lines(guard->out,
                          slice_of(bytes + used, n - used - guard->n_partial));
    }
    return fflush(guard->out) == 0 && ferror(guard->out) == 0 ? (ssize_t)n : 0;
}

/* No command ends because the reader of its messages has exited. */
static ssize_t write_messages(void *cookie, const char *bytes, size_t n)
{
    sigset_t pipes, before;
    ssize_t written;

    sigemptyset(&pipes);
    sigaddset(&pipes, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &pipes, &before);
    written = write_guarded(cookie, bytes, n);
    if (written == 0) {
        sigtimedwait(&pipes, NULL, &(struct timespec){0});
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return (ssize_t)n;
}

static FILE *guard_open(struct guard *guard, FILE *out, cookie_write_function_t *filter,
                        int buffering)
{
    FILE *guarded = fopencookie(guard, "w", (cookie_io_functions_t){.write = filter});

    CHECK(guarded != NULL);
    guard->out = out;
    setvbuf(guarded, NULL, buffering, 0);
    return guarded;
}

void terminal_guard(void)
{
    if (isatty(STDOUT_FILENO)) {
        stdout = guard_open(&stdout_guard, stdout, write_guarded, _IOLBF);
    }
}

void terminal_guard_stderr(void)
{
    static struct guard guard;
    static char buffer[BUFSIZ];

    setvbuf(stderr, buffer, _IOFBF, sizeof(buffer)); /* one write for each message */
    stderr = guard_open(&guard, stderr, write_messages, _IONBF);
}

void terminal_control(const char *sequence)
{
    dprintf(STDERR_FILENO, "%s", sequence);
}

void terminal_style(const char *sequence)
{
    if (stdout_guard.out == NULL) {
        fputs(sequence, stdout);
        return;
    }
    fflush(stdout);
    fputs(sequence, stdout_guard.out);
    fflush(stdout_guard.out); /* or the old style would apply to a message on stderr */
}
