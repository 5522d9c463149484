#include "cli/release/host_option.h"

#include <limits.h>
#include <unistd.h>

int host_option_take(const char *name, const struct option_texts *labels,
                     struct arena *arena, struct host *host, struct err *err)
{
    char own[HOST_NAME_MAX + 1] = "";

    gethostname(own, sizeof(own) - 1);
    *host = (struct host){.name = name != NULL ? name : arena_text(arena, own),
                          .labels = labels->items,
                          .n_labels = labels->n};
    if (!host_word_valid(host->name)) {
        return err_set(err, ERR_INVALID,
                       "--name \"%s\": expected one word, such as a host name",
                       host->name);
    }
    for (size_t i = 0; i < host->n_labels; i++) {
        if (!host_word_valid(host->labels[i])) {
            return err_set(err, ERR_INVALID,
                           "--label \"%s\": expected one word, such as canary",
                           host->labels[i]);
        }
    }
    return 0;
}
