#include "cli/history/restore_notes.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/check.h"
#include "cli/print/quote.h"

#define KEYS_STORED 10

static void write_revoked(FILE *out, const struct restore_key *keys, size_t n)
{
    fputs("These keys stay revoked, because the log archive has their revocation. To "
          "admit such a client again, create a token with kvctl invite --user NAME, and "
          "run kvctl login TOKEN --force on its host:\n",
          out);
    for (size_t i = 0; i < n; i++) {
        char *user = quote_unless_plain(slice_str(keys[i].user));
        char *host = quote_unless_plain(slice_str(keys[i].host));

        fprintf(out, "  %016" PRIx64 "  %s  %s\n", keys[i].id, user, host);
        free(user);
        free(host);
    }
}

char *restore_notes_make(const struct restore_result *result, FILE *long_list)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);

    CHECK(out != NULL);
    if (result->closed.n > 0) {
        fprintf(out,
                "Leases closed because they held or awaited a lock: %zu. Their tokens "
                "fail fences, and their locks pass on when they expire, within %" PRId64
                " s of the cluster's start.\n",
                result->closed.n, result->closed.ttl_max);
    }
    if (result->n_revoked > KEYS_STORED) {
        write_revoked(long_list, result->revoked, result->n_revoked);
        fprintf(out,
                "%zu keys stay revoked; the restore has listed them on standard error.\n",
                result->n_revoked);
    } else if (result->n_revoked > 0) {
        write_revoked(out, result->revoked, result->n_revoked);
    }
    if (result->unsearched != NULL) {
        quote_write_lines(out, slice_str(result->unsearched));
    }
    (void)fclose(out);
    return text;
}
