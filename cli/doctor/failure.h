/* Turns a failed request of kvctl doctor into a finding or a skipped check, so that a
 * missing answer never looks like a healthy one. */
#ifndef KVD_CLI_DOCTOR_FAILURE_H
#define KVD_CLI_DOCTOR_FAILURE_H

#include "cli/admin/sources.h"
#include "cli/doctor/findings.h"

struct failure {
    const char *subject; /* completes "cannot check" */
    struct err err;      /* code 0: nothing has failed */
    int grpc_code;       /* after ERR_REFUSED */
};

/* Whether a request has failed because of the cluster, as by a timeout. */
bool failure_is_fault(const struct failure *failure);

/* Records the error of the calling thread's last request. Of several, `failure` keeps the
 * first that is the cluster's fault. A method that the server lacks is no failure. */
void failure_record(struct failure *failure, const struct source *source,
                    const char *subject, const struct err *err);

/* Returns the response, or NULL after failure_record. */
const void *failure_call(struct failure *failure, struct source *source,
                         const char *subject, const struct client_method *method,
                         const ProtobufCMessage *request);

/* Adds a finding if the cluster is at fault. Any other failure, such as a missing
 * permission, is a skipped check. */
void failure_report(const struct failure *failure, const struct source *source,
                    struct findings *out);

#endif
