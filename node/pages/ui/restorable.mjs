// The periods that the members' backups can restore. cli/doctor/restorable.c has the same rules.

const LAG_MS = 60000; // an archive that ends earlier than this has fallen behind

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
    const spans = unite(
        rows
            .flatMap((row) => row.backups?.restorable?.spans || [])
            .map((span) => ({fromMs: Number(span.from_ms), toMs: Number(span.to_ms), gap: false})),
    );
    const periods = spans.flatMap((span, i) => {
        const next = spans[i + 1];
        return next || span.toMs < nowMs - LAG_MS
            ? [span, {fromMs: span.toMs, toMs: next?.fromMs, gap: true}]
            : [span];
    });
    return {periods, remarks: rows.map(remarkOf).filter(Boolean)};
}
