/* The kvd.yaml that `kvd init` and `kvd join` write. */
#ifndef KVD_CLI_SETUP_MEMBER_CONFIG_H
#define KVD_CLI_SETUP_MEMBER_CONFIG_H

#include "cli/setup/installation.h"

enum member_config_state {
    MEMBER_CONFIG_REPLACEABLE, /* absent, or exactly as a kvd version shipped it */
    MEMBER_CONFIG_OURS,        /* written by these commands, and possibly edited since */
    MEMBER_CONFIG_BLOCKED,     /* by member_config_block */
    MEMBER_CONFIG_OTHER,
};

enum member_config_state member_config_state(struct installation *in);

/* Follows an edited data-dir. */
int member_config_find_data(struct installation *in, struct err *err);

/* Makes a former member's name, address and ports the defaults of the options. */
void member_config_recall(struct installation *in);

/* An edited backup-dir, or else the default. Setup only reads an edited one. */
const char *member_config_backup_dir(struct installation *in);

/* Saves a file of ours in `dir`, and replaces it with one that kvd rejects. Once the copy
 * is in the trust directory, member_config_install keeps the operator's edits. */
#define FORMER_CONFIG "former-kvd.yaml"
int member_config_save(struct installation *in, const char *dir, struct err *err);
int member_config_block(struct installation *in, struct err *err);

struct member_config_cluster {
    const char *const *members; /* NAME=URL, including this member */
    size_t n_members;
    Kvd__V1__Setting *const *settings;
    size_t n_settings;
    Etcdserverpb__Member *const *listed; /* by the cluster that this member joins */
    size_t n_listed;
    bool bootstrap; /* create the cluster, unless the data directory already has it */
};

/* Fails if the member that the record describes could not start. Changes nothing, so call
 * it after network_choose and before the commit point. `join` is NULL for kvd init. */
int member_config_check(struct installation *in, const Kvd__V1__JoinResponse *join,
                        struct err *err);

/* Has kvd validate a draft, and then replaces the file atomically. */
int member_config_install(struct installation *in,
                          const struct member_config_cluster *cluster, struct err *err);

/* The URL that the member advertises to clients. */
const char *member_config_client_url(struct installation *in);

/* The same, but with the address at which this machine reaches the listener. */
struct endpoint;
int member_config_local_endpoint(struct installation *in, struct endpoint *out,
                                 struct err *err);

/* Prints which settings a machine without a former member's file does not inherit. */
void member_config_explain(struct installation *in);

/* After kvd init: prints how much history the installed file keeps. */
void member_config_explain_history(struct installation *in);

/* Warns if the installed file lacks backup-sync, or backup-pipe after a filtered restore.
 */
void member_config_warn_of_backups(struct installation *in);

#endif
