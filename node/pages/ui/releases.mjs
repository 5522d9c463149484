// Which release is live, which host runs which one, and which one failed.

import {fromText, nameOf, plain, sizeOf, textOf, toPath} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {ago, badge, card, keyPath, table} from "./parts.mjs";
import {releaseFiles} from "./release_files.mjs";
import {AWAY_MS, findPrefixes, readOne} from "./releases_read.mjs";

function hostState(host) {
    const away = host.awayMs > AWAY_MS;
    if (host.trying) {
        return badge("warn", "trying " + host.trying);
    }
    if (away) {
        return badge("bad", "not reporting");
    }
    return (
        {
            runs: () => badge("good", "running " + host.release),
            waits: () => badge("warn", "waiting to apply " + host.wanted),
            refused: () => badge("bad", "refused " + host.wanted),
            failed: () => badge("bad", "failed to apply " + host.wanted),
        }[host.state]?.() || badge("plain", "?")
    );
}

function drawHost(host) {
    return h(
        "tr",
        {"data-key": host.name},
        h("th", {scope: "row"}, h("a", {href: keyPath(host.key)}, nameOf(host.name))),
        h("td", {}, hostState(host)),
        h("td", {}, plain(host.release || "none")),
        h(
            "td",
            {},
            plain(host.why || ""),
            host.awayMs > AWAY_MS && ["last report ", ago(host.readMs - host.awayMs)],
        ),
    );
}

function drawHosts(hosts) {
    if (hosts === null) {
        return h("p", {class: "quiet"}, "You do not have permission to read host reports.");
    }
    return hosts.length === 0
        ? h("p", {class: "quiet"}, "No host follows this prefix with kvctl reload.")
        : table(["Host", "State", "Running", "Details"], hosts.map(drawHost));
}

const countOf = (hosts) => (hosts === 0 ? "" : hosts + (hosts === 1 ? " host" : " hosts"));

function drawReleases({prefix, pointers, releases, hosts}) {
    const running = (id) => (hosts || []).filter((host) => host.release === id).length;
    return table(
        ["Release", "", "Hosts", "Created", "By", "Message"],
        releases.map((release) =>
            h(
                "tr",
                {"data-key": release.id},
                h(
                    "th",
                    {scope: "row"},
                    h(
                        "a",
                        {href: "#/releases/" + toPath(prefix + "/releases/" + release.id)},
                        nameOf(release.id),
                    ),
                ),
                h(
                    "td",
                    {},
                    pointers
                        .filter((one) => one.id === release.id)
                        .map((one) => badge("good", one.who === "" ? "live" : nameOf(one.who))),
                ),
                h("td", {}, countOf(running(release.id))),
                h("td", {class: "when"}, ago(release.atMs)),
                h("td", {}, plain(release.who)),
                h(
                    "td",
                    {},
                    plain(release.message || ""),
                    h(
                        "span",
                        {class: "quiet"},
                        " " +
                            (release.files || 0) +
                            (release.files === 1 ? " file, " : " files, ") +
                            sizeOf(Number(release.bytes) || 0),
                    ),
                ),
            ),
        ),
        {class: "feed"},
    );
}

function drawOne(one) {
    const bad = (one.hosts || []).filter((host) =>
        ["refused", "failed"].includes(host.state),
    ).length;
    const back = one.last.back && one.last.back.release;
    return card(
        nameOf(one.prefix),
        bad > 0 &&
            h(
                "p",
                {class: "bad"},
                bad + (bad === 1 ? " host" : " hosts") + " did not apply the release",
            ),
        back &&
            h(
                "p",
                {class: "warn"},
                "Release " +
                    back +
                    " was rolled back" +
                    (one.last.message ? ": " + plain(one.last.message) : ""),
            ),
        drawReleases(one),
        h("h3", {}, "Hosts"),
        drawHosts(one.hosts),
    );
}

// Prefixes by what may be read: with other rights there are others.
const known = new WeakMap();

export function releases(app) {
    let prefixes = null;
    let shown = [];
    let chosen = ""; // a prefix, or one of its releases; else all that were found
    let files = null; // of that release

    async function read(path = chosen) {
        chosen = path.replace(/\/$/, "");
        const [, prefix, id] = /^(.*)\/releases\/([^/]+)$/s.exec(chosen) || [];
        if (id) {
            files = releaseFiles(prefix, id, app.draw);
            app.draw();
            await files.read();
            return;
        }
        files = null;
        if (!known.has(app.ranges)) {
            await findPrefixes(app.ranges, (now) => {
                known.set(app.ranges, now);
                return readShown();
            });
        } else {
            await readShown();
        }
    }

    async function readShown() {
        prefixes = known.get(app.ranges);
        const wanted = chosen ? [chosen] : prefixes.found;
        shown = await Promise.all(wanted.map((prefix) => readOne(prefix, app.ranges)));
        app.draw();
    }

    function drawSearch() {
        return h(
            "form",
            {
                class: "choice",
                onsubmit: (event) => {
                    event.preventDefault();
                    location.hash =
                        "#/releases/" + toPath(fromText(event.target.elements.find.value.trim()));
                },
            },
            h("label", {for: "find"}, "Prefix "),
            h("input", {
                id: "find",
                list: "prefixes",
                placeholder: "all   /",
                autocomplete: "off",
                spellcheck: "false",
                value: textOf(chosen) || "",
            }),
            h(
                "datalist",
                {id: "prefixes"},
                prefixes.found.map((prefix) => h("option", {value: textOf(prefix)})),
            ),
            h("button", {}, "Show"),
            !prefixes.all &&
                h(
                    "span",
                    {class: "quiet"},
                    "The list may be incomplete. Enter a prefix to see its releases.",
                ),
        );
    }

    return {
        title: "Releases",
        read,
        again: () => (files ? undefined : read()),
        everyMs: 15000,
        async news(events) {
            if (files) {
                return; // of a release they do not change
            }
            const isNew = ({key}) =>
                /(^|\/)releases\/[^/]+\.json$/.test(key) &&
                !prefixes.found.some((prefix) => key.startsWith(prefix + "/"));
            if (events === null || !prefixes || events.some(isNew)) {
                known.delete(app.ranges);
            }
            if (
                !known.has(app.ranges) ||
                events.some(({key}) => shown.some((one) => key.startsWith(one.prefix)))
            ) {
                await read();
            }
        },
        draw() {
            return files ? files.draw() : prefixes && drawAll();
        },
    };

    function drawAll() {
        return [
            h("h1", {}, "Releases"),
            drawSearch(),
            shown.length === 0 &&
                card(
                    "No releases",
                    h(
                        "p",
                        {},
                        "Publish a configuration directory with ",
                        h("code", {}, "kvctl import DIR --prefix /app --release"),
                        ".",
                    ),
                ),
            h("div", {class: "stack"}, shown.map(drawOne)),
        ];
    }
}
