#include "cli/doctor/failure.h"

#include <stdlib.h>
#include <string.h>

#include "api/status.h"
#include "base/mem.h"

bool failure_is_fault(const struct failure *failure)
{
    int code = failure->grpc_code;

    if (failure->err.code == ERR_REFUSED) {
        return code == GRPC_UNAVAILABLE || code == GRPC_DEADLINE_EXCEEDED ||
               code == GRPC_INTERNAL || code == GRPC_UNKNOWN || code == GRPC_DATA_LOSS;
    }
    return failure->err.code == ERR_TIMEOUT || failure->err.code == ERR_NETWORK;
}

void failure_record(struct failure *failure, const struct source *source,
                    const char *subject, const struct err *err)
{
    int code = err->code == ERR_REFUSED ? client_status_code(source->client) : GRPC_OK;

    if (code != GRPC_UNIMPLEMENTED && !failure_is_fault(failure)) {
        *failure = (struct failure){.subject = subject, .err = *err, .grpc_code = code};
    }
}

const void *failure_call(struct failure *failure, struct source *source,
                         const char *subject, const struct client_method *method,
                         const ProtobufCMessage *request)
{
    const void *reply = NULL;
    struct err err;

    if (source_call(source, method, request, &reply, &err) != 0) {
        failure_record(failure, source, subject, &err);
        return NULL;
    }
    return reply;
}

static void add_skipped(const struct failure *failure, struct findings *out)
{
    char *earlier = out->skipped;

    if (earlier != NULL && strstr(earlier, failure->subject) != NULL) {
        return; /* several members refuse it */
    }
    out->skipped =
        mem_printf("%s%scannot check %s: %s", earlier != NULL ? earlier : "",
                   earlier != NULL ? "; " : "", failure->subject, failure->err.text);
    free(earlier);
}

void failure_report(const struct failure *failure, const struct source *source,
                    struct findings *out)
{
    if (failure_is_fault(failure)) {
        findings_add(out, FINDING_REQUEST,
                     mem_printf("a request to %s for %s failed: %s", source->name,
                                failure->subject, failure->err.text));
    } else if (failure->err.code != 0) {
        add_skipped(failure, out);
        out->is_incomplete |= failure->grpc_code != GRPC_PERMISSION_DENIED;
    }
}
