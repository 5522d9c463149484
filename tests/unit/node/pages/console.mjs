// Tests the console's logic (node/pages/ui) without a browser. Ends with "N passed, N failed".

import assert from "node:assert/strict";
import {readFileSync} from "node:fs";

import {configTests} from "./console_config.mjs";
import {updateTests} from "./console_updates.mjs";

const from = (name) => import("../../../../node/pages/ui/" + name + ".mjs");
const {fromPath, fromText, nameOf, plain, sizeOf, spanOf, textOf, toPath} = await from("bytes");
const {readableText, splitUnsafe} = await from("bytes");
const {childOf, fromPermission, joined, listFolder, prefixEnd, within} = await from("ranges");
const {folded, sideBySide} = await from("diff");
const {grouped, readChanges} = await from("changes");
const {finder} = await from("find");
const {assess, membersOf, timelineOf} = await from("health");
const {compareFiles} = await from("release_files");
const {isFailing, isSilent, verdictOf} = await from("release_verdict");
const {crashedHosts, readService, releaseFinder, serviceFinder} = await from("releases_read");
const {restorableOf} = await from("restorable");
const {readAll} = await from("scan");

const all = () => [["", null]];

// A fake store with these keys, which counts its calls.
function store(keys) {
    const read = async ([low, high], limit) => {
        read.asked++;
        const found = keys.filter((key) => key >= low && (high === null || key < high));
        return {keys: found.slice(0, limit), more: found.length > limit};
    };
    read.asked = 0;
    return read;
}

// A store of [key, value] pairs that answers as readPage does. A page holds at most `most` keys.
function pagedStore(pairs, most = Infinity) {
    const kvs = pairs
        .map(([key, value = "", lease], i) => ({key, value, lease, create_revision: i + 1}))
        .sort((a, b) => (a.key < b.key ? -1 : 1));
    const read = async ([low, high], limit) => {
        read.asked++;
        const found = kvs.filter(({key}) => key >= low && (high === null || key < high));
        const n = Math.min(limit, most);
        return {kvs: found.slice(0, n), more: found.length > n, revision: "7"};
    };
    read.asked = 0;
    return read;
}

const times = (n, make) => Array.from({length: n}, (_, i) => make(i));

function told(change = {}) {
    const member = (ID) => ({ID, name: "m" + ID, clientURLs: ["http://10.0.0." + ID + ":2379"]});
    return {
        status: {header: {member_id: "1"}, leader: "2", raftAppliedIndex: "5000", ...change.status},
        report: {
            peers: ["2", "3"].map((id) => ({
                id,
                reachable: true,
                applied_index: "4990",
                ...(change.peers || {})[id],
            })),
            ...change.report,
        },
        members: ["1", "2", "3"].map(member),
    };
}

function verdict(change) {
    const one = told(change);
    return assess(one, membersOf(one, 4990));
}

const tests = {
    "names show every byte and forge nothing"() {
        assert.equal(nameOf(fromText("größe")), "größe");
        assert.equal(nameOf("\xff\x00a"), "\\xff\\x00a");
        assert.equal(nameOf(fromText("a\u202eb\nc")), "a\\u{202e}b\\nc");
        assert.equal(nameOf(fromText("\ufeff")), "\\u{feff}");
        assert.equal(plain("jörg\u202e\n"), "jörg\\u{202e}\\n");
    },

    "a key comes back from an address, whatever its bytes"() {
        const every = Array.from({length: 256}, (_, byte) => String.fromCharCode(byte)).join("");
        assert.equal(fromPath(toPath(every)), every);
        assert.equal(toPath("/app/a b#c%"), "/app/a%20b%23c%25");
        assert.equal(fromPath("/größe"), fromText("/größe"));
    },

    "text is distinguished from binary data"() {
        assert.deepEqual(splitUnsafe(readableText("a\r\n\tb")), ["a", "\r", "\n\tb"]);
        assert.equal(readableText("\x00\x01"), null);
        assert.equal(readableText("\xff\xfe"), null);
        assert.equal(textOf("\xc3\xb6"), "ö");
    },

    "sizes and spans are short"() {
        assert.deepEqual([0, 1023, 1536, 5 << 20].map(sizeOf), [
            "0 B",
            "1023 B",
            "1.5 KiB",
            "5.0 MiB",
        ]);
        assert.deepEqual([0, 61e3, 3600e3, 90e6, 30 * 86400e3].map(spanOf), [
            "0 s",
            "1 min 1 s",
            "1 h",
            "1 d 1 h",
            "30 d",
        ]);
    },

    "what may be read is a list of ranges"() {
        const permission = (key, end) =>
            fromPermission({key: btoa(key), range_end: end && btoa(end)});
        const ranges = joined([
            permission("/b/", "/b0"),
            permission("/a"),
            permission("/b/x", "/c"),
        ]);
        assert.deepEqual(ranges, [
            ["/a", "/a\0"],
            ["/b/", "/c"],
        ]);
        assert.deepEqual(joined([permission("\0", "\0"), permission("x")]), [["", null]]);
        assert.deepEqual(within(ranges, "/b/5", null), [["/b/5", "/c"]]);
        assert.equal(prefixEnd("a\xff"), "b");
        assert.equal(prefixEnd("\xff"), null);
    },

    async "a folder is listed without reading what lies deeper"() {
        const keys = [...Array(5000).keys()].map((i) => "/a/deep/" + String(i).padStart(5, "0"));
        const read = store([...keys, "/a/file", "/a/other/x", "/b", "c"].sort());
        assert.equal(childOf("", "/a/b/c"), "/a/");
        assert.deepEqual(await listFolder(read, all(), "", null, 10), {
            found: ["/a/", "/b", "c"],
            more: false,
        });
        assert.deepEqual(await listFolder(read, all(), "/a/", null, 10), {
            found: ["/a/deep/", "/a/file", "/a/other/"],
            more: false,
        });
        assert.ok(read.asked <= 4, read.asked + " requests");
        const first = await listFolder(read, all(), "/a/deep/", null, 150);
        assert.equal(first.found.length, 150);
        const next = await listFolder(read, all(), "/a/deep/", first.found.at(-1), 150);
        assert.deepEqual([next.found[0], next.more], [keys[150], true]);
    },

    async "only what may be read is listed"() {
        const read = store(["/a/1", "/b/1", "/b/2", "/c"]);
        assert.deepEqual(await listFolder(read, [["/b/", "/b0"]], "", null, 10), {
            found: ["/b/"],
            more: false,
        });
    },

    async "keys are found by any part of their name"() {
        const keys = [...Array(9000).keys()].map((i) => "/k/" + String(i).padStart(5, "0"));
        const names = finder(store([...keys, "/k/Needle"].sort()), all);
        let last;
        const find = (text) => names.find(text, (now) => (last = now));
        await find("need");
        assert.deepEqual([last.keys, last.all], [["/k/Needle"], true]);
        names.onEvents([
            {key: "/k/Needle", deleted: true},
            {key: "/a/needless", deleted: false},
        ]);
        await find("need");
        assert.deepEqual(last.keys, ["/a/needless"]);
    },

    async "what people did is seen beside what programs write all the time"() {
        const change = (key, revision) => ({
            kv: {key: btoa(key), mod_revision: String(revision), version: "2"},
            address: "10.0.0.9",
        });
        const changes = [...Array(1000).keys()].map((i) => change("/busy/" + (i % 50), 5000 - i));
        changes.push(change("/shop/mode", 7), change("/a", 6));
        globalThis.fetch = async (_, {body}) => {
            const {key, range_end: end, limit} = JSON.parse(body);
            const found = changes.filter(({kv}) => {
                const name = atob(kv.key);
                return name >= atob(key) && (atob(end) === "\0" || name < atob(end));
            });
            const next = found.length > limit ? "1" : undefined;
            const text = JSON.stringify({changes: found.slice(0, limit), next});
            return {ok: true, text: async () => text};
        };
        const rows = grouped(await readChanges([["", null]]));
        assert.deepEqual(
            rows.map((row) => row.keys?.size || row.key),
            [50, "/shop/mode", "/a"],
        );
    },

    "of a release only what differs is shown, and no secrets"() {
        const release = (files, hidden) => ({
            files: new Map(Object.entries(files)),
            note: {private: hidden},
        });
        const rows = compareFiles(
            release({a: "1", b: "1", key: "old", gone: "1"}, ["key"]),
            release({a: "1", b: "2", key: "new", more: "1"}, "nonsense"),
        );
        assert.deepEqual(
            rows.map(({path, hidden}) => [path, hidden]),
            [
                ["b", false],
                ["gone", false],
                ["key", true],
                ["more", false],
            ],
        );
        assert.deepEqual(
            rows.map(({values}) => values.map((value) => value && value.bytes)),
            [
                ["1", "2"],
                ["1", null],
                ["old", "new"],
                [null, "1"],
            ],
        );
    },

    "the files of a release without a manifest are masked"() {
        const [none, files] = [{files: new Map(), note: {}}, new Map([["key", "1"]])];
        assert.equal(compareFiles(none, {files, note: {}})[0].hidden, true);
        assert.equal(compareFiles(none, {files, note: {files: 1}})[0].hidden, false);
    },

    "a change of mode alone is a difference"() {
        const files = new Map([["run", "1"]]);
        const rows = compareFiles({files, note: {}}, {files, note: {executable: ["run"]}});
        assert.deepEqual(rows[0].modes, ["ordinary", "executable"]);
    },

    async "a range is read completely, at one revision, in pages that fit"() {
        const store = pagedStore(times(1200, (i) => ["/f" + i]));
        const revisions = [];
        const read = (range, limit, {revision}) => {
            if (limit > 500) {
                throw Object.assign(new Error("too large"), {code: 8});
            }
            revisions.push(revision);
            return store(range, limit);
        };
        assert.equal((await readAll(read, ["/", null])).kvs.length, 1200);
        assert.deepEqual(revisions, [0, "7", "7", "7", "7"]);
    },

    async "a search that claims to be complete has found every service"() {
        for (let seed = 1; seed <= 200; seed++) {
            let state = seed;
            const random = (n) => (state = (state * 48271) % 2147483647) % n;
            const path = () =>
                times(1 + random(3), () => "/" + "ab"[random(2)] + random(3)).join("");
            const services = [...new Set(times(random(8), path))];
            const keys = new Set([
                ...services.flatMap((one) =>
                    times(1 + random(30), (i) => `${one}/releases/v/${i}`),
                ),
                ...times(random(200), (i) => path() + "/" + i),
            ]);
            const pairs = [...keys].map((key) => [key]);
            const finder = serviceFinder(all(), pagedStore(pairs, 2 + random(9)));
            while (!finder.complete()) {
                await finder.more(1);
            }
            assert.deepEqual([...finder.found].sort(), services.sort(), "seed " + seed);
        }
    },

    async "bulk data does not hide the services after it"() {
        const pairs = [...times(1000, (i) => ["/data/" + i]), ["/web/releases/v1/a"]];
        const finder = serviceFinder(all(), pagedStore(pairs, 10));
        await finder.more(3);
        assert.deepEqual([[...finder.found], finder.complete()], [["/web"], false]);
    },

    async "the live release comes first, also before the scan has reached it"() {
        const pairs = times(90, (i) => [`/app/releases/v${Math.floor(i / 10)}/${i}`]);
        const finder = releaseFinder("/app", all(), pagedStore(pairs, 5));
        const service = {
            pointers: new Map([["", "v7"]]),
            log: [{steps: [{to: "v8"}], revision: 99}],
        };
        await finder.more(2);
        assert.deepEqual(
            [finder.ids(service), finder.complete()],
            [["v7", "v8", "v1", "v0"], false],
        );
        await finder.more(20);
        assert.deepEqual(finder.ids(service).join(" "), "v7 v8 v6 v5 v4 v3 v2 v1 v0");
    },

    async "the console and kvctl reach the same verdicts"() {
        const file = new URL("../../cli/release/verdicts.json", import.meta.url);
        for (const vector of JSON.parse(readFileSync(file, "utf8"))) {
            const {report, pointers = {"": "v2"}, age_s: age = 0} = vector;
            const read = pagedStore([
                ["/app.hosts/web-1", JSON.stringify(report)],
                ["/app.hosts/.lease/web-1", "", "7"],
                ...Object.entries(pointers).map(([who, id]) => [
                    "/app/current" + (who && "@" + who),
                    `/app/releases/${id}/`,
                ]),
            ]);
            const [host] = (await readService("/app", all(), true, read)).hosts;
            const contact = {away: isSilent(age === null ? null : age * 1000)};
            assert.equal(verdictOf({...host, contact}), vector.verdict, vector.case);
        }
    },

    "the highest crash count stands until the ID names other files"() {
        const live = (sha256) => ({pointers: [{release: "v2", sha256}]});
        const seen = (crashed, release = "v2") => ({outcomes: [{release, crashed}]});
        const count = (...records) => crashedHosts({log: records.reverse()}, "v2");
        assert.equal(count(live("a"), seen(3), live("a"), seen(1), seen(9, "v1")), 3);
        assert.equal(count(live("a"), seen(3), live("b"), seen(1)), 1);
        assert.equal(count(seen(2), live("a"), live("")), 2);
        assert.equal(count(seen("3"), seen(-1), {outcomes: [null], pointers: 7}), 0);
    },

    async "a stopped host is listed until its lease ends"() {
        const record = JSON.stringify({state: "stopped", last: {}});
        const read = pagedStore([
            ["/app.hosts/.lease/listed", "", "7"],
            ["/app.hosts/.lease/retired", "", "8"],
            ["/app.hosts/expired", record],
            ["/app.hosts/listed", record],
        ]);
        const {hosts} = await readService("/app", all(), true, read);
        assert.deepEqual(
            hosts.map(({name, lease}) => [name, lease]),
            [["listed", "7"]],
        );
    },

    async "every host report counts, and one request reads a service"() {
        const report = (state, wanted = "v2") => JSON.stringify({release: "v2", wanted, state});
        const read = pagedStore([
            ["/app/current", "/app/releases/v2/"],
            ["/app.hosts/.stopped", "{}"],
            ["/app.hosts/late", report("refused", "v1")],
            ...times(400, (i) => [
                "/app.hosts/web-" + (100 + i),
                report(i < 350 ? "runs" : "failed"),
            ]),
        ]);
        const {hosts} = await readService("/app", all(), true, read);
        assert.deepEqual(
            [hosts.length, hosts.filter(isFailing).length, hosts[0].state, read.asked],
            [401, 50, "pending", 1],
        );
    },

    "a difference keeps both texts whole"() {
        const left = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
        for (const right of [
            ["a", "x", "c", "d", "e", "f", "g", "h", "i", "j", "k"],
            [],
            ["j", "a"],
            left,
            ["b", "d", "z", "j"],
        ]) {
            const rows = sideBySide(left, right);
            assert.deepEqual(
                rows.filter((row) => row.left).map((row) => row.left.text),
                left,
            );
            assert.deepEqual(
                rows.filter((row) => row.right).map((row) => row.right.text),
                right,
            );
            assert.ok(rows.every((row) => !row.same || row.left.text === row.right.text));
        }
        assert.deepEqual(
            sideBySide(["a", "b", "c"], ["a", "c"]).filter((row) => !row.same),
            [{same: false, left: {number: 2, text: "b"}, right: null}],
        );
        assert.equal(
            folded(sideBySide(left, [...left, "k"])).filter((row) => row.hidden)[0].hidden,
            7,
        );
    },

    "the disk, certificate and backups of every member count"() {
        const now = 1e12;
        const day = 86400e3;
        const of = (vitals) =>
            verdict({
                report: {wall_ms: String(now)},
                peers: {3: {vitals: {disk_free_bytes: "9000000000", ...vitals}}},
            });
        assert.equal(of({cert_expires_ms: now + 31 * day, backup_enabled: true}).level, "good");
        for (const [vitals, expected] of [
            [{disk_free_bytes: undefined}, /^warn,Only 0 B is free on the disk of m3$/],
            [{cert_expires_ms: now + 20 * day}, /^warn,A certificate of m3 expires in 20 d$/],
            [{cert_expires_ms: now - 1}, /^bad,A certificate of m3 expired$/],
            [{backup_enabled: true, backup_fails: true}, /^warn,Backups of m3: failing.*none yet$/],
            [{backup_enabled: true, backup_gap: true, backup_ms: now - day}, /gap, last 1 d ago$/],
        ]) {
            assert.match(String(of(vitals).findings), expected);
        }
    },

    "a gap in the backups counts only if no member covers it"() {
        const vitals = (pairs, more) => ({
            disk_free_bytes: "9000000000",
            backup_enabled: true,
            backup_gap: pairs.length > 2,
            restorable: {
                spans: times(pairs.length / 2, (i) => ({
                    from_revision: pairs[2 * i],
                    to_revision: pairs[2 * i + 1],
                })),
                ...more,
            },
        });
        const level = (...other) =>
            verdict({
                report: {backup_gap: "4 to 7", vitals: vitals([1, 3, 8, 9])},
                peers: {2: {vitals: vitals(...other)}},
            }).level;
        assert.equal(level([2, 9]), "good");
        assert.equal(level([6, 9]), "warn");
        assert.equal(level([6, 9], {at_retention: true}), "good");
        assert.equal(level([1, 4, 8, 9], {at_retention: true}), "warn");
    },

    "a managed certificate is shown as renewed unless its renewal fails"() {
        const texts = (cert_managed) =>
            membersOf(
                told({
                    report: {cert_managed, wall_ms: 1, vitals: {}},
                    peers: {2: {vitals: {}}, 3: {vitals: {cert_expires_ms: 1}}},
                }),
                0,
            ).map((row) => row.vitals.certificate.text);
        const renewed = "renewed automatically";
        assert.deepEqual(texts(true), [renewed, renewed, "expired"]);
        assert.deepEqual(texts(false), ["none", "none", "expired"]);
    },

    "a stall of less than a second has a duration"() {
        const notes = ["640", "2500"].map((lasted_ms) => ({kind: "NOTE_LOOP_STALLED", lasted_ms}));
        assert.deepEqual(
            timelineOf(notes, [], "m1").map((note) => note.text),
            ["The event loop was blocked for 2 s", "The event loop was blocked for 640 ms"],
        );
    },

    "recoveries and membership changes are events, each once"() {
        const removed = {kind: "NOTE_MEMBER_REMOVED", at_ms: "20", index: "7", text: "a\nb"};
        const notes = [
            {kind: "NOTE_BACKUP", at_ms: "10"},
            ...["2", "3", "2"].map((member) => ({...removed, member})),
        ];
        const events = timelineOf(notes, [], "m1", [{at_ms: "15", revision: "1234"}]);
        assert.deepEqual(
            events.map(({text, major}) => [text, major]),
            [
                ["Member a\\nb was removed", true],
                ["Member a\\nb was removed", true],
                ["Forced recovery from a backup with revision 1,234", true],
                ["Backup created", false],
            ],
        );
    },

    "restorable periods are the members' union, and say who is missing"() {
        const vitals = (...spans) => ({
            backup_enabled: true,
            restorable: {
                spans: spans.map(([from, to]) => ({
                    from_ms: from,
                    to_ms: to,
                    from_revision: from,
                    to_revision: to,
                })),
            },
        });
        const report = {vitals: vitals(["10", "20"], ["50", "60"])};
        const of = (peers, nowMs) => restorableOf(membersOf(told({report, peers}), 0), nowMs);
        const peers = {2: {vitals: vitals(["15", "30"])}, 3: {vitals: {}}};
        assert.ok(!of(peers, 70).periods.some(({gap}) => gap), "m2's archive may still grow");
        const both = of(peers, 20000);
        assert.deepEqual(both.remarks, []);
        assert.deepEqual(
            both.periods.map(({fromMs, toMs, gap}) => [fromMs, toMs, gap]),
            [
                [10, 30, false],
                [30, 50, true],
                [50, 60, false],
            ],
        );
        const lost = {reachable: false, vitals: vitals(["0", "99999"])};
        const stale = of({2: {vitals: {backup_enabled: true}}, 3: lost}, 99999);
        assert.deepEqual(stale.periods.pop(), {fromMs: 60, toMs: undefined, gap: true});
        assert.match(stale.remarks.join(), /m2 .* too old .*m3 .* unreachable/);
        assert.equal(restorableOf(membersOf(told(), 0), 0), null);
    },

    "a read-only cluster and a failed reload are named"() {
        for (const error of [
            "kvd: this cluster is read-only after a cutover; use the cluster that replaced it",
            "memberID:" + 0x6b76642e726f6e6cn + " alarm:NOSPACE ",
        ]) {
            assert.match(String(verdict({status: {errors: [error]}}).findings), /^bad,Read-only/);
        }
        assert.deepEqual(verdict({report: {reload_failures: ["--cert-file"]}}).findings, [
            ["warn", "Cannot reload --cert-file"],
        ]);
    },

    "a cluster is judged by what its members say"() {
        assert.deepEqual(verdict().findings, []);
        assert.equal(verdict().leader, "m2");
        const lost = {reachable: false, since_ms: "60000"};
        const one = verdict({peers: {3: lost}});
        assert.equal(one.level, "warn");
        assert.match(one.findings.map(String).join(), /m3 has been unreachable for 1 min/);
        assert.equal(verdict({peers: {2: lost, 3: lost}}).level, "bad");
        assert.equal(verdict({status: {leader: undefined}}).level, "bad");
        assert.match(
            String(verdict({peers: {3: {applied_index: "10"}}}).findings),
            /m3 is 4,980 entries behind/,
        );
        assert.match(
            String(verdict({status: {errors: ["memberID:3 alarm:NOSPACE "]}}).findings),
            /NOSPACE on m3/,
        );
        assert.match(
            String(verdict({report: {quota_bytes: "100", used_bytes: "90"}}).findings),
            /90% of its quota/,
        );
    },
};

// The contrast ratio of two colors, as WCAG 2 defines it.
function contrast(one, other) {
    const light = (colour) =>
        [1, 3, 5]
            .map((at) => parseInt(colour.slice(at, at + 2), 16) / 255)
            .map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4))
            .reduce((sum, part, i) => sum + part * [0.2126, 0.7152, 0.0722][i], 0);
    const [dark, bright] = [light(one), light(other)].sort((a, b) => a - b);
    return (bright + 0.05) / (dark + 0.05);
}

tests["all text can be read, by day and by night"] = () => {
    const css = readFileSync(
        new URL("../../../../node/pages/ui/console.css", import.meta.url),
        "utf8",
    );
    const themes = [...css.matchAll(/:root \{([^}]*)\}/g)].map(([, body]) =>
        Object.fromEntries(
            [...body.matchAll(/--([a-z-]+): (#[0-9a-f]{3,6});/g)].map(([, name, colour]) => [
                name,
                colour.length === 4 ? colour.replace(/[0-9a-f]/g, "$&$&") : colour,
            ]),
        ),
    );
    assert.equal(themes.length, 2);
    for (const theme of themes) {
        const pairs = [
            ["main-text", "main"],
            ["main", "chosen"],
            ...["good", "warn", "bad"].map((one) => [one, one + "-back"]),
            ...["text", "quiet", "main", "good", "warn", "bad"].flatMap((one) => [
                [one, "card"],
                [one, "back"],
            ]),
            ["text", "plain-back"],
            ["quiet", "plain-back"],
            ["text", "good-back"],
            ["text", "warn-back"],
            ["text", "bad-back"],
            ["quiet", "chosen"],
            ["warn", "bad-back"],
        ];
        for (const [text, back] of pairs) {
            const found = contrast(theme[text], theme[back]);
            assert.ok(found >= 4.5, text + " on " + back + ": " + found.toFixed(2));
        }
    }
};

tests["a browser shows its certificate with each call"] = async () => {
    const {call} = await from("api");
    const {fetch} = globalThis;
    const sent = [];
    globalThis.fetch = async (path, options) => {
        sent.push(options.credentials);
        return new Response("{}");
    };
    try {
        await call("auth/status");
    } finally {
        globalThis.fetch = fetch;
    }
    assert.deepEqual(sent, ["same-origin"]);
};

// Runs work in a tab that was opened with the URL of kvctl console.
async function throughKvctl(work) {
    const {takeSecret} = await from("secret");
    const stored = new Map();
    const fakes = {
        location: {hash: "#secret=12ab"},
        history: {replaceState: (state, title, url) => (fakes.location.hash = url)},
        sessionStorage: {setItem: stored.set.bind(stored), getItem: (k) => stored.get(k) ?? null},
    };
    const {fetch} = globalThis;
    Object.assign(globalThis, fakes);
    try {
        assert.ok(takeSecret());
        await work(takeSecret);
    } finally {
        stored.clear();
        takeSecret();
        globalThis.fetch = fetch;
        Object.keys(fakes).forEach((name) => delete globalThis[name]);
    }
}

tests["the secret leaves the URL, survives a reload and travels in a header"] = () =>
    throughKvctl(async (reload) => {
        assert.equal(location.hash, "#/");
        assert.ok(!reload());
        globalThis.fetch = async (path, {headers}) => new Response(JSON.stringify(headers));
        const headers = await (await from("api")).call("auth/status");
        assert.equal(headers["Kvd-Console-Secret"], "12ab");
    });

tests["the health data of two members is never combined"] = () =>
    throughKvctl(async () => {
        const {readHealth} = await from("api");
        const by = (member) => async (path) => ({leader: "1", header: {member_id: member(path)}});
        let calls = 0;
        const {status, report} = await readHealth(by(() => (calls++ === 0 ? "1" : "2")));
        assert.deepEqual([status.header.member_id, report.header.member_id], ["2", "2"]);
        await assert.rejects(readHealth(by((path) => path)), /switching between members/);
    });

tests["without a leader, no read of keys occupies a connection to kvctl"] = () =>
    throughKvctl(async () => {
        const {call, readHealth} = await from("api");
        globalThis.fetch = async () => new Response("{}");
        await readHealth(async () => ({header: {}}));
        await assert.rejects(call("kvd/history/changes"), /no leader/);
        assert.deepEqual(await call("auth/status"), {});
        await readHealth(async () => ({leader: "1", header: {}}));
        assert.deepEqual(await call("kvd/history/changes"), {});
    });

tests["a deleted user may read nothing"] = () =>
    throughKvctl(async () => {
        const error = {code: 9, message: "etcdserver: user name not found"};
        globalThis.fetch = async () => new Response(JSON.stringify(error), {status: 400});
        assert.deepEqual((await (await from("api")).accessOf("gone")).ranges, []);
    });

let failed = 0;
for (const [name, test] of Object.entries(Object.assign(tests, configTests, updateTests))) {
    try {
        await test();
        console.log("ok      " + name);
    } catch (error) {
        failed++;
        console.log("FAILED  " + name + "\n" + error.stack);
    }
}
console.log(Object.keys(tests).length - failed + " passed, " + failed + " failed");
process.exitCode = failed ? 1 : 0;
