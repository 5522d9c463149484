/* Acquires one lock with libkvd for each line of its input, answers "held", and keeps
 * them all until the input ends. Usage: holder ENDPOINTS TTL_SECONDS */
#include <kvd.h>
#include <stdio.h>
#include <stdlib.h>

int main(int argc, char **argv)
{
    struct kvd_client *client;
    struct kvd_error err;
    char name[256];

    if (argc != 3) {
        fprintf(stderr, "usage: holder ENDPOINTS TTL_SECONDS\n");
        return EXIT_FAILURE;
    }
    if (kvd_open(&(struct kvd_options){.endpoints = argv[1]}, &client, &err) != 0) {
        fprintf(stderr, "holder: %s\n", err.text);
        return EXIT_FAILURE;
    }
    while (scanf("%255s", name) == 1) {
        struct kvd_lock_options options = {.ttl_s = strtol(argv[2], NULL, 10)};
        struct kvd_lock *lock;

        if (kvd_lock_acquire(client, kvd_str(name), &options, &lock, &err) != 0) {
            fprintf(stderr, "holder: %s\n", err.text);
            return EXIT_FAILURE;
        }
        puts("held");
        fflush(stdout);
    }
    return EXIT_SUCCESS;
}
