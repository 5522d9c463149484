/* Raises the cluster version (api/cluster_version.h).
 *
 * Once the last member runs a newer kvd, all members support a version above the
 * cluster's. The leader appends the entry that raises it after --upgrade-hold, during
 * which a downgrade is possible, or earlier on the operator's request. A cluster without
 * data is raised immediately, because there is nothing to downgrade. The version is not
 * raised while any member has not connected since this member started, because its
 * version is unknown. */
#ifndef KVD_NODE_MAINTENANCE_UPGRADE_H
#define KVD_NODE_MAINTENANCE_UPGRADE_H

#include <stdbool.h>
#include <stdint.h>

#include "node/propose/own_command.h"

struct node;

struct upgrade {
    uint64_t since_ms; /* since when all support a later version; or 0 */
    uint64_t retry_ms;
    bool is_new; /* private from here on; cluster was new at first try */
    struct env *env;
    struct own_command own;
    Kvd__Command__Raise raise;
};

void upgrade_init(struct upgrade *upgrade, struct env *env);
void upgrade_continue(struct node *node, uint64_t now_ms);
uint64_t upgrade_deadline_ms(const struct node *node);

/* The highest version that all members support, or 0 if a member has not connected
 * yet. */
uint32_t upgrade_version(const struct node *node);

/* Builds the command that raises the cluster version. It carries this member's view of
 * the member list, because from CLUSTER_VERSION_5 on the state lists all members,
 * including unstarted ones. */
void upgrade_fill(const struct node *node, uint32_t version, struct arena *arena,
                  Kvd__Command__Raise *out);

/* This member's estimate of the time until the version is raised automatically; 0 if
 * there is no later version or the raise is in progress. */
uint64_t upgrade_hold_ms(const struct node *node, uint64_t now_ms);

/* Close the proposals first. */
void upgrade_close(struct upgrade *upgrade);

#endif
