#include "cli/cmd/recover_siblings.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void recover_siblings_add(struct recover_siblings *siblings, const char *prefix,
                          struct slice key, bool loses_value)
{
    size_t len = strlen(prefix);

    if (len > 0 && prefix[len - 1] != '/' && key.len > len) {
        siblings->is_folder |= key.ptr[len] == '/';
        siblings->n_lost += key.ptr[len] != '/' && loses_value;
    }
}

void recover_siblings_warn(const struct recover_siblings *siblings)
{
    if (siblings->is_folder && siblings->n_lost > 0) {
        fprintf(stderr,
                "warning: the prefix does not end with a slash, so this also overwrites "
                "or deletes %" PRIu64 " key%s outside its folder; add a slash to recover "
                "only the folder\n",
                siblings->n_lost, siblings->n_lost == 1 ? "" : "s");
    }
}
