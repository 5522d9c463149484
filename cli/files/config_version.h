/* One state of a configuration, as a host has it or is to have it: which files, of which
 * releases, and read when. */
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
    struct config_layer layers[LAYERS_MAX]; /* those that have files, the lowest first */
    size_t n;                               /* 0: not known */
    int64_t revision;                       /* at which they were read */
    bool known;                             /* the digest */
    struct file_digest digest;

    /* Hashes; empty if unknown. The first two are all inputs of a configuration. */
    char switches[RELEASE_SUM_TEXT]; /* of the layers and their pointers' revisions */
    char content[RELEASE_SUM_TEXT];  /* of the files and the output of their templates */
    char stored[RELEASE_SUM_TEXT];   /* of the files as released */
    bool settled;                    /* a program has completed a trial with it */
    bool verified; /* this process has compared or written the installed files */
};

/* What was found, as far as it was; without the digest. */
void config_version_take(struct config_version *version, const struct layers *layers);

/* What brought it: "/app/current 34\n" for each layer; NULL: one of them is no release,
 * and may change without a switch. To be freed. */
char *config_switches(const struct layers *layers);

/* The layer that is read from this base; NULL: none is. */
const struct config_layer *config_layer_of(const struct config_version *version,
                                           const char *base);

/* Has it a layer with another base than those of `other`? */
bool config_differs(const struct config_version *version,
                    const struct config_version *other);
bool config_same_layers(const struct config_version *version,
                        const struct config_version *other);
bool config_same_files(const struct config_version *version,
                       const struct config_version *other);

/* What is different in it, for people: the ids of releases, or "revision 34" for other
 * keys. To be freed. */
char *config_name(const struct config_version *version,
                  const struct config_version *other);

/* The ids of its releases, with blanks in between; "": there are none. To be freed. */
char *config_ids(const struct config_version *version);

/* The layer that is read from this prefix or one of its releases; NULL: none is. */
const struct config_layer *config_layer_under(const struct config_version *version,
                                              const char *prefix);

/* The id of the release of a prefix; len 0: there is none. */
struct slice config_release_id(const struct config_version *version, const char *prefix);

/* "2 files from /app/releases/v1/, revision 34", a line for each layer: as it is noted
 * beside a folder. To be freed. */
char *config_note(const struct config_version *version);

/* Back; the digest stays as it is. A line of another form says nothing. */
void config_note_take(struct config_version *version, char *note);

#endif
