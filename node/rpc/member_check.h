/* The --strict-reconfig-check preconditions for membership changes, evaluated by the
 * member that receives the call. */
#ifndef KVD_NODE_RPC_MEMBER_CHECK_H
#define KVD_NODE_RPC_MEMBER_CHECK_H

#include <stdbool.h>
#include <stdint.h>

#include "api/status.h"

struct node;

/* Returns API_OK, API_NOT_ENOUGH_STARTED or API_UNHEALTHY. An unknown ID passes here and
 * is rejected when the command is applied. */
enum api_status member_check_add(const struct node *node, bool learner);
enum api_status member_check_remove(const struct node *node, uint64_t id);
enum api_status member_check_promote(const struct node *node);

#endif
