/* Collects the reasons why the servers of one round yielded no link. */
#include <stdio.h>
#include <string.h>

#include "cli/lib/io.h"

static void append_text(struct err *all, const char *text)
{
    size_t len = strlen(all->text);

    snprintf(all->text + len, sizeof(all->text) - len, "%s", text);
}

void io_failure_add(struct io_failure *all, const struct endpoint *ep,
                    const struct io_failure *why)
{
    append_text(&all->err, all->err.text[0] != '\0' ? "; " : "");
    append_text(&all->err, ep->text);
    append_text(&all->err, ": ");
    append_text(&all->err, why->err.text);
    if (!all->final && (why->final || why->passing || !all->passing)) {
        all->err.code = why->err.code;
        all->grpc_code = why->grpc_code;
        all->passing = why->passing;
        all->final = why->final;
    }
}
