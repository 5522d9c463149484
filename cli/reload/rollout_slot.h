/* Only so many hosts take a new configuration at a time: a lock with slots, which a host
 * holds until the program has settled. Where it fails first, it is stopped for all that
 * still wait, by the key <prefix>.hosts/.stopped, which names the switches that brought
 * it: so a new switch lets all of them try again. */
#ifndef KVD_CLI_RELOAD_ROLLOUT_SLOT_H
#define KVD_CLI_RELOAD_ROLLOUT_SLOT_H

#include <stdint.h>

#include "base/err.h"
#include "cli/lib/kvd.h"

struct turn;

/* What is passed in must live as long. */
struct turn *turn_open(struct kvd_client *client, const char *prefix, const char *host,
                       uint32_t slots);
void turn_close(struct turn *turn);

/* What comes from now on is newer than what this is about. */
void turn_begin(struct turn *turn);

/* Waits for one. switches: of config_switches; NULL: there are none, it cannot be
 * stopped. ERR_STALE: it was stopped, err says by whom. ERR_CANCELED: there may be
 * something newer. Else the cluster did not answer. */
int turn_take(struct turn *turn, const char *switches, struct err *err);

/* Gives it to the next one, if there is any to give. */
void turn_end(struct turn *turn);

void turn_stop_others(struct turn *turn, const char *switches);

/* There is something newer: ends the waiting in another thread. */
void turn_interrupt(struct turn *turn);

#endif
