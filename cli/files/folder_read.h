/* A folder as a list of files: what import stores. Paths are relative, with slashes, in
 * the order of bytes, which is the order of keys. Only regular files count; empty folders
 * leave no trace.
 *
 * Kubernetes mounts a ConfigMap or a Secret as symbolic links into a folder that it
 * replaces as a whole (..data): of such a folder the files of one moment are taken. */
#ifndef KVD_CLI_FILES_FOLDER_READ_H
#define KVD_CLI_FILES_FOLDER_READ_H

#include <stdbool.h>
#include <stdint.h>

#include <sys/types.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"

struct tree_file {
    const char *path;
    uint64_t size;
    int64_t changed_ns; /* since 1970 */
    mode_t mode;        /* permissions */
    bool executable;
    bool private; /* not every user may read it */
};

struct tree {
    struct tree_file *files;
    size_t n;
    uint64_t bytes;     /* of all files */
    size_t n_git;       /* folders and files called .git that were left out */
    int root;           /* private: descriptor of the folder */
    const char *name;   /* of the folder, for messages */
    struct arena arena; /* private */
};

enum tree_flag {
    TREE_FOLLOW = 1, /* symbolic links count as what they point to */
    TREE_NO_GIT = 2, /* what git keeps for itself is left out */
};

/* Lists the folder; nothing is read yet. Symbolic links that are not followed are
 * refused, as are devices, pipes and sockets. ERR_INVALID or ERR_IO with the path. */
int tree_open(struct tree *tree, const char *folder, unsigned flags, struct err *err);
void tree_close(struct tree *tree);

/* "conf/server.ini", for messages: quoted if it must be. To be freed. */
char *tree_path_text(const struct tree *tree, const char *path);

/* The content of a file. ERR_INVALID when it is not as long as it was when listed. */
int tree_read(const struct tree *tree, const struct tree_file *file, struct arena *arena,
              struct slice *content, struct err *err);

/* ERR_INVALID: it is not what it was. */
int tree_read_changed(const struct tree *tree, const struct tree_file *file,
                      struct err *err);

#endif
