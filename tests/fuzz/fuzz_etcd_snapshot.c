/* Any bytes as an etcd snapshot. Nothing crashes, a rejection has a message, and a file
 * that passes validation converts to a database that opens with the same state hash. */
#include <sys/mman.h>

#include "node/backup/etcd_snapshot.h"
#include "tests/fuzz/fuzz_store.h"

static void on_warning(void *owner, const char *text)
{
    CHECK(text[0] != '\0' && strchr(text, '\n') == NULL);
}

static void convert(const struct etcd_snapshot *snapshot,
                    const struct etcd_contents *validated)
{
    struct etcd_contents converted;
    struct fixture fx;

    fuzz_store_open(&fx);
    fixture_stop(&fx);
    strcpy(fx.path, "/state-2.db");
    CHECK(etcd_snapshot_read(snapshot, &fx.env, fx.path, &converted, &fx.err) == 0);
    CHECK(converted.state.hash == validated->state.hash);
    CHECK(fixture_try_open(&fx) == 0);
    CHECK(kv_state_hash(fx.kv) == validated->state.hash);
    for (int i = 0; i < 8; i++) {
        fixture_turn(&fx, 100); /* compaction removes what etcd had left */
    }
    CHECK(fx.n_fatal == 0);
    fuzz_store_close(&fx, true);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const struct etcd_snapshot snapshot = {.fd = memfd_create("snapshot", MFD_CLOEXEC),
                                           .name = "input",
                                           .skip_hash_check = true,
                                           .warn = on_warning};
    struct etcd_contents contents;
    struct err err = {0};
    int rc;

    CHECK(snapshot.fd >= 0 && write(snapshot.fd, bytes, len) == (ssize_t)len);
    rc = etcd_snapshot_read(&snapshot, NULL, NULL, &contents, &err);
    if (rc == 0) {
        convert(&snapshot, &contents);
    } else {
        CHECK(rc == ERR_INVALID && err.text[0] != '\0');
    }
    close(snapshot.fd);
    return 0;
}
