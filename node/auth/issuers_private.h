/* The parsed --token-issuers file, shared by its parser, validator and reloader. */
#ifndef KVD_NODE_AUTH_ISSUERS_PRIVATE_H
#define KVD_NODE_AUTH_ISSUERS_PRIVATE_H

#include "node/auth/issuers.h"
#include "node/auth/key_source.h"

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
    struct texts key_files;
    char *key_command;                     /* or NULL */
    size_t sources[ISSUERS_TEXTS_MAX + 1]; /* in issuers.sources; the command is last */
    size_t n_sources;
    char *user;   /* claim with the user name; NULL: rules only */
    char *prefix; /* prepended to that name, or NULL */
    struct issuer_rule *rules;
    size_t n_rules;
};

struct issuers {
    struct issuer items[ISSUERS_MAX];
    size_t n;
    char *path;
    bool ends_in_line;           /* without a newline or a closing bracket */
    struct key_source **sources; /* entries with the same name share equal ones */
    size_t n_sources;
};

/* Adds a source of keys to an entry; the arguments are those of key_source_new. */
void issuers_add_source(struct issuers *issuers, struct issuer *issuer, const char *text,
                        const char *directory);

/* Carries keys and running commands over to a newer version of the file. Afterwards old
 * can only be closed. */
void issuers_inherit(struct issuers *issuers, struct issuers *old);

#endif
