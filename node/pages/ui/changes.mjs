// The last changes of some keys, so that people see what people did, although programs write all
// the time.

import {call} from "./api.mjs";
import {h} from "./dom.mjs";
import {ago, authorOf, badge, keyLink} from "./parts.mjs";
import {asRequest, childOf, isFolder, prefixEnd, without} from "./ranges.mjs";

const READ = 200;
const BUSY_FOLDERS = 3; // beyond so many all is shown as it comes
const MOST_RANGES = 12;
const MOST_OF_FOLDER = 4; // keys; more are one row
const LEVELS = {deleted: "bad", new: "good", changed: "plain"};

const byRevision = (a, b) => Number(b.kv.mod_revision) - Number(a.kv.mod_revision);

async function readSome(ranges) {
    const ask = (range) =>
        call("kvd/history/changes", {...asRequest(range), limit: READ, keys_only: true});
    const replies = await Promise.all(ranges.map(ask));
    return {
        found: replies.flatMap((reply) => reply.changes || []).sort(byRevision),
        more: replies.some((reply) => reply.next),
    };
}

// The folder, inside of this one, of more than half of the changes; or null.
function busiest(changes, inside) {
    const counts = new Map();
    for (const {kv} of changes) {
        const folder = childOf(inside, atob(kv.key));
        counts.set(folder, (counts.get(folder) || 0) + 1);
    }
    const [folder, count] = [...counts].sort((a, b) => b[1] - a[1])[0] || [null, 0];
    return count > changes.length / 2 ? folder : null;
}

// The newest first. Of a busy folder only the newest ones are there, and then those elsewhere.
export async function readChanges(ranges, inside = "") {
    const kept = [];
    ranges = ranges.slice(0, MOST_RANGES);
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

// Rows of what somebody did at one go: a key, or many keys of a folder.
export function grouped(changes, inside = "") {
    const rows = [];
    for (const {kv, deleted, user, address, at_ms: at} of changes) {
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
            last.keys.set(key, {who, key, atMs, what, times: 0});
        }
        last.keys.get(key).times++;
    }
    return rows.flatMap((row) => (row.keys.size > MOST_OF_FOLDER ? [row] : [...row.keys.values()]));
}

function drawRow(row) {
    const count = row.keys && row.keys.size + (row.keys.size >= READ ? "+ keys" : " keys");
    const shown = row.keys ? [...row.keys.values()][0] : row;
    const times = row.times > 1 && h("span", {class: "quiet"}, " " + row.times + " times");
    return h(
        "tr",
        {},
        h("td", {class: "when"}, ago(row.atMs)),
        h("td", {class: "name"}, keyLink(row.keys ? row.folder : row.key)),
        h("td", {}, count ? badge("plain", count) : badge(LEVELS[row.what], row.what), times),
        h("td", {class: "who"}, authorOf(row.who, shown.what === "deleted")),
    );
}

export const drawOmitted = (ranges) =>
    ranges.length > MOST_RANGES &&
    h(
        "p",
        {class: "warn"},
        `Only ${MOST_RANGES} of your ${ranges.length} permitted key ranges are included. `,
        "Open a directory to see its changes.",
    );

export function drawChanges(changes, most, inside = "") {
    const rows = grouped(changes, inside).slice(0, most);
    return rows.length === 0
        ? h("p", {class: "quiet"}, "No changes in the retained history.")
        : h("table", {class: "feed"}, h("tbody", {}, rows.map(drawRow)));
}
