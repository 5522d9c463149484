/* The keys of a prefix, or of the release that its pointer names, as files: one layer of
 * what layers.h writes to a folder. All is read at one revision. Of a prefix that has
 * releases only a whole one is taken: never the keys around it, because the pointer is
 * wrong, and never a part of one. */
#ifndef KVD_CLI_FILES_EXPORT_H
#define KVD_CLI_FILES_EXPORT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"
#include "cli/files/host.h"
#include "cli/files/release.h"
#include "cli/files/release_sum.h"

struct export_choice {
    const char *prefix;
    const char *release_id;  /* NULL: the current one */
    int64_t rev;             /* 0: now */
    const struct host *host; /* whose current one; NULL: that of all others */
    bool optional;           /* there may be neither keys nor a pointer: n is 0 then */
};

struct export
{
    struct client *client;    /* private */
    struct layout layout;     /* with the pointer that was chosen */
    struct slice base;        /* prefix of the keys */
    int64_t rev;              /* at which all is read; 0: nothing could be read */
    bool release;             /* they are a release */
    struct release_note note; /* of a release */
    struct slice sum;     /* of all files, as noted when it went live; len 0: not known */
    bool modes_lost;      /* any of the files may have been private */
    bool modified;        /* after export_read: the files do not match the manifest */
    bool beside_releases; /* they are plain keys; there are releases, but no pointer */
    struct slice *paths;  /* of all keys, without base */
    size_t n;
    size_t room;        /* private */
    int64_t oldest;     /* private: revision at which the first key was created */
    struct arena arena; /* private: of the paths */
};

/* Chooses the release and lists its keys. ERR_NOT_FOUND: there are none, or none that can
 * be taken as they are. Also then what was found out stays until the close. */
int export_open(struct export *ex, struct client *client,
                const struct export_choice *choice, struct err *err);
void export_close(struct export *ex);

/* ERR_NOT_FOUND for another reason why it cannot be taken, with what to do. what: "files
 * were deleted from". */
int export_refuse(const struct export *ex, const char *what, struct err *err);

/* Is it known what the files are, before they are read? */
bool export_sum_known(const struct export *ex);

/* Reads the files and calls back for paths[i], each once, in order. hash: SHA-256 of the
 * content. ERR_INVALID: they are not those that were released, which is known after the
 * last one. */
typedef int (*export_cb)(void *owner, size_t i, struct slice content, const uint8_t *hash,
                         struct err *err);
int export_read(struct export *ex, export_cb each, void *owner, struct err *err);

#endif
