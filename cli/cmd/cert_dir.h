/* A certificate directory (created with mode 0700) holding NAME.crt (0644) and NAME.key
 * (0600) for each certificate. Existing files are never overwritten; renewal renames
 * them. A failed run removes the files that it wrote. */
#ifndef KVD_CLI_CMD_CERT_DIR_H
#define KVD_CLI_CMD_CERT_DIR_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/limits.h"
#include "node/pki/cert.h"

#define CERT_NAME_MAX 64 /* common name length; RFC 5280, appendix A.1 */
#define CERT_CA_NAME  "ca"
#define CERT_SKEW_S   3600 /* backdating, to tolerate clock skew */
#define CERT_DAYS_MAX 3650 /* also the lifetime of the CA */

struct cert_dir {
    const char *path;
    int fd;
    bool made; /* private from here on */
    char written[2 * (LIMIT_MEMBERS + 2)][CERT_NAME_MAX + sizeof(".crt")];
    size_t n_written;
};

/* Valid file and subject names consist of letters, digits and, after the first character,
 * . _ - @ +. */
bool cert_name_valid(const char *name);

/* Creates a missing directory if `make` is true. Returns ERR_INVALID if other users can
 * write to it, ERR_NOT_FOUND or ERR_IO. */
int cert_dir_open(struct cert_dir *dir, const char *path, bool make, struct err *err);

/* If keep is false, removes the files written since cert_dir_open. */
void cert_dir_close(struct cert_dir *dir, bool keep);

/* Returns ERR_EXISTS, naming the file, if the certificate or key exists. */
int cert_dir_check_free(const struct cert_dir *dir, const char *name, struct err *err);

/* Writes both files. ERR_EXISTS, ERR_IO. */
int cert_dir_add(struct cert_dir *dir, const char *name, const struct cert *cert,
                 struct err *err);

/* Replaces the certificate and key, keeping the previous files as NAME.crt.old and
 * NAME.key.old. Preserves owner and mode. Each file is replaced atomically. */
int cert_dir_replace(struct cert_dir *dir, const char *name, const struct cert *cert,
                     struct err *err);

/* Returns the sorted names that have both a certificate and a key. */
int cert_dir_names(const struct cert_dir *dir, struct arena *arena, const char ***out,
                   size_t *n, struct err *err);

/* Returns the sorted names that have a certificate. */
int cert_dir_certificates(const struct cert_dir *dir, struct arena *arena,
                          const char ***out, size_t *n, struct err *err);

/* Records that a cluster manages this CA. That cluster would reject any new key from
 * here, so cert_dir_check_unadopted then returns ERR_REFUSED. */
int cert_dir_mark_adopted(const struct cert_dir *dir, struct err *err);
int cert_dir_check_unadopted(const struct cert_dir *dir, struct err *err);

/* Reads the certificate and key. ERR_NOT_FOUND, ERR_INVALID, ERR_IO. */
int cert_dir_load(const struct cert_dir *dir, const char *name, struct cert **out,
                  struct err *err);
int cert_dir_load_ca(const struct cert_dir *dir, struct cert **out, struct err *err);

#endif
