// Reads one page of the keys under a directory, and previews of their values.

import {call, readPage} from "./api.mjs";
import {readableText, sizeOf} from "./bytes.mjs";
import {asRequest, within} from "./ranges.mjs";
import {isPrivate} from "./releases_read.mjs";
import {modeOf} from "./syntax.mjs";

export const ROWS = 100;
const BATCH = 4; // a listing has no sizes, and each value may have megabytes
const MAX_BYTES = 4 << 20; // no further value of a page is read after so many
const PREVIEW = 120; // characters
const PREVIEW_LINES = 3;

/** @typedef {{key: string, id: string, leased: boolean, who?: string, atMs: number}} Row */
/** @typedef {{size: number, note?: string, text?: string, mode?: string | null}} Preview */

/** @type {(kvs: object[], revision: string) => Promise<Row[]>} */
async function withAuthors(kvs, revision) {
    if (kvs.length === 0) {
        return [];
    }
    const range = asRequest([kvs[0].key, kvs.at(-1).key + "\0"]);
    const request = {...range, revision, current: true, keys_only: true};
    const {changes = []} = await call("kvd/history/changes", request);
    const byKey = new Map(changes.map((change) => [atob(change.kv.key), change]));
    return kvs.map(({key, lease, mod_revision: modified}) => {
        const {user, address, at_ms: at = 0} = byKey.get(key) ?? {};
        const id = modified + " " + key;
        return {key, id, leased: Boolean(lease), who: user || address, atMs: Number(at)};
    });
}

/**
 * The first keys of the ranges from `from` on. `next` starts the following page. `count` is the
 * number of keys from `from` on, or null if that would take further requests.
 * @type {(ranges: Array, from: string) => Promise<{rows: Row[], next?: string, count: ?number}>}
 */
export async function readRows(ranges, from) {
    const parts = within(ranges, from, null);
    const rows = [];
    let count = 0;
    while (parts.length > 0 && rows.length <= ROWS) {
        const page = await readPage(parts.shift(), ROWS + 1 - rows.length, {keys_only: true});
        rows.push(...(await withAuthors(page.kvs, page.revision)));
        count += page.count;
    }
    return {rows: rows.slice(0, ROWS), next: rows[ROWS]?.key, count: parts.length ? null : count};
}

/** @type {(key: string) => Promise<Preview>} */
async function readPreview(key) {
    if (await isPrivate(key, true)) {
        return {note: "masked", size: 0};
    }
    const [kv] = (await readPage([key, key + "\0"], 1)).kvs;
    if (!kv?.value) {
        return {note: kv ? "empty" : "deleted", size: 0};
    }
    const [text, size] = [readableText(kv.value), kv.value.length];
    if (text === null) {
        return {note: "binary, " + sizeOf(size), size};
    }
    const start = text.slice(0, PREVIEW).split("\n", PREVIEW_LINES).join("\n");
    const isWhole = text === start || text === start + "\n";
    return {text: isWhole ? start : start + " ...", mode: modeOf(key, text), size};
}

/**
 * Returns previews by row ID, and reuses the known ones.
 * @type {(rows: Row[], known: Map<string, Preview>) => Promise<Map<string, Preview>>}
 */
export async function readPreviews(rows, known) {
    const previews = new Map();
    let bytes = 0;
    const add = async ({id, key}) => {
        const preview = known.get(id) ?? (await readPreview(key));
        previews.set(id, preview);
        bytes += preview.size;
    };
    for (let i = 0; i < rows.length && bytes < MAX_BYTES; i += BATCH) {
        await Promise.all(rows.slice(i, i + BATCH).map(add));
    }
    return previews;
}
