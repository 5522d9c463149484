// The periods that the members' backups can restore. cli/doctor/restorable.c has the same rules.

import {momentOf} from "./bytes.mjs";

const LAG_MS = 60000; // an archive that ends earlier than this has fallen behind
const GROWING_MS = 15000; // at most, between a write and the report of its archive

function remarkOf({name, here, backups}) {
    const whose = "The backups of " + (name || "an unstarted member");
    if (!backups) {
        return whose + " are not included: it " + (here ? "has not reported" : "is unreachable");
    }
    if (!backups.enabled) {
        return null;
    }
    if (!backups.restorable) {
        return whose + " are not included: its kvd is too old to report them";
    }
    if (backups.restorable.unknown) {
        return whose + " are not included: it cannot list them at present";
    }
    return (
        backups.restorable.needs_key &&
        whose + " are filtered with a key that it lacks: only an offline restore can read them"
    );
}

function unite(spans) {
    const united = [];
    for (const span of spans.sort((a, b) => a.fromMs - b.fromMs)) {
        const last = united[united.length - 1];
        if (last && span.fromMs <= last.toMs) {
            last.toMs = Math.max(last.toMs, span.toMs);
            last.toRevision = span.toRevision > last.toRevision ? span.toRevision : last.toRevision;
        } else {
            united.push(span);
        }
    }
    return united;
}

// Returns {periods: [{fromMs, toMs, gap}], remarks}, oldest first, or null if no member is known to
// have automatic backups. A gap that lasts until now has no toMs.
export function restorableOf(rows, nowMs) {
    if (!rows.some((row) => row.backups?.enabled)) {
        return null;
    }
    const lists = rows.map((row) =>
        (row.backups?.restorable?.spans || []).map((span) => ({
            fromMs: Number(span.from_ms),
            toMs: Number(span.to_ms),
            fromRevision: BigInt(span.from_revision || 0),
            toRevision: BigInt(span.to_revision || 0),
        })),
    );
    const growingMs = Math.min(
        ...lists.map((list) => list.at(-1)?.toMs).filter((ms) => ms >= nowMs - GROWING_MS),
    );
    const spans = unite(lists.flat());
    const periods = spans.flatMap(({fromMs, toMs, toRevision}, i) => {
        const next = spans[i + 1];
        const span = {fromMs, toMs, gap: false};
        const hasGap = next
            ? next.fromRevision > toRevision && toMs < growingMs
            : toMs < nowMs - LAG_MS;
        return hasGap ? [span, {fromMs: toMs, toMs: next?.fromMs, gap: true}] : [span];
    });
    return {periods, remarks: rows.map(remarkOf).filter(Boolean)};
}

// The first and last time of a period, for --at. That option includes all of a whole second, so
// only seconds that lie entirely in the period are offered.
export function offeredTimes({fromMs, toMs}) {
    const seconds = [Math.ceil(fromMs / 1000), Math.floor((toMs - 999) / 1000)];
    return seconds[0] <= seconds[1]
        ? seconds.map((second) => momentOf(second * 1000))
        : [fromMs, toMs].map((ms) => momentOf(ms, true));
}

// The last revision that a member restores without a break from `first` on, or less than `first`.
// Revisions that its retention has deleted are not missing.
function reachFrom(restorable, first) {
    const span = (restorable?.spans || []).findLast(
        (one, i) => BigInt(one.from_revision || 0) <= first || (i === 0 && restorable.at_retention),
    );
    return BigInt(span?.to_revision || 0);
}

function isCovered(all, first, last) {
    while (first <= last) {
        const reached = all.map((one) => reachFrom(one, first)).reduce((a, b) => (a > b ? a : b));
        if (reached < first) {
            return false;
        }
        first = reached + 1n;
    }
    return true;
}

// Whether the members cover the gaps of one that reports a gap. `all` has each one's restorable.
// A gap after the last span is covered as far as any member reaches.
export function coversGaps(own, all) {
    const spans = own?.spans || [];
    const end = (one) => BigInt(one?.spans?.at(-1)?.to_revision || 0);
    const last = all.map(end).reduce((a, b) => (a > b ? a : b));
    if (spans.length < 2) {
        return spans.length === 1 && last > end(own) && isCovered(all, end(own) + 1n, last);
    }
    return (
        all.some((one) => one !== own && one?.spans) &&
        isCovered(all, BigInt(spans[0].to_revision || 0) + 1n, last)
    );
}
