// The Locks view: each lock's holders and waiters.

import {call} from "./api.mjs";
import {nameOf, plain, spanOf, toPath} from "./bytes.mjs";
import {commandLine, drawCommand} from "./commands.mjs";
import {h} from "./dom.mjs";
import {leaseOfLockKey} from "./lock_key.mjs";
import {ago, badge, counted} from "./parts.mjs";
import {prefixEnd} from "./ranges.mjs";

const MAX_QUEUES = 10; // wait queues that are expanded by default
const TIMES_CHOSEN = 10; // queue times looked up per lock, at one request each
const TIMES_OTHER = 2;

const isLockKey = ({key}) => leaseOfLockKey(key) !== null;

function personOf({owner, value, election}) {
    if (election) {
        return nameOf(atob(value || ""));
    }
    return owner
        ? plain((owner.owner || "?") + "@" + (owner.host || "?")) +
              (owner.pid ? ", pid " + owner.pid : "")
        : "an etcd lock client";
}

const modeOf = ({mode, slots, election}) =>
    election
        ? "election"
        : mode === "SHARED"
          ? "shared"
          : mode === "SLOTS"
            ? slots + " slots"
            : null;

// When a hold's key was created; 0 if that version is no longer retained. The creation revision
// itself may be compacted, so the version is looked for from the newest one back.
async function readCreatedMs({key, token}) {
    const find = async (request) => {
        const reply = await call("kvd/history/changes", {key, keys_only: true, ...request});
        return (reply.changes || []).find(({kv}) => kv.mod_revision === token);
    };
    try {
        const created = (await find({limit: 10})) || (await find({limit: 1, revision: token}));
        return created ? created.at_ms : 0;
    } catch (error) {
        if (!error.compacted) {
            throw error;
        }
        return 0;
    }
}

export function locks(app) {
    let list = [];
    let loaded = false;
    let more = false;
    let pages = 1;
    let chosen = "";
    let query = "";
    const lines = new Map(); // by name

    async function readPages(prefix) {
        const found = {locks: [], more: true};
        for (let page = 0; page < pages && found.more; page++) {
            const after = found.locks.at(-1)?.name;
            const reply = await call("kvd/lock/list", {prefix: btoa(prefix), after});
            found.locks.push(...(reply.locks || []));
            found.more = Boolean(reply.more);
        }
        return found;
    }

    function showMore() {
        pages++;
        return app.run(readList);
    }

    // Lists the locks in each readable range that is a prefix, because locks are listed only by
    // prefix.
    async function readList() {
        const prefixes = app.ranges
            .filter(([from, to]) => prefixEnd(from) === to)
            .map(([from]) => from);
        const replies = await Promise.all(prefixes.map(readPages));
        list = replies
            .flatMap((reply) => reply.locks)
            .map((lock) => ({
                ...lock,
                name: atob(lock.name),
                waiting: lock.waiting || 0,
                holders: lock.holders || 0,
            }));
        list.sort((a, b) => b.waiting - a.waiting || (a.name < b.name ? -1 : 1));
        more = replies.some((reply) => reply.more);
        loaded = true;
    }

    async function readQueue(name) {
        const reply = await call("kvd/lock/inspect", {name: btoa(name)});
        const line = reply.line || [];
        // etcd's clients do not record when they began to wait, but the key's history does.
        await Promise.all(
            line
                .filter((hold) => !hold.since_ms)
                .slice(0, name === chosen ? TIMES_CHOSEN : TIMES_OTHER)
                .map(async (hold) => {
                    hold.since_ms = await readCreatedMs(hold);
                }),
        );
        lines.set(name, {name, line, forced: reply.last_forced});
    }

    async function read(name = chosen) {
        chosen = name;
        await readList();
        const wanted = new Set(
            list
                .filter((lock) => lock.waiting)
                .slice(0, MAX_QUEUES)
                .map((lock) => lock.name),
        );
        if (chosen) {
            wanted.add(chosen);
        }
        [...lines.keys()].filter((one) => !wanted.has(one)).forEach((one) => lines.delete(one));
        await Promise.all([...wanted].map(readQueue));
    }

    // ---- drawing ----

    function drawHold(hold, place) {
        const waiter = hold.closed ? "closed" : "waiter " + place;
        const expiry = "lease expires in " + spanOf(Number(hold.ttl_ms || 0));

        return h(
            "tr",
            {"data-key": hold.key},
            h("td", {}, hold.granted ? badge("good", "holder") : badge("warn", waiter)),
            h("td", {}, personOf(hold)),
            h("td", {}, hold.granted ? "acquired " : "queued ", ago(Number(hold.since_ms || 0))),
            h("td", {class: "quiet"}, hold.closed ? expiry : expiry + " unless renewed"),
            h("td", {class: "quiet"}, "fencing token " + hold.token),
        );
    }

    function drawRelease(name, {token}) {
        const options = ["--token", token, "--reason", "the holder has stopped"];
        return drawCommand(
            "If the holder has stopped",
            commandLine("lock release", [name], options),
        );
    }

    function drawQueue({name, line, forced}) {
        let place = 0;
        return h(
            "div",
            {class: "line"},
            line.length === 0
                ? h("p", {}, "The lock is not held.")
                : h(
                      "table",
                      {class: "feed"},
                      h(
                          "tbody",
                          {},
                          line.map((hold) =>
                              drawHold(hold, hold.granted || hold.closed ? 0 : ++place),
                          ),
                      ),
                  ),
            line.filter((hold) => hold.granted).map((hold) => drawRelease(name, hold)),
            forced &&
                h(
                    "p",
                    {class: "warn"},
                    "Fencing token " +
                        forced.token +
                        " was forcibly released by " +
                        plain(forced.by || "?") +
                        " ",
                    ago(Number(forced.at_ms || 0)),
                    ": " + plain(forced.reason || ""),
                ),
        );
    }

    function drawLock(lock) {
        const {first = {}} = lock;
        const line = lines.get(lock.name);
        return h(
            "li",
            {"data-key": lock.name, class: "lock"},
            h(
                "div",
                {class: "lock-head"},
                h(
                    "a",
                    {
                        class: "name",
                        href: "#/locks/" + (lock.name === chosen ? "" : toPath(lock.name)),
                        "aria-expanded": String(Boolean(line)),
                    },
                    nameOf(lock.name),
                ),
                modeOf(first) && badge("plain", modeOf(first)),
                lock.waiting > 0 && badge("warn", lock.waiting + " waiting"),
                !line &&
                    h(
                        "span",
                        {},
                        personOf(first),
                        lock.holders > 1 && " and " + (lock.holders - 1) + " more",
                    ),
                !line &&
                    first.since_ms &&
                    h("span", {class: "quiet"}, "acquired ", ago(Number(first.since_ms))),
            ),
            line && drawQueue(line),
        );
    }

    return {
        title: "Locks",
        read,
        again: () => read(),
        everyMs: 4000,
        onEvents: (events) => (events === null || events.some(isLockKey) ? read() : undefined),
        draw() {
            if (!loaded) {
                return null;
            }
            const seen = list.filter((lock) =>
                nameOf(lock.name).toLowerCase().includes(query.toLowerCase()),
            );
            const known = list.some((lock) => lock.name === chosen);
            return [
                h("h1", {}, "Locks and elections"),
                h("input", {
                    id: "find",
                    type: "search",
                    placeholder: "Find a lock   /",
                    "aria-label": "Search locks by name",
                    oninput: (event) => {
                        query = event.target.value;
                        app.draw();
                    },
                }),
                chosen &&
                    !known &&
                    lines.has(chosen) && [
                        h("h3", {class: "name"}, nameOf(chosen)),
                        drawQueue(lines.get(chosen)),
                    ],
                seen.length === 0
                    ? h(
                          "p",
                          {class: "quiet"},
                          list.length
                              ? "No lock matches."
                              : "No locks that you have permission to read are held.",
                      )
                    : h("ul", {class: "card locks"}, seen.map(drawLock)),
                more &&
                    h(
                        "p",
                        {class: "rest"},
                        "Showing and searching only the first " +
                            counted(list.length, "lock") +
                            ". ",
                        h("button", {onclick: showMore}, "Show more"),
                    ),
            ];
        },
    };
}
