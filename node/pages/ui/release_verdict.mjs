// The verdict on a host. cli/release/verdict.h explains the names; both pass the same test vectors.

const AWAY_MS = 60e3;
const SLOW = "its command has been running for more than a minute";

// ageMs is null if the report has no lease.
export const isSilent = (ageMs) => ageMs === null || ageMs >= AWAY_MS;

// The verdict as if the host had just written its last report.
export function lastVerdict({state, assigned, trying, why, failures, conflict}) {
    const onTrial = assigned.includes(trying);
    if (state !== "runs" && state !== "pending") {
        return state === "waits" ? "halted" : "rejected";
    }
    if (conflict) {
        return "conflict";
    }
    if (state === "pending" && !onTrial) {
        return "pending";
    }
    if (failures > (onTrial ? 0 : 1)) {
        return "crashing";
    }
    if (why && why !== SLOW) {
        return onTrial ? "pending" : "differs";
    }
    return onTrial ? "trying" : why ? "slow" : failures > 0 ? "restarted" : "applied";
}

// host.contact is the result of readContact, or undefined if the lease was not checked.
export const isAway = (host) => host.stopped || Boolean(host.contact?.away);

export function verdictOf(host) {
    if (!isAway(host)) {
        return lastVerdict(host);
    }
    const failed =
        ["refused", "failed"].includes(host.state) && host.assigned.includes(host.wanted);
    return host.stopped ? "stopped" : failed ? "away-failed" : "away";
}

export const isFailing = (host) =>
    ["rejected", "halted", "crashing", "conflict", "away-failed"].includes(verdictOf(host));
