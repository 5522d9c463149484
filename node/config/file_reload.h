/* The reload rules for every file that a running member reads again: TLS files, the OIDC
 * issuers file, key files and the configuration file.
 *
 * Once per FILE_RELOAD_CHECK_MS, a worker calls file_reload_begin. If that returns true,
 * it parses all files of the group into a new object and calls file_reload_end. The loop
 * then passes the outcome to reload_status_record, and switches to the new object only
 * after a success. A failed load is repeated at every check, because time alone can make
 * a file valid. */
#ifndef KVD_NODE_CONFIG_FILE_RELOAD_H
#define KVD_NODE_CONFIG_FILE_RELOAD_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/small_file.h"

#define FILE_RELOAD_CHECK_MS   1000
#define FILE_RELOAD_FILES_MAX  4
#define FILE_RELOAD_SETTLE_MAX 10 /* checks to wait for files that keep changing */

/* Files that are loaded together. Belongs to the worker; all fields are private. */
struct file_reload {
    const char *paths[FILE_RELOAD_FILES_MAX];
    struct file_mark marks[FILE_RELOAD_FILES_MAX];
    bool is_pending; /* the content in use is not that of the files */
    unsigned n_waits;
};

/* Call before the first load. Paths may be NULL, and must outlive the group. */
void file_reload_init(struct file_reload *files, const char *const *paths, size_t n);

/* Whether to load now. A file that is being written may be valid but incomplete, so a
 * change is loaded once two consecutive checks see the same files. force skips that wait
 * and loads unchanged files too. */
bool file_reload_begin(struct file_reload *files, bool force);

/* rc is the result of the load. Returns false if a file changed meanwhile: discard the
 * result, whether good or bad. A later check loads again. */
bool file_reload_end(struct file_reload *files, int rc);

/* The outcome of the last load. Belongs to the loop. */
struct reload_status {
    struct err err;            /* code 0: it succeeded */
    unsigned n_failures;       /* consecutive */
    char logged[ERR_TEXT_MAX]; /* the failure that was logged last, or "" */
};

/* err->code is 0 after a success. */
void reload_status_record(struct reload_status *status, const struct err *err);

/* Whether the caller should log the failure now. Each distinct failure is logged once, at
 * the second attempt, because files that belong together are replaced one by one. If the
 * operator requested the load, it is logged immediately and again. */
bool reload_status_should_log(struct reload_status *status, bool requested);

#endif
