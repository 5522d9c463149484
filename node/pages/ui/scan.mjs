// Reads key ranges in pages. read(range, limit, options) returns {kvs, more, revision}.

import {prefixEnd} from "./ranges.mjs";

const VALUES_PAGE = 2000;
const NAMES_PAGE = 5000;
const TOO_LARGE = 8; // gRPC code of a response that exceeds the gateway's limit

// Returns every key of a range with its value, at one revision (0: the current one).
export async function readAll(read, [from, to], revision = 0) {
    const kvs = [];
    for (let limit = VALUES_PAGE; ;) {
        let page;
        try {
            page = await read([from, to], limit, {revision});
        } catch (error) {
            if (error.code !== TOO_LARGE || limit === 1) {
                throw error;
            }
            limit = Math.ceil(limit / 8);
            continue;
        }
        kvs.push(...page.kvs);
        revision ||= page.revision;
        if (!page.more) {
            return {kvs, revision};
        }
        from = kvs.at(-1).key + "\0";
    }
}

// The deepest directory that contains both keys, or "".
function commonDirectory(a, b) {
    let n = 0;
    while (n < a.length && a[n] === b[n]) {
        n++;
    }
    return a.slice(0, a.slice(0, n).lastIndexOf("/") + 1);
}

// Visits key names with a bounded number of requests per call of more(). visit(kv) may return a
// prefix whose remaining keys are not needed. With deferLarge, the rest of a directory that fills
// a whole page is visited last, so that bulk data does not hide what sorts after it.
export function scanner(read, ranges, visit, deferLarge = false) {
    const queue = [...ranges];
    const isEmpty = ([from, to]) => from === null || (to !== null && from >= to);

    async function step() {
        const to = queue[0][1];
        const {kvs, more} = await read(queue[0], NAMES_PAGE, {keys_only: true});
        const skip = kvs.map(visit).at(-1);
        queue.shift();
        if (!more) {
            return;
        }
        const last = kvs.at(-1).key;
        const next = skip ? prefixEnd(skip) : last + "\0";
        const end = deferLarge && !skip ? prefixEnd(commonDirectory(kvs[0].key, last)) : null;
        if (!isEmpty([end, to])) {
            queue.unshift([end, to]);
            queue.push([next, end]);
        } else if (!isEmpty([next, to])) {
            queue.unshift([next, to]);
        }
    }

    let running = Promise.resolve();
    return {
        complete: () => queue.length === 0,
        more(requests) {
            const run = async () => {
                for (let i = 0; i < requests && queue.length > 0; i++) {
                    await step();
                }
            };
            return (running = running.then(run, run));
        },
    };
}
