/* The parsed --token-issuers file, shared by the parser and the token validator. */
#ifndef KVD_NODE_AUTH_ISSUERS_PRIVATE_H
#define KVD_NODE_AUTH_ISSUERS_PRIVATE_H

#include "base/small_file.h"
#include "node/auth/issuers.h"
#include "node/auth/trusted_keys.h"

#define ISSUERS_MAX       32
#define ISSUERS_TEXTS_MAX 64   /* entries per list */
#define ISSUERS_RULES_MAX 1024 /* user rules per issuer */

struct texts {
    char *items[ISSUERS_TEXTS_MAX];
    size_t n;
};

/* Maps a token whose claim contains this value to this user. */
struct issuer_rule {
    char *claim;
    char *value;
    char *user;
};

struct issuer {
    char *name; /* the iss claim */
    struct texts audience;
    struct texts key_files; /* as paths */
    struct trusted_keys keys;
    char *user;   /* claim with the user name; NULL: rules only */
    char *prefix; /* prepended to that name, or NULL */
    struct issuer_rule *rules;
    size_t n_rules;
};

struct issuers_file {
    char *path;
    struct file_mark mark; /* before it was read */
};

struct issuers {
    struct issuer items[ISSUERS_MAX];
    size_t n;
    struct issuers_file *files; /* the first is the issuers file */
    size_t n_files;
};

/* Reads a file and watches it for changes from now on. */
const char *issuers_watch(struct issuers *issuers, const char *path);

#endif
