// Tests of showing and editing configuration. console.mjs runs them.

import assert from "node:assert/strict";
import {execFileSync} from "node:child_process";

const from = (name) => import("../../../../node/pages/ui/" + name + ".mjs");
const {accessOf, local} = await from("api");
const {fromText} = await from("bytes");
const {grouped, readChanges, summaryOf, withoutRoutine} = await from("changes");
const {commandLine} = await from("commands");
const {diffRows, splitChanged} = await from("diff_view");
const {EditSession} = await from("edit_session");
const {readPreviews, readRows} = await from("folder_page");
const {offeredTimes} = await from("restorable");
const {withRollouts} = await from("rollouts");
const {formatJson} = await from("syntax");
const {scopeOf} = await from("users");
const {valueOf} = await from("values");
const {historyLimit, keyVersions} = await from("versions");

let seed = Number(process.env.SEED) || 1;
const below = (n) => (seed = (seed * 48271) % 2147483647) % n;
const pick = (items) => items[below(items.length)];
const list = (length, make) => Array.from({length}, (_, i) => make(i));
const header = {revision: "9"};

// answer(path, request) returns the reply, or an HTTP status; 0 loses the response.
function serve(answer) {
    globalThis.fetch = async (url, {body}) => {
        const reply = answer(url.replace("../v3/", ""), JSON.parse(body));
        if (reply === 0) {
            throw new TypeError("failed to fetch");
        }
        const status = typeof reply === "number" ? reply : 200;
        return {ok: status === 200, status, text: async () => JSON.stringify({header, ...reply})};
    };
}

const change = (key, kv = {}, deleted = false) => ({kv: {key: btoa(key), ...kv}, deleted});

export const configTests = {
    "a diff contains every byte of both values, and marks every difference"() {
        const parts = ["a", "\n", "\r", "\\r", " ", "😀", "😁", "\ufeff", "x".repeat(2100)];
        for (let round = 0; round < 500; round++) {
            const texts = list(2, () => list(below(6), () => pick(parts)).join(""));
            const rows = diffRows(texts.map((text) => valueOf(fromText(text))));
            const side = (name) => rows.map((row) => row[name]?.text ?? "").join("");
            assert.deepEqual([side("left"), side("right")], texts);
            assert(rows.every(({same, left, right}) => !same || left.text === right.text));
        }
        assert.deepEqual(splitChanged("a😀b", "a😁b"), ["a", "😀", "b"]);
        assert.equal(diffRows([null, valueOf("")])[0].same, false);
    },

    "a change late in a binary value is in the diff"() {
        const rows = diffRows(["\xfe", "\xff"].map((last) => valueOf("\0".repeat(4096) + last)));
        assert.match(rows.find((row) => !row.same).right.text, /^001000 +ff/);
    },

    "formatting JSON changes only white space"() {
        const sample = {a: [[], {}, [1, null]], 'b"\\': "{ , : ]\n\u2028", c: {d: true}};
        assert.equal(formatJson(JSON.stringify(sample)), JSON.stringify(sample, null, 2));
        const exact = '\ufeff{"2":9007199254740993,"1":1.0,"1":1E3}';
        assert.equal(formatJson(exact).replace(/[ \n]/g, ""), exact);
        assert.deepEqual([formatJson("{ }\n"), formatJson("{")], ["{}\n", null]);
    },

    "a shell reads the words of a command unchanged"() {
        const parts = [..."a1 '\"\\$`!*~#;=\n\xff", fromText("ö"), fromText("\u202e")];
        const words = list(300, () => list(below(5), () => pick(parts)).join(""));
        const script = "kvctl() { printf '%s\\0' \"$@\"; }; " + commandLine("get", words);
        const printed = execFileSync("bash", ["-c", script], {encoding: "latin1"});
        assert.deepEqual(printed.split("\0").slice(1, -1), words);
        assert.equal(commandLine("get", ["a\0"]), null);
        local.context = "my test";
        assert.equal(commandLine("get", ["-a"]), "kvctl get --context 'my test' -- -a");
        delete local.context;
    },

    "a command keeps the endpoints that override the context"() {
        Object.assign(local, {context: "prod", endpoints: "test:2379"});
        assert.equal(commandLine("get", ["a"]), "kvctl get a --context prod --endpoints test:2379");
        delete local.context;
        delete local.endpoints;
    },

    "recovery times have an offset and lie within their period"() {
        process.env.TZ = "America/St_Johns";
        const at = Date.UTC(2026, 11, 18, 15);
        const times = (toMs) => offeredTimes({fromMs: at + 200, toMs: at + toMs}).join(", ");
        assert.equal(times(5500), "2026-12-18 11:30:01 -0330, 2026-12-18 11:30:04 -0330");
        assert.equal(times(1500), "2026-12-18 11:30:00.200 -0330, 2026-12-18 11:30:01.500 -0330");
        delete process.env.TZ;
    },

    async "a count from the newest changes alone is a lower bound"() {
        for (const [keyOf, expected] of [
            [(i) => "/many/" + i, "199+ keys"],
            [() => "/many/one", "199+ changes"],
        ]) {
            const older = list(199, (i) => change(keyOf(i)));
            const pages = [{changes: [change("/a"), ...older], next: "1"}];
            serve(() => pages.pop() ?? {});
            assert.equal(summaryOf(grouped(await readChanges([["", null]]))[0])[1], expected);
        }
    },

    "a put and a delete are two changes"() {
        const changes = [change("/a", {}, true), change("/a", {version: "1"})];
        assert.equal(summaryOf(grouped(changes)[0])[1], "2 changes");
        assert.equal(summaryOf(grouped(changes.slice(0, 1))[0])[1], "deleted");
    },

    async "host reports and lock entries are folded, and displace no other change"() {
        const lease = {lease: "255"};
        const routine = ["/a/l/ff", "/a/l/ff.shared", "/a/l/ff.slots-2.x", "/a/web.hosts/h"];
        const others = [change("/a/ff"), change("/a/fe", lease), change("/a/etc.hosts/h")];
        const all = [
            change(routine[0], {}, true),
            ...list(900, () => change(pick(routine), lease)),
            ...others,
        ];
        serve((_, {before = 0, limit}) => ({
            changes: all.slice(before, before + limit),
            next: before + limit < all.length && before + limit,
        }));
        assert.deepEqual(withoutRoutine(await readChanges([["", null]])), others);
    },

    "a failing rollout is not healthy, and does not soften a worse verdict"() {
        const host = {name: "h", assigned: ["v2"], why: "", failures: 0};
        const services = (state) => [{prefix: "/a", hosts: [{...host, state}]}];
        const level = (was, state) =>
            withRollouts({level: was, findings: []}, services(state)).level;
        assert.equal(level("good", "runs"), "good");
        assert.equal(level("good", "refused"), "warn");
        assert.equal(level("bad", "refused"), "bad");
    },

    "compaction is reported only where it is known"() {
        assert.match(historyLimit(undefined, "7"), /before revision 7/);
        assert.match(historyLimit(change("/a", {version: "3"})), /Earlier versions/);
        assert.equal(historyLimit(change("/a", {version: "1"})), false);
    },

    async "a key can be refreshed before it has loaded"() {
        const view = keyVersions({writable: []}, "/a");
        serve(() => 503);
        const pending = assert.rejects(view.read(), {status: 503});
        await assert.doesNotReject(view.again());
        await pending;
        await assert.doesNotReject(view.again());
    },

    async "permissions are named, and editing needs both kinds"() {
        const range = (key, end, permType) => ({key: btoa(key), range_end: btoa(end), permType});
        const perm = [range("a", "d"), range("c", "\0", "WRITE"), range("/", "0"), range("b", "")];
        assert.deepEqual(perm.map(scopeOf), [
            "keys from a, before d",
            "keys from c",
            "prefix /",
            "key b",
        ]);
        serve(() => ({roles: ["r"], perm}));
        assert.deepEqual((await accessOf("alice")).writable, [["c", "d"]]);
    },

    async "the pages of a table have every permitted key once, and no value"() {
        const keys = list(700, (i) => "k" + (1000 + i));
        serve((_, {key, range_end: end, limit, keys_only: keysOnly}) => {
            const isIn = (one) => (end ? one >= atob(key) && one < atob(end) : one === atob(key));
            const changes = keys.filter(isIn).map((one) => ({...change(one), user: "by " + one}));
            assert(keysOnly);
            return {changes, kvs: changes.slice(0, limit).map(({kv}) => kv)};
        });
        const ranges = [
            ["k1000", "k1100"],
            ["k1200", "k1450"],
        ];
        const seen = [];
        for (let page = {next: ""}; page.next !== undefined; seen.push(...page.rows)) {
            page = await readRows(ranges, page.next);
        }
        assert.deepEqual(
            seen.map(({key}) => key),
            [...keys.slice(0, 100), ...keys.slice(200, 450)],
        );
        assert(seen.every(({key, who}) => who === "by " + key));
    },

    async "a table reads no private file, and stops after 4 MiB"() {
        const [read, value] = [[], btoa("\0".repeat(1 << 20))];
        serve((path, {key}) => {
            if (path === "kv/range") {
                read.push(atob(key));
                return {kvs: [{key, value}]};
            }
            const manifest = {kv: {value: btoa('{"private":["key"]}')}};
            return {changes: atob(key) === "/a/releases/r1.json" ? [manifest] : []};
        });
        const keys = ["/a/releases/r1/key", "/a/releases/unfinished/key", ...list(98, String)];
        await readPreviews(
            keys.map((key) => ({key, id: key})),
            new Map(),
        );
        assert.deepEqual(read, list(6, String));
    },

    async "under faults, a save replaces only what was reviewed, and its outcome is true"() {
        const states = new Set();
        for (let round = 0; round < 300; round++) {
            let stored = {bytes: "old", revision: "1"};
            let writes = 0;
            const put = (bytes) =>
                (stored = {bytes, revision: String(Number(stored.revision) + 1)});
            const session = new EditSession("k", stored);
            serve((path, {key, value, mod_revision: revision, dry_run: isDry}) => {
                if (below(5) === 0) {
                    return pick([0, 400, 500, 503]);
                }
                if (path === "kv/range") {
                    return {kvs: [{key, value: btoa(stored.bytes), mod_revision: stored.revision}]};
                }
                if (revision !== stored.revision || isDry) {
                    return revision === stored.revision ? {} : 409;
                }
                writes++;
                return pick([0, 500, put(atob(value))]);
            });
            while (!["saved", "identical"].includes(session.state)) {
                if (below(5) === 0) {
                    put("theirs " + stored.revision);
                }
                const [{state, base, overwrites}, before, writesBefore] = [session, stored, writes];
                await session[{editing: "review", reviewing: "save"}[state] ?? "compareAgain"](
                    "mine",
                );
                if (writes > writesBefore) {
                    assert.deepEqual([state, before, stored.bytes], ["reviewing", base, "mine"]);
                    assert.equal(overwrites, before.bytes !== "old");
                    assert.match(session.state, /saved|unknown/);
                } else {
                    assert.notEqual(session.state, "saved");
                }
                assert(!(stored.bytes === "mine" && session.problem.startsWith("Not saved")));
                assert.equal(session.draft, "mine");
                states.add(session.state);
            }
        }
        assert.equal(states.size, 6);
    },
};
