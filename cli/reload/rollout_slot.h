/* Limits how many hosts apply a new configuration at a time. Each host holds a slot of a
 * semaphore until its program has settled. The first host that fails halts the waiting
 * ones with the key <prefix>.hosts/.stopped. That key names the switches that caused the
 * rollout, so a new switch lets all hosts try again. */
#ifndef KVD_CLI_RELOAD_ROLLOUT_SLOT_H
#define KVD_CLI_RELOAD_ROLLOUT_SLOT_H

#include <stdint.h>

#include "base/err.h"
#include "cli/lib/kvd.h"

struct rollout_slot;

/* The arguments must outlive the slot. */
struct rollout_slot *rollout_slot_open(struct kvd_client *client, const char *prefix,
                                       const char *host, uint32_t slots);
void rollout_slot_close(struct rollout_slot *slot);

/* Begins a round: only later calls of rollout_slot_interrupt cancel its wait. */
void rollout_slot_begin(struct rollout_slot *slot);

/* Waits for a slot. switches is from config_switches, or NULL if the rollout cannot be
 * halted. Returns ERR_STALE, naming the host, if it was halted, or ERR_CANCELED if there
 * may be a newer configuration. Other errors come from the cluster. */
int rollout_slot_acquire(struct rollout_slot *slot, const char *switches,
                         struct err *err);

/* Releases the slot, if it is held. */
void rollout_slot_release(struct rollout_slot *slot);

void rollout_slot_halt_others(struct rollout_slot *slot, const char *switches);

/* Cancels the wait in another thread, because there is a newer configuration. */
void rollout_slot_interrupt(struct rollout_slot *slot);

#endif
