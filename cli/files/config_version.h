/* One version of a configuration, installed or pending: its files, their releases and the
 * revision at which they were read. */
#ifndef KVD_CLI_FILES_CONFIG_VERSION_H
#define KVD_CLI_FILES_CONFIG_VERSION_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/files/layers.h"

struct config_layer {
    char base[1024]; /* prefix of the keys */
    size_t files;
};

struct config_version {
    struct config_layer layers[LAYERS_MAX]; /* non-empty layers, lowest first */
    size_t n;                               /* 0: unknown */
    int64_t revision;                       /* at which the layers were read */
    bool known;                             /* digest is valid */
    struct file_digest digest;

    /* Hashes; empty if unknown. The first two are all inputs of a configuration. */
    char switches[RELEASE_SUM_TEXT]; /* of the layers and their pointers' revisions */
    char content[RELEASE_SUM_TEXT];  /* of the files and the output of their templates */
    char stored[RELEASE_SUM_TEXT];   /* of the files as released */
    bool settled;                    /* a program has completed a trial with it */
    bool verified; /* this process has compared or written the installed files */
};

/* Records the layers that were read, even after a failure. Does not set the digest. */
void config_version_from_layers(struct config_version *version,
                                const struct layers *layers);

/* Returns an allocated text with each layer's pointer and its revision, such as
 * "/app/current 34\n". Returns NULL if a layer is not a release and can therefore change
 * without a switch. */
char *config_switches(const struct layers *layers);

/* Returns the layer with this base, or NULL. */
const struct config_layer *config_layer_of(const struct config_version *version,
                                           const char *base);

/* Returns whether version has a layer whose base other lacks. */
bool config_differs(const struct config_version *version,
                    const struct config_version *other);
bool config_same_layers(const struct config_version *version,
                        const struct config_version *other);
bool config_same_files(const struct config_version *version,
                       const struct config_version *other);

/* Returns whether a failure to read `wanted` means only that the releases of `now` were
 * modified or deleted in the cluster. */
bool config_is_damaged(const struct config_version *wanted,
                       const struct config_version *now, int code);

/* Returns an allocated name for messages: the IDs of the releases that other lacks, or
 * "revision 34" for plain keys. */
char *config_name(const struct config_version *version,
                  const struct config_version *other);

/* Returns the release IDs, allocated and separated by spaces; "" if there are none. */
char *config_ids(const struct config_version *version);

/* Returns the layer read from this prefix or one of its releases, or NULL. */
const struct config_layer *config_layer_under(const struct config_version *version,
                                              const char *prefix);

/* Returns the ID of the prefix's release; len 0 if there is none. */
struct slice config_release_id(const struct config_version *version, const char *prefix);

/* Returns the allocated note that is stored beside a directory, with one line per layer:
 * "2 files from /app/releases/v1/, revision 34". */
char *config_note(const struct config_version *version);

/* Parses and frees a note. Leaves the digest unchanged and ignores unknown lines. */
void config_note_parse(struct config_version *version, char *note);

#endif
