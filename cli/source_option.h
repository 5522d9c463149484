/* The --from options, which name a second cluster to read from. */
#ifndef KVD_CLI_SOURCE_OPTION_H
#define KVD_CLI_SOURCE_OPTION_H

#include "cli/session.h"

struct source_options {
    const char *from;
    const char *context;
    const char *user;
    const char *cacert;
    const char *cert;
    const char *key;
    bool skip_verify;
};

/* Option rows for a struct with the member `struct source_options source`. */
/* clang-format off */
#define SOURCE_SPECS(type)                                                               \
    {"from", 0, OPTION_TEXT, offsetof(type, source.from), "LIST",                        \
     "comma-separated endpoints of the source cluster"},                                 \
    {"from-context", 0, OPTION_TEXT, offsetof(type, source.context), "CONTEXT",          \
     "context of the source cluster; the other --from options take precedence"},         \
    {"from-user", 0, OPTION_TEXT, offsetof(type, source.user), "NAME",                   \
     "user at the source; the password is read from KVCTL_FROM_PASSWORD or a prompt"},   \
    {"from-cacert", 0, OPTION_TEXT, offsetof(type, source.cacert), "FILE",               \
     "CA certificates for verifying the source"},                                        \
    {"from-cert", 0, OPTION_TEXT, offsetof(type, source.cert), "FILE",                   \
     "client certificate for the source"},                                               \
    {"from-key", 0, OPTION_TEXT, offsetof(type, source.key), "FILE",                     \
     "private key for --from-cert"},                                                     \
    {"from-insecure-skip-tls-verify", 0, OPTION_FLAG,                                    \
     offsetof(type, source.skip_verify), NULL,                                           \
     "do not verify the source's certificate; for testing only"}
/* clang-format on */

/* Is a source named, by --from or --from-context? */
bool source_option_given(const struct source_options *options);

/* Opens a session for the source cluster; close it after a failure too. Without a source
 * the session stays unconfigured, and the other options are an error. */
int source_option_open(struct session *source, const struct session *session,
                       const struct source_options *options, struct err *err);

#endif
