// Ranges of keys: [from, to), where to is null for no end. Keys are strings of bytes (bytes.mjs).

// Returns the first key after all keys with the prefix, or null if there is none.
export function prefixEnd(prefix) {
    const cut = prefix.replace(/\xff+$/, "");
    return cut === ""
        ? null
        : cut.slice(0, -1) + String.fromCharCode(cut.charCodeAt(cut.length - 1) + 1);
}

const isBefore = (key, end) => end === null || key < end;
const least = (a, b) => (a === null ? b : b === null || a < b ? a : b);

// Converts to request fields: a single key, or a range in which a zero byte means no end.
export function asRequest([from, to]) {
    if (to === from + "\0") {
        return {key: btoa(from)};
    }
    return {key: btoa(from || "\0"), range_end: btoa(to === null ? "\0" : to)};
}

export function fromPermission({key = "", range_end: end = ""}) {
    const from = atob(key);
    const to = atob(end);
    return [from === "\0" ? "" : from, to === "" ? from + "\0" : to === "\0" ? null : to];
}

// Sorts the ranges and merges those that touch or overlap.
export function joined(ranges) {
    const result = [];
    for (const [from, to] of [...ranges].sort((a, b) => (a[0] < b[0] ? -1 : 1))) {
        const last = result[result.length - 1];
        if (last && (last[1] === null || from <= last[1])) {
            last[1] = last[1] === null || to === null ? null : last[1] > to ? last[1] : to;
        } else if (to === null || from < to) {
            result.push([from, to]);
        }
    }
    return result;
}

// Intersects merged ranges with [from, to).
export function within(ranges, from, to) {
    return ranges
        .map(([low, high]) => [low > from ? low : from, least(high, to)])
        .filter(([low, high]) => isBefore(low, high));
}

export const without = (ranges, from, to) => [
    ...within(ranges, "", from),
    ...(to === null ? [] : within(ranges, to, null)),
];

export function covers(ranges, from, to) {
    return ranges.some(
        ([low, high]) => low <= from && (high === null || (to !== null && to <= high)),
    );
}

// Returns the directory's child that contains the key: the key up to the next slash. A slash
// directly after the directory's path belongs to the name, as in /app/.
export function childOf(folder, key) {
    const slash = key.indexOf("/", folder.length + 1);
    return slash < 0 ? key : key.slice(0, slash + 1);
}

// Whether a child is a directory rather than a key. A child with the directory's own path is a key.
export const isFolder = (path, folder = null) =>
    path.length > 1 && path.endsWith("/") && path !== folder;

const behind = (path, folder) => (isFolder(path, folder) ? prefixEnd(path) : path + "\0");

// Lists a directory's children without reading their descendants: after a page, the next request
// starts after the last child. read(range, limit) returns {keys, more}.
export async function listFolder(read, ranges, folder, after, want, pageSize = 100) {
    const end = folder === "" ? null : prefixEnd(folder);
    const found = [];
    let from = after === null ? folder : behind(after, folder);
    while (from !== null && found.length < want) {
        const part = within(ranges, from, end)[0];
        if (!part) {
            return {found, more: false};
        }
        const {keys, more} = await read(part, pageSize);
        for (const key of keys) {
            const child = childOf(folder, key);
            if (child !== found[found.length - 1]) {
                found.push(child);
            }
        }
        const last = keys.length ? childOf(folder, keys[keys.length - 1]) : null;
        from = !more || last === null ? part[1] : behind(last, folder);
    }
    return {found: found.slice(0, want), more: found.length > want || from !== null};
}
