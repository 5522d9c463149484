// Reads services, releases and host reports; docs/configuration.md describes the keys. Any client
// may have written them, so a malformed value counts as absent.

import {call, readPage} from "./api.mjs";
import {fromText, textOf} from "./bytes.mjs";
import {nowMs} from "./parts.mjs";
import {covers, prefixEnd, within} from "./ranges.mjs";
import {isSilent} from "./release_verdict.mjs";
import {readAll, scanner} from "./scan.mjs";

const MANIFEST_VERSIONS = 5; // searched for the modes of a file whose release was deleted

const prefixRange = (prefix) => [prefix, prefixEnd(prefix)];

function objectOf(value) {
    try {
        const found = JSON.parse(textOf(value));
        return found !== null && typeof found === "object" ? found : {};
    } catch {
        return {};
    }
}

export const stringOf = (value) => (typeof value === "string" ? value : "");
const listOf = (value) => (Array.isArray(value) ? value : []);

// IDs and paths are text in JSON and bytes in keys.
export const bytesOf = (value) => fromText(stringOf(value));
export const pathsOf = (value) => new Set(listOf(value).map(bytesOf));

// ---- services ----

export const serviceOf = (key) =>
    /^(.+?)\/(?:releases\/[^/]+(?:\/|\.json$)|current\.log\/)/s.exec(key)?.[1];

// Finds the prefixes that have releases. `adjacent` holds those with no other key between their
// host reports and their pointers, so that one request reads both.
export function serviceFinder(ranges, read = readPage) {
    const found = new Set();
    const adjacent = new Set();
    let previous = "";

    function visit({key}) {
        const owner = /^(.+)\/current(?:$|@|\.log\/)/s.exec(key)?.[1];
        if (owner && previous < prefixEnd(owner + ".hosts/")) {
            adjacent.add(owner);
        }
        previous = key;
        const service = serviceOf(key);
        if (service) {
            found.add(service);
        }
        return service && key.startsWith(service + "/releases/") ? service + "/releases/" : null;
    }

    return {found, adjacent, ...scanner(read, ranges, visit, true)};
}

// ---- hosts ----

// The releases that a host may be assigned. Percentages need SHA-256, which browsers offer only
// over HTTPS, so a host counts as up to date with either the canary or the current release.
function assigned(name, labels, pointers) {
    const own = [name.split("/")[0], ...labels].find((who) => who && pointers.has(who));
    return own
        ? [pointers.get(own)]
        : [...pointers].filter(([who]) => /^(\d+%)?$/.test(who)).map(([, id]) => id);
}

// The states are those of kvctl release status -w json.
function hostOf(name, kv, pointers, stopLeases) {
    const stored = objectOf(kv.value);
    const stopped = stored.state === "stopped" && stored.last?.constructor === Object;
    const report = stopped ? stored.last : stored;
    const [release, wanted, trying] = [report.release, report.wanted, report.trying].map(bytesOf);
    const ids = assigned(name, listOf(report.labels).map(bytesOf), pointers);
    const known = ["runs", "refused", "failed", "waits"].includes(report.state);
    const unread = report.state === "refused" && !wanted; // it cannot even read its pointer
    const pending =
        trying ||
        !(unread || (ids.length > 0 ? ids : [""]).includes(wanted)) ||
        (report.state === "runs" && release !== wanted);
    const state = pending ? "pending" : known ? report.state : "unknown";
    return {
        name,
        key: kv.key,
        lease: stopped ? stopLeases.get(name) : kv.lease,
        assigned: ids.filter(Boolean),
        release,
        wanted,
        trying,
        state,
        stopped,
        why: stringOf(report.why),
        failures: Number.isInteger(report.failures) ? Math.max(report.failures, 0) : 0,
        conflict: report.conflict === true,
    };
}

// A host renews its lease every 20 seconds, so the time left shows when it last reported.
export async function readContact(host) {
    const {TTL = -1, grantedTTL} = host.lease
        ? await call("lease/timetolive", {ID: host.lease})
        : {};
    const ageMs = Number(TTL) < 0 ? null : (Number(grantedTTL) - Number(TTL)) * 1000;
    return {away: isSilent(ageMs), atMs: ageMs === null ? 0 : nowMs() - ageMs};
}

// ---- one service ----

// Returns pointers (canary group or "" to release ID), the switch log (newest first) and all host
// reports. pointers and hosts are null if the user may not read them.
export async function readService(prefix, ranges, adjacent, read = readPage) {
    const [reports, current] = [prefix + ".hosts/", prefix + "/current"];
    const both = [reports, prefixEnd(current)];
    const may = (start) => covers(ranges, ...prefixRange(start));
    const parts =
        adjacent && covers(ranges, ...both)
            ? [both]
            : [reports, current].filter(may).map(prefixRange);
    const kvs = (await Promise.all(parts.map((part) => readAll(read, part)))).flatMap(
        (part) => part.kvs,
    );
    const under = (start) => kvs.filter(({key}) => key.startsWith(start));
    const idOf = (value) =>
        value.startsWith(prefix + "/releases/")
            ? (/^([^/]+?)\/*\s*$/.exec(value.slice((prefix + "/releases/").length))?.[1] ?? "")
            : "";
    const pointers = new Map(
        under(current)
            .filter(({key}) => key === current || key.startsWith(current + "@"))
            .map(({key, value}) => [key.slice(current.length + 1), idOf(value)]),
    );
    const leases = reports + ".lease/"; // the record of a stop expires with its key there
    const stopLeases = new Map(under(leases).map((kv) => [kv.key.slice(leases.length), kv.lease]));
    const hosts = under(reports)
        .filter(({key}) => key[reports.length] !== ".") // locks and stop markers
        .map((kv) => hostOf(kv.key.slice(reports.length), kv, pointers, stopLeases))
        .filter((host) => !host.stopped || host.lease);
    return {
        prefix,
        pointers: may(current) ? pointers : null,
        log: under(current + ".log/")
            .reverse()
            .map((kv) => ({...objectOf(kv.value), revision: Number(kv.mod_revision)})),
        hosts: may(reports) ? hosts : null,
    };
}

// ---- releases ----

// Finds the releases of a service. ids(service) lists the live ones first, then the newest first.
export function releaseFinder(prefix, ranges, read = readPage) {
    const start = prefix + "/releases/";
    const created = new Map(); // revision by ID

    function visit({key, create_revision: revision}) {
        const [, id, slash] = /^([^/]+)(?:(\/)|\.json$)/s.exec(key.slice(start.length)) || [];
        if (id && !created.has(id)) {
            created.set(id, Number(revision));
        }
        return slash ? start + id + "/" : null;
    }

    const scan = scanner(read, within(ranges, ...prefixRange(start)), visit);

    function ids({pointers, log}) {
        const known = new Map(created);
        // While the scan is incomplete, the log supplies the recent releases.
        for (const {steps, revision} of scan.complete() ? [] : log) {
            listOf(steps)
                .map((step) => bytesOf(step?.to))
                .filter((id) => !known.has(id))
                .forEach((id) => known.set(id, revision));
        }
        const newest = [...known].sort((a, b) => b[1] - a[1]).map(([id]) => id);
        return [...new Set([...(pointers?.values() ?? []), ...newest])].filter(Boolean);
    }

    return {...scan, ids};
}

// The highest number of hosts whose program was crashing with a release at a switch, as in kvctl
// release list. The count restarts when the ID names other files.
export function crashedHosts({log}, id) {
    const entryOf = (list) => listOf(list).find((one) => bytesOf(one?.release) === id);
    let most = 0;
    let sum = "";
    for (const {outcomes, pointers} of [...log].reverse()) {
        const crashed = entryOf(outcomes)?.crashed;
        const next = stringOf(entryOf(pointers)?.sha256) || sum;
        most = sum && next !== sum ? 0 : Math.max(most, Number.isInteger(crashed) ? crashed : 0);
        sum = next;
    }
    return most;
}

// The manifest of a release, with its author and time; null if it has none.
export async function readManifest(prefix, id) {
    const key = btoa(prefix + "/releases/" + id + ".json");
    const {changes = []} = await call("kvd/history/changes", {key, limit: 1, current: true});
    if (changes.length === 0) {
        return null;
    }
    const [{kv, user, address, at_ms: at}] = changes;
    return {...objectOf(atob(kv.value || "")), who: user || address || "?", atMs: Number(at || 0)};
}

// All files of a release by path, and its manifest.
export async function readFiles(prefix, id) {
    const start = prefix + "/releases/" + id;
    const {kvs, revision} = await readAll(readPage, prefixRange(start + "/"));
    const manifest = await readAll(readPage, [start + ".json", start + ".json\0"], revision);
    return {
        files: new Map(kvs.map((kv) => [kv.key.slice(start.length + 1), kv.value])),
        note: objectOf(manifest.kvs[0]?.value ?? ""),
    };
}

// Whether a key is a private file of a release, or may be one because its manifest is unreadable.
// ifUnlisted is the result for a key that is named like such a file, but has no manifest.
export async function isPrivate(key, ifUnlisted = false) {
    for (const match of key.matchAll(/\/releases(?=\/([^/]+)\/(.+)$)/gs)) {
        const manifest = btoa(key.slice(0, match.index) + "/releases/" + match[1] + ".json");
        try {
            const request = {key: manifest, limit: MANIFEST_VERSIONS};
            const {changes = []} = await call("kvd/history/changes", request);
            const lists = changes.map(({kv}) => pathsOf(objectOf(atob(kv.value || "")).private));
            if (lists.length > 0 ? lists.some((paths) => paths.has(match[2])) : ifUnlisted) {
                return true;
            }
        } catch (error) {
            if (!error.denied) {
                throw error;
            }
            return true;
        }
    }
    return false;
}
