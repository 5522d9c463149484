// The key of a lock's holder or waiter, as proto/api/lock_key.h defines it.

const STANDARD = /\/(-?)([1-9a-f][0-9a-f]{0,15})(?:\.shared|\.slots-[1-9][^/]*\.[^/]+)?$/;

// Returns the lease that the key names, in decimal as in the API, or null. The key is in the lock's
// queue only if it is attached to that lease.
export function leaseOfLockKey(key) {
    const match = STANDARD.exec(key);
    if (!match) {
        return null;
    }
    const lease = BigInt("0x" + match[2]) * (match[1] ? -1n : 1n);
    return lease === BigInt.asIntN(64, lease) ? String(lease) : null;
}
