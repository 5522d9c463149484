/* Searches for prefixes through the first member that has a leader, and hashes the
 * releases that their pointers name. */
#include "cli/doctor/releases.h"

#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/doctor/checkup.h"
#include "cli/print/quote.h"
#include "cli/release/search.h"
#include "cli/release/verify.h"

struct checks {
    struct client *client;
    struct findings *findings;
};

static int judge_prefix(void *owner, const char *prefix, struct err *err)
{
    const struct checks *judging = owner;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    char *name = quote_unless_plain(slice_str(prefix));
    struct release_pointers pointers;
    int rc = release_pointers_read(&pointers, judging->client, prefix, 0, &arena, err);

    for (size_t i = 0; rc == 0 && i < pointers.n; i++) {
        struct slice id = pointers.items[i].name.id;

        if (id.len == 0) {
            rc = err_set(err, ERR_EXISTS, "the pointer names no release of this prefix");
        } else {
            rc = verify_id(judging->client, &pointers, id, &arena, err);
        }
        if (rc == ERR_EXISTS) {
            findings_add(
                judging->findings, FINDING_RELEASE,
                mem_printf("A live release of %s is damaged: %s", name, err->text));
            rc = 0;
        }
    }
    free(name);
    arena_close(&arena);
    return rc;
}

int releases_judge(const struct sources *sources, struct findings *out, struct err *err)
{
    for (size_t i = 0; i < sources->n; i++) {
        const struct checkup *checkup = sources->items[i].answer;

        if (checkup != NULL && checkup->status != NULL && checkup->status->leader != 0) {
            struct checks judging = {sources->items[i].client, out};

            return search_prefixes(judging.client, slice_str(""), judge_prefix, &judging,
                                   err);
        }
    }
    return err_set(err, ERR_NOT_FOUND, "no member reports a leader");
}
