/* Merges several prefixes, the layers of a configuration, into one directory. The lowest
 * layer comes first. If paths collide, the file of the highest layer replaces the others.
 * Only the first prefix must have files. All are read at one revision.
 *
 *     const char *const prefixes[] = {"/base", "/app"};
 *     struct layers_choice choice = {.prefixes = prefixes, .n = 2};
 *     struct layers layers;
 *     int rc = layers_open(&layers, client, &choice, err);
 *
 *     rc = rc == 0 ? layers_read(&layers, on_file, owner, err) : rc;
 *     layers_close(&layers);
 *
 * A single prefix is also exported this way, as one layer. */
#ifndef KVD_CLI_FILES_LAYERS_H
#define KVD_CLI_FILES_LAYERS_H

#include <sys/types.h>

#include "cli/files/export.h"
#include "cli/files/file_digest.h"

#define LAYERS_MAX 16

struct layers_choice {
    const char *const *prefixes;
    size_t n;
    const char *release_id;  /* of the first prefix; NULL: the current one */
    int64_t rev;             /* 0: now */
    const struct host *host; /* selects the pointers; NULL: the default ones */
};

struct layer_file {
    struct slice path;
    size_t layer; /* index of its layer */
    size_t at;    /* private: index within that layer */
};

struct layers {
    struct export items[LAYERS_MAX]; /* an empty layer has n 0 */
    size_t n;
    int64_t rev;              /* of all reads; 0: nothing could be read */
    struct layer_file *files; /* the merged files, in path order */
    size_t n_files;
    uint64_t bytes;         /* their size, after layers_read */
    struct tree *directory; /* private: the source directory; NULL: the store */
};

/* Like export_open, leaves the fields valid after a failure until layers_close. The last
 * item is then the layer that failed. */
int layers_open(struct layers *layers, struct client *client,
                const struct layers_choice *choice, struct err *err);
void layers_close(struct layers *layers);

/* Opens a directory that layers_write created, as one layer with rev 0. */
int layers_open_folder(struct layers *layers, const char *folder, struct err *err);

struct layer_content {
    size_t i; /* index in layers->files */
    struct slice bytes;
    const uint8_t *hash; /* SHA-256 of bytes */
    mode_t mode;         /* before the umask */
};

/* Reads each merged file once, layer by layer. As with export_read, the files are
 * verified against the release only when this returns. */
typedef int (*layers_cb)(void *owner, const struct layer_content *content,
                         struct err *err);
int layers_read(struct layers *layers, layers_cb each, void *owner, struct err *err);

/* Computes the digest of the directory that would be written with this umask. Reads the
 * files only if the checksum is unknown. */
int layers_digest(struct layers *layers, mode_t umask, struct file_digest *digest,
                  struct err *err);
bool layers_digest_known(const struct layers *layers);

#endif
