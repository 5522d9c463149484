/* A reference-counted configuration in memory. */
#ifndef KVD_CLI_FILES_MEMORY_FILES_H
#define KVD_CLI_FILES_MEMORY_FILES_H

#include "cli/files/config_version.h"
#include "cli/lib/kvd.h"

/* Reads the files and sets the digest of version, whose layers must be set. The result
 * has one reference, which kvd_files_free releases. Returns ERR_TOO_BIG or an error of
 * layers_read. */
int memory_files_load(struct layers *layers, struct config_version *version,
                      struct kvd_files **out, struct err *err);

/* Reads the files of this version from a directory. Returns ERR_INVALID or ERR_IO. */
int memory_files_read(const char *folder, const struct config_version *version,
                      struct kvd_files **out, struct err *err);

/* Writes the files to a new directory. */
int memory_files_write(const struct kvd_files *files, const char *folder,
                       struct err *err);

struct kvd_files *memory_files_retain(struct kvd_files *files);

#endif
