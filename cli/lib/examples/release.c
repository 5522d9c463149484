/* Follows the configuration releases that kvctl import creates. Prints the port in each
 * release's server.ini, and refuses a release that has none.
 *
 *   release PREFIX SECONDS [BACKUP]
 *
 * For example, after kvctl login: release /app/config 60 */
#include <kvd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Runs on a library thread. Other threads keep using the files that they hold. */
static int accept_release(void *owner, const struct kvd_files *files,
                          struct kvd_error *why)
{
    struct kvd_bytes server = kvd_files_get(files, "server.ini");

    (void)owner;
    if (server.ptr == NULL || strncmp(server.ptr, "port=", 5) != 0 ||
        atoi((const char *)server.ptr + 5) <= 0) {
        snprintf(why->text, sizeof(why->text), "there is no port in server.ini");
        return -1;
    }
    printf("%s: %s", files->release, (const char *)server.ptr);
    if (files->age_ms > 0) {
        printf("from the backup\n");
    }
    fflush(stdout);
    return 0;
}

static void print_message(void *owner, const char *text)
{
    (void)owner;
    fprintf(stderr, "%s\n", text);
}

int main(int argc, char **argv)
{
    struct kvd_config_options followed = {.accept = accept_release, .say = print_message};
    const char *prefix = argc >= 3 ? argv[1] : NULL;
    struct kvd_client *client = NULL;
    struct kvd_config *config;
    struct kvd_files *files;
    struct kvd_error err;

    if (prefix == NULL) {
        fprintf(stderr, "usage: release PREFIX SECONDS [BACKUP]\n");
        return 2;
    }
    followed.prefixes = &prefix;
    followed.n_prefixes = 1;
    followed.backup = argv[3];
    if (kvd_connect(NULL, NULL, &client, &err) != 0 ||
        kvd_config_open(client, &followed, &config, &err) != 0) {
        fprintf(stderr, "release: %s\n", err.text);
        kvd_close(client);
        return 1;
    }
    sleep((unsigned)atoi(argv[2]));
    files = kvd_config_files(config); /* unchanged until it is freed */
    printf("%zu files of %s\n", files->n_files, files->release);
    kvd_files_free(files);
    kvd_config_close(config);
    kvd_close(client);
    return 0;
}
