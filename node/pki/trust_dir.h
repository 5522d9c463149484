/* A member's trust directory (docs/adr/0041-managed-trust.md):
 *
 *     member.key             the member's private key
 *     ca.key, next-ca.key    the private keys of the CAs, identified by their content
 *     trust                  a kvd.command.TrustFile; a member that has it is managed
 *     ca.crt, member.crt     derived from the files above by trust_dir_refresh
 *
 * Files are replaced atomically and durably, in that order, so that a refresh completes
 * any interrupted change. These functions block on the disk; any thread. */
#ifndef KVD_NODE_PKI_TRUST_DIR_H
#define KVD_NODE_PKI_TRUST_DIR_H

#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"
#include "command.pb-c.h"

#define TRUST_MEMBER_KEY  "member.key"
#define TRUST_MEMBER_CERT "member.crt"
#define TRUST_CA_KEY      "ca.key"
#define TRUST_NEXT_CA_KEY "next-ca.key"
#define TRUST_CA_CERT     "ca.crt"
#define TRUST_FILE        "trust"

/* Replaces one file, with mode 0600. If root calls it, the file gets the directory's
 * owner. */
int trust_dir_put(const char *dir, const char *name, struct slice content,
                  struct err *err);

/* Returns ERR_NOT_FOUND if there is no trust file, or ERR_CORRUPT. */
int trust_dir_read(const char *dir, struct arena *arena, Kvd__Command__TrustFile **out,
                   struct err *err);
int trust_dir_write(const char *dir, const Kvd__Command__TrustFile *file,
                    struct err *err);

struct trust_subject {
    const char *name;
    const char *const *hosts; /* in addition to those of the current certificate */
    size_t n_hosts;
};

/* Makes ca.crt list the trusted CAs. Signs member.crt again if it is missing, invalid,
 * due for renewal, from the wrong CA or lacks a host. */
int trust_dir_refresh(const char *dir, const struct trust_subject *subject, int64_t now_s,
                      struct err *err);

#endif
