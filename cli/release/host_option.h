/* The --name and --label options, which identify a host for release targeting. */
#ifndef KVD_CLI_RELEASE_HOST_OPTION_H
#define KVD_CLI_RELEASE_HOST_OPTION_H

#include "cli/files/host.h"
#include "cli/option.h"

/* If name is NULL, uses this machine's host name. The labels must outlive the host.
 * Returns ERR_INVALID for an invalid name or label. */
int host_option_take(const char *name, const struct option_texts *labels,
                     struct arena *arena, struct host *host, struct err *err);

#endif
