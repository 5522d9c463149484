/* Runs a fuzz target without libFuzzer: on each corpus input, then on mutations for a
 * given time. A seed determines the inputs. make check uses it because it shares the unit
 * tests' objects; make fuzz searches deeper. To reproduce a finding, pass its file.
 *
 *     fuzz_NAME DIRECTORY MILLISECONDS | fuzz_NAME FILE */
#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fuzz.h"

#define INPUT_MAX  4096
#define INPUTS_MAX 4096
#define CHANGES    4

struct input {
    size_t len;
    uint8_t bytes[INPUT_MAX];
};

static struct input *inputs[INPUTS_MAX];
static size_t n_inputs;
static struct input now; /* what runs */
static uint64_t state = 1;

static size_t draw(size_t n)
{
    CHECK(n > 0);
    state = state * 6364136223846793005u + 1442695040888963407u;
    return (size_t)(state >> 33) % n;
}

/* Signal handler: sanitizers and CHECK both abort. */
static void keep_input(int number)
{
    static const char text[] = "repeat with this program and build/fuzz-found\n";
    int file = open("build/fuzz-found", O_WRONLY | O_CREAT | O_TRUNC, 0644);

    if (file >= 0 && write(file, now.bytes, now.len) == (ssize_t)now.len) {
        (void)!write(STDERR_FILENO, text, sizeof(text) - 1);
    }
    signal(number, SIG_DFL);
    raise(number);
}

static void run(void)
{
    /* Uses a copy of the exact length, so that an overrun is detected. */
    uint8_t *bytes = malloc(now.len + (now.len == 0));

    CHECK(bytes != NULL);
    memcpy(bytes, now.bytes, now.len);
    LLVMFuzzerTestOneInput(bytes, now.len);
    free(bytes);
}

static bool read_input(const char *path, struct input *input)
{
    FILE *file = fopen(path, "rb");

    if (file == NULL) {
        return false;
    }
    input->len = fread(input->bytes, 1, INPUT_MAX, file);
    fclose(file);
    return true;
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

static void read_folder(const char *folder)
{
    struct dirent **names = NULL;
    int n = scandir(folder, &names, NULL, by_name);

    for (int i = 0; i < n; i++) {
        char path[1024];

        snprintf(path, sizeof(path), "%s/%s", folder, names[i]->d_name);
        free(names[i]);
        if (path[strlen(path) - 1] != '.' && n_inputs < INPUTS_MAX) {
            inputs[n_inputs] = calloc(1, sizeof(struct input));
            CHECK(inputs[n_inputs] != NULL && read_input(path, inputs[n_inputs]));
            n_inputs++;
        }
    }
    free(names);
}

/* Changes or deletes some bytes, or splices in the end of another input. */
static void change(void)
{
    const struct input *other = inputs[draw(n_inputs)];
    size_t at = draw(now.len + 1);
    size_t len = draw(16);

    switch (draw(4)) {
    case 0:
    case 1:
        if (at < now.len) {
            now.bytes[at] = (uint8_t)draw(256);
        }
        break;
    case 2:
        len = len < now.len - at ? len : now.len - at;
        memmove(now.bytes + at, now.bytes + at + len, now.len - at - len);
        now.len -= len;
        break;
    default:
        if (at < other->len) {
            memcpy(now.bytes + at, other->bytes + at, other->len - at);
            now.len = other->len;
        }
    }
}

static int64_t now_ms(void)
{
    struct timespec time;

    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

int main(int argc, char **argv)
{
    int64_t until_ms;
    size_t n = 0;

    signal(SIGABRT, keep_input);
    if (argc == 2 && read_input(argv[1], &now)) {
        run();
        return 0;
    }
    if (argc != 3) {
        fprintf(stderr, "usage: %s FOLDER MILLISECONDS | FILE\n", argv[0]);
        return 2;
    }
    read_folder(argv[1]);
    inputs[n_inputs] = calloc(1, sizeof(struct input));
    CHECK(inputs[n_inputs++] != NULL);
    until_ms = now_ms() + atol(argv[2]);
    for (; n < n_inputs; n++) {
        now = *inputs[n];
        run();
    }
    for (; now_ms() < until_ms; n++) {
        now = *inputs[draw(n_inputs)];
        for (size_t i = draw(CHANGES) + 1; i > 0; i--) {
            change();
        }
        run();
    }
    printf("%zu inputs, %zu of them kept ones\n", n, n_inputs);
    for (size_t i = 0; i < n_inputs; i++) {
        free(inputs[i]);
    }
    return 0;
}
