/* Reads a key through a context with libkvd (see readers.py). */
#include <kvd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void trace(void *owner, const char *line)
{
    (void)owner;
    (void)fprintf(stderr, "%s\n", line);
}

static void open_client(const char *name, struct kvd_client **client)
{
    struct kvd_options options = {.trace = trace};
    struct kvd_error err;

    kvd_close(*client);
    *client = NULL;
    if (kvd_connect(name, &options, client, &err) != 0) {
        printf("error %s\n", err.text);
        return;
    }
    printf("ok\n");
}

static void get(struct kvd_client *client, int64_t timeout_ms)
{
    struct kvd_get_options options = {.timeout_ms = timeout_ms};
    struct kvd_result *found;
    struct kvd_error err;

    if (kvd_get(client, kvd_key("key"), &options, &found, &err) != 0) {
        printf("error %s\n", err.text);
        return;
    }
    printf("ok %.*s\n", (int)found->kvs[0].value.len,
           (const char *)found->kvs[0].value.ptr);
    kvd_result_free(found);
}

int main(void)
{
    struct kvd_client *client = NULL;
    char line[4096];

    while (fgets(line, sizeof(line), stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (strncmp(line, "open ", strlen("open ")) == 0) {
            open_client(line + strlen("open "), &client);
        } else {
            get(client, strtol(line + strlen("get "), NULL, 10));
        }
        (void)fflush(stdout);
    }
    kvd_close(client);
    return 0;
}
