/* A configuration in memory, which lives as long as somebody holds it. */
#ifndef KVD_CLI_FILES_MEMORY_FILES_H
#define KVD_CLI_FILES_MEMORY_FILES_H

#include "cli/files/config_version.h"
#include "cli/lib/kvd.h"

/* Reads them, and digests them into the version, whose layers are known. All are held
 * once: kvd_files_free lets go. ERR_TOO_BIG; else as layers_read fails. */
int held_files_load(struct layers *layers, struct config_version *version,
                    struct kvd_files **out, struct err *err);

/* Out of a folder, which is of this version. ERR_INVALID, ERR_IO. */
int held_files_read(const char *folder, const struct config_version *version,
                    struct kvd_files **out, struct err *err);

/* To a folder that is new. */
int held_files_write(const struct kvd_files *files, const char *folder, struct err *err);

struct kvd_files *held_files_again(struct kvd_files *files);

#endif
