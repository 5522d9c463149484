/* The libkvd driver of the queue test (tests/lib/drivers.py). It knows only the commands
 * put and create, with the fields op, key, value and timeout.
 *
 *   producer ENDPOINTS USER PKI */
#include <jansson.h>
#include <kvd.h>
#include <stdio.h>

static int put(struct kvd_client *client, struct kvd_bytes key, struct kvd_bytes value,
               int64_t timeout_ms, int64_t *revision, struct kvd_error *err)
{
    struct kvd_put_options options = {.timeout_ms = timeout_ms};
    struct kvd_result *result;
    int rc = kvd_put(client, key, value, &options, &result, err);

    if (rc == 0) {
        *revision = result->revision;
        kvd_result_free(result);
    }
    return rc;
}

/* The revision is 0 if the key exists. */
static int create(struct kvd_client *client, struct kvd_bytes key, struct kvd_bytes value,
                  int64_t timeout_ms, int64_t *revision, struct kvd_error *err)
{
    struct kvd_txn *txn = kvd_txn_new();
    struct kvd_txn_result *result;
    int rc;

    kvd_txn_if(txn, (struct kvd_keys){.key = key}, KVD_IF_VERSION, KVD_EQUAL, 0);
    kvd_txn_put(txn, KVD_THEN, key, value, NULL);
    rc = kvd_txn_commit(client, txn, timeout_ms, &result, err);
    if (rc == 0) {
        *revision = result->succeeded ? result->revision : 0;
        kvd_txn_result_free(result);
    }
    kvd_txn_free(txn);
    return rc;
}

static json_t *run(struct kvd_client *client, json_t *command)
{
    const char *op;
    const char *key;
    const char *value;
    struct kvd_error err;
    int64_t revision = 0;
    int seconds;

    if (json_unpack(command, "{s:s, s:s, s:s, s:i}", "op", &op, "key", &key, "value",
                    &value, "timeout", &seconds) != 0) {
        return json_pack("{s:s, s:s}", "error", "usage", "text", "a field is missing");
    }
    if ((strcmp(op, "put") == 0 ? put : create)(client, kvd_str(key), kvd_str(value),
                                                (int64_t)seconds * 1000, &revision,
                                                &err) != 0) {
        return json_pack("{s:s, s:s}", "error", kvd_code_name(err.code), "text",
                         err.text);
    }
    return json_pack("{s:I}", "result", (json_int_t)revision);
}

int main(int argc, char **argv)
{
    struct kvd_options options = {.endpoints = argc > 1 ? argv[1] : ""};
    struct kvd_client *client;
    struct kvd_error err;
    json_t *command;

    if (kvd_open(&options, &client, &err) != 0) {
        fprintf(stderr, "producer: %s\n", err.text);
        return 1;
    }
    while ((command = json_loadf(stdin, JSON_DISABLE_EOF_CHECK, NULL)) != NULL) {
        json_t *answer = run(client, command);

        json_dumpf(answer, stdout, 0);
        putchar('\n');
        fflush(stdout);
        json_decref(answer);
        json_decref(command);
    }
    kvd_close(client);
    return 0;
}
