/* Writes the filtered files of all layers to a directory. */
#ifndef KVD_CLI_FILTER_FILTER_FOLDER_H
#define KVD_CLI_FILTER_FILTER_FOLDER_H

#include "cli/files/layers.h"
#include "cli/filter/filter.h"

struct filter_written {
    size_t files;
    uint64_t bytes;
};

/* Drops each file whose output name is also produced by a higher layer, so that the rest
 * can be stored as one directory and filtered later. Returns ERR_INVALID as filter_write
 * does. */
int filter_choose(struct filter *filter, struct layers *layers, struct err *err);

/* Returns ERR_INVALID if a host could not write one layer with these sorted paths, before
 * or after filtering. Does not use the disk. */
int filter_check_names(struct filter *filter, const struct slice *paths, size_t n,
                       struct err *err);

/* Like layers_write, but filters each file. If output names collide, the highest layer
 * takes precedence: server.conf replaces a server.conf.kvt of a lower layer. A collision
 * within one layer returns ERR_INVALID. Other errors are those of layers_read and
 * filter_apply. On failure the directory is unchanged. */
int filter_write(struct filter *filter, struct layers *layers, const char *folder,
                 bool overwrite, struct filter_written *written, struct err *err);

#endif
