/* The key of a holder or waiter of a lock or an election: NAME/LEASE[.SUFFIX]. LEASE is
 * in lowercase hex without leading zeros, and has a sign if it is negative.
 *
 * This is the definition for kvctl and libkvd. tests/vectors/lock_keys.json keeps it
 * consistent with the server, the console and the other libraries. */
#ifndef KVD_API_LOCK_KEY_H
#define KVD_API_LOCK_KEY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

#define LOCK_KEY_LEASE_SIZE sizeof("/-8000000000000000")

/* How closely a key follows lock.proto. Each form includes those before it. Commands
 * accept different forms, and changing one would change the keys that it acts on. */
enum lock_key_form {
    LOCK_KEY_STANDARD,   /* no suffix, .shared or .slots-[1-9]*.?* */
    LOCK_KEY_ANY_SLOTS,  /* any suffix that begins with .slots- */
    LOCK_KEY_ANY_SUFFIX, /* any suffix that begins with a dot */
    LOCK_KEY_UNSIGNED,   /* a negative lease without a sign, from libkvd up to 0.8.0 */
};

/* Returns the lease that the key names, or 0 if it does not have the accepted form. The
 * key is in the lock's queue only if it is attached to that lease. Unless it is NULL,
 * *name receives the part of a recognized key that names the lock. */
int64_t lock_key_parse(struct slice key, enum lock_key_form accepted, struct slice *name);

/* Writes "/LEASE" with a terminator, and returns its length. */
size_t lock_key_write_lease(int64_t lease, char out[LOCK_KEY_LEASE_SIZE]);

#endif
