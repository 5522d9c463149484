// The differences between a release and the one that it replaced.

import {nameOf, toPath} from "./bytes.mjs";
import {h} from "./dom.mjs";
import {badge, counted, drawMasked, drawRest} from "./parts.mjs";
import {bytesOf, pathsOf, readFiles} from "./releases_read.mjs";
import {comparer, drawDifference, valueOf} from "./values.mjs";

const FILES = 50; // shown per page

// Both arguments are results of readFiles. Returns a row for each file whose content or mode
// differs, ordered by path. A value is null if the file does not exist on that side.
export function compareFiles(left, right) {
    const sides = [left, right].map(({files, note}) => {
        const modes = ["executable", "private"].map((mode) => [mode, pathsOf(note[mode])]);
        const modeOf = (path) => modes.flatMap(([mode, paths]) => (paths.has(path) ? mode : []));
        const known = Object.keys(note).length > 0; // without a manifest, any file may be private
        return {files, known, modeOf: (path) => modeOf(path).join(", ") || "ordinary"};
    });
    return [...new Set([...left.files.keys(), ...right.files.keys()])].sort().flatMap((path) => {
        const [before, after] = sides.map(({files}) => files.get(path));
        const modes = sides.map(({modeOf}) => modeOf(path));
        if (before === after && modes[0] === modes[1]) {
            return [];
        }
        return {
            path,
            modes,
            values: [before, after].map((bytes) => (bytes === undefined ? null : valueOf(bytes))),
            compare: comparer(),
            hidden: sides.some(
                ({files, known}, i) => files.has(path) && (!known || modes[i].includes("private")),
            ),
        };
    });
}

// Why a release cannot be compared in full, or false.
function problemOf(id, {files, note}) {
    if (files.size === 0) {
        return `Release ${nameOf(id)} does not exist or was deleted.`;
    }
    return (
        typeof note.files === "number" &&
        files.size !== note.files &&
        `Release ${nameOf(id)} has ${counted(files.size, "file")}, but its manifest lists ` +
            `${counted(note.files)}.`
    );
}

export function releaseFiles(prefix, id, changed) {
    let rows = null;
    let before = "";
    let problems = [];
    let shown = FILES;
    const whole = new Set(); // files with all lines shown
    const revealed = new Set(); // private files that are shown

    const adding = (set, path) => () => {
        set.add(path);
        changed();
    };

    function showMore() {
        shown += FILES;
        changed();
    }

    function drawFile({path, modes, values, compare, hidden}) {
        const what = !values[0]
            ? ["good", "new"]
            : !values[1]
              ? ["bad", "deleted"]
              : modes[0] !== modes[1] && ["warn", modes.join(" to ")];
        const showAll = () => h("button", {onclick: adding(whole, path)}, "Show all");
        return h(
            "section",
            {class: "card", "data-key": path, "aria-label": nameOf(path)},
            h("h2", {class: "name"}, nameOf(path), " ", what && badge(...what)),
            hidden && !revealed.has(path)
                ? drawMasked(adding(revealed, path))
                : drawDifference(
                      values,
                      [nameOf(before) || "nothing", nameOf(id)],
                      whole.has(path) ? null : showAll,
                      compare,
                  ),
        );
    }

    const drawRows = () => [
        problems.map((text) => h("p", {class: "bad"}, text)),
        rows.length > 0
            ? h("p", {}, counted(rows.length, "file") + " changed.")
            : problems.length === 0 && h("p", {}, "All files are identical."),
        h("div", {class: "stack"}, rows.slice(0, shown).map(drawFile)),
        drawRest(shown, rows.length, "files", showMore),
    ];

    async function read() {
        const right = await readFiles(prefix, id);
        before = bytesOf(right.note.from);
        const left = before ? await readFiles(prefix, before) : {files: new Map(), note: {}};
        problems = [problemOf(id, right), before && problemOf(before, left)].filter(Boolean);
        rows = compareFiles(left, right);
    }

    return {
        read,
        async onEvents(events) {
            const starts = [id, before].filter(Boolean).map((one) => prefix + "/releases/" + one);
            const touches = ({key}) =>
                starts.some((start) => key.startsWith(start + "/") || key === start + ".json");
            if (events === null || events.some(touches)) {
                await read();
            }
        },
        draw: () => [
            h(
                "p",
                {},
                h("a", {href: "#/releases/" + toPath(prefix)}, "Releases of " + nameOf(prefix)),
            ),
            h("h1", {}, nameOf(id) + (before ? " compared with " + nameOf(before) : "")),
            rows === null ? h("p", {class: "quiet"}, "Loading ...") : drawRows(),
        ],
    };
}
