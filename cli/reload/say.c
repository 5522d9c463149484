/* Sentences for who looks at the log of a host, and the report for who releases. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/print/quote.h"
#include "cli/reload/reload_parts.h"

#define PATH_SHOWN 200

void say_state(struct reload *r, enum host_state state,
               const struct config_version *wanted, const char *why)
{
    r->reported = state;
    hosts_report_say(r->report, state, &r->place.now, wanted, why);
}

void say_edited(struct reload *r)
{
    char *path = edited_take(r->edited);
    char *shown = path != NULL ? plain_text(slice_str(path), PATH_SHOWN) : NULL;

    if (shown != NULL) {
        char *why = mem_printf("%s was edited locally", shown);

        fprintf(stderr, "%s in %s was edited locally; the next release replaces it.\n",
                shown, r->place.swap.folder);
        if (r->reported == HOST_RUNS) { /* else there is something worse to tell */
            say_state(r, HOST_RUNS, &r->place.now, why);
        }
        free(why);
    }
    free(shown);
    free(path);
}

void say_old_one(const char *format, const struct config_version *new,
                 const struct config_version *old, const char *why)
{
    char *new_name = config_name(new, old);
    char *old_name = config_name(old, new);

    fprintf(stderr, format, new_name, old_name, why);
    free(new_name);
    free(old_name);
}

void say_new_one(const struct reload *r)
{
    const struct config_version *now = &r->place.now;
    char *bases = mem_strdup("");
    size_t files = 0;

    for (size_t i = 0; i < now->n; i++) {
        char *base =
            plain_text(slice_str(now->layers[i].base), sizeof(now->layers[i].base));
        char *before = bases;

        bases = mem_printf("%s%s%s", before, i > 0 ? ", " : "", base);
        files += now->layers[i].files;
        free(before);
        free(base);
    }
    fprintf(stderr, "%s: %zu key%s under %s, revision %" PRId64 ".\n",
            r->good ? "New configuration" : "Configuration", files, files == 1 ? "" : "s",
            bases, now->revision);
    free(bases);
}
