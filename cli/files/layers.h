/* Several prefixes as one folder: the layers of a configuration, the lowest first. Of
 * files with the same path that of the highest layer counts, whole. Only the first prefix
 * must have any. All of them are read at one revision.
 *
 *     const char *const prefixes[] = {"/base", "/app"};
 *     struct layers_choice choice = {.prefixes = prefixes, .n = 2};
 *     struct layers layers;
 *     int rc = layers_open(&layers, client, &choice, err);
 *
 *     rc = rc == 0 ? layers_read(&layers, on_file, owner, err) : rc;
 *     layers_close(&layers);
 *
 * One prefix is one layer: there is no other way to write the keys of one to a folder. */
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
    const struct host *host; /* whose current ones; NULL: those of all others */
};

struct layer_file {
    struct slice path;
    size_t layer; /* whose file it is */
    size_t at;    /* private: its number there */
};

struct layers {
    struct export items[LAYERS_MAX]; /* those without keys have n 0 */
    size_t n;
    int64_t rev;              /* at which all is read; 0: nothing could be read */
    struct layer_file *files; /* those that count, in the order of their paths */
    size_t n_files;
    uint64_t bytes;    /* of these, once they were read */
    struct tree *kept; /* private: where they are read from, if not from the store */
};

/* As export_open: after a failure, too, what was found out stays until the close. The
 * last one of the items is what failed. */
int layers_open(struct layers *layers, struct client *client,
                const struct layers_choice *choice, struct err *err);
void layers_close(struct layers *layers);

/* The same out of a folder that layers_write has made: one layer, rev is 0. */
int layers_open_folder(struct layers *layers, const char *folder, struct err *err);

struct layer_content {
    size_t i; /* of layers->files */
    struct slice bytes;
    const uint8_t *hash; /* SHA-256 of them */
    mode_t mode;         /* less the umask */
};

/* Reads the files that count, each once, layer by layer. As export_read: whether they are
 * what was released is known only when this returns. */
typedef int (*layers_cb)(void *owner, const struct layer_content *content,
                         struct err *err);
int layers_read(struct layers *layers, layers_cb each, void *owner, struct err *err);

/* What a folder's digest will be when they are written with this umask. Reads them only
 * when it is not known without. */
int layers_digest(struct layers *layers, mode_t umask, struct file_digest *digest,
                  struct err *err);
bool layers_digest_known(const struct layers *layers);

#endif
