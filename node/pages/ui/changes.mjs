// Recent changes to a set of keys, grouped so that manual changes stay visible among frequent
// automated writes.

import {call} from "./api.mjs";
import {h} from "./dom.mjs";
import {leaseOfLockKey} from "./lock_key.mjs";
import {ago, authorOf, badge, counted, keyLink} from "./parts.mjs";
import {asRequest, childOf, isFolder, prefixEnd, without} from "./ranges.mjs";

const READ = 200;
const FURTHER = {pages: 3, limit: 1000}; // read if routine changes fill a page
const BUSY_FOLDERS = 3; // at most this many are set aside
const MAX_RANGES = 12;
const MAX_FOLDER_KEYS = 4; // keys; more are one row
const LEVELS = {deleted: "bad", new: "good", changed: "plain"};

const byRevision = (a, b) => Number(b.kv.mod_revision) - Number(a.kv.mod_revision);

// Whether a key is a host report or the entry of a lock.
function isRoutine({key, lease}) {
    const name = atob(key);
    return Boolean(lease) && (name.includes(".hosts/") || leaseOfLockKey(name) === String(lease));
}

// A deletion has no lease, so it is recognized by another change of its key.
export function withoutRoutine(changes) {
    const routine = new Set(changes.filter(({kv}) => isRoutine(kv)).map(({kv}) => kv.key));
    return changes.filter(({kv}) => !routine.has(kv.key));
}

async function readRange(range) {
    const request = {...asRequest(range), limit: READ, keys_only: true};
    let {changes = [], next, header} = await call("kvd/history/changes", request);
    for (let i = 0; next && i < FURTHER.pages && withoutRoutine(changes).length < READ / 10; i++) {
        const further = {limit: FURTHER.limit, before: next, revision: header.revision};
        const reply = await call("kvd/history/changes", {...request, ...further});
        changes = changes.concat(reply.changes || []);
        next = reply.next;
    }
    return {changes: next ? changes.map((one) => ({...one, partial: true})) : changes, next};
}

async function readSome(ranges) {
    const replies = await Promise.all(ranges.map(readRange));
    return {
        found: replies.flatMap((reply) => reply.changes).sort(byRevision),
        more: replies.some((reply) => reply.next),
    };
}

// Returns the child of `inside` that has more than half of the changes, or null.
function busiest(changes, inside) {
    const counts = new Map();
    for (const {kv} of changes) {
        const folder = childOf(inside, atob(kv.key));
        counts.set(folder, (counts.get(folder) || 0) + 1);
    }
    const [folder, count] = [...counts].sort((a, b) => b[1] - a[1])[0] || [null, 0];
    return count > changes.length / 2 ? folder : null;
}

// Returns the changes, newest first. A busy directory contributes only its newest changes, so that
// older changes elsewhere are included too.
export async function readChanges(ranges, inside = "") {
    const kept = [];
    ranges = ranges.slice(0, MAX_RANGES);
    for (let busy = 0; ; busy++) {
        const {found, more} = await readSome(ranges);
        const folder = more && busy < BUSY_FOLDERS ? busiest(found, inside) : null;
        if (folder === null) {
            return [...kept, ...found].sort(byRevision);
        }
        kept.push(...found.filter(({kv}) => childOf(inside, atob(kv.key)) === folder));
        const end = isFolder(folder, inside) ? prefixEnd(folder) : folder + "\0";
        ranges = without(ranges, folder, end);
    }
}

// Groups consecutive changes by one author into rows: a single key, or many keys of a directory.
export function grouped(changes, inside = "") {
    const rows = [];
    for (const {kv, deleted, user, address, at_ms: at, partial} of changes) {
        const key = atob(kv.key);
        const who = user || address || "";
        const folder = childOf(inside, key);
        const atMs = Number(at || 0);
        let last = rows[rows.length - 1];
        if (!last || last.who !== who || last.folder !== folder) {
            last = {who, folder, atMs, keys: new Map()};
            rows.push(last);
        }
        if (!last.keys.has(key)) {
            const what = deleted ? "deleted" : kv.version === "1" ? "new" : "changed";
            last.keys.set(key, {who, key, atMs, what, times: 0, partial});
        }
        last.keys.get(key).times++;
    }
    return rows.flatMap((row) =>
        row.keys.size > MAX_FOLDER_KEYS ? [row] : [...row.keys.values()],
    );
}

// The level and text of a row's badge. Only a single change is named by its kind. A plus sign
// marks a lower bound, because only the newest changes are read.
export function summaryOf({keys, what, times, partial}) {
    if (keys) {
        return ["plain", keys.size + "+ keys"];
    }
    const count = counted(times) + (partial ? "+ changes" : " changes");
    return times > 1 ? ["plain", count] : [LEVELS[what], what];
}

function drawRow(row) {
    const shown = row.keys ? [...row.keys.values()][0] : row;
    return h(
        "tr",
        {},
        h("td", {class: "when"}, ago(row.atMs)),
        h("td", {class: "name"}, keyLink(row.keys ? row.folder : row.key)),
        h("td", {}, badge(...summaryOf(row))),
        h("td", {class: "who"}, authorOf(row.who, shown.what === "deleted")),
    );
}

export const drawOmitted = (ranges) =>
    ranges.length > MAX_RANGES &&
    h(
        "p",
        {class: "warn"},
        `Only ${MAX_RANGES} of your ${ranges.length} permitted key ranges are included. `,
        "Open a directory to see its changes.",
    );

// Returns a function that draws changes, with the routine ones folded away at first.
export function changesView(most, inside, changed) {
    let unfolded = false;

    function toggle() {
        unfolded = !unfolded;
        changed();
    }

    return (changes) => {
        if (!changes?.length) {
            const text = changes ? "No changes in the retained history." : "Loading ...";
            return h("p", {class: "quiet"}, text);
        }
        const others = withoutRoutine(changes);
        const rows = grouped(unfolded ? changes : others, inside).slice(0, most);
        const label = (unfolded ? "Hide" : "Show") + " host reports and lock entries";
        return [
            h("table", {class: "feed"}, h("tbody", {}, rows.map(drawRow))),
            others.length < changes.length &&
                h("p", {class: "rest"}, h("button", {onclick: toggle}, label)),
        ];
    };
}
