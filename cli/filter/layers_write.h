/* Writes the merged files of all layers to a directory, without filters. */
#ifndef KVD_CLI_FILTER_LAYERS_WRITE_H
#define KVD_CLI_FILTER_LAYERS_WRITE_H

#include "cli/files/layers.h"

/* Shows progress on a terminal. Fails if a file exists, unless overwrite is set. */
int layers_write(struct layers *layers, const char *folder, bool overwrite,
                 struct err *err);

#endif
