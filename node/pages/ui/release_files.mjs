// The files of a release, and its differences from the release that it replaced.

import {nameOf, plain, sizeOf, toPath} from "./bytes.mjs";
import {commandLine, drawCommand} from "./commands.mjs";
import {diffView} from "./diff_view.mjs";
import {h} from "./dom.mjs";
import {badge, counted, drawMasked, drawRest, drawTabs} from "./parts.mjs";
import {prefixEnd, within} from "./ranges.mjs";
import {drawRollback, pointerBadge} from "./release_service.mjs";
import {bytesOf, pathsOf, readFiles, readService, stringOf} from "./releases_read.mjs";
import {valueOf, valueView} from "./values.mjs";

const FILES = 50; // shown per page
const NO_RELEASE = {files: new Map(), note: {}};
const [CHANGES, ALL] = [0, 1]; // the tabs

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

function drawKind({modes, values}) {
    if (!values[0] || !values[1]) {
        return values[1] ? badge("good", "new") : badge("bad", "deleted");
    }
    return modes[0] !== modes[1] && badge("warn", modes.join(" to "));
}

const drawFacts = ({modes, values}) => [
    modes[1] !== "ordinary" && [badge("plain", modes[1]), " "],
    badge("plain", sizeOf(values[1].bytes.length)),
];

export function releaseFiles(app, prefix, id) {
    let rows = null; // by tab
    let tab = null;
    let before = "";
    let message = "";
    let groups = null; // of the pointers to this release; null: they are not readable
    let problems = [];
    let shown = FILES;
    const revealed = new Set(); // private files that are shown
    const current = prefix + "/current";

    function drawContent(row) {
        const {path, values, hidden} = row;
        if (hidden && !revealed.has(path)) {
            return drawMasked(() => app.run(() => revealed.add(path)));
        }
        row.draw ??= tab === ALL ? valueView(path, app.draw) : diffView(app.draw);
        return tab === ALL
            ? row.draw(values[1])
            : row.draw(values, [nameOf(before) || "nothing", nameOf(id)]);
    }

    // kvctl release edit starts from a live release, so no other release offers it.
    function drawEdit(path) {
        const options = groups[0] === "" ? [] : ["--to", groups[0]];
        return drawCommand("Edit", commandLine("release edit", [prefix, path], options));
    }

    const drawFile = (row) =>
        h(
            "section",
            {class: "card", "data-key": row.path, "aria-label": nameOf(row.path)},
            h(
                "h2",
                {class: "name"},
                nameOf(row.path),
                " ",
                (tab === ALL ? drawFacts : drawKind)(row),
            ),
            drawContent(row),
            row.values[1] && groups?.length > 0 && drawEdit(row.path),
        );

    const drawSwitch = () =>
        groups.length > 0
            ? drawRollback(prefix, id)
            : drawCommand("Activate", commandLine("release switch", [prefix, id]));

    function drawRows() {
        const names = [
            `Changes (${counted(rows[CHANGES].length)})`,
            `All files (${counted(rows[ALL].length)})`,
        ];
        const summary = `${nameOf(id)} compared with ${nameOf(before) || "nothing"}: `;
        const files = rows[tab];
        return [
            h("p", {class: "quiet"}, plain(message)),
            problems.map((text) => h("p", {class: "note bad"}, text)),
            groups && rows[ALL].length > 0 && drawSwitch(),
            drawTabs(names, tab, (i) => app.run(() => ([tab, shown] = [i, FILES]))),
            tab === CHANGES &&
                (files.length > 0 || problems.length === 0) &&
                h("p", {class: "quiet"}, summary + counted(files.length, "file") + " changed."),
            h("div", {class: "stack"}, files.slice(0, shown).map(drawFile)),
            drawRest(shown, files.length, "files", () => app.run(() => (shown += FILES))),
        ];
    }

    async function readGroups() {
        const ranges = within(app.ranges, current, prefixEnd(current));
        const {pointers} = await readService(prefix, ranges, false);
        groups = pointers && [...pointers.keys()].filter((who) => pointers.get(who) === id);
    }

    async function read() {
        const [right] = await Promise.all([readFiles(prefix, id), readGroups()]);
        before = bytesOf(right.note.from);
        message = stringOf(right.note.message);
        const left = before ? await readFiles(prefix, before) : NO_RELEASE;
        problems = [problemOf(id, right), before && problemOf(before, left)].filter(Boolean);
        rows = [compareFiles(left, right), compareFiles(NO_RELEASE, right)];
        tab ??= before ? CHANGES : ALL;
    }

    return {
        read,
        async onEvents(events) {
            const starts = [id, before].filter(Boolean).map((one) => prefix + "/releases/" + one);
            const touches = ({key}) =>
                starts.some((start) => key.startsWith(start + "/") || key === start + ".json");
            if (events === null || events.some(touches)) {
                await read();
            } else if (events.some(({key}) => key.startsWith(current))) {
                await readGroups();
            }
        },
        draw: () => [
            h(
                "p",
                {},
                h("a", {href: "#/releases/" + toPath(prefix)}, "Releases of " + nameOf(prefix)),
            ),
            h("h1", {}, "Release " + nameOf(id), " ", groups?.map(pointerBadge)),
            rows === null ? h("p", {class: "quiet"}, "Loading ...") : drawRows(),
        ],
    };
}
