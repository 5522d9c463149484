// Searches keys by substring. The store can search only by prefix, so prefix matches appear first.
// For the others, all names are read page by page and cached while the user types.

import {fromText} from "./bytes.mjs";
import {prefixEnd, within} from "./ranges.mjs";

const PAGE = 5000;
const MAX_CACHED = 200000; // names kept
export const MAX_FOUND = 200;

const fold = (name) => name.toLowerCase();

// read(range, limit) returns {keys, more}; ranges() returns the ranges that the user may read.
export function finder(read, ranges) {
    let known = new Set();
    let from = ""; // names before this are cached; null: all are

    async function begin(text, found) {
        for (const start of [text, "/" + text]) {
            const part = within(ranges(), start, prefixEnd(start))[0];
            if (part) {
                (await read(part, MAX_FOUND)).keys.forEach((key) => found.add(key));
            }
        }
    }

    // Reads and caches the next page of names.
    async function readPage() {
        const part = within(ranges(), from, null)[0];
        if (!part) {
            from = null;
            return [];
        }
        const {keys, more} = await read(part, PAGE);
        keys.forEach((key) => known.add(key));
        from = more ? keys[keys.length - 1] + "\0" : part[1];
        return keys;
    }

    return {
        // Calls report({keys, looked, done, all}) after each page, until it returns false.
        async find(query, report) {
            const text = fromText(query.trim());
            const found = new Set();
            const wanted = fold(text);
            await begin(text, found);
            for (let names = known; ; names = await readPage()) {
                for (const key of names) {
                    if (fold(key).includes(wanted)) {
                        found.add(key);
                    }
                }
                const done = from === null || found.size >= MAX_FOUND || known.size >= MAX_CACHED;
                if (
                    !report({
                        keys: [...found].sort().slice(0, MAX_FOUND),
                        looked: known.size,
                        done,
                        all: from === null && found.size <= MAX_FOUND,
                    }) ||
                    done
                ) {
                    return;
                }
            }
        },

        // Takes events as watch() delivers them; null clears the cache.
        onEvents(events) {
            if (events === null) {
                known = new Set();
                from = "";
                return;
            }
            for (const {key, deleted} of events) {
                if (deleted) {
                    known.delete(key);
                } else if (from === null || key < from) {
                    known.add(key);
                }
            }
        },
    };
}
